"""Moves the store's revisions past the source's, so that no client sees them decrease.

A revision is a Raft log index, which jumps only when a cluster is founded.  That rebuilds the
other members, and the copied keys must be rewritten, so it is best done before the first copy.
"""

from argparse import Namespace

from storectl.cluster import operations, recording
from storectl.cluster.operations import ADVANCE_REVISIONS
from storectl.cluster.refounding import Refounding
from storectl.cluster.survey import check_unfinished
from storectl.database import Session
from storectl.errors import SUPERUSER_HINT, CommandError
from storectl.etcd.client import Compacted
from storectl.mirror.target import Target
from storectl.output import confirm, warn

# Room for the writes to the source during the life of a mirror.
HEADROOM = 10**9

KEEPS_HISTORY = "SELECT extversion NOT IN ('0.1', '0.2') FROM pg_extension WHERE extname = 'store'"
# Without a history, the floor is at the first revision of the new cluster.
HAS_HISTORY = "SELECT store_internal.history_floor() < compacted_revision FROM store.status"

IS_UNUSED = """
    SELECT (SELECT count(*) FROM store.members) = 1 AND NOT EXISTS (TABLE store.resources)
        AND NOT EXISTS (TABLE store.events) AND (SELECT compacted_revision FROM store.status) = 0
"""


def is_past(target: Target, revision: int) -> bool:
    """Tell whether a watch from a revision of the source would miss nothing, or be refused."""
    if target.first_revision > revision:
        return True
    if target.call("KV/Range", key=target.key).header.revision > revision:
        try:
            target.call("KV/Range", key=target.key, revision=revision + 1)
        except Compacted:
            return True
    return False


def is_superuser(target: Target) -> bool:
    return bool(target.session.value("SHOW is_superuser") == "on")


def confirm_advance(target: Target, options: Namespace) -> None:
    if not is_superuser(target):
        message = "advancing the store's revisions requires a superuser"
        raise CommandError(message, SUPERUSER_HINT)
    text = "Advancing the store's revisions ends all watches and rebuilds the other members."
    if not target.session.value(KEEPS_HISTORY):
        text += " Until the extension is updated to 0.3, it discards the default history."
    confirm(options, text)


def found(job: Refounding) -> None:
    # The function warns of lost writes, which cannot happen to the only member.
    query = "SET LOCAL client_min_messages = error; SELECT store.restore_as_new_cluster()"
    job.found("advancing the store's revisions", query)
    if job.founder.value(KEEPS_HISTORY) and not job.founder.value(HAS_HISTORY):
        warn("the store's history was discarded; the server log has the reason")


def complete(job: Refounding, options: Namespace) -> None:
    job.rebuild()
    recording.record(job.founder, options.certs)
    job.finish()


def advance(target: Target, options: Namespace) -> None:
    with Refounding(target.session, ADVANCE_REVISIONS) as job:
        if job.is_finished or not job.is_founded:
            found(job)
        complete(job, options)


def resume(session: Session, options: Namespace) -> None:
    """Finish an advance that was confirmed and then interrupted.  Members may be missing."""
    plan = operations.read(session).refounding
    if not plan or plan.finished_id or plan.purpose != ADVANCE_REVISIONS:
        # A restore needs a cluster without data.
        check_unfinished(session, lambda operation: not operation.has_founded)
        return
    if not session.is_superuser():
        message = "advancing the store's revisions has not finished"
        hint = "Repeat the command with --certs certs/admin."
        if options.cutover or options.advance_revisions:
            raise CommandError(message, hint)
        warn(f"{message}; if it was interrupted, repeat it as a superuser")
        return
    with Refounding(session, ADVANCE_REVISIONS) as job:
        if not job.is_founded:
            found(job)
        complete(job, options)


def prepare(target: Target, revision: int, options: Namespace) -> None:
    """Before the first copy, advance the revisions if that disturbs no client or was requested."""
    if is_past(target, revision + HEADROOM):
        return
    if options.advance_revisions:
        confirm_advance(target, options)
    elif not (
        target.first_revision == 1 and is_superuser(target) and target.session.value(IS_UNUSED)
    ):
        if not target.value:
            warn("a cutover may have to rebuild the other members; see --advance-revisions")
        return
    advance(target, options)
    target.load()
