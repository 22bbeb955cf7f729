"""Writes stored states back unchanged, with their uids, in an order that controllers accept.

A plan is refused as a whole, because a StatefulSet without its claim is worse than neither.
"""

import time
from collections.abc import Iterator
from graphlib import CycleError, TopologicalSorter
from itertools import groupby

import psycopg
from psycopg.errors import UniqueViolation

from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.kube.objects import dig
from storectl.output import progress, warn
from storectl.undo.states import RESTORE, State, listing
from storectl.visibility import Scope, Visibility

# Controllers create these as soon as they see the namespace.
NAMESPACE_DEFAULTS = {("ServiceAccount", "default"), ("ConfigMap", "kube-root-ca.crt")}
COMPACTED = "the history was compacted after the plan was made"

# The server inserts the values into the request, which keeps Secrets out of statement logs.
WRITE_KEYS = """
    SELECT store_internal.etcd_call('KV/Txn', string_agg(head || previous_value, '' ORDER BY n))
    FROM unnest(%s::bytea[], %s::bigint[], %s::int[])
        WITH ORDINALITY AS part (head, revision, ordinal, n)
    LEFT JOIN store.key_history USING (revision, ordinal)
    HAVING count(previous_value) = count(*)
"""

WRITE_RESOURCE = """
    SELECT (store_internal.undelete(previous)).object #>> '{metadata,uid}'
    FROM store.state_history WHERE resource_version = %s AND ordinal = %s
"""


def check_namespace(session: Session, origin: str, name: str, *, must_exist: bool) -> None:
    """Objects in a terminating namespace would be deleted again."""
    where = "WHERE (api_group, kind, origin, name) = ('', 'Namespace', %s, %s)"
    live = session.value(f"SELECT store.decode(value) FROM store.keys {where}", origin, name)
    if dig(live, "metadata", "deletionTimestamp"):
        raise CommandError(f'namespace "{name}" is terminating', "Wait until it is gone.")
    if name and not live:
        if caveat := Visibility(session, Scope("Namespace", "", "", origin)).caveat():
            warn(f'namespace "{name}" may be terminating or deleted: {caveat}')
    deleted = f"SELECT true FROM store.key_history {where} AND deleted"
    if must_exist and not live and session.value(deleted, origin, name):
        raise CommandError(f'namespace "{name}" was deleted', "Undelete or create it first.")


def warn_of_missing_owners(session: Session, plan: list[State]) -> None:
    """For SQL resources, whose garbage collector acts only on deletions that it sees."""
    states = [state for state in plan if state.action == RESTORE]
    missing = {owner["uid"] for s in states for owner in s.owners} - {s.uid for s in states}
    query = "SELECT uid::text FROM store.resources WHERE uid::text = ANY (%s)"
    if missing:
        missing -= {row["uid"] for row in session.rows(query, list(missing))}
    for state in states:
        if state.owners and all(owner["uid"] in missing for owner in state.owners):
            is_complete = Visibility(session, Scope(None, None, None, "sql")).is_complete
            seen = "" if is_complete else " that this role can read"
            warn(f"found no owner of {state}{seen}; the garbage collector may delete it again")


def warn_of_hidden_owners(plan: list[State]) -> None:
    if states := [state for state in plan if state.action == RESTORE and state.encryption]:
        risk = "if those were deleted, the garbage collector will delete them again"
        warn(f"encryption hides any owners of {listing(states)}; {risk}")


def stage(state: State, *, is_owner: bool) -> int:
    """Rank an object without a known owner.  Workloads follow the configuration that they use."""
    if state.namespace is None or (state.kind, state.name) in NAMESPACE_DEFAULTS:
        return 0
    if state.is_unreadable:
        # Encryption hides the references: assume that Secrets are owned and others own.
        return 4 if state.kind == "Secret" else 1
    return 3 if is_owner else 2


def owners_first(states: list[State]) -> list[State]:
    """Sort by family, which an object shares with its direct and indirect dependents."""
    # Encryption hides the references, but an owner is usually older than its dependents.
    states = sorted(states, key=lambda state: state.is_unreadable and state.revision or 0)
    index = {state.uid: i for i, state in enumerate(states)}
    graph = {
        i: {index[owner["uid"]] for owner in state.owners if owner["uid"] in index}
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
        states[i].family = max((states[owner].family for owner in graph[i]), default=own)
    return sorted((states[i] for i in order), key=lambda state: state.family)


def field(number: int, start: bytes, rest: int = 0) -> bytes:
    """Encode a length-delimited protobuf field, except for its last "rest" bytes."""
    head, length = [number << 3 | 2], len(start) + rest
    while length > 0x7F:
        head.append(length & 0x7F | 0x80)
        length >>= 7
    return bytes([*head, length]) + start


def request_head(state: State) -> bytes:
    """Encode the part of an etcd TxnRequest that creates a key, up to the value."""
    key, size = bytes(state.key or b""), state.size
    version_is_zero = field(3, key) + b"\x20\x00"
    put = field(1, key) + field(2, b"", size)
    return field(1, version_is_zero) + field(2, field(2, put, size), size)


def batches(states: list[State], max_ops: int, max_bytes: int) -> Iterator[list[State]]:
    """Keep a family together where possible: controllers replace dependents that they miss.

    Objects of one kind get different revisions, because a Kubernetes watch that resumes skips
    the rest of its last revision.  Only a Deployment's ReplicaSets share one, or its controller
    would take their names first.
    """

    def fits(part: list[State]) -> bool:
        units = {(s.kind, s.family if s.kind == "ReplicaSet" else s.name) for s in part}
        if len(units) > len({kind for kind, _ in units}):
            return False
        size = sum(len(request_head(state)) + state.size for state in part)
        return len(part) <= max_ops and size <= max_bytes

    batch: list[State] = []
    for _, members in groupby(states, lambda state: state.family):
        family = list(members)
        for i, state in enumerate(family):
            if batch and not fits(batch + ([state] if i else family)):
                yield batch
                batch = []
            batch.append(state)
    yield batch


def create_keys(session: Session, batch: list[State]) -> bool:
    """Create all keys, or none if one of them exists."""
    rows = [(request_head(state), state.replaced, state.ordinal) for state in batch]
    response = bytes(session.value(WRITE_KEYS, *map(list, zip(*rows, strict=True))) or b"")
    # A status byte precedes an error text, or the short header and then "succeeded".
    if not response or response[0] != 0:
        raise CommandError(response[1:].decode(errors="replace") or COMPACTED)
    return response.startswith(b"\x10\x01", 3 + response[2])


def warn_of_conflict(state: State) -> None:
    warn(f"skipped {state}, which was created after the plan was made")


def restore_keys(session: Session, states: list[State]) -> Iterator[State]:
    """Yield each state that was written."""
    setting = "SELECT least(setting::int, boot_val::int) FROM pg_settings WHERE name = %s"
    max_ops = session.value(setting, "store.etcd_max_txn_ops")
    max_bytes = session.value(setting, "store.etcd_max_request_bytes") // 2
    for batch in batches(states, max_ops, max_bytes):
        while batch and not create_keys(session, batch):
            exists = "SELECT true FROM store.keys WHERE key = %s"
            session.rows("SELECT store.barrier()")
            conflicts = [state for state in batch if session.value(exists, state.key)]
            if not conflicts:
                raise CommandError("another client is writing the same keys")
            for state in conflicts:
                warn_of_conflict(state)
                batch.remove(state)
        yield from batch


def restore_resources(session: Session, states: list[State]) -> Iterator[State]:
    """Yield each state that was written."""
    for state in states:
        try:
            uid = session.value(WRITE_RESOURCE, state.replaced, state.ordinal)
        except psycopg.Error as error:
            if not isinstance(error, UniqueViolation):
                raise
            warn_of_conflict(state)
            continue
        if uid is None:
            raise CommandError(COMPACTED)
        if uid != state.uid:
            warn(f"{state} has a new uid, because another object has its old one")
        yield state


def restore(session: Session, origin: str, states: list[State]) -> Iterator[State]:
    return (restore_resources if origin == "sql" else restore_keys)(session, states)


def check_restored(session: Session, states: list[State], seconds: float) -> None:
    """Only an object that may have owners is at the mercy of an API server's collector."""
    if seconds and any(state.key and (state.owners or state.encryption) for state in states):
        progress(f"Written; checking for {seconds:g} s.")
        time.sleep(seconds)
    session.rows("SELECT store.barrier()")
    key = "SELECT store.decode(value) FROM store.keys WHERE key = %(key)s"
    resource = """SELECT object FROM store.resources WHERE (api_group, kind, name)
        = (%(group)s, %(kind)s, %(name)s) AND namespace IS NOT DISTINCT FROM %(namespace)s"""

    def is_intact(state: State) -> bool:
        rows = session.named_rows(key if state.key else resource, vars(state))
        return any(not dig(*row.values(), "metadata", "deletionTimestamp") for row in rows)

    if gone := [state for state in states if not is_intact(state)]:
        raise CommandError(
            f"these objects were deleted again: {listing(gone)}",
            'See the cause with "storectl history", and repeat the command.',
            Exit.DEGRADED,
        )
