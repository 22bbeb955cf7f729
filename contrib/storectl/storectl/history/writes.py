"""Reads the writes of a period, oldest first, through cursors of the current transaction.

store.changes() lacks the owners and the list items around a field, and readers cannot call
store_internal.transitions(), so this module reads the history views.  Row security applies to
each state.
"""

import heapq
import json
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from operator import itemgetter
from typing import Any, NamedTuple

from storectl.adaptation import Fragment
from storectl.database import Row, Session
from storectl.history.diff import Object
from storectl.history.query import Query, bind
from storectl.kube.objects import dig

FETCH_ROWS = 50
MAX_DEPTH = 130  # the limit of SQL resources is 128, but an etcd client can store anything
DECODER = json.JSONDecoder(parse_float=Decimal)

KEY_ROWS = """(SELECT * FROM store.key_history
    WHERE kind IS NOT NULL AND origin <> 'sql' AND origin = coalesce(%(origin)s, origin)
        AND %(condition)s)"""
SQL_ROWS = "(SELECT *, resource_version AS revision FROM store.state_history)"

# The new value is in store.keys or in the key's next event.
KEY_WRITES = """
    SELECT at, revision, ordinal, origin, api_group, kind, namespace, name,
        CASE WHEN deleted THEN 'DELETED' WHEN previous_value IS NULL THEN 'ADDED'
            ELSE 'MODIFIED' END AS type,
        store.decode(previous_value, previous_mod_revision, api_group, kind_version, kind,
            namespace, name) AS before,
        CASE WHEN NOT deleted THEN store.decode(coalesce(
            (SELECT value FROM store.keys AS k
                WHERE (k.key, k.mod_revision, k.kind) = (e.key, e.revision, e.kind)),
            (SELECT previous_value FROM (SELECT * FROM store.key_history AS n
                    WHERE n.key = e.key AND n.revision > e.revision ORDER BY revision LIMIT 1) n
                WHERE (n.previous_mod_revision, n.kind) = (e.revision, e.kind))),
            revision, api_group, kind_version, kind, namespace, name) END AS after
    FROM (SELECT * FROM %(rows)s AS r WHERE %(wanted)s ORDER BY revision, ordinal OFFSET 0) AS e
"""
SQL_WRITES = """
    SELECT at, revision, ordinal, 'sql' AS origin, api_group, kind, namespace, name, type,
        previous AS before, (SELECT object FROM store.event_history AS n
            WHERE (n.resource_version, n.ordinal) = (e.revision, e.ordinal)
                AND e.type <> 'DELETED') AS after
    FROM (SELECT * FROM %(rows)s AS r WHERE %(wanted)s ORDER BY revision, ordinal OFFSET 0) AS e
"""
WITHOUT_STATUS = """%(state)s - 'status' #- '{metadata,resourceVersion}'
    #- '{metadata,managedFields}' #- '{metadata,generation}'"""
# What history/health.py looks at.
HEALTH = """ARRAY[jsonb_path_query_array(%(state)s, '$.status.**.reason'),
    jsonb_path_query_array(%(state)s, '$.status.conditions[*].status'),
    jsonb_path_query_array(%(state)s, '$.status.**.restartCount'),
    %(state)s #> '{status,phase}', %(state)s #> '{status,loadBalancer}']"""
# Most writes change only the status.  Their objects stay on the server, unless the health changes.
WRITES = """
    SELECT at, revision, ordinal, origin, api_group, kind, coalesce(namespace, '') AS namespace,
        name, type, is_status, %(is_selected)s AS is_selected,
        CASE WHEN %(with_status)s OR NOT is_status THEN before::text
            WHEN is_health THEN (before - 'spec' #- '{metadata,managedFields}')::text END AS before,
        CASE WHEN %(with_status)s OR NOT is_status THEN after::text
            WHEN is_health THEN (after - 'spec' #- '{metadata,managedFields}')::text END AS after
    FROM (SELECT *, (NOT after ? 'unreadable' AND %(before)s = %(after)s) IS TRUE AS is_status,
            %(is_health)s AS is_health
        FROM (%(writes)s OFFSET 0) AS w OFFSET 0) AS w
"""
# store.matches() refuses what is invalid in a SQL resource, so it gets only the valid labels.
LABEL_VALUE = "[A-Za-z0-9]([-_.A-Za-z0-9]{0,61}[A-Za-z0-9])?"
DNS_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
LABEL = f"^((?=[^/]{{1,253}}/){DNS_LABEL}([.]{DNS_LABEL})*/)?{LABEL_VALUE}=({LABEL_VALUE})?$"
IS_SELECTED = """EXISTS (SELECT FROM unnest(ARRAY[before, after]) AS state
    WHERE state IS NOT NULL AND (origin <> 'sql' AND state ? 'unreadable' OR store.matches(
        (SELECT jsonb_build_object('apiVersion', 'v1', 'kind', 'Object', 'metadata',
                jsonb_build_object('name', 'any', 'labels', jsonb_object_agg(key, value)))
            FROM jsonb_each_text(jsonb_path_query_first(state,
                'strict $.metadata.labels ? (@.type() == "object")', silent => true))
            WHERE key || '=' || value ~ %(label)s),
        %(selector)s)))"""


class Position(NamedTuple):
    revision: int
    ordinal: int


class Identity(NamedTuple):
    origin: str
    group: str
    kind: str
    namespace: str
    name: str


def maps(value: Any) -> list[Object]:
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []


def controller(references: Any) -> Object | None:
    """Return the controlling owner, or else the first."""
    return min(maps(references), key=lambda each: each.get("controller") is not True, default=None)


@dataclass
class Write:
    at: datetime
    revision: int
    identity: Identity
    type: str
    before: Object | None  # also None if it is unreadable, or was not fetched
    after: Object | None
    is_status: bool = False
    is_selected: bool = True
    ordinal: int = 0

    @property
    def position(self) -> Position:
        return Position(self.revision, self.ordinal)

    @property
    def state(self) -> Object:
        return self.after or self.before or {}

    @property
    def uid(self) -> str:
        return str(dig(self.state, "metadata", "uid") or self.identity)

    @property
    def owner(self) -> Object | None:
        return controller(dig(self.state, "metadata", "ownerReferences"))

    @property
    def was_terminating(self) -> bool:
        return bool(dig(self.before, "metadata", "deletionTimestamp"))

    @property
    def begins_deletion(self) -> bool:
        is_terminating = self.before and dig(self.after, "metadata", "deletionTimestamp")
        return bool(self.type == "DELETED" or is_terminating) and not self.was_terminating


def parse(text: str | None) -> Object | None:
    """Return None for an object that is too deep, or has numbers too long, to be compared."""
    try:
        result: Object | None = DECODER.decode(text) if text else None
    except (RecursionError, ValueError):
        return None
    if not text or text.count("{") + text.count("[") < MAX_DEPTH:
        return result
    level: list[Any] = [result]
    for _ in range(MAX_DEPTH):
        children = (c for v in level for c in (v.values() if isinstance(v, dict) else v))
        if not (level := [child for child in children if isinstance(child, dict | list)]):
            return result
    return None


class Reader:
    """Reads the newest query.limit writes, other than those of skipped kinds.

    A condition replaces the query's objects and period.  "key_condition" applies only to keys.
    """

    def __init__(
        self,
        session: Session,
        query: Query,
        condition: Fragment | None = None,
        key_condition: str = "true",
    ) -> None:
        self.session = session
        self.query = query
        self.reads_health = condition is None
        self.sources: list[tuple[Fragment, str]] = []
        if query.reads_sql(session):
            self.sources.append((Fragment(SQL_ROWS), SQL_WRITES))
        if query.reads_keys(session):
            rows = bind(session, KEY_ROWS, origin=query.origin, condition=Fragment(key_condition))
            self.sources.append((rows, KEY_WRITES))
        self.in_period = condition or bind(
            session,
            "%(objects)s AND at > %(since)s AND at <= %(until)s",
            objects=query.objects(session),
            since=query.since or "-infinity",
            until=query.until,
        )
        self.is_skipped = Fragment("false")
        if query.skipped_kinds:
            pairs = (bind(session, "(%(g)s, %(k)s)", g=g, k=k) for g, k in query.skipped_kinds)
            self.is_skipped = Fragment(f"(api_group, kind) IN ({', '.join(map(str, pairs))})")
        self.newest_unread = self.find_newest_unread()

    def find_newest_unread(self) -> Row | None:
        if not self.sources or self.query.limit is None:
            return None
        parts = (
            f"SELECT revision, ordinal, at FROM {rows} AS r"
            f" WHERE {self.in_period} AND NOT {self.is_skipped}"
            for rows, _ in self.sources
        )
        found = self.session.rows(
            "%s ORDER BY revision DESC, ordinal DESC OFFSET %s LIMIT 1",
            Fragment(" UNION ALL ".join(parts)),
            self.query.limit,
        )
        return found[0] if found else None

    def count_skipped(self) -> int:
        count = "SELECT count(*) FROM %s AS r WHERE %s AND %s"
        return sum(
            self.session.value(count, rows, self.in_period, self.is_skipped)
            for rows, _ in self.sources
        )

    def fetch(self, cursor: str, rows: Fragment, writes: str) -> Iterator[Row]:
        session, query = self.session, self.query
        wanted = f"{self.in_period} AND NOT {self.is_skipped}"
        if unread := self.newest_unread:
            wanted += f" AND (revision, ordinal) > ({unread['revision']}, {unread['ordinal']})"
        matches = bind(session, IS_SELECTED, selector=query.selector, label=LABEL)
        old, new = (bind(session, HEALTH, state=Fragment(state)) for state in ("before", "after"))
        statement = bind(
            session,
            WRITES,
            writes=bind(session, writes, rows=rows, wanted=Fragment(wanted)),
            before=bind(session, WITHOUT_STATUS, state=Fragment("before")),
            after=bind(session, WITHOUT_STATUS, state=Fragment("after")),
            is_health=Fragment(f"{old} <> {new}") if self.reads_health else False,
            with_status=query.shows_noise,
            is_selected=matches if query.selector else True,
        )
        session.rows(f"DECLARE {cursor} NO SCROLL CURSOR FOR {statement}")
        while page := session.rows(f"FETCH {FETCH_ROWS} FROM {cursor}"):
            yield from page
        session.rows(f"CLOSE {cursor}")

    def __iter__(self) -> Iterator[Write]:
        cursors = (self.fetch(f"writes_{n}", *source) for n, source in enumerate(self.sources))
        identity = itemgetter("origin", "api_group", "kind", "namespace", "name")
        for row in heapq.merge(*cursors, key=itemgetter("revision", "ordinal")):
            yield Write(
                *(row["at"], row["revision"], Identity(*identity(row)), row["type"]),
                *(parse(row["before"]), parse(row["after"]), row["is_status"], row["is_selected"]),
                ordinal=row["ordinal"],
            )
