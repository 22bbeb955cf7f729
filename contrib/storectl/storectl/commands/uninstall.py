"""Remove the store from this machine's server, and undo "storectl init".

  storectl member remove a
  sudo storectl uninstall

Drops the extension with all of its data, the roles that init created, and
those that the cluster manages.
Restores the configuration files, and restarts the server.  Settings that you
have edited since are kept, and so is all other data of the server.

A member of a larger cluster must be removed from that first.  Repeat the
command to finish an interrupted run.
"""

import os
import sys
from argparse import ArgumentParser, Namespace
from pathlib import Path

from storectl import arguments
from storectl.cluster.member_state import settled_state_of
from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.host import configuration, creation, removal, startup
from storectl.host.server import Server
from storectl.host.settings_files import read_settings
from storectl.output import confirm, progress, report, wait_for


def configure(parser: ArgumentParser) -> None:
    parser.add_argument(
        "-D",
        "--pgdata",
        type=Path,
        default=os.environ.get("PGDATA") or None,
        help="data directory (default: $PGDATA, or the member that pg_ctlcluster manages)",
    )
    parser.add_argument("--bindir", type=Path, help="directory of the server's programs")
    arguments.define(parser, run, connects=False, confirms=True)


def check_not_needed(session: Session) -> None:
    """The other members would lose a vote without knowing it."""
    state = settled_state_of(session, 60)
    if state.is_active and len(session.members()) > 1:
        hint = f'Run "storectl member remove {state.name}" first.'
        raise CommandError(f'"{state.name}" is still a member of its cluster', hint)


def open_store(server: Server, database: str) -> Session | None:
    if not server.is_running():
        raise CommandError(f"the server in {server.data} is not running", "Start it first.")
    if server.connect("postgres").value("SELECT pg_is_in_recovery()"):
        raise CommandError(f"the server in {server.data} is a standby")
    query = "SELECT true FROM pg_database WHERE datname = %s"
    return server.connect(database) if server.connect("postgres").value(query, database) else None


def run(options: Namespace) -> Exit:
    if sys.platform != "linux":
        raise CommandError("uninstall must run on the Linux machine of the member")
    server = creation.find_server(options.pgdata, options.bindir, None)
    path = removal.settings_file(server) if server else None
    if server and not path and "store" not in server.setting("shared_preload_libraries"):
        report(options, {"data_directory": server.data}, f"there is no store in {server.data}")
        return Exit.OK
    if server is None or path is None:
        hint = "Name its data directory with --pgdata."
        if server is not None:
            hint = (
                'To undo a manual installation, run "DROP EXTENSION store; DROP SCHEMA store",'
                " remove store from shared_preload_libraries, and restart the server."
            )
        raise CommandError('found no server that "storectl init" has configured', hint)
    database = read_settings(path).get("store.database", "postgres")
    if not server.is_running() and not configuration.is_configured(server):
        server.control("start")  # an earlier run was interrupted during the restart
    session = open_store(server, database)
    if session and session.has_extension():
        check_not_needed(session)
    files, _ = removal.restored_files(server)
    for error in startup.obstacles(server, configuration.planned_settings(server, files), set()):
        raise error
    confirm(
        options,
        f"All resources, keys and history in {server.data} will be deleted, and the server will be"
        " restarted.",
    )

    progress("dropping the extension and its roles")
    if session:
        removal.drop_extension(session)
        session.connection.close()
    removal.drop_roles(server)
    removal.restore_files(server)
    progress("restarting the server")
    server.control("restart")
    wait_for(lambda: "the server is starting" if server.is_starting() else None, 600)
    removal.drop_database(server, database)
    removal.delete_files(server, path)
    report(options, {"data_directory": server.data}, f"the store is removed from {server.data}")
    return Exit.OK
