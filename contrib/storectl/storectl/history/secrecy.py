"""Replaces the values of Secrets by tokens that can be compared but not printed."""

import hashlib
import json
from dataclasses import dataclass
from typing import Any

LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
PUBLIC_FIELDS = ("apiVersion", "kind", "type", "immutable", "unreadable")


@dataclass(frozen=True)
class Hidden:
    digest: str  # never shown, because it would confirm a guess


def hide(value: Any) -> Any:
    """Keep the keys of a map, which tell the reader what changed."""

    def token(item: Any) -> Hidden:
        text = json.dumps(item, sort_keys=True, default=repr)
        return Hidden(hashlib.sha256(text.encode()).hexdigest())

    return {k: token(v) for k, v in value.items()} if isinstance(value, dict) else token(value)


def conceal_secret(secret: dict[str, Any]) -> dict[str, Any]:
    """Annotations are hidden too: kubectl, kapp and others repeat the whole object in them."""
    result = {k: v if k in PUBLIC_FIELDS else hide(v) for k, v in secret.items()}
    if isinstance(metadata := secret.get("metadata"), dict):
        result["metadata"] = {k: hide(v) if k == "annotations" else v for k, v in metadata.items()}
    return result


def conceal(value: Any) -> Any:
    """Return a copy in which all Secrets are concealed, also those that an object embeds."""
    if isinstance(value, list):
        return [conceal(item) for item in value]
    if not isinstance(value, dict):
        return value
    # A reference to a Secret has its kind, but none of these fields.
    if value.get("kind") == "Secret" and value.keys() & {"metadata", "data", "stringData"}:
        return conceal_secret(value)
    return {k: hide(v) if k == LAST_APPLIED else conceal(v) for k, v in value.items()}
