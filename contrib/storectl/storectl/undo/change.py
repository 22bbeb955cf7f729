"""Reads a change of the timeline: its objects as they were before and after it."""

import re
import time
from collections import defaultdict
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any

from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.history import lookup
from storectl.history.changes import MAX_DURATION, PAUSE, Change
from storectl.history.query import Query, Selection, bind
from storectl.history.writes import Identity, Position, Reader, Write
from storectl.kube import helm
from storectl.kube.managed_fields import OWN_MANAGER
from storectl.kube.objects import Object
from storectl.undo.exact import count_replacements, exact
from storectl.undo.states import State

FIND_HINT = 'Use the number after "change" in the output of "storectl history".'
UNDO_MANAGER = f"{OWN_MANAGER}-undo-"  # followed by the ID of the change
STORED = "SELECT previous_value FROM store.key_history WHERE (revision, ordinal) = (%s, %s)"
# Controllers make these again.  A Pod's own claims end with the Pod in any case.
OWNERSHIP = """
    SELECT api_group, kind, coalesce(namespace, '') AS namespace, name, uid::text,
        jsonb_path_query_array(object, '$.metadata.ownerReferences[*].uid') AS owners
    FROM {table} WHERE (%(namespaces)s && ARRAY['', coalesce(namespace, '')]) AND kind NOT IN
        ('ControllerRevision', 'EndpointSlice', 'Event', 'Lease', 'Pod', 'ReplicaSet') {origin}
"""
UNREADABLE = {"unreadable": "hidden by a grant, or too complex"}


@dataclass(eq=False)
class Item:
    """An object of a change.  None stands for an object that did not exist."""

    state: State  # names it, and has the action
    before: Object | None
    after: Object | None
    is_recreated: bool
    dependents: list[Identity] = field(default_factory=list)


def parse_id(text: str) -> Position:
    if not (match := re.fullmatch(r"([0-9]{1,18})(?:\.([0-9]{1,9}))?", text)):
        raise CommandError(f'"{text}" is not the ID of a change', FIND_HINT, Exit.USAGE)
    return Position(int(match[1]), int(match[2] or 0))


def read_writes(session: Session, origin: str | None, positions: list[Position]) -> list[Write]:
    query = Query("", [Selection(None)], origin, None, None, datetime.now(UTC), None, True)
    condition = bind(
        session,
        "revision = ANY (%(revisions)s) AND (revision, ordinal) IN (SELECT * FROM unnest("
        "%(revisions)s::bigint[], %(ordinals)s::int[]))",
        revisions=[each.revision for each in positions],
        ordinals=[each.ordinal for each in positions],
    )
    return list(Reader(session, query, condition))


def find(session: Session, position: Position) -> Change:
    """Call this in a transaction."""
    for write in read_writes(session, None, [position]):
        period = write.at, write.at + MAX_DURATION
        found = lookup.changes_of(session, write.identity.origin, [position], *period)
        if (change := found.get(position)) and change.facts[0].position == position:
            return change
        if change:
            raise CommandError(f"this is not an ID, but a write of change {change.id}", FIND_HINT)
    hint = f"{FIND_HINT} The change may have left the history, or be hidden from this role."
    raise CommandError("there is no change with this ID", hint)


def later_operations(session: Session, change: Change, release: helm.Release) -> list[str]:
    """Return the IDs of a release's later changes that are still in effect, newest first."""
    origin, since = change.facts[0].identity.origin, change.facts[0].at
    with session.connection.transaction():
        session.rows("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY")
        session.rows("SELECT store.history_start()")
        until = session.value("SELECT now()")
        query = Query("", [Selection(release.namespace)], origin, None, since, until, None, True)
        condition = bind(
            session,
            "revision > %(revision)s AND starts_with(name, %(prefix)s)",
            revision=change.facts[0].position.revision,
            prefix=f"{helm.RECORD_PREFIX}{release.name}.v",
        )
        positions = [
            write.position
            for write in Reader(session, query, condition)
            if (record := helm.record_of(*write.identity[1:])) and record.release == release
        ]
        found = set(lookup.changes_of(session, origin, positions, since, until).values())
    later = {each.id: each for each in found if each.facts[0].position > change.facts[0].position}
    remaining = []
    for each in sorted(later.values(), key=lambda each: each.facts[0].position, reverse=True):
        undone = each.manager.removeprefix(UNDO_MANAGER)
        if each.id in later and undone != change.id and not later.pop(undone, None):
            remaining.append(each.id)
    return remaining


def settle(session: Session, change: Change) -> None:
    """A change that has only just been made may still get further writes."""
    last = change.facts[-1]
    if last.identity.origin != "sql":
        rest = last.at + PAUSE - session.value("SELECT now()")
        time.sleep(min(max(rest, timedelta()), PAUSE).total_seconds())


def with_floats(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: with_floats(each) for name, each in value.items()}
    if isinstance(value, list):
        return list(map(with_floats, value))
    return float(value) if isinstance(value, Decimal) else value


def item_of(session: Session, writes: list[Write]) -> Item:
    first, last = writes[0], writes[-1]
    origin, group, kind, namespace, name = first.identity
    before = None if first.type == "ADDED" else first.before or dict(UNREADABLE)
    after = None if last.begins_deletion else last.after or dict(UNREADABLE)
    if origin != "sql":
        before, after = with_floats(before), with_floats(after)
        if before and count_replacements(before):
            before = exact(before, bytes(session.value(STORED, *first.position)))
    state = State(
        *(origin, None, group, kind, namespace or None, name, before or after or {}),
        stored=None,
        revision=None,
        replaced=first.revision,
        ordinal=first.ordinal,
        size=0,
        encryption=None,
        began=first.revision,
        began_at=first.at,
        deleted=last.revision,
        final_status=last.state.get("status"),
        is_leased=False,
        is_live=False,
        is_deleted_again=False,
        is_selected=True,
    )
    return Item(state, before, after, any(write.begins_deletion for write in writes[:-1]))


def find_dependents(session: Session, items: list[Item]) -> None:
    """Note what the garbage collector would delete with the objects that an undo may delete."""
    doomed = {
        Identity(s.origin, s.group, s.kind, s.namespace or "", s.name): item
        for item, s in ((item, item.state) for item in items)
        if item.after and (item.is_recreated or not item.before) and not s.record
    }
    if not doomed:
        return
    origin = items[0].state.origin
    parts = {"table": "store.objects", "origin": "AND origin = %(origin)s"}
    query = OWNERSHIP.format_map(
        {"table": "store.resources", "origin": ""} if origin == "sql" else parts
    )
    namespaces = sorted({each.namespace for each in doomed})
    uids, children = {}, defaultdict(list)
    for row in session.named_rows(query, {"origin": origin, "namespaces": namespaces}):
        *names, uid, owners = row.values()
        identity = Identity(origin, *names)
        uids[identity] = uid
        for owner in owners or ():
            children[str(owner)].append(identity)
    for identity, item in doomed.items():
        family = [identity]
        for member in family:
            family += (c for c in children[uids.get(member) or ""] if c not in family)
        item.dependents = family[1:]


def items_of(session: Session, change: Change) -> list[Item]:
    by_object: dict[Identity, list[Write]] = {}
    positions = [fact.position for fact in change.facts]
    for write in read_writes(session, change.facts[0].identity.origin, positions):
        by_object.setdefault(write.identity, []).append(write)
    items = (item_of(session, writes) for writes in by_object.values())
    return [item for item in items if item.before or item.after]
