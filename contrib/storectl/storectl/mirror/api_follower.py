"""Writes what the readers of an API mirror queue, across failures of either side."""

import json
import secrets
import sys
import time
from contextlib import closing, suppress
from dataclasses import replace
from typing import NoReturn

import psycopg

from storectl.database import connect, describe
from storectl.errors import CommandError
from storectl.etcd.calls import NoSpace
from storectl.etcd.client import shown
from storectl.etcd.messages import put
from storectl.kube import helm
from storectl.kube.client import Client
from storectl.kube.discovery import Resource, discover
from storectl.kube.redaction import is_redacted, redact_annotations
from storectl.mirror import marker_key
from storectl.mirror.api_kinds import (
    DEFINING,
    Kinds,
    check_spelling,
    is_chosen,
    is_wanted,
    unmatched,
)
from storectl.mirror.api_objects import Redactor, Renderer, is_secret
from storectl.mirror.api_reader import Reader
from storectl.mirror.api_source import OtherCluster, Source, identify
from storectl.mirror.api_target import (
    RESERVED_BYTES,
    ApiTarget,
    Change,
    Gap,
    Item,
    Position,
    Removal,
)
from storectl.mirror.follower import (
    API_SOURCE,
    DELAY_SECONDS,
    HEARTBEAT_SECONDS,
    REPORT_SECONDS,
    RETRY_SECONDS,
    is_transient,
)
from storectl.mirror.options import ApiOptions
from storectl.mirror.space import await_space
from storectl.mirror.target import UNVERIFIED, Conflict
from storectl.output import print_line, progress, warn

BATCH_SECONDS = 0.1
# The API server accepts 10,000 levels of nesting.  Such an object must not stop its kind.
RECURSION_LIMIT = 10_200


class ApiFollower:
    target: ApiTarget
    kinds: Kinds

    def __init__(self, options: ApiOptions, prefix: bytes) -> None:
        self.options, self.prefix = options, prefix
        self.client = Client(options.kubeconfig, options.context)
        self.source = Source(self.client, identify(self.client), self.client.server)
        self.marker_key = marker_key.load()
        self.owner = secrets.token_hex(8)
        self.has_started = False
        self.reported_at = 0.0
        self.versions: dict[str, str] = {}  # the written position of each kind

    def check_resumption(self) -> None:
        """Without --relist, refuse what would overwrite or delete the copy."""
        state = self.target.state
        if state.source_prefix != API_SOURCE:
            message = f"{shown(self.prefix)} is a mirror of an etcd"
            raise CommandError(message, "Choose another --origin, or --remove that mirror.")
        if not self.options.relist:
            Source(self.client, state.cluster_id, state.source).check(self.source.cluster_id)
        self.check_dropped_kinds()

    def check_dropped_kinds(self) -> None:
        copied = [position.resource for position in self.target.positions().values()]
        dropped = ", ".join(
            str(r) for r in copied if not is_wanted(r, self.options) and self.target.has_objects(r)
        )
        if not dropped:
            return
        if unknown := unmatched(self.options.kinds, [*copied, *discover(self.client).preferred()]):
            message = f'no kind matches "{unknown[0]}"; nothing was deleted from the copy'
            raise CommandError(message, 'Use the column NAME of "kubectl api-resources".')
        if not self.options.relist:
            message = (
                f"the copy has {dropped}, which the new choice of kinds or namespaces leaves out"
            )
            raise CommandError(message, "Add --relist to delete them from the copy.")

    def check_skipped_kinds(self) -> None:
        if skipped := self.options.skip_kinds:
            served = discover(self.client).preferred()
            copied = {position.resource.name for position in self.target.positions().values()}
            new = [r for r in served if r.name not in copied and is_chosen(r, self.options)]
            check_spelling(skipped, served, new)

    def redact(self, resource: Resource) -> None:
        """Remove stored values without the source's help: it may now forbid Secrets."""
        target, pending = self.target, Position(resource, is_redacted=False)
        redactor = Redactor(self.marker_key, (), keeps_records=self.options.helm_values)
        renderer = Renderer(self.prefix, resource, target.max_bytes - RESERVED_BYTES, redactor)
        target.advance(Change(pending, gap=Gap("relist")))
        for secret in target.objects(resource):
            rendered = renderer.render(secret)
            target.advance(Change(pending, put(rendered.key, value=rendered.value)))
        target.advance(Change(replace(pending, is_redacted=True)))

    def redact_remains(self, position: Position) -> None:
        """An earlier release kept more annotations, and an earlier run may have kept records."""
        target, keeps_records = self.target, self.options.helm_values
        redactor = Redactor(self.marker_key, (), keeps_records=keeps_records)
        renderer = Renderer(self.prefix, position.resource, target.max_bytes - RESERVED_BYTES, None)
        for secret in target.objects(position.resource):
            if helm.is_record(secret) and not (is_redacted(secret) or self.options.secret_values):
                redacted = redactor.redact(secret)
            else:
                redacted = redact_annotations(secret)
            if redacted != secret:
                rendered = renderer.render(redacted)
                target.advance(Change(position, put(rendered.key, value=rendered.value)))

    def claim(self) -> None:
        """Take the checkpoint over from any process that is still writing it."""
        target = self.target
        target.load()
        self.check_skipped_kinds()
        if target.value:
            self.check_resumption()
        else:
            self.target.check_unused()
            target.begin()
        state = target.state
        state.owner, state.source_prefix = self.owner, API_SOURCE
        for position in target.positions().values():
            if position.is_redacted:
                self.redact_remains(position)
            if not is_wanted(position.resource, self.options):
                progress(f"deleting {position.resource} from the copy")
                target.remove_kind(Removal(position.resource, Gap("removed kind")))
            elif is_secret(position.resource) and not (
                position.is_redacted or self.options.secret_values
            ):
                self.redact(position.resource)
            elif self.options.relist:
                target.advance(Change(replace(position, version=""), gap=Gap("relist")))
        # Last, so that no position of one cluster is ever valid for another.
        state.source, state.cluster_id = self.source.server, self.source.cluster_id
        target.commit()
        self.has_started = True
        progress(f"mirroring {self.source.server} into {shown(self.prefix)}")
        if not self.source.cluster_id:
            warn("namespace kube-system is forbidden, so only the address identifies the cluster")

    def apply(self, item: Item) -> None:
        target = self.target
        if isinstance(item, Removal):
            target.remove_kind(item)
            self.versions.pop(str(item.resource), None)
            return
        resource = item.position.resource
        if item.op and target.now() - target.state.synced_at > DELAY_SECONDS:
            is_late = target.now() - target.parts.last_current(resource).time > DELAY_SECONDS
            target.note_gap(Gap("delay"), resource if is_late else None)
        target.advance(item)
        self.versions[str(resource)] = item.position.version
        if item.op and resource.kind in DEFINING:
            self.kinds.rediscover.set()

    def note_problems(self) -> list[Reader]:
        """Return the readers that count.  One that has copied before is never just skipped."""
        readers, stale = [], []
        for name, reader in sorted(self.kinds.readers.items(), reverse=True):
            # Its thread sets is_skipped first, so read each once, and the problem first.
            problem, is_skipped, kind = reader.problem, reader.is_skipped, reader.resource.name
            effect = f"skipping {name}" if is_skipped else f"{name} are stale"
            advice = "" if is_skipped else f"; to drop them, use --skip-kinds {kind} --relist"
            self.kinds.report(name, problem and f"{effect}: {problem}{advice}")
            if is_skipped:
                continue
            readers.append(reader)
            if problem:
                stale.append(reader.resource)
            if reader.failures == 1:
                self.kinds.rediscover.set()
        if stale:
            self.target.note_stale(stale)
        return readers

    def note_current(
        self, settled: dict[Resource, float], readers: list[Reader], confirmed_at: float
    ) -> None:
        """Tell the target which kinds have no gap.  "settled" has the time that each one covers."""
        recent = time.time() - HEARTBEAT_SECONDS
        current = {r: at for r, at in settled.items() if at > recent and self.versions.get(str(r))}
        if confirmed_at > recent:
            behind = [reader.resource for reader in readers if reader.resource not in current]
            at = min([confirmed_at, *current.values()]) + self.target.clock_offset
            self.target.parts.update(current, behind, at)

    def step(self) -> None:
        kinds, target = self.kinds, self.target
        if kinds.error:
            raise kinds.error
        gap = target.state.gap
        # Read the readers' state before the queue, which then has all that the state covers.
        confirmed_at = self.source.confirmed_at if kinds.is_discovered else 0
        readers = self.note_problems()
        synced_at = min([confirmed_at, *(reader.current_at() for reader in readers)])
        unverified = [reader.resource for reader in readers if reader.needs_comparison()]
        settled = {r.resource: r.current_at() for r in readers if not (r.repair or r.problem)}
        # A mirror that may read no kind must not look as if it followed the cluster.
        is_whole = 0 < len(settled) == len(readers)
        for item in kinds.queue.take():
            self.apply(item)

        numbers = [int(v) for v in self.versions.values() if v.isdecimal() and len(v) <= 18]
        target.state.revision = max(numbers, default=target.state.revision)
        is_whole = is_whole and all(self.versions.values())  # no list is half written
        for resource in unverified:
            target.note_gap(Gap(UNVERIFIED), resource)
            settled.pop(resource, None)
        self.note_current(settled, readers, confirmed_at)
        if is_whole and synced_at:
            target.state.synced_at = max(target.state.synced_at, synced_at + target.clock_offset)
        if not is_whole or time.time() - synced_at >= HEARTBEAT_SECONDS:
            target.fall_behind()
        elif not unverified:
            target.end_gap()
            self.report(len(readers), synced_at)
        # A mirror that never synchronized shows as stalled only if it stops writing.
        is_copying = readers and time.time() - confirmed_at < HEARTBEAT_SECONDS
        is_alive = target.state.synced_at or is_copying
        is_due = abs(target.now() - target.state.updated_at) >= HEARTBEAT_SECONDS and is_alive
        if target.batch or is_due or gap != target.state.gap:
            target.commit()

    def report(self, kinds: int, synced_at: float) -> None:
        if time.time() - self.reported_at >= REPORT_SECONDS:
            self.reported_at = time.time()
            revision, lag = self.target.state.revision, round(self.reported_at - synced_at, 2)
            status = {"source_revision": revision, "lag_seconds": lag, "kinds": kinds}
            text = f"following {kinds} kinds at resource version {revision}, lag {lag} s"
            print_line(json.dumps(status) if self.options.json else text)

    def follow(self) -> NoReturn:
        session = connect(self.options)
        with closing(session.connection):
            self.target = ApiTarget(session, self.prefix)
            while not self.has_started:
                with suppress(Conflict):
                    self.claim()
            if self.target.state.owner != self.owner:
                raise CommandError("another process has taken over or removed this mirror")
            self.versions = {name: p.version for name, p in self.target.positions().items()}
            self.kinds = Kinds(self.source, self.target, self.options, self.marker_key)
            try:
                self.kinds.start()
                while True:
                    began = time.monotonic()
                    self.step()
                    time.sleep(max(0, began + BATCH_SECONDS - time.monotonic()))
            finally:
                self.kinds.stop()

    def run(self) -> NoReturn:
        """The readers retry the source.  After a failure of the store, all resume from it."""
        sys.setrecursionlimit(RECURSION_LIMIT)
        problem, failed_at = "", 0.0
        while True:
            try:
                self.follow()
            except Conflict:
                continue
            except NoSpace as error:
                await_space(error, self.options, self.prefix)
            except OtherCluster:
                message = f"{shown(self.prefix)} was copied from a different cluster"
                hint = "Use --origin for another cluster, or --relist to overwrite the copy."
                raise CommandError(f"{message} than {self.client.server}", hint) from None
            except (CommandError, psycopg.Error) as error:
                if not (self.has_started and is_transient(error)):
                    raise
                if describe(error) != problem or time.time() - failed_at > REPORT_SECONDS:
                    warn(f"{describe(error)}; retrying")
                problem, failed_at = describe(error), time.time()
                time.sleep(RETRY_SECONDS)
