"""Copies a prefix and applies its changes, across failures of either side."""

import hashlib
import json
import os
import secrets
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress

import psycopg

from storectl.database import connect, describe, is_unavailable
from storectl.errors import CommandError, Exit
from storectl.etcd.calls import NoSpace
from storectl.etcd.client import Compacted, Etcd, shown
from storectl.etcd.messages import Message, delete, put
from storectl.keys import MIRROR_RECORDS, prefix_end
from storectl.mirror import comparison, revisions
from storectl.mirror.feed import Feed
from storectl.mirror.options import EtcdOptions
from storectl.mirror.space import await_space
from storectl.mirror.target import UNVERIFIED, Conflict, Target, TooLarge, size_of
from storectl.output import progress, warn

BATCH_SECONDS = 0.05
RETRY_SECONDS = 1
REPORT_SECONDS = 60
# The views store.mirrors and store.mirror_gaps have the same two constants.
HEARTBEAT_SECONDS = 5
DELAY_SECONDS = 15
API_SOURCE = "kubernetes-api"  # the source_prefix of a mirror of an API server


class Finished(Exception):
    """The mirror was cut over, and must never write again."""


def is_transient(error: Exception) -> bool:
    if isinstance(error, CommandError):
        return error.code == Exit.UNAVAILABLE
    # OperationalError includes statements that were canceled for blocking the store's workers.
    return is_unavailable(error) or isinstance(error, psycopg.OperationalError)


class Follower:
    source: Etcd
    target: Target

    def __init__(self, options: EtcdOptions, login: tuple[str, str] | None) -> None:
        self.options = options
        self.login = login
        self.urls: list[str] = options.source.split(",")
        self.prefix: bytes = options.prefix
        self.owner = secrets.token_hex(8)
        self.has_started = False
        self.is_verified = False  # the copy was compared with the source since the watch began

    def rename(self, key: bytes) -> bytes:
        if not self.prefix and key.startswith(MIRROR_RECORDS):
            hint = 'Run "storectl mirror --remove" on the source, or choose a --prefix.'
            raise CommandError(f"the source has the record of a mirror: {shown(key)}", hint)
        return self.target.prefix + key[len(self.prefix) :]

    def connect_source(self) -> Etcd:
        """Try the endpoints in turn, beginning after the one that was used last."""
        files = self.options.from_ca, self.options.from_cert, self.options.from_key
        failures = []
        for url in list(self.urls):
            self.urls.append(self.urls.pop(0))
            try:
                source = Etcd(url, *files, self.login)
                source.header(self.prefix)
                return source
            except CommandError as error:
                if error.code != Exit.UNAVAILABLE:
                    raise
                failures.append(str(error))
        raise CommandError("; ".join(failures), code=Exit.UNAVAILABLE)

    @contextmanager
    def connected(self, *, may_be_finished: bool = False) -> Iterator[None]:
        session = connect(self.options)
        with closing(session.connection):
            self.target = Target(session, self.options.destination)
            if not may_be_finished:
                self.load()
            self.source = self.connect_source()
            with closing(self.source):
                yield

    def load(self) -> None:
        self.target.load()
        if self.target.state.source_prefix == API_SOURCE:
            message = f"{shown(self.target.prefix)} is a mirror of an API server, not of etcd"
            raise CommandError(message, "Choose another --origin.")
        if self.target.state.phase == "finished":
            raise Finished

    def require_keys(self) -> None:
        if self.source.first_key(self.prefix, prefix_end(self.prefix)) is None:
            if not self.prefix:
                raise CommandError(f"{self.source.url} has no keys")
            message = f"{self.source.url} has no keys with the prefix {shown(self.prefix)}"
            raise CommandError(message, "Set --prefix to the API server's --etcd-prefix.")

    def check_source(self) -> None:
        """Refuse to resume from a revision that means something else to this source."""
        state, header = self.target.state, self.source.header(self.prefix)
        hint = "Use --origin for another cluster, or --relist to overwrite the copy."
        if (
            state.cluster_id != header.cluster_id
            or state.source_prefix != os.fsdecode(self.prefix)
            or (not header.cluster_id and state.source not in self.urls)
        ):
            message = f"{shown(self.target.prefix)} was copied from a different cluster or prefix"
            raise CommandError(message, hint)

    def regression(self) -> str | None:
        ours, theirs = self.target.state.revision, self.source.header(self.prefix).revision
        return f"the source's revision went back from {ours} to {theirs}" if theirs < ours else None

    def check(self) -> None:
        """Refuse a start before anything has changed."""
        if self.prefix:
            self.source.warn_of_other_prefixes(self.prefix)
        self.require_keys()
        if not self.target.value:
            self.target.check_unused()
        elif not self.options.relist:
            self.check_source()
            if self.options.cutover and (message := self.regression()):
                raise CommandError(message, "Add --relist to overwrite the store's copy.")

    def prepare_revisions(self) -> None:
        revisions.prepare(self.target, self.source.header(self.prefix).revision, self.options)

    def claim(self, phase: str) -> None:
        """Take the checkpoint over from any process that is still writing it."""
        cluster_id = self.source.header(self.prefix).cluster_id
        is_new = not self.target.value
        while not self.has_started:
            self.load()
            if is_new == bool(self.target.value):
                raise Conflict("another process has just created or removed this mirror")
            state = self.target.state
            state.source, state.source_prefix = self.source.url, os.fsdecode(self.prefix)
            state.cluster_id, state.phase = cluster_id, phase
            if phase == "following":
                state.owner = self.owner
            if is_new or self.options.relist:
                self.invalidate()
            with suppress(Conflict):
                self.target.commit()
                self.has_started = True

    def resume(self) -> None:
        if self.target.state.phase == "cutover":
            progress("paused for a cutover; if that was killed, repeat it or restart this command")
        while self.target.state.phase == "cutover":
            time.sleep(RETRY_SECONDS / 4)
            self.load()
        if self.target.state.owner != self.owner:
            raise CommandError("another process has taken over or removed this mirror")
        self.check_source()

    def invalidate(self, reason: str = "relist") -> None:
        self.target.open_gap(reason if self.target.value else "initial copy")
        self.target.state.revision = 0

    def relist(self) -> None:
        """Write the differences from the source's current state."""
        self.invalidate()
        self.target.commit()
        self.require_keys()
        stored, written = self.target.contents(), 0
        excesses: list[TooLarge] = []
        revision = self.source.header(self.prefix).revision
        progress(f"copying {shown(self.prefix)} at revision {revision}")
        for kv in self.source.scan(self.prefix, revision):
            key = self.rename(kv.key)
            old = stored.pop(key, None)
            if old is None or old.lease or old.digest != hashlib.sha256(kv.value).digest():
                try:
                    self.target.add([put(key, value=kv.value)])
                    written += 1
                except TooLarge as error:
                    excesses.append(error)
        if excesses:
            hints = dict.fromkeys(str(error.hint) for error in excesses)
            raise CommandError("\n".join(map(str, excesses)), " ".join(hints))
        for key in stored:
            self.target.add([delete(key)])
        self.target.state.revision = revision
        self.target.commit()
        comparison.note_equal(self.target, self.target.revision, self.target.now())
        progress(f"wrote {written} keys and deleted {len(stored)}")

    def watch(self) -> closing[Feed]:
        """Resume or relist.  A restored source can have reused the revision of the checkpoint."""
        if message := self.regression():
            self.require_relist(message, "source restored")
        self.is_verified = not self.target.state.revision
        if self.is_verified:
            self.relist()
        elif not self.target.state.gap:
            self.target.open_gap(UNVERIFIED)
        return closing(Feed(self.source, self.prefix, self.target.state.revision))

    def apply(self, revision: int, events: list[Message]) -> None:
        """Queue a transaction.  Keys get no lease, because the source reports their expiry."""
        target = self.target
        last = {self.rename(event.kv.key): event for event in events}
        ops = [delete(key) if e.deleted else put(key, value=e.kv.value) for key, e in last.items()]
        if len(ops) == 1 or target.fits(len(ops), size_of(ops)):
            target.add(ops)
            target.state.revision = revision
            return

        target.commit()
        ops = list(target.merge_deletions(ops))
        if target.fits(len(ops), size_of(ops)):
            target.add(ops)
        else:
            warn(
                f"splitting revision {revision} ({len(ops)} operations, {size_of(ops)} bytes);"
                " raise store.etcd_max_txn_ops or store.etcd_max_request_bytes"
            )
            target.open_gap("split transaction")
            for op in ops:
                target.add([op])
        target.state.revision = revision
        target.commit()

    def step(self, feed: Feed) -> list[Message]:
        """Write the events that have arrived, and return them."""
        time.sleep(BATCH_SECONDS)
        target, transactions = self.target, feed.take()
        if transactions and target.now() - target.state.synced_at > DELAY_SECONDS:
            target.open_gap("delay")
        for transaction in transactions:
            self.apply(*transaction)
        target.state.revision = feed.revision
        is_due = abs(target.now() - target.state.updated_at) >= HEARTBEAT_SECONDS
        if feed.synced_at:
            target.state.synced_at = feed.synced_at + target.clock_offset
        if time.time() - feed.synced_at >= HEARTBEAT_SECONDS:
            target.fall_behind()
        elif not target.state.gap:
            target.state.gap_revision = 0
        elif self.is_verified:
            target.close_gap()
            is_due = True
        if target.batch or is_due:
            target.commit()
        return [event for _, events in transactions for event in events]

    def require_relist(self, cause: object, reason: str = "relist") -> None:
        warn(f"{cause}; relisting and recording a gap in the history")
        self.invalidate(reason)
        self.target.commit()

    def follow(self) -> None:
        """Return only if a relist is needed."""
        reported_at = 0.0
        try:
            with self.watch() as feed:
                interval = self.options.compare_interval
                check = comparison.Comparison(feed, self.target, interval, self.is_verified)
                while True:
                    self.is_verified = check.step()
                    self.step(feed)
                    is_current = feed.synced_at and self.is_verified
                    if is_current and time.time() - reported_at >= REPORT_SECONDS:
                        reported_at = time.time()
                        lag = round(reported_at - feed.synced_at, 2)
                        status = {"source_revision": feed.revision, "lag_seconds": lag}
                        text = f"following at revision {feed.revision}, lag {lag} s"
                        print(json.dumps(status) if self.options.json else text)
        except Compacted as error:
            self.require_relist(error)
        except comparison.Differs as error:
            comparison.open_gap(self.target)
            self.require_relist(error, comparison.REASON)

    def run(self) -> None:
        """Follow until the cutover.  Failures are retried once the mirror has started."""
        problem = None
        while True:
            try:
                with self.connected():
                    if self.has_started:
                        self.resume()
                    else:
                        self.check()
                        self.prepare_revisions()
                        self.claim("following")
                    problem = None
                    self.follow()
            except Conflict:
                continue
            except NoSpace as error:
                await_space(error, self.options, self.options.destination)
            except (CommandError, psycopg.Error) as error:
                if not (self.has_started and is_transient(error)):
                    raise
                if problem != (problem := describe(error)):
                    warn(f"{problem}; retrying")
                time.sleep(RETRY_SECONDS)
