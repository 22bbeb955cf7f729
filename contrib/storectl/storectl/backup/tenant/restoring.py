"""Makes the keys with a prefix equal to those of a file, or of a time, in a live store.

The differences are written like any client's changes, so other tenants notice nothing.  There is
no progress to keep: a repeated command finds fewer differences.
"""

import hashlib
import secrets
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import NamedTuple

from psycopg.errors import ReadOnlySqlTransaction

from storectl import integrity
from storectl.backup import backup_files, formats, records
from storectl.backup.records import Key, Lease
from storectl.backup.snapshot_file import SnapshotFile
from storectl.backup.tenant import leases, moving, sources
from storectl.backup.tenant.options import RestoreOptions
from storectl.backup.tenant.sources import Scope
from storectl.cluster import advancing
from storectl.cluster_id import is_related
from storectl.database import Session, connect
from storectl.errors import CommandError, Exit
from storectl.etcd.calls import EtcdCalls, FailedPrecondition, await_deletion, call, decode
from storectl.etcd.client import shown
from storectl.etcd.messages import Message, delete, pb, put
from storectl.history.subject import resolve_time
from storectl.keys import prefix_end
from storectl.output import Table, confirm, progress, report, warn

BATCH_REQUESTS = 100
BATCH_BYTES = 250_000
MAX_REST_SECONDS = 0.1
PROGRESS_KEYS = 10_000
SHOWN_DIRECTORIES = 40
SHOWN_BYTES = 80  # of a directory's name
ACTIONS = ("create", "replace", "delete", "keep")

LIVE = f"SELECT key, sha256(value), length(value), lease FROM store.keys WHERE {sources.IN_SCOPE}"


class State(NamedTuple):
    digest: bytes
    size: int
    lease: int


@dataclass
class Plan:
    wanted: dict[bytes, State]
    live: dict[bytes, State]
    choices: list[leases.Choice] = field(default_factory=list)
    skipped: set[bytes] = field(default_factory=set)  # their lease has ended; they stay as they are
    outdated: set[bytes] = field(default_factory=set)  # in version or revisions

    def __post_init__(self) -> None:
        for key in self.skipped:
            self.live.pop(key, None)

    def action(self, key: bytes) -> str:
        if key not in self.wanted:
            return "delete"
        if key not in self.live:
            return "create"
        is_same = self.wanted[key] == self.live[key] and key not in self.outdated
        return "keep" if is_same else "replace"

    def actions(self) -> Iterator[tuple[bytes, str]]:
        return ((key, self.action(key)) for key in sorted(self.wanted.keys() | self.live.keys()))

    def grows(self, key: bytes) -> bool:
        return key not in self.live or self.wanted[key].size > self.live[key].size


def read_live(session: Session, scope: Scope) -> dict[bytes, State]:
    await_deletion(session, scope.prefix)
    sources.check_readable(session, scope.prefix)
    with session.connection.cursor() as cursor:
        cursor.execute(LIVE, scope.arguments())
        return {bytes(key): State(bytes(digest), *rest) for key, digest, *rest in cursor}


def make_plan(session: Session, file: SnapshotFile, scope: Scope) -> Plan:
    wanted, ttls = {}, {}
    for record in formats.read(file, scope.prefix):
        if isinstance(record, Lease):
            ttls[record.id] = record.ttl
        else:
            digest = hashlib.sha256(record.value).digest()
            wanted[record.key] = State(digest, len(record.value), record.lease)
    if not wanted:
        what = "no key" if scope.origin is None else "no retained object"
        message = f"{what} has the prefix {shown(scope.prefix)} there; nothing was changed"
        raise CommandError(message, "Check the prefix, or choose another snapshot or time.")

    live = read_live(session, scope)
    used = {state.lease for state in live.values()}
    choices = {
        lease: leases.choose(session, scope.prefix, lease, ttls.get(lease, 0), used)
        for lease in {state.lease for state in wanted.values()} - {0}
    }
    ids = {lease: choice.id for lease, choice in choices.items() if choice} | {0: 0}
    kept = {
        key: state._replace(lease=ids[state.lease])
        for key, state in wanted.items()
        if state.lease in ids
    }
    if skipped := wanted.keys() - kept.keys():
        progress(f"skipping {len(skipped)} keys whose leases have ended")
    is_move = is_foreign(session, file)
    outdated = moving.outdated_keys(session, file, scope.prefix) if is_move else set()
    return Plan(kept, live, [*filter(None, choices.values())], skipped, outdated)


def describe(plan: Plan, prefix: bytes) -> str:
    """Count by the first part after the prefix, which is the resource or its API group.

    Losses come first, so that a long plan does not hide them.
    """
    counts: dict[bytes, Counter[str]] = defaultdict(Counter)
    for key, action in plan.actions():
        counts[key[len(prefix) :].partition(b"/")[0]][action] += 1
    changed = [name for name, count in counts.items() if count.keys() != {"keep"}]
    changed.sort(key=lambda name: (not counts[name]["delete"], not counts[name]["replace"]))
    rows: list[list[object]] = [["KEYS", *map(str.upper, ACTIONS)]]
    for name in changed[:SHOWN_DIRECTORIES]:
        start = name[:SHOWN_BYTES] + b"..." * (len(name) > SHOWN_BYTES)
        rows.append([shown(prefix + start), *(counts[name][action] for action in ACTIONS)])
    if omitted := changed[SHOWN_DIRECTORIES:]:
        rest = sum((counts[name] for name in omitted), Counter[str]())
        rows.append([f"({len(omitted)} more)", *(rest[action] for action in ACTIONS)])
    total = sum(counts.values(), Counter())
    return Table().format([*rows, ["total", *(total[action] for action in ACTIONS)]])


def check_quota(quota: Message, plan: Plan) -> None:
    """The store refuses a write that adds to a prefix which then exceeds that limit."""
    prefix = quota.prefix
    wanted, live = (
        {key: len(key) + state.size for key, state in states.items() if key.startswith(prefix)}
        for states in (plan.wanted, plan.live)
    )
    n_keys = quota.keys + len(wanted) - len(live)
    n_bytes = quota.bytes + sum(wanted.values()) - sum(live.values())
    if 0 <= quota.max_keys < n_keys and wanted.keys() - live.keys():
        excess = f"{n_keys - quota.max_keys} keys"
    elif 0 <= quota.max_bytes < n_bytes and any(map(plan.grows, wanted)):
        excess = f"{n_bytes - quota.max_bytes} bytes"
    else:
        return
    raise CommandError(
        f"the restore would exceed the quota of {shown(prefix)} by {excess}; nothing was changed",
        'Raise it with "storectl quota set".',
    )


def check_quotas(session: Session, plan: Plan, prefix: bytes) -> None:
    response = call(session, "Quota/QuotaList", key=prefix, range_end=prefix_end(prefix))
    for quota in response.quotas:
        if prefix.startswith(quota.prefix) or quota.prefix.startswith(prefix):
            check_quota(quota, plan)


def check_mirrors(session: Session, keys: list[bytes]) -> None:
    """Refuse if one of some sorted keys is in a read-only mirror.

    A tenant cannot read the mirrors' checkpoints.  But the store also checks the failure branch
    of a transaction without comparisons, which never runs.
    """
    if not keys:
        return
    try:
        call(session, "KV/Txn", failure=[delete(keys[0], keys[-1] + b"\0")])
    except ReadOnlySqlTransaction:
        return
    except CommandError as error:
        if error.code == Exit.UNAVAILABLE:
            raise
        if not isinstance(error, FailedPrecondition):
            return  # a dry run needs no right to write
        if len(keys) == 1:
            hint = "To leave the mirror alone, restore only prefixes outside it."
            raise CommandError(f"{error}; nothing was changed", hint) from None
        # The mirror may lie between the keys.
        check_mirrors(session, keys[: len(keys) // 2])
        check_mirrors(session, keys[len(keys) // 2 :])


def operations(plan: Plan, file: SnapshotFile, prefix: bytes) -> Iterator[Message]:
    """What frees space comes first, so that a quota refuses nothing that fits in the end."""
    yield from (delete(key) for key, action in plan.actions() if action == "delete")
    for grows in (False, True):
        for record in formats.read(file, prefix):
            if (
                isinstance(record, Key)
                and record.key in plan.wanted
                and plan.action(record.key) != "keep"
                and plan.grows(record.key) == grows
            ):
                yield put(record.key, value=record.value, lease=plan.wanted[record.key].lease)


def batches(ops: Iterable[Message]) -> Iterator[list[bytes]]:
    """Each key gets a revision, because a Kubernetes watch resumes only between revisions."""
    batch: list[bytes] = []
    for op in ops:
        batch.append(pb.TxnRequest(success=[op]).SerializeToString())
        if len(batch) == BATCH_REQUESTS or sum(map(len, batch)) >= BATCH_BYTES:
            yield batch
            batch = []
    if batch:
        yield batch


def write(session: Session, plan: Plan, file: SnapshotFile, prefix: bytes) -> None:
    calls, done = EtcdCalls(session), 0
    for choice in plan.choices:
        if not choice.exists:
            calls.call("Lease/LeaseGrant", id=choice.id, ttl=choice.ttl)
    for batch in batches(operations(plan, file, prefix)):
        start = time.monotonic()
        for answer in calls.submit("KV/Txn", batch):
            # check_result() reports the keys of a lease that has ended.
            if not answer.endswith(b"requested lease not found"):
                decode("KV/Txn", answer)
        if done // PROGRESS_KEYS != (done := done + len(batch)) // PROGRESS_KEYS:
            progress(f"wrote {done} keys")
        # Other tenants' writes wait behind a batch, so leave half of the time to them.
        time.sleep(min(time.monotonic() - start, MAX_REST_SECONDS))


def check_result(session: Session, plan: Plan, scope: Scope) -> None:
    result = Plan(plan.wanted, read_live(session, scope), skipped=plan.skipped)
    wrong = [key for key, action in result.actions() if action != "keep"]
    if not wrong:
        return
    lease = plan.wanted[wrong[0]].lease if wrong[0] in plan.wanted else 0
    if lease and not sources.granted_ttl(session, lease):
        problem = f"{len(wrong)} keys differ; the lease of {shown(wrong[0])} has ended meanwhile"
        raise CommandError(problem, "Repeat the command.", Exit.DEGRADED)
    raise CommandError(
        f"{len(wrong)} keys were changed by another client, such as {shown(wrong[0])}",
        "Stop the tenant's API servers, and repeat the command.",
        Exit.DEGRADED,
    )


def spool_past(session: Session, options: RestoreOptions, path: Path) -> Scope:
    """Write the past to a file, because the restore itself may push it out of the history."""
    sources.check_readable(session, options.prefix)
    if (time := resolve_time(session, options.at)) != options.at:
        options.at = time
        progress(f"to repeat this restore, use --at '{time}'")
    with session.connection.transaction(), path.open("wb") as stream:
        session.rows("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        scope, revision = sources.find_past(session, options.prefix, str(time))
        keys = sources.past(session, scope, revision)
        stream.writelines(records.write(options.prefix, revision, keys))
    if scope.origin is not None:
        others = ", ".join(["keys that hold no object", *scope.lacking])
        warn(f"only retained objects are known of that time; these stay as they are: {others}")
    return scope


def is_foreign(session: Session, file: SnapshotFile) -> bool:
    own = sources.cluster_id_of(session)
    return file.is_of_etcd or bool(file.cluster_id and own and not is_related(file.cluster_id, own))


def describe_source(session: Session, file: SnapshotFile) -> None:
    progress(f"the snapshot was saved at {file.summary()['saved_at']}")
    if file.cluster_id and is_foreign(session, file):
        own = sources.cluster_id_of(session)
        warn(f"the snapshot is of cluster {file.cluster_id}, but this is cluster {own}")


@contextmanager
def partial_unless_done(prefix: bytes) -> Iterator[None]:
    try:
        yield
    except BaseException:
        warn(f"{shown(prefix)} may be partly restored; repeat the restore before you use it")
        raise


def conclusion(plan: Plan, scope: Scope, revision: int) -> str:
    prefix = shown(scope.prefix)
    subject = f"{prefix} is as it was"
    if scope.origin is not None:
        subject = f"the retained objects of {prefix} are as they were"
    rest = f", except for {len(plan.skipped)} keys whose leases have ended" if plan.skipped else ""
    return f"{subject} at revision {revision}{rest}"


def prepare(
    session: Session, options: RestoreOptions, path: Path
) -> tuple[Session, SnapshotFile, Scope, Plan]:
    """A key that is missing from the past would be deleted, so the member must be sound."""
    prefix = options.prefix
    with integrity.checked(session, integrity.PAST_STATES if options.at else integrity.STATE):
        scope = Scope(prefix) if options.file else spool_past(session, options, path)
        file = formats.verify(path)
        formats.check_limits(file, prefix)
        if not prefix.startswith(file.prefix or b""):
            raise CommandError(f"{path} has only the prefix {shown(file.prefix or b'')}")
        if options.file:
            describe_source(session, file)
        return session, file, scope, make_plan(session, file, scope)


def finish_advance(options: RestoreOptions) -> None:
    """An interrupted one has left members out of the cluster, so it precedes all other work."""
    session = connect(options)
    with closing(session.connection):
        if session.is_superuser() and (revision := advancing.interrupted(session)) is not None:
            advancing.advance(session, revision, options.certs)


def keep_spare(part: Path) -> Path:
    """Give the part a name that outlasts a failure, and that the user is told first."""
    spare = part.with_name(f"storectl-{secrets.token_hex(4)}.snapshot")
    progress(
        f"if this fails, restore {spare} instead of using --at; then delete it,"
        " because it holds any Secrets"
    )
    spare.hardlink_to(part)
    return spare


def run(options: RestoreOptions) -> Exit:
    prefix = options.prefix
    with ExitStack() as cleanup:
        if options.file and not options.dry_run:
            finish_advance(options)
        path = options.file
        if path is None:
            path, _ = cleanup.enter_context(backup_files.part(Path(tempfile.gettempdir())))
        session, file, scope, plan = integrity.on_any_member(
            options, partial(prepare, options=options, path=path)
        )
        counts = Counter(action for _, action in plan.actions())
        result = {action: counts[action] for action in ACTIONS} | {"revision": file.revision}
        check_quotas(session, plan, prefix)
        check_mirrors(session, [key for key, action in plan.actions() if action != "keep"])
        goal = moving.revision_to_pass(session, file, options)
        if goal:
            progress(f"the revisions will advance to {goal}, past those of the snapshot")
        if options.dry_run:
            report(options, result, describe(plan, prefix))
            return Exit.OK
        if goal or counts.keys() - {"keep"}:
            progress(f"plan:\n{describe(plan, prefix)}")
            text = "The tenant's API servers should be stopped meanwhile."
            confirm(options, f"{text} {advancing.CONSEQUENCE}" if goal else text)
            if goal:
                advancing.advance(session, goal, options.certs)
            # The time may have left the default history when the command is repeated.
            spare = keep_spare(path) if options.file is None and scope.origin is None else None
            with leases.kept_alive(Session(session.parameters), plan.choices):
                with partial_unless_done(prefix):
                    write(session, plan, file, prefix)
                check_result(session, plan, scope)
            if spare:
                spare.unlink(missing_ok=True)
        if is_foreign(session, file):
            written = {key for key in plan.wanted if plan.action(key) != "keep"}
            moving.finish(session, file, options, written)
    report(options, result, conclusion(plan, scope, file.revision))
    return Exit.OK
