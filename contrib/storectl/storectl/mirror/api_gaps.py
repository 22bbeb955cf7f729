"""Notes which kinds a gap of an API mirror concerns.

A mirror has one gap at a time, which lasts until all kinds are current.  One broken kind can keep
it open for weeks.  So each kind that falls behind gets a part of that gap, with its own period, and
a heartbeat tells until when the other kinds were current.  store.mirror_gaps shows the parts.
"""

import json
from collections.abc import Collection
from typing import NamedTuple

from storectl.etcd.messages import delete
from storectl.keys import prefix_end
from storectl.kube.discovery import Resource
from storectl.mirror.api_objects import directory
from storectl.mirror.follower import HEARTBEAT_SECONDS
from storectl.mirror.target import UNVERIFIED, Target

OPEN = b"behind/"  # the notes of open parts; without a suffix, the heartbeat
CLOSED = b"/"  # sorts before the digits, so these notes outlive the mirror as its gaps do
ALL_KINDS = b"*"


class Moment(NamedTuple):
    """A revision of the store, and the time on its clock."""

    revision: int
    time: float


class Part(NamedTuple):
    group: str
    kind: str  # empty for all kinds
    reason: str
    since: Moment

    def encode(self, until: float | None = None) -> bytes:
        return json.dumps([*self[:3], *self.since, until]).encode()

    @staticmethod
    def decode(value: bytes) -> "Part":
        group, kind, reason, revision, time, _ = json.loads(value)
        return Part(group, kind, reason, Moment(revision, time))


def combined(first: str, second: str) -> str:
    """The first reason stays, unless the second one says more.

    Revert relies on "new kind" to mean that the objects that were copied before were followed.
    """
    reasons = {first, second} - {"", UNVERIFIED}
    if "new kind" in reasons and reasons & {"delay", "relist", "removed kind", "repair"}:
        return "repair" if "repair" in reasons else "relist"
    is_weaker = first in ("", UNVERIFIED) or (first == "delay" and second != UNVERIFIED)
    return second if is_weaker else first


class Parts:
    """The open parts of a target's gap, by the directory of their kind."""

    def __init__(self, target: Target) -> None:
        self.target, state = target, target.state
        start = target.key + b"\0" + OPEN
        notes = target.call("KV/Range", key=start, range_end=prefix_end(start)).kvs
        self.open = {note.key.removeprefix(start): Part.decode(note.value) for note in notes}
        self.heartbeat_at = 0.0
        heartbeat = self.open.pop(b"", None)
        self.is_active = bool(heartbeat and state.gap)
        self.start = Moment(state.gap_revision, state.gap_since if state.gap else state.synced_at)
        if heartbeat and state.gap:
            self.start = heartbeat.since
        else:
            # An earlier release may have ended the gap that these notes were of.
            for name in [*self.open, *[b""] * bool(heartbeat)]:
                target.add([delete(start + name)])
            self.open = {}
            if state.gap:
                self.put(ALL_KINDS, Part("", "", state.gap, self.start))
        # When each kind was last current.
        self.current = {name: part.since for name, part in self.open.items()}

    def last_current(self, resource: Resource) -> Moment:
        return self.current.get(directory(resource), self.start)

    def put(self, name: bytes, part: Part) -> None:
        if self.open.get(name) != part:
            self.open[name] = part
            self.target.add_note(OPEN + name, part.encode())

    def note(self, resource: Resource, reason: str, since: Moment | None = None) -> None:
        name, last = directory(resource), self.last_current(resource)
        self.current[name] = last
        since = min(last, since or last)
        everything = self.open.get(ALL_KINDS)
        if everything and everything.since <= since and reason != "stale":
            if everything.reason in ("initial copy", reason):
                return
        if part := self.open.get(name):
            since = min(since, part.since)
            reason = reason if reason == "stale" else combined(part.reason, reason)
        self.put(name, Part(resource.group, resource.kind, reason, since))

    def close(self, name: bytes) -> None:
        part, target = self.open.pop(name), self.target
        target.add([delete(target.key + b"\0" + OPEN + name)])
        if part.reason != UNVERIFIED:
            closed = b"%s%d/%s" % (CLOSED, part.since.revision, name)
            target.add_note(closed, part.encode(target.now()))

    def update(
        self, current: Collection[Resource], behind: Collection[Resource], at: float
    ) -> None:
        """The queued writes have all changes of the current kinds until this time."""
        late = set(map(directory, behind))
        self.current |= dict.fromkeys(map(directory, current), Moment(self.target.revision, at))
        for name in self.open.keys() - late - {ALL_KINDS}:
            self.close(name)
        is_stale = (name in self.open and self.open[name].reason == "stale" for name in late)
        if ALL_KINDS in self.open and current and all(is_stale):
            self.close(ALL_KINDS)
        waiting = [self.current.get(name, self.start) for name in late - self.open.keys()]
        self.start = min(waiting, default=Moment(self.target.revision, at))

    def beat(self) -> None:
        """Call this before each commit during a gap."""
        if not self.is_active or self.target.now() - self.heartbeat_at >= HEARTBEAT_SECONDS / 2:
            self.target.add_note(OPEN, Part("", "", "", self.start).encode())
            self.is_active, self.heartbeat_at = True, self.target.now()

    def end(self) -> None:
        for name in list(self.open):
            self.close(name)
        if self.is_active:
            self.target.add([delete(self.target.key + b"\0" + OPEN)])
        self.is_active = False
