"""Recover from quorum loss, a base backup, disk snapshots or corrupt logs.

  export STORECTL_CERTS=certs/admin
  storectl recover --dry-run     show the members, and what each choice loses
  storectl recover

Founds a new cluster from one member and rebuilds the others.  Without --from, it
chooses a member only if that loses nothing that a reachable member has.  It founds
no cluster while one serves, and returns to a replaced one only with --from.  The
command needs a superuser.  If it is interrupted, repeat it.  Exits with 4 if members
are still missing afterwards.
"""

import math
import re
import time
from argparse import ArgumentParser, Namespace
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial

import psycopg

from storectl import arguments
from storectl.access import revocation
from storectl.cluster import access, member_list, operations, rebuilding, recording
from storectl.cluster.member_state import state_of
from storectl.cluster.operations import RecoveryRecord
from storectl.cluster.recovery import inventory, plan, writes
from storectl.cluster.recovery.inventory import Inventory, Replica
from storectl.cluster.recovery.plan import Plan
from storectl.cluster.refounding import not_serving
from storectl.database import Login, Row
from storectl.errors import CommandError, Exit
from storectl.output import (
    Table,
    confirm,
    print_json,
    print_lines,
    printable,
    progress,
    wait_for,
    warn,
)

HEADER = ("NAME", "ADDRESS", "CLUSTER", "STATE", "LAST INDEX", "TERM", "LAST WRITE")
NAMES_SHOWN = 20
MIRROR_RECORDS = "store/mirror:"  # as in storectl.etcd.client, which needs gRPC
START = "start its server"  # it is a member of the serving cluster
RESCUE = 'see "Rescue discarded writes" in forks.md'
# A member repeats a failed check of the others within 10 s; see src/api/membership/member_check.c.
SETTLING_SECONDS = 30
CAUSED_BY_REBUILDING = (
    *("apply_backlog", "catching_up", "leader_unreachable", "member_lagging"),
    *("member_missing", "member_silent", "member_undeclared", "member_unjoined", "newly_elected"),
    *("member_unreachable", "second_cluster"),
)


@dataclass(frozen=True)
class Request:
    login: Login
    source: str | None  # the member to keep, if the user has chosen one
    timeout: float
    is_dry_run: bool
    asks: bool  # confirm() waits for an answer
    confirm: Callable[[str], None]
    show: Callable[[str], None]


def configure(parser: ArgumentParser) -> None:
    parser.add_argument("--from", dest="source", metavar="NAME", help="member whose data to keep")
    parser.add_argument("--dry-run", action="store_true", help="change nothing")
    arguments.define(parser, run, confirms=True, waits=True)


def describe_member(node: Replica) -> Row:
    written = node.data.times.get(max(node.data.times, default=0))
    # A corrupt log entry can hold any time.
    at = datetime(2000, 1, 1, tzinfo=UTC) + timedelta(microseconds=(written or 0) % 2**57)
    return {
        "name": node.name,
        "address": str(node.address),
        "cluster_id": node.cluster_id,
        "state": node.state.role,
        "last_index": node.last_index,
        "term": node.state.term,
        "last_write": at.isoformat(" ", "seconds") if written else None,
    }


def describe_choice(source: Replica, found: Inventory) -> Row:
    lost: dict[tuple[int, int | None], Row] = {}
    doubts = []
    for node, loss in plan.losses(source, found).items():
        for index, names in writes.names(node.session, node.data, set(loss.indexes)).items():
            row = lost.setdefault(
                (index, node.data.times[index]),
                {"revision": index, "names": names, "applied": False, "tables": [], "logs": []},
            )
            if index in node.data.unapplied:
                row["logs"].append(node.name)
            else:
                row["tables"].append(node.name)
                row |= {"names": names, "applied": True}
        if loss.doubt and loss.doubt not in doubts:
            doubts.append(loss.doubt)
    rows = sorted(lost.values(), key=lambda row: row["revision"])
    return {"from": source.name, "lost": rows, "doubts": doubts}


def whereabouts(write: Row) -> str:
    if write["names"] == [writes.PURGE]:
        return "repeat it afterwards"
    if write["applied"]:
        return f"read it on {' or '.join(write['tables'])}"
    return f"only in the log of {' and '.join(write['logs'])}"


def prominence(name: str) -> tuple[bool, bool]:
    """Sort first what no history can show later, and last the bookkeeping of mirrors."""
    return name not in writes.TABLES, name.startswith(MIRROR_RECORDS)


def format_choice(choice: Row) -> str:
    lost = choice["lost"]
    applied = sum(row["applied"] for row in lost)
    text = f"loses {applied} acknowledged and {len(lost) - applied} possibly acknowledged writes"
    if not lost and choice["doubts"]:
        text = "loses an unknown number of writes, possibly none"
    elif not lost:
        text = "loses nothing that a reachable member has"
    latest = {name: row for row in lost for name in row["names"]}
    names = [f"{name}: {whereabouts(latest[name])}" for name in sorted(latest, key=prominence)]
    lines = [f"--from {choice['from']} {text}", *names[:NAMES_SHOWN]]
    if len(names) > NAMES_SHOWN:
        lines.append(f"and {len(names) - NAMES_SHOWN} more; --json lists all")
    if applied < len(lost):
        lines.append(f"no member's tables show {len(lost) - applied} of these writes; {RESCUE}")
    return "\n    ".join(map(printable, lines + choice["doubts"]))


def show(found: Inventory, result: Row, request: Request) -> None:
    result["members"] = [describe_member(node) for node in found.nodes]
    result["choices"] = [describe_choice(node, found) for node in found.nodes if node.cluster_id]
    result["unreachable"] = {name: probe.reason for name, probe in found.failures.items()}
    result["empty"] = found.empty
    lines = [Table().format([HEADER, *([*row.values()] for row in result["members"])]), ""]
    lines += map(format_choice, result["choices"])
    lines += [printable(f'"{n}" is unreachable: {p.reason}') for n, p in found.failures.items()]
    lines += [printable(f'"{name}" has no data') for name in found.empty]
    if found.unread and result["choices"] and not any(node.serves for node in found.nodes):
        lines.append(printable(f"Writes known only to {', '.join(found.unread)} are lost."))
    request.show("\n".join(lines))


def consequence(chosen: Plan) -> str:
    name, others = chosen.source.name, ", ".join(node.name for node in chosen.rebuilt)
    text = f'The cluster of "{name}" is kept.'
    if chosen.founds:
        text = f'A new cluster will be founded from "{name}".'
    if others:
        text += f" The data and grants of {others} will be replaced."
    for cluster_id in chosen.abandoned:
        text += f" Cluster {cluster_id} is given up, and the writes that only it has are lost."
    for operation in chosen.given_up:
        text += f" The unfinished {operation.kind} is given up."
    if chosen.is_retirable:
        text += " Keep its members off, because they would stop the kept cluster."
    return text


def prompt(chosen: Plan, found: Inventory) -> str:
    text = f'The writes that "--from {chosen.source.name}" loses are discarded'
    if plan.losses(chosen.source, found):
        return f"{text}."
    if found.unread and (chosen.founds or chosen.abandoned):
        return f"{text}: any that are known only to {', '.join(found.unread)}."
    return "No write of a reachable member is discarded."


def stakes(chosen: Plan, found: Inventory) -> object:
    lost = {node.address: loss for node, loss in plan.losses(chosen.source, found).items()}
    return chosen.source.address, consequence(chosen), lost, set(found.failures)


def stop(chosen: Plan) -> bool:
    """Freeze the data that is compared, and tell whether a node was stopped."""
    nodes = [*chosen.rebuilt, *([chosen.source] if chosen.founds else [])]
    nodes = [node for node in nodes if node.is_active and not plan.follows(chosen.source, node)]
    for node in nodes:
        node.session.run_long(f'stopping "{node.name}"', "SELECT store.detach(%s)", node.cluster_id)
    return bool(nodes)


def show_founding_notice(notice: str) -> None:
    """Omit the server's hint to call store.rejoin(), which this command does itself."""
    progress(re.sub(r"\n.*call store\.rejoin\(\) on each.*", "", notice))


def found_cluster(source: Replica, timeout: float) -> None:
    query = "SELECT store.force_new_cluster()"
    source.session.show_notices_with(show_founding_notice)
    source.session.run_long(f'founding a new cluster on "{source.name}"', query)
    wait_for(partial(not_serving, source.session), timeout)


def execute(chosen: Plan, request: Request) -> None:
    source = chosen.source
    for node in [source, *chosen.rebuilt]:
        intent = RecoveryRecord(
            source.name, source.last_index, chosen.members, node.cluster_id, node.last_index
        )
        operations.write(node.session, recovery=intent)
        if chosen.given_up:
            operations.write(node.session, refounding=None)
    # Before founding, because a node takes its address from its own entry.
    if member_list.declared(source.session):
        member_list.declare(source.session, member_list.unparse(chosen.members))
    if chosen.founds:
        try:
            found_cluster(source, request.timeout)
        except psycopg.InternalError:
            # The source is too corrupt.  The records would stand in the way of a restore.
            for node in [source, *chosen.rebuilt]:
                operations.write(node.session, recovery=node.intent)
            raise
    for node in chosen.rebuilt:
        access.check_role_clashes(node.session, access.export(source.session).rows, request.confirm)
        rebuilding.admit(source.session, node.session, request.timeout, discard=True)


def await_health(members: list[Replica], timeout: float) -> None:
    """Outwait the warnings that the rebuilding has caused.  Others, such as an expiry, last."""
    deadline = time.monotonic() + min(timeout, SETTLING_SECONDS)

    def passing() -> str | None:
        for state in (state_of(node.session) for node in members):
            if state.problem(*CAUSED_BY_REBUILDING) and time.monotonic() < deadline:
                return f'"{state.name}" reports: {state.message}'
        return None

    wait_for(passing, math.inf)
    for state in (state_of(node.session) for node in members):
        if state.health != "OK":
            warn(f'"{state.name}" reports: {state.message}')


def remedy(name: str, chosen: Plan, found: Inventory) -> str:
    if name in member_list.actual(chosen.source.session) and not chosen.is_retirable:
        return f'{START}, or if its data is lost, run "storectl init certs/{name}"'
    if not (found.listed or member_list.declared(chosen.source.session)):
        # No list remembers the member, so a later recovery would not find it.
        start = "start an empty server there" if chosen.is_retirable else "start it"
        return f'{start}, and run "storectl member replace {name}={chosen.members[name]}"'
    start = "" if chosen.is_retirable else 'start it and run "storectl recover", or '
    return (
        f'{start}run "storectl init certs/{name}" on a new disk;'
        f' for another machine, first run "storectl member replace {name}=HOST"'
    )


def verify(chosen: Plan, found: Inventory, request: Request) -> dict[str, str]:
    """Return the command that brings back each missing member."""
    session = chosen.source.session
    members = [node for node in found.nodes if chosen.members.get(node.name) == node.address]
    for node in members:
        member_list.declare(node.session, member_list.declared(session))

    def obstacle() -> str | None:
        reasons = (rebuilding.not_a_voter(session, node.session) for node in members)
        return next(filter(None, reasons), None)

    wait_for(obstacle, request.timeout)
    names = {node.name for node in members}
    for row in session.rows("SELECT * FROM store.verify()"):
        if row["member"] in names and not row["agrees"]:
            hint = f'Rebuild it with "storectl member replace {row["member"]}".'
            raise CommandError(f'could not verify "{row["member"]}": {row["problem"]}', hint)
    recording.record(session, request.login.certs, is_new=True)
    # The kept member may be older than a revocation.
    revocation.repeat_recorded(session, request.login.bundle)
    for node in found.nodes:
        if chosen.given_up:
            operations.write(node.session, refounding=None)
        operations.write(node.session, recovery=None)
    if names >= chosen.members.keys():
        await_health(members, request.timeout)
    return {name: remedy(name, chosen, found) for name in chosen.members if name not in names}


def recover(request: Request, result: Row) -> Exit:
    found = inventory.take(request.login, request.timeout)
    show(found, result, request)
    chosen = plan.make(found, request.source)
    result["source"] = chosen.source.name
    progress(announced := consequence(chosen))
    access.warn_of_drift(chosen.source.session, [node.session for node in chosen.rebuilt])
    if chosen.rebuilt:
        revocation.check_members(node.session for node in (chosen.source, *chosen.rebuilt))
    if request.is_dry_run:
        return Exit.OK
    # Members can write or return until they are stopped, so compare again after each step.
    confirmed = None
    while chosen.founds or chosen.rebuilt or chosen.abandoned or chosen.given_up:
        if confirmed != stakes(chosen, found):
            is_repeat, confirmed = confirmed is not None, stakes(chosen, found)
            if is_repeat:
                show(found, result, request)
            request.confirm(prompt(chosen, found))
            if request.asks and not is_repeat:
                found = inventory.take(request.login, request.timeout)
                chosen = plan.make(found, request.source)
                if consequence(chosen) != announced:
                    raise CommandError("the members have changed meanwhile", "Repeat the command.")
        if not stop(chosen):
            if confirmed != stakes(chosen, found):
                continue
            execute(chosen, request)
            break
        found = inventory.take(request.login, request.timeout)
        chosen = plan.make(found, request.source)
    missing = verify(chosen, found, request)
    cluster_id = chosen.source.session.cluster_id()
    result |= {"source": chosen.source.name, "cluster_id": cluster_id, "missing": missing}
    lines = [f"cluster {cluster_id} serves clients"]
    lines += [printable(f'"{name}" is missing: {advice}') for name, advice in missing.items()]
    if not all(advice.startswith(START) for advice in missing.values()):
        lines.append("Keep clients away from the missing members until they are rebuilt.")
    request.show("\n".join(lines))
    return Exit.DEGRADED if missing else Exit.OK


def run(options: Namespace) -> Exit:
    request = Request(
        login=Login.of(options),
        source=options.source,
        timeout=options.timeout,
        is_dry_run=options.dry_run,
        asks=not options.yes,
        confirm=partial(confirm, options),
        show=progress if options.json else print_lines,
    )
    result: Row = {}
    try:
        return recover(request, result)
    finally:
        if options.json and result:
            print_json(result)
