"""A timeline for the terminal, and as JSON."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace
from itertools import groupby

from storectl.history.entries import FINALIZERS_REMOVED, HEALTH, Entry, clip
from storectl.history.report import HELM, RELEASE, Report
from storectl.history.writes import Identity
from storectl.kube import helm

PLAIN, BOLD, FAINT, RED, GREEN, YELLOW, MAGENTA = 0, 1, 2, 31, 32, 33, 35
STYLES = {"+": GREEN, "-": RED, "~": YELLOW}
MAX_LINES, MAX_COLUMNS = 40, 300  # of an entry, without --full
RUN_ENDS = 4  # entries that are shown at each end of a long run of similar ones
BULK = 4  # from so many objects, what one change does to them all is printed once
MAX_NAMES = 10
UNDO_HINT = 'To take back a change, run "storectl undo ID" with the number after "change".'


def subject_of(entry: Entry, lane: Identity) -> str:
    record = helm.record_of(*entry.identity[1:])
    if record and (lane.group, lane.kind) == (HELM, RELEASE):
        return f"revision {record.version}"
    return "" if entry.identity == lane else f"{entry.identity.kind} {entry.identity.name}"


def symptom_of(entry: Entry) -> str:
    count = entry.repetitions
    return entry.notes[0] + f" (and {count} more time{'s' * (count > 1)})" * bool(count)


def heading(entry: Entry, subject: str) -> tuple[int, str]:
    at = entry.at.replace(tzinfo=None).isoformat(" ", "seconds")
    if entry.action == HEALTH:
        return MAGENTA, f"  {at}  ! {subject}{': ' * bool(subject)}{symptom_of(entry)}"
    text = f"{subject} {entry.action}".lstrip()
    text += f" by {', '.join(entry.managers)}" if entry.managers else ""
    text += f" ({'; '.join(entry.notes)})" if entry.notes else ""
    text += f"  [change {entry.change}]" if entry.change else ""
    return FAINT if entry.noise else PLAIN, f"  {at}  {text}"


def indented(lines: list[str]) -> Iterator[tuple[int, str]]:
    yield from ((STYLES.get(line[0], PLAIN), f"      {line}") for line in lines)


def entry_lines(entry: Entry, subject: str, *, full: bool) -> Iterator[tuple[int, str]]:
    yield heading(entry, subject)
    # The name of a role or binding does not tell who gained or lost which access.
    if full or entry.is_diff or entry.identity.group == "rbac.authorization.k8s.io":
        yield from indented(
            entry.lines if full else clip(entry.lines, MAX_LINES, MAX_COLUMNS, " (--full)")
        )


def names_of(entries: list[Entry]) -> str:
    names = [f"{entry.identity.kind}/{entry.identity.name}" for entry in entries]
    more = f" and {len(names) - MAX_NAMES} more (--full)" * (len(names) > MAX_NAMES)
    return "  " + ", ".join(names[:MAX_NAMES]) + more


def condense(entries: list[Entry], lane: Identity) -> list[tuple[Entry, str]]:
    """Return the entries of a lane with their subjects, and one entry for each bulk of them.

    A release gives each of its objects a new version label, which would bury what matters.
    """
    bulks: dict[object, list[Entry]] = defaultdict(list)
    for entry in entries:
        notes = [note for note in entry.notes if not note.startswith(FINALIZERS_REMOVED)]
        is_plain = not notes and entry.is_diff == (entry.action == "modified")
        if entry.change and is_plain and entry.identity != lane:
            bulks[entry.change, entry.action].append(entry)
    replacements: dict[int, list[tuple[Entry, str]]] = {}
    for bulk in (each for each in bulks.values() if len(each) >= BULK):
        shared: list[str] = []
        members = bulk
        if bulk[0].is_diff:
            counts = Counter(line for e in bulk for line in e.lines if line[1:11] == " metadata.")
            shared = [line for line, count in counts.items() if count >= BULK]
            members = [entry for entry in bulk if not set(shared).isdisjoint(entry.lines)]
        for entry in members:
            own = [line for line in entry.lines if line not in shared] if entry.is_diff else []
            rest = replace(entry, lines=own, paths=id(entry)), subject_of(entry, lane)
            replacements[id(entry)] = [rest] if own else []
        if members:
            summary = replace(
                members[0], lines=[names_of(members), *shared], notes=[], is_diff=True
            )
            replacements[id(members[0])].insert(0, (summary, f"{len(members)} objects"))
    return [pair for e in entries for pair in replacements.get(id(e), [(e, subject_of(e, lane))])]


def similarity(pair: tuple[Entry, str]) -> object:
    entry = pair[0]
    is_comparable = entry.action == "modified" and entry.lines
    return (entry.identity, entry.paths, entry.managers) if is_comparable else id(entry)


def lines(report: Report, *, full: bool) -> Iterator[tuple[int, str]]:
    """Yield styles and lines."""
    yield PLAIN, report.heading
    for lane, label in report.labels().items():
        yield PLAIN, ""
        yield BOLD, label
        entries = report.lanes[lane]
        pairs = [(e, subject_of(e, lane)) for e in entries] if full else condense(entries, lane)
        for _, group in groupby(pairs, similarity):
            run = list(group)
            omitted = 0 if full or len(run) <= 3 * RUN_ENDS else len(run) - 2 * RUN_ENDS
            for index, (entry, subject) in enumerate(run):
                if not RUN_ENDS <= index < RUN_ENDS + omitted:
                    yield from entry_lines(entry, subject, full=full)
                elif index == RUN_ENDS:
                    yield FAINT, f"  ... {omitted} more changes of the same fields (--full)"
    yield PLAIN, ""
    yield PLAIN, report.summary
    if any(entry.change for _, entry in report.chronological()):
        yield FAINT, UNDO_HINT


def identity_fields(identity: Identity) -> dict[str, str]:
    return dict(zip(("origin", "api_group", "kind", "namespace", "name"), identity, strict=True))


def common_fields(entry: Entry, lane: Identity) -> dict[str, object]:
    is_release = (lane.group, lane.kind) == (HELM, RELEASE)
    return {
        "at": entry.at.isoformat(),
        "resource_version": entry.revision,
        **identity_fields(entry.identity),
        "owner": identity_fields(entry.top or entry.identity),
        "release": {"namespace": lane.namespace, "name": lane.name} if is_release else None,
    }


def document(report: Report) -> dict[str, object]:
    changes = [
        common_fields(entry, lane)
        | {"action": entry.action, "managers": entry.managers, "notes": entry.notes}
        | {"noise": entry.noise, "diff": entry.lines, "change": entry.change}
        for lane, entry in report.chronological()
    ]
    health = [
        common_fields(entry, lane) | {"symptom": entry.notes[0], "repetitions": entry.repetitions}
        for lane, entry in report.chronological(health=True)
        if entry.action == HEALTH
    ]
    return {
        "since": report.query.since and report.query.since.isoformat(),
        "until": report.query.until.isoformat(),
        "complete": not report.warnings,
        "warnings": report.warnings,
        "hidden": report.hidden,
        "changes": changes,
        "health": health,
    }
