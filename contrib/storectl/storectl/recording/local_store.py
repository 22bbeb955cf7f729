"""A store of one member that belongs to the user, for recordings.

It listens only on a socket in Linux's abstract namespace, whose name has no limit from the length
of a directory.  Such a socket has no permissions, so both ends check the other's user.
"""

import fcntl
import os
import pwd
import secrets
import shutil
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.files import write_file
from storectl.host import creation
from storectl.host.server import Server, check_shell_safe, find_bindir
from storectl.output import wait_for

HEADING = "\n# Set by storectl record.\n"
SETTINGS = """shared_preload_libraries = 'store'
listen_addresses = ''
unix_socket_directories = '@storectl-{token}'
port = 5432
max_connections = 40
store.node_name = 'local'
"""
OTHER_STORE = "Use --dsn or --certs to record in an existing store."
START_SECONDS = 600


@contextmanager
def locked(home: Path) -> Iterator[Path]:
    """Yield the data directory."""
    home.mkdir(mode=0o700, parents=True, exist_ok=True)
    with (home / "store.lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield home / "store"


def open_server(data: Path) -> Server:
    """Create and configure the server, or finish that."""
    if os.getuid() == 0:
        hint = f"Run this as an ordinary user. {OTHER_STORE}"
        raise CommandError("PostgreSQL does not run as root", hint, Exit.USAGE)
    check_shell_safe(data)
    try:
        find_bindir(None, None)
    except CommandError as error:
        hint = f"Install it, and put the server's programs on the PATH. {OTHER_STORE}"
        raise CommandError(str(error), hint) from None
    server = creation.open_directory(data, None)
    content = (data / "postgresql.conf").read_bytes()
    if HEADING.encode() not in content:
        settings = HEADING + SETTINGS.format(token=secrets.token_hex(8))
        write_file(data / "postgresql.conf", content + settings.encode())
    creation.finish(server)
    return server


def start(home: Path) -> str:
    """Return the connection string of the running store."""
    with locked(home) as data:
        server = open_server(data)
        if not server.is_running():
            server.control("start")
        wait_for(lambda: "the local store is starting" * server.is_starting(), START_SECONDS)
        user = pwd.getpwuid(os.getuid()).pw_name
        lines = (data / "postmaster.pid").read_text().split("\n")
        dsn: str = make_conninfo(
            host=lines[4], port=lines[3], dbname="postgres", user=user, requirepeer=user
        )
        session = Session(conninfo_to_dict(dsn), bare=True)
        with closing(session.connection):
            session.rows("SET client_min_messages = warning; SET store.request_timeout = '1min'")
            # After an update of the package, nobody else would update the SQL objects.
            has_objects = session.has_extension()
            session.rows(
                "ALTER EXTENSION store UPDATE" if has_objects else "CREATE EXTENSION store"
            )
            session.rows("SELECT store.barrier()")
        return dsn


def is_running(home: Path) -> bool:
    data = home / "store"
    return (data / "postmaster.pid").exists() and open_server(data).is_running()


def stop(home: Path) -> None:
    with locked(home) as data:
        if is_running(home):
            open_server(data).control("stop")


def erase(home: Path) -> None:
    """A directory that is half deleted must not pass for a server."""
    stop(home)
    with locked(home) as data:
        trash = data.with_suffix(".deleted")
        if data.exists():
            shutil.rmtree(trash, ignore_errors=True)
            data.rename(trash)
        if trash.exists():
            shutil.rmtree(trash)
