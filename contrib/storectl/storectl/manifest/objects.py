"""What an API server does to a manifest before it stores it.  Arguments are not modified."""

import base64
import random
from collections.abc import Collection
from typing import Any

import psycopg
from psycopg.errors import UniqueViolation

from storectl.database import Row, Session
from storectl.errors import CommandError
from storectl.manifest import confidential

Object = dict[str, Any]

SERVER_METADATA = ("uid", "resourceVersion", "generation", "creationTimestamp", "managedFields")
# Fields of built-in kinds that map strings to strings, where Go decodes null as "".
STRING_MAPS = ("labels", "annotations", "matchLabels", "nodeSelector")
# Fields of built-in kinds that hold arbitrary JSON.
OPAQUE_FIELDS = ("openAPIV3Schema", "data", "parameters")
NAME_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
NAME_ATTEMPTS = 8


def has_metadata(value: object) -> bool:
    return isinstance(value, dict) and isinstance(value.get("metadata"), dict)


def name_of(value: Any) -> str:
    if not has_metadata(value):
        return "an object without metadata"
    metadata = value["metadata"]
    prefix = f"{metadata['namespace']}/" if metadata.get("namespace") else ""
    return f"{value.get('kind')} {prefix}{metadata.get('name', metadata.get('generateName'))}"


def with_metadata(manifest: Object, **fields: object) -> Object:
    return manifest | {"metadata": manifest["metadata"] | fields}


def without_metadata(manifest: Object, fields: Collection[str]) -> Object:
    kept = {key: value for key, value in manifest["metadata"].items() if key not in fields}
    return manifest | {"metadata": kept}


def fill_maps(parent: Object, fields: Collection[str]) -> Object:
    """Replace null with the empty string in the maps that are these fields."""
    return parent | {
        field: {key: "" if value is None else value for key, value in parent[field].items()}
        for field in fields
        if isinstance(parent.get(field), dict)
    }


def fill_metadata(manifest: Object) -> Object:
    return manifest | {"metadata": fill_maps(manifest["metadata"], ("labels", "annotations"))}


def fill_nested(value: Any) -> Any:
    if isinstance(value, list):
        return [fill_nested(element) for element in value]
    if isinstance(value, dict):
        filled = fill_maps(value, STRING_MAPS).items()
        return {key: part if key in OPAQUE_FIELDS else fill_nested(part) for key, part in filled}
    return value


def normalize_builtin(manifest: Object) -> Object:
    """Decode a manifest of a built-in kind as its Go type would."""
    result: Object = fill_nested(manifest)
    result.pop("status", None)
    if result["kind"] == "Service" and isinstance(result.get("spec"), dict):
        result["spec"] = fill_maps(result["spec"], ["selector"])
    if result["kind"] in ("ConfigMap", "Secret"):
        result = fill_maps(result, ("data", "binaryData", "stringData"))
    if result["kind"] == "Secret" and (strings := result.pop("stringData", None)):
        data = result.get("data") or {}
        for name, field in (("stringData", strings), ("data", data)):
            if not (isinstance(field, dict) and all(isinstance(v, str) for v in field.values())):
                raise CommandError(f"{name} must map keys to strings; quote numbers and booleans")
        encoded = {key: base64.b64encode(text.encode()).decode() for key, text in strings.items()}
        result["data"] = data | encoded
    return result


def keep_nulls(given: Any, filled: Any, stored: Any) -> Any:
    """Undo fill_maps() for an existing object, from which null removes an entry.

    An entry that is stored as "" stays, so that applying the same manifest changes nothing.
    """
    if given is None and filled == "" and stored != "":
        return None
    if not (isinstance(given, dict) and isinstance(filled, dict)):
        return filled
    old = stored if isinstance(stored, dict) else {}
    common = given.keys() & filled.keys()
    return filled | {key: keep_nulls(given[key], filled[key], old.get(key)) for key in common}


def needs_name(manifest: Any) -> bool:
    if not has_metadata(manifest) or manifest["metadata"].get("name"):
        return False
    prefix = manifest["metadata"].get("generateName")
    return isinstance(prefix, str) and prefix != ""


def with_generated_name(manifest: Object) -> Object:
    suffix = "".join(random.choices(NAME_ALPHABET, k=5))
    return with_metadata(manifest, name=manifest["metadata"]["generateName"][:58] + suffix)


def create_named(session: Session, manifest: Object, reason: str, manager: str | None) -> Row:
    """Create an object under a generated name that is not in use."""
    for _ in range(NAME_ATTEMPTS):
        try:
            return confidential.rows(
                session,
                "SELECT op, object FROM store.create(%s, reason => %s, field_manager => %s)",
                with_generated_name(manifest),
                reason,
                manager,
            )[0]
        except psycopg.Error as error:
            if not isinstance(error, UniqueViolation):
                raise
    raise CommandError("could not generate an unused name")
