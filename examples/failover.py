"""Moving on to the next member, for watch.py and listen.py."""

import itertools
from collections.abc import Iterator

import psycopg2
from psycopg2.extensions import make_dsn, parse_dsn

# These end a connection 5 s after the network fails.
DEFAULTS = {
    "connect_timeout": 3,
    "keepalives_idle": 2,
    "keepalives_interval": 1,
    "tcp_user_timeout": 5000,
}


def members(dsn: str) -> Iterator[str]:
    """Yield a connection string for each host in turn, without end.

    By itself, libpq would return to the first host that accepts connections, even if that is
    cut off from its cluster.
    """
    options = parse_dsn(dsn)
    lists = {key: options[key].split(",") for key in ("host", "hostaddr", "port") if key in options}
    for turn in itertools.count():
        host = {key: values[turn % len(values)] for key, values in lists.items()}
        yield make_dsn(**(DEFAULTS | options | host))


def is_transient(error: psycopg2.Error) -> bool:
    """Tell whether another member may succeed."""
    return isinstance(error, psycopg2.OperationalError) or error.pgcode in {None, "RS503", "RS504"}
