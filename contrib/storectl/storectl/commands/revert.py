"""Give an object the content that it had at an earlier time.

  storectl revert deploy/web -n shop --to 2h --kubeconfig ~/.kube/config
  storectl revert configmap/prices -n shop --to "2026-03-02 09:00"

Labels and annotations are reverted too.  The status, the owners, the finalizers and
what the cluster has assigned stay, and so do an autoscaler's replicas.  To take back
only one change, or one of many objects, use "storectl undo".
An API server's object requires --kubeconfig.
"""

import time
from argparse import ArgumentParser, Namespace
from functools import partial

from psycopg.errors import SerializationFailure

from storectl import arguments, integrity
from storectl.database import Row, Session
from storectl.errors import CommandError, Exit
from storectl.history import diff
from storectl.history.coverage import timestamp
from storectl.history.subject import (
    TIME_HELP,
    Target,
    add_target,
    resolve_target,
    resolve_time,
    revision_at,
    warn_of_missing_zone,
)
from storectl.kube import helm, managed_fields
from storectl.kube.client import Object
from storectl.kube.objects import dig
from storectl.kube.redaction import is_redacted
from storectl.output import confirm, progress, report, warn
from storectl.recording import settings
from storectl.undo import edits, inversion, manifests, ownership
from storectl.undo import options as shared
from storectl.undo.cluster import Cluster
from storectl.undo.dating import Dating, is_mirrored
from storectl.undo.edits import ApiObject, Changed, write
from storectl.undo.exact import exact
from storectl.undo.selection import IS_TARGET, identity, warn_if_unmirrored
from storectl.visibility import Visibility

# Python has fewer years than PostgreSQL.
MOMENT = """
    SELECT greatest(least(at, now()), 'epoch') AS at, at > now() AS is_future, now()
    FROM CAST(%s AS timestamptz) AS at
"""

OBJECTS_AT = "store.objects_at(%(revision)s::bigint, %(kind)s, %(origin)s)"
STORED = f"""
    SELECT value, mod_revision FROM store.keys
    WHERE origin = %(origin)s AND {IS_TARGET} AND mod_revision <= %(revision)s
    UNION ALL SELECT previous_value, previous_mod_revision FROM store.key_history
    WHERE origin = %(origin)s AND {IS_TARGET}
        AND previous_mod_revision <= %(revision)s AND revision > %(revision)s
"""

# The objects stay in the server, so that numbers keep their digits and Secrets stay out of logs.
UPDATE = f"""
    UPDATE store.writable_resources AS live
    SET object = past.object - 'status' || jsonb_build_object('metadata',
            (live.object -> 'metadata') - 'labels' - 'annotations' || coalesce(
                (SELECT jsonb_object_agg(key, value) FROM jsonb_each(past.object -> 'metadata')
                WHERE key IN ('labels', 'annotations')), '{{}}'))
        || CASE WHEN live.object ? 'status'
            THEN jsonb_build_object('status', live.object -> 'status') ELSE '{{}}' END
    FROM (SELECT api_group, version, kind, namespace, name, object FROM {OBJECTS_AT}
        WHERE origin = 'sql' AND {IS_TARGET}) AS past
    WHERE (live.api_group, live.version, live.kind, live.name, live.resource_version)
            = (past.api_group, past.version, past.kind, past.name, %(expected)s)
        AND live.namespace IS NOT DISTINCT FROM past.namespace
    RETURNING live.object
"""


class SqlObject:
    def __init__(self, session: Session, target: Target, past: Object, revision: int) -> None:
        self.session = session
        self.key = (target.kind.name, target.name, target.namespace or None, past["apiVersion"])
        self.parameters = identity(target) | {"revision": revision, "origin": "sql"}
        self.parameters["kind"] = target.kind.name

    def read(self) -> Object | None:
        query = "SELECT store.get(%s, %s, %s, %s, origin => 'sql')"
        found: Object | None = self.session.value(query, *self.key)
        return found

    def write(self, live: Object, *, dry_run: bool) -> Object:
        expected = {"expected": int(live["metadata"]["resourceVersion"])}
        self.session.rows("BEGIN ISOLATION LEVEL READ COMMITTED")
        rows = self.session.named_rows(UPDATE, self.parameters | expected)
        try:
            self.session.rows("ROLLBACK" if dry_run else "COMMIT")
        except SerializationFailure:
            raise Changed from None
        if not rows:
            raise Changed
        return dict(rows[0]["object"])


def configure(parser: ArgumentParser) -> None:
    add_target(parser)
    parser.add_argument("--to", required=True, metavar="TIME", help=f"{TIME_HELP}, or a revision")
    shared.add_arguments(parser)
    shared.add_output(parser)
    arguments.define(parser, run, confirms=True)


def states_at(session: Session, target: Target, origin: str, revision: int) -> list[Object]:
    query = f"SELECT object FROM {OBJECTS_AT} WHERE origin = %(origin)s AND {IS_TARGET}"
    return [
        row["object"]
        for kind in target.stored_kinds[: 1 if origin == "sql" else 2]
        for row in session.named_rows(
            query, identity(target) | {"revision": revision, "origin": origin, "kind": kind}
        )
    ]


def stored_at(session: Session, target: Target, origin: str, revision: int) -> Row:
    rows = session.named_rows(STORED, identity(target) | {"revision": revision, "origin": origin})
    if not rows:
        raise CommandError(f"that state of {target} has left the history")
    return rows[0]


def usable_state(
    session: Session, target: Target, origin: str, revision: int, states: list[Object]
) -> Object:
    if len(states) != 1:
        problem = "had several API versions" if states else "did not exist"
        raise CommandError(f"{target} {problem} at that time", 'See "storectl history".')
    if origin == "sql":
        return states[0]
    past = exact(states[0], bytes(stored_at(session, target, origin, revision)["value"]))
    if "unreadable" in past:
        hint = "Edit it with kubectl."
        raise CommandError(f"the state of {target} is unreadable: {past['unreadable']}", hint)
    if is_redacted(past):
        raise CommandError(f"the values of {target} were not mirrored")
    return past


def state_of_revision(
    session: Session, target: Target, origin: str, revision: int
) -> tuple[int, Object]:
    if revision > (newest := session.begin_reading()):
        message = f"revision {revision} is beyond the store's newest, which is {newest}"
        raise CommandError(message, 'Use one that "storectl history" shows.', Exit.USAGE)
    states = states_at(session, target, origin, revision)
    if is_mirrored(session, origin) and (
        not states or stored_at(session, target, origin, revision)["mod_revision"] != revision
    ):
        raise CommandError(
            f"{target} was not written at revision {revision}",
            'Use one that "storectl history" shows, not a resourceVersion of the mirrored cluster.',
            Exit.USAGE,
        )
    return revision, usable_state(session, target, origin, revision, states)


def state_of_time(
    session: Session, cluster: Cluster | None, target: Target, origin: str, options: Namespace
) -> tuple[int, Object]:
    warn_of_missing_zone(session, options.to)
    text = resolve_time(session, options.to)
    (moment,) = session.rows(MOMENT, text)
    if moment["is_future"]:
        hint = f"It is now {timestamp(moment['now'])}. Check the time zone."
        raise CommandError(f'--to "{options.to}" is in the future', hint, Exit.USAGE)
    revision = revision_at(session, text, target.kind.name, origin)
    read = partial(states_at, session, target, origin)
    dating = Dating(session, target, origin, moment["at"], revision)
    if not is_mirrored(session, origin):
        return revision, usable_state(session, target, origin, revision, read(revision))

    # The server warns of any gap around the revision, whether or not it concerns this object.
    def read_quietly(revision: int) -> list[Object]:
        with session.connection.transaction():
            session.rows("SET LOCAL client_min_messages = error")
            return read(revision)

    states = read_quietly(revision)
    dating.check(None if options.other_cluster else cluster, existed=bool(states))
    past = usable_state(session, target, origin, revision, states)
    dating.warn_of_late_change(states[0], read_quietly)
    return revision, past


def not_live(session: Session, target: Target, options: Namespace) -> CommandError:
    visibility = Visibility(session, target.scope(options.origin))
    visibility.require()
    visibility.warn()
    warn_if_unmirrored(session, target, options.origin)
    hint = (
        'To restore a deleted object, use "storectl undelete" with --at.'
        " If it is only missing from a mirror, add -o yaml and apply that manifest."
    )
    return CommandError(f"{target} does not exist", hint)


def warn_of_kept(past: Object, live: Object) -> None:
    for name in "finalizers", "ownerReferences":
        if (dig(past, "metadata", name) or []) != (dig(live, "metadata", name) or []):
            warn(f"metadata.{name} has changed too, and is not reverted")


def explain(cluster: Cluster | None, target: Target, past: Object, live: Object) -> None:
    """Say what a revert of one object leaves as it is."""
    warn_of_kept(past, live)
    hint = 'find the change with "storectl history", and use "storectl undo"'
    if target.kind.label == "namespace":
        warn(f"the objects in the namespace are not reverted; {hint}")
    if cluster:
        edits.warn_of_autoscaler(cluster, target, past, live)
    if cluster and (paths := inversion.protecting_fields(past, live)):
        warn(edits.describe_protection(target, paths))
    writers = managed_fields.writers(past, live)
    if (release := helm.release_of(live)) and any(map(helm.is_manager, writers)):
        warn(f"{release} was upgraded since, and its record is not reverted; {hint}")


def find_past(
    session: Session, cluster: Cluster | None, options: Namespace
) -> tuple[Session, Target, str, int, Object]:
    with integrity.checked(session, integrity.PAST_STATES):
        target = resolve_target(session, options.target, options.namespace)
        origins = shared.live_origins(session, target, options.origin)
        origin = shared.choose_origin(session, cluster, target, origins, options.other_cluster)
        if origin is None:
            raise not_live(session, target, options)
        if options.to.isascii() and options.to.isdigit():
            revision, past = state_of_revision(session, target, origin, int(options.to))
        else:
            revision, past = state_of_time(session, cluster, target, origin, options)
    return session, target, origin, revision, past


def run(options: Namespace) -> Exit:
    settings.choose(options)
    cluster = shared.open_cluster(arguments.typed(shared.ClusterOptions, options))
    options.namespace = shared.choose_namespace(options.namespace, cluster)
    session, target, origin, revision, past = integrity.on_any_member(
        options, partial(find_past, cluster=cluster, options=options)
    )
    if options.output:
        shared.print_manifests([manifests.portable(past)])
        return Exit.OK
    if origin != "sql" and not cluster:
        hint = "Add --kubeconfig, or print the manifest with -o yaml."
        raise CommandError(f"{target} belongs to an API server", hint)

    place: edits.Place = (
        ApiObject(cluster, past) if cluster else SqlObject(session, target, past, revision)
    )
    gone = partial(not_live, session, target, options)
    live, planned = write(place, None, gone)
    changes = list(diff.lines(manifests.content(live), manifests.content(planned)))
    summary = {"origin": origin, "revision": revision, "changes": changes}
    explain(cluster, target, past, live)
    # An interrupted run has left the fields with this program's field manager.
    if not (manifests.differ(live, planned) or (cluster and ownership.has_own_fields(live))):
        part = (
            "those labels and annotations" if target.kind.label == "namespace" else "that content"
        )
        report(options, summary, f"{target} already has {part}.")
        return Exit.OK
    report(options, summary, "\n".join(changes) or "Only the field managers differ.")
    edits.warn_of_owner("it", live)
    edits.warn_of_controllers([live])
    if options.dry_run:
        return Exit.OK

    confirm(
        options, f"This changes {target}" + (f" at {cluster.client.server}." if cluster else ".")
    )
    if cluster:
        cluster.check_unchanged()
    written = write(place, live, gone)[1]
    if options.wait:
        progress(f"Written; checking for {options.wait:g} s.")
        time.sleep(options.wait)
    if not edits.has_stayed(live, written, place.read()):
        hint = 'See who did with "storectl history". A GitOps tool needs the change in its source.'
        raise CommandError(f"{target} was changed again or deleted", hint, Exit.DEGRADED)
    progress(f"Reverted {target}.")
    return Exit.OK
