"""Restore a deleted object, or a namespace with its contents.

  storectl undelete secret/db -n shop
  storectl undelete namespace/shop --at 10m --dry-run

The stored bytes are written back, so uids, owner references and encrypted values are kept.
Live objects are never overwritten, and an interrupted run can be repeated.
"""

from argparse import ArgumentParser, Namespace
from collections import Counter

from storectl import arguments
from storectl.database import Row, Session, connect
from storectl.errors import CommandError, Exit
from storectl.output import Table, confirm, printable, progress, report, warn
from storectl.restore import label, owners_first, restore_keys, restore_resources
from storectl.timeline import TIME_HELP, Target, add_target, resolve_target, resolve_time
from storectl.visibility import Scope, Visibility

RESTORE = "restore"
PLAN_COLUMNS = ("kind", "namespace", "name", "revision", "action")

# The last state of key d.key, up to revision d.state, in which it was not terminating.
KEY_INTACT = """
    SELECT * FROM (SELECT * FROM store.key_history
        WHERE key = d.key AND previous_create_revision = d.previous_create_revision
            AND previous_mod_revision <= d.state
        ORDER BY revision DESC OFFSET 0) AS e, store.decode(previous_value) AS object
    WHERE object #>> '{metadata,deletionTimestamp}' IS NULL ORDER BY revision DESC LIMIT 1
"""

KEY_DELETIONS = f"""
    SELECT d.key, d.origin, d.kind, i.revision - 1 AS revision,
        i.object ? 'unreadable' AS unreadable
    FROM (SELECT DISTINCT ON (key) *, previous_mod_revision AS state FROM store.key_history
        WHERE deleted AND api_group = %s AND kind = ANY (%s) AND coalesce(namespace, '') = %s
            AND name = %s AND origin <> 'sql'
        ORDER BY key, revision DESC) AS d
    LEFT JOIN LATERAL ({KEY_INTACT}) AS i ON true
"""

KEY_STATES = f"""
    SELECT d.key, d.kind, d.namespace, d.name, i.previous_mod_revision AS revision,
        length(i.previous_value) AS size, i.revision AS replaced, i.ordinal,
        object ? 'unreadable' AS unreadable, object #>> '{{metadata,uid}}' AS uid,
        jsonb_path_query_array(object,
            '$.metadata.ownerReferences[*].uid ? (@.type() == "string")') AS owners,
        d.kind = 'ReplicaSet' AND object @? '$.spec.replicas ? (@ > 0)' AS has_replicas,
        CASE WHEN EXISTS (SELECT FROM store.keys WHERE key = d.key) THEN 'skip: exists'
            WHEN d.previous_lease <> 0 THEN 'skip: had an etcd lease'
            WHEN i.key IS NULL THEN 'skip: terminating throughout the history'
            ELSE '{RESTORE}' END AS action
    FROM (SELECT *, previous_mod_revision AS state FROM store.key_history
        WHERE previous_mod_revision <= %s AND revision > %s
            AND (key = %s OR origin = %s AND namespace = %s)) AS d
    LEFT JOIN LATERAL ({KEY_INTACT}) AS i ON true
    ORDER BY d.namespace NULLS FIRST,
        CASE WHEN object ? 'unreadable' THEN d.previous_create_revision END, d.key
"""

KEY_LOSSES = """
    SELECT DISTINCT NULL AS key, origin, NULL AS kind, NULL AS revision FROM store.key_history
    WHERE deleted AND namespace = %s AND at > %s AND origin <> 'sql'
"""

# The same queries for origin "sql".  A key stands for all API versions of an object.
RESOURCE_KEY = "ARRAY[d.api_group, d.kind, d.namespace, d.name]"
SAME_RESOURCE = """
    (api_group, version, kind, name) = (d.api_group, d.version, d.kind, d.name)
        AND (namespace = d.namespace OR namespace IS NULL AND d.namespace IS NULL)
"""

RESOURCE_INTACT = f"""
    SELECT * FROM (SELECT * FROM store.state_history
        WHERE {SAME_RESOURCE} AND previous_version <= d.previous_version
        ORDER BY resource_version DESC, ordinal DESC OFFSET 0) AS e
    WHERE previous #> '{{metadata,uid}}' = d.previous #> '{{metadata,uid}}'
        AND previous #>> '{{metadata,deletionTimestamp}}' IS NULL
    ORDER BY resource_version DESC, ordinal DESC LIMIT 1
"""

RESOURCE_DELETIONS = f"""
    SELECT {RESOURCE_KEY} AS key, 'sql' AS origin, d.kind, i.resource_version - 1 AS revision,
        false AS unreadable
    FROM (SELECT * FROM store.state_history
        WHERE type = 'DELETED' AND api_group = %s AND kind = ANY (%s)
            AND coalesce(namespace, '') = %s AND name = %s
        ORDER BY resource_version DESC, ordinal DESC LIMIT 1) AS d
    LEFT JOIN LATERAL ({RESOURCE_INTACT}) AS i ON true
"""

RESOURCE_STATES = f"""
    SELECT d.kind, d.namespace, d.name, i.previous_version AS revision,
        i.resource_version AS replaced, i.ordinal, false AS unreadable, false AS has_replicas,
        i.previous #>> '{{metadata,uid}}' AS uid,
        jsonb_path_query_array(i.previous,
            '$.metadata.ownerReferences[*].uid ? (@.type() == "string")') AS owners,
        CASE WHEN EXISTS (SELECT FROM store.resources WHERE {SAME_RESOURCE}) THEN 'skip: exists'
            WHEN i.name IS NULL THEN 'skip: terminating throughout the history'
            ELSE '{RESTORE}' END AS action
    FROM store.state_history AS d LEFT JOIN LATERAL ({RESOURCE_INTACT}) AS i ON true
    WHERE d.previous_version <= %s AND d.resource_version > %s
        AND ({RESOURCE_KEY} = %s OR 'sql' = %s AND d.namespace = %s)
    ORDER BY d.namespace NULLS FIRST, d.kind, d.name
"""

RESOURCE_LOSSES = """
    SELECT NULL AS key, 'sql' AS origin, NULL AS kind, NULL AS revision FROM store.state_history
    WHERE type = 'DELETED' AND namespace = %s AND at > %s LIMIT 1
"""


def configure(parser: ArgumentParser) -> None:
    add_target(parser)
    add = parser.add_argument
    add("--at", metavar="TIME", help=f"{TIME_HELP} (default: just before the deletion began)")
    add("--partial", action="store_true", help="accept that only retained kinds are complete")
    add("--dry-run", action="store_true", help="only show the plan")
    arguments.define(parser, run, confirms=True)


def can_read(session: Session, table: str) -> bool:
    return bool(session.value("SELECT has_table_privilege(%s, 'SELECT')", table))


def find_deletion(session: Session, target: Target, origin: str | None, since: str | None) -> Row:
    """With "since", the target is a namespace, and later deletions in it count too."""
    identity = (target.kind.group, target.stored_kinds, target.namespace, target.name)
    found = []
    for table, deletions, losses in (
        ("store.key_events", KEY_DELETIONS, KEY_LOSSES),
        ("store.states", RESOURCE_DELETIONS, RESOURCE_LOSSES),
    ):
        if can_read(session, table):
            found += session.rows(losses, target.name, since) if since else []
            found += session.rows(deletions, *identity)
    origins = {row["origin"]: row for row in found if origin in (None, row["origin"])}
    if not origins:
        visibility = Visibility(session, target.scope(origin))
        visibility.require()
        visibility.warn()
        seen = "" if visibility.is_complete else " that this role can read"
        raise CommandError(
            f"found no deletion of {target}{seen}",
            "It may be terminating, or have been deleted before the retained history."
            " To restore only the contents of a namespace, use --at.",
        )
    if len(origins) > 1:
        names = printable(", ".join(origins))
        raise CommandError(f"{target} was deleted in several origins: {names}", "Use --origin.")
    return origins.popitem()[1]


def check_namespace(session: Session, origin: str, name: str, *, must_exist: bool) -> None:
    """Objects in a terminating namespace would be deleted again."""
    where = "WHERE (api_group, kind, origin, name) = ('', 'Namespace', %s, %s)"
    live = session.value(f"SELECT store.decode(value) FROM store.keys {where}", origin, name)
    if live and live.get("metadata", {}).get("deletionTimestamp"):
        raise CommandError(f'namespace "{name}" is terminating', "Wait until it is gone.")
    if name and not live:
        if caveat := Visibility(session, Scope("Namespace", "", "", origin)).caveat():
            warn(f'namespace "{name}" may be terminating or deleted: {caveat}')
    deleted = f"SELECT true FROM store.key_history {where} AND deleted"
    if must_exist and not live and session.value(deleted, origin, name):
        raise CommandError(f'namespace "{name}" was deleted', "Undelete or create it first.")


def warn_of_missing_owners(session: Session, origin: str, states: list[Row]) -> None:
    missing = {uid for state in states for uid in state["owners"]} - {s["uid"] for s in states}
    live = "(SELECT uid, 'sql' AS origin FROM store.resources)" if origin == "sql" else "store.keys"
    query = f"SELECT uid::text FROM {live} AS live WHERE origin = %s AND uid::text = ANY (%s)"
    if missing:
        missing -= {row["uid"] for row in session.rows(query, origin, list(missing))}
    for state in states:
        if state["owners"] and missing.issuperset(state["owners"]):
            scope = Scope(None, None, None, origin)
            seen = "" if Visibility(session, scope).is_complete else " that this role can read"
            risk = "the garbage collector may delete it again"
            warn(f"found no owner of {label(state)}{seen}; {risk}")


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


def warn_of_rollouts(states: list[Row]) -> None:
    """The Deployment controller can see a Deployment before its ReplicaSets, in any write order.

    It then finds the newest one by name, takes it for the only one, and scales it up fully.
    """
    active = Counter(uid for state in states if state["has_replicas"] for uid in state["owners"])
    if names := ", ".join(label(state) for state in states if active[state["uid"]] > 1):
        warn(
            f"unfinished rollouts may exceed maxSurge: {names};"
            " to prevent that, stop kube-controller-manager during the restore"
        )


def make_plan(session: Session, target: Target, options: Namespace) -> tuple[str, list[Row]]:
    """Return the origin, and the states in the order in which to write them."""
    at = resolve_time(session, options.at)
    contents = target.name if target.kind.label == "namespace" else None
    deletion = find_deletion(session, target, options.origin, at if contents else None)
    origin, revision = deletion["origin"], deletion["revision"]
    if origin != "sql":
        check_namespace(session, origin, contents or target.namespace, must_exist=not contents)
    if at:
        revision = session.value("SELECT store.revision_at(%s, %s)", at, deletion["kind"])
    elif revision is None:
        raise CommandError(f"the deletion of {target} began before the retained history")
    elif deletion["unreadable"]:
        message = f"cannot tell when the deletion of {target} began, because it is encrypted"
        if contents:
            raise CommandError(message, "Use --at with a time before the deletion.")
        warn(f"{message}; use --at if it had finalizers")

    query = RESOURCE_STATES if origin == "sql" else KEY_STATES
    if origin == "sql" and can_read(session, "store.objects"):
        # A live object of an API server also takes the name.
        query = query.replace("store.resources", "store.objects")
    for own in session.rows(query, revision, revision, deletion["key"], origin, None):
        if own["replaced"] is None:
            raise CommandError(f"the deletion of {target} began before the retained history")
        # A terminating namespace has already lost contents, so go back to before that.
        revision = min(revision, own["replaced"] - 1)
    if contents:
        check_complete(session, revision, partial=options.partial)
    plan = owners_first(session.rows(query, revision, revision, deletion["key"], origin, contents))
    if not plan:
        warn_of_omissions(session, target, origin)
        raise CommandError(f"found no deleted state of {target} at that time")
    states = [state for state in plan if state["action"] == RESTORE]
    warn_of_missing_owners(session, origin, states)
    warn_of_rollouts(states)
    return origin, plan


def warn_of_omissions(session: Session, target: Target, origin: str) -> bool:
    """Tell whether grants may hide contents of a namespace."""
    if target.kind.label != "namespace":
        return False
    scopes = (Scope(None, target.name, None, origin), Scope("Secret", target.name, "", origin))
    caveats = [caveat for scope in scopes if (caveat := Visibility(session, scope).caveat())]
    for caveat in caveats:
        warn(caveat)
    if caveats:
        progress("The plan omits objects that this role cannot read. Secrets need their own grant.")
    return bool(caveats)


def check_restored(session: Session, origin: str, states: list[Row]) -> None:
    session.rows("SELECT store.barrier()")
    if origin == "sql":
        query = "SELECT true FROM store.resources WHERE (kind, name) = (%s, %s)"
        query += " AND namespace IS NOT DISTINCT FROM %s"
        columns = ["kind", "name", "namespace"]
    else:
        query, columns = "SELECT true FROM store.keys WHERE key = %s", ["key"]
    gone = [s for s in states if not session.value(query, *(s[column] for column in columns))]
    if gone:
        raise CommandError(
            f"these objects were deleted again: {', '.join(map(label, gone))}",
            'See the cause with "storectl history", and repeat the command.',
            Exit.DEGRADED,
        )


def run(options: Namespace) -> Exit:
    session = connect(options)
    target = resolve_target(session, options)
    if not options.dry_run:
        # A member that lags would find nothing to restore.
        session.rows("SELECT store.barrier()")
    session.rows("SET jit = off; BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
    origin, plan = make_plan(session, target, options)
    is_partial = warn_of_omissions(session, target, origin)
    session.rows("COMMIT")

    shown = [{column: state[column] for column in PLAN_COLUMNS} for state in plan]
    header = [column.upper() for column in PLAN_COLUMNS]
    report(options, shown, Table().format([header, *(list(row.values()) for row in shown)]))
    states = [state for state in plan if state["action"] == RESTORE]
    if is_partial and not states:
        hint = "Repeat the command as a role that can read the whole namespace."
        raise CommandError("only objects that this role cannot read may be left to restore", hint)
    if not states:
        progress("Nothing to restore.")
    elif not options.dry_run:
        amount = "1 object" if len(states) == 1 else f"{len(states)} objects"
        confirm(options, f"This writes {amount} directly, bypassing admission control.")
        done = 0
        try:
            for _ in (restore_resources if origin == "sql" else restore_keys)(session, states):
                done += 1
        finally:
            progress(f"Restored {done} of {amount}.")
        check_restored(session, origin, states)
    return Exit.OK
