"""Reads the keys with a prefix from the store: as they are, or as they were."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from storectl import integrity
from storectl.backup import records
from storectl.backup.records import Key, Lease
from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.etcd.calls import call
from storectl.etcd.client import shown
from storectl.history.subject import warn_of_missing_zone
from storectl.keys import prefix_end

# Fewer than 100 MB, even of the largest values that etcd's defaults allow.
PAGE_KEYS = 64
FETCH_ROWS = 100

IN_SCOPE = """key >= %(prefix)s AND key < %(end)s
    AND (%(origin)s IS NULL OR origin = %(origin)s AND kind <> ALL (%(lacking)s))"""
PAST = f"""
    DECLARE past NO SCROLL CURSOR FOR
    SELECT key, value, lease FROM store.keys WHERE {IN_SCOPE} AND mod_revision <= %(revision)s
    UNION ALL
    SELECT key, previous_value, previous_lease FROM store.key_history
    WHERE {IN_SCOPE} AND previous_mod_revision <= %(revision)s AND revision > %(revision)s
"""
ORIGIN = """
    SELECT origin FROM (SELECT key, origin FROM store.keys
        UNION ALL SELECT key, origin FROM store.key_history) AS k
    WHERE key >= %s AND key < %s AND origin = ANY (%s) ORDER BY length(origin) DESC LIMIT 1
"""


@dataclass(frozen=True)
class Scope:
    """The keys whose state is known.  Retention keeps only an origin's objects, or some kinds."""

    prefix: bytes
    origin: str | None = None
    lacking: tuple[str, ...] = ()

    def arguments(self) -> dict[str, object]:
        ends = {"prefix": self.prefix, "end": prefix_end(self.prefix)}
        return ends | {"origin": self.origin, "lacking": list(self.lacking)}


def check_readable(session: Session, prefix: bytes) -> int:
    """Return the current revision.  Unlike SQL, this fails if a policy hides keys of the prefix."""
    response = call(session, "KV/Range", key=prefix, range_end=prefix_end(prefix), count_only=True)
    return int(response.header.revision)


def granted_ttl(session: Session, lease: int) -> int:
    """Return 0 if there is no such lease."""
    return int(call(session, "Lease/LeaseTimeToLive", id=lease).granted_ttl)


def current(session: Session, prefix: bytes, revision: int) -> Iterator[Key | Lease]:
    start, leases, n_keys = prefix, set(), 0
    while True:
        page = call(
            session,
            "KV/Range",
            key=start,
            range_end=prefix_end(prefix),
            revision=revision,
            limit=PAGE_KEYS,
        )
        for kv in page.kvs:
            leases.add(kv.lease)
            yield Key(kv.key, kv.value, kv.create_revision, kv.mod_revision, kv.version, kv.lease)
        n_keys += len(page.kvs)
        if not page.more:
            break
        start = page.kvs[-1].key + b"\0"
    if n_keys == 0:
        raise CommandError(f"no key has the prefix {shown(prefix)}; nothing was saved")
    for lease in sorted(leases - {0}):
        yield Lease(lease, granted_ttl(session, lease))


def cluster_id_of(session: Session) -> str | None:
    """Unlike store.status, this needs only a grant on keys."""
    return str(call(session, "Identity/ClusterId").id)


def save(session: Session, prefix: bytes) -> Iterator[bytes]:
    """Yield a snapshot file of the prefix, at one revision.  Damage fails it after the end."""
    with integrity.checked(session, integrity.STATE):
        revision = check_readable(session, prefix)
        origin = records.origin(cluster_id_of(session))
        yield from records.write(prefix, revision, current(session, prefix, revision), origin)


def origin_of(session: Session, prefix: bytes) -> str:
    """A prefix is that of an origin, or of a part of its keys, such as one resource."""
    text = prefix.decode(errors="replace")
    ancestors = [text[:n] for n, character in enumerate(text) if character == "/"]
    found = session.value(ORIGIN, prefix, prefix_end(prefix), ancestors)
    return text[:-1] if found is None else str(found)


def find_past(session: Session, prefix: bytes, time: str) -> tuple[Scope, int]:
    """Return what is known of a time, and its revision."""
    if not re.match(r"\d{4}-\d\d-\d\d", time):
        hint = "Write it like '2026-03-01 09:30+00', or like 10m for 10 minutes ago."
        raise CommandError("--at needs a date and a time, or a duration", hint, Exit.USAGE)
    warn_of_missing_zone(session, time)
    if session.value("SELECT %s::timestamptz > clock_timestamp()", time):
        raise CommandError(f"{time} is in the future", "Check the time zone.")
    origin = origin_of(session, prefix)
    revision = session.value("SELECT store.revision_at(%s::timestamptz, NULL, %s)", time, origin)
    if revision >= session.value("SELECT store_internal.history_floor()"):
        return Scope(prefix), revision
    query = "SELECT store_internal.check_revision(%s, NULL, %s, false)"
    return Scope(prefix, origin, tuple(session.value(query, revision, origin))), revision


def past(session: Session, scope: Scope, revision: int) -> Iterator[Key]:
    """Yield the keys at a revision.  The transaction is that of find_past()."""
    session.named_rows(PAST, scope.arguments() | {"revision": revision})
    while rows := session.rows(f"FETCH {FETCH_ROWS} past"):
        for row in rows:
            yield Key(bytes(row["key"]), bytes(row["value"]), lease=row["lease"])
