"""Finds the changes to which some writes belong.

A change can begin before the period of a query, and reach into other namespaces.  So the writes are
read again, of all objects, and from so far back that the IDs do not depend on the query.
"""

from collections.abc import Collection
from datetime import datetime

from storectl.database import Session
from storectl.history import changes
from storectl.history.changes import MAX_DURATION, PAUSE, RECREATION_TIME, Change
from storectl.history.query import Query, Selection, bind
from storectl.history.writes import Position, Reader
from storectl.kube import helm

ROUNDS = 4
MARGIN = RECREATION_TIME + PAUSE

# Only these writes can begin a change that has pauses.
PERIOD = """at <= %(until)s AND at > %(earliest)s AND (at > %(since)s
    OR kind IN ('Namespace', 'CustomResourceDefinition') OR starts_with(name, %(records)s))"""
# Most writes are of these, and need not be decoded.  In protobuf, managedFields has the word.
IS_NO_CHILD = """(kind IN ('Pod', 'ReplicaSet', 'EndpointSlice')
    AND position('"f:ownerReferences"' IN previous_value) > 0) IS NOT TRUE"""


def read(session: Session, origin: str | None, since: datetime, until: datetime) -> Reader:
    query = Query("", [Selection(None)], origin, None, since, until, None, shows_noise=False)
    times = {"since": since, "until": until, "earliest": since - MAX_DURATION}
    period = bind(session, PERIOD, records=helm.RECORD_PREFIX, **times)
    return Reader(session, query, period, IS_NO_CHILD)


def changes_of(
    session: Session,
    origin: str | None,
    wanted: Collection[Position],
    first: datetime,
    until: datetime,
) -> dict[Position, Change]:
    """The first of the wanted writes has the time "first".  Call this in a transaction."""
    for attempt in range(ROUNDS):
        since = first - MARGIN * 4**attempt
        found = changes.group(read(session, origin, since, until))
        starts = (found[position].facts[0].at for position in wanted if position in found)
        first = min(starts, default=first)
        if first - MARGIN >= since:
            break
    return {position: found[position] for position in wanted if position in found}
