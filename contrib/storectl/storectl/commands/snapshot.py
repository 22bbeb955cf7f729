"""Save, inspect or restore a backup of all data.

  storectl snapshot save backup.snapshot
  storectl snapshot status backup.snapshot
  storectl snapshot restore backup.snapshot

The file is the same as that of "etcdctl snapshot save".  It holds resources,
keys, leases and etcd users, but no history and no PostgreSQL roles or grants.
Restoring requires a superuser, and a cluster or a first member without data.
"""

import os
import tempfile
from argparse import ArgumentParser, Namespace
from collections.abc import Iterable, Iterator
from contextlib import closing
from pathlib import Path

import psycopg2

from storectl import arguments
from storectl.database import Session, connect
from storectl.errors import CommandError, Exit
from storectl.files import sync_directory
from storectl.output import Table, confirm, progress, report
from storectl.refounding import Refounding
from storectl.snapshot_file import MEGABYTE, SnapshotFile, read_chunks

# In the data directory.  Base backups skip files with this prefix.
UPLOAD = "pgsql_tmp.store_snapshot"

# What existed at a revision is either unchanged, or the previous state in one later event.
RESTORED = """
    WITH file AS (SELECT %s::int8 AS last),
    later AS (SELECT previous_version FROM store.events, file WHERE resource_version > last),
    later_keys AS (SELECT previous_mod_revision FROM store.key_events, file WHERE revision > last)
    SELECT (SELECT count(*) FROM store.resources WHERE resource_version <= last)
            + (SELECT count(*) FROM later WHERE previous_version BETWEEN 1 AND last) AS resources,
        (SELECT count(*) FROM store.keys WHERE mod_revision <= last)
            + (SELECT count(*) FROM later_keys WHERE previous_mod_revision BETWEEN 1 AND last)
            AS keys,
        EXISTS (TABLE later) OR EXISTS (TABLE later_keys)
            OR EXISTS (SELECT FROM store.resources WHERE resource_version > last)
            OR EXISTS (SELECT FROM store.keys WHERE mod_revision > last) AS changed
    FROM file
"""


def configure(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(title="actions", metavar="ACTION", required=True)
    for run in (save, status, restore):
        action = actions.add_parser(run.__name__, help=run.__doc__, description=run.__doc__)
        action.add_argument("file", type=Path)
        if run is restore:
            text = "the file is on the server already, which is faster than uploading it"
            action.add_argument("--on-server", action="store_true", help=text)
        restores = run is restore
        arguments.define(action, run, connects=run is not status, confirms=restores, waits=restores)


def with_progress(activity: str, chunks: Iterable[bytes]) -> Iterator[bytes]:
    done = shown = 0
    for chunk in chunks:
        yield chunk
        done += len(chunk)
        if done - shown >= 100 * MEGABYTE:
            shown = done
            progress(f"{activity} {done // MEGABYTE} MB")


def show(options: Namespace, file: SnapshotFile) -> Exit:
    summary = file.summary()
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
        file = SnapshotFile.verify(part)
        part.replace(path)
    sync_directory(path.parent)
    return show(options, file)


def status(options: Namespace) -> Exit:
    """Verify a snapshot's checksum and show what it holds."""
    return show(options, SnapshotFile.verify(options.file))


def upload(session: Session, path: Path) -> str:
    """Copy a file to the server through a large object that is never committed."""
    with closing(Session(session.parameters).connection) as connection:
        connection.autocommit = False
        staged = connection.lobject(mode="wb")
        for chunk in with_progress("uploaded", read_chunks(path)):
            staged.write(chunk)
        connection.cursor().execute("SELECT lo_export(%s, %s)", (staged.oid, UPLOAD))
    return UPLOAD


def delete_upload(session: Session) -> None:
    session.rows("COPY (SELECT WHERE false) TO PROGRAM %s", f"rm -f {UPLOAD}")


def peek_on_server(session: Session, path: Path) -> SnapshotFile:
    def read(offset: int, length: int) -> bytes:
        query = "SELECT pg_read_binary_file(%s, %s, %s)"
        return bytes(session.value(query, str(path), offset, length))

    size = session.value("SELECT size FROM pg_stat_file(%s)", str(path))
    return SnapshotFile.parse(path, size, read)


def load(job: Refounding, options: Namespace) -> None:
    job.check_reachable()
    path = str(options.file) if options.on_server else upload(job.founder, options.file)
    query = "SELECT store.restore_snapshot(%s, %s)"
    try:
        job.founder.run_long("checking the snapshot", query, path, True)
    except psycopg2.Error:
        job.abandon()
        raise
    confirm(options, "The members will form a new cluster with the data of the snapshot.")
    job.found("restoring", query, path, False)


def check_contents(job: Refounding, file: SnapshotFile, *, is_resumed: bool) -> None:
    """Count the restored objects, including those that clients have changed since."""
    (found,) = job.founder.rows(RESTORED, file.revision)
    wrong = [name for name in ("resources", "keys") if found[name] != file.counts[name]]
    if job.is_finished and (found["changed"] or wrong):
        message = "this snapshot was restored already, and the cluster has later writes"
        hint = "They were kept. To return to the snapshot, restore it into a new, empty cluster."
        raise CommandError(message, hint)
    for name in wrong:
        text = f"the snapshot has {file.counts[name]} {name}, of which {found[name]} were found"
        if not (is_resumed and found[name] < file.counts[name]):
            raise CommandError(text, "Restore it into a new, empty cluster.")
        job.finish()
        hint = "The cluster is complete. Clients may have changed them before the last compaction."
        raise CommandError(text, hint, Exit.DEGRADED)


def restore(options: Namespace) -> Exit:
    """Restore a snapshot on one member of an empty cluster, and rebuild the others from it."""
    file = None if options.on_server else SnapshotFile.verify(options.file)
    session = connect(options)
    if not session.is_superuser():
        raise CommandError("restoring requires a superuser", "Use --certs certs/admin.")
    file = file or peek_on_server(session, options.file)
    with Refounding(session, f"restore {file.checksum.hex()}", options.timeout) as job:
        is_resumed = job.is_founded
        try:
            if not is_resumed:
                load(job, options)
        finally:
            # An attempt that was killed can have left its upload on another member.
            for member in (job.founder, *job.others.values()):
                delete_upload(member)
        job.rebuild()
        check_contents(job, file, is_resumed=is_resumed)
        job.finish()
        revision = job.founder.value("SELECT compacted_revision FROM store.status")
        result = {"revision": revision, "cluster_id": job.cluster_id()}
    report(options, result, f"restored; revisions continue after {revision}")
    return Exit.OK
