"""Undoes a change of SQL resources.

Deleted objects come back first, with their uids.  All other steps are one transaction.
"""

import json
from decimal import Decimal
from typing import Any

from psycopg.errors import SerializationFailure

from storectl.database import Session
from storectl.errors import CommandError
from storectl.history.writes import parse
from storectl.kube.objects import Object
from storectl.undo import manifests, raw
from storectl.undo.change_plan import DELETE, REVERT, ChangePlan, Step
from storectl.undo.states import EXISTS, RESTORE

IS_OBJECT = """(api_group, version, kind, name, resource_version) = (%s, %s, %s, %s, %s)
    AND namespace IS NOT DISTINCT FROM %s RETURNING true"""


def as_json(value: Any) -> str:
    """Numbers keep their digits."""
    if isinstance(value, dict):
        return "{" + ",".join(f"{json.dumps(k)}:{as_json(v)}" for k, v in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(as_json, value)) + "]"
    return str(value) if isinstance(value, Decimal) else json.dumps(value)


def read(session: Session, step: Step) -> Object | None:
    state, query = step.state, "SELECT store.get(%s, %s, %s, %s, origin => 'sql')::text"
    names = state.kind, state.name, state.namespace, state.object.get("apiVersion")
    return parse(session.value(query, *names))


def make_plan(session: Session, plan: ChangePlan, steps: list[Step]) -> None:
    for step in steps:
        live = read(session, step)
        if step.item.after:
            plan.decide(step, live)
        elif live and manifests.differ(live, step.state.object):
            plan.decide_taken(step, live)
        elif live:
            step.state.action = EXISTS


def write(session: Session, step: Step) -> bool:
    state, live = step.state, step.live
    assert live is not None
    version = int(live["metadata"]["resourceVersion"])
    key = state.group, state.version, state.kind, state.name, version, state.namespace
    if state.action == DELETE:
        return bool(session.value(f"DELETE FROM store.writable_resources WHERE {IS_OBJECT}", *key))
    update = f"UPDATE store.writable_resources SET object = %s WHERE {IS_OBJECT}"
    return bool(session.value(update, as_json(step.wanted), *key))


def perform(session: Session, plan: ChangePlan) -> None:
    deleted = raw.owners_first([step.state for step in plan.with_action(RESTORE)])
    changed = CommandError("an object was changed after the plan was made", "Repeat the command.")
    if len(list(raw.restore(session, "sql", deleted))) < len(deleted):
        raise changed
    try:
        with session.transaction():
            if not all(write(session, step) for step in plan.with_action(REVERT, DELETE)):
                raise changed
    except SerializationFailure:
        raise changed from None
    raw.check_restored(session, deleted, 0)
