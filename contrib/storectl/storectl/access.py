"""Copies PostgreSQL roles and store grants between members; see store.export_access()."""

from argparse import Namespace

from storectl.database import Row, Session
from storectl.output import confirm


def export(session: Session) -> list[Row]:
    return session.rows("SELECT * FROM store.export_access()")


def missing(wanted: list[Row], present: list[Row]) -> list[Row]:
    statements = {row["statement"] for row in present}
    return [row for row in wanted if row["statement"] not in statements]


def check_role_clashes(target: Session, wanted: list[Row], options: Namespace) -> None:
    """Ask before taking over roles that an existing server has for other purposes."""
    names = {row["name"] for row in wanted if row["kind"] == "role"}
    if target.has_extension():
        names -= {row["name"] for row in export(target)}
    query = "SELECT string_agg(rolname, ', ') FROM pg_roles WHERE rolname = ANY (%s)"
    if clashes := target.value(query, list(names)):
        confirm(options, f"These existing roles get the cluster's passwords and grants: {clashes}.")


def copy(target: Session, wanted: list[Row], *, revoke: bool) -> None:
    """Within a transaction, add what the target lacks and optionally revoke the rest."""
    present = export(target)
    surplus = missing(present, wanted) if revoke else []
    statements = [row["undo"] for row in surplus if row["undo"]]
    statements += [row["statement"] for row in missing(wanted, present)]
    # One round trip, because changing a policy locks its table until the commit.
    if statements:
        target.rows(";\n".join(statements))
