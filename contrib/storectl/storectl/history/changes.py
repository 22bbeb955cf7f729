"""Groups writes into changes: what one Helm operation or one field manager's action did.

Kubernetes records neither requests nor who deleted an object, so the groups are inferred, by the
first of these rules that applies:

1. A deletion belongs to that of its owner, its namespace or its CustomResourceDefinition.
2. The writes of one run of storectl have its mark.
3. A Helm operation has the writes of its records, and those of the release's objects meanwhile.
4. A creation belongs to the recent deletion of the same object.
5. One manager's writes belong together until it pauses, or writes an object for the second time.
   It may pause longer between a CustomResourceDefinition and a custom resource that it patches.
   A write without a manager joins one that is applying its object.  Otherwise such writes form
   chains too, if their objects share a namespace or a manager.

A change's ID is the position of its first write in the history.
"""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from storectl.history import diff, noise
from storectl.history.writes import Identity, Position, Write
from storectl.kube import gitops, helm, managed_fields
from storectl.kube.objects import Object, dig, entries, text_at
from storectl.manifest.kinds import BUILTIN, DEFINITION

PAUSE = timedelta(seconds=2)
RECREATION_TIME = timedelta(minutes=1)
# A mirror watches each kind separately, so it can record close writes in the wrong order.
DISORDER = timedelta(seconds=1)
# A change of a CustomResourceDefinition ends the watches of its kind, which then arrives late.
# The API server must also rebuild its OpenAPI schema, which kubectl reads to compute a patch.
DELAY = timedelta(seconds=15)
MAX_DURATION = timedelta(hours=1)

CONTROL_PLANE = {"k3s", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet"}


@dataclass(eq=False)
class Fact:
    """What the grouping needs of a write.  The objects themselves are not kept."""

    at: datetime
    position: Position
    identity: Identity
    creates: bool
    deletes: bool
    manager: str  # empty if it is not known
    mark: str  # of a run of storectl
    application: str | None
    release: helm.Release | None
    record: helm.Record | None
    status: str  # of a record
    is_hook: bool
    users: list[str]  # the managers of the object
    appliers: list[str]  # those of them that would prune it
    provides: list[object]  # what a deletion takes away
    needs: list[object]


def without_conditions(node: Object) -> Object:
    """The control plane shows a Node's conditions as taints, and removes them without a trace."""
    taints = entries(node, "spec", "taints")
    own = [each for each in taints if not text_at(each, "key").startswith("node.kubernetes.io/")]
    return (
        node | {"spec": node["spec"] | {"taints": own}}
        if isinstance(node.get("spec"), dict)
        else node
    )


def is_routine(write: Write, managers: list[str]) -> bool:
    if write.is_status or write.was_terminating or noise.is_rewritten(write):
        return True
    if write.identity.origin == "sql":
        return False
    if noise.is_derived(write) or noise.is_child(write) or text_at(write.owner, "kind") == "Pod":
        return True
    if managers and CONTROL_PLANE.issuperset(managers):
        return True
    if write.begins_deletion or not (write.before and write.after) or "unreadable" in write.after:
        return False
    old, new = (diff.comparable(state | {"status": None}) for state in (write.before, write.after))
    if write.identity.kind == "Node":
        old, new = map(without_conditions, (old, new))
    is_routine = all(noise.is_routine(write, each) for each in diff.compare(old, new))
    return is_routine and not noise.is_by_hand(write)


def fact_of(write: Write) -> Fact | None:
    """Return None for a write that nobody decided on."""
    managers = noise.managers(write)
    marked = managed_fields.mark_of(write.state)
    if marked and not (write.begins_deletion or marked[0] in managers):
        marked = None
    if write.is_status or (not marked and is_routine(write, managers)):
        return None
    if not managers and managed_fields.scaler_of(write.after) == "":
        was, now = (dig(state, "spec", "replicas") for state in (write.before, write.after))
        managers = ["the scale subresource"] * (was != now)
    origin, group, kind, namespace, name = write.identity
    provides: list[object] = [write.uid]
    if (group, kind) == ("", "Namespace"):
        provides.append(("namespace", name))
    if (group, kind) == DEFINITION:
        provides.append((name.partition(".")[2], text_at(write.state, "spec", "names", "kind")))
    owners = [text_at(e, "uid") for e in entries(write.state, "metadata", "ownerReferences")]
    users = [m for m in managed_fields.managers_of(write.state) if m.name not in CONTROL_PLANE]
    appliers = [
        m.name
        for m in users
        if m.operation == "Apply" or m.name.endswith("-apply") or helm.is_manager(m.name)
    ]
    return Fact(
        *(write.at, write.position, write.identity, write.type == "ADDED", write.begins_deletion),
        manager=marked[0] if marked else ", ".join(managers),
        mark=marked[1] if marked else "",
        application=gitops.application_of(write.state),
        release=helm.release_of(write.after) or helm.release_of(write.before),
        record=helm.record_of(group, kind, namespace, name),
        status=helm.status_of(write.state),
        is_hook=helm.is_hook(write.state),
        users=[m.name for m in users if not m.subresource],
        appliers=appliers,
        provides=[(origin, each) for each in provides],
        needs=[(origin, each) for each in (*owners, ("namespace", namespace), (group, kind))],
    )


@dataclass(eq=False)
class Change:
    facts: list[Fact] = field(default_factory=list)
    objects: set[Identity] = field(default_factory=set)
    manager: str = ""
    record: helm.Record | None = None  # the revision that a Helm operation makes or uninstalls
    is_unfinished: bool = False  # that operation has not ended
    defined_at: datetime | None = None  # of its last write of a CustomResourceDefinition

    @property
    def id(self) -> str:
        return format_id(self.facts[0].position)

    def add(self, fact: Fact) -> None:
        self.facts.append(fact)
        self.objects.add(fact.identity)
        self.manager = self.manager or fact.manager
        if fact.identity[1:3] == DEFINITION and not fact.deletes:
            self.defined_at = fact.at

    def continues(self, fact: Fact) -> bool:
        end = self.facts[-1].at + PAUSE
        patches = not (fact.creates or fact.deletes)
        if self.defined_at and patches and fact.identity.group not in BUILTIN:
            end = max(end, self.defined_at + DELAY)
        return fact.at <= end and fact.identity not in self.objects


def format_id(position: Position) -> str:
    return f"{position.revision}.{position.ordinal}".removesuffix(".0")


def find_causes(facts: list[Fact]) -> dict[Fact, Fact]:
    """Rule 1.  A dependent that precedes its owner is resolved when the owner appears."""
    causes: dict[Fact, Fact] = {}
    gone: dict[object, Fact] = {}
    recent: dict[object, list[Fact]] = defaultdict(list)  # deletions, by the uids of their owners
    for fact in facts:
        if fact.creates:
            for each in fact.provides:
                gone.pop(each, None)
        if not fact.deletes:
            continue
        cause = next((gone[each] for each in fact.needs if each in gone), None)
        if cause and not fact.mark and fact.at - cause.at < MAX_DURATION:
            causes[fact] = cause
        else:
            for dependent in recent.pop(fact.provides[0], ()):
                if fact.at - dependent.at <= DISORDER:
                    causes.setdefault(dependent, fact)
            for owner in () if fact.mark else fact.needs[:-2]:
                recent[owner].append(fact)
        gone |= dict.fromkeys(fact.provides, fact)
    return causes


class Operation:
    """Helm writes a record, then the objects, and then the records' statuses."""

    def __init__(self, first: Fact) -> None:
        self.change = Change()
        self.start = self.end = first.at
        self.uninstalls = False

    def begins(self, fact: Fact) -> bool:
        is_uninstall = fact.status == helm.UNINSTALLING and not (fact.deletes or self.uninstalls)
        return fact.creates or is_uninstall

    def accepts(self, fact: Fact) -> bool:
        change = self.change
        if change.record and self.begins(fact):
            return False
        if change.is_unfinished:
            return fact.at - self.start < MAX_DURATION
        # With --history-max, the next operation starts by deleting old records.
        is_pruning = fact.deletes and change.record is not None and not self.uninstalls
        return fact.at - self.end <= PAUSE and not is_pruning

    def add(self, fact: Fact) -> None:
        change = self.change
        if self.begins(fact):
            change.record, self.uninstalls = fact.record, not fact.creates
        if fact.record == change.record:
            change.is_unfinished = helm.is_unfinished(fact.status) and not fact.deletes
        change.add(fact)
        self.end = fact.at

    def distance(self, fact: Fact) -> timedelta:
        end = self.start + MAX_DURATION if self.change.is_unfinished else self.end
        return max(self.start - fact.at, fact.at - end, timedelta())


class Grouping:
    def __init__(self) -> None:
        self.changes: dict[Fact, Change] = {}
        self.operations: dict[tuple[str, helm.Release], list[Operation]] = defaultdict(list)
        self.chains: dict[object, Change] = {}  # the last change of each actor
        self.deletions: dict[Identity, Fact] = {}  # that a creation may join

    def add_record(self, fact: Fact, release: helm.Release) -> None:
        operations = self.operations[fact.identity.origin, release]
        if not (operations and operations[-1].accepts(fact)):
            operations.append(Operation(fact))
        operations[-1].add(fact)
        self.changes[fact] = operations[-1].change

    def operation_of(self, fact: Fact) -> Change | None:
        """A hook does not name its release, and Flux can keep the records in another namespace."""
        origin, release = fact.identity.origin, fact.release
        is_of_helm = helm.is_manager(fact.manager)
        if not (release or fact.is_hook):
            return None
        candidates = self.operations.get((origin, release)) if release else None
        candidates = candidates or [
            operation
            for (place, other), operations in self.operations.items()
            if place == origin
            if (other.name == release.name if release else other.namespace == fact.identity[3])
            for operation in operations
        ]
        closest = min(reversed(candidates), key=lambda each: each.distance(fact), default=None)
        if closest is None or closest.distance(fact) > (DELAY if is_of_helm else DISORDER):
            return None
        is_own = fact.manager in ("", closest.change.manager) or is_of_helm
        return closest.change if is_own else None

    def actors(self, fact: Fact, manager: str) -> list[object]:
        origin, _, kind, namespace, name = fact.identity
        if origin == "sql":
            return [fact.position.revision]  # one transaction
        if manager:
            release = fact.release if helm.is_manager(manager) else None
            return [(origin, manager, fact.application or release)]
        place = name if kind == "Namespace" else namespace
        return [(origin, "", "in", place), *((origin, "", "of", user) for user in fact.users)]

    def chain_of(self, fact: Fact) -> Change:
        actors = self.actors(fact, fact.manager)
        appliers = [] if fact.manager else fact.appliers
        pruners = [actor for name in appliers for actor in self.actors(fact, name)]
        chains = filter(None, map(self.chains.get, pruners + actors))
        change = next((each for each in chains if each.continues(fact)), None)
        deletion = self.deletions.pop(fact.identity, None)
        if deletion and fact.creates and fact.at - deletion.at <= RECREATION_TIME:
            change = self.merge(self.changes[deletion], change)
        change = change or Change()
        self.chains |= dict.fromkeys(actors, change)
        if fact.deletes:
            self.deletions[fact.identity] = fact
        return change

    def merge(self, kept: Change, other: Change | None) -> Change:
        if other and other is not kept:
            for fact in other.facts:
                kept.add(fact)
                self.changes[fact] = kept
            self.chains = {k: kept if v is other else v for k, v in self.chains.items()}
        return kept

    def add(self, fact: Fact) -> None:
        if fact.mark:
            change = self.chains.setdefault(fact.mark, Change())
        else:
            change = self.operation_of(fact) or self.chain_of(fact)
        change.add(fact)
        self.changes[fact] = change


def group(writes: Iterable[Write]) -> dict[Position, Change]:
    """Return the change of each write that has one."""
    facts = list(filter(None, map(fact_of, writes)))
    causes, grouping = find_causes(facts), Grouping()
    own = [fact for fact in facts if fact not in causes]
    for fact in own:
        if fact.record and not fact.mark:
            grouping.add_record(fact, fact.record.release)
    for fact in own:
        if fact not in grouping.changes:
            grouping.add(fact)
    for fact, cause in causes.items():
        while cause in causes:
            cause = causes[cause]  # noqa: PLW2901
        grouping.changes[fact] = grouping.changes[cause]
        grouping.changes[fact].add(fact)
    for change in set(grouping.changes.values()):
        change.facts.sort(key=lambda fact: fact.position)
    return {fact.position: change for fact, change in grouping.changes.items()}
