"""Writes the states that undelete has selected, in an order that running controllers accept."""

from collections.abc import Iterator
from graphlib import CycleError, TopologicalSorter
from itertools import groupby

import psycopg2
from psycopg2.errorcodes import UNIQUE_VIOLATION

from storectl.database import Row, Session
from storectl.errors import CommandError
from storectl.output import printable, warn

# Controllers create these as soon as they see the namespace.
NAMESPACE_DEFAULTS = {("ServiceAccount", "default"), ("ConfigMap", "kube-root-ca.crt")}
COMPACTED = "the history was compacted after the plan was made"

# The server inserts the values into the request, which keeps Secrets out of statement logs.
WRITE_KEYS = """
    SELECT store_internal.etcd_call('KV/Txn', string_agg(head || previous_value, '' ORDER BY n))
    FROM unnest(%s, %s, %s) WITH ORDINALITY AS part (head, revision, ordinal, n)
    LEFT JOIN store.key_history USING (revision, ordinal)
    HAVING count(previous_value) = count(*)
"""

WRITE_RESOURCE = """
    SELECT (store_internal.undelete(previous)).object #>> '{metadata,uid}'
    FROM store.state_history WHERE resource_version = %s AND ordinal = %s
"""


def label(state: Row) -> str:
    return printable(f"{state['kind']}/{state['name']}")


def stage(state: Row, *, is_owner: bool) -> int:
    """Rank an object without a known owner.  Workloads follow the configuration that they use."""
    if state["namespace"] is None or (state["kind"], state["name"]) in NAMESPACE_DEFAULTS:
        return 0
    if state["unreadable"]:
        # Encryption hides the references: assume that Secrets are owned and others own.
        return 4 if state["kind"] == "Secret" else 1
    return 3 if is_owner else 2


def owners_first(states: list[Row]) -> list[Row]:
    """Sort by "family", which an object shares with its direct and indirect dependents."""
    index = {state["uid"]: i for i, state in enumerate(states)}
    graph = {
        i: {index[uid] for uid in state["owners"] or () if uid in index}
        for i, state in enumerate(states)
    }
    while True:
        try:
            order = list(TopologicalSorter(graph).static_order())
            break
        except CycleError as error:
            owner, dependent = error.args[1][:2]
            graph[dependent].remove(owner)

    owners = set().union(*graph.values())
    for i in order:
        own = (stage(states[i], is_owner=i in owners), i)
        states[i]["family"] = max((states[owner]["family"] for owner in graph[i]), default=own)
    return sorted((states[i] for i in order), key=lambda state: state["family"])


def field(number: int, start: bytes, rest: int = 0) -> bytes:
    """Encode a length-delimited protobuf field, except for its last "rest" bytes."""
    head, length = [number << 3 | 2], len(start) + rest
    while length > 0x7F:
        head.append(length & 0x7F | 0x80)
        length >>= 7
    return bytes([*head, length]) + start


def request_head(state: Row) -> bytes:
    """Encode the part of an etcd TxnRequest that creates a key, up to the value."""
    key, size = bytes(state["key"]), state["size"]
    version_is_zero = field(3, key) + b"\x20\x00"
    put = field(1, key) + field(2, b"", size)
    return field(1, version_is_zero) + field(2, field(2, put, size), size)


def batches(states: list[Row], max_ops: int, max_bytes: int) -> Iterator[list[Row]]:
    """Keep a family together where possible: controllers replace dependents that they miss.

    Objects of one kind get different revisions, because a Kubernetes watch that resumes skips
    the rest of its last revision.  Only a Deployment's ReplicaSets share one, or its controller
    would take their names first.
    """

    def fits(part: list[Row]) -> bool:
        units = {(s["kind"], s["family" if s["kind"] == "ReplicaSet" else "name"]) for s in part}
        if len(units) > len({kind for kind, _ in units}):
            return False
        return len(part) <= max_ops and sum(len(s["head"]) + s["size"] for s in part) <= max_bytes

    batch: list[Row] = []
    for _, members in groupby(states, lambda state: state["family"]):
        family = list(members)
        for i, state in enumerate(family):
            if batch and not fits(batch + ([state] if i else family)):
                yield batch
                batch = []
            batch.append(state)
    yield batch


def create_keys(session: Session, batch: list[Row]) -> bool:
    """Create all keys, or none if one of them exists."""
    columns = ([state[column] for state in batch] for column in ("head", "replaced", "ordinal"))
    response = bytes(session.value(WRITE_KEYS, *columns) or b"")
    # A status byte precedes an error text, or the short header and then "succeeded".
    if not response or response[0] != 0:
        raise CommandError(response[1:].decode(errors="replace") or COMPACTED)
    return response.startswith(b"\x10\x01", 3 + response[2])


def warn_of_conflict(state: Row) -> None:
    warn(f"skipped {label(state)}, which was created after the plan was made")


def restore_keys(session: Session, states: list[Row]) -> Iterator[Row]:
    """Yield each state that was written."""
    setting = "SELECT least(setting::int, boot_val::int) FROM pg_settings WHERE name = %s"
    max_ops = session.value(setting, "store.etcd_max_txn_ops")
    max_bytes = session.value(setting, "store.etcd_max_request_bytes") // 2
    for batch in batches([s | {"head": request_head(s)} for s in states], max_ops, max_bytes):
        while batch and not create_keys(session, batch):
            exists = "SELECT true FROM store.keys WHERE key = %s"
            session.rows("SELECT store.barrier()")
            conflicts = [state for state in batch if session.value(exists, state["key"])]
            if not conflicts:
                raise CommandError("another client is writing the same keys")
            for state in conflicts:
                warn_of_conflict(state)
                batch.remove(state)
        yield from batch


def restore_resources(session: Session, states: list[Row]) -> Iterator[Row]:
    """Yield each state that was written."""
    for state in states:
        try:
            uid = session.value(WRITE_RESOURCE, state["replaced"], state["ordinal"])
        except psycopg2.Error as error:
            if error.pgcode != UNIQUE_VIOLATION:
                raise
            warn_of_conflict(state)
            continue
        if uid is None:
            raise CommandError(COMPACTED)
        if uid != state["uid"]:
            warn(f"{label(state)} has a new uid, because another object has its old one")
        yield state
