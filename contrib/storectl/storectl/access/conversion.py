"""Turns the local grants of all members into replicated ones, without widening any access.

A grant is converted only if every member has it, and only if it is exactly what a grant function
makes.  The local grants are revoked last, so no client is interrupted, and a repetition finds
what is left to do.
"""

import re
from collections import defaultdict
from dataclasses import dataclass, field

from psycopg.sql import SQL, Identifier

from storectl.access import local, replicated
from storectl.access.scope import OF_KEYS, Grant
from storectl.bundle import CERTIFICATE_GROUP, PASSWORD_GROUP, PEER_ROLE
from storectl.database import Row, Session
from storectl.errors import CommandError
from storectl.keys import NO_END

SETTINGS = "SET bytea_output = hex"
# A grant has the same policy on the current state and on the history.  Privileges count too.
POLICIES = """
    SELECT r.rolname AS role, p.policyname AS name, p.tablename = 'keys' AS is_of_keys, p.qual,
        ARRAY(SELECT profile FROM store_internal.profile_holders WHERE role = r.oid) AS profiles,
        has_table_privilege(r.oid, 'store.' || p.tablename, 'SELECT')
            AND has_table_privilege(r.oid, 'store.' || h.tablename, 'SELECT')
            AND has_schema_privilege(r.oid, 'store', 'USAGE') AS may_read,
        has_table_privilege(r.oid, 'store.keys', 'INSERT') AS may_put
    FROM pg_policies AS p JOIN pg_policies AS h USING (schemaname, policyname, permissive, qual)
        JOIN pg_roles AS r ON r.rolname = ANY (p.roles) AND r.rolname = ANY (h.roles)
    WHERE schemaname = 'store' AND permissive = 'PERMISSIVE' AND p.with_check IS NULL
        AND (p.tablename, h.tablename) IN (('resources', 'events'), ('keys', 'key_events'))
        AND policyname ~ '^(read|write)_[0-9a-f]{16}$'
        AND p.cmd = CASE WHEN policyname ^@ 'write' THEN 'ALL' ELSE 'SELECT' END
"""
HOLDERS = """
    SELECT rolname AS role, profile AS access
    FROM store_internal.profile_holders JOIN pg_roles AS r ON r.oid = role
    WHERE profile = 'monitor' OR (profile = 'admin' AND EXISTS (SELECT FROM pg_policy
        WHERE polrelid = 'store.raft_state'::regclass AND polname ^@ 'admin_'
            AND r.oid = ANY (polroles)))
"""
# "is_limited": a backup would have the role's grants, but not what limits them.
# "is_plain": it is as "storectl grant" creates roles, and nothing else on this server uses it.
ROLES = """
    SELECT rolname AS name, rolpassword AS verifier,
        rolsuper OR rolbypassrls OR NOT rolinherit OR EXISTS (
            SELECT FROM pg_policy JOIN pg_class AS c ON c.oid = polrelid, unnest(polroles) AS o
            WHERE relnamespace = 'store'::regnamespace AND NOT polpermissive
                AND polname <> 'as_events' AND (o = 0 OR pg_has_role(r.oid, o, 'MEMBER')
                    OR pg_has_role(o, r.oid, 'MEMBER'))) AS is_limited,
        rolcanlogin AND NOT (rolcreaterole OR rolcreatedb OR rolreplication)
            AND rolconnlimit < 0 AND rolvaliduntil IS NULL
            AND NOT EXISTS (SELECT FROM pg_shdepend WHERE refobjid = r.oid AND (deptype = 'o'
                OR dbid NOT IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
                OR classid = 'pg_database'::regclass)) AS is_plain,
        ARRAY(SELECT roleid::regrole::text FROM pg_auth_members WHERE member = r.oid
            AND NOT roleid::regrole::text ^@ 'store_access_') AS groups
    FROM pg_authid AS r
"""
TERM = re.compile(
    r"\((kind|origin|api_group|namespace|key) (=|<>|>=|<) '((?:[^']|'')*)'::(?:text|bytea)\)"
    r"|\(namespace IS NULL\)"
)
PROFILES = ("reader", "read", "write", "read-keys", "write-keys")


def parse_terms(condition: str) -> dict[tuple[str, str], str] | None:
    """Return the values by column and operator, unless the condition has anything else."""
    matches = list(TERM.finditer(condition))
    joined = " AND ".join(match[0] for match in matches)
    terms = {
        (match[1] or "namespace", match[2] or "IS NULL"): (match[3] or "").replace("''", "'")
        for match in matches
    }
    is_exact = condition in (joined or "true", f"({joined})") and len(terms) == len(matches)
    return terms if is_exact else None


def parse_policy(row: Row) -> Grant | None:
    role, verb, terms = row["role"], row["name"].partition("_")[0], parse_terms(row["qual"])
    if terms is None or not row["may_read"]:
        return None
    if row["is_of_keys"] and terms.keys() <= {("key", ">="), ("key", "<")}:
        key, end = (bytes.fromhex(terms.get(("key", each), "")[2:]) for each in (">=", "<"))
        is_usable = "read-keys" in row["profiles"] and (verb == "read" or row["may_put"])
        is_empty = ("key", "<") in terms and end <= max(key, NO_END)
        grant = Grant(role, f"{verb}-keys", key=key, range_end=end or NO_END)
        return grant if is_usable and not is_empty else None
    kind = terms.pop(("kind", "="), None)
    is_as_made = kind is not None or terms.pop(("kind", "<>"), None) == "Secret"
    origin = terms.pop(("origin", "="), None) if row["is_of_keys"] else "sql"
    namespace = terms.pop(("namespace", "IS NULL"), None)
    if namespace is None and terms.get(("namespace", "=")):
        namespace = terms.pop(("namespace", "="))
    grant = Grant(role, verb, terms.pop(("api_group", "="), None), kind, namespace, origin)
    is_valid = not row["is_of_keys"] or (verb == "read" and origin != "sql")
    return grant if is_as_made and is_valid and not terms and verb in row["profiles"] else None


def admin_parts(role: str) -> set[Grant]:
    return {Grant(role, "monitor"), Grant(role, "write"), Grant(role, "read", origin=None)}


def local_grants(session: Session) -> set[Grant]:
    session.rows(SETTINGS)
    found = {Grant(row["role"], row["access"]) for row in session.rows(HOLDERS)}
    found |= {grant for grant in map(parse_policy, session.rows(POLICIES)) if grant}
    return {
        grant
        for grant in found - {Grant("pg_monitor", "monitor")}
        if grant.role != PEER_ROLE and not grant.role.startswith("store_access_")
    }


def sort(grants: set[Grant]) -> list[Grant]:
    """An admin grant must be revoked before the monitor grant that it includes."""
    return sorted(grants, key=str)


def login_of(role: Row | None) -> tuple[str | None] | None:
    """Return the verifier, or none for a certificate, if the cluster could manage the role."""
    if role is None or not role["is_plain"]:
        return None
    if PASSWORD_GROUP in role["groups"] and {*role["groups"]} <= {
        PASSWORD_GROUP,
        CERTIFICATE_GROUP,
    }:
        return (role["verifier"],) if (role["verifier"] or "").startswith("SCRAM-") else None
    return (None,) if role["groups"] == [CERTIFICATE_GROUP] and not role["verifier"] else None


@dataclass
class Plan:
    held: dict[str, set[Grant]]  # the local grants that will be revoked, by member
    agreed: set[Grant] = field(default_factory=set)
    disputed: dict[Grant, list[str]] = field(default_factory=dict)  # with the members that have it
    adopted: dict[str, str | None] = field(default_factory=dict)  # verifiers by role
    skipped: dict[str, str] = field(default_factory=dict)  # reasons by role

    @classmethod
    def make(cls, sessions: dict[str, Session], keep_login: list[str]) -> "Plan":
        entry = next(iter(sessions.values()))
        entry.rows("SELECT store.barrier()")
        done = set(replicated.grants(entry))
        plan = cls({name: local_grants(session) for name, session in sessions.items()})
        catalogs = [{row["name"]: row for row in s.rows(ROLES)} for s in sessions.values()]
        holders = defaultdict(list)
        for name, grants in plan.held.items():
            for grant in grants:
                holders[grant].append(name)
        agreed = {g for g, names in holders.items() if len(names) == len(sessions) or g in done}

        for role in {grant.role for grant in holders}:
            rows = [catalog.get(role) for catalog in catalogs]
            logins = {login_of(row) for row in rows}
            if replicated.is_reserved(role):
                plan.skipped[role] = "its name is reserved"
            elif any(row and row["is_limited"] for row in rows):
                plan.skipped[role] = "a restrictive policy or an attribute changes their effect"
            elif Grant(role, "admin") in agreed - done and not admin_parts(role) <= agreed:
                plan.skipped[role] = "it is an administrator with fewer than the usual grants"
            elif len(logins) == 1 and (login := logins.pop()) and role not in keep_login:
                record = replicated.find_role(entry, role)
                if any(g.role == role for g in agreed) or record:
                    plan.adopted[role] = login[0]
        for grants in plan.held.values():
            grants -= {grant for grant in grants if grant.role in plan.skipped}
        remaining = set().union(*plan.held.values())
        plan.agreed = agreed & remaining
        plan.disputed = {grant: holders[grant] for grant in sort(remaining - agreed)}
        return plan

    def describe(self) -> list[str]:
        lines = [f"replicate: {grant}" for grant in sort(self.agreed)]
        for grant, names in self.disputed.items():
            lines.append(f"revoke, because only {', '.join(names)} had it: {grant}")
        for role in sorted({grant.role for grant in self.agreed}):
            if role in self.adopted:
                lines.append(f'manage the login of role "{role}", for this database only')
            else:
                lines.append(
                    f'leave the login of role "{role}" to each server, and out of backups;'
                    " store.adopt_role() can hand it to the cluster"
                )
        for role, reason in sorted(self.skipped.items()):
            lines.append(f'keep the grants of role "{role}" local, because {reason}')
        return lines

    def carry_out(self, sessions: dict[str, Session]) -> None:
        entry = next(iter(sessions.values()))
        for role, verifier in self.adopted.items():
            record = replicated.find_role(entry, role)
            if record is None or record["login"] == "host":
                replicated.put_role(entry, role, verifier, adopt=True)
            for session in sessions.values():
                session.rows("SELECT store.adopt_role(%s)", role)
        for grant in sort(self.agreed - set(replicated.grants(entry))):
            replicated.grant(entry, grant)
        for name, session in sessions.items():
            session.rows("SELECT store.await_access()")
            self.check_applied(name, session)
        for name, session in sessions.items():
            with session.transaction():
                revoke_local(session, self.held[name])

    def check_applied(self, name: str, session: Session) -> None:
        query = "SELECT message FROM store.problems WHERE code = %s AND objects && %s::text[]"
        roles = [grant.role for grant in self.agreed]
        if roles and (message := session.value(query, "role_not_applied", roles)):
            raise CommandError(f"{name}: {message}", "The local grants were kept. Repeat this.")


def revoke_local(session: Session, grants: set[Grant]) -> None:
    for grant in sort(grants):
        role = session.value("SELECT quote_ident(%s)", grant.role)
        if grant.access == "admin":
            session.rows("SELECT store.revoke_admin(%s)", role)
        elif Grant(grant.role, "admin") in grants and grant in admin_parts(grant.role):
            continue
        elif grant.access in OF_KEYS:
            level = grant.access.partition("-")[0]
            query = "SELECT store.revoke_keys(%s, %s, %s, %s)"
            session.rows(query, role, level, grant.key, grant.range_end)
        else:
            scope = grant.arguments[2 : {"monitor": 2, "write": 5, "read": 6}[grant.access]]
            query = f"SELECT store.revoke_{grant.access}(%s{', %s' * len(scope)})"
            session.rows(query, role, *scope)
    # Privileges show nothing without a policy, but would keep the role from being dropped.
    for role in {grant.role for grant in grants}:
        if not local.has_grants(session, role):
            query = "SELECT store_internal.revoke_privileges(quote_ident(%s)::regrole, VARIADIC %s)"
            session.rows(query, role, list(PROFILES))
            revoke = SQL("REVOKE USAGE ON SCHEMA store, store_internal FROM {}")
            session.rows(revoke.format(Identifier(role)))
