"""Secrets whose values a mirror did not store."""

from storectl.kube.client import Object
from storectl.secrecy import COPIES, is_safe

# Begins each value of "data".  It is not base64, so no API server accepts such a Secret.
REDACTED = "(redacted"
REDACTED_ANNOTATION = "(redacted)"


def annotations_of(secret: Object) -> dict[str, str]:
    return (secret.get("metadata") or {}).get("annotations") or {}


def redact_annotations(secret: Object) -> Object:
    """Known copies of the Secret are dropped.  Undo must know of any other loss."""
    metadata = {k: v for k, v in secret["metadata"].items() if k != "annotations"}
    kept = {
        name: value if is_safe(name) else REDACTED_ANNOTATION
        for name, value in annotations_of(secret).items()
        if name not in COPIES
    }
    return secret | {"metadata": metadata | ({"annotations": kept} if kept else {})}


def redacted_annotations(secret: Object) -> list[str]:
    return [name for name, value in annotations_of(secret).items() if value == REDACTED_ANNOTATION]


def is_redacted(secret: Object) -> bool:
    has_marker = any(str(v).startswith(REDACTED) for v in (secret.get("data") or {}).values())
    return has_marker or bool(redacted_annotations(secret))
