"""Sends the same writes to kube-apiserver and through SQL, and compares the results.

Usage: compare.py CONNINFO PORT WRITES SEED

Compared are the verdict, the object as read afterwards, whether its resourceVersion changed,
and the fields that appliers own.  Exits with 1 if there is a difference that
documented_difference() does not name.
"""

import json
import re
import ssl
import sys
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from http import HTTPStatus
from http.client import HTTPSConnection
from random import Random

import psycopg2
import variations
from variations import Json

GROUP = "compare.example.com"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
OBJECTS = f"/apis/{GROUP}/v1/namespaces/default/widgets"
KEY = f"'widget', 'one', namespace => 'default', api_version => '{GROUP}/v1'"
WRITER = "field_manager => %(manager)s, subresource => %(subresource)s"
# Of the generated patterns, only one that ignores the case of a Unicode class may go unchecked.
UNCHECKED_PATTERN = re.compile(r"has the pattern .*\(\?i\).*\\[pP]")

# For each verb: the HTTP method, the media type and the SQL call.
VERBS = {
    "get": ("GET", "json", f"get({KEY})"),
    "create": ("POST", "json", f"create(%(body)s, {WRITER})"),
    "update": ("PUT", "json", f"update(%(body)s, {WRITER})"),
    "patch": ("PATCH", "merge-patch+json", f"patch({KEY}, patch => %(body)s, {WRITER})"),
    "apply": ("PATCH", "apply-patch+yaml", f"apply(%(body)s, force => true, {WRITER})"),
    "delete": ("DELETE", "json", f"delete({KEY})"),
}


@dataclass
class Result:
    """What one side made of a write."""

    error: str
    stored: Json | None = None
    changed: bool = False
    applied: frozenset[str] = frozenset()

    def agrees(self, other: "Result") -> bool:
        """Compare everything but the wording of errors."""
        same_verdict = bool(self.error) == bool(other.error)
        return same_verdict and replace(self, error=other.error) == other


@dataclass
class Write:
    """A request, and the state in which it was made."""

    verb: str
    content: Json
    manager: str = ""
    subresource: str | None = None
    ignored: bool = False  # it has parts that the status subresource makes both sides drop
    before: tuple[Json | None, Json | None] = (None, None)
    unchecked: bool = False  # the registration reported a pattern that it does not check
    old_default: bool = False  # the status is a default that the schema no longer has


def is_part(part: object, whole: object) -> bool:
    """Tell whether removing fields and items from a value can give another."""
    if isinstance(part, dict) and isinstance(whole, dict):
        return all(k == "generation" or (k in whole and is_part(part[k], whole[k])) for k in part)
    if isinstance(part, list) and isinstance(whole, list):
        return all(any(is_part(item, other) for other in whole) for item in part)
    return part == whole


def documented_difference(write: Write, theirs: Result, ours: Result) -> str:
    """Name the entry in the manual's list of differences that explains these results, if any."""
    old_theirs, old_ours = map(comparable, write.before)
    metadata = (write.before[1] or {}).get("metadata", {})
    terminating = "deletionTimestamp" in metadata
    shared = any(entry["manager"] != write.manager for entry in metadata.get("managedFields", []))
    applies = write.verb == "apply"
    both_accept = not theirs.error and not ours.error
    same_object = both_accept and theirs.stored == ours.stored
    only_theirs = "" if ours.error else theirs.error
    only_ours = "" if theirs.error else ours.error
    undecodable = "unknown field" in only_theirs or "typed patch object" in only_theirs
    other_owners = both_accept and theirs.applied != ours.applied
    writer_lost = any(path.startswith(write.manager) for path in theirs.applied - ours.applied)
    sent = json.dumps(write.content)
    differences = {
        "format int32 is enforced": "range of an int32" in only_ours,
        "a reported pattern is not checked": write.unchecked and "should match" in only_theirs,
        "no new version for a write that changes nothing": (
            same_object and not other_owners and theirs.changed
        ),
        "creation stores the default of the status": (
            write.old_default and (old_theirs or {}).get("status") != (old_ours or {})["status"]
        ),
        "deletion does not store new defaults": same_object and not other_owners and terminating,
        "parts that a write cannot change are ignored": (
            write.ignored and (undecodable or (same_object and other_owners))
        ),
        "an applied empty list or map has an owner": (
            applies
            and (other_owners or "must have at least" in only_ours)
            and ("[]" in sent or "{}" in sent[1:])
        ),
        "a map entry is owned only through its fields": (
            same_object and theirs.applied > ours.applied and not (applies and writer_lost)
        ),
        "2.0 equals 2": (
            "2.0" in sent
            and both_accept
            and is_part(theirs.stored, ours.stored)
            and is_part(ours.stored, theirs.stored)
        ),
        "removing the last finalizer always succeeds": (
            terminating and only_theirs and ours.stored is None
        ),
        "null in an apply means absent": (
            applies and ('"null"' in only_theirs or "null" in sent)
        ),
        "an apply keeps what other managers own": (
            applies and shared and both_accept and not same_object
        )
        and is_part(theirs.stored, ours.stored),
        "removed fields are returned until the next write": (
            old_theirs != old_ours and is_part(old_theirs, old_ours)
        )
        and (ours.error or write.verb == "delete" or same_object),
    }
    return next((name for name, explains in differences.items() if explains), "")


def poll(condition: Callable[[], bool]) -> None:
    """Wait for kube-apiserver."""
    deadline = time.monotonic() + 300
    while time.monotonic() < deadline:
        with suppress(ConnectionError):
            if condition():
                return
        time.sleep(0.02)
    sys.exit("timed out waiting for kube-apiserver")


def widget(content: Json) -> Json:
    """Complete an object with its identity."""
    metadata = {"name": "one", "namespace": "default"} | content.get("metadata", {})
    return content | {"apiVersion": f"{GROUP}/v1", "kind": "widget", "metadata": metadata}


def version(stored: Json | None) -> str:
    """Return the resourceVersion of an object that may be missing."""
    return str(stored["metadata"]["resourceVersion"]) if stored else ""


def leaves(path: str, fields: Json) -> list[str]:
    """List the paths in a FieldsV1 tree."""
    below = [leaf for key in fields if key != "." for leaf in leaves(f"{path}/{key}", fields[key])]
    return below or [path]


def applied_fields(stored: Json | None) -> frozenset[str]:
    """Return the fields that appliers own, each prefixed with its manager."""
    return frozenset(
        leaf
        for entry in (stored["metadata"].get("managedFields", []) if stored else [])
        if entry["operation"] == "Apply"
        for leaf in leaves(entry["manager"] + entry.get("subresource", ""), entry["fieldsV1"])
    )


def comparable(stored: Json | None) -> Json | None:
    """Drop the metadata that each side generates for itself."""
    if stored is None:
        return None
    own = "uid resourceVersion creationTimestamp managedFields deletionGracePeriodSeconds".split()
    metadata = {key: value for key, value in stored["metadata"].items() if key not in own}
    return stored | {"metadata": metadata | {"deletionTimestamp": "deletionTimestamp" in metadata}}


class Comparison:
    """Both servers, with one definition and at most one object."""

    def __init__(self, conninfo: str, port: int, seed: int) -> None:
        context = ssl.create_default_context()
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        self.api = HTTPSConnection("127.0.0.1", port, context=context, timeout=120)
        self.database = psycopg2.connect(conninfo, client_encoding="UTF8")
        self.database.autocommit = True
        self.rng = Random(seed)
        self.counts: Counter[str] = Counter()
        self.schema: Json = {}
        self.status = False
        self.unchecked = False
        self.first_status: object = None  # the default when the object was created

    def http(self, verb: str, path: str, body: Json | None = None) -> tuple[str, Json]:
        """Send a request; return the error message, if any, and the response."""
        method, media, _ = VERBS[verb]
        headers = {"Authorization": "Bearer not-a-secret", "Content-Type": f"application/{media}"}
        path += ("&" if "?" in path else "?") + "fieldValidation=Strict"
        path += "&force=true" if verb == "apply" else ""
        try:
            self.api.request(method, path, json.dumps(body) if body else None, headers)
        except ConnectionError:
            self.api.close()
            raise
        response = self.api.getresponse()
        text = response.read().decode()
        answer = json.loads(text) if text.startswith("{") else {"message": text}
        return ("" if response.status < HTTPStatus.BAD_REQUEST else answer["message"]), answer

    def sql(self, call: str, body: Json, **arguments: str | None) -> str:
        """Call a function that writes; return the error message, if any."""
        try:
            with self.database.cursor() as cursor:
                cursor.execute(f"SELECT store.{call}", arguments | {"body": json.dumps(body)})
        except psycopg2.DataError as error:
            return str(error)
        return ""

    def read(self) -> tuple[Json | None, Json | None]:
        """Read the object from kube-apiserver and through SQL."""
        error, theirs = self.http("get", f"{OBJECTS}/one")
        with self.database.cursor() as cursor:
            cursor.execute(f"SELECT store.{VERBS['get'][2]}")
            return None if error else theirs, cursor.fetchall()[0][0]

    def record(self, write: Write, theirs: Result, ours: Result) -> bool:
        """Count a write and report an undocumented difference; return whether both agree."""
        if theirs.agrees(ours):
            self.counts[f"same: {write.verb} {'refused' if ours.error else 'accepted'}"] += 1
            return True
        reason = documented_difference(write, theirs, ours)
        self.counts[f"documented: {reason}" if reason else "UNEXPECTED"] += 1
        if not reason:
            print(f"{write}\n  schema: {self.schema}\n  Kubernetes: {theirs}\n  SQL: {ours}")
        return False

    def define(self, properties: Json, *, status: bool = False) -> bool:
        """Replace the definition; return whether it is in effect on both sides."""
        self.schema, self.status = properties, status
        marker = f"marker{self.counts.total()}"
        root = {"type": "object", "properties": properties | {marker: {"type": "string"}}}
        served = {"name": "v1", "served": True, "storage": True}
        served |= {"schema": {"openAPIV3Schema": root}}
        served |= {"subresources": {"status": {}} if status else {}}
        names = {"kind": "widget", "plural": "widgets"}
        body = {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": f"widgets.{GROUP}"},
            "spec": {"group": GROUP, "scope": "Namespaced", "names": names, "versions": [served]},
        }
        path = f"{DEFINITIONS}/widgets.{GROUP}"
        missing, _ = self.http("get", path)
        error, _ = self.http(*(("create", DEFINITIONS) if missing else ("patch", path)), body)
        self.database.notices.clear()
        ours = Result(self.sql("register(%(body)s)", body))
        self.unchecked = any(map(UNCHECKED_PATTERN.search, self.database.notices))
        if not self.record(Write("define", {}), Result(error), ours) or error:
            return False
        probe = widget({marker: 1})
        poll(lambda: f"{marker} in body" in self.http("create", OBJECTS, probe)[0])
        return True

    def write(self, verb: str, content: Json, subresource: str | None = None) -> None:
        """Write on both sides.  After a difference, start again without an object."""
        before = self.read()
        manager = self.rng.choice(["one", "one", "two"]) if verb == "apply" else "editor"
        path = OBJECTS + ("" if verb == "create" else "/one") + ("/status" if subresource else "")
        bodies = [{} if verb == "delete" else widget(content) for _ in before]
        if verb == "update":
            for body, old in zip(bodies, before, strict=True):
                body["metadata"] = (old or body)["metadata"] | body["metadata"]
        errors = (
            self.http(verb, f"{path}?fieldManager={manager}", bodies[0])[0],
            self.sql(VERBS[verb][2], bodies[1], manager=manager, subresource=subresource),
        )
        theirs, ours = (
            Result(error, comparable(new), version(old) != version(new), applied_fields(new))
            for error, old, new in zip(errors, before, self.read(), strict=True)
        )
        ignored = self.status and any((key == "status") != bool(subresource) for key in content)
        ignored |= verb == "update" and bool(subresource)  # it leaves out all but the status
        default = self.schema["status"].get("default") if self.status else None
        if before[1] is None:
            self.first_status = default
        write = Write(verb, content, manager, subresource, ignored, before, self.unchecked)
        write.old_default = self.first_status not in (None, default) and (
            (before[1] or {}).get("status") == self.first_status
        )
        if not self.record(write, theirs, ours):
            self.remove()

    def remove(self) -> None:
        """Delete the object, whatever its state."""
        for verb, body in (("delete", {}), ("patch", {"metadata": {"finalizers": None}})):
            self.http(verb, f"{OBJECTS}/one", body)
            self.sql(VERBS[verb][2], body, manager=None, subresource=None)

    def compare_strings(self, rule: Json, strings: list[str]) -> None:
        """Validate strings by a format or a pattern."""
        if self.define({"spec": {"type": "string"} | rule}):
            self.write("create", {})
            for string in strings:
                self.write("patch" if self.read()[1] else "create", {"spec": string})
            self.remove()

    def compare_lifecycle(self) -> None:
        """Write an object in every way while its schema changes."""
        rng = self.rng
        seed, status = rng.random(), rng.random() < 0.6
        for _ in range(3):
            shape = Random(seed)
            depths = {"spec": 3, "status": 1, "extra": 0}
            fields = {key: variations.schema(shape, rng, depth) for key, depth in depths.items()}
            if not self.define(fields, status=status):
                break
            for _ in range(12):
                exists = self.read()[1] is not None
                verbs = ["patch", "update", "apply"] * 4 + ["delete"]
                verb = rng.choice(verbs if exists else ["create", "apply"])
                keys = rng.sample([*fields], rng.randrange(4))
                content = {key: variations.value(rng, fields[key]) for key in keys}
                if rng.random() < 0.3:
                    content["metadata"] = rng.choice(variations.METADATA)
                to_status = status and exists and verb != "delete" and rng.random() < 0.3
                if status and rng.random() < 0.9:
                    content = {k: v for k, v in content.items() if (k == "status") == to_status}
                self.write(verb, content, "status" if to_status else None)
        self.remove()

    def compare_round(self) -> None:
        """Try a format, some patterns, some faulty schemas and a lifecycle."""
        rng = self.rng
        name, samples = rng.choice([*variations.FORMATS.items()])
        strings = [variations.mutate(rng, rng.choice(samples)) for _ in range(20)]
        self.compare_strings({"format": name}, strings)
        for _ in range(2):
            pattern = "".join(rng.choices(variations.PATTERN_TOKENS.split(), k=rng.randint(1, 5)))
            strings = ["".join(rng.choices("aabAB0.é€ \n", k=length)) for length in range(6)]
            self.compare_strings({"pattern": pattern}, strings)
            valid = variations.schema(rng, rng, rng.randrange(3))
            self.define({"spec": valid | rng.choice(variations.SCHEMA_FAULTS)})
        self.compare_lifecycle()


def main() -> int:
    """Run the comparison and print its summary."""
    port, writes, seed = map(int, sys.argv[2:])
    print(f"seed {seed}")
    comparison = Comparison(sys.argv[1], port, seed)
    poll(lambda: not comparison.http("get", "/readyz")[0])
    print("kube-apiserver", comparison.http("get", "/version")[1]["gitVersion"])
    while comparison.counts.total() < writes:
        comparison.compare_round()
    for name, count in sorted(comparison.counts.items()):
        print(f"{count:6} {name}")
    print(f"{comparison.counts.total():6} writes")
    return 1 if comparison.counts["UNEXPECTED"] else 0


if __name__ == "__main__":
    sys.exit(main())
