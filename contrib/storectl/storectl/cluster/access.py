"""Copies PostgreSQL roles and store grants between members; see store.export_access()."""

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass

import psycopg
from psycopg.sql import SQL, Literal

from storectl.cluster.member_state import state_of
from storectl.cluster.portability import Dialect
from storectl.database import Row, Session, describe, version_key
from storectl.errors import CommandError
from storectl.output import warn

EXTENSION_OBJECTS = """
    SELECT (pg_identify_object(classid, objid, 0)).identity FROM pg_depend, pg_extension AS e
    WHERE (refclassid, refobjid, deptype, extname) = (e.tableoid, e.oid, 'e', 'store')
    UNION SELECT 'store'
"""
# Unlike an export, this is the same in all versions of PostgreSQL.
ACCESS = """
    SELECT name, value FROM store.member_config WHERE kind IN ('role', 'grant', 'key grant')
    UNION ALL SELECT rolname, verifier FROM store_internal.granted_roles WHERE verifier IS NOT NULL
"""
MORE_ACCESS = "The new member will get access that another member does not give."
VERIFIERS = ("SCRAM-SHA-256$", "md5")
GRANTED_OBJECT = re.compile(r"^GRANT \w+ ON \w+ (.*?) TO .*", re.S)


@dataclass
class Export:
    version: str  # of the extension's SQL objects
    rows: list[Row]
    dialect: Dialect


def export(session: Session) -> Export:
    version = str(session.version())
    return Export(version, session.rows("SELECT * FROM store.export_access()"), Dialect.of(session))


def create_extension(target: Session, wanted: Export | None) -> None:
    """Install the source's version, whose update extends the copied grants to new objects."""
    version = SQL(" VERSION {}").format(Literal(wanted.version)) if wanted else SQL("")
    target.rows(SQL("CREATE EXTENSION IF NOT EXISTS store") + version)


def labels(rows: list[Row]) -> list[str]:
    return sorted({f"{row['kind']} ({row['name']})" for row in rows})


def missing(wanted: list[Row], present: list[Row]) -> list[Row]:
    statements = {row["statement"] for row in present}
    return [row for row in wanted if row["statement"] not in statements]


def check_role_clashes(target: Session, wanted: list[Row], confirm: Callable[[str], None]) -> None:
    """Ask before taking over roles that an existing server has for other purposes."""
    names = {row["name"] for row in wanted if row["kind"] == "role"}
    if target.has_extension():
        names -= {row["name"] for row in export(target).rows}
    query = """
        SELECT string_agg(rolname, ', ') FROM pg_roles WHERE rolname = ANY (%s) AND NOT EXISTS (
            SELECT FROM unnest(rolconfig) AS item WHERE item ^@ 'store.cluster_role=')
    """
    if clashes := target.value(query, list(names)):
        confirm(f"These existing roles get the cluster's passwords and grants: {clashes}.")


def warn_of_drift(source: Session, others: Iterable[Session]) -> bool:
    """Tell whether the source has a grant that another member lacks, and may have revoked."""

    def grants(session: Session) -> set[tuple[str, str]]:
        return {(row["name"], row["value"]) for row in session.rows(ACCESS)}

    has_more = False
    for other in others:
        try:
            if other.cluster_id() and (differing := (own := grants(source)) ^ grants(other)):
                # Equal passwords that were set separately have different hashes too.
                has_more |= any(not value.startswith(VERIFIERS) for _, value in own & differing)
                roles = ", ".join(sorted({name for name, _ in differing}))
                warn(
                    f'grants and password hashes are copied from "{state_of(source).name}",'
                    f' but differ on "{state_of(other).name}" for: {roles}\n'
                    "Repeat the grant, revocation or password change that a member missed. Until"
                    " then, revoked access can return."
                )
        except psycopg.Error as error:
            warn(f"could not compare the members' grants: {describe(error)}")
    return has_more


def keep_newer_features(
    wanted: Export, lacking: list[Row], surplus: list[Row]
) -> tuple[list[Row], list[Row]]:
    """An older PostgreSQL cannot express these, so it revokes them only with the whole grant."""
    statements = {row["statement"] for row in wanted.rows}
    holders = {("privilege", row["name"]) for row in wanted.rows if row["kind"] == "privilege"}
    kept, revoked = [], []
    for row in surplus:
        older = wanted.dialect.translate(row)
        if older and older["statement"] in statements:
            kept.append(older)
        elif older or (row["kind"] != "setting" and (row["kind"], row["name"]) not in holders):
            revoked.append(row)
    return missing(lacking, kept), revoked


def differences(target: Session, wanted: Export) -> tuple[list[Row], list[Row]]:
    """Return the rows that the target lacks, and those to undo there.

    During an upgrade, a grant consists of more privileges on the newer member.  An older target
    gets those whose objects it has.  With an older source, only roles that have no privilege
    there lose theirs.
    """
    present = export(target)
    lacking = missing(wanted.rows, present.rows)
    surplus = [row for row in missing(present.rows, wanted.rows) if row["undo"]]
    if wanted.dialect.major > present.dialect.major:
        translated = list(filter(None, map(present.dialect.translate, wanted.rows)))
        lacking = missing(translated, present.rows)
        surplus = missing(surplus, translated)
    elif wanted.dialect.major < present.dialect.major:
        lacking = list(filter(None, map(present.dialect.translate, lacking)))
        lacking, surplus = keep_newer_features(wanted, lacking, surplus)
    source, own = version_key(wanted.version), version_key(present.version)
    if source > own:
        objects = {row["identity"] for row in target.rows(EXTENSION_OBJECTS)}
        lacking = [
            row
            for row in lacking
            if row["kind"] != "privilege" or GRANTED_OBJECT.sub(r"\1", row["statement"]) in objects
        ]
    elif source < own:
        holders = {row["name"] for row in wanted.rows if row["kind"] == "privilege"}
        surplus = [r for r in surplus if r["kind"] != "privilege" or r["name"] not in holders]
    return lacking, surplus


def check_superusers(target: Session, rows: list[Row]) -> None:
    """A role chooses its own password, which must not become that of a superuser."""
    names = [row["name"] for row in rows if row["kind"] == "role"]
    query = "SELECT string_agg(rolname, ', ') FROM pg_roles WHERE rolname = ANY (%s) AND rolsuper"
    if superusers := target.value(query, names):
        hint = "Rename them, or give them the same SUPERUSER attribute on all members."
        raise CommandError(f"these roles are superusers only on the target: {superusers}", hint)


def copy(target: Session, wanted: Export, *, revoke: bool) -> None:
    """Within a transaction, add what the target lacks and optionally revoke the rest."""
    lacking, surplus = differences(target, wanted)
    check_superusers(target, lacking)
    statements = [row["undo"] for row in surplus] if revoke else []
    statements += [row["statement"] for row in lacking]
    # One round trip, because changing a policy locks its table until the commit.
    if statements:
        target.rows(";\n".join(statements))
    dialect = Dialect.of(target)
    if dialect.major != wanted.dialect.major:
        changed = labels([row for row in wanted.rows if dialect.translate(row) != row])
        if changed:
            warn(f"PostgreSQL {dialect.major} lacks features of: {', '.join(changed)}")
    if (version := target.version()) != wanted.version:
        warn(
            f"copied grants from version {wanted.version} of the extension to version {version};"
            ' run "storectl member sync" when all members are updated'
        )
