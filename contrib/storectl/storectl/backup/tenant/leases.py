"""Chooses the leases of restored keys, and keeps them alive until the restore is checked."""

import hashlib
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import NamedTuple

import psycopg

from storectl.backup.tenant import sources
from storectl.database import Session
from storectl.errors import CommandError
from storectl.etcd.calls import EtcdCalls, PermissionDenied, call
from storectl.etcd.messages import pb

RENEWALS_PER_TTL = 3
BATCH_RENEWALS = 100
PAUSE_SECONDS = 0.2


class Choice(NamedTuple):
    id: int
    ttl: int
    exists: bool


def has_other_keys(session: Session, lease: int, prefix: bytes) -> bool:
    try:
        keys = call(session, "Lease/LeaseTimeToLive", id=lease, keys=True).keys
    except PermissionDenied:
        return True
    return not all(key.startswith(prefix) for key in keys)


def choose(session: Session, prefix: bytes, lease: int, ttl: int, used: set[int]) -> Choice | None:
    """Return the lease for keys that had this one; None if it has ended and its TTL is unknown.

    Clients can choose IDs, so another tenant may have taken this one.  Its substitute is derived
    from it, so that a repeated command finds the same.  "used" has the prefix's current leases.
    """
    while granted := sources.granted_ttl(session, lease):
        if lease in used or (ttl in (0, granted) and not has_other_keys(session, lease, prefix)):
            return Choice(lease, granted, exists=True)
        digest = hashlib.sha256(prefix + str(lease).encode()).digest()
        lease = int.from_bytes(digest[:8], "big") >> 1 | 1
    return Choice(lease, ttl, exists=False) if ttl else None


def renew(calls: EtcdCalls, choices: list[Choice], done: threading.Event) -> None:
    """A failed renewal is not reported here: what matters is whether keys are missing later."""
    due_at: dict[Choice, float] = {}
    while not done.is_set():
        now = time.monotonic()
        due = [choice for choice in choices if due_at.get(choice, 0) <= now]
        with suppress(CommandError, psycopg.Error):
            for start in range(0, len(due), BATCH_RENEWALS):
                batch = due[start : start + BATCH_RENEWALS]
                requests = [pb.LeaseKeepAliveRequest(id=c.id).SerializeToString() for c in batch]
                calls.submit("Lease/LeaseKeepAlive", requests)
                due_at |= {choice: now + choice.ttl / RENEWALS_PER_TTL for choice in batch}
        done.wait(PAUSE_SECONDS)


@contextmanager
def kept_alive(session: Session, choices: list[Choice]) -> Iterator[None]:
    """Renew leases in a session that is not otherwise used.  The list may grow meanwhile."""
    done = threading.Event()
    thread = threading.Thread(target=renew, args=(EtcdCalls(session), choices, done), daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
    thread.join()
