"""Opens a snapshot of the store or of etcd.  Protobuf is slow to import, so only etcd's load it."""

from collections.abc import Iterator
from pathlib import Path

from storectl.backup import records
from storectl.backup.etcd_format import bolt
from storectl.backup.records import Key, Lease
from storectl.backup.snapshot_file import NotASnapshotError, SnapshotFile, read_chunks
from storectl.errors import CommandError
from storectl.output import progress


def verify(path: Path) -> SnapshotFile:
    try:
        return SnapshotFile.verify(path)
    except NotASnapshotError:
        if not path.is_file():
            raise
    if not bolt.is_database(b"".join(read_chunks(path, bolt.META_BYTES))):
        hint = 'Use a file of "storectl snapshot save" or "etcdctl snapshot save", uncompressed.'
        raise NotASnapshotError(f"{path} is not a store snapshot, nor one of etcd", hint)
    from storectl.backup.etcd_format import reading

    return reading.verify(path)


def read(file: SnapshotFile, prefix: bytes) -> Iterator[Key | Lease]:
    """Yield the keys with a prefix, and then all leases."""
    if not file.is_of_etcd:
        return records.read(file, prefix)
    from storectl.backup.etcd_format.reading import EtcdSnapshot

    assert isinstance(file, EtcdSnapshot)
    return file.records(prefix)


def check_limits(file: SnapshotFile, prefix: bytes | None = None) -> None:
    """List all that the store cannot hold, and then refuse the file."""
    excesses = list(file.excesses(prefix))
    for excess in excesses:
        progress(excess)
    if excesses:
        raise CommandError(
            f"{len(excesses)} items of {file.path} are beyond the store's limits",
            "Nothing was changed. Delete or shorten them in etcd, and save another snapshot.",
        )
