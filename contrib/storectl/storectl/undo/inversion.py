"""Takes one change out of an object, and leaves what was changed later."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from storectl.history import diff
from storectl.history.diff import ABSENT
from storectl.kube.objects import Object, dig
from storectl.secrecy import LAST_APPLIED
from storectl.undo import manifests
from storectl.undo.manifests import Path, assign, is_equal

FINALIZERS = ("metadata", "finalizers")
REPLICAS = ("spec", "replicas")
ORDINALS = ("spec", "ordinals")
RECLAIM_POLICY = ("spec", "persistentVolumeReclaimPolicy")


@dataclass
class Merge:
    """A conflict is a field that the change has set, and that has had a third value since."""

    overwrites: bool
    conflicts: list[str]

    def of_values(self, before: Any, after: Any, live: Any, path: str) -> Any:
        if is_equal(before, after) or is_equal(before, live):
            return live
        if is_equal(after, live):
            return before
        if path.endswith(f'["{LAST_APPLIED}"]'):
            return self.of_applied(before, after, live)
        start = len(self.conflicts)
        if isinstance(live, dict | list) and all(
            side is ABSENT or isinstance(side, type(live)) for side in (before, after)
        ):
            old, new = (type(live)() if side is ABSENT else side for side in (before, after))
            merge = self.of_maps if isinstance(live, dict) else self.of_lists
            result = merge(old, new, live, path)
            # A part of what the change has added would mean nothing alone.
            is_partial = before is ABSENT and (len(self.conflicts) > start or path.endswith("]"))
            if result is not None and not is_partial:
                return result if result or before is not ABSENT else ABSENT
        self.conflicts[start:] = [path]
        return before if self.overwrites else live

    def of_applied(self, before: Any, after: Any, live: Any) -> Any:
        """kubectl removes what it finds in this copy.  Its conflicts are those of the object."""
        try:
            old, new, now = (dict(json.loads(side)) for side in (before, after, live))
            merged = Merge(self.overwrites, []).of_maps(old, new, now, "")
        except (RecursionError, TypeError, ValueError):
            return live
        return json.dumps(merged, separators=(",", ":"), sort_keys=True, ensure_ascii=False) + "\n"

    def of_maps(self, before: Any, after: Any, live: Any, path: str) -> Any:
        return self.of_keys(before, after, live, partial(diff.member, path))

    def of_keys(
        self, before: Object, after: Object, live: Object, path_of: Callable[[str], str]
    ) -> Object:
        merged = {}
        for name in live | before:
            old, new, now = (side.get(name, ABSENT) for side in (before, after, live))
            merged[name] = self.of_values(old, new, now, path_of(name))
        return {name: value for name, value in merged.items() if value is not ABSENT}

    def of_lists(self, before: Any, after: Any, live: Any, path: str) -> Any:
        """Return None if the items have no keys."""
        if path == ".".join(FINALIZERS):
            kept = [name for name in live if name in before or name not in after]
            return kept + [name for name in before if name not in after and name not in live]
        for fields in diff.LIST_KEYS:
            old, new, now = (diff.by_key(side, fields) for side in (before, after, live))
            if old is None or new is None or now is None:
                continue
            merged = self.of_keys(old, new, now, lambda key: f"{path}[{key}]")
            return [merged[key] for key in order([*old], [*new], [*now]) if key in merged]
        return None


def order(before: list[str], after: list[str], live: list[str]) -> list[str]:
    """Return the keys of both lists.  Environment variables and init containers have an order."""
    is_untouched = [key for key in live if key in after] == [key for key in after if key in live]
    result, other = (list(before), live) if is_untouched else (list(live), before)
    place = 0
    for key in other:
        if key not in result:
            result.insert(place, key)
        place = result.index(key) + 1
    return result


def editable(state: Object, live: Object) -> Object:
    """Return the fields that a user sets.  Those that the cluster assigns are as in "live"."""
    result = manifests.fresh(manifests.reverted(state, live))
    assign(result, FINALIZERS, dig(manifests.fresh(state), *FINALIZERS))
    return result


def keep_replicas(wanted: Object, live: Object) -> None:
    assign(wanted, REPLICAS, dig(live, *REPLICAS))


def ordinals(stateful_set: Object) -> range:
    start, count = dig(stateful_set, *ORDINALS, "start"), dig(stateful_set, *REPLICAS)
    start = start if isinstance(start, int) else 0
    return range(start, start + (count if isinstance(count, int) else 1))


def protecting_fields(wanted: Object, live: Object) -> list[Path]:
    """Return the fields whose wanted values would make a controller delete volumes."""
    paths: list[Path] = []
    policies = (dig(s, "spec", "persistentVolumeClaimRetentionPolicy") for s in (wanted, live))
    if any(dig(policy, "whenScaled") == "Delete" for policy in policies):
        then, now = ordinals(wanted), ordinals(live)
        if now and not (now[0] in then and now[-1] in then):
            paths += REPLICAS, ORDINALS
    if dig(wanted, *RECLAIM_POLICY) != "Retain" and dig(live, "status", "phase") != "Bound":
        paths.append(RECLAIM_POLICY)
    return [path for path in paths if dig(wanted, *path) != dig(live, *path)]


def invert(
    before: Object, after: Object, live: Object, *, overwrites: bool, is_autoscaled: bool
) -> tuple[Object, list[str]]:
    """Return the live object without the change from "before" to "after", and the conflicts."""
    old, new, now = (editable(state, live) for state in (before, after, live))
    if is_autoscaled and dig(new, *REPLICAS) != dig(now, *REPLICAS):
        keep_replicas(old, live)
    merge = Merge(overwrites, [])
    merged = merge.of_maps(old, new, now, "")
    result = manifests.reverted(merged, live)
    assign(result, FINALIZERS, dig(merged, *FINALIZERS) or None)
    return result, merge.conflicts
