"""The roles and grants that the cluster replicates; see sql/schema/cluster_access.sql."""

from collections.abc import Iterable

import psycopg

from storectl.access.scope import Grant
from storectl.bundle import ADMIN_ROLE, CERTIFICATE_GROUP, PASSWORD_GROUP, PEER_ROLE
from storectl.database import Row, Session
from storectl.manifest import confidential
from storectl.output import warn

RESERVED_NAMES = ("public", "none", ADMIN_ROLE, PEER_ROLE, CERTIFICATE_GROUP, PASSWORD_GROUP)
RESERVED_PREFIXES = ("pg_", "store_access_", "store_dropped_")
ARGUMENTS = "%s, %s, %s, %s, %s, %s, %s, %s"


def has_records(session: Session) -> bool:
    query = "SELECT EXISTS (TABLE store.roles) OR EXISTS (TABLE store.revoked_certificates)"
    return bool(session.value(query))


def is_reserved(role: str) -> bool:
    return role in RESERVED_NAMES or role.startswith(RESERVED_PREFIXES)


def find_role(session: Session, name: str) -> Row | None:
    rows = session.rows("SELECT * FROM store.roles WHERE name = %s", name)
    return rows[0] if rows else None


def grants(session: Session, role: str | None = None) -> list[Grant]:
    query = "SELECT * FROM store.grants WHERE role = coalesce(%s, role)"
    return [Grant.of_row(row) for row in session.rows(query, role)]


def put_role(session: Session, role: str, verifier: str | None, *, adopt: bool = False) -> None:
    query = "SELECT store.put_role(password => (%s) #>> '{}', role => %s, adopt => %s)"
    confidential.masked_rows(session, query, verifier, role, adopt)


def grant(session: Session, wanted: Grant, *, history: bool = True) -> None:
    session.rows(f"SELECT store.grant_access({ARGUMENTS}, %s)", *wanted.arguments, history)


def revoke(session: Session, unwanted: Grant) -> bool:
    return bool(session.value(f"SELECT store.revoke_access({ARGUMENTS})", *unwanted.arguments))


def settle(sessions: Iterable[Session], role: str | None = None) -> None:
    """Let the members change their roles, so that the user's next command finds them ready.

    The change is committed, so a member that fails here only follows later.
    """
    problems = "SELECT message FROM store.problems WHERE code = %s AND %s = ANY (objects)"
    for session in sessions:
        try:
            session.rows("SELECT store.await_access()")
            if message := session.value(problems, "role_not_applied", role):
                warn(f"{session.value('SELECT name FROM store.status')}: {message}")
        except psycopg.Error:
            address = ":".join(str(session.parameters.get(each, "")) for each in ("host", "port"))
            warn(f"the member at {address} does not serve now, and will follow when it does")
