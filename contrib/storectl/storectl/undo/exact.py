"""Recovers the characters that SQL shows as U+FFFD, because jsonb cannot hold them."""

import json
from contextlib import suppress
from typing import Any

from storectl.kube.client import Object

REPLACEMENT = "\ufffd"
LOSSY = "it has U+0000 or invalid UTF-8, which SQL cannot show"


def as_shown(text: str) -> str:
    return text.replace("\0", REPLACEMENT)


def with_strings_of(original: Any, shown: Any) -> Any:
    """Only strings are taken over, because store.decode() also adds and converts fields."""
    if isinstance(original, dict) and isinstance(shown, dict):
        # Several names can be shown as one.
        odd = {name: field for name, field in original.items() if REPLACEMENT in as_shown(name)}
        plain = (name for name in shown if not (odd and REPLACEMENT in name))
        return {name: with_strings_of(original.get(name), shown[name]) for name in plain} | odd
    if isinstance(original, list) and isinstance(shown, list) and len(original) == len(shown):
        return list(map(with_strings_of, original, shown))
    return original if isinstance(original, str) and as_shown(original) == shown else shown


def count_replacements(value: Object) -> int:
    return json.dumps(value, ensure_ascii=False, default=str).count(REPLACEMENT)


def exact(shown: Object, stored: bytes) -> Object:
    """Return the object of a key's value.  A protobuf that lost characters is marked unreadable."""
    if not count_replacements(shown):
        return shown
    genuine = stored.count(REPLACEMENT.encode())
    with suppress(ValueError):
        original = json.loads(stored.decode())
        shown, genuine = with_strings_of(original, shown), count_replacements(original)
    return shown | {"unreadable": LOSSY} if count_replacements(shown) > genuine else shown
