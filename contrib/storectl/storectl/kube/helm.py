"""Helm's releases, and the Secrets or ConfigMaps in which it records their revisions.

A record's field "release" is JSON, compressed with gzip and encoded in base64.  It has the values
and the rendered manifests, including those of Secrets.  The record's labels repeat its status.
"""

import base64
import gzip
import json
import re
import zlib
from copy import deepcopy
from typing import NamedTuple

from storectl.kube.objects import Object, annotation, label, text_at

RECORD_PREFIX = "sh.helm.release.v1."
RECORD_NAME = re.compile(re.escape(RECORD_PREFIX) + r"(.+)\.v([0-9]{1,9})")
MAX_RELEASE_BYTES = 64 << 20
UNINSTALLING = "uninstalling"
SUPERSEDED = "superseded"


class Release(NamedTuple):
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"Helm release {self.namespace}/{self.name}"


class Record(NamedTuple):
    release: Release
    version: int


def record_of(group: str, kind: str, namespace: str | None, name: str) -> Record | None:
    """Only the name tells, because the object may be encrypted."""
    match = RECORD_NAME.fullmatch(name) if not group and kind in ("Secret", "ConfigMap") else None
    return Record(Release(namespace or "", match[1]), int(match[2])) if match else None


def is_record(value: Object) -> bool:
    name = text_at(value, "metadata", "name")
    return record_of("", text_at(value, "kind"), None, name) is not None


def holds_secrets(kind: str, name: str) -> bool:
    return kind == "Secret" or record_of("", kind, None, name) is not None


def release_of(value: Object | None) -> Release | None:
    namespace, name = (annotation(value, f"meta.helm.sh/release-{n}") for n in Release._fields)
    return Release(namespace, name) if namespace and name else None


def is_manager(name: str) -> bool:
    """Helm uses the name of its program.  Flux's is helm-controller."""
    return "helm" in name.lower()


def is_hook(value: Object | None) -> bool:
    return bool(annotation(value, "helm.sh/hook"))


def is_kept(value: Object) -> bool:
    return annotation(value, "helm.sh/resource-policy") == "keep"


def status_of(record: Object | None) -> str:
    return label(record, "status")


def is_unfinished(status: str) -> bool:
    return status == UNINSTALLING or status.startswith("pending-")


def decode(record: Object) -> Object | None:
    """Return None if the values are redacted or damaged."""
    try:
        data = base64.b64decode(text_at(record, "data", "release"), validate=True)
        if record.get("kind") == "Secret":
            data = base64.b64decode(data)
        release = json.loads(zlib.decompressobj(31).decompress(data, MAX_RELEASE_BYTES))
    except (ValueError, RecursionError, zlib.error):
        return None
    return release if isinstance(release, dict) and isinstance(release.get("info"), dict) else None


def data_with_status(record: Object, status: str) -> Object | None:
    """Return a record's "data" as it is with another status, or None if it cannot be decoded."""
    release = decode(record)
    if release is None:
        return None
    if release["info"].get("status") == status:
        return dict(deepcopy(record["data"]))
    release["info"]["status"] = status
    data = base64.b64encode(gzip.compress(json.dumps(release).encode(), mtime=0))
    return {"release": (base64.b64encode(data) if record["kind"] == "Secret" else data).decode()}


def kinds_of(record: Object) -> set[str]:
    """Return the kinds in a revision's manifests, as far as they are in block style."""
    manifest = text_at(decode(record), "manifest")
    return set(re.findall(r"""^kind: *["']?(\w+)""", manifest, re.MULTILINE)) - {"List"}
