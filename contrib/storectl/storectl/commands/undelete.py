"""Restore a deleted object of an API server, or a namespace with its contents.

  storectl undelete secret/db -n shop
  storectl undelete namespace/shop --at 10m --dry-run

The stored bytes are written back, so uids, owner references and encrypted values are kept.
Live objects are never overwritten, and an interrupted run can be repeated.
"""

from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from graphlib import CycleError, TopologicalSorter

from storectl import arguments
from storectl.database import Row, Session, connect
from storectl.errors import CommandError, Exit
from storectl.output import Table, confirm, printable, progress, report, warn
from storectl.timeline import TIME_HELP, Target, add_target, resolve_target, resolve_time

RESTORE = "restore"
PLAN_COLUMNS = ("kind", "namespace", "name", "revision", "action")

# The last state of key d.key, up to revision d.state, in which it was not terminating.
INTACT = """
    SELECT * FROM (SELECT * FROM store.key_history
        WHERE key = d.key AND previous_create_revision = d.previous_create_revision
            AND previous_mod_revision <= d.state
        ORDER BY revision DESC OFFSET 0) AS e, store.decode(previous_value) AS object
    WHERE object #>> '{metadata,deletionTimestamp}' IS NULL ORDER BY revision DESC LIMIT 1
"""

DELETIONS = f"""
    SELECT d.key, d.origin, d.kind, i.revision - 1 AS revision,
        i.object ? 'unreadable' AS unreadable
    FROM (SELECT DISTINCT ON (key) *, previous_mod_revision AS state FROM store.key_history
        WHERE deleted AND api_group = %s AND kind = ANY (%s) AND coalesce(namespace, '') = %s
            AND name = %s AND origin = coalesce(%s, origin)
        ORDER BY key, revision DESC) AS d
    LEFT JOIN LATERAL ({INTACT}) AS i ON true
"""

STATES = f"""
    SELECT d.key, d.kind, d.namespace, d.name, i.previous_mod_revision AS revision,
        length(i.previous_value) AS size, i.revision AS replaced, i.ordinal,
        object ? 'unreadable' AS unreadable, object #>> '{{metadata,uid}}' AS uid,
        jsonb_path_query_array(object,
            '$.metadata.ownerReferences[*].uid ? (@.type() == "string")') AS owners,
        CASE WHEN EXISTS (SELECT FROM store.keys WHERE key = d.key) THEN 'skip: exists'
            WHEN d.previous_lease <> 0 THEN 'skip: had an etcd lease'
            WHEN i.key IS NULL THEN 'skip: terminating throughout the history'
            ELSE '{RESTORE}' END AS action
    FROM (SELECT *, previous_mod_revision AS state FROM store.key_history
        WHERE previous_mod_revision <= %s AND revision > %s
            AND (key = %s OR origin = %s AND namespace = %s)) AS d
    LEFT JOIN LATERAL ({INTACT}) AS i ON true
    ORDER BY d.namespace NULLS FIRST, d.key
"""

# The server inserts the values into the request, which keeps Secrets out of statement logs.
WRITE = """
    SELECT store_internal.etcd_call('KV/Txn', string_agg(head || previous_value, '' ORDER BY n))
    FROM unnest(%s, %s, %s) WITH ORDINALITY AS part (head, revision, ordinal, n)
    LEFT JOIN store.key_history USING (revision, ordinal)
    HAVING count(previous_value) = count(*)
"""


def configure(parser: ArgumentParser) -> None:
    add_target(parser)
    add = parser.add_argument
    add("--at", metavar="TIME", help=f"{TIME_HELP} (default: just before the deletion began)")
    add("--partial", action="store_true", help="accept that only retained kinds are complete")
    add("--dry-run", action="store_true", help="only show the plan")
    arguments.define(parser, run, confirms=True)


def find_deletion(session: Session, target: Target, origin: str | None) -> Row:
    found = session.rows(
        DELETIONS, target.kind.group, target.stored_kinds, target.namespace, target.name, origin
    )
    if not found:
        raise CommandError(
            f"found no deletion of {target} in the history of keys",
            "It may be terminating, or have been deleted before the retained history."
            " Restore objects that were written through SQL with store.import().",
        )
    if len(found) > 1:
        origins = printable(", ".join(row["origin"] for row in found))
        raise CommandError(f"{target} was deleted in several origins: {origins}", "Use --origin.")
    return found[0]


def check_namespace(session: Session, origin: str, name: str, *, must_exist: bool) -> None:
    """Objects in a terminating namespace would be deleted again."""
    where = "WHERE (api_group, kind, origin, name) = ('', 'Namespace', %s, %s)"
    live = session.value(f"SELECT store.decode(value) FROM store.keys {where}", origin, name)
    if live and live.get("metadata", {}).get("deletionTimestamp"):
        raise CommandError(f'namespace "{name}" is terminating', "Wait until it is gone.")
    deleted = f"SELECT true FROM store.key_history {where} AND deleted"
    if must_exist and not live and session.value(deleted, origin, name):
        raise CommandError(f'namespace "{name}" was deleted', "Undelete or create it first.")


def owners_first(states: list[Row]) -> list[Row]:
    """Encrypted objects hide their references: assume that Secrets are owned and others own."""
    index = {state["uid"]: i for i, state in enumerate(states)}
    graph = {
        i: {index[uid] for uid in state["owners"] or () if uid in index}
        for i, state in enumerate(states)
    }
    while True:
        try:
            ordered = [states[i] for i in TopologicalSorter(graph).static_order()]
            break
        except CycleError as error:
            owner, dependent = error.args[1][:2]
            graph[dependent].remove(owner)

    def stage(state: Row) -> int:
        if state["namespace"] is None:
            return 0
        if state["unreadable"]:
            return 3 if state["kind"] == "Secret" else 1
        return 2

    return sorted(ordered, key=stage)


def warn_of_missing_owners(session: Session, origin: str, states: list[Row]) -> None:
    missing = {uid for state in states for uid in state["owners"]} - {s["uid"] for s in states}
    query = "SELECT uid::text FROM store.keys WHERE origin = %s AND uid::text = ANY (%s)"
    if missing:
        missing -= {row["uid"] for row in session.rows(query, origin, list(missing))}
    for state in states:
        if state["owners"] and missing.issuperset(state["owners"]):
            name = printable(f"{state['kind']}/{state['name']}")
            warn(f"found no owner of {name}; the garbage collector may delete it again")


def check_complete(session: Session, revision: int, *, partial: bool) -> None:
    """Below the compaction revision, a namespace may have had objects that left no trace."""
    if revision >= session.value("SELECT store.revision_at(store.history_start())"):
        return
    query = "SELECT string_agg(kind, ', ') FROM store.retention WHERE start_revision <= %s"
    kinds = printable(session.value(query, revision) or "none")
    message = f"only these kinds are retained from that time: {kinds}"
    if not partial:
        raise CommandError(message, "Use --partial to restore what is left.")
    warn(message)


def make_plan(session: Session, target: Target, options: Namespace) -> list[Row]:
    deletion = find_deletion(session, target, options.origin)
    origin, revision = deletion["origin"], deletion["revision"]
    contents = target.name if target.kind.label == "namespace" else None
    check_namespace(session, origin, contents or target.namespace, must_exist=not contents)
    if options.at:
        at = resolve_time(session, options.at)
        revision = session.value("SELECT store.revision_at(%s, %s)", at, deletion["kind"])
    elif revision is None:
        raise CommandError(f"the deletion of {target} began before the retained history")
    elif deletion["unreadable"]:
        message = f"cannot tell when the deletion of {target} began, because it is encrypted"
        if contents:
            raise CommandError(message, "Use --at with a time before the deletion.")
        warn(f"{message}; use --at if it had finalizers")

    own = session.rows(STATES, revision, revision, deletion["key"], origin, None)
    if not own:
        raise CommandError(f"found no deleted state of {target} at that time")
    if own[0]["replaced"] is None:
        raise CommandError(f"the deletion of {target} began before the retained history")
    # A terminating namespace has already lost contents, so go back to before that.
    revision = min(revision, own[0]["replaced"] - 1)
    if contents:
        check_complete(session, revision, partial=options.partial)
    plan = owners_first(session.rows(STATES, revision, revision, deletion["key"], origin, contents))
    warn_of_missing_owners(session, origin, [s for s in plan if s["action"] == RESTORE])
    return plan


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
    start = total = 0
    for i, state in enumerate(states):
        size = len(request_head(state)) + state["size"]
        if i > start and (i - start == max_ops or total + size > max_bytes):
            yield states[start:i]
            start, total = i, 0
        total += size
    yield states[start:]


def restore(session: Session, states: list[Row]) -> None:
    setting = "SELECT least(setting::int, boot_val::int) FROM pg_settings WHERE name = %s"
    max_ops = session.value(setting, "store.etcd_max_txn_ops")
    max_bytes = session.value(setting, "store.etcd_max_request_bytes") // 2
    done = 0
    for batch in batches(states, max_ops, max_bytes):
        events = ([state[column] for state in batch] for column in ("replaced", "ordinal"))
        response = bytes(session.value(WRITE, list(map(request_head, batch)), *events) or b"")
        # A status byte precedes an error text, or the short header and then "succeeded".
        if not response:
            problem = "the history was compacted after the plan was made"
        elif response[0] != 0:
            problem = response[1:].decode(errors="replace")
        elif not response.startswith(b"\x10\x01", 3 + response[2]):
            problem = "an object was created after the plan was made"
        else:
            done += len(batch)
            continue
        message = f"restored {done} of {len(states)} objects: {problem}"
        raise CommandError(message, "Repeat the command to restore the rest.")


def run(options: Namespace) -> Exit:
    session = connect(options)
    target = resolve_target(session, options)
    session.rows("SET jit = off; BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
    plan = make_plan(session, target, options)
    session.rows("COMMIT")

    shown = [{column: state[column] for column in PLAN_COLUMNS} for state in plan]
    header = [column.upper() for column in PLAN_COLUMNS]
    report(options, shown, Table().format([header, *(list(row.values()) for row in shown)]))
    states = [state for state in plan if state["action"] == RESTORE]
    if not states:
        progress("Nothing to restore.")
    elif not options.dry_run:
        amount = "1 object" if len(states) == 1 else f"{len(states)} objects"
        confirm(options, f"This writes {amount} directly, bypassing the API server's admission.")
        restore(session, states)
        progress(f"Restored {amount}.")
    return Exit.OK
