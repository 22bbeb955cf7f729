"""Tells the routine work of controllers from changes that somebody decided on.

Only known patterns are noise.  Having an owner is not enough: an operator that resizes its
StatefulSet, or a user who deletes a ReplicaSet's Pod, makes a change that matters.
"""

import re
from collections import deque
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta

from storectl.history.diff import Difference, Object
from storectl.history.writes import Write, maps
from storectl.kube import managed_fields
from storectl.kube.objects import dig
from storectl.kube.redaction import is_redacted

# A mirror watches each kind separately, so it can record an effect before its cause.
LOOKAHEAD, LOOKAHEAD_WRITES = timedelta(seconds=2), 100
SCALE_DOWN_TIME = timedelta(minutes=5)

ROUTINE_FIELDS = re.compile(
    r"""metadata\.finalizers | metadata\.deletion(Timestamp|GracePeriodSeconds)
    | metadata\.annotations\["(
        deployment\.kubernetes\.io/ | deprecated\.daemonset\.template\.generation
        | (pv|volume|volume\.beta)\.kubernetes\.io/ | autoscaling\.alpha\.kubernetes\.io/
        | control-plane\.alpha\.kubernetes\.io/leader | node\.alpha\.kubernetes\.io/ttl
        | cni\.projectcalico\.org/ | k8s\.v1\.cni\.cncf\.io/networks?-status
        | k8s\.ovn\.org/pod-networks)""",
    re.VERBOSE,
)
BINDINGS = {("Pod", "spec.nodeName"), ("PersistentVolumeClaim", "spec.volumeName")}
# By group and kind: the kind of the owner whose controller creates such objects.
CHILDREN = {("apps", "ReplicaSet"): "Deployment", ("batch", "Job"): "CronJob"}
MIRRORS_OWNER = {("discovery.k8s.io", "EndpointSlice"), ("apps", "ControllerRevision")}
IN_EVERY_NAMESPACE = {("ConfigMap", "kube-root-ca.crt"), ("ServiceAccount", "default")}


def managers(write: Write) -> list[str]:
    """Name the field managers of a write, as far as managedFields tells."""
    if write.after is None or write.begins_deletion:
        return []
    return managed_fields.writers(write.before, write.after)


def is_by_hand(write: Write) -> bool:
    return any(map(managed_fields.is_interactive, managers(write)))


def is_rewritten(write: Write) -> bool:
    """Tell whether a mirror has only stored the same version with other values of Secrets."""
    if not (write.before and write.after):
        return False
    old, new = (dig(state, "metadata", "resourceVersion") for state in (write.before, write.after))
    return old == new and is_redacted(write.before) != is_redacted(write.after)


def is_child(write: Write) -> bool:
    """Tell whether a controller creates and deletes such objects as a matter of course."""
    kind, owner = (write.identity.group, write.identity.kind), dig(write.owner, "kind")
    if kind == ("", "Pod"):
        return owner not in (None, "Node")  # a Node's Pods are defined by files
    return owner is not None and owner == CHILDREN.get(kind)


def is_derived(write: Write) -> bool:
    """Tell whether an object only reflects other objects."""
    kind, metadata = (write.identity.group, write.identity.kind), write.state.get("metadata")
    if kind == ("", "Endpoints"):
        names = [entry.get("manager") for entry in maps(dig(metadata, "managedFields"))]
        label = dig(metadata, "labels", "endpoints.kubernetes.io/managed-by")
        return bool(label) or "kube-controller-manager" in names
    if kind == ("networking.k8s.io", "IPAddress"):
        return bool(dig(metadata, "labels", "ipaddress.kubernetes.io/managed-by"))
    if kind == ("apiregistration.k8s.io", "APIService"):
        return bool(dig(metadata, "labels", "kube-aggregator.kubernetes.io/automanaged"))
    if kind == ("cilium.io", "CiliumEndpoint") or kind in MIRRORS_OWNER:
        return write.owner is not None
    return write.identity[2:] == ("ConfigMap", "kube-system", "cluster-autoscaler-status")


def lost_finalizers(write: Write) -> list[str]:
    """Return those that protected an object.  The Job controller removes its own at any time."""
    old, new = (dig(state, "metadata", "finalizers") for state in (write.before, write.after))
    kept = [*(new if isinstance(new, list) else ()), "batch.kubernetes.io/job-tracking"]
    return [str(name) for name in old if name not in kept] if isinstance(old, list) else []


def is_routine(write: Write, difference: Difference) -> bool:
    kind, path = write.identity.kind, difference.path
    if (kind, path) == ("ReplicaSet", "spec.replicas"):
        # The creator of a ReplicaSet loses the field when another client sets it.
        entries = maps(dig(write.after, "metadata", "managedFields"))
        specs = maps([dig(entry, "fieldsV1", "f:spec") for entry in entries])
        return is_child(write) and all("f:replicas" in s for s in specs if "f:selector" in s)
    if kind == "Job" and path.startswith("metadata.labels"):
        # The API server gives a Job without labels those of its template at the next write.
        labels = dig(write.after, "spec", "template", "metadata", "labels")
        was, now = (dig(state, "metadata", "labels") for state in (write.before, write.after))
        return not was and now == labels
    if kind in ("ReplicaSet", "Pod") and path.startswith("metadata.ownerReferences"):
        return True  # orphaned or adopted
    if path.startswith("metadata.finalizers") and not write.was_terminating:
        return not lost_finalizers(write)
    if (kind, path) in BINDINGS:
        return not dig(write.before, *path.split("."))
    return bool(ROUTINE_FIELDS.match(path))


def is_finished(kind: str, state: Object, owner: Object) -> bool:
    if kind == "ReplicaSet":
        return not dig(state, "spec", "replicas")
    if kind == "Job":
        conditions = maps(dig(state, "status", "conditions"))
        return any(each.get("type") in ("Complete", "Failed") for each in conditions)
    phase = dig(state, "status", "phase")
    return bool(phase == "Succeeded" or (phase == "Failed" and owner.get("kind") == "Job"))


def disruption(write: Write) -> str | None:
    """Return the reason of an eviction or preemption."""
    for condition in maps(dig(write.state, "status", "conditions")):
        if (condition.get("type"), condition.get("status")) == ("DisruptionTarget", "True"):
            return str(condition.get("reason"))
    return None


class Causes:
    """Remembers the changes of owners that make controllers delete their children."""

    def __init__(self) -> None:
        self.gone: set[tuple[str, str]] = set()  # origin, and a uid or the name of a namespace
        self.surplus: dict[str, tuple[int, datetime]] = {}  # by uid: Pods to delete, since when
        self.new_template: dict[str, datetime] = {}

    def watch(self, writes: Iterable[Write]) -> Iterator[Write]:
        """Yield each write after observing those that closely follow it."""
        waiting: deque[Write] = deque()
        for write in writes:
            while waiting and (
                len(waiting) > LOOKAHEAD_WRITES or write.at - waiting[0].at > LOOKAHEAD
            ):
                yield waiting.popleft()
            if write.identity.kind != "Pod":
                self.observe(write)
            waiting.append(write)
        yield from waiting

    def observe(self, write: Write) -> None:
        origin, _, kind, _, name = write.identity
        key = (origin, name if kind == "Namespace" else write.uid)
        if write.type == "DELETED" or write.begins_deletion:
            self.gone.add(key)
        elif write.type == "ADDED":
            self.gone.discard(key)
        else:
            old, new = dig(write.before, "spec"), dig(write.after, "spec")
            was, now = dig(old, "replicas"), dig(new, "replicas")
            if isinstance(was, int) and isinstance(now, int) and now < was:
                self.surplus[write.uid] = (self.count(write.uid, write.at) + was - now, write.at)
            if (
                kind in ("StatefulSet", "DaemonSet")
                and dig(old, "template") != dig(new, "template")
                and dig(new, "updateStrategy", "type") != "OnDelete"
            ):
                self.new_template[write.uid] = write.at

    def count(self, uid: str, at: datetime) -> int:
        count, since = self.surplus.get(uid, (0, at))
        return count if at - since < SCALE_DOWN_TIME else 0

    def explain_deletion(self, write: Write) -> bool:
        """Tell whether a child's deletion is routine.  Call it once for each deletion."""
        origin, _, kind, namespace, _ = write.identity
        owner = write.owner or {}
        uid = str(owner.get("uid"))
        if self.gone & {(origin, uid), (origin, namespace)}:
            return True
        if is_finished(kind, write.before or {}, owner):
            return True
        if kind != "Pod" or disruption(write):
            return False
        if count := self.count(uid, write.at):
            self.surplus[uid] = (count - 1, self.surplus[uid][1])
            return True
        try:
            created = datetime.fromisoformat(dig(write.state, "metadata", "creationTimestamp"))
            # The timestamp lacks fractions of a second, so a replacement can seem to be older.
            return created < self.new_template[uid].replace(microsecond=0)
        except (KeyError, TypeError, ValueError):
            return False

    def is_routine(self, write: Write, differences: list[Difference]) -> bool:
        """Tell whether a write, which has these differences outside the status, is noise."""
        if is_by_hand(write):
            return False
        if is_derived(write):
            return True
        if write.type == "ADDED":
            return is_child(write) or (write.identity[2::2] in IN_EVERY_NAMESPACE)
        if write.begins_deletion:
            return is_child(write) and self.explain_deletion(write)
        if write.type == "DELETED":
            origin, _, kind, namespace, name = write.identity
            is_default = (kind, name) in IN_EVERY_NAMESPACE and (origin, namespace) in self.gone
            return is_child(write) or is_default
        return all(is_routine(write, difference) for difference in differences)
