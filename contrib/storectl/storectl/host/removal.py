"""Undoes "storectl init".  Each step can be repeated, and store.conf goes last."""

import os
import re
import shutil
from contextlib import suppress
from pathlib import Path

import psycopg2
from psycopg2.errorcodes import DEPENDENT_OBJECTS_STILL_EXIST
from psycopg2.sql import SQL, Identifier

from storectl.bundle import CERTIFICATE_GROUP, PASSWORD_GROUP
from storectl.cluster.enrollment import ROLES
from storectl.database import Session, describe
from storectl.errors import CommandError
from storectl.files import write_file
from storectl.host.configuration import (
    CERTIFICATES,
    DATABASE_COMMENT,
    HBA_BLOCK,
    INCLUDE,
    SETTINGS_FILE,
    included_file,
)
from storectl.host.server import Server, original_user
from storectl.host.settings_files import SettingsFiles, list_items, read_settings
from storectl.output import warn

DATA_FILES = ("store_member", "store_new_member", "store_last_check", "store_damage_log")
LIBRARIES = "shared_preload_libraries"
STORED_SETTINGS = r"""
    SELECT datname, rolname, split_part(item, '=', 1) AS name
    FROM pg_db_role_setting LEFT JOIN pg_database AS d ON d.oid = setdatabase
        LEFT JOIN pg_roles AS r ON r.oid = setrole, unnest(setconfig) AS item
    WHERE item ~ '^store(ctl)?\.'
"""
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


def drop_unless_used(session: Session, statement: object) -> None:
    try:
        session.rows(statement)
    except psycopg2.Error as error:
        if error.pgcode != DEPENDENT_OBJECTS_STILL_EXIST:
            raise
        warn(describe(error))


def drop_extension(session: Session) -> None:
    """Without CASCADE, so that nothing of the user's goes with it."""
    try:
        session.rows("SET client_min_messages = error; DROP EXTENSION IF EXISTS store")
    except psycopg2.Error as error:
        if error.pgcode != DEPENDENT_OBJECTS_STILL_EXIST:
            raise
        problem = f"your objects depend on the extension:\n{error.diag.message_detail}"
        raise CommandError(problem, "Nothing was changed. Drop them first.") from None
    drop_unless_used(session, "DROP SCHEMA IF EXISTS store")


def drop_roles(session: Session) -> None:
    session.rows("SET client_min_messages = error")
    for row in session.rows(STORED_SETTINGS):
        role = Identifier(row["rolname"]) if row["rolname"] else SQL("ALL")
        place = (
            SQL("IN DATABASE {}").format(Identifier(row["datname"])) if row["datname"] else SQL("")
        )
        session.rows(SQL("ALTER ROLE {} {} RESET {}").format(role, place, Identifier(row["name"])))
    if members := session.value(GROUP_MEMBERS, [CERTIFICATE_GROUP, PASSWORD_GROUP]):
        warn(f"these roles are kept, because other databases may use them: {members}")
    for name in ROLES:
        drop_unless_used(session, SQL("DROP ROLE IF EXISTS {}").format(Identifier(name)))


def restore_files(server: Server) -> None:
    session = server.connect("postgres")
    for name in read_settings(server.data / "postgresql.auto.conf"):
        if name.startswith("store."):
            session.rows(SQL("ALTER SYSTEM RESET {}").format(Identifier(name)))
    hba = Path(server.setting("hba_file"))
    write_file(hba, HBA_BLOCK.sub(b"", hba.read_bytes()))

    files = SettingsFiles(server.directory, ignored=SETTINGS_FILE)
    if kept := [name for name in files.restore() if name != LIBRARIES]:
        warn(f"these settings are kept, because you have changed them: {', '.join(kept)}")
    if found := files.effective().get(LIBRARIES):
        others = [item for item in list_items(found.value) if item.strip('"') != "store"]
        if others != list_items(found.value):
            files.replace(found, ",".join(others))
    include = re.compile(rb"\n?" + INCLUDE.pattern + rb"\r?\n?", re.M)
    text = os.fsencode(files.text(files.main))
    if match := include.search(text):
        # init adds a line break before the directive, which must stay if other lines follow.
        joint = b"\n" if text[match.end() :] and not text[: match.start()].endswith(b"\n") else b""
        files.edited[files.main] = os.fsdecode(text[: match.start()] + joint + text[match.end() :])
    for path, content in files.files().items():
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
