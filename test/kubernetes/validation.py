"""Seeds mistakes into real manifests, and compares strict validation with kube-apiserver.

Usage: validation.py CONNINFO PORT MISTAKES SEED

Compared are the verdict and the paths of unknown fields.  kube-apiserver reports what it cannot
decode with status 400; its later checks, such as required fields, are not part of this.
STORE_MANIFESTS names another file of objects, one per line.
"""

import copy
import json
import os
import re
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

from compare import Comparison, poll
from variations import Json

UNDECODABLE = 400
UNCHECKED = ("APIService", "CustomResourceDefinition")  # their types are not in the table
WRONG_VALUES = [
    *(True, 0, 3, -1, 1.5, 2**31, 2**63, "", "3", "three", "true", "100m", "1GB", "1 Gi", "1e3"),
    *("YQ==", "YQ", "not base64!", "2026-01-31", "2026-01-31T12:00:00Z", "2026-01-31 12:00:00"),
    *([], {}, ["a"], [1], [{}], {"a": "b"}, {"a": 1}),
]
# Mistakes here change which object is addressed, and both sides check more than the type.
IDENTITY = {"apiVersion", "kind", "metadata", "metadata.name", "metadata.namespace"}


def places(parent: Any, path: str) -> Iterator[tuple[Any, Any, str]]:
    """Yield the parent, key and path of each value."""
    for key in parent if isinstance(parent, dict) else range(len(parent)):
        inner = f"{path}.{key}".lstrip(".")
        if inner not in IDENTITY:
            yield parent, key, inner
        if isinstance(parent[key], dict | list):
            yield from places(parent[key], inner)


class Validation(Comparison):
    def seed_mistake(self, manifest: Json) -> str:
        """Make one mistake, and return its name."""
        rng = self.rng
        found = list(places(manifest, ""))
        parent, key, path = rng.choice(found)
        mistake = rng.choice(["spelling", "case", "indentation", "value", "value", "nesting"])
        if mistake == "nesting":
            value = parent[key]
            parent[key] = value[0] if isinstance(value, list) and value else [value]
        elif mistake == "value" or isinstance(key, int):
            mistake, parent[key] = "value", rng.choice(WRONG_VALUES)
        elif mistake == "indentation":
            others = [p for p, _, at in found if isinstance(p, dict) and not at.startswith(path)]
            rng.choice([manifest, *others]).setdefault(key, parent.pop(key))
        else:
            at = rng.randrange(len(key))
            letter = key[at].swapcase() if mistake == "case" else ""
            parent[key[:at] + letter + key[at + 1 :]] = parent.pop(key)
        return mistake

    @cache  # noqa: B019
    def collection(self, version: str, kind: str) -> str | None:
        """Return the URL of a kind, if kube-apiserver serves it."""
        base = f"/apis/{version}" if "/" in version else f"/api/{version}"
        for resource in self.http("get", base)[1].get("resources", []):
            if resource["kind"] == kind and "/" not in resource["name"]:
                scope = "namespaces/default/" if resource["namespaced"] else ""
                return f"{base}/{scope}{resource['name']}?dryRun=All"
        return None

    def check(self, url: str, manifest: Json, mistake: str) -> None:
        message, response = self.http("create", url, manifest)
        theirs = message if response.get("code") == UNDECODABLE else ""
        ours = self.sql("put(%(body)s)", manifest)
        their_paths = set(re.findall(r'unknown field "(.*?)"', theirs))
        our_paths = {
            re.sub(r'\["(.*?)"\]', r".\1", path).lstrip(".")
            for path in re.findall(r"Field (.*) is unknown", ours)
        }
        agrees = bool(theirs) == bool(ours) and (not their_paths or their_paths == our_paths)
        verdict = "refused" if ours else "accepted"
        self.counts[f"same: {mistake} {verdict}" if agrees else "UNEXPECTED"] += 1
        if not agrees:
            print(f"{mistake}: {json.dumps(manifest)}\n  Kubernetes: {message}\n  SQL: {ours}")


def main() -> int:
    port, mistakes, seed = map(int, sys.argv[2:])
    print(f"seed {seed}")
    sides = Validation(sys.argv[1], port, seed)
    poll(lambda: not sides.http("get", "/api/v1/namespaces/default")[0])
    print("kube-apiserver", sides.http("get", "/version")[1]["gitVersion"])
    sides.database.cursor().execute("SET store.validation = strict")

    given = os.environ.get("STORE_MANIFESTS")
    manifests = []
    for file in [Path(given)] if given else sorted(Path("scripts/demo-data").glob("*.jsonl")):
        for manifest in map(json.loads, file.read_text(encoding="utf-8").splitlines()):
            url = sides.collection(manifest["apiVersion"], manifest["kind"])
            if url and manifest["kind"] not in UNCHECKED:
                manifest["metadata"].pop("namespace", None)
                sides.check(url, manifest, "original")
                manifests += [(url, manifest)] if any(places(manifest, "")) else []
    for _ in range(mistakes):
        url, original = sides.rng.choice(manifests)
        manifest = copy.deepcopy(original)
        sides.check(url, manifest, sides.seed_mistake(manifest))

    for name, count in sorted(sides.counts.items()):
        print(f"{count:6} {name}")
    print(f"{len({manifest['kind'] for _, manifest in manifests}):6} kinds")
    return 1 if sides.counts["UNEXPECTED"] else 0


if __name__ == "__main__":
    sys.exit(main())
