"""Secrets whose values a mirror did not store."""

import re
from collections.abc import Iterator
from typing import Any

from storectl.kube import helm
from storectl.kube.objects import Object, dig
from storectl.secrecy import COPIES, VALUE_FIELDS, is_safe

# Begins each value of "data".  It is not base64, so no API server accepts such a Secret.
REDACTED = "(redacted"
REDACTED_ANNOTATION = "(redacted)"


def annotations_of(secret: Object) -> dict[str, str]:
    found = dig(secret, "metadata", "annotations")
    return found if isinstance(found, dict) else {}


def unsafe_annotations(secret: Object) -> dict[str, str]:
    return {k: v for k, v in annotations_of(secret).items() if not (is_safe(k) or k in COPIES)}


def is_marker(value: object) -> bool:
    return bool(re.fullmatch(r"\(redacted( [0-9a-f]{16})?\)", str(value)))


def redact_annotations(secret: Object) -> Object:
    """Known copies of the Secret are dropped.  Undo must know of any other loss."""
    metadata = {k: v for k, v in secret["metadata"].items() if k != "annotations"}
    kept = {
        name: value if is_safe(name) or is_marker(value) else REDACTED_ANNOTATION
        for name, value in annotations_of(secret).items()
        if name not in COPIES
    }
    return secret | {"metadata": metadata | ({"annotations": kept} if kept else {})}


def redacted_annotations(secret: Object) -> list[str]:
    return [name for name, value in annotations_of(secret).items() if is_marker(value)]


def secrets_in(value: Object) -> Iterator[Object]:
    """Yield an object if it is a Secret or Helm's record, or else the Secrets that it embeds."""
    pending: list[Any] = [value]
    while pending:
        each = pending.pop()
        if isinstance(each, list):
            pending += each
        elif isinstance(each, dict):
            if each.get("kind") == "Secret" or (each is value and helm.is_record(each)):
                yield each
            else:
                pending += each.values()


def redact_embedded(value: Object) -> Object:
    """Redact an object that is no Secret, in place.  The markers change with its content."""
    version = dig(value, "metadata", "generation") or dig(value, "metadata", "resourceVersion")
    marker, has_values = f"{REDACTED} at version {version})", False
    for secret in secrets_in(value):
        for name in (name for name in VALUE_FIELDS if secret.get(name)):
            values, has_values = secret[name], True
            secret[name] = dict.fromkeys(values, marker) if isinstance(values, dict) else marker
        if annotations_of(secret):
            secret["metadata"] = redact_annotations(secret)["metadata"]
    for name in COPIES if has_values else ():
        annotations_of(value).pop(name, None)
    return value


def has_marker(secret: Object) -> bool:
    fields = (secret.get(name) for name in VALUE_FIELDS)
    values = (v for each in fields for v in (each.values() if isinstance(each, dict) else [each]))
    return any(str(v).startswith(REDACTED) for v in values) or bool(redacted_annotations(secret))


def is_redacted(value: Object) -> bool:
    return any(map(has_marker, secrets_in(value)))
