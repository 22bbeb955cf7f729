"""Tells whether the history has the whole of a change."""

from collections.abc import Iterator

from storectl.database import Session
from storectl.history.changes import Change
from storectl.history.coverage import Gap, gaps_of
from storectl.history.subject import HistoryCatalog, Target
from storectl.kube import helm
from storectl.output import warn
from storectl.undo import completeness
from storectl.undo.change import Item
from storectl.undo.cluster import Cluster
from storectl.undo.selection import NAMESPACE, Selection, mirrored_kinds
from storectl.undo.states import NEVER, listing
from storectl.visibility import Scope, Visibility


def selection_of(session: Session, change: Change, items: list[Item]) -> Selection:
    """Return the deleted objects, and the gaps during the change."""
    first, last = change.facts[0], change.facts[-1]
    origin = first.identity.origin
    gaps = [
        gap
        for gap in (gaps_of(session, origin) if origin != "sql" else ())
        if (gap.first or 0) < last.position.revision
        and (gap.following or NEVER) >= first.position.revision
    ]
    deleted = [item.state for item in items if not item.after]
    return Selection(origin, deleted, None, first.position.revision - 1, gaps, is_chosen=True)


def lacks_of_releases(
    session: Session, cluster: Cluster, change: Change, items: list[Item]
) -> Iterator[str]:
    """The manifests in a release's records tell which kinds its operations can have written."""
    origin, records = items[0].state.origin, [item.state for item in items if item.state.record]
    releases = {fact.release for fact in change.facts if fact.release}
    if helm.is_manager(change.manager) and releases and not records:
        names = listing(sorted(map(str, releases)))
        yield f"the history lacks the records of {names}, so Helm would not know of the undo"
    kinds: set[str] = set()
    for state in records:
        live = cluster.get("v1", state.kind, state.namespace, state.name)
        kinds |= helm.kinds_of(live or state.object)
    copied = mirrored_kinds(session).get(origin)
    if copied and (missing := sorted(kinds - {kind for _, kind in copied})):
        yield f"these kinds of the release are not mirrored: {listing(missing, 20)}"
    scopes = (Visibility(session, Scope(kind, None, None, origin)) for kind in sorted(kinds))
    yield from filter(None, (scope.caveat() for scope in scopes))


def lacks_of_namespace(
    session: Session, cluster: Cluster | None, name: str, origin: str, *, partial: bool
) -> Iterator[str]:
    target = Target(HistoryCatalog(session).resolve("namespace"), "", name)
    if cluster:
        completeness.wait_for_copy(session, cluster, target, origin, partial=partial)
    yield from completeness.unmirrored(session, origin, cluster)
    scopes = completeness.related_scopes(target, origin, as_new=True)
    yield from filter(None, (Visibility(session, scope).caveat() for scope in scopes))


def is_lossy(gap: Gap, change: Change) -> bool:
    """Late writes have lost the times and the order from which changes are inferred."""
    if gap.reason == "delay":
        return len(change.facts) > 1 or bool(change.facts[0].release or change.facts[0].record)
    return not (gap.is_brief_relist or gap.reason in completeness.LOSSLESS_GAPS)


def lacks(
    session: Session, cluster: Cluster | None, change: Change, items: list[Item], found: Selection
) -> list[str]:
    """Return why objects of the change are likely to be missing, and warn of lesser doubts."""
    reasons = list(completeness.unretained(session, found, None))
    if cluster:
        reasons += lacks_of_releases(session, cluster, change, items)
    types = {item.state.type for item in items}
    own = [
        gap for gap in found.gaps if is_lossy(gap, change) and any(gap.concerns(*t) for t in types)
    ]
    reasons += (f"this may be several changes, or a part of one: {gap}" for gap in own[:1])
    completeness.warn_of_gaps([gap for gap in found.gaps if gap not in own])
    if change.is_unfinished:
        warn("Helm has not finished this operation; make sure that it no longer runs")
    if caveat := Visibility(session, Scope(None, None, None, found.origin)).caveat():
        warn(f"{caveat}, so the plan can lack parts of the change")
    return reasons


def lacks_of_containers(
    session: Session, cluster: Cluster | None, found: Selection, *, partial: bool
) -> list[str]:
    """Call this before the change is read: it waits for the last deletions to arrive."""
    names = [state.name for state in found.states if state.type == NAMESPACE and cluster]
    reasons = (
        reason
        for name in names
        for reason in lacks_of_namespace(session, cluster, name, found.origin, partial=partial)
    )
    return list(dict.fromkeys(reasons))
