"""Finds out why a connection has failed.

libpq reports no SQLSTATE for that, only a message in its own or the server's language.  PQping(),
the function behind pg_isready, does evaluate the server's error code.  psycopg2 does not wrap it,
so it is called in the libpq that psycopg2 has loaded, and needs none of PostgreSQL's programs.
"""

import ctypes
import socket
from collections.abc import Mapping
from enum import Enum, auto

from psycopg2 import _psycopg
from psycopg2.extensions import make_dsn

PQPING_OK, PQPING_REJECT = 0, 1
# A ping answers a request for a password, so it must not find the user's.
ANONYMOUS = {"user": "storectl_ping", "password": "none", "connect_timeout": "5"}


class Cause(Enum):
    SILENT = auto()
    PORT_CLOSED = auto()
    STARTING = auto()  # or replaying its WAL, or shutting down
    TLS = auto()
    LOGIN_REFUSED = auto()
    QUERY_FAILED = auto()

    @property
    def has_server(self) -> bool:
        return self not in (Cause.SILENT, Cause.PORT_CLOSED)

    @property
    def is_refusal(self) -> bool:
        """Tell whether a server runs there, and accepts other clients."""
        return self in (Cause.TLS, Cause.LOGIN_REFUSED)


def ping(parameters: Mapping[str, str]) -> int:
    conninfo = make_dsn(**{**parameters, **ANONYMOUS})
    return int(ctypes.CDLL(_psycopg.__file__).PQping(conninfo.encode()))


def find_cause(parameters: Mapping[str, str], timeout: float) -> Cause:
    host, port = parameters.get("hostaddr") or parameters.get("host"), parameters.get("port", "")
    if host and not host.startswith(("/", "@")) and port.isdecimal():
        try:
            socket.create_connection((host, int(port)), timeout).close()
        except ConnectionRefusedError:
            return Cause.PORT_CLOSED
        except (OSError, OverflowError, UnicodeError):
            return Cause.SILENT
    for changes, cause in ({}, Cause.LOGIN_REFUSED), ({"sslmode": "disable"}, Cause.TLS):
        result = ping({**parameters, **changes})
        if result in (PQPING_OK, PQPING_REJECT):
            return cause if result == PQPING_OK else Cause.STARTING
    return Cause.SILENT
