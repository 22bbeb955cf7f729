"""Save, inspect or restore a backup of all data.

  storectl snapshot save backup.snapshot
  storectl snapshot status backup.snapshot
  storectl snapshot restore backup.snapshot

The file is the same as that of "etcdctl snapshot save".  It holds resources,
keys, leases and etcd users, but no history and no PostgreSQL roles or grants.
Restoring requires a superuser, and a cluster or a first member without data.
"""

import hashlib
import os
import struct
import sys
import tempfile
from argparse import ArgumentParser, Namespace
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, nullcontext
from datetime import UTC, datetime
from pathlib import Path

from storectl import arguments
from storectl.database import Row, Session, connect
from storectl.errors import CommandError, Exit
from storectl.files import sync_directory
from storectl.output import Table, confirm, progress, report

# The format is described in src/storage/backup_file.h.
HEADER = struct.Struct(">8sIqq")
TRAILER = struct.Struct(">4q32s")
COUNTS = ("resources", "keys", "leases", "auth_records")
MEGABYTE = 1024 * 1024

# In the data directory.  Base backups skip files with this prefix.
UPLOAD = "pgsql_tmp.store_snapshot"


def configure(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(title="actions", metavar="ACTION", required=True)
    for run in (save, status, restore):
        action = actions.add_parser(run.__name__, help=run.__doc__, description=run.__doc__)
        action.add_argument("file", type=Path)
        if run is restore:
            text = "the file is on the server already, which is faster than uploading it"
            action.add_argument("--on-server", action="store_true", help=text)
        arguments.define(action, run, connects=run is not status, confirms=run is restore)


def with_progress(activity: str, chunks: Iterable[bytes]) -> Iterator[bytes]:
    done = shown = 0
    for chunk in chunks:
        yield chunk
        done += len(chunk)
        if done - shown >= 100 * MEGABYTE:
            shown = done
            progress(f"{activity} {done // MEGABYTE} MB")


def read_chunks(path: Path, length: int = sys.maxsize) -> Iterator[bytes]:
    with path.open("rb") as stream:
        while chunk := stream.read(min(MEGABYTE, length - stream.tell())):
            yield chunk


def inspect(path: Path) -> Row:
    """Verify a file's checksum and describe it."""
    size = path.stat().st_size
    with path.open("rb") as stream:
        magic, version, revision, time = HEADER.unpack(stream.read(HEADER.size).ljust(HEADER.size))
        stream.seek(max(0, size - TRAILER.size))
        *counts, checksum = TRAILER.unpack(stream.read(TRAILER.size).ljust(TRAILER.size))
    if magic != b"STORESNP":
        raise CommandError(f"{path} is not a store snapshot")
    digest = hashlib.sha256()
    for chunk in read_chunks(path, max(0, size - len(checksum))):
        digest.update(chunk)
    if digest.digest() != checksum:
        raise CommandError(f"{path} is truncated or corrupt", "Use another snapshot.")
    if version != 1:
        raise CommandError(f"{path} has unsupported format {version}", "Use a later release.")
    return {
        "revision": revision,
        "saved_at": datetime.fromtimestamp(time // 1_000_000, UTC).isoformat(),
        **dict(zip(COUNTS, counts, strict=True)),
        "bytes": size,
    }


def show(options: Namespace, summary: Row) -> Exit:
    rows = [[name.upper() for name in summary], list(summary.values())]
    report(options, summary, Table().format(rows))
    return Exit.OK


def download(session: Session) -> Iterator[bytes]:
    with session.transaction():
        session.rows("DECLARE chunks NO SCROLL CURSOR FOR SELECT store.snapshot()")
        while chunk := session.value("FETCH chunks"):
            yield bytes(chunk)


def save(options: Namespace) -> Exit:
    """Save a snapshot.  An existing file is replaced only by a complete one."""
    path = options.file.resolve()
    if path.exists() and not path.is_file():
        raise CommandError(f"{path} is not a regular file")
    with tempfile.TemporaryDirectory(dir=path.parent, prefix=f".{path.name}.") as directory:
        part = Path(directory) / path.name
        part.touch(0o600)
        with part.open("wb") as stream:
            stream.writelines(with_progress("saved", download(connect(options))))
            stream.flush()
            os.fsync(stream.fileno())
        summary = inspect(part)
        part.replace(path)
    sync_directory(path.parent)
    return show(options, summary)


def status(options: Namespace) -> Exit:
    """Verify a snapshot's checksum and show what it holds."""
    return show(options, inspect(options.file))


@contextmanager
def uploaded(session: Session, path: Path) -> Iterator[str]:
    """Copy a file to the server through a large object that is never committed."""
    connection = Session(session.parameters).connection
    connection.autocommit = False
    try:
        staged = connection.lobject(mode="wb")
        for chunk in with_progress("uploaded", read_chunks(path)):
            staged.write(chunk)
        connection.cursor().execute("SELECT lo_export(%s, %s)", (staged.oid, UPLOAD))
        connection.close()
        yield UPLOAD
    finally:
        connection.close()
        session.rows("COPY (SELECT WHERE false) TO PROGRAM %s", f"rm -f {UPLOAD}")


def restore(options: Namespace) -> Exit:
    """Restore a snapshot on one member of an empty cluster, and rebuild the others from it."""
    if not options.on_server:
        inspect(options.file)
    session = connect(options)
    if session.value("SHOW is_superuser") != "on":
        raise CommandError("restoring requires a superuser", "Use --certs certs/admin.")
    others = session.to_other_members()
    source = nullcontext(options.file) if options.on_server else uploaded(session, options.file)
    with source as path:
        query = "SELECT store.restore_snapshot(%s, %s) AS revision"
        session.run_long("checking the snapshot", query, str(path), True)
        confirm(options, "The members will form a new cluster with the data of the snapshot.")
        with session.as_only_member(others):
            result = session.run_long("restoring", query, str(path), False)[0]
    report(options, result, f"restored; revisions continue after {result['revision']}")
    return Exit.OK
