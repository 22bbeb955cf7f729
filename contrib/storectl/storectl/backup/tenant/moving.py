"""What a restore adds for a prefix that comes from another store, or from etcd.

The tenant's clients know that store's revisions and versions, so these must not go back.
"""

from collections.abc import Iterator

from storectl.backup import formats
from storectl.backup.records import Key
from storectl.backup.snapshot_file import SnapshotFile
from storectl.backup.tenant import sources
from storectl.backup.tenant.options import RestoreOptions
from storectl.cluster import advancing
from storectl.database import Session
from storectl.errors import CommandError
from storectl.etcd import resumption, stamps
from storectl.etcd.calls import EtcdCalls
from storectl.keys import HEADROOM, prefix_end
from storectl.output import warn

STAMPS = """
    SELECT key, version, create_revision, mod_revision FROM store.keys WHERE key >= %s AND key < %s
"""


def seen_revision(file: SnapshotFile, options: RestoreOptions) -> int:
    return max(file.revision if options.file else 0, options.after_revision or 0)


def revision_to_pass(session: Session, file: SnapshotFile, options: RestoreOptions) -> int | None:
    """Return the revision past which the store must first advance, if there is one."""
    seen = seen_revision(file, options)
    if sources.check_readable(session, options.prefix) >= seen:
        return None
    # The snapshot of a whole store has the index of its log, which can be past the last change.
    is_own = not file.is_of_etcd and file.cluster_id in (None, sources.cluster_id_of(session))
    if is_own and not options.after_revision:
        return None
    if options.allow_lower_revisions:
        warn(f"the revisions go back from {seen}; restart all clients of the tenant")
        return None
    hint = (
        f"Clients may have seen revision {seen}. Repeat the command as a superuser, or use"
        " --allow-lower-revisions and restart them all."
    )
    advancing.check(session, hint)
    return seen + HEADROOM


def stamps_of(session: Session, prefix: bytes) -> dict[bytes, tuple[int, int, int]]:
    with session.connection.cursor() as cursor:
        cursor.execute(STAMPS, (prefix, prefix_end(prefix)))
        return {
            bytes(key): (version, created, modified) for key, version, created, modified in cursor
        }


def keys_of(file: SnapshotFile, prefix: bytes) -> Iterator[Key]:
    return (record for record in formats.read(file, prefix) if isinstance(record, Key))


def outdated_keys(session: Session, file: SnapshotFile, prefix: bytes) -> set[bytes]:
    """An equal value is not enough: the key may have been changed and changed back elsewhere."""
    live = stamps_of(session, prefix)
    return {
        key.key
        for key in keys_of(file, prefix)
        if (ours := live.get(key.key))
        and (ours[:2] != (key.version, key.create_revision) or ours[2] < key.mod_revision)
    }


def earlier_stamps(
    session: Session, file: SnapshotFile, prefix: bytes, written: set[bytes]
) -> Iterator[stamps.Stamps]:
    live = stamps_of(session, prefix)
    for key in keys_of(file, prefix):
        revision = live[key.key][2] if key.key in written and key.key in live else 0
        if 0 < key.create_revision <= revision and key.version > 0:
            yield stamps.Stamps(key.key, key.create_revision, revision, key.version, revision)


def check_stamps(session: Session, prefix: bytes, wanted: list[stamps.Stamps]) -> None:
    """A key that a client has written meanwhile has other numbers by right."""
    live = stamps_of(session, prefix)
    for each in wanted:
        version, created, modified = live.get(each.key, (0, 0, 0))
        if modified == each.expected and (version, created) != (each.version, each.create_revision):
            raise CommandError("a key has not regained its version", "Repeat the command.")


def finish(
    session: Session, file: SnapshotFile, options: RestoreOptions, written: set[bytes]
) -> None:
    """Restore the versions, and refuse the other store's revisions."""
    calls = EtcdCalls(Session(session.parameters))
    wanted = list(earlier_stamps(session, file, options.prefix, written))
    stamps.apply(calls, wanted)
    check_stamps(session, options.prefix, wanted)
    resumption.forbid(session, options.prefix, seen_revision(file, options))
