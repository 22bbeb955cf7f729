"""The store's side of an API mirror.

Each kind has a watch, and thus a position, of its own.  That is kept in a record beside the
checkpoint, and written in the same transaction as the kind's objects.
"""

import json
import re
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from storectl.etcd.messages import Message, delete, put
from storectl.keys import prefix_end
from storectl.kube.client import Object
from storectl.kube.discovery import Resource
from storectl.mirror.api_gaps import Moment, Parts, combined
from storectl.mirror.api_objects import HEAD_BYTES, Entry, directory, stamp_of
from storectl.mirror.api_source import Stopped
from storectl.mirror.target import Target, size_of

QUEUE_BYTES = 4_000_000
RESERVED_BYTES = 12_000  # of a request, for the object's key, its kind's record and checkpoints


@dataclass(frozen=True)
class Position:
    resource: Resource
    is_redacted: bool
    version: str = ""  # the copy equals the source at this version; empty during a list

    def encode(self) -> bytes:
        r = self.resource
        fields = [r.group, r.version, r.kind, r.plural, r.namespaced]
        fields += [r.namespace] * bool(r.namespace)
        return json.dumps([fields, self.is_redacted, self.version]).encode()

    @staticmethod
    def decode(value: bytes) -> "Position":
        (group, version, kind, plural, namespaced, *scope), *rest = json.loads(value)
        resource = Resource(group, version, kind, plural, namespaced, frozenset(), *scope)
        return Position(resource, *rest)


class Gap(NamedTuple):
    reason: str
    since: Moment | None = None  # by default, since the mirror was last current


class Change(NamedTuple):
    """An operation on an object, or just progress, and the kind's position after it."""

    position: Position
    op: Message | None = None
    gap: Gap | None = None  # begins before it


class Removal(NamedTuple):
    resource: Resource
    gap: Gap  # applies if the kind still has objects


Item = Change | Removal


class Queue:
    """Carries items from the readers to the writer.  Readers wait while it is full."""

    def __init__(self) -> None:
        self.changed = threading.Condition()
        self.items: list[Item] = []
        self.size = 0
        self.is_closed = False

    def put(self, item: Item, size: int = 0) -> None:
        with self.changed:
            self.changed.wait_for(lambda: self.size < QUEUE_BYTES or self.is_closed)
            if self.is_closed:
                raise Stopped
            self.items.append(item)
            self.size += size + 500

    def take(self) -> list[Item]:
        with self.changed:
            items, self.items, self.size = self.items, [], 0
            self.changed.notify_all()
            return items

    def close(self) -> None:
        with self.changed:
            self.is_closed = True
            self.changed.notify_all()


class ApiTarget(Target):
    def load(self) -> None:
        super().load()
        self.parts = Parts(self)

    def begin(self) -> None:
        """Open the gap of a new mirror."""
        self.open_gap("initial copy")
        self.parts = Parts(self)

    def commit(self) -> None:
        if self.state.gap:
            self.parts.beat()
        super().commit()

    def record_key(self, path: bytes) -> bytes:
        return self.key + b"\0kinds/" + path

    def select(self, columns: str, prefix: bytes) -> Iterator[list[bytes]]:
        """Read in pages, because libpq holds a whole result in memory."""
        query = f"SELECT key, {columns} FROM store.keys WHERE key > %s AND key < %s"
        after, end = prefix, prefix_end(prefix)
        while rows := self.session.rows(f"{query} ORDER BY key LIMIT 1000", after, end):
            yield from ([*map(bytes, row.values())] for row in rows)
            after = bytes(rows[-1]["key"])

    def positions(self) -> dict[str, Position]:
        found = [Position.decode(value) for _, value in self.select("value", self.record_key(b""))]
        return {str(position.resource): position for position in found}

    def entries(self, resource: Resource) -> dict[bytes, Entry]:
        columns = f"substring(value FOR {HEAD_BYTES}), sha256(value)"
        rows = self.select(columns, self.prefix + directory(resource))
        return {key: Entry(stamp_of(start), digest) for key, start, digest in rows}

    def objects(self, resource: Resource) -> Iterator[Object]:
        rows = self.select("value", self.prefix + directory(resource))
        return (json.loads(value) for _, value in rows)

    def has_objects(self, resource: Resource) -> bool:
        start = self.prefix + directory(resource)
        fields = {"range_end": prefix_end(start), "limit": 1, "keys_only": True}
        return bool(self.call("KV/Range", key=start, **fields).kvs)

    def moment(self) -> Moment:
        return Moment(self.revision, self.now())

    def advance(self, change: Change) -> None:
        if change.gap:
            self.note_gap(change.gap, change.position.resource)
        key = self.record_key(directory(change.position.resource))
        record, ops = put(key, value=change.position.encode()), [change.op] if change.op else []
        # If add() saw the record's key again, it would begin a transaction for each event.
        if ops or key not in self.batch:
            self.add(ops if key in self.batch else [*ops, record])
        self.batch_bytes += size_of([record]) - size_of(filter(None, [self.batch.get(key)]))
        self.batch[key] = record

    def note_gap(self, gap: Gap, resource: Resource | None) -> None:
        """Without a resource, the gap concerns no further kind."""
        state, reason = self.state, combined(self.state.gap, gap.reason)
        self.open_gap(reason)
        state.gap = reason
        if resource:
            self.parts.note(resource, gap.reason, gap.since)
        if gap.since:
            state.gap_revision = min(state.gap_revision, gap.since.revision)
            state.gap_since = min(state.gap_since, gap.since.time)

    def note_stale(self, resources: list[Resource]) -> None:
        """Name the kind in the open gap.  The views expect up to 30 letters and spaces."""
        self.open_gap("stale")
        for resource in resources:
            self.parts.note(resource, "stale")
        name = resources[0].name if len(resources) == 1 else "kinds"
        self.state.gap = re.sub("[^a-z]", " ", f"stale {name}")[:30].rstrip()
        self.state.synced_at = self.state.synced_at or self.now()  # its age means "stalled"
        self.state.revision = self.state.revision or 1

    def end_gap(self) -> None:
        if self.state.gap:
            self.parts.end()
            self.close_gap(has_parts=True)
        self.state.gap_revision = 0

    def remove_kind(self, removal: Removal) -> None:
        path = directory(removal.resource)
        self.commit()
        if self.has_objects(removal.resource):
            self.note_gap(removal.gap, removal.resource)
        objects = delete(self.prefix + path, prefix_end(self.prefix + path))
        self.add([objects, delete(self.record_key(path))])
        self.commit()
