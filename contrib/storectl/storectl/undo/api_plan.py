"""Compares a plan with the cluster, and has the API server validate it.  Nothing is written."""

from datetime import timedelta

from storectl.errors import CommandError
from storectl.kube.client import ApiError, Object
from storectl.kube.discovery import Resource
from storectl.kube.objects import dig
from storectl.kube.redaction import is_redacted
from storectl.manifest.kinds import DEFINITION
from storectl.output import warn
from storectl.undo import manifests
from storectl.undo.cluster import Cluster, in_parallel, is_terminating
from storectl.undo.exact import LOSSY
from storectl.undo.execution import Stage, stage
from storectl.undo.manifests import ANNOTATIONS, assign
from storectl.undo.rules import ACCOUNT, CLAIM, LEFT, SECRET, is_token
from storectl.undo.selection import NAMESPACE
from storectl.undo.states import EXISTS, PREVIOUS_UID, RESTORE, State, listing
from storectl.undo.volumes import Binding

CANNOT = "cannot: "
EARLIER = "skip: restored earlier"
ENCRYPTED = f"{CANNOT}it is encrypted"

DEFAULT_ACCOUNT_FIELDS = ("imagePullSecrets", "automountServiceAccountToken")


def limitation(state: State) -> str | None:
    """Tell why the history has no usable manifest of an object."""
    if state.is_unreadable and state.object["unreadable"] == LOSSY:
        return f"{CANNOT}{LOSSY}; restore it without --kubeconfig"
    if state.is_unreadable:
        return ENCRYPTED if state.encryption else f"{CANNOT}it is unreadable"
    if not is_token(state) and state.origin != "sql" and is_redacted(state.object):
        return f"{CANNOT}its values were not mirrored"
    return None


def is_customized(account: Object) -> bool:
    metadata = [dig(account, "metadata", name) for name in ("labels", "annotations")]
    return any(metadata) or any(account.get(name) is not None for name in DEFAULT_ACCOUNT_FIELDS)


def is_default_account(state: State) -> bool:
    """A controller creates it in every new namespace, but without the user's changes."""
    return (state.type, state.name) == (ACCOUNT, "default")


class ApiPlan:
    def __init__(self, cluster: Cluster, plan: list[State]) -> None:
        self.cluster = cluster
        self.client = cluster.client
        self.plan = plan
        self.bindings: dict[State, Binding] = {}
        self.uids: dict[State, str] = {}  # of what this run or an earlier one has created
        self.different: list[State] = []  # live namesakes with other content
        self.containers: set[tuple[tuple[str, str], str]] = set()
        self.emptied: list[State] = []  # claims that do not get their volume back
        self.namespaces: dict[str, Object | None] = {}

    def resource(self, state: State) -> Resource | None:
        return self.cluster.resource(state.group, state.version, state.kind)

    def live(self, state: State) -> Object | None:
        resource = self.resource(state)
        return self.client.get(resource.path(state.namespace, state.name)) if resource else None

    def is_pending(self, container: tuple[str, str], name: str | None) -> bool:
        """Tell whether the plan creates this namespace, or a definition in this group."""
        return (container, name) in self.containers

    def namespace_obstacle(self, name: str | None) -> str | None:
        if name is None or self.is_pending(NAMESPACE, name):
            return None
        if name not in self.namespaces:
            try:
                self.namespaces[name] = self.cluster.get("v1", "Namespace", None, name)
            except ApiError as error:
                if error.status != 403:
                    raise
                self.namespaces[name] = {}
        if self.namespaces[name] is None:
            return "its namespace does not exist"
        return "its namespace is terminating" if is_terminating(self.namespaces[name]) else None

    def compare(self, state: State, live: Object) -> str:
        """Return the action for an object whose name is taken."""
        volume = dig(state.object, "spec", "volumeName") if state.type == CLAIM else None
        if volume and volume != dig(live, "spec", "volumeName"):
            binding = Binding(self.cluster, state)
            if binding.is_hidden or not binding.obstacle():
                advice = "delete the new claim, and repeat the command"
                if state is self.plan[0]:  # or its last deletion would be that of the new claim
                    advice += f" with --at {(state.began_at - timedelta.resolution).isoformat()}"
                return f"{CANNOT}a new claim lacks the data of volume {volume}; {advice}"
        if not limitation(state) and manifests.differ(live, state.object):
            self.different.append(state)
        return EXISTS

    def decide(self, state: State) -> None:
        if is_default_account(state) and not is_customized(state.object):
            state.action = LEFT
            return
        try:
            live = self.live(state)
        except ApiError as error:
            state.action = f"{CANNOT}{error}"
            return
        if state.encryption and state.is_live:
            state.action = EXISTS  # the API server may not know the kind by this name
        elif is_terminating(live):
            state.action = f"{CANNOT}it is still terminating"
        elif live and state.uid and dig(live, *ANNOTATIONS, PREVIOUS_UID) == state.uid:
            state.action, self.uids[state] = EARLIER, live["metadata"]["uid"]
        elif live and (not is_default_account(state) or is_customized(live)):
            state.action = self.compare(state, live)
        elif reason := limitation(state):
            state.action = reason
        elif not (self.resource(state) or self.is_pending(DEFINITION, state.group)):
            state.action = f"{CANNOT}its kind is not served"
        elif reason := self.namespace_obstacle(state.namespace):
            state.action = f"{CANNOT}{reason}"
        elif state.type == CLAIM and dig(state.object, "spec", "volumeName"):
            self.bindings[state] = Binding(self.cluster, state)
            if self.bindings[state].is_hidden:
                state.action = f"{CANNOT}this user may not read its PersistentVolume"

    def complete_plan(self) -> None:
        """Compare the plan with the cluster.  Containers are first: the rest depends on them."""
        wanted = [state for state in self.plan if state.action == RESTORE]
        containers = [state for state in wanted if stage(state) is Stage.CONTAINERS]
        in_parallel(self.decide, containers)
        self.containers = {
            (state.type, state.name.partition(".")[2] or state.name)
            for state in containers
            if state.action == RESTORE
        }
        in_parallel(self.decide, [state for state in wanted if state not in containers])
        for state in wanted:
            resource = self.resource(state) if state.action == RESTORE else None
            if resource and resource.version != state.version:
                warn(f"{state} has the dropped version {state.version}; trying {resource.version}")
            if state.action == RESTORE and (binding := self.bindings.get(state)):
                if obstacle := binding.obstacle():
                    warn(f"{state} will not have its data: volume {binding.name} {obstacle}")
                    del self.bindings[state]
                    self.emptied.append(state)

    def check_prerequisites(self, *, partial: bool, has_hidden: bool) -> None:
        """A workload would initialize a claim, or an operator a Secret, that is missing."""
        stages = {stage(state) for state in self.plan if state.action.startswith(RESTORE)}
        if stages.isdisjoint((Stage.WORKLOADS, Stage.CUSTOM)):
            return
        if has_hidden and not partial:
            message = "workloads may need objects that this role cannot read; nothing was restored"
            raise CommandError(message, "Use a role that can, or accept the loss with --partial.")
        kinds = (CLAIM,) if partial else (CLAIM, SECRET)
        if missing := [s for s in self.plan if s.type in kinds and s.action.startswith(CANNOT)]:
            hint = "Correct what the plan says, or accept the loss with --exclude TYPE[/NAME]."
            if any(state.action == ENCRYPTED for state in missing):
                hint = "First run the command with --kind Secret and no --kubeconfig."
            message = f"workloads would start without {listing(missing)}; nothing was restored"
            raise CommandError(message, hint)

    def manifest(self, state: State, resource: Resource) -> Object:
        manifest = manifests.fresh(state.object) | {"apiVersion": resource.api_version}
        assign(manifest, (*ANNOTATIONS, PREVIOUS_UID), state.uid)
        assign(manifest, ("metadata", "managedFields"), self.cluster.writer.marked(manifest))
        if state.type == CLAIM and state not in self.bindings:
            assign(manifest, ("spec", "volumeName"), None)
        return manifest

    def try_out(self, state: State) -> None:
        """Until its namespace exists, an object can only be validated in another one."""
        resource = self.resource(state)
        if resource is None or self.is_pending(DEFINITION, state.group):
            state.action = f"{RESTORE} (not checked: needs its definition)"
            return
        manifest = self.manifest(state, resource)
        is_moved = self.is_pending(NAMESPACE, state.namespace)
        namespace = "default" if is_moved else state.namespace
        assign(manifest, ("metadata", "namespace"), namespace)
        try:
            self.cluster.write("POST", resource.path(namespace), manifest, dry_run=True)
        except ApiError as error:
            if error.status == 409:
                return  # the name is checked last
            if error.status >= 500:
                state.action = f"{RESTORE} (not checked: {error})"
            elif is_moved and error.status not in (400, 422):
                state.action = f"{RESTORE} (not checked: needs its namespace)"
            else:
                state.action = f"{CANNOT}{error}"

    def dry_run(self) -> None:
        in_parallel(self.try_out, [state for state in self.plan if state.action == RESTORE])
