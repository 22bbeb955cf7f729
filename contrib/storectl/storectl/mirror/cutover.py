"""Verifies a mirror and makes its keys ready for the source's clients.

Every step can be repeated.  The checkpoint's phase pauses the following process meanwhile.
"""

import hashlib
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import psycopg

from storectl import integrity
from storectl.backup.tenant.leases import Choice, kept_alive
from storectl.database import Session
from storectl.errors import CommandError
from storectl.etcd import resumption, stamps
from storectl.etcd.accounts import Accounts
from storectl.etcd.calls import decode
from storectl.etcd.client import Compacted, shown
from storectl.etcd.messages import delete, pb, put
from storectl.mirror import compaction, revisions, rollback, users
from storectl.mirror.feed import Feed
from storectl.mirror.follower import Follower
from storectl.mirror.target import FLUSH_REQUESTS, Stored

# Longer than the 2 s between the leader election writes of Kubernetes' controllers.
QUIET_SECONDS = 2.5
# These providers authenticate the key along with the value.
BOUND_TO_KEY = (b"k8s:enc:aesgcm:", b"k8s:enc:kms:")


class Cutover:
    def __init__(self, follower: Follower) -> None:
        self.follower = follower
        self.source = follower.source
        self.target = follower.target
        self.count = 0
        self.leased: dict[bytes, int] = {}
        self.listed: dict[bytes, Stored] = {}  # the source's keys, under the store's names
        self.outdated: set[bytes] = set()  # keys with a lower mod_revision than in the source
        self.is_exact = False  # keys keep their mod_revision
        self.accounts = Accounts()
        self.deletions: list[users.Request] = []  # of users and roles
        self.leases: dict[int, Choice] = {}  # the store's, by the source's ID

    def catch_up(self, feed: Feed, *, must_be_quiet: bool) -> int:
        """Apply the changes up to the source's current revision, and return that."""
        goal: int = self.source.header(self.follower.prefix).revision
        heard_at = time.monotonic()
        # Without reliable progress notifications, only silence shows that nothing is pending.
        patience = 60 if feed.trusts_progress else QUIET_SECONDS
        while feed.revision < goal and time.monotonic() - heard_at < patience:
            for event in self.follower.step(feed):
                heard_at = time.monotonic()
                key = self.follower.rename(event.kv.key)
                if event.deleted and self.leased.pop(key, 0):
                    self.count -= 1
                elif must_be_quiet:
                    message = f"a client still writes to the source: {shown(event.kv.key)}"
                    raise CommandError(message, "Stop all API servers, and repeat the command.")
        return max(goal, feed.revision)

    def checked_contents(self) -> dict[bytes, Stored]:
        """Damage could hide a surplus key, which the other members would serve afterwards."""
        with integrity.checked(self.target.session, integrity.STATE):
            return self.target.contents()

    def verify(self, revision: int) -> None:
        """Compare every key and value of both sides."""
        self.listed = {}
        with ThreadPoolExecutor(1) as pool:
            contents = pool.submit(self.checked_contents)
            for kv in self.source.scan(self.follower.prefix, revision):
                key, value = self.follower.rename(kv.key), kv.value
                if value.startswith(BOUND_TO_KEY) and key != kv.key:
                    message = f"{shown(kv.key)} could not be decrypted under another prefix"
                    raise CommandError(message, "Migrate this cluster without --origin.")
                # kine leaves out the version, and sometimes the create_revision.
                numbers = max(kv.version, 1), kv.create_revision or kv.mod_revision
                digest = hashlib.sha256(value).digest()
                self.listed[key] = Stored(digest, kv.mod_revision, kv.lease, *numbers)
        stored, different = contents.result(), []
        self.count, self.leased, self.outdated = len(self.listed), {}, set()
        for key, (digest, mod_revision, lease, *_) in self.listed.items():
            ours = stored.pop(key, None)
            if ours is None or ours.digest != digest or ours.lease:
                different.append(key)
            elif lease:
                self.leased[key] = lease
            elif ours.mod_revision < mod_revision and not self.is_exact:
                self.outdated.add(key)
        if different := sorted([*different, *stored]):
            names = ", ".join(map(shown, different[:5]))
            message = f"keys that differ from the source: {len(different)}, including {names}"
            raise CommandError(message, "Add --relist to overwrite the store's copy.")
        self.follower.is_verified = True

    def check_result(self) -> None:
        """Read back what clients will find.  Only keys with a lease can have gone meanwhile."""
        stored, wrong = self.target.contents(), []
        for key, theirs in self.listed.items():
            ours = stored.pop(key, None)
            if ours is None:
                is_right = bool(theirs.lease)
            else:
                lease = self.leases[theirs.lease].id if theirs.lease in self.leases else 0
                revision = max(theirs.mod_revision, 0 if self.is_exact else ours.mod_revision)
                is_right = ours == theirs._replace(mod_revision=revision, lease=lease)
                is_right = is_right and bool(lease) == bool(theirs.lease)
            if not is_right:
                wrong.append(key)
        if wrong := sorted([*wrong, *stored]):
            message = f"keys that changed during the cutover: {len(wrong)}, such as"
            hint = "Stop the store's clients of this prefix, and repeat the command with --relist."
            raise CommandError(f"{message} {shown(wrong[0])}", hint)

    def grant(self, ttls: dict[int, int]) -> dict[int, int]:
        """Create leases, and return the store's ID for each of the source's."""
        keeps_ids = self.target.state.cluster_id != 0
        requests = [
            pb.LeaseGrantRequest(ttl=ttl, id=lease if keeps_ids else 0).SerializeToString()
            for lease, ttl in ttls.items()
        ]
        answers, granted = self.target.submit("Lease/LeaseGrant", requests), {}
        for lease, answer in zip(ttls, answers, strict=True):
            if not answer.endswith(b"lease already exists"):
                granted[lease] = decode("Lease/LeaseGrant", answer).id
            elif self.target.call("Lease/LeaseKeepAlive", id=lease).ttl == ttls[lease]:
                granted[lease] = lease  # from an earlier attempt, or another prefix of the source
            else:
                raise CommandError(f"the store has a different lease with the ID {lease:x}")
        return granted

    def ttl_of(self, lease: int) -> int:
        """Return the granted TTL, or 0 if the lease has ended.  kine uses the TTL as the ID."""
        if self.target.state.cluster_id == 0:
            return lease
        return int(self.source.call("Lease/LeaseTimeToLive", id=lease).granted_ttl)

    def unused_leases(self) -> list[int]:
        """A lease without keys belongs to no prefix."""
        if self.follower.prefix or self.target.state.cluster_id == 0:
            return []
        return [lease.id for lease in self.source.call("Lease/LeaseLeases").leases]

    def carry_leases(self, renewed: list[Choice]) -> None:
        keys: dict[int, list[bytes]] = defaultdict(list, {id: [] for id in self.unused_leases()})
        for key, lease in self.leased.items():
            keys[lease].append(key)
        ttls = {lease: self.ttl_of(lease) for lease in keys}
        for key, lease in self.leased.items():
            if ttls[lease] <= 0:
                self.target.add([delete(key)])
                self.count -= 1
        live = [item for item in ttls.items() if item[1] > 0]
        for start in range(0, len(live), FLUSH_REQUESTS):
            for lease, ours in self.grant(dict(live[start : start + FLUSH_REQUESTS])).items():
                self.leases[lease] = Choice(ours, ttls[lease], exists=True)
                renewed.append(self.leases[lease])
                for key in keys[lease]:
                    self.target.add([put(key, lease=ours, ignore_value=True)])
            self.target.commit()
        self.target.commit()

    def wanted_stamps(self) -> Iterator[stamps.Stamps]:
        for key, expected in self.target.mod_revisions().items():
            if theirs := self.listed.get(key):
                revision = theirs.mod_revision if self.is_exact else expected
                yield stamps.Stamps(key, theirs.create_revision, revision, theirs.version, expected)

    def finish(self, seen: int) -> None:
        """Carry everything but the values, and end the mirror."""
        # Keys can expire in the store from here on, so an interruption requires a relist.
        revision, self.target.state.revision = self.target.state.revision, 0
        self.target.commit()
        users.submit(self.target, self.deletions)
        users.write(self.target, self.accounts)
        renewed: list[Choice] = []
        with kept_alive(Session(self.target.session.parameters), renewed):
            self.carry_leases(renewed)
            if self.is_exact:
                compaction.compact(self.target, self.follower.options)
            stamps.apply(self.target, self.wanted_stamps())
            self.check_result()
            resumption.forbid(self.target.session, self.target.key, seen)
            if self.target.state.gap:
                self.target.close_gap()
            rollback.note_source(self.target, self.listed, self.accounts)
            self.target.state.revision, self.target.state.phase = revision, "finished"
            self.target.commit()

    def settle(self) -> int:
        """Make sure that the copy is final and its revisions are higher; return the source's."""
        with self.follower.watch() as feed:
            revision = self.catch_up(feed, must_be_quiet=False)
            quiet_until = time.monotonic() + QUIET_SECONDS
            self.verify(revision)
            time.sleep(max(0, quiet_until - time.monotonic()))
            revision = self.catch_up(feed, must_be_quiet=True)
            if not revisions.is_past(self.target, revision):
                revisions.confirm_advance(self.target, self.follower.options)
                revisions.advance(self.target, revision, self.follower.options)
            for key in sorted(self.outdated):
                self.target.add([put(key, ignore_value=True)])
            self.target.commit()
            revision = self.catch_up(feed, must_be_quiet=True)
        if not revisions.is_past(self.target, revision):
            message = f"could not advance the store beyond revision {revision}"
            raise CommandError(message, "Repeat the command.")
        return revision

    def release(self) -> None:
        """Let the following process continue after a failure."""
        with suppress(CommandError, psycopg.Error):
            self.target.load()
            if self.target.state.phase == "cutover":
                self.target.state.phase = "following"
                self.target.commit()

    def prepare(self) -> None:
        """Whatever can refuse the cutover comes before it pauses the mirror."""
        options = self.follower.options
        header = self.source.header(self.follower.prefix)
        self.follower.check()
        self.is_exact = compaction.decide(self.target, options)
        if users.are_copied(self.source, options):
            self.accounts = users.read(self.source, self.target)
            is_repeated = rollback.was_cut_over(self.target)
            self.deletions = users.deletions(
                self.target, self.accounts, options, is_repeated=is_repeated
            )
        elif header.cluster_id and not options.without_users:
            users.warn_of_left_out(self.source)
        self.follower.prepare_revisions()

    def run(self) -> dict[str, int]:
        self.prepare()
        self.follower.claim("cutover")
        try:
            try:
                revision = self.settle()
            except Compacted as error:
                self.follower.require_relist(error)
                revision = self.settle()
            self.finish(revision)
        finally:
            self.release()
        return {
            "keys": self.count,
            "leases": len(self.leases),
            "users": len(self.accounts.users),
            "roles": len(self.accounts.roles),
            "keeps_mod_revisions": self.is_exact,
            "source_revision": revision,
            "revision": self.target.revision,
        }
