"""Moves the store's revisions past those of keys that come from elsewhere.

A revision is a Raft log index, which jumps only when a cluster is founded.  That ends all watches,
and rebuilds the other members.
"""

from pathlib import Path

from storectl.cluster import operations, recording
from storectl.cluster.operations import ADVANCE_REVISIONS
from storectl.cluster.refounding import Refounding
from storectl.database import Session
from storectl.errors import SUPERUSER_HINT, CommandError
from storectl.output import warn

CONSEQUENCE = "Advancing the store's revisions ends all watches and rebuilds the other members."
# Without a history, the floor is at the first revision of the new cluster.
HAS_HISTORY = "SELECT store_internal.history_floor() < compacted_revision FROM store.status"


def check(session: Session, hint: str = SUPERUSER_HINT) -> None:
    if not session.is_superuser():
        raise CommandError("advancing the store's revisions requires a superuser", hint)


def advance(session: Session, revision: int, certs: Path | None) -> None:
    with Refounding(session, ADVANCE_REVISIONS, arguments=[str(revision)]) as job:
        if job.is_finished or not job.is_founded:
            query = "SELECT store_internal.advance_revisions(%s)"
            job.found("advancing the store's revisions", query, revision)
            if not job.founder.value(HAS_HISTORY):
                warn("the store's history was discarded; the server log has the reason")
        job.rebuild()
        recording.record(job.founder, certs)
        job.finish()


def interrupted(session: Session) -> int | None:
    """Return the revision of an advance that was confirmed and has not finished."""
    plan = operations.read(session).refounding
    if not plan or plan.finished_id or plan.purpose != ADVANCE_REVISIONS:
        return None
    return int(plan.arguments[0])
