"""Which parts of an object may hold the values of a Secret, and so are neither stored nor shown.

Tools repeat whole objects in annotations, some of them compressed.  No list of those can be
complete, so a Secret's annotation counts as a value unless it is known to be safe.
"""

import hashlib
import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
# Known copies of an object.  They are hidden on every kind, because any kind can embed a Secret.
COPIES = frozenset(
    (
        LAST_APPLIED,
        "banzaicloud.com/last-applied",
        "kapp.k14s.io/original",
        "kopf.zalando.org/last-handled-configuration",
        "objectset.rio.cattle.io/applied",
        "openshift.io/token-secret.value",
    )
)
SAFE_ANNOTATION = re.compile(
    r"""argocd\.argoproj\.io/(sync-wave|tracking-id)
    | cert-manager\.io/((alt-names|ip-sans|uri-sans)|(certificate|common)-name)
    | cert-manager\.io/issuer-(group|kind|name)
    | helm\.sh/(hook|hook-delete-policy|hook-weight|resource-policy)
    | kubernetes\.io/service-account\.(name|uid)
    | meta\.helm\.sh/release-(name|namespace)
    | undelete\.store/previous-uid""",
    re.VERBOSE,
)
PUBLIC_FIELDS = ("apiVersion", "kind", "type", "immutable", "unreadable")
VALUE_FIELDS = ("data", "stringData")


@dataclass(frozen=True)
class Hidden:
    """Stands for a value that can be compared but not printed."""

    digest: str  # never shown, because it would confirm a guess


def is_safe(annotation: str) -> bool:
    return bool(SAFE_ANNOTATION.fullmatch(annotation))


def token(value: Any) -> Hidden:
    text = json.dumps(value, sort_keys=True, default=repr)
    return Hidden(hashlib.sha256(text.encode()).hexdigest())


def hide(value: Any) -> Any:
    """Keep the keys of a map, which tell the reader what changed."""
    return {k: token(v) for k, v in value.items()} if isinstance(value, dict) else token(value)


def hide_annotations(value: Any) -> Any:
    if not isinstance(value, dict):
        return token(value)
    return {k: v if is_safe(k) else token(v) for k, v in value.items()}


def conceal_secret(secret: dict[str, Any]) -> dict[str, Any]:
    result = {k: v if k in PUBLIC_FIELDS else hide(v) for k, v in secret.items()}
    if isinstance(metadata := secret.get("metadata"), dict):
        result["metadata"] = {
            k: hide_annotations(v) if k == "annotations" else v for k, v in metadata.items()
        }
    return result


def conceal(value: Any) -> Any:
    """Return a copy in which all Secrets are concealed, also those that an object embeds."""
    if isinstance(value, list):
        return [conceal(item) for item in value]
    if not isinstance(value, dict):
        return value
    # A reference to a Secret has its kind, but none of these fields.
    if value.get("kind") == "Secret" and value.keys() & {"metadata", *VALUE_FIELDS}:
        return conceal_secret(value)
    return {k: hide(v) if k in COPIES else conceal(v) for k, v in value.items()}


def embedded_start(path: Sequence[str]) -> int:
    """Return where a path enters what may be a Secret's values, or 0.

    A path does not tell the kind of an embedded object, so this errs on the side of hiding.
    """
    if path and path[0] not in ("metadata", *VALUE_FIELDS):
        for start, parent in enumerate(path[:-1], 1):
            is_annotation = "/".join(path[start : start + 2]) in (
                "metadata",
                "metadata/annotations",
            )
            if path[start] in VALUE_FIELDS and (start, parent) != (1, "spec"):
                return start
            if is_annotation and not parent.lower().endswith("template"):
                return start
    return 0


def conceal_field(value: Any, path: Sequence[str], *, is_secret: bool) -> Any:
    """Conceal one field of an object whose other fields are unknown."""
    if not is_secret and (start := embedded_start(path)):
        path, is_secret = path[start:], True
    for name in reversed(path):
        value = {name: value}
    value = conceal_secret(value) if is_secret and isinstance(value, dict) else conceal(value)
    for name in path:
        value = value if isinstance(value, Hidden) else value[name]
    return value


def conceal_text(text: str, path: Sequence[str], mask: str, *, is_secret: bool) -> str:
    """Do the same for a field in JSON.  Numbers keep their digits."""

    def mark(digits: str) -> str:
        return f"\0{digits}"  # no string of jsonb has this character

    value = json.loads(text, parse_int=mark, parse_float=mark)
    if (shown := conceal_field(value, path, is_secret=is_secret)) == value:
        return text
    if isinstance(shown, Hidden):
        return mask
    text = json.dumps(shown, ensure_ascii=False, indent=4, default=lambda _: "(hidden)")
    return re.sub(r'"\\u0000([^"]*)"', r"\1", text)
