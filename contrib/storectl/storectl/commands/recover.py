"""Recover from quorum loss, a base backup, disk snapshots or corrupt logs.

  export STORECTL_CERTS=certs/admin
  storectl recover --dry-run     show the members, and what each choice loses
  storectl recover

Founds a new cluster from one member and rebuilds the others.  Without --from, it
chooses a member only if that loses nothing that a reachable member has.  It never
replaces a cluster that serves, and returns to a replaced one only with --from.  The
command needs a superuser.  If it is interrupted, repeat it.  Exits with 4 if members
are still missing afterwards.
"""

import json
import math
import re
import time
from argparse import ArgumentParser, Namespace
from datetime import UTC, datetime, timedelta

from psycopg2.sql import SQL, Identifier, Literal

from storectl import arguments
from storectl.bundle import host_and_port
from storectl.cluster import access, member_list, rebuilding, recording
from storectl.cluster.recovery import plan, survey, writes
from storectl.cluster.recovery.plan import Plan
from storectl.cluster.recovery.survey import Node, Survey
from storectl.database import NoticePrinter, Row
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
RESCUE = 'see "Rescue discarded writes" in disaster-recovery.md'
# A member repeats a failed check of the others within 10 s; see src/admin/member_check.c.
SETTLING_SECONDS = 30


def configure(parser: ArgumentParser) -> None:
    parser.add_argument("--from", dest="source", metavar="NAME", help="member whose data to keep")
    parser.add_argument("--dry-run", action="store_true", help="change nothing")
    arguments.define(parser, run, confirms=True, waits=True)


def describe_member(node: Node) -> Row:
    written = node.data.times.get(max(node.data.times, default=0))
    # A corrupt log entry can hold any time.
    at = datetime(2000, 1, 1, tzinfo=UTC) + timedelta(microseconds=(written or 0) % 2**57)
    return {
        "name": node.name,
        "address": host_and_port(*node.address),
        "cluster_id": node.cluster_id,
        "state": node.status["state"],
        "last_index": node.last_index,
        "term": node.status.get("term"),
        "last_write": at.isoformat(" ", "seconds") if written else None,
    }


def describe_choice(source: Node, found: Survey) -> Row:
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


def show(found: Survey, result: Row, options: Namespace) -> None:
    result["members"] = [describe_member(node) for node in found.nodes]
    result["choices"] = [describe_choice(node, found) for node in found.nodes if node.cluster_id]
    result["unreachable"] = found.failures
    result["empty"] = found.empty
    lines = [Table().format([HEADER, *([*row.values()] for row in result["members"])]), ""]
    lines += map(format_choice, result["choices"])
    lines += [printable(f'"{n}" is unreachable: {why}') for n, why in found.failures.items()]
    lines += [printable(f'"{name}" has no data') for name in found.empty]
    if found.unread and result["choices"] and not any(node.serves for node in found.nodes):
        lines.append(printable(f"Writes known only to {', '.join(found.unread)} are lost."))
    (progress if options.json else print_lines)("\n".join(lines))


def consequence(chosen: Plan) -> str:
    name, others = chosen.source.name, ", ".join(node.name for node in chosen.rebuilt)
    text = f'The cluster of "{name}" is kept.'
    if chosen.founds:
        text = f'A new cluster will be founded from "{name}".'
    if others:
        text += f" The data and grants of {others} will be replaced."
    for cluster_id in chosen.abandoned:
        text += f" Cluster {cluster_id} is given up, and the writes that only it has are lost."
    if chosen.is_retirable:
        text += " Keep its members off, because they would stop the kept cluster."
    return text


def prompt(chosen: Plan, found: Survey) -> str:
    text = f'The writes that "--from {chosen.source.name}" loses are discarded'
    if plan.losses(chosen.source, found):
        return f"{text}."
    if found.unread and (chosen.founds or chosen.abandoned):
        return f"{text}: any that are known only to {', '.join(found.unread)}."
    return "No write of a reachable member is discarded."


def stakes(chosen: Plan, found: Survey) -> object:
    lost = {node.address: loss for node, loss in plan.losses(chosen.source, found).items()}
    return chosen.source.address, consequence(chosen), lost, set(found.failures)


def can_detach(node: Node) -> bool:
    return bool(node.session.value("SELECT to_regprocedure('store.detach(uuid)')"))


def stop(chosen: Plan) -> bool:
    """Freeze the data that is compared, and tell whether a node was stopped."""
    nodes = [*chosen.rebuilt, *([chosen.source] if chosen.founds else [])]
    nodes = [node for node in nodes if node.is_active and not plan.follows(chosen.source, node)]
    for node in nodes:
        if node.serves and not can_detach(node):
            hint = "Run ALTER EXTENSION store UPDATE there, and repeat the command."
            raise CommandError(f'"{node.name}" serves another cluster, and cannot be stopped', hint)
    nodes = [node for node in nodes if can_detach(node)]
    for node in nodes:
        node.session.run_long(f'stopping "{node.name}"', "SELECT store.detach(%s)", node.cluster_id)
    return bool(nodes)


def save_intent(node: Node, intent: Row | None) -> None:
    """Keep the decision on each server, where it survives the rebuilding of the store."""
    value = Literal(json.dumps(intent)) if intent else SQL("DEFAULT")
    database = Identifier(node.session.connection.info.dbname)
    node.session.rows(SQL("ALTER DATABASE {} SET storectl.recovery = {}").format(database, value))


class FoundingNotices(NoticePrinter):
    """Omits the server's hint to call store.rejoin(), which this command does itself."""

    def append(self, notice: str) -> None:
        super().append(re.sub(r"\n.*call store\.rejoin\(\) on each.*", "", notice))


def found_cluster(source: Node, options: Namespace) -> None:
    query = "SELECT store.restore_as_new_cluster()"
    if can_detach(source):
        query = "SELECT store.force_new_cluster()"
    elif source.is_active:
        query = "SELECT store.recover_without_quorum(cluster_id) FROM store.status"
    source.session.connection.notices = FoundingNotices()
    source.session.run_long(f'founding a new cluster on "{source.name}"', query)

    def obstacle() -> str | None:
        if source.session.is_serving():
            return None
        return source.session.status()["problem"] or "no leader yet"

    wait_for(obstacle, options.timeout)


def execute(chosen: Plan, options: Namespace) -> None:
    source = chosen.source
    intent = {"source": source.name, "source_index": source.last_index, "members": chosen.members}
    for node in [source, *chosen.rebuilt]:
        save_intent(node, intent | {"cluster_id": node.cluster_id, "last_index": node.last_index})
    # Before founding, because a node takes its address from its own entry.
    if member_list.declared(source.session):
        member_list.declare(source.session, member_list.unparse(chosen.members))
    if chosen.founds:
        found_cluster(source, options)
    for node in chosen.rebuilt:
        rebuilding.rebuild(source.session, node.session, options)
        save_intent(node, None)


def await_health(members: list[Node], timeout: float) -> None:
    """Outwait the warnings that the rebuilding has caused.  Others, such as an expiry, last."""
    deadline = time.monotonic() + min(timeout, SETTLING_SECONDS)

    def problem() -> str | None:
        for node in members:
            status = node.session.status()
            if status["status"] != "OK":
                return f'"{node.name}" reports: {status["message"]}'
        return None

    wait_for(lambda: problem() if time.monotonic() < deadline else None, math.inf)
    if lasting := problem():
        warn(lasting)


def remedy(name: str, chosen: Plan) -> str:
    start = "" if chosen.is_retirable else 'start it and run "storectl recover", or '
    return (
        f'{start}run "storectl init certs/{name}" on a new disk;'
        f' for another machine, first run "storectl member replace {name}=HOST"'
    )


def verify(chosen: Plan, found: Survey, options: Namespace) -> dict[str, str]:
    """Return the command that brings back each missing member."""
    session = chosen.source.session
    members = [node for node in found.nodes if chosen.members.get(node.name) == node.address]
    for node in members:
        member_list.declare(node.session, member_list.declared(session))

    def obstacle() -> str | None:
        reasons = (rebuilding.not_a_voter(session, node.session) for node in members)
        return next(filter(None, reasons), None)

    wait_for(obstacle, options.timeout)
    names = {node.name for node in members}
    for row in session.rows("SELECT * FROM store.verify()"):
        if row["member"] in names and not row["agrees"]:
            hint = f'Rebuild it with "storectl member replace {row["member"]}".'
            raise CommandError(f'could not verify "{row["member"]}": {row["problem"]}', hint)
    recording.record(session, options.certs, is_new=True)
    save_intent(chosen.source, None)
    if names >= chosen.members.keys():
        await_health(members, options.timeout)
    return {name: remedy(name, chosen) for name in chosen.members if name not in names}


def recover(options: Namespace, result: Row) -> Exit:
    found = survey.take(options)
    show(found, result, options)
    chosen = plan.make(found, options.source)
    result["source"] = chosen.source.name
    progress(announced := consequence(chosen))
    access.warn_of_drift(chosen.source.session, [node.session for node in chosen.rebuilt])
    if options.dry_run:
        return Exit.OK
    # Members can write or return until they are stopped, so compare again after each step.
    confirmed = None
    while chosen.founds or chosen.rebuilt or chosen.abandoned:
        if confirmed != stakes(chosen, found):
            is_repeat, confirmed = confirmed is not None, stakes(chosen, found)
            if is_repeat:
                show(found, result, options)
            confirm(options, prompt(chosen, found))
            if not (is_repeat or options.yes):
                found = survey.take(options)
                chosen = plan.make(found, options.source)
                if consequence(chosen) != announced:
                    raise CommandError("the members have changed meanwhile", "Repeat the command.")
        if not stop(chosen):
            if confirmed != stakes(chosen, found):
                continue
            execute(chosen, options)
            break
        found = survey.take(options)
        chosen = plan.make(found, options.source)
    missing = verify(chosen, found, options)
    cluster_id = chosen.source.session.cluster_id()
    result |= {"source": chosen.source.name, "cluster_id": cluster_id, "missing": missing}
    lines = [f"cluster {cluster_id} serves clients"]
    lines += [printable(f'"{name}" is missing: {advice}') for name, advice in missing.items()]
    if missing:
        lines.append("Keep clients away from the missing members until they are rebuilt.")
    (progress if options.json else print_lines)("\n".join(lines))
    return Exit.DEGRADED if missing else Exit.OK


def run(options: Namespace) -> Exit:
    result: Row = {}
    try:
        return recover(options, result)
    finally:
        if options.json and result:
            print_json(result)
