"""Lets a mirror wait while a quota or the disk is full.

Each attempt reads the source again.  It can also write the checkpoint, which is outside the quota,
and a first copy would then not show as stalled.  So the next attempt waits for a quota to change.
"""

import time
from contextlib import closing

import psycopg

from storectl.database import connect
from storectl.errors import CommandError
from storectl.etcd.calls import NoSpace, call
from storectl.keys import prefix_end
from storectl.options import Connecting
from storectl.output import warn

POLL_SECONDS = 1
# The cause can also be the disk or an alarm, which only an attempt shows.
POLLS_WITH_QUOTA, POLLS_WITHOUT_QUOTA = 300, 10


def free_space(options: Connecting, prefix: bytes) -> dict[tuple[bytes, str], int]:
    """Return what is left of each limit that concerns the prefix."""
    bounds = {"key": prefix or b"\0", "range_end": prefix_end(prefix)}
    try:
        session = connect(options)
        with closing(session.connection):
            quotas = call(session, "Quota/QuotaList", **bounds).quotas
    except (CommandError, psycopg.Error):
        return {}  # the server is unavailable, or predates quotas
    return {
        (quota.prefix, unit): limit - getattr(quota, unit)
        for quota in quotas
        for unit in ("keys", "bytes")
        if prefix.startswith(quota.prefix) or quota.prefix.startswith(prefix)
        if (limit := getattr(quota, f"max_{unit}")) >= 0
    }


def await_space(error: NoSpace, options: Connecting, prefix: bytes) -> None:
    """Return when another attempt is worthwhile."""
    before = free_space(options, prefix)
    warn(f"the mirror is stalled until there is free space: {error}. {error.hint}")
    for _ in range(POLLS_WITH_QUOTA if before else POLLS_WITHOUT_QUOTA):
        time.sleep(POLL_SECONDS)
        now = free_space(options, prefix)
        if any(limit not in now or now[limit] > left for limit, left in before.items()):
            return
