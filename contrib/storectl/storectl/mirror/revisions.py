"""Moves the store's revisions past the source's, so that no client sees them decrease.

A revision is a Raft log index, which jumps only when a cluster is founded.  That discards the
history, so it is best done before the first copy.
"""

from argparse import Namespace

from storectl.errors import CommandError
from storectl.etcd import Compacted
from storectl.mirror.target import Target
from storectl.output import confirm, warn
from storectl.refounding import Refounding

# Room for the writes to the source during the life of a mirror.
HEADROOM = 10**9

IS_UNUSED = """
    SELECT (SELECT count(*) FROM store.members) = 1 AND NOT EXISTS (TABLE store.resources)
        AND NOT EXISTS (TABLE store.events) AND (SELECT compacted_revision FROM store.status) = 0
"""


def is_past(target: Target, revision: int) -> bool:
    """Tell whether a watch from a revision of the source would miss nothing, or be refused."""
    if target.first_revision > revision:
        return True
    if target.revision > revision:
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
        raise CommandError(message, "Use --certs certs/admin.")
    confirm(
        options,
        "Advancing the store's revisions discards its history and rebuilds the other members.",
    )


def advance(target: Target) -> None:
    with Refounding(target.session, "advance revisions") as job:
        if job.is_finished or not job.is_founded:
            # The function warns of lost writes, which cannot happen to the only member.
            query = "SET LOCAL client_min_messages = error; SELECT store.restore_as_new_cluster()"
            job.found("advancing the store's revisions", query)
        job.rebuild()
        job.finish()


def prepare(target: Target, revision: int, options: Namespace) -> None:
    """Before the first copy, advance the revisions if that loses nothing or was requested."""
    if is_past(target, revision + HEADROOM):
        return
    if options.advance_revisions:
        confirm_advance(target, options)
    elif not (
        target.first_revision == 1 and is_superuser(target) and target.session.value(IS_UNUSED)
    ):
        if not target.value:
            warn("a cutover may have to discard the history; see --advance-revisions")
        return
    advance(target)
    target.load()
