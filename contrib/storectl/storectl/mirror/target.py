"""Writes a mirror's copy to the store.

A mirror's checkpoint is a key.  Every transaction compares and replaces it, so data and position
change together, and nothing is applied twice or out of order, whichever process crashes.
The views store.mirrors and store.mirror_gaps read these records.  The server refuses writes to
the prefix that do not compare the checkpoint.

State that changes rarely is kept in notes beside the checkpoint, which each transaction writes.
"""

import json
import secrets
import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from storectl.database import Session
from storectl.errors import CommandError
from storectl.etcd.calls import EtcdCalls, await_deletion, decode
from storectl.etcd.client import shown
from storectl.etcd.messages import COMPARE_VALUE, Message, delete, pb, put
from storectl.keys import MAX_KEY_BYTES, MIRROR_RECORDS, NO_END, prefix_end

BATCH_OPS = 120
FLUSH_BYTES = 2_000_000
FLUSH_REQUESTS = 100
OP_FRAMING = 5  # bytes around an operation in a request
UNVERIFIED = "unverified"  # a gap that leaves no record, unless it gets another reason
# A mirror of all keys has the records within its range.
COPY = """FROM store.keys WHERE key >= %(start)s AND (key < %(end)s OR %(end)s IS NULL)
    AND position(%(records)s IN key) <> 1"""


class Conflict(CommandError):
    """Another process has written the checkpoint."""


class TooLarge(CommandError):
    """An operation is beyond the store's limits, and was not queued."""


@dataclass
class Checkpoint:
    source: str = ""
    source_prefix: str = ""
    cluster_id: int = 0
    owner: str = ""  # identifies the following process
    phase: str = "following"  # or "cutover", "finished"
    revision: int = 0  # the copy equals the source at this revision; 0 requires a relist
    synced_at: float = 0  # the copy has all earlier changes; Unix time on the store's clock
    updated_at: float = 0
    gap: str = ""  # the reason for an open gap in the history
    gap_revision: int = 0  # the store's revision when the copy was last current; 0 if it is
    gap_since: float = 0
    nonce: str = ""  # makes each written value unique


class Stored(NamedTuple):
    digest: bytes
    mod_revision: int
    lease: int
    version: int = 1
    create_revision: int = 0


def size_of(ops: Iterable[Message]) -> int:
    return sum(op.ByteSize() + OP_FRAMING for op in ops)


def key_of(op: Message) -> bytes:
    return bytes(op.put.key or op.delete.key)


class Target(EtcdCalls):
    """The copy of one prefix.  After an error, only load() makes it usable again."""

    def __init__(self, session: Session, prefix: bytes) -> None:
        super().__init__(session)
        self.prefix = prefix
        self.key = MIRROR_RECORDS + prefix
        setting = "SELECT setting::int FROM pg_settings WHERE name = %s"
        self.max_bytes: int = session.value(setting, "store.etcd_max_request_bytes")
        self.max_ops: int = session.value(setting, "store.etcd_max_txn_ops")
        now: float = session.value("SELECT date_part('epoch', clock_timestamp())")
        self.clock_offset = now - time.time()
        self.load()

    def now(self) -> float:
        return time.time() + self.clock_offset

    def load(self) -> None:
        """Read the checkpoint, and discard all that is not written yet."""
        response = self.call("KV/Range", key=self.key)
        record = response.kvs[0] if response.kvs else pb.KeyValue()
        self.value: bytes = record.value  # of the checkpoint, once the queue is written
        self.revision: int = record.mod_revision  # the store's, at our last write
        self.first_revision: int = record.create_revision or response.header.revision
        self.queue: list[bytes] = []
        self.batch: dict[bytes, Message] = {}
        self.batch_bytes = 0
        try:
            self.state = Checkpoint(**json.loads(self.value or b"{}"))
        except (ValueError, TypeError):
            message = f"key {shown(self.key)} is not a mirror's checkpoint"
            hint = "Delete that key with etcdctl. The keys under its prefix then become writable."
            raise CommandError(message, hint) from None
        self.fall_behind()

    def contents(self, start: bytes = b"", end: bytes = b"") -> dict[bytes, Stored]:
        """Return the copy, or a range of it."""
        await_deletion(self.session, self.prefix)
        with self.session.connection.cursor() as cursor:
            cursor.execute(
                f"SELECT key, sha256(value), mod_revision, lease, version, create_revision {COPY}",
                self.bounds(start, end),
            )
            return {bytes(key): Stored(bytes(digest), *rest) for key, digest, *rest in cursor}

    def mod_revisions(self) -> dict[bytes, int]:
        with self.session.connection.cursor() as cursor:
            cursor.execute(f"SELECT key, mod_revision {COPY} ORDER BY key", self.bounds())
            return {bytes(key): revision for key, revision in cursor}

    def bounds(self, start: bytes = b"", end: bytes = b"") -> dict[str, object]:
        end = end or prefix_end(self.prefix)
        return {
            "start": start or self.prefix,
            "end": None if end == NO_END else end,
            "records": MIRROR_RECORDS,
        }

    def keys_between(self, start: bytes, end: bytes) -> list[bytes]:
        query = "SELECT key FROM store.keys WHERE key >= %s AND key < %s"
        return [bytes(row["key"]) for row in self.session.rows(query, start, end)]

    def read_note(self, name: bytes) -> bytes:
        found = self.call("KV/Range", key=self.key + b"\0" + name).kvs
        return bytes(found[0].value) if found else b""

    def add_note(self, name: bytes, value: bytes) -> None:
        self.add([put(self.key + b"\0" + name, value=value)])

    def check_unused(self) -> None:
        """A new mirror must overwrite nothing."""
        prefix = self.prefix
        hint = "Choose another --origin." if prefix else "Migrate all keys into a new store."
        for key in self.keys_between(MIRROR_RECORDS, prefix_end(MIRROR_RECORDS)):
            other = key.removeprefix(MIRROR_RECORDS)
            if b"\0" in other:
                continue  # a gap, perhaps of a removed mirror
            if other.startswith(prefix) or prefix.startswith(other):
                raise CommandError(f"{shown(prefix)} overlaps the mirror of {shown(other)}", hint)
        for start, end in self.ranges():
            if self.call("KV/Range", key=start, range_end=end, limit=1).kvs:
                message = f"the store already has keys with the prefix {shown(prefix)}"
                raise CommandError(message, hint)

    def ranges(self) -> list[tuple[bytes, bytes]]:
        if self.prefix:
            return [(self.prefix, prefix_end(self.prefix))]
        return [(b"\0", MIRROR_RECORDS), (prefix_end(MIRROR_RECORDS), NO_END)]

    def fits(self, count: int, size: int) -> bool:
        """Tell whether operations fit into one request, along with both checkpoints."""
        total, group = max(1024, 2 * self.max_ops), max(1, self.max_ops // 2)
        nested = min(group * (group - 1), total - total // group - 3)
        overhead = 2 * len(self.value) + 3 * len(self.key) + 300
        return count <= max(nested, self.max_ops - 1) and size + overhead <= self.max_bytes

    def add(self, ops: Sequence[Message]) -> None:
        """Queue operations that must be atomic.  Update the checkpoint afterwards.

        They share a transaction with earlier ones unless a key repeats, so no version is lost.
        """
        by_key, size = {key_of(op): op for op in ops}, size_of(ops)
        if not self.fits(len(ops), size):
            message = f"{shown(key_of(ops[0]))} is too large for the store: {size} bytes"
            raise TooLarge(message, "Raise store.etcd_max_request_bytes.")
        for key, op in by_key.items():
            if len(key) > MAX_KEY_BYTES and op.HasField("put"):
                message = f"key {shown(key[:200])}... has {len(key)} bytes"
                hint = f"Delete the source's keys of over {MAX_KEY_BYTES} bytes, and add --relist."
                raise TooLarge(message, hint)
        count = len(self.batch) + len(ops)
        has_room = count <= BATCH_OPS and self.fits(count, self.batch_bytes + size)
        if self.batch and not (has_room and self.batch.keys().isdisjoint(by_key)):
            self.end_transaction()
        self.batch |= by_key
        self.batch_bytes += size

    def end_transaction(self) -> None:
        """Give later operations a higher revision than those queued so far."""
        self.seal()
        if len(self.queue) >= FLUSH_REQUESTS or sum(map(len, self.queue)) >= FLUSH_BYTES:
            self.flush()

    def encoded_state(self, **more: object) -> bytes:
        self.state.updated_at = self.now()
        self.state.nonce = secrets.token_hex(8)
        return json.dumps(vars(self.state) | more).encode()

    def enqueue(self, ops: Sequence[Message]) -> None:
        guard = {"target": COMPARE_VALUE, "value": self.value} if self.value else {"version": 0}
        request = pb.TxnRequest(compare=[{"key": self.key, **guard}], success=ops)
        # With a read-only failure branch, the server would compare before applying the
        # preceding requests.  This key never exists.
        request.failure.append(delete(self.key + b"\0"))
        self.queue.append(request.SerializeToString())

    def seal(self) -> None:
        ops, group = list(self.batch.values()), self.max_ops // 2
        if len(ops) >= self.max_ops:
            ops = [pb.Op(txn={"success": ops[i : i + group]}) for i in range(0, len(ops), group)]
        value = self.encoded_state()
        self.enqueue([*ops, put(self.key, value=value)])
        self.value, self.batch, self.batch_bytes = value, {}, 0

    def flush(self) -> None:
        queue, self.queue = self.queue, []
        for answer in self.submit("KV/Txn", queue):
            response = decode("KV/Txn", answer)
            if not response.succeeded:
                raise Conflict(f"another process writes to the mirror of {shown(self.prefix)}")
            self.revision = response.header.revision

    def commit(self) -> None:
        """Write the queued operations and the checkpoint."""
        self.seal()
        self.flush()

    def merge_deletions(self, ops: Sequence[Message]) -> Iterator[Message]:
        """Replace deletions of adjacent keys by ranges.  Nothing may be queued."""
        deleted = {op.delete.key for op in ops if op.HasField("delete")}
        keys = set(map(key_of, ops))
        first = last = b""
        for key in [*sorted(keys.union(self.keys_between(min(keys), max(keys)))), b""]:
            if key in deleted:
                first, last = first or key, key
            elif first:
                yield delete(first, None if first == last else last + b"\0")
                first = b""
        yield from (op for op in ops if op.HasField("put"))

    def fall_behind(self) -> None:
        """Note where a gap would begin, before further writes of the checkpoint hide that."""
        if not self.state.gap:
            self.state.gap_revision = self.state.gap_revision or self.revision

    def open_gap(self, reason: str) -> None:
        """Mark the history as unreliable since the copy was last current."""
        self.fall_behind()
        if not self.state.gap:
            self.state.gap_since = self.state.synced_at
        if self.state.gap in ("", UNVERIFIED, "delay"):
            self.state.gap = reason

    def close_gap(self, **more: object) -> None:
        """Keep a copy of the checkpoint as the record of its gap."""
        if self.state.gap != UNVERIFIED:
            self.add_note(b"%d" % self.state.gap_revision, self.encoded_state(**more))
        self.state = replace(self.state, gap="", gap_revision=0, gap_since=0)

    def remove(self) -> None:
        """Delete the mirror's records and, unless it was cut over, its keys.

        The history outlives them, and then shows deletions that the source never had.  So the gaps,
        whose names are numbers, stay, and another one covers the removal.
        """
        ops = [delete(self.key, self.key + b"\1")]
        if self.state.phase != "finished":
            self.open_gap("removed")
            self.state.gap = "removed"  # even if one was open, because undelete relies on it
            gap = b"%s\0%d" % (self.key, self.state.gap_revision)
            ops = [delete(self.key), delete(self.key + b"\0:", self.key + b"\1")]
            ops.append(put(gap, value=self.encoded_state()))
            ops += [delete(*each) for each in self.ranges()]
        self.enqueue(ops)
        self.flush()
