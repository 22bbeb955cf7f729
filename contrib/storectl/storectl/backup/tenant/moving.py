"""What a restore adds for a prefix that comes from another store, or from etcd.

The tenant's clients know that store's revisions and versions, so these must not go back.
"""

from argparse import Namespace
from collections.abc import Iterator

from storectl.access import replicated
from storectl.backup import formats
from storectl.backup.records import Key
from storectl.backup.snapshot_file import SnapshotFile
from storectl.backup.tenant import sources
from storectl.cluster import advancing
from storectl.database import Session
from storectl.etcd import stamps
from storectl.etcd.calls import EtcdCalls
from storectl.keys import HEADROOM, prefix_end
from storectl.output import warn

NEW_KEYS = "SELECT key, mod_revision FROM store.keys WHERE key >= %s AND key < %s AND version = 1"


def revision_to_pass(session: Session, file: SnapshotFile, options: Namespace) -> int | None:
    """Return the revision past which the store must first advance, if there is one."""
    seen = max(file.revision if options.file else 0, options.after_revision or 0)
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


def earlier_stamps(session: Session, file: SnapshotFile, prefix: bytes) -> Iterator[stamps.Stamps]:
    """A key that the restore has created is at version 1, also after an interruption."""
    rows = session.rows(NEW_KEYS, prefix, prefix_end(prefix))
    created = {bytes(row["key"]): row["mod_revision"] for row in rows}
    for key in (record for record in formats.read(file, prefix) if isinstance(record, Key)):
        if 0 < key.create_revision <= (revision := created.get(key.key, 0)) and key.version > 0:
            yield stamps.Stamps(key.key, key.create_revision, revision, key.version, revision)


def keep_versions(session: Session, file: SnapshotFile, prefix: bytes) -> None:
    if replicated.has_objects(session):
        stamps.apply(EtcdCalls(Session(session.parameters)), earlier_stamps(session, file, prefix))
