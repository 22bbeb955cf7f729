"""Take back one change of the timeline, and leave what was changed later.

  storectl history -n shop
  storectl undo 5210 --dry-run
  storectl undo 5210 --exclude configmap/prices

A change is what one Helm operation or one run of kubectl did, to all its objects.
Field managers and Helm's release records are restored with them.  An undo is
itself a change that can be undone, and an interrupted one can be repeated.
"""

from argparse import ArgumentParser, Namespace
from collections import Counter
from functools import partial
from typing import NamedTuple

from storectl import arguments, integrity
from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.history.changes import Change
from storectl.history.coverage import timestamp
from storectl.history.subject import HistoryCatalog
from storectl.kube import credentials
from storectl.output import Table, confirm, printable, progress, report, warn
from storectl.recording import settings
from storectl.undo import change as changes
from storectl.undo import change_coverage, completeness, edits, rules, sql_change
from storectl.undo import options as shared
from storectl.undo.api_change import ApiChange, LaterOperations
from storectl.undo.api_plan import CANNOT
from storectl.undo.change_plan import (
    CONFLICT,
    DELETE,
    HOLDS_DATA,
    KEPT,
    NOT_MIRRORED,
    WRITES,
    ChangePlan,
)
from storectl.undo.cluster import Cluster
from storectl.undo.manifests import owner_names
from storectl.undo.selection import Selection
from storectl.undo.states import amount, listing

COLUMNS = ("kind", "namespace", "name", "action")
VALUES_HINT = "Values are stored only with --secrets of record, or --secret-values of mirror."
DOUBT = "a part of the change may be missing from the plan, and then differs from any Helm record"
READINGS = 5  # of a change that keeps growing
MAX_LINES = 40  # of one object's differences


class Prepared(NamedTuple):
    session: Session
    cluster: Cluster | None
    change: Change
    found: Selection
    plan: ChangePlan
    is_whole: bool


def configure(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("id", metavar="ID", help='the number after "change" in the output of "storectl history"')
    text = "for fields and objects that were changed again later (default: refuse)"
    add("--conflicts", choices=("keep", "overwrite"), help=text)
    add("--partial", action="store_true", help="undo what is possible, if not all is")
    shared.add_arguments(parser)
    add = parser.add_argument_group("filters").add_argument
    add("--kind", metavar="TYPE", action="append", default=[], help="only these types")
    text = "also these, even if finished, made by a controller, or holding data"
    add("--include", metavar="TYPE[/NAME]", action="append", default=[], help=text)
    add("--exclude", metavar="TYPE[/NAME]", action="append", default=[], help="not these")
    parser.set_defaults(origin=None, selector=None)
    arguments.define(parser, run, confirms=True)


def open_cluster(session: Session, change: Change, options: Namespace) -> Cluster | None:
    identity = next((f for f in change.facts if f.identity.namespace), change.facts[0]).identity
    if identity.origin == "sql":
        if options.kubeconfig:
            raise CommandError("this change was made through SQL", "Omit --kubeconfig.")
        return None
    options.origin = identity.origin
    settings.choose_cluster(options)
    if options.kubeconfig is None:
        options.kubeconfig = credentials.default_kubeconfig()
    cluster = shared.open_cluster(arguments.typed(shared.ClusterOptions, options))
    assert cluster is not None
    cluster.writer.name = changes.UNDO_MANAGER + change.id
    if not options.other_cluster:
        cluster.choose_origins(session, [identity.origin], identity.namespace or identity.name)
    shared.warn_of_newer_fields(session, cluster, identity.origin)
    return cluster


def read_change(
    session: Session, options: Namespace
) -> tuple[Change, list[changes.Item], Selection]:
    with session.connection.transaction():
        session.rows("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY")
        # history_start() keeps compaction from truncating what this snapshot sees.
        session.rows("SELECT store.history_start()")
        change = changes.find(session, changes.parse_id(options.id))
        items = changes.items_of(session, change)
        return change, items, change_coverage.selection_of(session, change, items)


def prepare(session: Session, options: Namespace) -> Prepared:
    with integrity.checked(session, integrity.PAST_STATES):
        session.rows("SET jit = off")
        session.begin_reading()
        filters = rules.Filters(
            HistoryCatalog(session), arguments.typed(rules.FilterOptions, options)
        )
        change, items, found = read_change(session, options)
        cluster = open_cluster(session, change, options)
        lacks = change_coverage.lacks_of_containers(
            session, None if options.other_cluster else cluster, found, partial=options.partial
        )
        for _ in range(READINGS):
            known = len(change.facts)
            changes.settle(session, change)
            change, items, found = read_change(session, options)
            if len(change.facts) == known:
                break
        else:
            raise CommandError("the change is still being made", "Repeat the command later.")
        if not items:
            raise CommandError("this change deleted all that it created; there is nothing to undo")
        changes.find_dependents(session, items)
        lacks += change_coverage.lacks(session, cluster, change, items, found)
    if lacks:
        hint = "Nothing was written. Use --partial to undo what is known."
        completeness.require("\n".join(lacks), hint, partial=options.partial)
    plan = ChangePlan(items, filters, options.conflicts)
    return Prepared(session, cluster, change, found, plan, is_whole=not lacks)


def title(change: Change) -> str:
    author = f" by {change.manager}" if change.manager else ""
    record = change.record
    subject = f", revision {record.version} of {record.release}" if record else ""
    return printable(f"Change {change.id} of {timestamp(change.facts[0].at)}{author}{subject}")


def show(options: Namespace, change: Change, plan: ChangePlan) -> None:
    """The table only counts what is filtered out or left to controllers."""
    rows = [
        {column: getattr(step.state, column) for column in COLUMNS}
        | {"conflicts": step.conflicts, "diff": step.lines()}
        for step in plan.steps
    ]
    counted = {rules.LEFT: "Left to controllers", rules.FILTERED: "Filtered out"}
    listed = [row for row in rows if row["action"] not in counted]
    cells: list[list[object]] = [[column.upper() for column in COLUMNS]]
    cells += ([row[column] for column in COLUMNS] for row in listed)
    heading, *table = Table().format(cells).split("\n")
    lines = [title(change), heading]
    for row, line in zip(listed, table, strict=True):
        details = [f"! changed later: {conflict}" for conflict in row["conflicts"]] + row["diff"]
        if len(details) > MAX_LINES:
            details[MAX_LINES:] = [f"  ... {len(details) - MAX_LINES} more lines (--json)"]
        lines += [line, *(f"    {printable(detail)}" for detail in details)]
    for action, text in counted.items():
        if kinds := Counter(printable(row["kind"]) for row in rows if row["action"] == action):
            lines.append(f"{text}: " + ", ".join(f"{n} {k}" for k, n in sorted(kinds.items())))
    report(options, {"change": change.id, "objects": rows}, "\n".join(lines))


def explain(plan: ChangePlan, found: Selection) -> None:
    rules.explain(found, plan.states)
    if steps := [step for step in plan.with_action(HOLDS_DATA) if not step.protected]:
        names = listing(step.state for step in steps)
        warn(f"keeping what may hold data: {names}; to delete one, add --include TYPE/NAME")
    lost = [s.state for s in plan.with_action(DELETE) if s.is_final]
    if lost:
        warn(f"the values of {listing(lost)} are not in the history, so their deletion is final")
    is_partial = plan.with_action(rules.FILTERED, KEPT)
    for release in sorted({s.record.release for s in plan.states if s.record and is_partial}):
        warn(f"a part is left out, so the objects of {release} can differ from Helm's record")


def check(plan: ChangePlan, options: Namespace) -> list[str]:
    """Refuse a plan that the user has to decide on.  Return what it cannot undo."""
    if steps := plan.with_action(CONFLICT):
        raise CommandError(
            f"later changes conflict with the undo: {listing(s.state for s in steps)}",
            "Nothing was written. Add --conflicts keep, --conflicts overwrite, or --exclude.",
        )
    states = [step.state for step in plan.with_action(CANNOT, rules.UNCERTAIN)]
    problems = [f"cannot undo {s}: {s.action.partition(': ')[2]}" for s in states]
    if not options.partial:
        hints = ["Nothing was written. Use --exclude or --partial to undo the rest."]
        shared.conclude(
            problems, hints + [VALUES_HINT] * bool(plan.with_action(NOT_MIRRORED)), Exit.FAILED
        )
    for step in (step for step in plan.steps if step.protected):
        problems.append(edits.describe_protection(step.state, step.protected))
        warn(f"{problems[-1]}; to accept that, add --include TYPE/NAME")
    for step in plan.steps:
        before, after, live = step.item.before, step.item.after, step.live
        if before and after and live:
            if owner_names(before) not in (owner_names(after), owner_names(live)):
                problems.append(f"the ownerReferences of {step.state} are not reverted")
                warn(f"{problems[-1]}, because a missing owner would have the object deleted")
    return problems


def run(options: Namespace) -> Exit:
    changes.parse_id(options.id)
    settings.choose_store(options)
    session, cluster, change, found, plan, is_whole = integrity.on_any_member(
        options, partial(prepare, options=options)
    )
    steps = plan.select(found)
    writer = ApiChange(cluster, plan) if cluster else None
    if writer:
        try:
            writer.make_plan(steps)
        except LaterOperations as error:
            if later := changes.later_operations(session, change, error.release):
                error.hint = f"Undo these changes first, in this order: {', '.join(later)}."
            raise
        if options.dry_run:
            writer.dry_run()
        writer.explain(change.manager)
    else:
        sql_change.make_plan(session, plan, steps)
    explain(plan, found)
    show(options, change, plan)
    problems = check(plan, options) + [DOUBT] * (not is_whole)
    if writer:
        writer.check_prerequisites(partial=options.partial, has_hidden=False)
    count = len(plan.with_action(*WRITES))
    if options.dry_run or not (writer.has_work if writer else count):
        if not count:
            progress("Nothing to undo.")
        return shared.conclude(problems, [])

    place = f" at {cluster.client.server}" if cluster else ""
    confirm(options, f"This writes {amount(count)}{place}.")
    if writer:
        writer.cluster.check_unchanged()
        writer.execute(options.wait)
        shared.conclude(writer.problems + problems, writer.hints)
    else:
        sql_change.perform(session, plan)
    shared.conclude(problems, [])
    progress(f"Undid change {change.id}.")
    return Exit.OK
