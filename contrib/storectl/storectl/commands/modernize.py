"""Convert what earlier releases of storectl have left on this machine's member.

  sudo storectl modernize

Run it once on each member after an upgrade.  It moves PostgreSQL's settings from
store.conf to postgresql.conf, and the files of a Debian cluster to a directory
that pg_upgradecluster keeps.  If the server is running, the command also converts
the record of an unfinished restore or cutover.  It never restarts the server.

Repeat the command to finish an interrupted run.
"""

# No other module knows the earlier layouts and records, and none may import this one.

import json
import os
import sys
from argparse import ArgumentParser, Namespace
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from psycopg.sql import SQL, Identifier

from storectl import arguments
from storectl.cluster import operations
from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.host import configuration, creation, neighbors, startup, tuning
from storectl.host.configuration import CERTIFICATES, SETTINGS_FILE
from storectl.host.server import DebianServer, Server
from storectl.host.settings_files import (
    SettingsFiles,
    add_to_list,
    format_settings,
    list_items,
    read_settings,
)
from storectl.output import report

# Releases 0.2 and 0.3 wrote these settings to store.conf.
REQUIRED = ("port", "fsync", "ssl", "ssl_ca_file", "ssl_cert_file", "ssl_key_file")
LISTS = ("shared_preload_libraries", "listen_addresses")
MINIMUMS = ("max_worker_processes", *tuning.WAL_MINIMUM_MB)
OPTIONAL = ("backend_flush_after", "wal_buffers", *tuning.CHECKPOINTS)
MOVED = (*REQUIRED, *LISTS, *MINIMUMS, *OPTIONAL, "unix_socket_directories")
INITDB_VALUES = {"min_wal_size": "80MB", "max_wal_size": "1GB"}  # which no administrator chose


def configure(parser: ArgumentParser) -> None:
    parser.add_argument(
        "-D",
        "--pgdata",
        type=Path,
        default=os.environ.get("PGDATA") or None,
        help="data directory (default: $PGDATA, or the member that pg_ctlcluster manages)",
    )
    parser.add_argument("--bindir", type=Path, help="directory of the server's programs")
    arguments.define(parser, run, connects=False)


def settings_path(server: Server) -> Path:
    path = configuration.included_file(server.directory)
    if path is None or not configuration.member_name(server.directory):
        raise CommandError(f'"storectl init" has not configured the server in {server.data}')
    return path


def relocate(server: Server) -> list[str]:
    """Release 0.2 kept the files of a Debian cluster in the directory of its PostgreSQL version."""
    if not isinstance(server, DebianServer):
        return []
    is_inside = settings_path(server).parent == server.directory
    if is_inside:
        configuration.inherit(server, server.directory, server.data)
    home, old = settings_path(server).parent, server.directory / CERTIFICATES
    if old.is_dir() and not old.is_symlink():
        for path in (home / CERTIFICATES).iterdir():
            (old / path.name).unlink(missing_ok=True)
        with suppress(OSError):  # a directory with other content stays
            old.rmdir()
    configuration.link_home(server.directory, home)
    return [f"moved {SETTINGS_FILE} and the certificates to {home}"] if is_inside else []


def merge_hidden(server: Server, ours: dict[str, str], theirs: dict[str, str]) -> dict[str, str]:
    """Combine the values of store.conf with the administrator's, which they have hidden.

    It is unknown which of the two was edited last, so neither loses a library or capacity.
    """
    merged = dict(ours)
    for name in ours.keys() & theirs.keys():
        if theirs[name] == INITDB_VALUES.get(name):
            continue
        if name in LISTS:
            merged[name] = theirs[name]
            for item in list_items(ours[name]):
                merged[name] = "*" if item == "*" else add_to_list(merged[name], item.strip('"'))
        elif name in MINIMUMS:
            values = ours[name], theirs[name]
            sizes = [int(server.setting(name, value)) for value in values]
            merged[name] = values[sizes.index(max(sizes))]
        elif name in OPTIONAL:
            merged[name] = theirs[name]
    return merged


def move_settings(server: Server) -> list[str]:
    path = settings_path(server)
    own = read_settings(path)
    if "ssl_cert_file" not in own:
        return []
    moved = {name: own.pop(name) for name in MOVED if name in own}
    edited = SettingsFiles(server.directory, ignored=SETTINGS_FILE)
    for name, value in merge_hidden(server, moved, edited.values()).items():
        edited.set(name, value)
    # store.conf is written last, so an interrupted run loses no setting.
    files = edited.files() | {path: configuration.HEADER + format_settings(own)}
    if server.is_running():
        planned = configuration.planned_settings(server, files)
        for error in startup.obstacles(server, planned, set()):
            raise error
    changes = configuration.changed_settings(server, files)
    raised = neighbors.raised_settings(server, changes)
    configuration.install(server, files)
    return [
        f"moved {', '.join(moved)} from {path} to postgresql.conf",
        *(f"{name} is now '{new}' (was '{old}')" for name, (old, new) in changes.items()),
        *(f"before a restart, set {n} to at least {v} on each standby" for n, v in raised.items()),
    ]


def merge_records(session: Session) -> list[str]:
    """Release 0.4 kept the arguments of an operation in a setting of their own, and 0.3 some."""
    stored = {row["name"]: row["value"] for row in session.rows(operations.READ)}
    try:
        fields = json.loads(stored.get("storectl.refounding", "null"))
        plan = fields and "arguments" not in fields and operations.RefoundingRecord(**fields)
        words = [str(word) for word in json.loads(stored.get("storectl.restore_arguments", "[]"))]
    except (ValueError, TypeError):
        hint = "Remove storectl.refounding and storectl.restore_arguments with ALTER DATABASE."
        raise CommandError("the record of the last restore or cutover is malformed", hint) from None
    if plan:
        # Without a revision, the cluster is only founded anew.  The mirror then checks it again.
        default = ["0"] if plan.purpose == operations.ADVANCE_REVISIONS else []
        operations.write(session, refounding=replace(plan, arguments=words or default))
    if "storectl.restore_arguments" in stored:
        database = Identifier(session.connection.info.dbname)
        session.rows(SQL("ALTER DATABASE {} RESET storectl.restore_arguments").format(database))
    return ["converted the record of the last restore or cutover"] if plan else []


def run(options: Namespace) -> Exit:
    if sys.platform != "linux":
        raise CommandError("modernize must run on the Linux machine of the member")
    server = creation.find_server(options.pgdata, options.bindir, None)
    if server is None:
        raise CommandError("found no server", "Name its data directory with --pgdata.")
    changes = []
    if configuration.is_configured(server):
        changes += relocate(server) + move_settings(server)
    is_running = server.is_running()
    if is_running:
        server.control("reload")
        query = "SELECT datname FROM pg_database WHERE datname = coalesce(%s, 'postgres')"
        name = configuration.planned_settings(server, {}).get("store.database")
        session = server.connect("postgres")
        if not session.value("SELECT pg_is_in_recovery()") and (name := session.value(query, name)):
            changes += merge_records(server.connect(name))
    examined = "configuration and records" if is_running else "configuration files"
    text = "\n".join(changes) or f"the {examined} of {server.data} are up to date"
    report(options, {"changes": changes, "is_running": is_running}, text)
    return Exit.OK
