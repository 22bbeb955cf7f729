"""The objects and the period of a timeline, and their conditions in SQL."""

from dataclasses import dataclass
from datetime import datetime

from storectl.adaptation import Fragment
from storectl.database import Session

# These kinds get most writes of a cluster, so they are counted without being decoded.
CHATTER_KINDS = (("", "Event"), ("events.k8s.io", "Event"), ("coordination.k8s.io", "Lease"))

SELECTED = """(%(kinds)s::text[] IS NULL OR kind = ANY (%(kinds)s) AND api_group = %(group)s)
    AND (%(name)s IS NULL OR name = %(name)s)
    AND (%(namespace)s IS NULL OR namespace = %(namespace)s
        OR %(namespace)s = '' AND namespace IS NULL)"""


def bind(session: Session, text: str, **values: object) -> Fragment:
    """Return SQL that can be a value of another statement."""
    with session.connection.cursor() as cursor:
        return Fragment(cursor.mogrify(text, values))


@dataclass(frozen=True)
class Selection:
    """None matches anything."""

    namespace: str | None  # empty for cluster-scoped objects
    group: str | None = None
    kinds: list[str] | None = None  # a kind, and the plural under which it is stored if encrypted
    name: str | None = None


@dataclass(frozen=True)
class Query:
    title: str
    selections: list[Selection]
    origin: str | None
    selector: str | None
    since: datetime | None
    until: datetime
    limit: int | None  # of the writes to read
    shows_noise: bool

    @property
    def names_kinds(self) -> bool:
        """A user who asks for Pods wants to see them, even if controllers made them."""
        return all(selection.kinds for selection in self.selections)

    @property
    def skipped_kinds(self) -> tuple[tuple[str, str], ...]:
        return () if self.shows_noise or self.names_kinds else CHATTER_KINDS

    def objects(self, session: Session) -> Fragment:
        """The condition on api_group, kind, namespace and name."""
        parts = (f"({bind(session, SELECTED, **vars(each))})" for each in self.selections)
        return Fragment(f"({' OR '.join(parts)})")

    def reads_sql(self, session: Session) -> bool:
        return self.origin in (None, "sql") and can_select(session, "store.events")

    def reads_keys(self, session: Session) -> bool:
        return self.origin != "sql" and can_select(session, "store.key_events")


def can_select(session: Session, table: str) -> bool:
    return bool(session.value("SELECT has_table_privilege(%s, 'SELECT')", table))
