"""Keeps a command from destroying anything on the strength of one member's damaged copy.

A page that reads as zeros can hide rows without an error.  So a command reads what it needs, lets
the member check itself, and only then writes:

    def prepare(session):
        with checked(session, STATE):
            return session, make_plan(session)

    session, plan = on_any_member(options, prepare)

The check comes after the reading, because damage lasts until the tables are replaced.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import TypeVar

import psycopg

from storectl.database import Session, connections, describe, is_unavailable
from storectl.errors import Exit, MemberError
from storectl.options import Connecting
from storectl.output import warn

Result = TypeVar("Result")

# The parts of store.check_integrity().
STATE = ("state",)
STATE_AND_HISTORY = ("state", "history")
# Without data checksums, only the other members can show that a past value has changed.
PEERS = ("peers",)
PAST_STATES = STATE_AND_HISTORY + PEERS

# Damage, and what a reader gets when its member is removed and emptied for a repair.
MEMBER_SQLSTATES = ("XX", "58", "55000", "57014", "40P01")

MAY_CHECK = "SELECT has_function_privilege('store.check_integrity(text[])', 'EXECUTE')"
# A repair and the installation of a Raft snapshot both give this table a new file.
GENERATION = "SELECT pg_relation_filenode('store.resources')"
# Null unless every finding is about an index.
DAMAGED_INDEXES = """
    SELECT CASE WHEN bool_and(c.oid IS NOT NULL) THEN array_agg('store.' || relation) END
    FROM store.check_integrity() LEFT JOIN pg_class AS c ON relname = relation
        AND relnamespace = 'store'::regnamespace AND relkind = 'i' AND part <> 'log'
"""
HINT = '"storectl verify" shows which members are sound, and "storectl status" what to do next.'


def find_damage(session: Session, parts: Sequence[str]) -> str | None:
    """Return the first finding of the member's own check."""
    if not session.value(MAY_CHECK):
        warn("this role may not check the member for damage; repeat its grants")
        return None
    problem: str | None = session.value(
        "SELECT problem FROM store.check_integrity(%s)", list(parts)
    )
    return problem


def find_damaged_indexes(session: Session) -> list[str]:
    """Return the indexes whose rebuilding would make a member sound, if nothing else is damaged."""
    return session.value(DAMAGED_INDEXES) or []


def name_of(session: Session) -> str:
    """Unlike the member's name, its address is known without a privilege."""
    return f"the member at {session.connection.info.host}:{session.connection.info.port}"


def require(session: Session, parts: Sequence[str]) -> None:
    """Fail if these parts of a member are damaged."""
    if problem := find_damage(session, parts):
        message = f"{name_of(session)} is corrupt, so its data was not used: {problem}"
        raise MemberError(message, HINT)


@contextmanager
def checked(session: Session, parts: Sequence[str]) -> Iterator[None]:
    """Fail at the end of the block, unless what it has read from these parts was intact."""
    generation = session.value(GENERATION)
    yield
    require(session, parts)
    if session.value(GENERATION) != generation:
        message = f"{name_of(session)} was rebuilt while it was read, so its data was not used"
        raise MemberError(message, "Repeat the command.", Exit.UNAVAILABLE)


def concerns_member(error: Exception) -> bool:
    """Tell whether another member may succeed."""
    if isinstance(error, psycopg.Error):
        return is_unavailable(error) or (error.sqlstate or "").startswith(MEMBER_SQLSTATES)
    return isinstance(error, MemberError)


def on_any_member(options: Connecting, work: Callable[[Session], Result]) -> Result:
    """Repeat some work on the other members if one fails.  It must not write to the store."""
    sessions = connections(options)
    session = first = next(sessions)
    while True:
        try:
            return work(session)
        except (MemberError, psycopg.Error) as error:
            if not concerns_member(error):
                raise
            session.connection.close()  # its locks would delay the repair
            if (other := next(sessions, None)) is None:
                if session is not first:
                    warn('no other member serves; "storectl status" shows what to do')
                raise
            warn(f"{describe(error)}\nTrying {name_of(other)} instead.")
            session = other
