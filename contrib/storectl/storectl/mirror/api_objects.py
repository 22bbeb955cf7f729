"""The keys and values under which an API mirror stores objects."""

import hashlib
import hmac
import json
from collections.abc import Iterable
from dataclasses import replace
from typing import Any, NamedTuple

from storectl.keys import MAX_KEY_BYTES
from storectl.kube import helm
from storectl.kube.client import Object
from storectl.kube.discovery import Resource
from storectl.kube.redaction import (
    REDACTED,
    redact_annotations,
    redact_embedded,
    unsafe_annotations,
)

MAX_DEPTH = 128  # STORE_MAX_DEPTH
HEAD_BYTES = 160  # of a value; they include its stamp
IDENTIFYING_FIELDS = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")
EMBEDDED_SECRET = b'"kind":"Secret"'
ENCODER = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), sort_keys=True)


class Entry(NamedTuple):
    """What the mirror remembers of a stored object, to compare it with the source."""

    stamp: bytes
    digest: bytes


class Rendered(NamedTuple):
    key: bytes
    value: bytes
    omission: str  # why the value is only a placeholder; empty if it is not

    def entry(self) -> Entry:
        return Entry(stamp_of(self.value), hashlib.sha256(self.value).digest())


def directory(resource: Resource) -> bytes:
    parts = (resource.group, resource.plural, resource.namespace)
    return "".join(f"{part}/" for part in parts if part).encode()


def is_secret(resource: Resource) -> bool:
    return resource.name == "secrets"


def head(metadata: Object) -> str:
    """Begin a value.  By these first bytes, store.decode() knows to keep the resourceVersion."""
    version, uid = (json.dumps(str(metadata.get(name, ""))) for name in ("resourceVersion", "uid"))
    return f'{{"metadata":{{"resourceVersion":{version},"uid":{uid},'


def stamp_of(value: bytes) -> bytes:
    """Return the resourceVersion and the uid with which a value begins."""
    return b" ".join(value[:HEAD_BYTES].split(b'"', 10)[5:10:4])


def encode(fields: Object) -> bytes:
    """Equal objects give equal bytes, whether they came from a list or from a watch."""
    rest = dict(fields)
    metadata = rest.pop("metadata")
    others = {k: v for k, v in metadata.items() if k not in ("resourceVersion", "uid")}
    text = f"{head(metadata)}{ENCODER.encode(others)[1:]},{ENCODER.encode(rest)[1:]}"
    return text.encode(errors="backslashreplace")


def is_too_deep(fields: Object, value: bytes) -> bool:
    if value.count(b"{") + value.count(b"[") - value.count(b"{}") < MAX_DEPTH:
        return False  # as for most objects, and much quicker
    level: list[Any] = [fields]
    for _ in range(MAX_DEPTH):
        children = (c.values() if isinstance(c, dict) else c for c in level)
        level = [v for values in children for v in values if isinstance(v, (dict, list))]
        if not level:
            return False
    return True


class Redactor:
    """Replaces a Secret's values by keyed hashes.  The store never has the key.

    A value that was stored under another key keeps its marker, provided that this process sees the
    Secret at the stored version, and can thus tell which value the marker stands for.
    """

    def __init__(
        self, key: bytes, stored: Iterable[Object], *, keeps_records: bool = False
    ) -> None:
        self.keeps_records = keeps_records  # of Helm
        self.key = key
        self.stored = {
            secret["metadata"]["uid"]: (secret["metadata"]["resourceVersion"], values)
            for secret in stored
            if (values := self.values(secret))
            and all(v.startswith(REDACTED) for v in values.values())
        }
        self.aliases: dict[str, dict[str, str]] = {}  # stored markers, by uid and own marker

    def values(self, secret: Object) -> dict[str, str]:
        """Return what is hidden.  No key of "data" has the slash that marks an annotation."""
        data = None if self.keeps_records and helm.is_record(secret) else secret.get("data")
        return (data or {}) | {f"/{k}": v for k, v in unsafe_annotations(secret).items()}

    def marker(self, *parts: str) -> str:
        digest = hmac.digest(self.key, json.dumps(parts).encode(), "sha256")
        return f"{REDACTED} {digest[:8].hex()})"

    def markers(self, metadata: Object, data: dict[str, str]) -> dict[str, str]:
        """The result for one version never changes, so two threads can compare theirs."""
        uid = metadata["uid"]
        own = {name: self.marker(uid, name, value) for name, value in data.items()}
        if uid not in self.stored:
            return own
        version, stored = self.stored[uid]
        is_same = version == metadata["resourceVersion"] and stored.keys() == own.keys()
        aliases = self.aliases.setdefault(uid, {own[n]: stored[n] for n in own} if is_same else {})
        if is_same and not aliases:
            return dict(stored)
        return {name: aliases.get(marker, marker) for name, marker in own.items()}

    def redact(self, secret: Object) -> Object:
        result, values = redact_annotations(secret), self.values(secret)
        markers = self.markers(secret["metadata"], values) if values else {}
        for name in (name for name in markers if name.startswith("/")):
            result["metadata"]["annotations"][name[1:]] = markers[name]
        data = {name: marker for name, marker in markers.items() if not name.startswith("/")}
        return result | ({"data": data} if data else {})


class Renderer:
    """Turns the objects of one kind into keys and values."""

    def __init__(
        self, origin: bytes, resource: Resource, max_bytes: int, redactor: Redactor | None
    ) -> None:
        self.prefix = origin + directory(replace(resource, namespace=""))
        self.type = {"apiVersion": resource.api_version, "kind": resource.kind}
        self.max_bytes = max_bytes
        self.redactor = redactor
        self.is_secret = is_secret(resource)

    def name(self, metadata: Object) -> str:
        """Shorten a name that no key can hold.  RBAC objects have no limit of their own."""
        name: str = metadata["name"]
        if len(self.prefix) + len(f"{metadata.get('namespace')}/{name}".encode()) <= MAX_KEY_BYTES:
            return name
        return f"{name[:200]}...{hashlib.sha256(name.encode()).hexdigest()}"

    def key(self, metadata: Object) -> bytes:
        path = filter(None, (metadata.get("namespace"), self.name(metadata)))
        return self.prefix + "/".join(path).encode()

    def without_secrets(self, fields: Object) -> tuple[Object, bytes]:
        if self.redactor and self.is_secret:
            fields = self.redactor.redact(fields)
        value = encode(fields)
        if self.redactor and not self.is_secret:
            is_record = helm.is_record(fields) and not self.redactor.keeps_records
            if is_record or EMBEDDED_SECRET in value:
                fields = redact_embedded(json.loads(value))
                value = encode(fields)
        return fields, value

    def render(self, fields: Object) -> Rendered:
        fields, value = self.without_secrets(fields | self.type)
        metadata = fields["metadata"]
        name, omission = self.name(metadata), ""
        if name != metadata["name"]:
            omission = "the name is too long for the store"
        elif len(value) > self.max_bytes:
            omission = f"{len(value)} bytes are too large for store.etcd_max_request_bytes"
        elif is_too_deep(fields, value):
            omission = f"nested more than {MAX_DEPTH} levels deep"
        if omission:
            kept = {field: metadata[field] for field in IDENTIFYING_FIELDS if field in metadata}
            value = encode(self.type | {"metadata": kept | {"name": name}, "unreadable": omission})
        return Rendered(self.key(metadata), value, omission)
