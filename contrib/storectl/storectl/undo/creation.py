"""Creates deleted objects through the API server, and checks that they stay.

Objects are created without owners, and linked to them afterwards.  So a claim or Secret is in
place before its controller could make an empty one, and no reference ever dangles.  An
annotation with the old uid lets a repeated run finish the links.
"""

import time
from collections.abc import Iterator
from copy import deepcopy
from itertools import groupby

from storectl.errors import CommandError, Exit
from storectl.kube.client import ApiError, Object
from storectl.manifest.kinds import DEFINITION
from storectl.output import wait_for, warn
from storectl.undo.api_plan import (
    CONFIGURATION,
    CUSTOM,
    EARLIER,
    REFERENCES,
    WORKLOADS,
    ApiPlan,
    is_customized,
    is_default_account,
    stage,
)
from storectl.undo.cluster import MERGE, WRITE, Cluster, in_parallel, is_terminating
from storectl.undo.rules import CLAIM, LEFT, is_builtin_owner
from storectl.undo.states import RESTORE, State, dig, entries

READY_SECONDS = 60  # for a CRD to be served, or a claim to be bound


class Creator(ApiPlan):
    def __init__(self, cluster: Cluster, plan: list[State]) -> None:
        super().__init__(cluster, plan)
        self.created: list[State] = []
        self.problems: list[str] = []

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
            if not live:
                raise
            if not is_default_account(state) or is_customized(live):
                raise CommandError("another client created it after the plan was made") from None
            manifest["metadata"]["resourceVersion"] = live["metadata"]["resourceVersion"]
            path = resource.path(state.namespace, state.name)
            result = self.client.call("PATCH", path, WRITE, manifest, content_type=MERGE)
        self.uids[state] = result["metadata"]["uid"]
        self.created.append(state)

    def wait_until_served(self, definition: State) -> None:
        group = definition.name.partition(".")[2]
        kind = dig(definition.object, "spec", "names", "kind")

        def obstacle() -> str | None:
            self.cluster.forget()
            return None if self.cluster.resource(group, "", kind) else f"{kind} is not served yet"

        if any(version.get("served") for version in entries(definition.object, "spec", "versions")):
            wait_for(obstacle, READY_SECONDS)

    def create_all(self) -> None:
        """Workloads do not start without their configuration: they might initialize it anew."""
        wanted = sorted((state for state in self.plan if state.action == RESTORE), key=stage)
        if self.plan[0].type == DEFINITION and self.plan[0].action == EARLIER:
            self.wait_until_served(self.plan[0])
        for number, states in groupby(wanted, stage):
            if self.problems and number in (CONFIGURATION, REFERENCES, WORKLOADS, CUSTOM):
                if not any(stage(state) >= WORKLOADS for state in self.created):
                    return
            for state in states:
                try:
                    self.create(state)
                except CommandError as error:
                    if error.code == Exit.UNAVAILABLE and not isinstance(error, ApiError):
                        raise
                    self.problems.append(f"could not create {state}: {error}")
                if state.type == DEFINITION and state in self.uids:
                    self.wait_until_served(state)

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
            version = live["metadata"]["resourceVersion"]
            patch = {"metadata": {"resourceVersion": version, "ownerReferences": present + missing}}
            try:
                path = resource.path(state.namespace, state.name)
                self.client.call("PATCH", path, WRITE, patch, content_type=MERGE)
                return
            except ApiError as error:
                if error.status != 409:
                    raise

    def link_all(self, *, warns: bool) -> None:
        def link(state: State) -> None:
            try:
                self.link(state, warns=warns)
            except ApiError as error:
                if warns:
                    self.problems.append(f"could not set the owners of {state}: {error}")

        in_parallel(link, [state for state in self.uids if state.owners])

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

    def verify(self, seconds: float) -> None:
        """Give the garbage collector and other controllers time to disagree."""
        self.link_all(warns=False)
        time.sleep(seconds if self.uids else 0)
        self.link_all(warns=True)  # again, for the owners that controllers have created meanwhile
        states = [state for state in self.plan if state in self.uids or self.is_awaited(state)]
        deadline = time.monotonic() + (READY_SECONDS if seconds else 0)
        while faults := list(filter(None, in_parallel(self.fault, states))):
            if time.monotonic() >= deadline or all(f.endswith("deleted again") for f in faults):
                self.problems += faults
                return
            time.sleep(1)
