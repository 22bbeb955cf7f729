"""A timeline for the terminal, and as JSON."""

from collections.abc import Iterator
from itertools import groupby

from storectl.history.entries import Entry, clip
from storectl.history.report import Report
from storectl.history.writes import Identity

PLAIN, BOLD, FAINT, RED, GREEN, YELLOW = 0, 1, 2, 31, 32, 33
STYLES = {"+": GREEN, "-": RED, "~": YELLOW}
MAX_LINES, MAX_COLUMNS = 40, 300  # of an entry, without --full
RUN_ENDS = 4  # entries that are shown at each end of a long run of similar ones


def entry_lines(entry: Entry, lane: Identity, *, full: bool) -> Iterator[tuple[int, str]]:
    subject = "" if entry.identity == lane else f"{entry.identity.kind} {entry.identity.name} "
    managers = f" by {', '.join(entry.managers)}" if entry.managers else ""
    notes = f" ({'; '.join(entry.notes)})" if entry.notes else ""
    at = entry.at.replace(tzinfo=None).isoformat(" ", "seconds")
    yield FAINT if entry.noise else PLAIN, f"  {at}  {subject}{entry.action}{managers}{notes}"
    # The name of a role or binding does not tell who gained or lost which access.
    if full or entry.action == "modified" or entry.identity.group == "rbac.authorization.k8s.io":
        lines = entry.lines if full else clip(entry.lines, MAX_LINES, MAX_COLUMNS, " (--full)")
        yield from ((STYLES.get(line[0], PLAIN), f"      {line}") for line in lines)


def similarity(entry: Entry) -> object:
    is_comparable = entry.action == "modified" and entry.lines
    return (entry.identity, entry.paths, entry.managers) if is_comparable else id(entry)


def lines(report: Report, *, full: bool) -> Iterator[tuple[int, str]]:
    """Yield styles and lines."""
    yield PLAIN, report.heading
    for lane, label in report.labels().items():
        yield PLAIN, ""
        yield BOLD, label
        for _, group in groupby(report.lanes[lane], similarity):
            run = list(group)
            omitted = 0 if full or len(run) <= 3 * RUN_ENDS else len(run) - 2 * RUN_ENDS
            for index, entry in enumerate(run):
                if not RUN_ENDS <= index < RUN_ENDS + omitted:
                    yield from entry_lines(entry, lane, full=full)
                elif index == RUN_ENDS:
                    yield FAINT, f"  ... {omitted} more changes of the same fields (--full)"
    yield PLAIN, ""
    yield PLAIN, report.summary


def identity_fields(identity: Identity) -> dict[str, str]:
    return dict(zip(("origin", "api_group", "kind", "namespace", "name"), identity, strict=True))


def document(report: Report) -> dict[str, object]:
    changes = [
        {"at": entry.at.isoformat(), "resource_version": entry.revision, "action": entry.action}
        | identity_fields(entry.identity)
        | {"owner": identity_fields(lane), "managers": entry.managers, "notes": entry.notes}
        | {"noise": entry.noise, "diff": entry.lines}
        for lane, entry in report.chronological()
    ]
    return {
        "since": report.query.since and report.query.since.isoformat(),
        "until": report.query.until.isoformat(),
        "complete": not report.warnings,
        "warnings": report.warnings,
        "hidden": report.hidden,
        "changes": changes,
    }
