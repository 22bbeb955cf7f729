"""Follows one kind: lists it, watches it, and compares the copy with it.

Objects are deleted only on evidence: an event, a complete list, or a kind that nothing defines.
A comparison does not list at the watch's exact version, which would bypass the API server's cache.
"""

import math
import random
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from storectl.errors import CommandError
from storectl.etcd.client import shown
from storectl.etcd.messages import delete, put
from storectl.kube import streams
from storectl.kube.client import JSON, METADATA, ApiError
from storectl.mirror.api_gaps import Moment
from storectl.mirror.api_objects import Entry, Rendered, Renderer, head, stamp_of
from storectl.mirror.api_source import Channel, Source, is_before
from storectl.mirror.api_target import Change, Gap, Position, Queue
from storectl.output import warn

# Each watch ends with a bookmark, and before the usual idle timeout of a load balancer.
WATCH_SECONDS = (40, 55)
# A watch that stays idle this long after a list has delivered all that the list showed.
SETTLE_SECONDS = 3
# After a longer pause, a watch's events are late until it has run so long and is idle.
PAUSE_SECONDS, BACKLOG_SECONDS = 2, 0.5
# A kind waits one --compare-interval for each so many objects, which bounds the average cost.
OBJECTS_PER_INTERVAL = 2000
WHOLE_COMPARISON_EVERY = 10  # the others read only metadata
# A restarting API server refuses requests for a moment, with any status.
TOLERATED_FAILURES = 3
# Statuses for which a kind that was never copied is left out, instead of holding up the mirror.
SKIPPED_STATUSES = (403, 404, 405, 503)
MAX_RETRY_SECONDS = 8
MAX_SKIPPED_RETRY_SECONDS = 60


@contextmanager
def checked_response() -> Iterator[None]:
    """Any program can serve an aggregated API.  Python's message could quote a Secret."""
    try:
        yield
    except (AttributeError, LookupError, RecursionError, TypeError, ValueError) as error:
        raise streams.malformed(f"has an invalid object ({type(error).__name__})") from None


class Reader:
    """One thread calls run(), and another compare().  Others read the attributes."""

    def __init__(
        self,
        source: Source,
        queue: Queue,
        renderer: Renderer,
        position: Position,
        entries: dict[bytes, Entry] | None,
        trusted: Moment,
    ) -> None:
        self.channel, self.queue, self.renderer = Channel(source), queue, renderer
        self.resource, self.position = position.resource, position
        self.is_recorded = entries is not None  # the store has a position for this kind
        self.is_late = False  # objects may have come and gone before the kind was discovered
        self.trusted = trusted  # when the copy was last known to be right

        self.lock = threading.Lock()  # protects the next four, and the position
        self.entries = entries or {}  # the copy, once the queue is written
        self.touched: set[bytes] | None = None  # keys written since a comparison began
        self.interruptions = 1  # each can hide a restore of the source, so it needs a comparison
        self.verified = 0  # how many of them a comparison or a list has covered
        self.comparisons = 0
        self.compared_at = time.monotonic()

        self.repair: Gap | None = None  # a comparison asks for a relist
        self.heard_at = 0.0  # the queue has all earlier changes
        self.is_idle = False  # the watch has delivered everything, and waits
        self.watched_at = -math.inf  # when a watch or a list last told of the present
        self.has_backlog = False  # the watch may be delivering the changes of a pause
        self.backlog_until = math.inf
        self.failures = 0  # in a row, while the API server was available
        self.problem = ""  # why the kind cannot be followed
        self.is_skipped = False

    def current_at(self) -> float:
        if self.has_backlog and not (self.is_idle and time.monotonic() >= self.backlog_until):
            return 0
        return math.inf if self.is_idle and not self.repair else self.heard_at

    def needs_comparison(self) -> bool:
        return self.verified < self.interruptions

    def is_comparison_due(self, interval: float) -> bool:
        pause = interval * max(1, len(self.entries) / OBJECTS_PER_INTERVAL)
        is_watching = bool(self.position.version) and self.current_at() > time.time() - 1
        is_due = self.needs_comparison() or time.monotonic() > self.compared_at + pause
        return is_watching and is_due and not self.repair

    def write(
        self,
        version: str,
        key: bytes = b"",
        rendered: Rendered | None = None,
        *,
        gap: Gap | None = None,
    ) -> None:
        """Queue a new position, with the new state or the deletion of a key."""
        op = None
        with self.lock:
            self.position = replace(self.position, version=version)
            if rendered:
                self.entries[key], op = rendered.entry(), put(key, value=rendered.value)
            elif self.entries.pop(key, None):
                op = delete(key)
            if op and self.touched is not None:
                self.touched.add(key)
        if rendered and rendered.omission:
            warn(f"storing only the name of {shown(key)}: {rendered.omission}")
        self.queue.put(Change(self.position, op, gap), len(rendered.value) if rendered else 0)
        if not self.is_recorded:
            self.problem, self.is_skipped, self.is_recorded = "", False, True

    def invalidate(self, gap: Gap) -> None:
        """Record that the kind needs a list, which a restart must then not forget."""
        self.write("", gap=gap)

    def relist(self) -> None:
        """Write the differences.  Only a complete list proves that an object is gone."""
        if self.is_recorded:
            self.invalidate(Gap("relist"))
        missing = set(self.entries)
        for item in self.channel.list(self.resource):
            if not self.is_recorded:
                self.invalidate(Gap("new kind", self.trusted))
            rendered = self.renderer.render(item)
            missing.discard(rendered.key)
            if self.entries.get(rendered.key) != rendered.entry():
                self.write("", rendered.key, rendered)
        if not self.is_recorded and (self.is_late or self.problem):
            self.invalidate(Gap("new kind", self.trusted))
        for key in sorted(missing):
            self.write("", key)
        with self.lock:
            self.interruptions += 1  # voids a comparison that is under way
            self.verified, self.repair = self.interruptions, None
        self.failures, self.problem = 0, ""
        self.watched_at, self.has_backlog = time.monotonic(), False
        self.write(self.channel.version)

    def on_idle(self, is_idle: bool) -> None:
        if self.repair:
            raise CommandError("a repair is due")
        now = time.monotonic()
        if self.is_idle:
            self.heard_at = time.time()
            self.has_backlog &= now < self.backlog_until
        self.backlog_until = min(self.backlog_until, now + BACKLOG_SECONDS)
        self.is_idle, self.watched_at = is_idle, now

    def watch(self) -> None:
        seconds, began = random.randint(*WATCH_SECONDS), time.monotonic()
        events = self.channel.watch(self.resource, self.position.version, seconds, self.on_idle)
        self.has_backlog |= began - self.watched_at > PAUSE_SECONDS
        self.backlog_until = math.inf
        for event, item in events:
            version = str(item["metadata"]["resourceVersion"])
            gap = Gap("delay") if self.has_backlog else None
            if event == "BOOKMARK":
                self.write(version)
            elif event == "DELETED":
                self.write(version, self.renderer.key(item["metadata"]), gap=gap)
            else:
                rendered = self.renderer.render(item)
                self.write(version, rendered.key, rendered, gap=gap)
        if time.monotonic() - began < seconds - 5:
            self.distrust()
            self.channel.sleep(0.2)

    def distrust(self) -> None:
        with self.lock:
            self.interruptions += 1

    def note_failure(self, error: CommandError) -> None:
        """Wait before the next attempt.  The kind is to blame only if the probes succeed."""
        source, failed_at = self.channel.source, time.time()
        self.distrust()
        while source.confirmed_at < failed_at:
            self.channel.sleep(0.2)
        self.failures = self.failures + 1 if source.failed_at < failed_at else 0
        status = error.status if isinstance(error, ApiError) and not self.is_recorded else 0
        if self.failures > TOLERATED_FAILURES or status == 403:
            self.is_skipped = status in SKIPPED_STATUSES
            self.problem = str(error)
            limit = MAX_SKIPPED_RETRY_SECONDS if self.is_skipped else MAX_RETRY_SECONDS
            self.channel.sleep(min(limit, self.failures**2 / 8))

    def attempt(self) -> None:
        if self.repair:
            self.invalidate(self.repair)
        if not self.position.version:
            self.relist()
        try:
            self.watch()
        except ApiError as error:
            causes = [cause.get("reason") for cause in error.details.get("causes") or ()]
            if error.status != 410 and "ResourceVersionTooLarge" not in causes:
                raise
            warn(f"{self.resource}: {error}; relisting and recording a gap in the history")
            self.invalidate(Gap("relist"))
            self.channel.sleep(0.2)

    def run(self) -> None:
        while True:
            try:
                with checked_response():
                    self.attempt()
            except CommandError as error:
                self.is_idle = False
                is_cut_for_repair = self.repair and self.position.version
                if not is_cut_for_repair:
                    self.note_failure(error)

    def differences(self, channel: Channel, copy: dict[bytes, Entry], whole: bool) -> set[bytes]:
        keys = set()
        for item in channel.list(self.resource, JSON if whole else METADATA):
            key = self.renderer.key(item["metadata"])
            entry = copy.pop(key, None)
            if (
                entry is None
                or entry.stamp != stamp_of(head(item["metadata"]).encode())
                or (whole and entry != self.renderer.render(item).entry())
            ):
                keys.add(key)
        return keys.union(copy)

    def compare(self, channel: Channel, now: Moment) -> None:
        """Compare the copy with a list, while the watch continues, and request a repair.

        The list is newer than the copy, so a key may differ if the watch writes it meanwhile.
        A restored source reuses resource versions, so only a whole comparison covers that.
        """
        with self.lock:
            copy, version = dict(self.entries), self.position.version
            interruptions, self.touched = self.interruptions, set()
        self.comparisons += 1
        whole = self.needs_comparison() or self.comparisons % WHOLE_COMPARISON_EVERY == 0
        try:
            with checked_response():
                keys = self.differences(channel, copy, whole)
            deadline = time.time() + SETTLE_SECONDS
            while True:
                with self.lock:
                    if self.interruptions != interruptions or not self.position.version:
                        return
                    keys -= self.touched
                if not keys or min(self.current_at(), time.time()) > deadline:
                    break
                channel.sleep(0.1)
        finally:
            with self.lock:
                self.touched, self.compared_at = None, time.monotonic()
        if is_before(channel.version, version):
            finding = f"the resource version went back from {version} to {channel.version}"
        elif keys:
            finding = f"{len(keys)} objects differ from the source, such as {shown(min(keys))}"
        else:
            self.verified, self.trusted = max(self.verified, interruptions), now
            self.failures, self.problem = 0, ""
            return
        warn(f"{self.resource}: {finding}; relisting and recording a gap in the history")
        self.repair = Gap("repair", self.trusted)
        self.channel.cut()
