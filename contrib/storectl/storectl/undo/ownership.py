"""Gives restored fields back to the field managers that had them.

The API server makes the writer the owner of each field that it sets.  If that stayed, the next
server-side apply would conflict, and could not remove a field.  So a second write replaces
managedFields.  It depends only on the history and the live object, so a repeated run can finish it.

Until then, the object has this run's mark, by which the timeline groups the run's writes.  The mark
is the ownership of a field that does not exist: no controller reacts to it or copies it.
"""

import secrets
from datetime import UTC, datetime

from storectl.kube.client import ApiError, Client
from storectl.kube.managed_fields import (
    MARK,
    OWN_MANAGER,
    Manager,
    Path,
    as_tree,
    is_same,
    managers_of,
    paths_of,
)
from storectl.kube.objects import Object, dig

MERGE = "application/merge-patch+json"
ATTEMPTS = 20


def restored(before: Object, after: Object | None, live: Object) -> list[Object]:
    """Return the live managedFields without the shifts of ownership from "before" to "after".

    A shift stays for a field that does not have its former value, because a later change set it.
    """
    old, new, now = (managers_of(state) for state in (before, after, live))
    written: set[Path] = set().union(*(paths_of(now[m]) for m in now if m.is_storectl))
    result = []
    for manager in (m for m in now | old if not m.is_storectl):
        had, got, has = (paths_of(each.get(manager)) for each in (old, new, now))
        lost = (had - got) | (had & written)
        paths = has - {path for path in got - had if is_same(before, live, path)}
        paths |= {path for path in lost if is_same(before, live, path)}
        if paths:
            entry = old[manager] if paths == had or manager not in now else now[manager]
            result.append(entry | {"fieldsV1": as_tree(paths)})
    return result


def is_restored(before: Object, after: Object | None, live: Object) -> bool:
    wanted = managers_of({"metadata": {"managedFields": restored(before, after, live)}})
    sets = [{m: paths_of(e) for m, e in each.items()} for each in (wanted, managers_of(live))]
    return sets[0] == sets[1]


def has_own_fields(live: Object) -> bool:
    return any(manager.is_storectl for manager in managers_of(live))


class Writer:
    """The field manager of one run."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.name = OWN_MANAGER
        self.mark = (MARK + secrets.token_hex(4),)

    @property
    def query(self) -> dict[str, str]:
        return {"fieldManager": self.name, "fieldValidation": "Strict"}

    def marked(self, value: Object) -> list[Object]:
        """Return an object's managedFields with the mark."""
        own = Manager(self.name, "Update", "", value["apiVersion"])
        found = managers_of(value)
        paths = {path for path in paths_of(found.get(own)) if not path[0].startswith(MARK)}
        found[own] = {
            "manager": own.name,
            "operation": own.operation,
            "apiVersion": own.api_version,
            "time": datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),
            "fieldsType": "FieldsV1",
            "fieldsV1": as_tree(paths | {self.mark}),
        }
        return list(found.values())

    def set_metadata(self, path: str, live: Object, **fields: object) -> Object:
        """Fail with 409 if the object has changed.  A user needs either patch or update."""
        fields["resourceVersion"] = live["metadata"]["resourceVersion"]
        try:
            patch = {"metadata": fields}
            return self.client.call("PATCH", path, self.query, patch, content_type=MERGE)
        except ApiError as error:
            if error.status != 403:
                raise
        whole = live | {"metadata": live["metadata"] | fields}
        return self.client.call("PUT", path, self.query, whole)

    def hand_back(self, path: str, before: Object, after: Object | None, written: Object) -> None:
        live: Object | None = written
        for attempt in range(ATTEMPTS, 0, -1):
            if not live or dig(live, "metadata", "uid") != dig(written, "metadata", "uid"):
                return
            if is_restored(before, after, live):
                return
            # The API server ignores an empty list, and takes one empty entry to mean none.
            wanted = restored(before, after, live) or [{}]
            try:
                self.set_metadata(path, live, managedFields=wanted)
                return
            except ApiError as error:
                if error.status != 409 or attempt == 1:
                    raise
                live = self.client.get(path)
