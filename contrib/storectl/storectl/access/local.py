"""Grants that each member keeps in its own catalogs; see sql/schema/grants.sql."""

import psycopg
from psycopg.errors import UndefinedObject
from psycopg.sql import SQL, Identifier, Literal

from storectl.bundle import CERTIFICATE_GROUP, PASSWORD_GROUP
from storectl.database import Session, describe
from storectl.errors import CommandError
from storectl.output import warn

DROP_OWNED = 'Run DROP OWNED BY on one member, then "storectl member sync".'

# All that the grant functions and create_role() change for a role.
HOLDINGS = """
    WITH r AS (SELECT * FROM pg_roles WHERE oid = to_regrole(quote_ident(%s)))
    SELECT concat_ws(' ', 'policy', polrelid, polname) AS item
    FROM pg_policy, r WHERE r.oid = ANY (polroles)
    UNION SELECT concat_ws(' ', 'privilege', classid, objid) FROM pg_shdepend, r
    WHERE (refobjid, deptype) = (r.oid, 'a')
        AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
    UNION SELECT 'group ' || roleid FROM pg_auth_members, r WHERE member = r.oid
    UNION SELECT 'setting ' || unnest(setconfig) FROM pg_db_role_setting, r WHERE setrole = r.oid
"""
HAS_PASSWORD = "SELECT rolpassword IS NOT NULL FROM pg_authid WHERE rolname = %s"
USES_CERTIFICATE = """
    SELECT pg_has_role(oid, to_regrole(%s), 'MEMBER')
        AND NOT pg_has_role(oid, to_regrole(%s), 'MEMBER')
    FROM pg_roles WHERE rolname = %s
"""
IS_PRIVILEGED = """
    SELECT true FROM pg_roles AS r JOIN pg_roles AS g ON pg_has_role(r.oid, g.oid, 'MEMBER')
    WHERE r.rolname = %s AND (g.rolsuper OR g.rolcreaterole OR g.rolreplication) LIMIT 1
"""


def holdings(session: Session, role: str) -> set[str]:
    return {row["item"] for row in session.rows(HOLDINGS, role)}


def has_role(session: Session, name: str) -> bool:
    return session.value("SELECT to_regrole(quote_ident(%s))", name) is not None


def create_role(session: Session, name: str, verifier: str | None) -> None:
    role = Identifier(name)
    if not has_role(session, name):
        session.rows(SQL("CREATE ROLE {} LOGIN").format(role))
    if verifier:
        session.rows(SQL("ALTER ROLE {} PASSWORD {}").format(role, Literal(verifier)))
    group = PASSWORD_GROUP if verifier else CERTIFICATE_GROUP
    # pg_hba.conf would demand a certificate of a role that has been using its password.
    if has_role(session, group) and (verifier or not session.value(HAS_PASSWORD, name)):
        session.rows(SQL("GRANT {} TO {}").format(Identifier(group), role))


def warn_of_missing_password(sessions: dict[str, Session], role: str) -> None:
    """Hashes are not compared, because their salts can differ."""
    lacking = [name for name, session in sessions.items() if not session.value(HAS_PASSWORD, role)]
    if 0 < len(lacking) < len(sessions):
        warn(
            f'role "{role}" has a password on other members, but not on {", ".join(lacking)};'
            " to set it on all, repeat the grant with --password-stdin"
        )


def check_role(sessions: dict[str, Session], role: str, *, creates: bool) -> None:
    for name, session in sessions.items():
        if not (creates or has_role(session, role)):
            hint = "Use --create or --password-stdin."
            raise CommandError(f'role "{role}" does not exist on member "{name}"', hint)
        # Predefined roles cannot be altered, which the server reports itself.
        can_log_in = "SELECT rolcanlogin FROM pg_roles WHERE rolname = %s AND rolname !~ '^pg_'"
        if creates and session.value(can_log_in, role) is False:
            hint = "Give it LOGIN with ALTER ROLE, or omit --create and --password-stdin."
            raise CommandError(f'role "{role}" cannot log in on member "{name}"', hint)


def check_takeover(sessions: dict[str, Session], role: str) -> None:
    """Before a password is set: a role of that name may have another purpose on one server."""
    query = "SELECT true FROM store.member_config WHERE kind = 'role' AND name = %s"
    having = {name: session for name, session in sessions.items() if has_role(session, role)}
    for name, session in having.items():
        if session.value(IS_PRIVILEGED, role):
            problem = f'is privileged on member "{name}"'
        elif len(having) < len(sessions) and not session.value(query, role):
            problem = f'exists on member "{name}" for another purpose'
        else:
            continue
        hint = "Choose another name. To change that role's password, use ALTER ROLE."
        raise CommandError(f'role "{role}" {problem}', hint)
    groups = CERTIFICATE_GROUP, PASSWORD_GROUP
    if any(session.value(USES_CERTIFICATE, *groups, role) for session in having.values()):
        warn(f'with a password, role "{role}" can no longer log in to SQL with a certificate')


def change(
    sessions: dict[str, Session],
    role: str,
    function: str,
    scope: dict[str, object],
    *,
    creates: bool = False,
    verifier: str | None = None,
) -> list[str]:
    """Call a grant function on each member.  Returns those on which there was something to do."""
    revokes = function.startswith("revoke_")
    named = "".join(f", {name} => %s" for name in scope)
    query = f"SELECT store.{function}(quote_ident(%s)::regrole{named})"
    done: dict[str, tuple[set[str], set[str]]] = {}  # holdings before and after
    for name, session in sessions.items():
        try:
            with session.transaction():
                before = holdings(session, role)
                if creates:
                    create_role(session, role, verifier)
                session.rows(query, role, *scope.values())
                after = holdings(session, role)
            done[name] = (before, after)
        except psycopg.Error as error:
            if not (revokes and isinstance(error, UndefinedObject)):
                hint = f"Members changed so far: {', '.join(done) or 'none'}."
                raise CommandError(f"{name}: {describe(error)}", hint) from None
    for name, (before, after) in done.items():
        now = holdings(sessions[name], role)
        if (before - after) & now if revokes else after - now:
            message = f'another session changed role "{role}" on member "{name}" meanwhile'
            raise CommandError(message, "Repeat the command.")
    return list(done)


def has_grants(session: Session, role: str) -> bool:
    """Tell whether a role itself has a policy on the store's tables, or the monitor grant."""
    query = """
        WITH r AS (SELECT oid FROM pg_roles WHERE rolname = %s)
        SELECT EXISTS (SELECT FROM r, pg_policy JOIN pg_class AS c ON c.oid = polrelid
                WHERE relnamespace = 'store'::regnamespace AND r.oid = ANY (polroles)
                    AND polpermissive)
            OR EXISTS (SELECT FROM r, pg_class AS c, aclexplode(relacl)
                WHERE c.oid = 'store.status'::regclass AND grantee = r.oid)
    """
    return bool(session.value(query, role))
