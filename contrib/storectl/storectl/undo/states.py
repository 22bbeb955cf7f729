"""Reads deleted objects from the history, for API servers' keys and SQL resources alike."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from storectl.database import Session
from storectl.history.coverage import Gap
from storectl.kube import helm
from storectl.kube.objects import Object, dig, entries
from storectl.output import printable
from storectl.undo.exact import REPLACEMENT

NEVER = 2**63 - 1  # a revision
RBAC = "rbac.authorization.k8s.io"
# Marks what undelete has created, so that a repeated run can finish it.
PREVIOUS_UID = "undelete.store/previous-uid"
RESTORE = "restore"
EXISTS = "skip: exists"


@dataclass(eq=False)
class State:
    """A deleted object, as it was before its deletion began."""

    origin: str
    key: bytes | None
    group: str
    kind: str
    namespace: str | None
    name: str
    object: Object  # empty if the object was terminating throughout the history
    stored: bytes | None  # the key's value, if the object may have lost characters
    revision: int | None  # at which this state was written
    replaced: int | None  # with the ordinal, the history row that holds it
    ordinal: int | None
    size: int
    encryption: str | None  # the start of an encrypted value, up to the name of its key
    began: int  # the revision at which the deletion began
    began_at: datetime
    deleted: int
    final_status: Any
    is_leased: bool
    is_live: bool  # the store has an object of this name
    is_deleted_again: bool  # after it had been restored
    is_selected: bool  # by the label selector
    action: str = RESTORE
    is_named: bool = False  # on the command line
    family: tuple[int, int] = (0, 0)  # the place of its topmost owner in a raw restore

    def __str__(self) -> str:
        return printable(f"{self.kind}/{self.name}")

    @property
    def type(self) -> tuple[str, str]:
        return self.group, self.kind

    @property
    def version(self) -> str:
        return str(self.object.get("apiVersion", "")).rpartition("/")[2]

    @property
    def uid(self) -> str | None:
        uid = dig(self.object, "metadata", "uid")
        return uid if isinstance(uid, str) else None

    @property
    def owners(self) -> list[Object]:
        references = entries(self.object, "metadata", "ownerReferences")
        return [reference for reference in references if isinstance(reference.get("uid"), str)]

    @property
    def controller(self) -> Object | None:
        return next((owner for owner in self.owners if owner.get("controller") is True), None)

    @property
    def record(self) -> helm.Record | None:
        return helm.record_of(self.group, self.kind, self.namespace, self.name)

    def is_in(self, gap: Gap) -> bool:
        """Tell whether the deletion began during a gap of the object's kind."""
        return gap.concerns(*self.type) and gap.touches(self.began)

    @property
    def is_mirrored(self) -> bool:
        """An API server stores no resourceVersion, but an API mirror does."""
        return self.origin != "sql" and bool(dig(self.object, "metadata", "resourceVersion"))

    @property
    def is_unreadable(self) -> bool:
        return self.origin != "sql" and "unreadable" in self.object


def listing(objects: Iterable[object], limit: int = 5) -> str:
    names = [str(each) for each in objects]
    more = f" and {len(names) - limit} more" if len(names) > limit else ""
    return ", ".join(names[:limit]) + more


def amount(count: int) -> str:
    return "1 object" if count == 1 else f"{count} objects"


@dataclass(frozen=True)
class Source:
    """Each row of "events" has the state before a change.  "life" tells namesakes apart."""

    events: str
    identity: str  # columns
    same_name: str  # a condition on d
    live: str


# A row has the API version after the change, so only a CRD is decoded with it, to get v1.
KEYS = Source(
    r"""(SELECT origin, key, api_group, kind, namespace, name, revision, ordinal, at, deleted,
        previous_mod_revision AS state, previous_create_revision AS life,
        previous_lease <> 0 AS is_leased, length(previous_value) AS size, previous_value AS stored,
        substring(encode(substring(previous_value FOR 400), 'escape'),
            '^k8s:enc:[^:]*:[^:]*:[^:]*') AS encryption,
        CASE WHEN (api_group, kind) = ('apiextensions.k8s.io', 'CustomResourceDefinition')
            THEN store.decode(previous_value, 0, api_group, kind_version, kind, NULL, name)
            ELSE store.decode(previous_value) END AS object
    FROM store.key_history WHERE kind IS NOT NULL AND origin <> 'sql')""",
    "key",
    "key = d.key",
    "store.keys",
)
RESOURCES = Source(
    """(SELECT 'sql'::text AS origin, NULL::bytea AS key, api_group, version, kind, namespace, name,
        resource_version AS revision, ordinal, at, type = 'DELETED' AS deleted,
        previous_version AS state, previous #> '{metadata,uid}' AS life, false AS is_leased,
        0 AS size, NULL::bytea AS stored, NULL::text AS encryption, previous AS object
    FROM store.state_history)""",
    "api_group, version, kind, namespace, name",
    """(api_group, version, kind, name) = (d.api_group, d.version, d.kind, d.name)
        AND (namespace = d.namespace OR namespace IS NULL AND d.namespace IS NULL)""",
    "store.resources",
)

# The last state up to a revision in which the object of deletion d was not terminating.
# A Helm record's deletion begins when it is marked as uninstalling.
INTACT = """
    SELECT * FROM (SELECT * FROM {events} AS e WHERE {same_name} AND life = d.life
        AND state <= {limit} ORDER BY revision DESC, ordinal DESC OFFSET 0) AS e
    WHERE object #>> '{{metadata,deletionTimestamp}}' IS NULL
        AND (object #> '{{metadata,labels}}' @> '{{"owner": "helm", "status": "uninstalling"}}')
            IS NOT TRUE
    ORDER BY revision DESC, ordinal DESC LIMIT 1
"""

# For each name, the last deletion in the period, or else the first one after it.
DELETIONS = """
    SELECT d.origin, d.key, d.api_group AS "group", d.kind, d.namespace, d.name,
        coalesce(i.object, '{{}}') AS object, i.state AS revision, i.revision AS replaced,
        i.ordinal, coalesce(i.size, 0) AS size, i.encryption,
        CASE WHEN strpos(i.object::text, %(replacement)s) > 0 THEN i.stored END AS stored,
        coalesce(b.revision, d.revision) AS began, coalesce(b.at, d.at) AS began_at,
        d.revision AS deleted, d.object -> 'status' AS final_status, d.is_leased,
        EXISTS (SELECT FROM {live} WHERE {same_name}) AS is_live, {selected} AS is_selected,
        EXISTS (SELECT FROM {events} AS e WHERE {same_name} AND deleted AND revision > d.revision
            AND object -> 'metadata' -> 'annotations' -> %(mark)s = d.object -> 'metadata' -> 'uid'
        ) AS is_deleted_again
    FROM (SELECT DISTINCT ON ({identity}) d.*, past.existed
        FROM {events} AS d, LATERAL (SELECT EXISTS (SELECT FROM {events} AS e
            WHERE {same_name} AND life = d.life AND state <= %(moment)s AND revision > %(moment)s)
            AND d.revision > %(moment)s AS existed) AS past
        WHERE deleted AND origin = %(origin)s AND ({condition})
            AND revision > least(%(after)s, %(moment)s) AND at >= %(since)s
            AND (existed OR revision > %(after)s AND revision < %(before)s)
        ORDER BY {identity}, revision >= %(before)s,
            CASE WHEN revision < %(before)s THEN -revision ELSE revision END) AS d
    LEFT JOIN LATERAL ({last_intact}) AS b ON true
    LEFT JOIN LATERAL ({chosen_intact}) AS i ON true
    ORDER BY d.namespace NULLS FIRST, d.kind, d.name
"""

# An earlier state of an RBAC object could give back a permission that was taken away.
CHOSEN = f"""least(d.state, CASE WHEN d.existed AND %(rewinds)s
    AND (d.api_group <> '{RBAC}' OR d.kind = ANY (%(named)s)
        OR d.kind || '/' || d.name = ANY (%(named)s)) THEN %(moment)s END)"""


@dataclass(frozen=True)
class Period:
    """Selects the objects that existed at "moment", or were deleted between two revisions."""

    moment: int = NEVER
    after: int = 0
    before: int = NEVER
    since: datetime | str = "-infinity"  # no deletion before this time
    rewinds: bool = False  # take the state at "moment" instead of the last one


def can_read(session: Session, table: str) -> bool:
    return bool(session.value("SELECT has_table_privilege(%s, 'SELECT')", table))


class History:
    """The deletions of one origin.  "named" has the KIND or KIND/NAME that the user asked for."""

    def __init__(
        self, session: Session, origin: str, selector: str | None, named: list[str]
    ) -> None:
        self.session = session
        self.origin = origin
        self.source = RESOURCES if origin == "sql" else KEYS
        self.parameters = {
            "origin": origin,
            "selector": selector,
            "named": named,
            "mark": PREVIOUS_UID,
            "replacement": REPLACEMENT,
        }

    def deletions(self, period: Period, condition: str, **parameters: object) -> list[State]:
        parts = vars(self.source).copy()
        if self.origin == "sql" and can_read(self.session, "store.objects"):
            parts["live"] = "store.objects"  # an API server's object also takes the name
        matches = "coalesce(store.matches(i.object, %(selector)s), false)"
        query = DELETIONS.format(
            **parts,
            condition=condition,
            selected=matches if self.parameters["selector"] else "true",
            last_intact=INTACT.format(**parts, limit="d.state"),
            chosen_intact=INTACT.format(**parts, limit=CHOSEN),
        )
        arguments = self.parameters | vars(period) | parameters
        return [State(**row) for row in self.session.named_rows(query, arguments)]

    def neighbors(self, state: State) -> tuple[int, int]:
        """Return the revision of the object's creation, or 0, and that of its next namesake's."""
        query = f"""
            SELECT coalesce(max(revision) FILTER (WHERE life IS NULL AND revision < %(began)s), 0),
                coalesce(min(revision) FILTER (WHERE revision > %(deleted)s), {NEVER}) AS next
            FROM {self.source.events} AS e
            WHERE (origin, api_group, kind, name) = (%(origin)s, %(group)s, %(kind)s, %(name)s)
                AND namespace IS NOT DISTINCT FROM %(namespace)s
        """
        (row,) = self.session.named_rows(query, vars(state))
        previous, following = row.values()
        return previous, following
