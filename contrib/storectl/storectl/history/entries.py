"""Turns writes into the entries of a timeline, and counts those that it hides."""

import re
from collections import Counter, deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum

from storectl.history import diff, noise
from storectl.history.coverage import Gap
from storectl.history.diff import Difference, Object
from storectl.history.health import Health
from storectl.history.query import CHATTER_KINDS, Query
from storectl.history.writes import Identity, Position, Write
from storectl.kube import helm
from storectl.kube.objects import dig

MAX_ENTRIES, MAX_CHARACTERS = 10_000, 20_000_000
MAX_LINES, MAX_COLUMNS = 1000, 2000  # of one entry
# A deletion that takes longer than this gets separate entries for its start and its end.
PROMPT_DELETION = timedelta(minutes=1)
# A deleted object is compared with a namesake that is created within this time.
REPLACEMENT_TIME, MAX_REPLACEABLE = timedelta(minutes=10), 1000
# Within this time, the same symptom in objects of one owner is only counted.
REPETITION_TIME = timedelta(minutes=10)
HEALTH = "health"
FINALIZERS_REMOVED = "finalizers removed"
# Fields in which a recreated object differs as a matter of course.
INCARNATION = re.compile(
    r"""metadata\.(uid|creationTimestamp|finalizers)|metadata\.ownerReferences.*\.uid$
    | metadata\.annotations\["(undelete\.store|deployment\.kubernetes\.io)/""",
    re.VERBOSE,
)

Owners = dict[Identity, Identity | None]


class Noise(str, Enum):
    STATUS = "status"
    CONTROLLER = "controller"
    EVENTS = "events"
    COPY = "copy"
    REMOVAL = "removal"


@dataclass
class Entry:
    at: datetime
    revision: int
    identity: Identity
    owner: Identity | None
    action: str  # added, modified, terminating, deleted, or HEALTH
    managers: list[str]
    notes: list[str]
    lines: list[str]
    paths: int  # a hash of the changed fields, to recognize repetitions
    noise: Noise | None
    ordinal: int = 0
    is_diff: bool = False  # the lines compare two states
    repetitions: int = 0  # of a symptom
    top: Identity | None = None  # the owner that has no owner
    change: str | None = None  # its ID

    @property
    def position(self) -> Position:
        return Position(self.revision, self.ordinal)

    @property
    def size(self) -> int:
        return sum(len(line) + 60 for line in (*self.lines, *self.notes, *self.managers))


def owner_identity(child: Identity, reference: Object | None) -> Identity | None:
    if not (reference and reference.get("kind") and reference.get("name")):
        return None
    group = str(reference.get("apiVersion", "")).rpartition("/")[0]
    kind, name = (str(reference[part])[:300] for part in ("kind", "name"))
    return child._replace(group=group[:300], kind=kind, name=name)


def clip(lines: Iterable[str], max_lines: int, max_columns: int, advice: str = "") -> list[str]:
    result: list[str] = []
    omitted = 0
    for line in lines:
        if len(result) == max_lines:
            omitted += 1
        elif (excess := len(line) - max_columns) > 0:
            result.append(f"{line[:max_columns]} ... {excess} more characters{advice}")
        else:
            result.append(line)
    return result + ([f"  ... {omitted} more lines{advice}"] if omitted else [])


def body(state: Object, mark: str) -> Iterator[str]:
    """Describe an added or deleted object, without what identifies it."""
    fields = {k: v for k, v in state.items() if k not in ("apiVersion", "kind", "unreadable")}
    metadata = fields.pop("metadata", None)
    fields |= {name: dig(metadata, name) or {} for name in ("labels", "annotations")}
    for name, value in fields.items():
        if value != {}:
            yield from (f"{mark} {line}" for line in diff.block(f"{diff.member('', name)}:", value))


class Collector:
    """Keeps the newest entries, up to MAX_ENTRIES and MAX_CHARACTERS."""

    def __init__(self, query: Query, gaps: list[Gap]) -> None:
        self.query = query
        self.gaps = gaps
        self.causes = noise.Causes()
        self.entries: deque[Entry] = deque()
        self.size = 0
        self.hidden: Counter[Noise] = Counter()
        self.newest_dropped: datetime | None = None
        self.owners: Owners = {}
        self.releases: dict[Identity, helm.Release | None] = {}
        self.terminating: dict[Identity, Entry] = {}
        self.deleted: dict[Identity, Write] = {}  # the newest ones, oldest first
        self.operations: dict[tuple[str, helm.Release], Entry] = {}  # Helm's last one
        self.health = Health()
        self.symptoms: dict[tuple[Identity, str], Entry] = {}

    def collect(self, writes: Iterable[Write]) -> None:
        for write in self.causes.watch(writes):
            if write.state and write.identity.kind != "Pod":
                self.owners[write.identity] = owner_identity(write.identity, write.owner)
            if release := helm.release_of(write.state):
                self.releases[write.identity] = release
            if not write.is_selected:
                continue
            self.add_health(write)
            if write.is_status and not self.query.shows_noise:
                self.hidden[Noise.STATUS] += 1
            else:
                self.add(write)

    def add_health(self, write: Write) -> None:
        if not (text := "; ".join(self.health.transitions(write))):
            return
        owner = owner_identity(write.identity, write.owner)
        # Messages differ by names and numbers.
        key = (owner or write.identity, text.partition(":")[0])
        first = self.symptoms.get(key)
        if first and write.at - first.at <= REPETITION_TIME:
            first.repetitions += 1
            return
        self.symptoms[key] = Entry(
            *(write.at, write.revision, write.identity, owner, HEALTH, [], [text], [], 0, None),
            ordinal=write.ordinal,
        )
        self.keep(self.symptoms[key])

    def comparable(self, write: Write, state: Object | None) -> Object:
        kept = {k: v for k, v in (state or {}).items() if k != "status" or self.query.shows_noise}
        return diff.comparable(
            kept, is_secret=helm.holds_secrets(write.identity[2], write.identity[4])
        )

    def classify(self, write: Write, changed: list[Difference], gap: Gap | None) -> Noise | None:
        if write.type == "ADDED" and gap and gap.reason == "initial copy":
            return Noise.COPY
        if write.type == "DELETED" and gap and gap.reason == "removed":
            return Noise.REMOVAL
        if unreadable(write) and write.type == "MODIFIED":
            return None
        outside_status = [each for each in changed if not is_status(each)]
        if write.type == "MODIFIED" and not outside_status:
            return Noise.STATUS
        if self.completes_deletion(write) or noise.is_rewritten(write):
            return Noise.CONTROLLER
        if self.query.names_kinds:
            return None
        if write.identity[1:3] in CHATTER_KINDS:
            return Noise.EVENTS
        if self.continues_operation(write):
            return Noise.CONTROLLER
        return Noise.CONTROLLER if self.causes.is_routine(write, outside_status) else None

    def completes_deletion(self, write: Write) -> bool:
        """Merge the end of a prompt deletion into the entry of its start."""
        start = self.terminating.pop(write.identity, None) if write.type == "DELETED" else None
        if start is None or write.at - start.at > PROMPT_DELETION:
            return False
        if not self.query.shows_noise:
            start.action = "deleted"
            start.notes += finalizer_notes(write)
        return True

    def continues_operation(self, write: Write) -> bool:
        """Merge the writes of Helm's records into the entry that began their operation."""
        record, was = helm.record_of(*write.identity[1:]), helm.status_of(write.before)
        if record is None or not was:
            return False
        if write.type == "DELETED" and was == helm.SUPERSEDED:
            return True
        status = "uninstalled" if write.type == "DELETED" else helm.status_of(write.after)
        start = self.operations.get((write.identity.origin, record.release))
        if not (start and start.identity == write.identity and helm.is_unfinished(was)):
            return status == helm.SUPERSEDED
        if write.type == "DELETED" and was != helm.UNINSTALLING:
            return False
        if not self.query.shows_noise:
            start.notes[0] = f"{was.removeprefix('pending-').removesuffix('ing')}: {status}"
        return True

    def replaced(self, write: Write) -> Object | None:
        """Return the deleted namesake of a new object.  Call this for each entry."""
        earlier = self.deleted.pop(write.identity, None)
        if write.type == "DELETED" or write.begins_deletion:
            self.deleted[write.identity] = earlier if write.was_terminating and earlier else write
            if len(self.deleted) > MAX_REPLACEABLE:
                del self.deleted[next(iter(self.deleted))]
        if write.type != "ADDED" or not earlier or unreadable(write) or unreadable(earlier):
            return None
        return earlier.before if write.at - earlier.at <= REPLACEMENT_TIME else None

    def add(self, write: Write) -> None:
        differences = []
        if write.before and write.after:
            old, new = (self.comparable(write, state) for state in (write.before, write.after))
            differences = list(diff.compare(old, new))
        gaps = (each for each in self.gaps if each.concerns(*write.identity[1:3]))
        gap = next(
            (each for each in gaps if each.contains(write.identity[0], write.revision)), None
        )
        reason = self.classify(write, differences, gap)
        if reason and not self.query.shows_noise:
            self.hidden[reason] += 1
            return

        action, notes = write.type.lower(), list(self.notes(write, reason, gap))
        predecessor = self.replaced(write)
        if predecessor:
            old, new = (self.comparable(write, state) for state in (predecessor, write.after))
            differences = [d for d in diff.compare(old, new) if not INCARNATION.match(d.path)]
            notes.append("recreated" if differences else "recreated unchanged")
            lines: Iterable[str] = (line for each in differences for line in diff.render(each))
        elif write.type == "ADDED":
            lines = body(self.comparable(write, write.after), "+")
        elif write.type == "DELETED" or write.begins_deletion:
            action = "deleted" if write.type == "DELETED" else "terminating"
            lines = body(self.comparable(write, write.before), "-")
        else:
            if not (self.query.shows_noise or noise.is_by_hand(write)):
                unusual = [each for each in differences if not noise.is_routine(write, each)]
                differences = unusual or differences
            lines = (line for each in differences for line in diff.render(each))
        entry = Entry(
            *(write.at, write.revision, write.identity),
            owner=owner_identity(write.identity, write.owner),
            action=action,
            managers=noise.managers(write),
            notes=notes,
            lines=clip(lines, MAX_LINES, MAX_COLUMNS),
            paths=hash(tuple(each.path for each in differences)),
            noise=reason,
            ordinal=write.ordinal,
            is_diff=action == "modified" or bool(predecessor),
        )
        self.note_operation(write, entry)
        self.keep(entry)

    def note_operation(self, write: Write, entry: Entry) -> None:
        record, status = helm.record_of(*write.identity[1:]), helm.status_of(write.after)
        if record and status not in ("", helm.status_of(write.before)):
            entry.notes.insert(0, status)
            entry.is_diff &= self.query.names_kinds or self.query.shows_noise
            self.operations[write.identity.origin, record.release] = entry

    def notes(self, write: Write, reason: Noise | None, gap: Gap | None) -> Iterator[str]:
        if problem := unreadable(write):
            yield f"unreadable: {problem}"
        if write.begins_deletion and (cause := noise.disruption(write)):
            yield cause
        elif write.begins_deletion and noise.is_child(write):
            if not (reason or self.query.names_kinds):
                yield "not part of a rollout or scale-down"
        elif write.type == "DELETED" and write.was_terminating:
            yield from finalizer_notes(write)
        if gap:
            yield f"time uncertain: {gap.reason}"

    def keep(self, entry: Entry) -> None:
        self.entries.append(entry)
        self.size += entry.size
        if entry.action == "terminating":
            self.terminating[entry.identity] = entry
        while len(self.entries) > MAX_ENTRIES or self.size > MAX_CHARACTERS:
            dropped = self.entries.popleft()
            self.size -= dropped.size
            self.newest_dropped = dropped.at
            if self.terminating.get(dropped.identity) is dropped:
                del self.terminating[dropped.identity]


def finalizer_notes(deletion: Write) -> list[str]:
    """Nothing tells whether a controller has removed a finalizer, or an impatient user."""
    names = ", ".join(noise.lost_finalizers(deletion))[:200]
    return [f"{FINALIZERS_REMOVED}: {names}"] * bool(names)


def is_status(difference: Difference) -> bool:
    return f"{difference.path}.".startswith(("status.", "status["))


def unreadable(write: Write) -> str | None:
    """Explain why the differences of a write are unknown, or only partly known."""
    states = {"ADDED": [write.after], "DELETED": [write.before]}.get(write.type)
    for state in states or (write.after, write.before):
        if state is None:
            return "hidden by a grant, stored as another kind, or too complex"
        if write.identity.origin != "sql" and "unreadable" in state:
            return str(state["unreadable"])[:200]
    return None
