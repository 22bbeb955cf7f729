"""Refuses the revisions that clients have learned from another datastore.

A store that is ahead of the source has revisions with the same numbers.  A list at one of them
would be empty, and a watch from one would miss the source's later deletions.
"""

from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.etcd.calls import call
from storectl.etcd.client import Compacted
from storectl.output import warn


def forbid(session: Session, key: bytes, seen: int) -> None:
    """Compact for etcd clients, which leaves the history in SQL.  The role can read the key."""
    current = call(session, "KV/Range", key=key).header.revision
    if current <= seen:
        return
    # A watch resumes one revision after the last that its client has seen.
    floor = min(seen + 2, current)
    try:
        call(session, "KV/Range", key=key, revision=floor - 1)
        call(session, "KV/Compact", revision=floor)
    except Compacted:
        return
    except CommandError as error:
        if error.code == Exit.UNAVAILABLE:
            raise
        warn(
            f"could not compact the revisions up to {seen}, which clients know from the source:"
            f" {error}; restart all those clients, or their watches can miss deletions"
        )
