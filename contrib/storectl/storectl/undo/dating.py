"""Tells whether a mirror knows the state that an object had at a time.

A mirror dates a change when it arrives, so one that arrived after that time, or has yet to arrive,
may have been made before it.  Outside of gaps, a change is at most DELAY_SECONDS late.
"""

import time
from collections.abc import Callable
from datetime import datetime, timedelta

from storectl.database import Row, Session
from storectl.errors import CommandError
from storectl.history.coverage import gaps_of
from storectl.history.subject import Target
from storectl.kube.client import Object
from storectl.kube.objects import dig
from storectl.output import warn
from storectl.undo import manifests
from storectl.undo.cluster import Cluster
from storectl.undo.completeness import CATCH_UP_SECONDS
from storectl.undo.selection import IS_TARGET, identity
from storectl.undo.states import can_read

DELAY_SECONDS = 15  # as in mirror/follower.py, which needs gRPC
USE_REVISION = 'Find the state with "storectl history TYPE/NAME", and use --to REVISION.'

ARRIVALS = f"""
    SELECT revision, at FROM store.key_history
    WHERE origin = %(origin)s AND {IS_TARGET} AND revision > %(revision)s ORDER BY revision
"""
# The cluster's resourceVersions from a revision on.  Only an API mirror's values begin with one.
VERSIONS = f"""
    SELECT substring(encode(substring(value FOR 100), 'escape'),
        '^[{{]"metadata":[{{]"resourceVersion":"([^"]*)"') AS version
    FROM (SELECT value FROM store.keys WHERE origin = %(origin)s AND {IS_TARGET}
        UNION ALL SELECT previous_value FROM store.key_history
        WHERE origin = %(origin)s AND {IS_TARGET} AND revision > %(revision)s) AS states
"""
IS_CUT_OVER = "SELECT true FROM store.mirrors WHERE state = 'finished' AND starts_with(%s, prefix)"


def is_mirrored(session: Session, origin: str) -> bool:
    """Each mirror has a gap for its initial copy."""
    return origin != "sql" and bool(gaps_of(session, origin))


class Dating:
    """An object of an API server at a time, which is that of "revision" in the store."""

    def __init__(
        self, session: Session, target: Target, origin: str, at: datetime, revision: int
    ) -> None:
        self.session, self.target, self.origin, self.at = session, target, origin, at
        self.parameters = identity(target) | {"origin": origin, "revision": revision}

    def arrivals(self) -> list[Row]:
        return self.session.named_rows(ARRIVALS, self.parameters)

    def versions(self) -> set[str]:
        rows = self.session.named_rows(VERSIONS, self.parameters)
        return {row["version"] for row in rows if row["version"]}

    def unknown(self, cause: str) -> CommandError:
        message = f"the state of {self.target} at that time is not known: {cause}"
        return CommandError(message, USE_REVISION)

    def wait_for_copy(self, cluster: Cluster) -> bool:
        """Return true once the copy has the live version, or false if they cannot be compared."""
        kind, deadline = self.target.kind, time.monotonic() + CATCH_UP_SECONDS
        wanted = set()  # a relist can skip the first
        while versions := self.versions():
            live = cluster.get(f"{kind.group}/", kind.name, self.target.namespace, self.target.name)
            if live is None:
                break
            wanted.add(dig(live, "metadata", "resourceVersion"))
            if wanted & versions:
                return True
            if time.monotonic() > deadline:
                raise self.unknown("the mirror has not seen the cluster's version of it")
            time.sleep(0.25)
        return False

    def check(self, cluster: Cluster | None, *, existed: bool) -> None:
        """Refuse if a change from before the time can be missing, or be dated much later."""
        is_current = cluster is not None and self.wait_for_copy(cluster)
        arrivals = [row["revision"] for row in self.arrivals()]
        for gap in gaps_of(self.session, self.origin):
            if not gap.concerns(self.target.kind.group, self.target.kind.name):
                continue
            if not (gap.since or self.at) <= self.at <= (gap.until or self.at):
                continue
            if gap.reason == "new kind" and existed:
                continue  # this kind was already copied
            # The transaction that ends a gap can hold its last changes.
            has_changed = any(revision <= (gap.following or revision) for revision in arrivals)
            if has_changed or not (gap.until or is_current):
                raise self.unknown(str(gap))

    def warn_of_late_change(self, past: Object, states_at: Callable[[int], list[Object]]) -> None:
        session = self.session
        if can_read(session, "store.mirrors") and session.value(IS_CUT_OVER, f"{self.origin}/"):
            return
        for arrival in self.arrivals():
            revision, delay = arrival["revision"], arrival["at"] - self.at
            if delay > timedelta(seconds=DELAY_SECONDS):
                return
            if any(manifests.differ(state, past) for state in states_at(revision)):
                warn(
                    f"the mirror received a change {delay.total_seconds():.1f} s after that time,"
                    f" which may have been made before it; to keep it, use --to {revision}"
                )
                return
