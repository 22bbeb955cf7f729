"""Finds out why a connection has failed.

libpq reports no SQLSTATE for that, only a message in its own or the server's language.  PQping(),
the function behind pg_isready, does evaluate the server's error code.  It is called in the libpq
that psycopg has loaded, and so needs none of PostgreSQL's programs.
"""

import ctypes
import socket
import sys
from collections.abc import Mapping
from enum import Enum, auto

from psycopg import pq
from psycopg.conninfo import make_conninfo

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


def call_libpq(conninfo: bytes) -> int:
    if pq.__impl__ == "python":
        return int(pq.PGconn.ping(conninfo))
    # The compiled wrapper keeps the GIL, so a server that hangs would stop the other probes.
    return int(ctypes.CDLL(sys.modules[pq.PGconn.__module__].__file__).PQping(conninfo))


def ping(parameters: Mapping[str, str]) -> int:
    return call_libpq(make_conninfo(**{**parameters, **ANONYMOUS}).encode())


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
