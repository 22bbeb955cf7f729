"""Copies PostgreSQL roles and store grants between members; see store.export_access().

Statements for role settings are built here, because a member at 0.2 returns unsafe ones.
"""

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass

import psycopg
from psycopg.sql import SQL, Literal

from storectl.cluster.member_state import state_of
from storectl.cluster.portability import Dialect
from storectl.database import Row, Session, describe
from storectl.errors import CommandError
from storectl.output import warn

# In version 0.2, store.export_access() pastes a role's own search_path into its statement.
# Statements for settings are therefore never taken from a member.  This query yields those of
# the current version; sql/schema/export_access.sql explains it.
SETTINGS = r"""
    SELECT 'setting' AS kind, r.rolname::text AS name, setting,
        format('DO %L', format('DECLARE saved pg_catalog.text; BEGIN %s;'
            ' EXCEPTION WHEN invalid_parameter_value OR active_sql_transaction THEN'
            ' RAISE WARNING ''could not copy setting "%%" of role "%%": %%'', %L, %L, SQLERRM; END',
            CASE WHEN setting IN ('search_path', 'local_preload_libraries',
                    'session_preload_libraries')
                THEN format('saved := pg_catalog.current_setting(%1$L);'
                    ' PERFORM pg_catalog.set_config(%1$L, %2$L, true); %3$s%4$L);'
                    ' PERFORM pg_catalog.set_config(%1$L, saved, true)',
                    setting, value, head, format(' SET %s FROM CURRENT', parameter))
                ELSE format('%s%L)', head, format(' SET %s = %s', parameter, literals)) END,
            setting, r.rolname)) AS statement,
        format('DO %L', format('BEGIN %s%L); END', head, ' RESET ' || parameter)) AS undo
    FROM pg_db_role_setting JOIN pg_roles AS r ON r.oid = setrole,
        unnest(setconfig) WITH ORDINALITY AS entry,
        split_part(entry.entry, '=', 1) AS setting,
        substr(entry.entry, length(setting) + 2) AS value,
        array_to_string(ARRAY(SELECT quote_ident(string_to_table(setting, '.'))), '.') AS parameter,
        format('EXECUTE pg_catalog.concat(%L, %s', format('ALTER ROLE %I', r.rolname),
            CASE WHEN setdatabase <> 0 THEN
                ''' IN DATABASE '', pg_catalog.quote_ident(pg_catalog.current_database()), '
            END) AS head,
        coalesce((SELECT string_agg(quote_literal(
                    coalesce(replace(item[1], '""', '"'), lower(item[2] COLLATE "C"))), ', ')
                FROM regexp_matches(value, '"((?:[^"]|"")*)"|([^\s,"][^\s,]*)', 'g') AS item
                WHERE setting = 'temp_tablespaces'), quote_literal(value)) AS literals
    WHERE r.rolname IN (SELECT name FROM store.export_access() WHERE kind = 'setting')
        AND setting <> 'store.cluster_role'
        AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
    ORDER BY 2, setdatabase, ordinality
"""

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
    if version == "0.1":
        hint = "Run ALTER EXTENSION store UPDATE on all members."
        raise CommandError("copying roles and grants requires version 0.2 of the extension", hint)
    rows = session.rows("SELECT * FROM store.export_access() WHERE kind <> 'setting'")
    return Export(version, rows + session.rows(SETTINGS), Dialect.of(session))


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
    source, own = ([*map(int, each.version.split("."))] for each in (wanted, present))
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
