"""Finds the parts of a query that the history cannot answer."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime

from storectl.database import Session
from storectl.history.changes import DELAY
from storectl.history.query import Query, bind, can_select
from storectl.visibility import Access, Scope, Visibility

MAX_NAMED = 8  # kinds, or gaps, in a warning

# Mirrors skip some kinds as a rule.  These are the ones that a reader counts on.
ESSENTIAL_KINDS = """ConfigMap CronJob DaemonSet Deployment Ingress Job NetworkPolicy
    PersistentVolumeClaim Pod Role RoleBinding Secret Service ServiceAccount StatefulSet""".split()

# These mark where the user has begun or ended a copy, or only change the dates of its writes.
HARMLESS_GAPS = {
    *("initial copy", "new kind", "removed", "removed kind"),
    *("delay", "split transaction", "unverified"),
}

PRESENT = """
    SELECT DISTINCT {origin} AS origin, api_group, kind FROM store.{table}
    WHERE %s AND kind IS NOT NULL AND {origin} = coalesce(%s, {origin})
"""
# A history that was never compacted starts at revision 0, and lacks nothing.
START = """
    SELECT start FROM store.history_start(%(kind)s, %(origin)s) AS start
    WHERE store.revision_at(start, %(kind)s, %(origin)s) > 0
"""
EXCEPTED = "SELECT DISTINCT unnest(except_kinds) AS kind FROM store.retention"
MIRRORED = "SELECT prefix, array_agg(kind) AS kinds FROM store.mirror_kinds GROUP BY 1 ORDER BY 1"
# A gap without parts concerns all kinds.
GAPS = """
    SELECT prefix, part.*
    FROM store.mirror_gaps AS g, jsonb_to_recordset(coalesce(
        g.parts,
        jsonb_build_array(to_jsonb(g) || jsonb_build_object(
            'first', lower(revisions), 'following', upper(revisions)))))
        AS part (reason text, since timestamptz, until timestamptz, first bigint, following bigint,
            api_group text, kind text)
    ORDER BY revisions, part.kind NULLS FIRST
"""


def timestamp(at: datetime) -> str:
    return at.isoformat(" ", "seconds")


def overlaps(prefix: str, origin: str) -> bool:
    """The origin of a workspace of kcp is PREFIX:WORKSPACE."""
    paths = (f"{origin}/", f"{origin.partition(':')[0]}/")
    return any(path.startswith(prefix) or prefix.startswith(path) for path in paths)


class Loss(str):
    """A warning that changes which the query asks for are missing.

    Other warnings describe the limits of a query that names no period or no kinds.
    """

    __slots__ = ()


@dataclass(frozen=True)
class Gap:
    prefix: str
    reason: str
    since: datetime | None
    until: datetime | None
    first: int | None
    following: int | None  # the first revision after it
    api_group: str | None = None
    kind: str | None = None  # None stands for all kinds

    @property
    def is_brief_relist(self) -> bool:
        """A kind is relisted whenever its definition changes, but only for a moment."""
        duration = self.until - self.since if self.since and self.until else DELAY
        return self.reason == "relist" and duration < DELAY

    @property
    def loses_changes(self) -> bool:
        return not (self.is_brief_relist or self.reason in HARMLESS_GAPS)

    def concerns(self, group: str | None, kind: str) -> bool:
        return self.kind is None or (self.api_group, self.kind) == (group, kind)

    def touches(self, revision: int) -> bool:
        return self.first is not None and self.first <= revision <= (self.following or revision)

    def contains(self, origin: str, revision: int) -> bool:
        """The write at "first" precedes a gap, and the one that ends it has its last changes."""
        inside = (self.first or 0) < revision <= (self.following or revision)
        return inside and overlaps(self.prefix, origin)

    def __str__(self) -> str:
        since = timestamp(self.since) if self.since else "the beginning"
        until = timestamp(self.until) if self.until else "now"
        kind = f" of {self.kind} objects" if self.kind else ""
        return (
            f'mirror "{self.prefix}" has a gap ({self.reason}):'
            f" changes{kind} from {since} to {until} can be missing or misdated"
        )


def gaps_of(session: Session, origin: str | None) -> list[Gap]:
    """Return them oldest first."""
    gaps = dict.fromkeys(Gap(**row) for row in session.rows(GAPS))
    return [gap for gap in gaps if origin is None or overlaps(gap.prefix, origin)]


def mirror_gaps(session: Session, query: Query) -> list[Gap]:
    """Return those that concern the period and the kinds, newest first."""
    if not query.reads_keys(session):
        return []
    return [
        gap
        for gap in reversed(gaps_of(session, query.origin))
        if not (gap.since and gap.since > query.until)
        and not (gap.until and query.since and gap.until < query.since)
        and any(not s.kinds or gap.concerns(s.group, s.kinds[0]) for s in query.selections)
    ]


def has_mirror(session: Session, origins: set[str]) -> bool:
    """Readers cannot see store.mirrors, but each mirror has a gap for its initial copy."""
    if not origins - {"sql"}:
        return False
    rows = session.rows("SELECT DISTINCT prefix FROM store.mirror_gaps")
    return any(overlaps(row["prefix"], origin) for row in rows for origin in origins)


def unmirrored_warnings(session: Session, query: Query, origins: set[str]) -> Iterator[str]:
    if not can_select(session, "store.mirror_kinds"):
        return
    wanted = {
        kind
        for each in query.selections
        for kind in (each.kinds[:1] if each.kinds else ESSENTIAL_KINDS)
    }
    for row in session.rows(MIRRORED):
        origin = row["prefix"].removesuffix("/")
        # If the query names kinds, a mirror may have no selected object for this very reason.
        is_relevant = query.origin in (None, origin) and (origin in origins or query.names_kinds)
        if is_relevant and (missing := sorted(wanted - set(row["kinds"]))):
            text = f'mirror "{row["prefix"]}" does not copy these kinds: {", ".join(missing)}'
            yield Loss(text) if query.names_kinds else text


def merged(gaps: list[Gap]) -> list[Gap]:
    """An outage makes a part for every kind.  Combine those that overlap and have one reason."""
    groups: list[list[Gap]] = []
    for gap in gaps:
        for group in groups[-MAX_NAMED:] if gap.kind else ():
            other = group[0]
            is_alike = other.kind and (other.prefix, other.reason) == (gap.prefix, gap.reason)
            if is_alike and (other.touches(gap.first or 0) or gap.touches(other.first or 0)):
                group.append(gap)
                break
        else:
            groups.append([gap])
    result = []
    for group in groups:
        kinds = sorted({gap.kind for gap in group if gap.kind})
        names = ", ".join(kinds) if len(kinds) <= MAX_NAMED else f"{len(kinds)} kinds of"
        starts, ends = [gap.since for gap in group], [gap.until for gap in group]
        since = min(filter(None, starts)) if all(starts) else None
        until = max(filter(None, ends)) if all(ends) else None
        result.append(replace(group[0], kind=names or None, since=since, until=until))
    return result


def gap_warnings(gaps: list[Gap]) -> Iterator[str]:
    gaps = merged(gaps)
    yield from map(str, gaps[:MAX_NAMED])
    if len(gaps) > MAX_NAMED:
        yield f"mirrors have {len(gaps) - MAX_NAMED} earlier gaps; see store.mirror_gaps"


def grant_warnings(session: Session, query: Query) -> list[str]:
    """Raise an error if the role can read nothing of what it asks for."""
    scopes = []
    for each in query.selections:
        for kind in each.kinds[:1] if each.kinds else (None, "Secret"):
            group = "" if kind == "Secret" and not each.kinds else each.group
            scopes.append(Visibility(session, Scope(kind, each.namespace, group, query.origin)))
    if all(scope.access is Access.NONE for scope in scopes):
        raise scopes[0].denial()
    return [
        Loss(caveat) if query.names_kinds and scope.access is Access.NONE else caveat
        for scope in scopes
        if (caveat := scope.caveat())
    ]


def known_kinds(session: Session, query: Query) -> set[tuple[str, str]]:
    """Return the origins and kinds of the selected objects, current or past."""
    tables = {
        "'sql'": ("resources", "state_history") if query.reads_sql(session) else (),
        "origin": ("keys", "key_history") if query.reads_keys(session) else (),
    }
    return {
        (row["origin"], row["kind"])
        for origin, names in tables.items()
        for table in names
        for row in session.rows(
            PRESENT.format(origin=origin, table=table), query.objects(session), query.origin
        )
        if (row["api_group"], row["kind"]) not in query.skipped_kinds
    }


class Retention:
    """Since when the selected objects have a history.  None stands for any other kind or origin."""

    def __init__(self, session: Session, query: Query, known: set[tuple[str, str]]) -> None:
        origins = {query.origin, *(origin for origin, _ in known)}
        named = [each.kinds[0] if each.kinds else None for each in query.selections]
        if None in named:
            # All objects of a kind that a rule leaves out can be gone without a trace.
            skipped = [kind for _, kind in query.skipped_kinds]
            named += [row["kind"] for row in session.rows(EXCEPTED) if row["kind"] not in skipped]
        scopes = {*known, *((origin, kind) for origin in origins for kind in named)}
        self.missing_before: dict[tuple[str | None, str | None], datetime | None] = {}
        for origin, kind in scopes:
            start = session.value(str(bind(session, START, kind=kind, origin=origin)))
            is_late = start and (query.since is None or start > query.since)
            self.missing_before[origin, kind] = start if is_late else None

    def has_expired(self, session: Session, query: Query) -> bool:
        """Nothing has expired from a mirror whose history still reaches its initial copy."""
        gaps = gaps_of(session, query.origin) if query.reads_keys(session) else []
        copies = [gap for gap in gaps if gap.reason == "initial copy"]
        return any(
            start > (query.since or query.until)
            and not any(
                origin and overlaps(copy.prefix, origin) and start <= (copy.until or start)
                for copy in copies
            )
            for (origin, _), start in self.missing_before.items()
            if start
        )

    def warning(self) -> str | None:
        starts = self.missing_before
        if not any(starts.values()):
            return None
        if len(set(starts.values())) == 1:
            start = max(filter(None, starts.values()))
            return f"changes before {timestamp(start)} are missing: no earlier history is retained"
        kinds = defaultdict(list)
        for (origin, kind), since in starts.items():
            if kind is None or (origin, None) not in starts or starts[origin, None] != since:
                kinds[since, origin].append(kind or "all other kinds")
        lines = []
        for (since, origin), names in kinds.items():
            more = f" and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else ""
            listed = ", ".join(sorted(names)[:MAX_NAMED]) + more
            period = f"only since {timestamp(since)}" if since else "for the whole period"
            place = f'origin "{origin}"' if origin else "other origins"
            lines.append((origin is None, f"{place}: {listed}: {period}"))
        heading = "some changes are missing, because the history is retained as follows"
        return "\n".join([heading, *(line for _, line in sorted(lines))])
