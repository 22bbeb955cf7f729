"""Show how an object changed, field by field.

  storectl history deploy/web -n shop
  storectl history node/worker-1 --since 10m
"""

import json
import os
import sys
from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from itertools import groupby
from operator import itemgetter

from storectl import arguments
from storectl.database import Row, Session, connect
from storectl.errors import CommandError, Exit
from storectl.output import print_document, print_line, progress
from storectl.timeline import TIME_HELP, Target, add_target, resolve_target, resolve_time
from storectl.visibility import Visibility

PLAIN, BOLD, RED, GREEN = 0, 1, 31, 32

# Values are fetched as text, to keep all digits and to tell a JSON null from a missing field.
CHANGES = """
    SELECT at, resource_version, ordinal, type, origin, path, manager,
        jsonb_pretty(old_value) AS old, jsonb_pretty(new_value) AS new,
        (to_jsonb(c) - ARRAY[CASE WHEN old_value IS NULL THEN 'old_value' END,
            CASE WHEN new_value IS NULL THEN 'new_value' END])::text AS json
    FROM unnest(%s) AS k, store.changes(coalesce(%s, store.history_start(k)), %s, k, %s, %s, %s) c
    WHERE api_group = %s ORDER BY resource_version, ordinal, type = 'ADDED', path COLLATE "C"
"""

# The origin's column, and the tables of current and of past states.
STATE_TABLES = (
    ("'sql'", ("store.resources", "store.state_history")),
    ("origin", ("store.keys", "store.key_history")),
)
VISIBLE = """
    SELECT true FROM {table} WHERE {origin} = coalesce(%s, {origin})
        AND (api_group, kind, coalesce(namespace, ''), name) = (%s, %s, %s, %s) LIMIT 1
"""


def configure(parser: ArgumentParser) -> None:
    add_target(parser)
    add = parser.add_argument
    add("--since", metavar="TIME", help=f"{TIME_HELP} (default: all retained history)")
    add("--until", metavar="TIME", help="(default: now)")
    add("--full", action="store_true", help="print added and deleted objects")
    add("--color", choices=("auto", "always", "never"), default="auto")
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
                for style, sign, text in (RED, "-", field["old"]), (GREEN, "+", field["new"]):
                    if text is not None:
                        yield from ((style, f"    {sign} {line}") for line in text.split("\n"))


def has_keys(session: Session, kind: str) -> bool:
    return bool(session.value("SELECT has_table_privilege('store.keys', 'SELECT')")) and any(
        session.value(f"SELECT true FROM store.{table} WHERE kind = %s LIMIT 1", kind)
        for table in ("keys", "key_history")
    )


def is_visible(session: Session, target: Target, origin: str | None) -> bool:
    """Tell whether the role sees any state of the object.  Grants of 0.2 lack some tables."""
    identity = (target.kind.group, target.kind.name, target.namespace, target.name)
    return any(
        session.value(VISIBLE.format(table=table, origin=column), origin, *identity)
        for column, tables in STATE_TABLES
        if session.value("SELECT has_table_privilege(%s, 'SELECT')", tables[0])
        for table in tables
    )


def run(options: Namespace) -> Exit:
    session = connect(options)
    target = resolve_target(session, options)
    visibility = Visibility(session, target.scope(options.origin))
    period = [resolve_time(session, text) for text in (options.since, options.until)]
    # The plural has its own retention, which matters only if the kind is stored encrypted.
    kinds = [k for k in target.stored_kinds if k == target.kind.name or has_keys(session, k)]
    changes = session.rows(
        CHANGES,
        *(kinds, *period, target.namespace, target.name),
        *(options.origin, target.kind.group),
    )
    if not changes:
        visibility.require()
    visibility.warn()
    if not (changes or visibility.is_complete or is_visible(session, target, options.origin)):
        raise CommandError(f"found no state of {target} that this role can read")
    if options.json:
        print_document("[" + ",\n ".join(change["json"] for change in changes) + "]\n")
        return Exit.OK
    if not changes:
        since = period[0] or session.value("SELECT store.history_start(%s)", target.kind.name)
        progress(f"No changes found for {target} since {since}.")
    color = options.color == "always" or (
        options.color == "auto" and sys.stdout.isatty() and not os.environ.get("NO_COLOR")
    )
    for style, line in lines(changes, full=options.full):
        print_line(line, style if color else PLAIN)
    return Exit.OK
