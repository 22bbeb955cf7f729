"""Builds a timeline: its entries in one lane per owner or Helm release, and what it leaves out."""

from collections import defaultdict
from dataclasses import dataclass
from datetime import datetime

from storectl.database import Session
from storectl.history import coverage, lookup
from storectl.history.changes import PAUSE
from storectl.history.coverage import timestamp
from storectl.history.entries import HEALTH, Collector, Entry, Noise, Owners, owner_identity
from storectl.history.query import Query
from storectl.history.writes import Identity, Reader, controller
from storectl.kube import helm
from storectl.kube.objects import dig

MAX_OWNER_LEVELS = 8
RELEASE = "Release"  # with this group, the kind of a lane that has a Helm release
HELM = "helm.sh"

HIDDEN = {
    Noise.STATUS: "status update{s}",
    Noise.CONTROLLER: "routine write{s} of controllers",
    Noise.EVENTS: "write{s} of Events or Leases",
    Noise.COPY: "object{s} of a mirror's initial copy",
    Noise.REMOVAL: "object{s} of a removed mirror",
}
OWNERS = """
    SELECT {origin} AS origin, api_group, kind, coalesce(o.namespace, '') AS namespace, name,
        object -> 'metadata' #- '{{managedFields}}' AS metadata
    FROM store.{table} AS o
    JOIN unnest(%s::text[], %s::text[], %s::text[]) AS w (kind, namespace, name) USING (kind, name)
    WHERE o.namespace = w.namespace
"""


@dataclass
class Report:
    query: Query
    lanes: dict[Identity, list[Entry]]  # in the order of their first entries
    hidden: dict[Noise, int]
    warnings: list[str]  # why changes can be missing
    has_mirror: bool = False
    is_partial: bool = False  # changes that the query asks for are missing

    @property
    def heading(self) -> str:
        since = timestamp(self.query.since) if self.query.since else "the start of the history"
        return f"{self.query.title}, from {since} to {timestamp(self.query.until)}"

    @property
    def summary(self) -> str:
        count = len({entry.change or id(entry) for _, entry in self.chronological()})
        text = f"{count or 'No'} change{'s' * (count != 1)}"
        if self.warnings:
            text += " in the part of the history that could be read"
        if self.has_mirror:
            text += ", among the kinds that are mirrored"
        hidden = [
            f"{number} {name.format(s='s' * (number > 1))}"
            for key, name in HIDDEN.items()
            if (number := self.hidden.get(key))
        ]
        if hidden:
            text += f". Hidden: {', '.join(hidden)}; --all shows them"
        return f"{text}."

    def chronological(self, *, health: bool = False) -> list[tuple[Identity, Entry]]:
        pairs = ((lane, entry) for lane, entries in self.lanes.items() for entry in entries)
        wanted = (pair for pair in pairs if health or pair[1].action != HEALTH)
        return sorted(wanted, key=lambda pair: pair[1].revision)

    def labels(self) -> dict[Identity, str]:
        """Name the lanes, with only those parts that the query leaves open."""
        has_origins = len({lane.origin for lane in self.lanes}) > 1
        has_namespaces = any(each.namespace is None for each in self.query.selections)
        groups = defaultdict(set)
        for lane in self.lanes:
            groups[lane.kind].add(lane.group)
        labels = {}
        for lane in self.lanes:
            kind = lane.kind + f".{lane.group}" * bool(lane.group and len(groups[lane.kind]) > 1)
            if (lane.group, lane.kind) == (HELM, RELEASE):
                kind = "Helm release"
            namespace = f"{lane.namespace}/" if has_namespaces and lane.namespace else ""
            labels[lane] = f"{kind} {namespace}{lane.name}" + f" ({lane.origin})" * has_origins
        return labels


def look_up_owners(session: Session, collector: Collector, wanted: set[Identity]) -> Owners:
    """Owners that did not change in the period have their own owners in their current state."""
    found: Owners = dict.fromkeys(wanted)
    reads_keys = collector.query.reads_keys(session)
    origin, table = ("origin", "objects") if reads_keys else ("'sql'", "resources")
    columns = [list(column) for column in zip(*(each[2:] for each in wanted), strict=True)]
    for row in session.rows(OWNERS.format(origin=origin, table=table), *columns):
        *parts, metadata = row.values()
        identity = Identity(*parts)
        found[identity] = owner_identity(identity, controller(dig(metadata, "ownerReferences")))
        collector.releases.setdefault(identity, helm.release_of({"metadata": metadata}))
    return found


def assign_changes(session: Session, collector: Collector) -> None:
    wanted = [e for e in collector.entries if e.action != HEALTH and not e.noise]
    if wanted:
        times, positions = [e.at for e in wanted], [e.position for e in wanted]
        origin = collector.query.origin
        found = lookup.changes_of(session, origin, positions, min(times), max(times) + PAUSE)
        for entry in wanted:
            entry.change = found[entry.position].id if entry.position in found else None


def lane_of(entry: Entry, collector: Collector, namespaces: dict[object, Identity]) -> Identity:
    """What was deleted with a namespace is in the lane of that namespace."""
    top = entry.top or entry.identity
    if namespace := namespaces.get((entry.change, top.namespace)):
        return namespace
    record = helm.record_of(*top[1:])
    release = record.release if record else collector.releases.get(top)
    return Identity(top.origin, HELM, RELEASE, *release) if release else top


def arrange(session: Session, collector: Collector) -> dict[Identity, list[Entry]]:
    owners = collector.owners
    tops = [entry.owner or entry.identity for entry in collector.entries]
    unknown = {entry.owner for entry in collector.entries if entry.owner}
    for _ in range(MAX_OWNER_LEVELS):
        if unknown := unknown - owners.keys():
            owners |= look_up_owners(session, collector, unknown)
        parents = [owners.get(top) for top in tops]
        tops = [parent or top for parent, top in zip(parents, tops, strict=True)]
        unknown = {parent for parent in parents if parent}
    namespaces: dict[object, Identity] = {
        (entry.change, entry.identity.name): entry.identity
        for entry in collector.entries
        if entry.change and entry.identity.kind == "Namespace"
        if entry.action in ("terminating", "deleted")
    }
    lanes = defaultdict(list)
    for top, entry in zip(tops, collector.entries, strict=True):
        entry.top = top
        lanes[lane_of(entry, collector, namespaces)].append(entry)
    return dict(lanes)


def omission(reason: str, newest: datetime) -> coverage.Loss:
    return coverage.Loss(
        f"changes until {timestamp(newest)} are missing: {reason}."
        f' Narrow the query, or continue with --until "{newest}"'
    )


def build(session: Session, query: Query) -> Report:
    warnings = coverage.grant_warnings(session, query)
    with session.connection.transaction():
        session.rows("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY")
        # history_start() keeps compaction from truncating what this snapshot sees.
        session.rows("SET LOCAL jit = off; SELECT store.history_start()")
        known = coverage.known_kinds(session, query)
        if not known:
            warnings.append("no such object is stored, now or in the history")
        retention = coverage.Retention(session, query, known)
        if warning := retention.warning():
            warnings.append(warning)
        gaps = coverage.mirror_gaps(session, query)
        warnings += coverage.gap_warnings(gaps)
        origins = {origin for origin, _ in known}
        warnings += coverage.unmirrored_warnings(session, query, origins)

        reader, collector = Reader(session, query), Collector(query, gaps)
        collector.collect(reader)
        collector.hidden[Noise.EVENTS] += reader.count_skipped()
        if collector.newest_dropped:
            reason = f"only the newest {len(collector.entries)} changes fit a timeline"
            warnings.append(omission(reason, collector.newest_dropped))
        elif reader.newest_unread:
            reason = f"only the newest {query.limit} writes were read (--limit)"
            warnings.append(omission(reason, reader.newest_unread["at"]))
        has_mirror = coverage.has_mirror(session, origins)
        assign_changes(session, collector)
        lanes = arrange(session, collector)
        is_partial = (
            any(isinstance(warning, coverage.Loss) for warning in warnings)
            or any(gap.loses_changes for gap in gaps)
            or retention.has_expired(session, query)
        )
        return Report(query, lanes, dict(+collector.hidden), warnings, has_mirror, is_partial)
