"""Decides what undoing a change does to each of its objects, as they are now.

Deleted objects are restored by the rules of undelete.  Nothing is written here.
"""

from dataclasses import dataclass, field
from functools import partial

from storectl.history import diff
from storectl.kube import helm
from storectl.kube.objects import Object, dig
from storectl.kube.redaction import is_redacted
from storectl.manifest.kinds import DEFINITION
from storectl.undo import inversion, manifests, ownership, rules
from storectl.undo.api_plan import CANNOT, limitation
from storectl.undo.change import Item
from storectl.undo.cluster import is_terminating
from storectl.undo.edits import has_changed
from storectl.undo.selection import NAMESPACE, Selection
from storectl.undo.states import PREVIOUS_UID, RESTORE, State

REVERT, HAND_BACK, DELETE, REPLACE = "revert", "revert field managers", "delete", "replace"
WRITES = (RESTORE, REVERT, HAND_BACK, DELETE, REPLACE)
CONFLICT = "conflict"
DONE = "skip: already undone"
KEPT = "skip: later change kept"
HOOK = "skip: Helm hook"
HOLDS_DATA = "skip: may hold data"
OLD_RECORD = "skip: old Helm revision without its values"
CONTAINERS = {NAMESPACE, DEFINITION, rules.CLAIM, ("", "PersistentVolume")}
NOT_MIRRORED = f"{CANNOT}its values were not mirrored"


@dataclass(eq=False)
class Step:
    item: Item
    live: Object | None = None
    wanted: Object | None = None  # of an object that is reverted
    conflicts: list[str] = field(default_factory=list)
    is_autoscaled: bool = False
    protected: list[manifests.Path] = field(default_factory=list)  # fields that keep volumes
    is_final: bool = False  # its values are not in the history
    is_unused: bool = False  # a definition without objects of its kind

    @property
    def state(self) -> State:
        return self.item.state

    def lines(self) -> list[str]:
        if self.item.dependents and self.state.action in (DELETE, REPLACE, HOLDS_DATA):
            return [f"- and with it: {each.kind}/{each.name}" for each in self.item.dependents]
        if not (self.live and self.wanted) or self.state.record:
            return []
        return list(diff.lines(*(manifests.fresh(each) for each in (self.live, self.wanted))))


def holds_data(item: Item, live: Object) -> bool:
    """Deleting these destroys what no history has, or objects that are not in the plan."""
    retention = dig(live, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted")
    types = [item.state.type, *(each[1:3] for each in item.dependents)]
    is_container = not CONTAINERS.isdisjoint(types)
    return is_container or retention == "Delete" or helm.is_kept(live)


def reveal(item: Item, live: Object) -> None:
    """Put live values in place of redacted ones, where the history shows that they are the same."""
    before, after = item.before, item.after
    if not after or not is_redacted(after):
        return
    if item.state.record:
        # Helm changes only the status of a revision.
        for side in filter(None, (before, after)):
            side["data"] = helm.data_with_status(live, helm.status_of(side)) or side["data"]
    elif dig(after, "metadata", "resourceVersion") == dig(live, "metadata", "resourceVersion"):
        if before is None:
            item.after = live
        elif isinstance(after.get("data"), dict):
            added = after["data"].keys() - (before.get("data") or {}).keys()
            after["data"] |= {name: dig(live, "data", name) for name in added}


def later_fields(after: Object, live: Object) -> list[str]:
    differences = diff.compare(manifests.content(after), manifests.content(live))
    return [difference.path for difference in differences] or ["its content"]


def is_made_of(live: Object, state: Object) -> bool:
    """Tell whether the live object is this one, or its restored successor."""
    uid = dig(state, "metadata", "uid")
    return uid in (dig(live, "metadata", "uid"), dig(live, *manifests.ANNOTATIONS, PREVIOUS_UID))


class ChangePlan:
    """The choice for conflicts is "keep", "overwrite", or None to refuse."""

    def __init__(self, items: list[Item], filters: rules.Filters, choice: str | None) -> None:
        self.steps = [Step(item) for item in items]
        self.filters, self.choice = filters, choice

    @property
    def states(self) -> list[State]:
        return [step.state for step in self.steps]

    def with_action(self, *actions: str) -> list[Step]:
        return [step for step in self.steps if step.state.action.startswith(actions)]

    def select(self, found: Selection) -> list[Step]:
        """Apply the rules that need no live object.  Return the steps that remain."""
        self.filters.check(self.states, "objects of the change")
        chooser = rules.Rules(found, as_new=found.origin != "sql")
        for state in self.states:
            state.is_named = any(pattern.matches(state) for pattern in self.filters.included)
        for state in found.states:
            if state not in chooser.decided:
                chooser.decide(state)
        for step in self.steps:
            state = step.state
            is_run = state.type in (rules.JOB, ("", "Pod")) and helm.is_hook(state.object)
            is_old = helm.status_of(state.object) == helm.SUPERSEDED and not step.item.after
            if not self.is_wanted(step):
                state.action = rules.FILTERED
            elif is_run and not state.is_named:
                state.action = HOOK
            elif state.record and is_old and is_redacted(state.object):
                state.action = OLD_RECORD
        return self.with_action(RESTORE)

    def is_wanted(self, step: Step) -> bool:
        """A filter by type spares Helm's records, and --kind the containers of restored objects."""
        state = step.state
        patterns = [pattern for pattern in self.filters.excluded if pattern.matches(state)]
        if state.record:
            return not any(pattern.target.name for pattern in patterns)
        is_needed = state.type in (NAMESPACE, DEFINITION) and any(
            other.namespace == state.name or state.name.endswith(f".{other.group}")
            for other in self.states
            if self.filters.pass_(other)
        )
        return self.filters.pass_(state) or (is_needed and not (step.item.after or patterns))

    def in_conflict(self, step: Step, conflicts: list[str], action: str) -> str:
        step.conflicts = conflicts
        if not conflicts or self.choice == "overwrite":
            return action
        return KEPT if self.choice == "keep" else CONFLICT

    def of_creation(self, step: Step, after: Object, live: Object) -> str:
        state = step.state
        if is_terminating(live):
            return DONE
        is_unused = step.is_unused and not step.item.dependents
        if holds_data(step.item, live) and not (state.is_named or is_unused):
            return HOLDS_DATA
        if state.record:
            return self.in_conflict(
                step, [] if is_made_of(live, after) else ["it was replaced"], DELETE
            )
        as_live = after | {"metadata": after["metadata"] | {"uid": dig(live, "metadata", "uid")}}
        return self.in_conflict(
            step, later_fields(after, live) * has_changed(as_live, live), DELETE
        )

    def of_edit(self, step: Step, before: Object, after: Object, live: Object) -> str:
        if is_terminating(live):
            return f"{CANNOT}it is terminating"
        if before.get("apiVersion") != after.get("apiVersion"):
            return f"{CANNOT}its API version has changed"
        invert = partial(inversion.invert, before, after, live, is_autoscaled=step.is_autoscaled)
        if not step.state.is_named:
            step.protected = inversion.protecting_fields(invert(overwrites=True)[0], live)
        for path in step.protected:
            manifests.assign(after, path, dig(before, *path))  # as if the change had not set it
        if is_redacted(invert(overwrites=True)[0]) and not is_redacted(live):
            return NOT_MIRRORED
        step.wanted, step.conflicts = invert(overwrites=self.choice == "overwrite")
        if step.conflicts and not self.choice:
            return CONFLICT
        if not manifests.is_equal(*map(manifests.fresh, (step.wanted, live))):
            return REVERT
        if step.state.origin != "sql" and not ownership.is_restored(before, after, live):
            return HAND_BACK
        return KEPT if step.conflicts else HOLDS_DATA if step.protected else DONE

    def decide(self, step: Step, live: Object | None) -> None:
        """Set the action for an object that the change has created or modified."""
        item, state = step.item, step.state
        step.live, step.is_final = live, is_redacted(state.object)
        if live:
            reveal(item, live)
        before, after = item.before, item.after
        assert after is not None
        if state.origin != "sql" and "unreadable" in after and (before or not state.record):
            state.action = f"{CANNOT}it is unreadable"
        elif before is None:
            state.action = self.of_creation(step, after, live) if live else DONE
        elif state.is_unreadable:
            state.action = str(limitation(state))
        elif live is None:
            state.action = self.in_conflict(
                step, ["it was deleted"] * (not item.is_recreated), RESTORE
            )
        else:
            state.action = self.of_edit(step, before, after, live)

    def decide_taken(self, step: Step, live: Object) -> None:
        """Set the action for a deleted object whose name another one has now."""
        before = step.item.before
        assert before is not None
        if self.choice == "overwrite" and not limitation(step.state):
            step.item.after, step.item.is_recreated = live, True
            self.decide(step, live)
        else:
            step.state.action = KEPT if self.choice == "keep" else CONFLICT
        step.conflicts = ["it was created again"]
