"""Restore a deleted object, a namespace with its contents, or a CRD with its objects.

  storectl undelete namespace/shop --kubeconfig ~/.kube/config
  storectl undelete namespace/shop --at 10m --kind configmap,secret -o yaml
  storectl undelete secret/db -n shop

With --kubeconfig, the API server recreates the objects.  Without it, the stored
bytes are written back: use that for SQL resources and encrypted values.
Live objects are never overwritten, and an interrupted run can be repeated.
"""

from argparse import ArgumentParser, Namespace
from collections import Counter
from functools import partial
from typing import NamedTuple

from storectl import arguments, integrity
from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.history.subject import (
    TIME_HELP,
    HistoryCatalog,
    Target,
    add_target,
    resolve_target,
    resolve_time,
    warn_of_missing_zone,
)
from storectl.kube import helm
from storectl.output import Table, confirm, printable, progress, report, warn
from storectl.recording import settings
from storectl.undo import api_plan, completeness, edits, hazards, manifests, raw, rules, selection
from storectl.undo import options as shared
from storectl.undo.api_plan import CANNOT, ENCRYPTED
from storectl.undo.cluster import Cluster
from storectl.undo.creation import Creator
from storectl.undo.execution import stage
from storectl.undo.options import conclude
from storectl.undo.states import RESTORE, History, State, amount, listing

HIDDEN = "objects that this role cannot read were not restored"
PLAN_COLUMNS = ("kind", "namespace", "name", "revision", "action")


class Prepared(NamedTuple):
    session: Session
    origin: str
    found: selection.Selection
    plan: list[State]
    is_partial: bool


def configure(parser: ArgumentParser) -> None:
    add_target(parser)
    add = parser.add_argument
    add("--at", metavar="TIME", help=f"{TIME_HELP} (default: just before the deletion began)")
    add("--partial", action="store_true", help="accept missing history or read grants")
    shared.add_arguments(parser)
    shared.add_output(parser)

    add = parser.add_argument_group("filters").add_argument
    add("--kind", metavar="TYPE", action="append", default=[], help="only these types")
    add("-l", "--selector", help="only the objects that match this label selector")
    text = "also these, even if finished, revoked or made by a controller"
    add("--include", metavar="TYPE[/NAME]", action="append", default=[], help=text)
    add("--exclude", metavar="TYPE[/NAME]", action="append", default=[], help="not these")

    add = parser.add_argument_group("without --kubeconfig").add_argument
    text = "confirm that kube-controller-manager is stopped"
    add("--controllers-stopped", action="store_true", help=text)
    text = "confirm that all API servers still have this key"
    add("--encryption-key", metavar="NAME", action="append", default=[], help=text)
    arguments.define(parser, run, confirms=True)


def find_origin(
    session: Session, cluster: Cluster | None, target: Target, options: Namespace
) -> str:
    origins = selection.origins_of(session, target, options.at, options.origin)
    if cluster:
        origins = sorted({*origins, *shared.live_origins(session, target, options.origin)})
    origin = shared.choose_origin(session, cluster, target, origins, options.other_cluster)
    if origin is None:
        raise selection.no_deletion(session, target, options.origin)
    if cluster and not options.other_cluster:
        completeness.wait_for_copy(session, cluster, target, origin, partial=options.partial)
    return origin


def make_plan(
    history: History,
    cluster: Cluster | None,
    target: Target,
    filters: rules.Filters,
    options: Namespace,
) -> tuple[selection.Selection, list[State], bool]:
    """The last result tells whether grants may hide a part of the plan."""
    session, origin = history.session, history.origin
    as_new = bool(options.kubeconfig or options.output)
    is_namespace = target.kind.label == "namespace"
    if origin != "sql" and not as_new:
        hazards.check_not_mirrored(session, origin)
        name = target.name if is_namespace else target.namespace
        raw.check_namespace(session, origin, name, must_exist=not is_namespace)
    found = selection.select(history, target, resolve_time(session, options.at), as_new=as_new)
    is_partial = completeness.warn_of_omissions(session, target, origin, as_new=as_new)
    if not found.states:
        selection.warn_if_unmirrored(session, target, origin)
        raise CommandError(f"found no deleted state of {target} at that time")
    completeness.check(session, cluster, target, found, partial=options.partial)
    plan = rules.apply(found, filters, as_new=as_new)
    if not options.kubeconfig:
        rules.skip_live(plan)
    if not as_new:
        plan = raw.owners_first(plan)
        if origin == "sql":
            raw.warn_of_missing_owners(session, plan)
        else:
            hazards.mark(session, origin, plan, arguments.typed(hazards.Assurances, options))
            raw.warn_of_hidden_owners(plan)
    return found, plan, is_partial


def show(options: Namespace, plan: list[State]) -> None:
    """The table only counts what is filtered out or left to controllers."""
    rows = [{column: getattr(state, column) for column in PLAN_COLUMNS} for state in plan]
    counted = (rules.LEFT, rules.FILTERED)
    table = [list(row.values()) for row in rows if row["action"] not in counted]
    text = Table().format([[column.upper() for column in PLAN_COLUMNS], *table])
    for action, title in zip(counted, ("Left to controllers", "Filtered out"), strict=True):
        if kinds := Counter(printable(state.kind) for state in plan if state.action == action):
            text += f"\n{title}: " + ", ".join(f"{n} {kind}" for kind, n in sorted(kinds.items()))
    report(options, rows, text)


def omissions(plan: list[State]) -> tuple[list[str], list[str]]:
    """Return what cannot be restored, and advice."""
    states = [state for state in plan if state.action.startswith(CANNOT)]
    problems = [f"cannot restore {s}: {s.action.removeprefix(CANNOT)}" for s in states]
    kinds = ",".join(sorted({state.kind for state in states if state.action == ENCRYPTED}))
    hint = f"For the encrypted objects, repeat the command with --kind {kinds} and no --kubeconfig."
    return problems, [hint] if kinds else []


def print_manifests(plan: list[State], *, is_partial: bool) -> Exit:
    for state in plan:
        if state.action == RESTORE:
            state.action = api_plan.limitation(state) or RESTORE
    states = sorted((state for state in plan if state.action == RESTORE), key=stage)
    if claims := [state for state in states if state.type == rules.CLAIM]:
        hint = "remove spec.claimRef.uid from their PersistentVolumes"
        warn(f"to bind {listing(claims)} to retained volumes, {hint}")
    shared.print_manifests([manifests.portable(state.object) for state in states])
    return conclude(omissions(plan)[0] + [HIDDEN] * is_partial, [])


def create(creator: Creator, options: Namespace, *, is_partial: bool) -> Exit:
    plan = creator.plan
    creator.check_prerequisites(partial=options.partial, has_hidden=is_partial)
    problems, hints = omissions(plan)
    states = [state for state in plan if state.action == RESTORE]
    if options.dry_run or not (states or creator.uids):
        if not any(state.action.startswith(RESTORE) for state in plan):
            progress("Nothing to restore.")
        return conclude(problems, hints, Exit.FAILED)
    if problems:
        warn(" ".join([f"{amount(len(problems))} of the plan cannot be restored.", *hints]))
    if states:
        confirm(options, f"This creates {amount(len(states))} at {creator.client.server}.")
        creator.cluster.check_unchanged()
    earlier = len(creator.uids)
    creator.execute(options.wait)
    problems += (f"{s} was left out: {s.action[6:]}" for s in plan if s.action == rules.UNCERTAIN)
    problems += [HIDDEN] * is_partial
    conclude(creator.problems + problems, hints + creator.hints)
    suffix = f", {earlier} of them in an earlier run" if earlier else ""
    progress(f"Restored {amount(len(creator.uids))}{suffix}.")
    return Exit.OK


def explain(creator: Creator) -> None:
    if creator.different:
        hint = 'see "storectl revert"'
        warn(f"these exist, but with other content: {listing(creator.different)}; {hint}")
    states = [state for state in creator.plan if state.action == RESTORE]
    edits.warn_of_controllers([state.object for state in states])
    if records := [s for s in creator.plan if s.record and s.action == rules.FILTERED]:
        warn(f"Helm will not know its releases without {listing(records)}")
    releases = set(filter(None, (helm.release_of(state.object) for state in states)))
    for release in sorted(releases - {s.record.release for s in creator.plan if s.record}):
        warn(f'if {release} was upgraded or uninstalled, use "storectl undo" to restore its record')


def write(
    session: Session, origin: str, plan: list[State], options: Namespace, *, is_partial: bool
) -> Exit:
    hazards.refuse(plan)
    states = [state for state in plan if state.action == RESTORE]
    if not states:
        progress("Nothing to restore.")
    elif not options.dry_run:
        total = amount(len(states))
        confirm(options, f"This writes {total} directly, bypassing admission control.")
        written: list[State] = []
        try:
            written.extend(raw.restore(session, origin, states))
        except BaseException:
            progress(f"Stopped after writing {len(written)} of {total}; repeat the command.")
            raise
        raw.check_restored(session, states, options.wait)
        progress(f"Restored {len(written)} of {total}.")
        return conclude([HIDDEN] * is_partial, [])
    return Exit.OK


def prepare(session: Session, cluster: Cluster | None, options: Namespace) -> Prepared:
    with integrity.checked(session, integrity.PAST_STATES):
        target = resolve_target(session, options.target, options.namespace)
        warn_of_missing_zone(session, options.at)
        filters = rules.Filters(
            HistoryCatalog(session), arguments.typed(rules.FilterOptions, options)
        )
        origin = find_origin(session, cluster, target, options)
        named = [*filters.named, f"{target.kind.name}/{target.name}"]
        session.rows("SET jit = off; BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
        found, plan, is_partial = make_plan(
            History(session, origin, options.selector, named), cluster, target, filters, options
        )
        session.rows("COMMIT")
    return Prepared(session, origin, found, plan, is_partial)


def run(options: Namespace) -> Exit:
    settings.choose(options)
    cluster = shared.open_cluster(arguments.typed(shared.ClusterOptions, options))
    options.namespace = shared.choose_namespace(options.namespace, cluster)
    session, origin, found, plan, is_partial = integrity.on_any_member(
        options, partial(prepare, cluster=cluster, options=options)
    )
    creator = Creator(cluster, plan) if cluster else None
    if creator:
        creator.complete_plan()
        explain(creator)
    if not options.at:
        completeness.check_last_states(session, found, plan, partial=options.partial)
    rules.explain(found, plan)
    if options.output:
        return print_manifests(plan, is_partial=is_partial)
    if creator and options.dry_run:
        creator.dry_run()
    show(options, plan)
    if is_partial and not any(state.action.startswith(RESTORE) for state in plan):
        hint = "Repeat the command as a role that can read them."
        raise CommandError("only objects that this role cannot read may be left to restore", hint)
    if creator:
        return create(creator, options, is_partial=is_partial)
    return write(session, origin, plan, options, is_partial=is_partial)
