"""Creates deleted objects through the API server, and checks that they stay.

Objects are created without owners, and linked to them afterwards.  So a claim or Secret is in
place before its controller could make an empty one, and no reference ever dangles.  An
annotation with the old uid lets a repeated run finish the links.
"""

import time
from collections.abc import Iterator
from copy import deepcopy
from functools import partial

from storectl.errors import CommandError
from storectl.kube.client import ApiError
from storectl.kube.objects import Object, dig, entries
from storectl.manifest.kinds import DEFINITION
from storectl.output import progress, wait_for, warn
from storectl.undo import execution
from storectl.undo.api_plan import EARLIER, ApiPlan, is_customized, is_default_account
from storectl.undo.cluster import Cluster, in_parallel, is_terminating
from storectl.undo.execution import Task, stage
from storectl.undo.ownership import MERGE, has_own_fields
from storectl.undo.rules import CLAIM, LEFT, is_builtin_owner
from storectl.undo.states import RESTORE, State, amount, listing

READY_SECONDS = 60  # for a CRD or a webhook to be served, or a claim to be bound


class Creator(ApiPlan):
    def __init__(self, cluster: Cluster, plan: list[State]) -> None:
        super().__init__(cluster, plan)
        self.problems: list[str] = []
        self.hints: list[str] = []

    def create(self, state: State) -> None:
        resource = self.resource(state)
        if resource is None:
            raise CommandError("its kind is not served")
        manifest, path = self.manifest(state, resource), resource.path(state.namespace)
        if binding := self.bindings.get(state):
            self.cluster.write("POST", path, deepcopy(manifest), dry_run=True)
            if obstacle := binding.reserve():
                raise CommandError(f"volume {binding.name} {obstacle}")
        try:
            result = self.cluster.write("POST", path, manifest, dry_run=False)
        except ApiError as error:
            live = self.live(state) if error.status == 409 else None
            if not live or is_terminating(live):
                raise
            if not is_default_account(state) or is_customized(live):
                raise CommandError("another client created it after the plan was made") from None
            manifest["metadata"]["resourceVersion"] = live["metadata"]["resourceVersion"]
            path = resource.path(state.namespace, state.name)
            manifest["metadata"]["managedFields"] = self.cluster.writer.marked(live)
            query = self.cluster.writer.query
            result = self.client.call("PATCH", path, query, manifest, content_type=MERGE)
        self.uids[state] = result["metadata"]["uid"]
        if state.type == DEFINITION:
            self.wait_until_served(state)

    def wait_until_served(self, definition: State) -> None:
        group = definition.name.partition(".")[2]
        kind = dig(definition.object, "spec", "names", "kind")

        def obstacle() -> str | None:
            self.cluster.forget()
            return None if self.cluster.resource(group, "", kind) else f"{kind} is not served yet"

        if any(version.get("served") for version in entries(definition.object, "spec", "versions")):
            wait_for(obstacle, READY_SECONDS)

    def tasks(self) -> list[Task]:
        wanted = [state for state in self.plan if state.action == RESTORE]
        return [Task(stage(s), "create", s, partial(self.create, s)) for s in wanted]

    def references(self, state: State, *, warns: bool) -> Iterator[Object]:
        for owner in state.owners:
            names = [str(owner.get(field)) for field in ("apiVersion", "kind", "name")]
            live = self.cluster.get(names[0], names[1], state.namespace, names[2])
            if live and not is_terminating(live):
                yield owner | {"apiVersion": live["apiVersion"], "uid": live["metadata"]["uid"]}
            elif warns:
                warn(f"{state} is left without its owner {names[1]}/{names[2]}, which is missing")

    def link(self, state: State, *, warns: bool) -> None:
        """Add the owners, unless a controller has adopted the object meanwhile."""
        resource = self.resource(state)
        while (
            resource and (live := self.live(state)) and live["metadata"]["uid"] == self.uids[state]
        ):
            present = entries(live, "metadata", "ownerReferences")
            is_controlled = any(owner.get("controller") for owner in present)
            missing = [
                owner
                for owner in self.references(state, warns=warns)
                if all(owner["uid"] != other["uid"] for other in present)
                and not (is_controlled and owner.get("controller"))
            ]
            if not missing:
                return
            writer, path = self.cluster.writer, resource.path(state.namespace, state.name)
            try:
                fields = {
                    "ownerReferences": present + missing,
                    "managedFields": writer.marked(live),
                }
                writer.set_metadata(path, live, **fields)
                return
            except ApiError as error:
                if error.status != 409:
                    raise

    def hand_back(self, state: State) -> None:
        resource, live = self.resource(state), self.live(state)
        if (
            resource
            and live
            and live["metadata"]["uid"] == self.uids[state]
            and has_own_fields(live)
        ):
            path = resource.path(state.namespace, state.name)
            self.cluster.writer.hand_back(path, state.object, None, live)

    def link_all(self, *, warns: bool) -> None:
        """Give the objects their owners and field managers."""

        def link(state: State) -> None:
            try:
                if state.owners:
                    self.link(state, warns=warns)
                self.hand_back(state)
            except ApiError as error:
                if warns:
                    self.problems.append(f"could not set the owners of {state}: {error}")

        in_parallel(link, list(self.uids))

    def is_awaited(self, state: State) -> bool:
        """Nothing says that an operator runs, so its objects are looked for, where names repeat."""
        controller = state.controller
        if state.action != LEFT or not controller or is_builtin_owner(controller):
            return False
        is_restored = any(owner.uid == controller["uid"] for owner in self.uids)
        return is_restored and not dig(state.object, "metadata", "generateName")

    def fault(self, state: State) -> str | None:
        live = self.live(state)
        if state not in self.uids:
            return None if live else f"{state} was not recreated by its controller"
        if not live or is_terminating(live) or live["metadata"]["uid"] != self.uids[state]:
            return f"{state} was deleted again"
        is_rebound = state.type == CLAIM and dig(live, "spec", "volumeName")
        if is_rebound and dig(live, "status", "phase") != "Bound":
            return f"{state} is not bound to volume {live['spec']['volumeName']}"
        return None

    def faults(self) -> list[str]:
        states = [state for state in self.plan if state in self.uids or self.is_awaited(state)]
        return list(filter(None, in_parallel(self.fault, states)))

    def verify(self, seconds: float) -> None:
        """Give the garbage collector and other controllers time to disagree."""
        self.link_all(warns=False)
        time.sleep(seconds)
        self.link_all(warns=True)  # again, for the owners that controllers have created meanwhile
        deadline = time.monotonic() + (READY_SECONDS if seconds else 0)
        reported = ""
        while faults := self.faults():
            if time.monotonic() >= deadline or all(f.endswith(" again") for f in faults):
                self.problems += faults
                return
            if faults[0] != reported:
                reported = faults[0]
                progress(f"waiting: {reported}")
            time.sleep(1)

    def execute(self, seconds: float) -> None:
        """Write the plan, and check that it stays.  What falls short is left in "problems"."""
        tasks = self.tasks()
        try:
            for state in self.plan:
                if state.type == DEFINITION and state.action == EARLIER:
                    self.wait_until_served(state)
            unfinished = execution.perform(tasks, READY_SECONDS)
            failed = [task for task in unfinished if task.error]
            self.problems += (f"could not {t.verb} {t.state}: {t.error}" for t in failed)
            if count := len(tasks) - len(unfinished):
                progress(f"Wrote {amount(count)}; checking for {seconds:g} s.")
            self.verify(seconds if count or self.uids else 0)
        except BaseException:
            progress("Stopped before the end; repeat the command.")
            raise
        if unfinished:
            progress(f"Not written: {listing(task.state for task in unfinished)}.")
            self.hints.append("Correct the cause and repeat the command, or use --exclude.")
        self.problems += (f"{s} came back without its data" for s in self.emptied if s in self.uids)
        if any("is not bound" in problem for problem in self.problems):
            self.hints.append("Binding can take a while. Repeat the command to check again.")
        if any("by its controller" in problem for problem in self.problems):
            self.hints.append("If that controller does not run, repeat with --include TYPE/NAME.")
