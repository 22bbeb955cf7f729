"""Compares a copy with its source while the mirror runs.

A watch cannot tell that its source was restored from a backup, or that it has lost an event.  Each
page is read at the revision that the copy has reached by then, so a pass needs no old snapshot,
holds one page in memory, and lets the mirror apply changes in between.
"""

import hashlib
import time

from storectl.etcd.client import Compacted, Pages, shown
from storectl.mirror.feed import Feed
from storectl.mirror.target import Target

REASON = "difference"
NOTE = b"compared"
# A periodic pass stays below both limits.
BYTES_PER_SECOND = 1_000_000
SHARE_OF_TIME = 0.1
# The first pass after resuming takes turns of this length with the watch, and does not pause.
TURN_SECONDS = 0.25
RETRY_SECONDS = 0.5


class Differs(Exception):
    """The copy is not what the source had at the same revision."""


def note_equal(target: Target, revision: int, when: float) -> None:
    """Record that the copy was right at a revision of the store, and at a time on its clock."""
    target.add_note(NOTE, b"%d %d" % (revision, when))


def open_gap(target: Target) -> None:
    """A difference can have existed ever since the last complete pass began."""
    try:
        revision, when = map(int, target.read_note(NOTE).split())
    except ValueError:
        revision, when = target.first_revision, 0
    target.open_gap(REASON)
    target.state.gap_revision = min(target.state.gap_revision, revision)
    target.state.gap_since = min(target.state.gap_since, when)


class Comparison:
    def __init__(self, feed: Feed, target: Target, interval: float, is_verified: bool) -> None:
        self.feed = feed
        self.target = target
        self.interval = interval
        self.is_verified = is_verified
        self.due_at = time.monotonic() + (interval if is_verified else 0)
        self.pages: Pages | None = None  # of the pass in progress
        self.compared_to = b""  # the first key of the store that the pass has not covered
        self.began = (0, 0.0)

    def rename(self, key: bytes) -> bytes:
        return self.target.prefix + key[len(self.feed.prefix) :]

    def compare_page(self) -> int:
        """Return the size of the page."""
        if self.pages is None:
            self.pages, self.compared_to = Pages(self.feed.source, self.feed.prefix), b""
            self.began = self.target.revision, self.target.now()
        page = self.pages.read(self.feed.settled)
        end = self.rename(self.pages.start) if page.more else b""
        stored = self.target.contents(self.compared_to, end)
        ours = {key: (value.digest, value.lease) for key, value in stored.items()}
        theirs = {self.rename(kv.key): (hashlib.sha256(kv.value).digest(), 0) for kv in page.kvs}
        if different := ours.items() ^ theirs.items():
            raise Differs(f"the copy differs from the source at {shown(min(different)[0])}")
        self.compared_to = end
        if not page.more:
            note_equal(self.target, *self.began)
            self.pages, self.is_verified = None, True
        return int(page.ByteSize())

    def step(self) -> bool:
        """Compare what is due, and tell whether a pass has been completed.

        All that the feed has returned must have been written.
        """
        started_at = time.monotonic()
        if started_at < self.due_at:
            return self.is_verified
        try:
            size = self.compare_page()
            while not self.is_verified and time.monotonic() - started_at < TURN_SECONDS:
                size = self.compare_page()
        except Compacted:
            # The watch will either pass the compaction or report it.
            self.due_at = time.monotonic() + RETRY_SECONDS
            return self.is_verified
        if self.is_verified:
            now = time.monotonic()
            period = max(size / BYTES_PER_SECOND, (now - started_at) / SHARE_OF_TIME)
            self.due_at = max(started_at + period, now + (0 if self.pages else self.interval))
        return self.is_verified
