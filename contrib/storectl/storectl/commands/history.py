"""Show what changed in a namespace, a cluster or one object.

  storectl history -n shop --since 8h
  storectl history -A --kind rolebinding,secret --since 1d --html changes.html
  storectl history deploy/web -n shop

Without TYPE/NAME, changes are grouped by owner or Helm release, each with its ID for
"storectl undo".  Lines with "!" show changes of health.  Other status updates and the routine
work of controllers are only counted.  With TYPE/NAME, every changed field of that object is
listed.  The values of Secrets are hidden.

The exit status is 4 if changes that were asked for are missing.  A warning says why.
"""

import json
import os
import re
import sys
from argparse import SUPPRESS, ArgumentParser, Namespace
from collections.abc import Iterable, Iterator
from datetime import datetime
from itertools import groupby
from operator import itemgetter
from pathlib import Path

import psycopg

from storectl import arguments
from storectl.adaptation import Fragment
from storectl.database import Row, Session, connect, describe
from storectl.errors import CommandError, Exit
from storectl.history import coverage, page, report, text
from storectl.history.query import Query, Selection, bind
from storectl.history.subject import (
    TIME_HELP,
    HistoryCatalog,
    Target,
    resolve_target,
    resolve_time,
)
from storectl.history.text import BOLD, GREEN, PLAIN, RED
from storectl.kube import helm
from storectl.output import print_document, print_json, print_line, progress, warn
from storectl.recording import settings
from storectl.secrecy import conceal_text
from storectl.visibility import Visibility

DEFAULT_LIMIT = 100_000
STOPPED = (
    'the recording is stopped, so recent changes are missing; resume it with "storectl record"'
)
GONE = "RS410"  # the SQLSTATE for a time before the retained history

# Values are fetched as text, to keep all digits and to tell a JSON null from a missing field.
CHANGES = """
    SELECT at, resource_version, ordinal, type, origin, path, manager,
        jsonb_pretty(old_value) AS old, jsonb_pretty(new_value) AS new,
        (to_jsonb(c) - 'old_value' - 'new_value')::text AS json
    FROM unnest(%s::text[]) AS k, store.changes(coalesce(%s, %s), %s, k, %s, %s, %s) AS c
    WHERE api_group = %s ORDER BY resource_version, ordinal, type = 'ADDED', path COLLATE "C"
"""

# The origin's column, and the tables of current and of past states.
STATE_TABLES = (
    ("'sql'", ("store.resources", "store.state_history")),
    ("origin", ("store.keys", "store.key_history")),
)
VISIBLE = """
    SELECT DISTINCT {origin} AS origin FROM {table} WHERE {origin} = coalesce(%s, {origin})
        AND api_group = %s AND kind = ANY (%s) AND (coalesce(namespace, ''), name) = (%s, %s)
"""
# Python has fewer years than PostgreSQL.
PERIOD = """
    SELECT CASE WHEN since BETWEEN 'epoch' AND until THEN since END AS since, until,
        since > until AS is_reversed
    FROM CAST(%s AS timestamptz) AS since, greatest(least(%s, now()), 'epoch') AS until
"""


def configure(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("target", metavar="TYPE/NAME", nargs="?")
    add("-n", "--namespace", help='(default: all of a recording, otherwise "default")')
    add("--context", help='the context of a recording of "storectl record"')
    add("-A", "--all-namespaces", action="store_true", help="also cluster-scoped objects")
    origin = 'the etcd prefix of an API server or a mirror, or "sql"'
    add("--origin", type=arguments.origin, help=origin)
    add("--kind", action="append", metavar="TYPE,...", help="only objects of these types")
    add("-l", "--selector", help="only objects with these labels before or after a change")
    add("--since", metavar="TIME", help=f"{TIME_HELP} (default: the whole history)")
    add("--until", metavar="TIME", help="(default: now)")
    add("--all", action="store_true", help="also show status updates and routine writes")
    add("--full", action="store_true", help="print added and deleted objects, and long changes")
    add("--show-secrets", action="store_true", help="with TYPE/NAME, print the values of Secrets")
    add("--html", type=Path, metavar="FILE", help="write an interactive timeline to this file")
    limit = "read only the newest N writes (default: %(default)s)"
    add("--limit", type=int, default=DEFAULT_LIMIT, metavar="N", help=limit)
    add("--color", choices=("auto", "always", "never"), default="auto")
    # An abbreviation that --context would make ambiguous.
    add("--co", dest="color", choices=("auto", "always", "never"), default=SUPPRESS, help=SUPPRESS)
    arguments.define(parser, run)


def lines(changes: list[Row], *, full: bool) -> Iterator[tuple[int, str]]:
    write = itemgetter("at", "resource_version", "ordinal", "type", "origin")
    for (at, revision, _, event, origin), fields in groupby(changes, write):
        yield BOLD, f"{at.isoformat(' ', 'milliseconds')}  {event}  revision {revision}  {origin}"
        for field in fields:
            if field["path"]:
                manager = f"  (manager: {field['manager']})" if field["manager"] else ""
                yield PLAIN, f"  {field['path']}{manager}"
            elif event == "MODIFIED":
                yield PLAIN, f"  unreadable: {json.loads(field['new'])['unreadable']}"
            if field["path"] or full:
                for style, sign, value in (RED, "-", field["old"]), (GREEN, "+", field["new"]):
                    if value is not None:
                        yield from ((style, f"    {sign} {line}") for line in value.split("\n"))


def concealed(change: Row, *, is_secret: bool) -> Row:
    path = [step.replace("~1", "/").replace("~0", "~") for step in change["path"].split("/")[1:]]
    return change | {
        side: change[side] and conceal_text(change[side], path, '"(hidden)"', is_secret=is_secret)
        for side in ("old", "new")
    }


def as_json(change: Row) -> str:
    values = "".join(f', "{side}_value": {change[side]}' for side in ("old", "new") if change[side])
    return re.sub(r"\n *", "", f"{change['json'][:-1]}{values}}}")


def has_keys(session: Session, kind: str) -> bool:
    return bool(session.value("SELECT has_table_privilege('store.keys', 'SELECT')")) and any(
        session.value(f"SELECT true FROM store.{table} WHERE kind = %s LIMIT 1", kind)
        for table in ("keys", "key_history")
    )


def visible_origins(session: Session, target: Target, origin: str | None) -> list[str]:
    """Return where the role sees a state of the object."""
    identity = (target.kind.group, target.stored_kinds, target.namespace, target.name)
    found = {
        row["origin"]
        for column, tables in STATE_TABLES
        if session.value("SELECT has_table_privilege(%s, 'SELECT')", tables[0])
        for table in tables
        for row in session.rows(VISIBLE.format(table=table, origin=column), origin, *identity)
    }
    return sorted(found)


def history_start(session: Session, origin: str | None) -> Fragment:
    """Return the call for the kind k."""
    return bind(session, "store.history_start(k, %(origin)s)", origin=origin)


def changed_fields(
    session: Session, target: Target, origin: str | None, period: list[str | None]
) -> list[Row]:
    # The plural has its own retention, which matters only if the kind is stored encrypted.
    kinds = [k for k in target.stored_kinds if k == target.kind.name or has_keys(session, k)]
    try:
        return session.rows(
            CHANGES,
            *(kinds, period[0], history_start(session, origin), period[1]),
            *(target.namespace, target.name, origin, target.kind.group),
        )
    except psycopg.Error as error:
        if error.sqlstate != GONE:
            raise
        place = f'origin "{origin}": ' if origin else ""
        hint = "Omit --since to see all that is retained, or choose another --origin."
        raise CommandError(place + describe(error), hint) from None


def print_styled(options: Namespace, styled: Iterable[tuple[int, str]]) -> None:
    color = options.color == "always" or (
        options.color == "auto" and sys.stdout.isatty() and not os.environ.get("NO_COLOR")
    )
    for style, line in styled:
        print_line(line, style if color else PLAIN)


def has_gap(
    session: Session, target: Target, origins: Iterable[str | None], period: list[str | None]
) -> bool:
    """The server has warned of the gaps."""
    (row,) = session.rows(PERIOD, *period)
    selections = [Selection(target.namespace, target.kind.group, target.stored_kinds, target.name)]
    queries = (
        Query("", selections, origin, None, row["since"], row["until"], None, shows_noise=False)
        for origin in origins
    )
    return any(gap.loses_changes for each in queries for gap in coverage.mirror_gaps(session, each))


def show_fields(session: Session, options: Namespace) -> bool:
    """Return whether changes are missing."""
    target = resolve_target(session, options.target, options.namespace)
    visibility = Visibility(session, target.scope(options.origin))
    period = [resolve_time(session, text) for text in (options.since, options.until)]
    # A retention rule for an origin counts only in a query that names it.
    visible = visible_origins(session, target, options.origin)
    origins = visible or [options.origin]
    changes = [row for each in origins for row in changed_fields(session, target, each, period)]
    changes.sort(key=itemgetter("resource_version", "ordinal"))
    if not changes:
        visibility.require()
    visibility.warn()
    if not (changes or visibility.is_complete or visible):
        raise CommandError(f"found no state of {target} that this role can read")
    if not options.show_secrets:
        is_secret = helm.holds_secrets(target.kind.name, target.name)
        changes = [concealed(row, is_secret=is_secret) for row in changes]
    if options.json:
        print_document("[" + ",\n ".join(map(as_json, changes)) + "]\n")
    elif changes:
        print_styled(options, lines(changes, full=options.full))
    else:
        query, kind = "SELECT %s FROM text(%s) AS k", target.kind.name
        starts = (session.value(query, history_start(session, each), kind) for each in origins)
        since = period[0] or max(starts)
        progress(f"No changes found for {target} since {since}.")
    return has_gap(session, target, origins, period)


def select(session: Session, options: Namespace) -> tuple[str, list[Selection]]:
    """Return a title, and the objects that the options ask for."""
    if options.target:
        one = resolve_target(session, options.target, options.namespace)
        return str(one), [Selection(one.namespace, one.kind.group, one.stored_kinds, one.name)]
    catalog = HistoryCatalog(session)
    namespace = None if options.all_namespaces else options.namespace
    title = "All namespaces" if namespace is None else f"Namespace {namespace}"
    if namespace == "":
        title = "Cluster-scoped objects"
    if not options.kind:
        itself = [Selection("", "", ["Namespace"], namespace)] if namespace else []
        return title, [Selection(namespace), *itself]
    kinds = [catalog.resolve(name) for names in options.kind for name in names.split(",")]
    labels = ", ".join(kind.name for kind in kinds)
    return f"{title}: {labels}" if any(kind.namespaced for kind in kinds) else labels, [
        Selection(namespace if k.namespaced else "", k.group, Target(k, "", "").stored_kinds)
        for k in kinds
    ]


def period(session: Session, options: Namespace) -> tuple[datetime | None, datetime]:
    since, until = (resolve_time(session, time) for time in (options.since, options.until))
    (row,) = session.rows(PERIOD, since, until)
    if row["is_reversed"]:
        raise CommandError("--since is later than --until, or in the future", code=Exit.USAGE)
    return row["since"], row["until"]


def show_timeline(session: Session, options: Namespace, warnings: list[str]) -> bool:
    """Return whether changes are missing."""
    # A write has the time of its submission, so fix the period before select() waits for it.
    since, until = period(session, options)
    title, selections = select(session, options)
    if options.selector:
        session.rows("SELECT store.matches(NULL, %s)", options.selector)  # check its syntax
        title += f", labels {options.selector}"
    if options.origin:
        title += f", origin {options.origin}"
    query = Query(
        *(title, selections, options.origin, options.selector),
        *(since, until, options.limit, options.all),
    )
    result = report.build(session, query)
    result.warnings += warnings
    if options.html:
        page.write(result, options.html)
    if options.json:
        print_json(text.document(result))
    elif options.html:
        print_line(f"Wrote {options.html}. {result.summary}")
    else:
        print_styled(options, text.lines(result, full=options.full))
    for warning in result.warnings:
        warn(warning)
    return result.is_partial


def run(options: Namespace) -> Exit:
    if options.target and (options.all_namespaces or options.kind or options.selector):
        raise CommandError("TYPE/NAME cannot be used with -A, --kind or -l", code=Exit.USAGE)
    if not 0 < options.limit < 2**63:
        raise CommandError("--limit is out of range", code=Exit.USAGE)
    if options.html:
        page.check_path(options.html)
    is_timeline = options.target is None or options.html
    if is_timeline and options.show_secrets:
        raise CommandError("--show-secrets requires TYPE/NAME, and no --html", code=Exit.USAGE)
    recording = settings.choose(options)
    if options.context and not recording:
        raise CommandError("--context requires a recording, and no other store", code=Exit.USAGE)
    if options.namespace is None:
        options.all_namespaces |= bool(recording and not options.target)
        options.namespace = recording.default_namespace() if recording else "default"
    warnings = [STOPPED] if recording and recording.process() is None else []
    if is_timeline:
        is_partial = show_timeline(connect(options), options, warnings)
    else:
        is_partial = show_fields(connect(options), options)
        for warning in warnings:
            warn(warning)
    # For a period that has an end, the mirror's gap tells whether the stop concerns it.
    return Exit.DEGRADED if is_partial or (warnings and not options.until) else Exit.OK
