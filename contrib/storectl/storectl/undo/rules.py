"""Decides which of the selected objects to leave out, however the rest is written.

Nothing records why an RBAC object was deleted, so one that went before its namespace counts as
revoked, even if the same "kubectl delete -f" removed both.  "helm uninstall" does leave a record.
"""

from dataclasses import dataclass
from datetime import datetime, timedelta

from storectl.errors import CommandError, Exit
from storectl.history.changes import DISORDER
from storectl.history.subject import Target
from storectl.kube import helm
from storectl.kube.objects import dig, entries
from storectl.manifest.kinds import BUILTIN, DEFINITION, Catalog
from storectl.output import warn
from storectl.undo.selection import NAMESPACE, Selection
from storectl.undo.states import EXISTS, RBAC, RESTORE, State, listing

FILTERED = "skip: filtered out"
FINISHED = "skip: finished"
REVOKED = "skip: revoked separately"
UNCERTAIN = "skip: deleted during a gap of the mirror"
DELETED_AGAIN = "skip: deleted again later"
OWNER_SKIPPED = "skip: its owner is not restored"
LEFT = "leave to its controller"
ON_REQUEST = {
    FINISHED: "what has finished, and would run again",
    REVOKED: "access that was revoked separately",
    UNCERTAIN: "what may have finished or been revoked during a gap of the mirror",
    DELETED_AGAIN: "what came back, and was deleted again",
}

JOB = ("batch", "Job")
CLAIM = ("", "PersistentVolumeClaim")
SECRET = ("", "Secret")
ACCOUNT = ("", "ServiceAccount")
TOKEN_TYPE = "kubernetes.io/service-account-token"
CREDENTIAL_TYPES = (TOKEN_TYPE, "bootstrap.kubernetes.io/token")
# The namespace controller waits 5 s before it deletes anything.
NAMESPACE_DELAY = timedelta(seconds=2)
# In the status of custom resources that run once, such as those of Tekton, Velero and Argo.
COMPLETION_FIELDS = ("completionTime", "completionTimestamp", "finishedAt")
JOB_ENDS = ("Complete", "Failed", "SuccessCriteriaMet", "FailureTarget")


@dataclass
class Pattern:
    """TYPE or TYPE/NAME."""

    text: str
    target: Target

    def matches(self, state: State) -> bool:
        target = self.target
        is_type = state.group == target.kind.group and state.kind in target.stored_kinds
        return is_type and target.name in ("", state.name)


@dataclass(kw_only=True)
class FilterOptions:
    kind: list[str]
    include: list[str]
    exclude: list[str]
    selector: str | None


class Filters:
    def __init__(self, catalog: Catalog, options: FilterOptions) -> None:
        def parse(values: list[str]) -> list[Pattern]:
            texts = [text for value in values for text in value.split(",")]
            if not all(all(text.split("/", 1)) for text in texts):
                raise CommandError("a type or name must not be empty", code=Exit.USAGE)
            pairs = [(text, *text.partition("/")[::2]) for text in texts]
            return [Pattern(t, Target(catalog.resolve(kind), "", name)) for t, kind, name in pairs]

        if options.selector is not None and not options.selector.strip():
            raise CommandError("a selector must not be empty", code=Exit.USAGE)
        self.kinds, self.included = parse(options.kind), parse(options.include)
        self.excluded = parse(options.exclude)

    @property
    def named(self) -> list[str]:
        return [f"{p.target.kind.name}/{p.target.name}".rstrip("/") for p in self.included]

    def check(self, states: list[State], title: str = "deleted objects") -> None:
        """A mistyped name must not restore what was to be excluded."""
        for pattern in self.included + self.excluded:
            if pattern.target.name and not any(map(pattern.matches, states)):
                raise CommandError(f'"{pattern.text}" is not among the {title}')

    def pass_(self, state: State) -> bool:
        if any(pattern.matches(state) for pattern in self.excluded):
            return False
        is_kind = not self.kinds or any(pattern.matches(state) for pattern in self.kinds)
        return state.is_named or (is_kind and state.is_selected)


def is_finished(state: State) -> bool:
    """A Job or Pod would run again.  Only its last status tells, whichever state is restored."""
    if state.type == ("", "Pod") and not state.owners:
        status = state.final_status if state.began == state.deleted else state.object.get("status")
        return dig(status, "phase") in ("Succeeded", "Failed")
    conditions = entries(state.final_status, "conditions") if state.type == JOB else []
    return any(c.get("type") in JOB_ENDS and c.get("status") == "True" for c in conditions)


def has_completed(state: State) -> bool:
    """A custom resource would run again too, once it has lost its status."""
    status = state.final_status if state.group not in BUILTIN else None
    conditions = [(c.get("type"), c.get("status")) for c in entries(status, "conditions")]
    return ("Complete", "True") in conditions or any(dig(status, f) for f in COMPLETION_FIELDS)


def is_token(state: State) -> bool:
    return state.type == SECRET and state.object.get("type") == TOKEN_TYPE


def is_builtin_owner(reference: dict[str, object]) -> bool:
    return str(reference.get("apiVersion", "")).rpartition("/")[0] in BUILTIN


class Rules:
    def __init__(self, selection: Selection, *, as_new: bool) -> None:
        self.root = selection.root
        self.gaps = selection.gaps
        self.is_chosen = selection.is_chosen
        self.uninstalls: dict[helm.Release, datetime] = {}  # when each one began
        for state in selection.states:
            if state.record and state.began < state.deleted:
                self.uninstalls[state.record.release] = state.began_at
        self.as_new = as_new
        self.by_uid = {state.uid: state for state in selection.states if state.uid}
        self.decided: set[State] = set()
        self.selecting_services = {
            (state.namespace, state.name)
            for state in selection.states
            if state.type == ("", "Service") and dig(state.object, "spec", "selector")
        }

    def owners(self, state: State) -> list[State]:
        return [self.by_uid[owner["uid"]] for owner in state.owners if owner["uid"] in self.by_uid]

    def is_early(self, state: State) -> bool:
        """Tell whether the object was deleted neither with the target nor with an owner."""
        causes = [*filter(None, [self.root]), *self.owners(state)]
        return not any(cause.began <= state.began for cause in causes)

    def gives_access(self, state: State) -> bool:
        is_credential = state.type == SECRET and state.object.get("type") in CREDENTIAL_TYPES
        # With its old uid, a ServiceAccount's tokens would be valid again.
        return state.group == RBAC or is_credential or (state.type == ACCOUNT and not self.as_new)

    def is_revoked(self, state: State) -> bool:
        """An API mirror can record close changes of different kinds in the wrong order."""
        release = helm.release_of(state.object)
        began = self.uninstalls.get(release) if release else None
        if self.is_chosen or (began and state.began_at >= began - DISORDER):
            return False
        root = self.root if state.is_mirrored and not state.owners else None
        if root and root.type == NAMESPACE and state.began_at < root.began_at + NAMESPACE_DELAY:
            return True
        return self.is_early(state)

    def is_uncertain(self, state: State) -> bool:
        """A gap can hide that a Job has finished, or that access was revoked."""
        is_risky = state.type in (JOB, ("", "Pod")) or self.gives_access(state)
        return is_risky and any(map(state.is_in, self.gaps))

    def is_generated(self, state: State) -> bool:
        """Tell whether a controller will create the object again, or one in its place."""
        if controller := state.controller:
            # No controller could bring back a claim's data or a generated password.
            return state.type not in (CLAIM, SECRET) or controller.get("kind") == "Pod"
        if state.type == ("", "Endpoints"):
            manager = dig(state.object, "metadata", "labels", "endpoints.kubernetes.io/managed-by")
            return bool(manager) or (state.namespace, state.name) in self.selecting_services
        if (state.type, state.name) == (("", "ConfigMap"), "kube-root-ca.crt"):
            return True
        if state.type == ("coordination.k8s.io", "Lease"):
            return True
        pods = [owner.get("kind") == "Pod" for owner in state.owners]
        return any(pods) and all(pods) and all(o.action == LEFT for o in self.owners(state))

    def action(self, state: State) -> str:
        if state.is_leased:
            return "skip: had an etcd lease"
        if not state.object:
            return "skip: terminating throughout the history"
        if state.is_named:
            return RESTORE
        if is_finished(state) or (self.as_new and has_completed(state)):
            return FINISHED
        owners = self.owners(state)
        skipped = [owner.action in (*ON_REQUEST, OWNER_SKIPPED) for owner in owners]
        if owners and all(skipped) and len(owners) == len(state.owners) and state.type != CLAIM:
            return OWNER_SKIPPED
        if self.as_new and self.is_generated(state):
            return LEFT
        if self.is_uncertain(state):
            return UNCERTAIN
        if (
            self.as_new
            and state.is_deleted_again
            and not (self.root and self.root.is_deleted_again)
        ):
            return DELETED_AGAIN
        return REVOKED if self.gives_access(state) and self.is_revoked(state) else RESTORE

    def decide(self, state: State) -> None:
        """Owners come first.  In a cycle, the first one counts as restored meanwhile."""
        pending = [state]
        self.decided.add(state)
        while pending:
            owner = next((o for o in self.owners(pending[-1]) if o not in self.decided), None)
            if owner:
                self.decided.add(owner)
                pending.append(owner)
            else:
                last = pending.pop()
                last.action = self.action(last)

    def is_churn(self, state: State, moment: int) -> bool:
        """A controller had replaced this object before the accident."""
        is_replaceable = bool(state.controller) and state.type not in (CLAIM, SECRET)
        return is_replaceable and state.began <= moment and self.is_early(state)


def apply(selection: Selection, filters: Filters, *, as_new: bool) -> list[State]:
    """Set each state's action, and return the plan.  Whether an object exists is not decided."""
    rules = Rules(selection, as_new=as_new)
    filters.check(selection.states)
    plan = []
    for state in selection.states:
        state.is_named |= any(pattern.matches(state) for pattern in filters.included)
        is_event = as_new and state.kind == "Event" and state.group in BUILTIN
        if state.is_named or not (is_event or rules.is_churn(state, selection.moment)):
            plan.append(state)
    for state in plan:
        if state not in rules.decided:
            rules.decide(state)
    # The contents need their container, but another target is subject to the filters.
    root = selection.root
    if root and len(plan) > 1 and root.type not in (NAMESPACE, DEFINITION):
        root.is_named = any(pattern.matches(root) for pattern in filters.included)
    for state in plan:
        if not filters.pass_(state):
            state.action = FILTERED
    return plan


def skip_live(plan: list[State]) -> None:
    for state in plan:
        if state.is_live and state.action != FILTERED:
            state.action = EXISTS


def explain(selection: Selection, plan: list[State]) -> None:
    """Point out the decisions that the user may want to override."""
    restored = [state for state in plan if state.action == RESTORE]
    hint = "to restore one anyway, add --include TYPE/NAME"
    for action, description in ON_REQUEST.items():
        if states := [state for state in plan if state.action == action]:
            warn(f"leaving out {description}: {listing(states)}; {hint}")
    if states := [state for state in restored if state.began <= selection.moment]:
        hint = "to leave them out, use --exclude or --at"
        warn(f"including what was deleted shortly before: {listing(states)}; {hint}")
    if states := [state for state in restored if state.type == JOB]:
        warn(f"these Jobs will start their Pods again: {listing(states)}")
