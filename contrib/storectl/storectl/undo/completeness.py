"""Tells whether the history has everything that was deleted with a target."""

import time
from collections.abc import Iterator

from storectl.database import Session
from storectl.errors import CommandError
from storectl.history.coverage import ESSENTIAL_KINDS, Gap
from storectl.history.subject import Target, first_revision
from storectl.kube.discovery import discover
from storectl.kube.objects import dig
from storectl.manifest.kinds import BUILTIN, DEFINITION
from storectl.output import printable, progress, warn
from storectl.undo.cluster import Cluster, check_not_terminating
from storectl.undo.selection import IS_TARGET, NAMESPACE, Selection, identity, mirrored_kinds
from storectl.undo.states import RESTORE, State, listing
from storectl.visibility import Scope, Visibility

CATCH_UP_SECONDS = 15
LOSSLESS_GAPS = {"delay", "new kind", "split transaction", "stalled"}

# Controllers create these again, with rare exceptions.
GENERATED = {"ControllerRevision", "Endpoints", "EndpointSlice", "Event", "Lease", "Pod"}
GENERATED |= {"CSIStorageCapacity", "ReplicaSet"}

REMAINS = f"""
    SELECT kind || '/' || name FROM store.keys WHERE origin = %(origin)s AND lease = 0
        AND kind <> 'Event' AND ({IS_TARGET} OR namespace = %(contents)s
            OR api_group = %(defined)s AND kind = (
                SELECT store.decode(previous_value) #>> '{{spec,names,kind}}' FROM store.key_history
                WHERE deleted AND origin = %(origin)s AND {IS_TARGET}
                ORDER BY revision DESC LIMIT 1))
    ORDER BY 1
"""
RULES = """
    SELECT kind, to_jsonb(r) -> 'except_kinds' AS excepted FROM store.retention AS r
    WHERE coalesce(to_jsonb(r) ->> 'origin', %(origin)s) = %(origin)s ORDER BY kind
"""


def require(message: str, hint: str, *, partial: bool) -> None:
    if not partial:
        raise CommandError(message, hint)
    warn(message)


def wait_for_copy(
    session: Session, cluster: Cluster, target: Target, origin: str, *, partial: bool
) -> None:
    """A mirror that lags would give an older deletion, or a part of one."""
    kind = target.kind
    if live := cluster.get(f"{kind.group}/", kind.name, target.namespace, target.name):
        check_not_terminating(live)
        return
    parameters = identity(target) | {
        "origin": origin,
        "contents": target.name if (kind.group, kind.name) == NAMESPACE else None,
        "defined": target.name.partition(".")[2] if (kind.group, kind.name) == DEFINITION else None,
    }
    deadline = time.monotonic() + CATCH_UP_SECONDS
    while (rows := session.named_rows(REMAINS, parameters)) and time.monotonic() < deadline:
        time.sleep(0.25)
    if rows:
        names = listing(printable(*row.values()) for row in rows)
        message = f"the store still has {names}, which the cluster has deleted"
        hint = 'See "storectl mirror --status". With --partial, these deletions are ignored.'
        require(message, hint, partial=partial)


def unretained(session: Session, selection: Selection, kind: str | None) -> Iterator[str]:
    """Below the compaction revision, objects may have been deleted without leaving a trace."""

    def is_retained(kind: str | None) -> bool:
        return selection.moment >= first_revision(session, kind, selection.origin)

    rules = session.named_rows(RULES, {"origin": selection.origin})
    if not is_retained(kind):
        kinds = {rule["kind"]: None for rule in rules if rule["kind"] and is_retained(rule["kind"])}
        yield f"only these kinds are retained from that time: {listing(kinds, 20) or 'none'}"
    elif kind is None:
        excepted = {name for rule in rules for name in rule["excepted"] or ()} - GENERATED
        if lost := sorted(name for name in excepted if not is_retained(name)):
            yield f"these kinds are not retained from that time: {listing(lost, 20)}"


def unmirrored(session: Session, origin: str, cluster: Cluster | None) -> Iterator[str]:
    """An API mirror lacks the kinds that it may not read, or was told to skip."""
    copied = mirrored_kinds(session).get(origin)
    if not copied:
        return
    missing = set(ESSENTIAL_KINDS) - {kind for _, kind in copied}
    for resource in discover(cluster.client).preferred() if cluster else ():
        is_stored = resource.namespaced and resource.verbs >= {"create", "list", "watch"}
        if is_stored and (resource.group, resource.kind) not in copied:
            missing.add(resource.kind)
    if kinds := sorted(missing - GENERATED):
        yield f"these kinds are not mirrored: {listing(kinds, 20)}"


def has_operator(target: Target) -> bool:
    """An operator would replace the Secrets and claims of its objects by new ones."""
    return target.kind.group not in BUILTIN or (target.kind.group, target.kind.name) == DEFINITION


def check(
    session: Session, cluster: Cluster | None, target: Target, found: Selection, *, partial: bool
) -> None:
    """A container must be complete.  Another object may well have had no dependents."""
    root, kind = found.root, (target.kind.group, target.kind.name)
    if kind == NAMESPACE:
        lacks = [*unretained(session, found, None), *unmirrored(session, found.origin, cluster)]
    elif root and kind == DEFINITION:
        defined = str(dig(root.object, "spec", "names", "kind"))
        lacks = [*unretained(session, found, defined)]
        # The mirror forgets a kind with its definition, so nothing tells whether it was copied.
        if root.is_mirrored and not any(state.kind == defined for state in found.states):
            warn(f"found no {printable(defined)} objects; the mirror may not have copied this kind")
    else:
        lacks = []
        for message in unretained(session, found, None) if cluster else ():
            warn(f"dependents may be missing, because {message}")
    if cluster and has_operator(target):
        for message in unmirrored(session, found.origin, cluster):
            warn(f"dependents may be missing, because {message}")
    if lacks:
        require("\n".join(lacks), "Use --partial to restore what is left.", partial=partial)
    # Any kind can have been deleted with a container or by an operator.
    is_open = kind == NAMESPACE or has_operator(target)
    types = {state.type for state in found.states}
    warn_of_gaps([gap for gap in found.gaps if is_open or any(gap.concerns(*t) for t in types)])


def warn_of_gaps(gaps: list[Gap]) -> None:
    if reasons := ", ".join(sorted({gap.reason for gap in gaps})):
        kinds = {gap.kind for gap in gaps}
        objects = "objects" if None in kinds else f"objects of {listing(sorted(map(str, kinds)))}"
        risk = f"{objects} can be missing or outdated"
        warn(f"the mirror has a gap since that time ({reasons}); {risk}")


def check_last_states(
    session: Session, found: Selection, plan: list[State], *, partial: bool
) -> None:
    """A mirror also deletes what it stops copying, which then keeps changing in the cluster."""
    copied = mirrored_kinds(session).get(found.origin)
    dropped, doubtful = [], []
    for state in plan:
        reasons = {gap.reason for gap in found.gaps if state.is_in(gap)}
        if state.action != RESTORE or reasons <= LOSSLESS_GAPS:
            continue
        if "removed" in reasons or (copied and state.type not in copied):
            dropped.append(state)
        else:
            doubtful.append(state)
    if doubtful:
        warn(f"the mirror may have missed the last changes of: {listing(doubtful)}")
    if dropped:
        message = f"no longer mirrored, so the last known state may be outdated: {listing(dropped)}"
        require(message, "Use --partial to restore that state.", partial=partial)


def related_scopes(target: Target, origin: str, *, as_new: bool) -> list[Scope]:
    """Return where the objects may be that come back with a target."""
    kind = (target.kind.group, target.kind.name)
    is_namespace = target.kind.label == "namespace"
    namespace = target.name if is_namespace else target.namespace or None
    if is_namespace or as_new and has_operator(target):
        return [Scope(None, namespace, None, origin), Scope("Secret", namespace, "", origin)]
    if as_new and kind == ("apps", "StatefulSet"):
        return [Scope("PersistentVolumeClaim", namespace, "", origin)]
    return []


def warn_of_omissions(session: Session, target: Target, origin: str, *, as_new: bool) -> bool:
    """Tell whether grants may hide contents or dependents of a target."""
    scopes = related_scopes(target, origin, as_new=as_new)
    caveats = [caveat for scope in scopes if (caveat := Visibility(session, scope).caveat())]
    for caveat in caveats:
        warn(caveat)
    if caveats:
        progress("The plan omits objects that this role cannot read. Secrets need their own grant.")
    return bool(caveats)
