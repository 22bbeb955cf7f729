"""The order in which an undo writes, and what it does when the API server refuses an object.

No order suits every cluster: a webhook, a quota or a policy can make any object depend on any
other.  So refused objects are tried again for as long as others succeed.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass
from enum import IntEnum, auto

from storectl.errors import CommandError, Exit
from storectl.kube.client import ApiError
from storectl.manifest.kinds import BUILTIN, DEFINITION
from storectl.output import progress
from storectl.undo.rules import is_token
from storectl.undo.selection import NAMESPACE
from storectl.undo.states import RBAC, State

RETRY_SECONDS = 1
ADMISSION_GROUPS = ("admissionregistration.k8s.io", "apiregistration.k8s.io")


class Stage(IntEnum):
    OBSTACLES = auto()  # what would refuse the rest, or holds its ports and host names
    CONTAINERS = auto()
    CONFIGURATION = auto()
    REFERENCES = auto()
    WORKLOADS = auto()
    CUSTOM = auto()  # after the workloads, which may serve their webhooks
    # From here on, everything before must have succeeded.
    LIMITS = auto()  # a new quota or webhook refuses everything at first
    REMOVALS = auto()  # these objects may be what replaced the restored ones
    RECORDS = auto()  # of Helm, which must not claim more than is true


def stage(state: State) -> Stage:
    """Return when an object is created."""
    if state.type in (NAMESPACE, DEFINITION):
        return Stage.CONTAINERS
    if state.record:
        return Stage.RECORDS
    if state.kind == "ResourceQuota" or state.group in ADMISSION_GROUPS:
        return Stage.LIMITS
    if state.group not in BUILTIN:
        return Stage.CUSTOM
    is_pod = state.kind in ("Pod", "ReplicationController")
    if is_pod or state.group in ("apps", "batch", "autoscaling"):
        return Stage.WORKLOADS
    is_binding = state.group == RBAC and state.kind.endswith("Binding")
    if is_binding or is_token(state) or state.kind == "LimitRange":
        return Stage.REFERENCES
    return Stage.CONFIGURATION


def stage_of_edit(state: State) -> Stage:
    return Stage.OBSTACLES if stage(state) is Stage.LIMITS else stage(state)


def stage_of_removal(state: State) -> Stage:
    if stage(state) is Stage.LIMITS or state.kind in ("Service", "Ingress"):
        return Stage.OBSTACLES
    return Stage.RECORDS if state.record else Stage.REMOVALS


@dataclass(eq=False)
class Task:
    stage: Stage
    verb: str
    state: State
    run: Callable[[], object]
    error: CommandError | None = None

    @property
    def is_transient(self) -> bool:
        """A webhook that is not served yet gives 500, and an object that is being deleted 409."""
        return isinstance(self.error, ApiError) and self.error.status in (409, 500, 503, 504)

    def must_wait(self, unfinished: list["Task"]) -> bool:
        """A workload or an operator might initialize a claim or a Secret that is missing."""
        earlier = [task for task in unfinished if task.stage < self.stage]
        if self.stage >= Stage.LIMITS:
            return bool(earlier)
        if any(task.state.type == NAMESPACE for task in earlier):
            return True
        needed = [task for task in earlier if task.stage < Stage.WORKLOADS]
        if self.stage < Stage.WORKLOADS or not needed:
            return False
        # These only wait for what they lack, and may serve the webhook that has refused it.
        can_serve = self.state.type in (("apps", "Deployment"), ("apps", "DaemonSet"))
        return not (can_serve and all(task.is_transient for task in needed))

    def attempt(self) -> bool:
        try:
            self.run()
        except CommandError as error:
            if error.code == Exit.UNAVAILABLE and not isinstance(error, ApiError):
                raise
            self.error = error
            return False
        return True


def perform(tasks: list[Task], patience: float) -> list[Task]:
    """Return the tasks that failed, and those that were not tried because of them."""
    pending = sorted(tasks, key=lambda task: task.stage)
    deadline, idle_passes = time.monotonic() + patience, 0
    while True:
        unfinished: list[Task] = []
        for task in pending:
            if task.must_wait(unfinished) or not task.attempt():
                unfinished.append(task)
        idle_passes = idle_passes + 1 if len(unfinished) == len(pending) else 0
        pending, waiting = unfinished, [task for task in unfinished if task.is_transient]
        if not pending or (idle_passes > 1 and not (waiting and time.monotonic() < deadline)):
            return pending
        if idle_passes == 2:
            progress(f"waiting to {waiting[0].verb} {waiting[0].state}: {waiting[0].error}")
        if idle_passes:
            time.sleep(RETRY_SECONDS)
