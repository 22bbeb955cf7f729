"""The field managers of an object, and the set of paths that each one owns.

A step of a path is "f:NAME" for a field, "k:JSON" for the list item with these fields, "v:JSON" for
an item of a set, or "i:N" for a position.
"""

import json
from collections.abc import Iterator
from typing import Any, NamedTuple

from storectl.kube.objects import Object, entries, text_at

Path = tuple[str, ...]

MISSING = object()
REPLICAS = ("f:spec", "f:replicas")
# storectl marks its writes by owning a field that does not exist; see undo/ownership.py.
OWN_MANAGER = "storectl"
MARK = "f:undo.store/"


class Manager(NamedTuple):
    """What identifies an entry of managedFields."""

    name: str
    operation: str
    subresource: str
    api_version: str  # empty for Apply, which has one entry for all versions

    @property
    def is_storectl(self) -> bool:
        return self.name == OWN_MANAGER or self.name.startswith(f"{OWN_MANAGER}-undo-")


def managers_of(value: Object | None) -> dict[Manager, Object]:
    found = {}
    for entry in entries(value, "metadata", "managedFields"):
        names = [text_at(entry, name) for name in ("manager", "operation", "subresource")]
        version = "" if names[1] == "Apply" else text_at(entry, "apiVersion")
        found[Manager(names[0], names[1], names[2], version)] = entry
    return found


def walk(node: Any, path: Path) -> Iterator[Path]:
    if not (isinstance(node, dict) and node):
        yield path
        return
    for step, child in node.items():
        yield from [path] if step == "." else walk(child, (*path, step))


def paths_of(entry: Object | None) -> set[Path]:
    return set(walk((entry or {}).get("fieldsV1"), ())) - {()}


def as_tree(paths: set[Path]) -> Object:
    """The reverse of paths_of().  In sorted order, a path precedes those that extend it."""
    root: Object = {}
    for path in sorted(paths):
        node = root
        for length, step in enumerate(path):
            if path[:length] in paths:
                node["."] = {}
            node = node.setdefault(step, {})
    return root


def follow(value: Any, step: str) -> Any:
    form, _, text = step.partition(":")
    if form == "f":
        return value.get(text, MISSING) if isinstance(value, dict) else MISSING
    try:
        key = json.loads(text)
    except (ValueError, RecursionError):
        return MISSING
    for index, item in enumerate(value if isinstance(value, list) else ()):
        if form == "k" and isinstance(key, dict) and isinstance(item, dict):
            if all(item.get(name, wanted) == wanted for name, wanted in key.items()):
                return item
        elif key == (index if form == "i" else item):
            return item
    return MISSING


def value_at(value: Any, path: Path) -> Any:
    for step in path:
        value = follow(value, step)
    return value


def is_same(one: Object | None, other: Object | None, path: Path) -> bool:
    """A map or an item is owned apart from its fields, so only its presence counts."""
    a, b = value_at(one, path), value_at(other, path)
    return (isinstance(a, dict) and isinstance(b, dict)) or bool(a == b)


def mark_of(value: Object | None) -> tuple[str, str] | None:
    """Return the manager and the mark of the run of storectl that is writing an object."""
    for manager, entry in managers_of(value).items():
        for path in sorted(paths_of(entry)) if manager.is_storectl else ():
            if path[0].startswith(MARK):
                return manager.name, path[0]
    return None


def writers(before: Object | None, after: Object) -> list[str]:
    """Name the field managers of a write.  One that only removes fields leaves no trace."""
    old, new = (
        {m: entry for m, entry in managers_of(state).items() if m.subresource != "status"}
        for state in (before, after)
    )
    # An entry also changes if it loses a field, but then keeps its time.
    stamps = [(manager.name, entry.get("time")) for manager, entry in old.items()]
    found = {m.name for m, entry in new.items() if (m.name, entry.get("time")) not in stamps}
    # Times are in seconds, and entries of the scale subresource have none.
    for manager, entry in () if found else new.items():
        if any(
            not is_same(before, after, path) and value_at(after, path) is not MISSING
            for path in paths_of(entry)
        ):
            found.add(manager.name)
    return sorted(found - {""})


def scaler_of(value: Object | None) -> str | None:
    """Return the manager that has set the replicas through the scale subresource, if one has.

    Its name is empty if no manager owned the replicas, because such a write is not tracked.
    """
    owners = [m for m, entry in managers_of(value).items() if REPLICAS in paths_of(entry)]
    if not owners and managers_of(value) and value_at(value, REPLICAS) is not MISSING:
        return ""
    return next((manager.name for manager in owners if manager.subresource == "scale"), None)


def is_interactive(manager: str) -> bool:
    return manager.startswith(("kubectl", "k9s"))
