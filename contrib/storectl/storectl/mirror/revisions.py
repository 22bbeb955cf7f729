"""Keeps the revisions of a mirror above its source's, so that no client sees them decrease.

Advancing them rebuilds the other members, so it is best done before the first copy.
"""

from storectl.cluster import advancing
from storectl.cluster.survey import check_unfinished
from storectl.database import Session
from storectl.errors import CommandError
from storectl.etcd.client import Compacted
from storectl.keys import HEADROOM
from storectl.mirror.options import EtcdOptions
from storectl.mirror.target import Target
from storectl.output import confirm, warn

IS_UNUSED = """
    SELECT (SELECT count(*) FROM store.members) = 1 AND NOT EXISTS (TABLE store.resources)
        AND NOT EXISTS (TABLE store.events) AND (SELECT compacted_revision FROM store.status) = 0
"""


def is_past(target: Target, revision: int) -> bool:
    """Tell whether a revision of the source precedes the whole copy, or is compacted."""
    if target.first_revision > revision:
        return True
    if target.call("KV/Range", key=target.key).header.revision > revision:
        try:
            target.call("KV/Range", key=target.key, revision=revision + 1)
        except Compacted:
            return True
    return False


def confirm_advance(target: Target, options: EtcdOptions) -> None:
    advancing.check(target.session)
    confirm(options, advancing.CONSEQUENCE)


def advance(target: Target, revision: int, options: EtcdOptions) -> None:
    advancing.advance(target.session, revision + HEADROOM, options.certs)


def resume(session: Session, options: EtcdOptions) -> None:
    """Finish an advance that was confirmed and then interrupted.  Members may be missing."""
    if (revision := advancing.interrupted(session)) is None:
        # A restore needs a cluster without data.
        check_unfinished(session, lambda operation: not operation.has_founded)
    elif session.is_superuser():
        advancing.advance(session, revision, options.certs)
    else:
        message = "advancing the store's revisions has not finished"
        hint = "Repeat the command with --certs certs/admin."
        if options.cutover or options.advance_revisions:
            raise CommandError(message, hint)
        warn(f"{message}; if it was interrupted, repeat it as a superuser")


def is_unused(target: Target) -> bool:
    session = target.session
    return target.first_revision == 1 and session.is_superuser() and bool(session.value(IS_UNUSED))


def prepare(target: Target, revision: int, options: EtcdOptions) -> None:
    """Before the first copy, advance the revisions if that disturbs no client or was requested."""
    # A mirror that follows needs room for the source's later writes.
    goal = revision if options.cutover else revision + HEADROOM
    if is_past(target, goal):
        return
    if options.advance_revisions:
        confirm_advance(target, options)
    elif not is_unused(target):
        if not target.value:
            warn("a cutover may have to rebuild the other members; see --advance-revisions")
        return
    advance(target, goal, options)
    target.load()
