"""Undoes a change through the API server."""

from dataclasses import replace
from functools import partial

from storectl.errors import CommandError
from storectl.history.writes import Identity
from storectl.kube import helm
from storectl.kube.client import METADATA, ApiError
from storectl.kube.objects import Object, dig, entries, label
from storectl.manifest.kinds import DEFINITION
from storectl.undo import edits, inversion
from storectl.undo.api_plan import CANNOT, EARLIER, limitation
from storectl.undo.change_plan import (
    CONFLICT,
    DELETE,
    HAND_BACK,
    KEPT,
    REPLACE,
    REVERT,
    ChangePlan,
    Step,
    holds_data,
)
from storectl.undo.cluster import Cluster, in_parallel, is_terminating
from storectl.undo.creation import Creator
from storectl.undo.execution import Stage, Task, stage_of_edit, stage_of_removal
from storectl.undo.rules import CLAIM, FILTERED
from storectl.undo.states import RESTORE, State

INVALID = (400, 422)  # other refusals can end when earlier objects are written


class LaterOperations(CommandError):
    def __init__(self, release: helm.Release) -> None:
        hint = 'Undo those first, newest first. See "storectl history".'
        super().__init__(f"{release} has had later operations", hint)
        self.release = release


class ApiChange(Creator):
    def __init__(self, cluster: Cluster, change: ChangePlan) -> None:
        super().__init__(cluster, [])
        self.change = change
        self.written: dict[Step, tuple[Object, Object]] = {}  # before and after

    def place(self, step: Step) -> edits.ApiObject:
        before = None if step.state.action in (DELETE, REPLACE) else step.item.before
        overwrites = self.change.choice == "overwrite"
        return edits.ApiObject(self.cluster, before, step.item.after, overwrites=overwrites)

    def is_unused(self, state: State) -> bool:
        """Tell whether a CustomResourceDefinition has only objects that the change created."""
        if state.type != DEFINITION or helm.is_kept(state.object):
            return False
        kind = (state.name.partition(".")[2], str(dig(state.object, "spec", "names", "kind")))
        if not (resource := self.cluster.resource(kind[0], "", kind[1])):
            return False
        own = {
            step.state.uid
            for step in self.change.steps
            if step.state.type == kind and self.change.filters.pass_(step.state)
            if not step.item.before and self.change.choice != "keep"
        }
        try:
            query = {"limit": len(own) + 1}
            found = self.client.call("GET", resource.path(), query, accept=METADATA)
        except ApiError:
            return False
        is_whole = not dig(found, "metadata", "continue")
        return is_whole and own >= {dig(e, "metadata", "uid") for e in entries(found, "items")}

    def add_claims(self, step: Step, live: Object) -> None:
        """The history lacks the claims that an object has gained while its mirror was stopped."""
        state, dependents = step.state, step.item.dependents
        for claim in self.cluster.listed(*CLAIM, state.namespace):
            owners = [owner.get("uid") for owner in entries(claim, "metadata", "ownerReferences")]
            names = claim["metadata"]["namespace"], claim["metadata"]["name"]
            identity = Identity(state.origin, *CLAIM, *names)
            if live["metadata"]["uid"] in owners and identity not in dependents:
                dependents.append(identity)

    def decide_step(self, step: Step) -> None:
        try:
            live = self.live(step.state)
            if live and (step.item.is_recreated or not step.item.before):
                self.add_claims(step, live)
            step.is_autoscaled = bool(live and self.cluster.autoscaler_of(live))
            step.is_unused = not step.item.before and self.is_unused(step.state)
            self.change.decide(step, live)
        except ApiError as error:
            step.state.action = f"{CANNOT}{error}"

    def validate(self, step: Step) -> None:
        """An immutable object that the change has replaced is replaced again."""
        state, live = step.state, step.live
        assert live is not None
        try:
            self.place(step).write(live, dry_run=True)
        except edits.Changed:
            pass
        except ApiError as error:
            if error.status not in INVALID:
                return
            can_replace = step.item.is_recreated and not (
                holds_data(step.item, live) or step.conflicts
            )
            is_other = step.item.after and edits.has_changed(step.item.after, live)
            if state.action == REVERT and can_replace and not (is_other or limitation(state)):
                state.action = REPLACE
            else:
                state.action = f"{CANNOT}{error}"

    def make_plan(self, steps: list[Step]) -> None:
        in_parallel(self.decide_step, [step for step in steps if step.item.after])
        by_state = {step.state: step for step in self.change.with_action(RESTORE)}
        self.plan = list(by_state)
        self.complete_plan()
        for state in self.different:
            if live := self.live(state):
                self.change.decide_taken(by_state[state], live)
        in_parallel(self.validate, self.change.with_action(REVERT, DELETE))
        self.plan += [replace(s.state, action=RESTORE) for s in self.change.with_action(REPLACE)]
        self.check_releases()

    def newest_version(self, record: State) -> int:
        assert record.record is not None
        resource = self.cluster.resource("", "v1", record.kind)
        assert resource is not None
        query = {"labelSelector": f"owner=helm,name={record.record.release.name}"}
        found = self.client.call("GET", resource.path(record.namespace), query, accept=METADATA)
        versions = (label(each, "version") for each in entries(found, "items"))
        return max((int(version) for version in versions if version.isdecimal()), default=0)

    def check_releases(self) -> None:
        """A later revision would claim what the undo takes away, whatever the conflicts are."""
        steps = [step for step in self.change.steps if step.state.record]
        records = {s.state.record: s.state for s in steps if s.state.record}
        newest = {record.release: record for record in sorted(records)}
        for release, record in newest.items():
            own = [s.state for s in steps if s.state.record and s.state.record.release == release]
            if all(state.action == FILTERED for state in own):
                continue
            is_changed = any(s.conflicts for s in steps if s.state in own)
            if is_changed or self.newest_version(records[record]) > record.version:
                raise LaterOperations(release)

    def explain(self, author: str) -> None:
        steps = self.change.with_action(RESTORE, REVERT, DELETE, REPLACE)
        edits.warn_of_controllers([s.state.object for s in steps if not s.state.record], author)
        for step in self.change.steps:
            before, after, live = step.item.before, step.item.after, step.live
            if not (before and after and live) or step.state.action in (CONFLICT, KEPT):
                continue
            counts = [dig(each, *inversion.REPLICAS) for each in (before, after, live)]
            if counts[1] not in (counts[0], counts[2]):
                edits.warn_of_autoscaler(self.cluster, step.state, before, live)
            edits.warn_of_owner(step.state, live)

    def perform(self, step: Step) -> None:
        place, gone = self.place(step), CommandError("it was deleted after the plan was made")
        try:
            self.written[step] = edits.write(place, step.live, lambda: gone)
        except CommandError as error:
            if error is not gone or place.before:
                raise

    def tasks(self) -> list[Task]:
        tasks = super().tasks()
        for step in self.change.with_action(REVERT, HAND_BACK, DELETE, REPLACE):
            state, run = step.state, partial(self.perform, step)
            if state.action in (REVERT, HAND_BACK):
                tasks.append(Task(stage_of_edit(state), "revert", state, run))
            else:
                when = Stage.OBSTACLES if state.action == REPLACE else stage_of_removal(state)
                tasks.append(Task(when, "delete", state, run))
        # Custom resources go before their operator, and that before its configuration.
        removals = [task for task in tasks if task.stage is Stage.REMOVALS]
        removals.sort(key=lambda task: -stage_of_edit(task.state))
        return [task for task in tasks if task.stage is not Stage.REMOVALS] + removals

    def fault_of_step(self, step: Step) -> str | None:
        now, (before, written) = self.live(step.state), self.written[step]
        if step.state.action != DELETE:
            is_back = not edits.has_stayed(before, written, now)
            return f"{step.state} was changed or deleted again" if is_back else None
        if is_terminating(now):
            finalizers = ", ".join(dig(now, "metadata", "finalizers") or ["its controller"])
            return f"{step.state} is still terminating, and waits for {finalizers}"
        return f"{step.state} was created again" if now else None

    def faults(self) -> list[str]:
        steps = [step for step in self.written if step.state.action != REPLACE]
        return [*super().faults(), *filter(None, in_parallel(self.fault_of_step, steps))]

    @property
    def has_work(self) -> bool:
        return bool(self.tasks() or self.change.with_action(EARLIER))
