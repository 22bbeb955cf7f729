"""Compare the data and history of all members, while they serve.

Exits with 0 if all members agree, 1 if one disagrees, and 4 if one could not be
checked.  The role needs store.grant_admin().
"""

from argparse import ArgumentParser, Namespace

from storectl import arguments
from storectl.cluster.survey import check_unfinished
from storectl.database import connect
from storectl.errors import CommandError, Exit
from storectl.output import Table, report

HEADER = ("NAME", "VERDICT", "INDEX", "RESOURCES", "EVENTS", "DIGEST", "PROBLEM")
COLUMNS = ("member", "verdict", "index", "resources", "events", "digest", "problem")
VERDICTS = {True: "agrees", False: "disagrees", None: "not checked"}


def configure(parser: ArgumentParser) -> None:
    arguments.define(parser, run)


def run(options: Namespace) -> Exit:
    session = connect(options)
    check_unfinished(session)
    rows = session.run_long("verifying all members", "SELECT * FROM store.verify()")
    # A detached node compares itself with none of the others.
    skipped = {member["name"] for member in session.members()} - {row["member"] for row in rows}
    for name in skipped:
        problem = "the server that was asked is not in service, and checks only itself"
        rows.append(dict.fromkeys((*COLUMNS, "agrees")) | {"member": name, "problem": problem})
    rows.sort(key=lambda row: row["member"])
    for row in rows:
        row["verdict"] = VERDICTS[row["agrees"]]
    report(options, rows, Table().format([HEADER, *([row[c] for c in COLUMNS] for row in rows)]))

    if differing := [row["member"] for row in rows if row["agrees"] is False]:
        hint = 'See divergence.md in the manual before you rebuild a member.'
        if skipped or len(rows) == 1:
            hint = 'See "storectl status".'
        elif 2 * sum(bool(row["agrees"]) for row in rows) > len(rows):
            hint = (
                f'A majority agrees. Run "storectl member replace {differing[0]}", unless'
                ' "storectl status" shows that the member repairs itself.'
            )
        raise CommandError(f"verification failed on {', '.join(differing)}", hint)
    if not rows or not all(row["agrees"] for row in rows):
        raise CommandError("not all members were checked", 'See "storectl status".', Exit.DEGRADED)
    return Exit.OK
