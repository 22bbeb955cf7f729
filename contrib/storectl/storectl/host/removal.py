"""Undoes "storectl init".  Each step can be repeated, and store.conf goes last."""

import os
import re
import shutil
from contextlib import suppress
from pathlib import Path

import psycopg
from psycopg.errors import DependentObjectsStillExist
from psycopg.sql import SQL, Identifier

from storectl.bundle import CERTIFICATE_GROUP, PASSWORD_GROUP
from storectl.cluster.enrollment import ROLES
from storectl.database import Session, describe
from storectl.errors import CommandError
from storectl.files import write_file
from storectl.host import neighbors
from storectl.host.configuration import (
    CERTIFICATES,
    DATABASE_COMMENT,
    HBA_BLOCK,
    INCLUDE,
    SETTINGS_FILE,
    included_file,
)
from storectl.host.server import Server, original_user
from storectl.host.settings_files import SettingsFiles, list_items
from storectl.output import warn

DATA_FILES = (
    "store_member",
    "store_new_member",
    "store_last_check",
    "store_damage_log",
    "store_revoked_keys",
    "store_high_revisions",
)
LIBRARIES = "shared_preload_libraries"
STORED_SETTINGS = r"""
    SELECT datname, rolname, split_part(item, '=', 1) AS name
    FROM pg_db_role_setting LEFT JOIN pg_database AS d ON d.oid = setdatabase
        LEFT JOIN pg_roles AS r ON r.oid = setrole, unnest(setconfig) AS item
    WHERE item ~ '^storectl\.'
        OR split_part(item, '=', 1) IN (SELECT name FROM pg_settings WHERE name ~ '^store\.')
"""
AUTOMATIC_SETTINGS = r"""
    SELECT name FROM pg_file_settings AS f JOIN pg_settings USING (name)
    WHERE name ~ '^store\.' AND f.sourcefile ~ '/postgresql\.auto\.conf$'
"""
CLUSTER_ROLES = """
    SELECT rolname AS name FROM pg_roles, unnest(rolconfig) AS item
    WHERE item ^@ 'store.cluster_role='
"""
EXISTING_ROLES = "SELECT rolname AS name FROM pg_roles WHERE rolname = ANY (%s)"
GROUP_MEMBERS = """
    SELECT string_agg(DISTINCT member::regrole::text, ', ')
    FROM pg_auth_members JOIN pg_roles AS r ON r.oid = roleid WHERE rolname = ANY (%s)
"""
# Every object in a database depends on something, except these.  16384 is the first OID of users.
HAS_OBJECTS = """
    SELECT EXISTS (SELECT FROM pg_depend WHERE objid >= 16384)
        OR EXISTS (SELECT FROM pg_namespace WHERE oid >= 16384 AND nspname !~ '^pg_')
        OR EXISTS (TABLE pg_largeobject_metadata) OR EXISTS (TABLE pg_publication)
"""


def settings_file(server: Server) -> Path | None:
    """After an interrupted run, postgresql.conf may no longer include it."""
    path = included_file(server.directory) or server.directory / SETTINGS_FILE
    return path.resolve() if path.exists() else None


def drop_unless_used(session: Session, statement: object, advice: str) -> bool:
    try:
        session.rows(statement)
    except psycopg.Error as error:
        if not isinstance(error, DependentObjectsStillExist):
            raise
        warn(f"{describe(error)}\n{advice}")
        return False
    return True


def drop_extension(session: Session) -> None:
    """Without CASCADE, so that nothing of the user's goes with it."""
    try:
        session.rows("SET client_min_messages = error; DROP EXTENSION IF EXISTS store")
    except psycopg.Error as error:
        if not isinstance(error, DependentObjectsStillExist):
            raise
        problem = f"your objects depend on the extension:\n{error.diag.message_detail}"
        raise CommandError(problem, "Nothing was changed. Drop them first.") from None
    if not drop_unless_used(session, "DROP SCHEMA IF EXISTS store", "The schema is kept."):
        for row in session.rows(EXISTING_ROLES, list(ROLES)) + session.rows(CLUSTER_ROLES):
            session.rows(SQL("REVOKE ALL ON SCHEMA store FROM {}").format(Identifier(row["name"])))


def drop_roles(server: Server) -> None:
    session = server.connect("postgres")
    session.rows("SET client_min_messages = error")
    for row in session.rows(CLUSTER_ROLES):
        # Without the library, nothing would keep it out of the other databases.
        session.rows(SQL("ALTER ROLE {} NOLOGIN PASSWORD NULL").format(Identifier(row["name"])))
        drop = SQL("DROP ROLE {}").format(Identifier(row["name"]))
        drop_unless_used(session, drop, "The role is kept, and cannot log in.")
    for row in session.rows(STORED_SETTINGS):
        role = Identifier(row["rolname"]) if row["rolname"] else SQL("ALL")
        place = (
            SQL("IN DATABASE {}").format(Identifier(row["datname"])) if row["datname"] else SQL("")
        )
        session.rows(SQL("ALTER ROLE {} {} RESET {}").format(role, place, Identifier(row["name"])))
    if members := session.value(GROUP_MEMBERS, [CERTIFICATE_GROUP, PASSWORD_GROUP]):
        warn(f"these roles are kept, because other databases may use them: {members}")
    if foreign := neighbors.foreign_roles(server):
        warn(f"these roles are kept, because they differ from those of init: {', '.join(foreign)}")
    for name in (name for name in ROLES if name not in foreign):
        advice = (
            f'To drop it, run "REASSIGN OWNED BY {name} TO CURRENT_USER; DROP OWNED BY {name}" in'
            f' those databases, and then "DROP ROLE {name}".'
        )
        drop_unless_used(session, SQL("DROP ROLE IF EXISTS {}").format(Identifier(name)), advice)


def remove_library(files: SettingsFiles, path: Path) -> None:
    """Also edit definitions that a later one overrides.  Going backwards keeps the positions."""
    for found in reversed(list(files.definitions(path))):
        items = list_items(found.value) if found.name == LIBRARIES else []
        others = [item for item in items if Path(item.strip('"')).stem != "store"]
        if others != items:
            files.replace(found, ",".join(others))


def restored_files(server: Server) -> tuple[dict[Path, bytes], list[str]]:
    """Return the files without the store, and the settings that stay because they were edited."""
    files = SettingsFiles(server.directory, ignored=SETTINGS_FILE)
    kept = [name for name in files.restore() if name != LIBRARIES]
    remove_library(files, files.main)
    remove_library(files, server.data / "postgresql.auto.conf")
    include = re.compile(rb"\n?" + INCLUDE.pattern + rb"\r?\n?", re.M)
    text = os.fsencode(files.text(files.main))
    if match := include.search(text):
        # init adds a line break before the directive, which must stay if other lines follow.
        joint = b"\n" if text[match.end() :] and not text[: match.start()].endswith(b"\n") else b""
        files.edited[files.main] = os.fsdecode(text[: match.start()] + joint + text[match.end() :])
    hba = Path(server.setting("hba_file"))
    return {hba: HBA_BLOCK.sub(b"", hba.read_bytes())} | files.files(), kept


def restore_files(server: Server) -> None:
    session = server.connect("postgres")
    for row in session.rows(AUTOMATIC_SETTINGS):
        session.rows(SQL("ALTER SYSTEM RESET {}").format(Identifier(row["name"])))
    files, kept = restored_files(server)
    if kept:
        warn(f"these settings are kept, because you have changed them: {', '.join(kept)}")
    for path, content in files.items():
        write_file(path, content)


def drop_database(server: Server, name: str) -> None:
    """Drop the database only if init has created it, and it is empty."""
    session = server.connect("postgres")
    query = "SELECT shobj_description(oid, 'pg_database') FROM pg_database WHERE datname = %s"
    if session.value(query, name) != DATABASE_COMMENT:
        return
    inside = server.connect(name)
    has_objects = inside.value(HAS_OBJECTS)
    inside.connection.close()
    if has_objects:
        warn(f'database "{name}" is kept, because it has other objects')
    else:
        session.rows(SQL("DROP DATABASE {}").format(Identifier(name)))


def delete_files(server: Server, settings: Path) -> None:
    home, is_apart = settings.parent, settings.parent != server.directory.resolve()
    for name in DATA_FILES:
        (server.data / name).unlink(missing_ok=True)
    values = SettingsFiles(server.directory).values()
    if any(f"/{CERTIFICATES}/" in value for value in values.values()):
        warn(f"{home / CERTIFICATES} is kept, because a setting still uses it")
    elif (home / CERTIFICATES).exists():
        shutil.rmtree(home / CERTIFICATES)
    if is_apart:
        (server.directory / CERTIFICATES).unlink(missing_ok=True)
    settings.unlink()
    if is_apart:
        (server.directory / SETTINGS_FILE).unlink(missing_ok=True)
        with suppress(OSError), original_user():
            home.rmdir()
