"""Finds the deleted objects that belong to the target of an undelete."""

from dataclasses import dataclass, replace
from datetime import timedelta

from storectl.database import Session
from storectl.errors import CommandError
from storectl.history.coverage import Gap, gaps_of
from storectl.history.subject import Target, resolve_time, revision_at
from storectl.kube.objects import dig, entries
from storectl.manifest.kinds import DEFINITION
from storectl.output import warn
from storectl.undo.exact import exact
from storectl.undo.states import KEYS, NEVER, RESOURCES, History, Period, State, can_read
from storectl.visibility import Visibility

NAMESPACE = ("", "Namespace")

# "kubectl delete -f" and "helm uninstall" remove the contents before their namespace or CRD.
LEAD_TIME = timedelta(minutes=5)

IS_TARGET = """api_group = %(group)s AND kind = ANY (%(kinds)s) AND name = %(name)s
    AND coalesce(namespace, '') = %(namespace)s"""
IS_DEPENDENT = """(%(namespace)s = '' OR namespace = %(namespace)s) AND kind <> 'Event'
    AND jsonb_path_query_array(object, '$.metadata.ownerReferences[*].uid') ?| %(uids)s"""
IS_MEMBER = """namespace IS DISTINCT FROM %(namespace)s
    AND object #>> '{metadata,annotations,meta.helm.sh/release-namespace}' = %(namespace)s
    AND object #>> '{metadata,annotations,meta.helm.sh/release-name}' = ANY (%(releases)s)"""
IS_CLAIM = "(api_group, kind, namespace) = ('', 'PersistentVolumeClaim', %(namespace)s)"


@dataclass
class Selection:
    origin: str
    states: list[State]
    root: State | None  # the target, unless only the contents of a live namespace are wanted
    moment: int  # the revision to return to
    gaps: list[Gap]  # of the origin's mirror since then, or around an earlier deletion
    is_chosen: bool = False  # the user has named the change that deleted the states


def identity(target: Target) -> dict[str, object]:
    names = {"namespace": target.namespace, "name": target.name}
    return {"group": target.kind.group, "kinds": target.stored_kinds, **names}


def origins_of(session: Session, target: Target, at: str | None, wanted: str | None) -> list[str]:
    """Return the origins with a deletion of the target or, with --at, in that namespace."""
    since = resolve_time(session, at) if target.kind.label == "namespace" else None
    found: set[str] = set()
    for table, source in ("store.key_events", KEYS), ("store.states", RESOURCES):
        query = f"""
            SELECT origin FROM {source.events} AS e WHERE deleted AND {IS_TARGET}
            UNION SELECT origin FROM {source.events} AS e
            WHERE deleted AND namespace = %(name)s AND at > %(since)s
        """
        if can_read(session, table):
            rows = session.named_rows(query, identity(target) | {"since": since})
            found.update(row["origin"] for row in rows)
    return sorted(origin for origin in found if wanted in (None, origin))


def mirrored_kinds(session: Session) -> dict[str, set[tuple[str, str]]]:
    """Return the groups and kinds that each origin's API mirror copies now."""
    found: dict[str, set[tuple[str, str]]] = {}
    if can_read(session, "store.mirror_kinds"):
        for row in session.rows("TABLE store.mirror_kinds"):
            origin = row["prefix"].removesuffix("/")
            found.setdefault(origin, set()).add((row["api_group"], row["kind"]))
    return found


def warn_if_unmirrored(session: Session, target: Target, origin: str | None) -> None:
    for name, kinds in sorted(mirrored_kinds(session).items()):
        if origin in (None, name) and (target.kind.group, target.kind.name) not in kinds:
            warn(f'kind {target.kind.name} is not mirrored in origin "{name}"')


def no_deletion(session: Session, target: Target, origin: str | None) -> CommandError:
    visibility = Visibility(session, target.scope(origin))
    visibility.require()
    visibility.warn()
    warn_if_unmirrored(session, target, origin)
    seen = "" if visibility.is_complete else " that this role can read"
    return CommandError(
        f"found no deletion of {target}{seen}",
        "It may be terminating, or have been deleted before the history starts."
        " To restore only the contents of a namespace, use --at.",
    )


def find_root(history: History, target: Target, at: str | None) -> tuple[State | None, Period]:
    """Return the target's deleted state, and the period in which to look for the rest."""
    is_container = (target.kind.group, target.kind.name) in (NAMESPACE, DEFINITION)
    if at:
        moment = revision_at(history.session, at, target.kind.name, history.origin)
        period = Period(moment, moment, moment, rewinds=True)
        found = history.deletions(period, IS_TARGET, **identity(target))
        # A terminating namespace has already lost contents, so go back to before that.
        if not found or found[0].began > moment:
            return next(iter(found), None), period
    else:
        found = history.deletions(Period(), IS_TARGET, **identity(target))
    if not found:
        raise no_deletion(history.session, target, history.origin)
    root = max(found, key=lambda state: state.deleted)
    if not root.object:
        raise CommandError(f"the deletion of {target} began before the history starts")
    if root.encryption and not at:
        message = f"cannot tell when the deletion of {target} began, because it is encrypted"
        if is_container:
            raise CommandError(message, "Use --at with a time before the deletion.")
        warn(f"{message}; use --at if it had finalizers")
    after, before = history.neighbors(root)
    return root, Period(root.began - 1, after, before, root.began_at - LEAD_TIME, rewinds=True)


def contents(history: History, target: Target, root: State | None, period: Period) -> list[State]:
    if target.kind.label == "namespace":
        return history.deletions(period, "namespace = %(name)s", name=target.name)
    if root and root.type == DEFINITION:
        # An encrypted custom resource is stored under its plural.
        kinds = [str(dig(root.object, "spec", "names", name)) for name in ("kind", "plural")]
        condition = "api_group = %(group)s AND kind = ANY (%(kinds)s)"
        return history.deletions(period, condition, group=root.name.partition(".")[2], kinds=kinds)
    return []


def dependents(
    history: History, owners: list[State], period: Period, namespace: str
) -> list[State]:
    """Return what the garbage collector deleted along with the owners."""
    known = {state.uid for state in owners}
    found: list[State] = []
    while uids := [state.uid for state in owners if state.uid]:
        rows = history.deletions(period, IS_DEPENDENT, uids=uids, namespace=namespace)
        owners = [state for state in rows if state.uid not in known]
        known.update(state.uid for state in owners)
        found += owners
    return found


def claims(history: History, states: list[State], period: Period) -> list[State]:
    """A StatefulSet need not own its claims, but would replace missing ones by empty ones."""
    known, found = {(s.kind, s.namespace, s.name) for s in states}, []
    period = replace(period, after=period.moment, before=period.moment)  # not a later, empty one
    for owner in (state for state in states if state.type == ("apps", "StatefulSet")):
        templates = entries(owner.object, "spec", "volumeClaimTemplates")
        names = {f"{dig(template, 'metadata', 'name')}-{owner.name}" for template in templates}
        for state in history.deletions(period, IS_CLAIM, namespace=owner.namespace):
            is_known = (state.kind, state.namespace, state.name) in known
            if state.name.rpartition("-")[0] in names and not is_known:
                found.append(state)
    return found


def release_members(
    history: History, states: list[State], period: Period, namespace: str
) -> list[State]:
    """Return what "helm uninstall" deleted outside of a namespace whose records come back."""
    names = {state.record.release.name for state in states if state.record}
    if not names:
        return []
    return history.deletions(period, IS_MEMBER, namespace=namespace, releases=sorted(names))


def select(history: History, target: Target, at: str | None, *, as_new: bool) -> Selection:
    """With as_new, the objects will get new uids from an API server."""
    root, period = find_root(history, target, at)
    if as_new and not at:
        # A mirror follows each kind separately, so no one revision shows them all in step.
        period = replace(period, rewinds=False)
    states = [*filter(None, [root]), *contents(history, target, root, period)]
    if as_new and target.kind.label == "namespace":
        states += release_members(history, states, period, target.name)
    if as_new and root and root.type != NAMESPACE:
        states += dependents(history, states, period, target.namespace)
        states += claims(history, states, period)
    for state in states:
        if as_new and state.stored:
            state.object = exact(state.object, bytes(state.stored))
    if root:
        root.is_named = True
    gaps = [
        gap
        for gap in gaps_of(history.session, history.origin)
        if gap.first is not None
        and ((gap.following or NEVER) > period.moment + 1 or any(s.is_in(gap) for s in states))
    ]
    return Selection(history.origin, states, root, period.moment, gaps)
