"""Writes snapshot files without losing good ones, and prunes a directory of them."""

import fcntl
import hashlib
import io
import os
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, BinaryIO
from urllib.parse import quote

from storectl.backup.snapshot_file import MEGABYTE, SnapshotFile
from storectl.cluster_id import HIGH_REVISION, founding_time, is_related
from storectl.errors import CommandError
from storectl.files import sync_directory, write_file
from storectl.output import progress, warn

PART_PREFIX = ".storectl-snapshot-part-"
METRIC = "store_backup_last_success_timestamp_seconds"

# Syncing a whole file at once would stall the commits of a member on the same disk.
MAX_UNSYNCED_BYTES = 4 * MEGABYTE


def delete_abandoned_parts(directory: Path) -> None:
    """Delete what killed commands have left.  A running command holds a lock on its part."""
    for path in directory.glob(f"{PART_PREFIX}*"):
        with suppress(OSError):
            descriptor = os.open(path, os.O_RDWR | os.O_NOFOLLOW | os.O_NONBLOCK)
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                path.unlink()
            finally:
                os.close(descriptor)


class PacedFile(io.BufferedWriter):
    """Syncs after every few megabytes, and when it is flushed."""

    unsynced = 0

    def write(self, data: Any) -> int:
        self.unsynced += len(data)
        length = super().write(data)
        if self.unsynced >= MAX_UNSYNCED_BYTES:
            self.flush()
        return length

    def flush(self) -> None:
        super().flush()
        os.fsync(self.fileno())
        self.unsynced = 0


@contextmanager
def part(directory: Path) -> Iterator[tuple[Path, BinaryIO]]:
    """Create a private, temporary file.  It is deleted unless it is published."""
    delete_abandoned_parts(directory)
    descriptor, name = tempfile.mkstemp(dir=directory, prefix=PART_PREFIX)
    try:
        with PacedFile(io.FileIO(descriptor, "wb")) as stream:
            fcntl.flock(stream, fcntl.LOCK_SH)
            yield Path(name), stream
    finally:
        Path(name).unlink(missing_ok=True)


@contextmanager
def received(directory: Path, chunks: Iterable[bytes]) -> Iterator[SnapshotFile]:
    """Write such a file, and verify it."""
    with part(directory) as (path, stream):
        for chunk in chunks:
            stream.write(chunk)
        stream.flush()
        yield SnapshotFile.verify(path)


def kept(reason: str) -> CommandError:
    return CommandError(f"{reason}, and was kept", "Choose another name, or move that file away.")


def is_free(path: Path) -> bool:
    return not path.exists() or (path.is_file() and path.stat().st_size == 0)


def existing(path: Path) -> SnapshotFile | None:
    """Describe the file that is to be replaced, and refuse anything but a snapshot."""
    if is_free(path):
        return None
    try:
        return SnapshotFile.peek(path)
    except CommandError as error:
        raise kept(str(error)) from None


def advantage(old: SnapshotFile, new: SnapshotFile) -> str | None:
    """Say what would be lost with an earlier file of the same cluster and prefix."""
    if old.revision > new.revision:
        return f"has revision {old.revision}, later than {new.revision}"
    if old.has_history and not new.has_history:
        return "has the history, unlike a snapshot without --history"
    return None


def check_supersedes(new: SnapshotFile, old: SnapshotFile) -> None:
    """Even a recovered successor counts as another cluster: it can lack the file's writes."""
    if old.prefix != new.prefix:
        raise kept(f"{old.path} has {'another prefix' if old.prefix else 'the whole store'}")
    if old.cluster_id and new.cluster_id:
        if old.cluster_id != new.cluster_id:
            raise kept(f"{old.path} is of cluster {old.cluster_id}, not {new.cluster_id}")
    elif new.cluster_id and founding_time(new.cluster_id) > old.saved_at.timestamp():
        raise kept(f"{old.path} is older than this cluster")
    elif new.is_empty and not old.is_empty:
        raise kept(f"{old.path} has data, unlike this cluster")
    if reason := advantage(old, new):
        raise kept(f"{old.path} {reason}")


def publish(new: SnapshotFile, path: Path) -> None:
    if old := existing(path):
        check_supersedes(new, old)
    new.path.replace(path)
    sync_directory(path.parent)


def refuse_existing(path: Path) -> None:
    """A file of etcd's format does not name its cluster, and may be the last backup of an etcd."""
    if not is_free(path):
        raise kept(f"{path} exists")


def publish_new(new: Path, path: Path) -> None:
    refuse_existing(path)
    new.replace(path)
    sync_directory(path.parent)


def high_revision_beside(file: SnapshotFile) -> int:
    """Return the revision of a related snapshot in a file's directory, if it is high; or 0."""
    for path in file.path.parent.glob("*.snapshot") if file.cluster_id else []:
        with suppress(CommandError, OSError):
            other = SnapshotFile.peek(path)
            is_ours = other.cluster_id and is_related(other.cluster_id, str(file.cluster_id))
            # A damaged header must not make the revisions jump.
            if is_ours and other.revision >= HIGH_REVISION and other.is_intact():
                return other.revision
    return 0


def dated_name(file: SnapshotFile) -> str:
    tenant = f"-{hashlib.sha256(file.prefix).hexdigest()[:8]}" if file.prefix else ""
    return f"store-{file.saved_at:%Y%m%dT%H%M%SZ}-{file.revision}{tenant}.snapshot"


def is_usable(file: SnapshotFile) -> bool:
    """A file that has decayed on its disk must not displace an older, intact one."""
    with suppress(CommandError, OSError):
        if file.is_intact():
            return True
    warn(f"not counting or deleting {file.path}: it is corrupt or unreadable")
    return False


def prune(latest: SnapshotFile, directory: Path, count: int) -> None:
    """Keep a snapshot that was just verified and published, and its cluster's newest others."""
    assert count >= 1 and latest.cluster_id is not None
    others = []
    for path in directory.glob("store-*.snapshot"):
        with suppress(CommandError, OSError):
            file = SnapshotFile.peek(path)
            is_ours = path.name == dated_name(file) and not path.is_symlink()
            is_ours = is_ours and file.prefix == latest.prefix
            if is_ours and file.cluster_id == latest.cluster_id and path.name != dated_name(latest):
                others.append(file)
    if better := [file for file in others if advantage(file, latest)]:
        more = f" and {len(better) - 1} more" if len(better) > 1 else ""
        warn(f"not counting or deleting {better[0].path}{more}: it {advantage(better[0], latest)}")
    others = [file for file in others if file not in better]
    others.sort(key=lambda file: (file.saved_at, file.revision), reverse=True)
    missing = count - 1
    while 0 < missing < len(others):
        missing -= is_usable(others.pop(0))
    for file in others[missing:]:
        file.path.unlink(missing_ok=True)
        progress(f"deleted {file.path}")


def write_metrics(path: Path, file: SnapshotFile) -> None:
    """Write the format of the node exporter's textfile collector."""
    label = f'{{prefix="{quote(file.prefix)}"}}' if file.prefix else ""
    lines = (
        f"# HELP {METRIC} When the newest verified snapshot was taken.",
        f"# TYPE {METRIC} gauge",
        f"{METRIC}{label} {int(file.saved_at.timestamp())}",
    )
    if path.exists() and METRIC.encode() not in (path.read_bytes() or METRIC.encode()):
        raise kept(f"{path} is not a metrics file of this command")
    write_file(path, "".join(f"{line}\n" for line in lines).encode(), 0o644)
