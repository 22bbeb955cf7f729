"""Save, inspect or restore a backup of all data.

  storectl snapshot save backup.snapshot
  storectl snapshot save backups --keep 28 --history
  storectl snapshot status backup.snapshot
  storectl snapshot restore backup.snapshot
  storectl snapshot restore etcd.db
  storectl snapshot save etcd.db --format etcd
  storectl snapshot save blue.snapshot --prefix /blue/
  storectl snapshot restore blue.snapshot --prefix /blue/
  storectl snapshot restore --prefix /blue/ --at '2026-03-01 09:30+00'

The file is the same as that of "etcdctl snapshot save".  It holds resources,
keys, leases, etcd users, the replicated roles and grants, revoked certificates
and optionally the history.  Restoring requires a superuser, and a cluster or a
first member without data.  If it is interrupted, repeat it.

"status" and "restore" also take a snapshot of etcd 3.4 to 3.7, or the file
member/snap/db of a stopped member.  --format etcd saves the keys, leases and
etcd users for "etcdutl snapshot restore".

With --prefix, only the etcd keys of one tenant are saved.  They are restored into
a live store, from such a file, a full snapshot or the history.  That needs the
write-keys grant on the prefix, and leaves all other keys alone.

If a member is damaged or unavailable, the others are tried.  A snapshot without the
history neither replaces nor prunes one that has it.
"""

from argparse import ArgumentParser, ArgumentTypeError, Namespace
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

import psycopg

from storectl import arguments, cluster_id, integrity
from storectl.access import replicated, revocation
from storectl.backup import backup_files, formats
from storectl.backup.snapshot_file import NotASnapshotError, SnapshotFile
from storectl.backup.tenant.options import RestoreOptions
from storectl.bundle import Bundle
from storectl.cluster import recording
from storectl.cluster.refounding import Refounding
from storectl.cluster.survey import check_unfinished
from storectl.database import Session, connections
from storectl.errors import SUPERUSER_HINT, CommandError, Exit
from storectl.files import resolve
from storectl.output import Table, confirm, progress, report, warn, with_progress

# A restore requires a superuser, who may change all of these.
HIDE_PARAMETERS = """
    SELECT set_config(name, '0', true) FROM pg_settings WHERE name IN (
        'log_parameter_max_length', 'log_parameter_max_length_on_error',
        'auto_explain.log_parameter_max_length', 'pgaudit.log_parameter');
    SET LOCAL plan_cache_mode = force_generic_plan  -- a custom plan would contain the values
"""
# In the data directory.  Base backups skip files with this prefix.
UPLOAD = "pgsql_tmp.store_snapshot"

LOCAL_GRANTEES = """
    SELECT string_agg(DISTINCT name, ', ') FROM store.member_config WHERE kind ~ 'grant$'
"""
LOCKED_OUT = """
    SELECT string_agg(name, ', ')
    FROM store.roles JOIN store.revoked_certificates USING (public_key)
"""
WITHOUT_PASSWORD = """
    SELECT string_agg(name, ', ') FROM (
        SELECT name FROM store.roles WHERE login = 'password' AND NOT has_password
        UNION ALL SELECT 'etcd user ' || convert_from(name, 'UTF8') FROM store.cluster_data
        WHERE section = 'auth.user' AND substr(value, 1, 3) = '\\x0a0121') AS each
"""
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


def destination(text: str) -> Path:
    """A snapshot is verified before it counts as saved, which a pipe does not allow."""
    if text == "-":
        raise ArgumentTypeError('cannot save to standard output; for a file named "-", use ./-')
    return Path(text)


def configure(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(title="actions", metavar="ACTION", required=True)
    for run in (save, status, restore):
        action = actions.add_parser(run.__name__, help=run.__doc__, description=run.__doc__)
        file_type = destination if run is save else Path
        action.add_argument("file", type=file_type, nargs="?" if run is restore else None)
        if run is not status:
            text = "only the etcd keys with this prefix, which must end with a slash"
            action.add_argument("--prefix", type=arguments.tenant_prefix, help=text)
        if run is save:
            text = 'who can restore it: "store" (default), or "etcd"'
            action.add_argument("--format", choices=("store", "etcd"), default="store", help=text)
            text = "include the recent history, and that retained by kind"
            action.add_argument("--history", action="store_true", help=text)
            text = "save a dated file in this directory, and keep the cluster's newest COUNT there"
            action.add_argument("--keep", type=int, metavar="COUNT", help=text)
            text = "after success, write the time here for Prometheus' node exporter"
            action.add_argument("--metrics-file", type=Path, metavar="FILE", help=text)
        if run is restore:
            text = "the file is on the server already, which is faster than uploading it"
            action.add_argument("--on-server", action="store_true", help=text)
            text = "with --prefix and no file: return to this time, or by a duration such as 10m"
            action.add_argument("--at", metavar="TIME", help=text)
            text = "with --prefix: only show the plan"
            action.add_argument("--dry-run", action="store_true", help=text)
            text = "continue above this revision too, if clients have seen it"
            action.add_argument("--after-revision", type=arguments.count, metavar="N", help=text)
            text = "with --prefix: do not advance the revisions past those of another store"
            action.add_argument("--allow-lower-revisions", action="store_true", help=text)
        restores = run is restore
        arguments.define(action, run, connects=run is not status, confirms=restores, waits=restores)


def show(options: Namespace, file: SnapshotFile) -> Exit:
    summary = file.summary()
    rows = [[name.upper() for name in summary], list(summary.values())]
    report(options, summary | {"file": file.path}, Table().format(rows))
    return Exit.OK


def download(session: Session, *, with_history: bool) -> Iterator[bytes]:
    function = "store.snapshot_with_history()" if with_history else "store.snapshot()"
    with session.transaction():
        session.rows(f"DECLARE chunks NO SCROLL CURSOR FOR SELECT {function}")
        while chunk := session.value("FETCH chunks"):
            yield bytes(chunk)


def check_cluster(options: Namespace, file: SnapshotFile) -> None:
    bundle = options.certs and Bundle.load(options.certs)
    if bundle and file.cluster_id and not bundle.accepts(file.cluster_id):
        raise CommandError(
            f"the server belongs to cluster {file.cluster_id}, but {bundle.directory} is for"
            f" cluster {bundle.cluster_id}; nothing was saved",
            'Check "storectl status". After a restore, copy the certificate directory again.',
        )


def warn_of_local_grants(session: Session) -> None:
    with suppress(psycopg.errors.InsufficientPrivilege):
        if roles := session.value(LOCAL_GRANTEES):
            warn(f'a snapshot lacks the local grants of: {roles}; see "storectl grant --replicate"')


def save_from(session: Session, options: Namespace, path: Path) -> SnapshotFile:
    """The server checks a whole snapshot itself, and sources.save() that of a prefix."""
    is_dated = options.keep is not None
    check_unfinished(session)
    if options.prefix:
        from storectl.backup.tenant import sources  # protobuf is slow to import

        chunks = with_progress("saved", sources.save(session, options.prefix))
    else:
        chunks = with_progress("saved", download(session, with_history=options.history))
    with backup_files.received(path if is_dated else path.parent, chunks) as file:
        check_cluster(options, file)
        if options.format == "etcd":
            from storectl.backup.etcd_format import writing  # protobuf is slow to import

            return writing.convert(file, path)
        if not options.prefix:
            warn_of_local_grants(session)
        if options.history:
            integrity.require(session, integrity.PEERS)
        saved = replace(file, path=path / backup_files.dated_name(file) if is_dated else path)
        backup_files.publish(file, saved.path)
    return saved


def save(options: Namespace) -> Exit:
    """Save a snapshot.  It replaces only an earlier snapshot of the same cluster."""
    path = resolve(options.file)
    is_dated = options.keep is not None
    if options.format == "etcd":
        if is_dated or options.history:
            raise CommandError("--format etcd excludes --keep and --history", code=Exit.USAGE)
        backup_files.refuse_existing(path)
    elif not is_dated:
        backup_files.existing(path)  # to fail early
    elif options.keep < 1 or not path.is_dir():
        message = "--keep needs a positive count and an existing directory"
        raise CommandError(message, code=Exit.USAGE)
    if options.prefix and options.history:
        raise CommandError("the snapshot of a prefix cannot have the history", code=Exit.USAGE)
    saved = integrity.on_any_member(options, partial(save_from, options=options, path=path))
    if is_dated:
        backup_files.prune(saved, path, options.keep)
    if options.metrics_file:
        backup_files.write_metrics(options.metrics_file, saved)
    return show(options, saved)


def status(options: Namespace) -> Exit:
    """Verify a snapshot's checksum and show what it holds."""
    file = formats.verify(options.file)
    for excess in file.excesses(None):
        warn(excess)
    return show(options, file)


def upload(session: Session, file: SnapshotFile) -> str:
    """Copy a file to the server through a large object that is never committed."""
    own = Session(session.parameters)
    with closing(own.connection), own.connection.transaction(force_rollback=True):
        own.rows(HIDE_PARAMETERS)
        staged, offset = own.value("SELECT lo_create(0)"), 0
        with psycopg.Cursor(own.connection) as cursor:  # this class binds parameters on the server
            for chunk in with_progress("uploaded", file.chunks()):
                cursor.execute("SELECT lo_put(%s::oid, %s, %b)", (staged, offset, chunk))
                offset += len(chunk)
        own.rows("SELECT lo_export(%s, %s)", staged, UPLOAD)
    return UPLOAD


def delete_upload(session: Session) -> None:
    session.rows("COPY (SELECT WHERE false) TO PROGRAM %s", f"rm -f {UPLOAD}")


def peek_on_server(session: Session, path: Path) -> SnapshotFile:
    def read(offset: int, length: int) -> bytes:
        query = "SELECT pg_read_binary_file(%s, %s, %s)"
        return bytes(session.value(query, str(path), offset, length))

    size = session.value("SELECT size FROM pg_stat_file(%s)", str(path))
    try:
        return SnapshotFile.parse(path, size, read)
    except NotASnapshotError as error:
        raise CommandError(str(error), "For a snapshot of etcd, omit --on-server.") from None


def seen_revision(file: SnapshotFile, options: Namespace) -> int:
    """Return a revision that the clients may know, although the file is older."""
    bundle = options.certs and Bundle.load(options.certs)
    is_high = bundle and bundle.cluster_id and cluster_id.has_high_revisions(bundle.cluster_id)
    beside = 0 if options.on_server else backup_files.high_revision_beside(file)
    return max(options.after_revision or 0, cluster_id.HIGH_REVISION if is_high else 0, beside)


def load(job: Refounding, file: SnapshotFile, options: Namespace) -> None:
    job.check_reachable()
    path = str(options.file) if options.on_server else upload(job.founder, file)
    query = f"SELECT store_internal.restore_snapshot(%s, %s, {seen_revision(file, options):d})"
    try:
        job.founder.run_long("checking the snapshot", query, path, True)
    except psycopg.Error:
        job.abandon()
        raise
    confirm(options, "The members will form a new cluster with the data of the snapshot.")
    job.found("restoring", query, path, False)


def check_contents(job: Refounding, file: SnapshotFile, *, is_resumed: bool) -> None:
    """Count the restored objects, including those that clients have changed since."""
    if file.cluster_id and not cluster_id.succeeds(job.cluster_id(), file.cluster_id):
        warn("this server's release cannot retire the snapshot's cluster; keep its members off")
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
    """Restore a snapshot into an empty cluster, or one prefix into a live one."""
    if (options.file is None) == (options.at is None):
        raise CommandError("either a file or --at is required", code=Exit.USAGE)
    if options.on_server if options.prefix else options.at or options.dry_run:
        message = "--at and --dry-run require --prefix, and --on-server excludes it"
        raise CommandError(message, code=Exit.USAGE)
    if options.allow_lower_revisions and not options.prefix:
        raise CommandError("--allow-lower-revisions requires --prefix", code=Exit.USAGE)
    if options.prefix:
        from storectl.backup.tenant import restoring  # protobuf is slow to import

        return restoring.run(arguments.typed(RestoreOptions, options))
    return restore_all(options)


def refuse_replaced(job: Refounding, options: Namespace) -> None:
    """Repeating an old restore must not record its cluster in place of a later one."""
    for bundle in Bundle.load(options.certs).with_siblings() if options.certs else []:
        if bundle.cluster_id and cluster_id.succeeds(bundle.cluster_id, job.cluster_id()):
            raise CommandError(
                f"the restored cluster {job.cluster_id()} was replaced by {bundle.cluster_id}",
                'Start the members of that cluster, and run "storectl recover".',
            )


def restore_access(job: Refounding, file: SnapshotFile, options: Namespace) -> None:
    """Say what the operator has to do before clients can connect."""
    founder = job.founder
    bundle = options.certs and Bundle.load(options.certs)
    revocation.repeat_recorded(founder, bundle)
    if bundle and not bundle.authority:
        progress(
            'If a certificate was revoked after the snapshot, run "storectl member sync" with the'
            ' "admin" directory beside the CA.'
        )
    if names := founder.value(LOCKED_OUT):
        warn(f"these tenants were deleted or got a new key after the snapshot: {names}")
    has_grants = founder.value("SELECT EXISTS (TABLE store.grants)")
    if not has_grants and file.is_of_etcd:
        progress(
            "A client that is no etcd user needs a role, as from"
            ' "storectl grant kube write-keys --create".'
        )
    elif not has_grants:
        warn(
            "the snapshot holds no grants, as is usual before release 0.4; make them again with"
            ' "storectl grant"'
        )
    if names := founder.value(WITHOUT_PASSWORD):
        warn(f"the snapshot was saved without passwords; set those of: {names}")
    if replicated.has_records(founder):
        replicated.settle([founder, *job.others.values()])
    if message := founder.value(
        "SELECT message FROM store.problems WHERE code = 'role_not_applied'"
    ):
        warn(message)


def restore_all(options: Namespace) -> Exit:
    """Restore on one member of an empty cluster, and rebuild the others from it."""
    file = None if options.on_server else formats.verify(options.file)
    if file:
        formats.check_limits(file)
    session = next(connections(options, expects_new=True))
    if not session.is_superuser():
        raise CommandError("restoring requires a superuser", SUPERUSER_HINT)
    file = file or peek_on_server(session, options.file)
    if file.prefix:
        raise CommandError(f"{file.path} has only one prefix", "Restore it with --prefix.")
    words = [str(file.path), "--on-server"] if options.on_server else [str(file.path.absolute())]
    with Refounding(session, f"restore {file.checksum.hex()}", options.timeout, words) as job:
        is_resumed = job.is_founded
        if is_resumed:
            refuse_replaced(job, options)
        try:
            if not is_resumed:
                load(job, file, options)
        finally:
            # An attempt that was killed can have left its upload on another member.
            for member in (job.founder, *job.others.values()):
                delete_upload(member)
        job.rebuild()
        recording.record(job.founder, options.certs, is_new=True)
        restore_access(job, file, options)
        check_contents(job, file, is_resumed=is_resumed)
        job.finish()
        revision = job.founder.value("SELECT compacted_revision FROM store.status")
        result = {"revision": revision, "cluster_id": job.cluster_id()}
    text = f"restored; revisions continue after {revision}"
    if options.certs:
        text += "\nThe cluster has a new ID. Copy the certificate directories to their users again."
    report(options, result, text)
    return Exit.OK
