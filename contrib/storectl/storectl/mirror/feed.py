"""The source's transactions after a revision, and how current they are."""

import re
import threading
import time
from collections import deque
from itertools import groupby
from queue import SimpleQueue

from storectl.errors import CommandError, Exit
from storectl.etcd.client import Compacted, Etcd, status_error
from storectl.etcd.messages import Message, pb

BUFFER_BYTES = 8_000_000
PROBE_SECONDS = 0.25
OVERTAKING_SECONDS = 2  # by which an unordered progress notification is taken to precede events


def has_ordered_progress(source: Etcd, prefix: bytes) -> bool:
    """Before etcd 3.4.31 and 3.5.13, a progress notification could overtake events.

    So can kine's, whichever version of etcd it claims to be.
    """
    if source.header(prefix).cluster_id == 0:
        return False
    try:
        text = source.call("Maintenance/Status").version
    except CommandError:
        return False
    version = tuple(map(int, re.findall(r"\d+", text)[:3]))
    return version >= (3, 5, 13) or (3, 4, 31) <= version < (3, 5)


class Feed:
    """A watch that a thread reads into a bounded buffer.

    Events carry no time, so the lag is measured with probes: once the watch has passed the
    revision that the source had at some time, the feed is complete up to that time.
    """

    def __init__(self, source: Etcd, prefix: bytes, revision: int) -> None:
        self.source = source
        self.prefix = prefix
        self.revision = revision  # take() has returned all events up to here
        self.announced = revision  # the same, but trusting every progress notification
        self.settled = revision  # the same, but trusting only the older notifications
        self.settling = (time.monotonic(), revision)
        self.synced_at = 0.0  # time of the last probe that the watch has passed
        self.probed_at = 0.0
        self.probes: deque[tuple[float, int]] = deque()
        self.trusts_progress = has_ordered_progress(source, prefix)

        self.changed = threading.Condition()  # protects the next three
        self.responses: list[Message] = []
        self.buffered = 0
        self.failure: Exception | None = None

        # Start one revision early: a watch from the compaction revision can miss its deletions.
        key, end = source.range_of(prefix)
        create = pb.WatchCreate(
            key=key, range_end=end, start_revision=revision, progress_notify=True
        )
        self.requests: SimpleQueue[Message] = SimpleQueue()
        self.requests.put(pb.WatchRequest(create=create))
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        try:
            for response in self.source.watch(iter(self.requests.get, None)):
                if response.compact_revision:
                    raise Compacted(f"{self.source.url} has compacted revision {self.revision}")
                if response.canceled:
                    reason = response.cancel_reason or "the watch was canceled"
                    status = "PERMISSION_DENIED" if "permission denied" in reason else "CANCELLED"
                    raise status_error(self.source.url, status, reason)
                with self.changed:
                    self.changed.wait_for(lambda: self.failure or self.buffered < BUFFER_BYTES)
                    if self.failure:
                        return
                    self.responses.append(response)
                    self.buffered += response.ByteSize()
            self.close()
        except Exception as error:
            self.close(error)

    def close(self, failure: Exception | None = None) -> None:
        ended = CommandError(f"{self.source.url}: the watch has ended", code=Exit.UNAVAILABLE)
        self.requests.put(None)
        with self.changed:
            self.failure = self.failure or failure or ended
            self.changed.notify()

    def probe(self) -> None:
        self.probed_at = time.time()
        revision = self.source.header(self.prefix).revision
        if revision < self.revision:
            message = f"{self.source.url} is at revision {revision}, behind its own watch"
            raise CommandError(message, code=Exit.UNAVAILABLE)
        self.probes.append((self.probed_at, revision))
        if revision > self.announced:
            self.requests.put(pb.WatchRequest(progress=b""))

    def take(self) -> list[tuple[int, list[Message]]]:
        """Return the revision and the events of each transaction that has arrived."""
        if not self.failure and abs(time.time() - self.probed_at) >= PROBE_SECONDS:
            self.probe()
        with self.changed:
            responses, self.responses, self.buffered = self.responses, [], 0
            self.changed.notify()
            if self.failure and not responses:
                raise self.failure

        transactions = []
        for response in responses:
            # A revision never spans responses, because we do not ask for fragments.
            for revision, events in groupby(response.events, lambda event: event.kv.mod_revision):
                if revision > self.revision:
                    transactions.append((revision, list(events)))
                    self.revision = revision
            self.announced = max(self.announced, self.revision)
            if not (response.events or response.created):
                self.announced = max(self.announced, response.header.revision)
                if self.trusts_progress:
                    self.revision = self.announced
        while self.probes and self.probes[0][1] <= self.announced:
            self.synced_at = self.probes.popleft()[0]
        self.settle()
        return transactions

    def settle(self) -> None:
        since, revision = self.settling
        if time.monotonic() - since >= OVERTAKING_SECONDS:
            self.settled, self.settling = revision, (time.monotonic(), self.announced)
        self.settled = max(self.settled, self.revision)
