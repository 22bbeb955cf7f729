"""Reads the writes that a node has, and finds those that another node lacks.

A write is identified by its log index and its proposer's time, which the log and the history
both record.  Index and term would not do: members whose disks were rolled back reuse terms.

Leases, users, roles and quotas have no history.  Where a log no longer shows their changes,
only equal digests of their tables prove that none is lost.
"""

import math
import struct
import sys
from dataclasses import dataclass, field

import psycopg

from storectl.database import Session, describe, is_unavailable

LOG = " UNION ALL ".join(f"TABLE store.raft_log_{segment}" for segment in range(4))
POSITION = """
    SELECT index, floor, chain, (SELECT base_index FROM store.raft_state) AS base
    FROM (TABLE store.raft_applied_0 UNION ALL TABLE store.raft_applied_1) AS applied
    ORDER BY index DESC LIMIT 1
"""
HEADERS = f"SELECT index, substr(data, 1, 112) AS header FROM ({LOG}) AS log WHERE kind = 1"
# Rows that changed before the history begins are all that is left of those writes.
CHANGES = """
    SELECT index, ((extract(epoch FROM at) - 946684800) * 1000000)::bigint AS time,
        coalesce(concat_ws('/', namespace, name) || ' (' || kind || ')', encode(key, 'escape'))
            AS name
    FROM (SELECT resource_version, at, kind, namespace, name, NULL::bytea FROM store.event_history
        UNION ALL SELECT revision, at, NULL, NULL, NULL, key FROM store.key_history
        UNION ALL SELECT resource_version, NULL, kind, namespace, name, NULL FROM store.resources
        UNION ALL SELECT mod_revision, NULL, NULL, NULL, NULL, key FROM store.keys
    ) AS change (index, at, kind, namespace, name, key)
"""

LEASE, AUTH, QUOTA = "etcd lease", "etcd user or role", "quota"
ACCESS = "role, grant or revoked certificate"
TABLES = {LEASE, AUTH, QUOTA, ACCESS}
PURGE = "purge of the history"
LEASE_DIGEST = "SELECT sum(hashtextextended((id, ttl, role)::text, 0)) FROM store.leases"
# These are the records that a new cluster inherits; see src/state/cluster_data.h.
RECORD_DIGESTS = """
    SELECT section = 'auth.quota' AS is_quota, section ^@ 'access.' AS is_access,
        sum(hashtextextended((section, encode(name, 'hex'), encode(value, 'hex'))::text, 0))
    FROM store.cluster_data WHERE section ~ '^(auth|access)[.]' GROUP BY 1, 2
"""
# HistoryJump in src/state/history/history_jump.h.
JUMPS = """
    SELECT name AS base, substr(value, 1, 8) AS last FROM store.cluster_data
    WHERE section = 'history.jumps'
"""
LOSSY_JUMPS = "SELECT name AS base FROM store.cluster_data WHERE section = 'history.lossy'"

# Operation, time, key lengths and argument of CommandHeader in src/protocol/command.c.
HEADER = struct.Struct("=xB22xq30x5Hq8x")
# Seven empty strings, padding and a length precede the request of a KEYS command.
REQUEST_OFFSET = HEADER.size + 12
TRANSACTION, COMPACT, KEYS = 6, 7, 9
# KeyMethod in src/state/keys/key_request.h.  Compaction, expiry and alarms add no data.
KEY_WRITES = {1: "etcd put", 2: "etcd delete", 3: "etcd transaction", 22: "etcd delete"}
WITHOUT_HISTORY = {5: LEASE, 6: LEASE, 10: AUTH, 23: ACCESS, 24: "versions of migrated keys"}
RECORD, QUOTA_SECTION = 21, b"\n\x0aauth.quota"


@dataclass
class Writes:
    applied: int = 0
    floor: int = 0  # the history is complete after this index
    base: int = 0  # and the log after this one
    chain: int = 0
    times: dict[int, int | None] = field(default_factory=dict)  # None if only a row is left
    counts: dict[int, int] = field(default_factory=dict)  # of the events of each write
    entries: dict[int, int] = field(default_factory=dict)  # with commands that changed nothing
    attempts: set[int] = field(default_factory=set)  # applied commands that can leave an event
    unapplied: set[int] = field(default_factory=set)
    logged: dict[int, str] = field(default_factory=dict)  # the writes that only the log shows
    digests: dict[str, int | None] = field(default_factory=dict)  # of the TABLES
    jumps: dict[int, int] = field(default_factory=dict)  # a cluster's base: last inherited index
    lossy_base: int = 0  # of the last cluster that was founded from corrupt tables
    errors: list[str] = field(default_factory=list)

    def times_at(self, index: int) -> set[int]:
        """The history and the log are compacted separately, so either may know the time."""
        return set(filter(None, (self.times.get(index), self.entries.get(index))))

    def inherited(self, last_index: int) -> int:
        """Return how far this history follows an earlier cluster, whose log has this end."""
        base = min((base for base in self.jumps if base > last_index), default=0)
        return max([self.jumps.get(base, 0), *(i for i in self.times if i <= last_index)])


@dataclass
class Loss:
    indexes: list[int]
    doubt: str | None  # why more may be lost

    def __bool__(self) -> bool:
        return bool(self.indexes or self.doubt)


def read_log(session: Session, writes: Writes) -> None:
    for row in session.rows(HEADERS):
        index, header = row["index"], bytes(row["header"])
        if len(header) < HEADER.size:
            writes.errors.append(f"log entry {index} is corrupt")
            continue
        operation, time, _, _, kind_length, *_, method = HEADER.unpack_from(header)
        writes.entries[index] = time
        label = PURGE if operation == COMPACT and kind_length else None
        if operation == KEYS:
            is_quota = method == RECORD and header.startswith(QUOTA_SECTION, REQUEST_OFFSET)
            label = QUOTA if is_quota else WITHOUT_HISTORY.get(method)
        if not label and operation != COMPACT:
            label = KEY_WRITES.get(method) if operation == KEYS else "SQL write"
            if label and index <= writes.applied:
                writes.attempts.add(index)
                continue
        if label:
            writes.times[index], writes.logged[index] = time, label
            if index > writes.applied:
                writes.unapplied.add(index)


def read_history(session: Session, writes: Writes) -> None:
    query = f"SELECT index, max(time) AS time, count(time) FROM ({CHANGES}) AS c GROUP BY 1"
    for row in session.rows(query):
        writes.times[row["index"]], writes.counts[row["index"]] = row["time"], row["count"]
        writes.logged.pop(row["index"], None)  # the revocation of a lease can delete keys


def read_position(session: Session, writes: Writes) -> None:
    for row in session.rows(POSITION):
        writes.applied, writes.floor = row["index"], row["floor"] or 0
        writes.base, writes.chain = row["base"] or 0, row["chain"] or 0


def read_records(session: Session, writes: Writes) -> None:
    writes.digests[LEASE] = session.value(LEASE_DIGEST)
    for row in session.rows(RECORD_DIGESTS):
        table = QUOTA if row["is_quota"] else ACCESS if row["is_access"] else AUTH
        writes.digests[table] = row["sum"]
    for row in session.rows(JUMPS):
        base = int.from_bytes(row["base"], "big")
        writes.jumps[base] = int.from_bytes(row["last"], sys.byteorder)
    bases = (int.from_bytes(row["base"], "big") for row in session.rows(LOSSY_JUMPS))
    writes.lossy_base = max(bases, default=0)


def read(session: Session) -> Writes:
    """Read what can be read; the tables may be corrupt."""
    writes = Writes()
    session.rows("BEGIN ISOLATION LEVEL REPEATABLE READ; SAVEPOINT intact")
    for step in (read_position, read_log, read_history, read_records):
        try:
            step(session, writes)
        except psycopg.Error as error:
            if session.connection.closed or (is_unavailable(error) and not error.sqlstate):
                raise
            writes.errors.append(describe(error))
            session.rows("ROLLBACK TO intact")
    session.rows("ROLLBACK")
    return writes


def is_gap(kept: Writes, other: Writes, index: int) -> bool:
    """Tell whether a write is in the other's history, and should be in the kept one too."""
    is_recorded = other.times[index] is not None and index not in other.logged
    is_short = kept.counts.get(index, 0) < other.counts.get(index, 0)
    is_lacking = kept.times.get(index) is None or is_short
    return is_recorded and kept.floor < index <= kept.applied and is_lacking


def equal_tables(kept: Writes, other: Writes) -> set[str]:
    """Return which of the TABLES are equal, and stay so if the kept log is applied."""
    if kept.errors:
        return set()
    settled = TABLES - {kept.logged.get(index, "") for index in kept.unapplied}
    return {label for label in settled if kept.digests.get(label) == other.digests.get(label)}


def match(kept: Writes, other: Writes) -> tuple[int, set[int]]:
    """Return how far both are known to have one history, and the indexes at which they differ."""
    same, forked = set[int](), set[int]()
    if (kept.applied, kept.chain) == (other.applied, other.chain):
        same.add(kept.applied)
    for index in other.times.keys() | other.entries.keys():
        if (ours := kept.times_at(index)) and (theirs := other.times_at(index)):
            (same if ours & theirs else forked).add(index)
    # Forks that reuse a term can get the same entries again later.
    end = min(forked, default=math.inf)
    return max((index for index in same if index < end), default=0), forked


def compare(kept: Writes, other: Writes, reach: int, *, applies_log: bool, is_intact: bool) -> Loss:
    """Return the other's writes that are lost.  kept descends from its log up to index reach.

    Unless the other's tables are intact, any write may have left no trace in them.
    """
    lost, unknown = [], []
    equal = equal_tables(kept, other)
    confirmed, forked = match(kept, other)
    if not applies_log:
        confirmed = min(confirmed, kept.applied)
    reach = max(reach, confirmed)
    for index, time in other.times.items():
        if index in forked or (index in kept.unapplied and not applies_log):
            lost.append(index)
        elif index in kept.times:
            if not kept.times_at(index) & other.times_at(index):
                unknown.append(index)
        elif other.logged.get(index) in equal and index not in other.unapplied:
            continue
        elif index <= min(reach, max(kept.floor, kept.base if index in other.logged else 0)):
            unknown.append(index)
        elif index not in kept.entries or kept.entries[index] != time:
            lost.append(index)
    eventless = max(other.attempts - other.times.keys(), default=0)
    doubt = None
    if other.errors:
        doubt = f"not all of its writes could be read: {other.errors[0]}"
    elif gaps := [index for index in other.times if is_gap(kept, other, index) and not lost]:
        doubt = f"the chosen history lacks events at index {gaps[0]}"
    elif other.floor > confirmed:
        doubt = f"its history was compacted up to index {other.floor}"
    elif unknown and max(unknown) > confirmed:
        doubt = f"its writes up to index {max(unknown)} are too old to compare"
    elif other.base > confirmed and (differing := sorted(TABLES - equal)):
        doubt = f"its log begins after index {other.base}, and these differ: {', '.join(differing)}"
    elif not lost and eventless > max(confirmed, min(reach, kept.base)):
        doubt = f"its command at index {eventless} either changed nothing or has lost its event"
    elif not is_intact and (untraced := max(other.base, eventless)) > confirmed:
        doubt = f"it is corrupt, and may have lost writes up to index {untraced}"
    return Loss(sorted(lost), doubt)


def unapplied_name(entry: bytes) -> str | None:
    """Return the object of a single SQL write, or the key of an etcd put or delete."""
    operation, _, *lengths, method = HEADER.unpack_from(entry)
    if operation < TRANSACTION:
        parts = entry[HEADER.size :].split(b"\0", 5)[2:5]
        kind, *path = (part.decode(errors="replace") for part in parts or [b""])
        return f"{'/'.join(filter(None, path))} ({kind})"
    request = entry[REQUEST_OFFSET:]  # starts with its key
    if operation != KEYS or method not in (1, 2) or any(lengths) or request[:1] != b"\n":
        return None
    length = 0
    for position, byte in enumerate(request[1:5]):
        length |= (byte & 0x7F) << 7 * position
        if byte < 0x80:
            return request[position + 2 :][:length].decode(errors="backslashreplace")
    return None


def names(session: Session, writes: Writes, indexes: set[int]) -> dict[int, list[str]]:
    """Return the keys and objects that these writes changed."""
    result = {index: [writes.logged.get(index, "unreadable")] for index in indexes}
    if writes.errors or not indexes:
        return result
    query = f"""SELECT index, array_agg(DISTINCT name) AS names FROM ({CHANGES}) AS c
        WHERE index IN (SELECT unnest(%s::bigint[])) GROUP BY 1"""
    for row in session.rows(query, list(indexes - writes.unapplied)):
        result[row["index"]] = row["names"]
    query = f"""SELECT index, substr(data, 1, 8192) AS data FROM ({LOG}) AS log
        WHERE index = ANY (%s::bigint[])"""
    for row in session.rows(query, list(indexes & writes.unapplied)):
        if len(row["data"]) >= HEADER.size and (name := unapplied_name(bytes(row["data"]))):
            result[row["index"]] = [name]
    return result
