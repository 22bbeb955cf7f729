"""Secrets whose values a mirror did not store."""

from storectl.kube.client import Object

# Begins each value of "data".  It is not base64, so no API server accepts such a Secret.
REDACTED = "(redacted"


def is_redacted(secret: Object) -> bool:
    return any(str(value).startswith(REDACTED) for value in (secret.get("data") or {}).values())
