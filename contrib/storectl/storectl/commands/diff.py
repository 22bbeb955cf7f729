"""Show what "storectl apply" would change, field by field.

  storectl diff -f deploy/ -n shop

Like kubectl diff, exits with 0 if nothing would change, with 1 if something
would, and with a higher status on an error.  Values of Secrets are not shown.
"""

import re
from argparse import ArgumentParser, Namespace

from storectl import arguments
from storectl.database import Row, connect
from storectl.errors import Exit
from storectl.manifest.applier import Applier, ApplyOptions, Outcome, add_options
from storectl.output import print_json, print_line
from storectl.secrecy import conceal_text

DIFFERS, TROUBLE = Exit.FAILED, Exit.USAGE


def configure(parser: ArgumentParser) -> None:
    add_options(parser)
    parser.set_defaults(reason="")  # nothing is written
    parser.set_defaults(failure=TROUBLE)
    arguments.define(parser, run)


def concealed(change: Row, *, is_secret: bool) -> Row:
    # These paths do not escape the dots in a name, such as an annotation's.
    head, middle, tail = change["path"].partition(".annotations.")
    path = re.findall(r"[^.\[\]]+", head) + (["annotations", tail] if middle else [])
    return change | {
        side: change[side] and conceal_text(change[side], path, "***", is_secret=is_secret)
        for side in ("old", "new")
    }


def describe(outcome: Outcome) -> Row:
    changes = [concealed(c, is_secret=outcome.kind.name == "Secret") for c in outcome.changes]
    metadata = outcome.result["metadata"]
    return {
        "name": f"{outcome.kind.label}/{metadata['name']}",
        "namespace": metadata.get("namespace"),
        "action": outcome.verb,
        "changes": sorted(changes, key=lambda change: str(change["path"])),
    }


def show(row: Row) -> None:
    place = f" in namespace {row['namespace']}" if row["namespace"] else ""
    print_line(f"{row['name']}{place} would be {row['action']}")
    for change in row["changes"]:
        owners = f"  (owned by {', '.join(change['owners'])})" if change["owners"] else ""
        print_line(f"  {change['path']}{owners}")
        for sign, text in ("-", change["old"]), ("+", change["new"]):
            for line in text.split("\n") if text else []:
                print_line(f"    {sign} {line}")


def run(options: Namespace) -> Exit:
    applier = Applier(connect(options), arguments.typed(ApplyOptions, options), writes=False)
    rows = [describe(outcome) for outcome in applier.outcomes() if outcome.verb != "unchanged"]
    if options.json:
        print_json(rows)
    else:
        for row in rows:
            show(row)
    return TROUBLE if applier.loader.reader.errors else DIFFERS if rows else Exit.OK
