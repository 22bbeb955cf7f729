"""Reads fields of objects.  Stored objects can have any shape, so nothing here fails."""

from typing import Any

Object = dict[str, Any]


def dig(value: Any, *path: str) -> Any:
    """Return a nested field or None."""
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value


def entries(value: Any, *path: str) -> list[Object]:
    """Return the objects in a nested list."""
    found = dig(value, *path)
    return [item for item in found if isinstance(item, dict)] if isinstance(found, list) else []


def text_at(value: Any, *path: str) -> str:
    found = dig(value, *path)
    return found if isinstance(found, str) else ""


def annotation(value: Object | None, name: str) -> str:
    return text_at(value, "metadata", "annotations", name)


def label(value: Object | None, name: str) -> str:
    return text_at(value, "metadata", "labels", name)
