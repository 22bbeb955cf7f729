"""Finds the cluster and the user that kubectl would find in a list of kubeconfig files.

The first file that sets the current context, or that defines a name, wins.  The files hold tokens
and keys, so an error may quote the name of an entry or a field, but no value.
"""

import base64
import json
import logging
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from storectl.errors import CommandError

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Entry:
    """A cluster, context or user.  Its paths are relative to the file that defines it."""

    file: Path
    name: str
    fields: dict[str, Any] = field(repr=False)

    def text(self, key: str) -> str:
        value = self.fields.get(key)
        if isinstance(value, dict | list):
            raise CommandError(f'{self.file}: {key} of "{self.name}" is not a string')
        return "" if value is None else str(value)

    def content(self, key: str) -> bytes | None:
        """Return KEY-data decoded, or the content of the file KEY, or None if neither is set."""
        if data := self.text(f"{key}-data"):
            return base64.b64decode(data)
        if not (path := self.text(key)):
            return None
        try:
            return (self.file.parent / path).read_bytes()
        except OSError as error:
            # The path may be a key that was meant for KEY-data.
            message = f'{self.file}: could not read {key} of "{self.name}": {error.strerror}'
            raise CommandError(message) from None


@contextmanager
def checked(source: object) -> Iterator[None]:
    """Report bad syntax, a missing field or a wrong type."""
    try:
        yield
    except (yaml.YAMLError, AttributeError, KeyError, TypeError, ValueError):
        # The parser's message would quote the file, and with it a token.
        hint = 'Check it with "kubectl config view".'
        raise CommandError(f"{source} is not a valid kubeconfig", hint) from None


def read(file: Path) -> dict[str, Any]:
    with checked(file):
        data = file.read_bytes()
        with suppress(ValueError):
            return dict(json.loads(data) or {})  # PyYAML refuses JSON that is indented with tabs
        return dict(next(yaml.safe_load_all(data), None) or {})


def find(documents: dict[Path, dict[str, Any]], kind: str, name: str) -> Entry | None:
    for file, document in documents.items():
        with checked(file):
            found = [each for each in document.get(f"{kind}s") or () if str(each["name"]) == name]
            if len(found) > 1:
                raise CommandError(f'{file}: {kind} "{name}" is defined more than once')
            if found:
                return Entry(file, name, found[0][kind] or {})
    return None


def select(paths: str, context_name: str | None) -> tuple[Entry, Entry, Entry]:
    """Return a context with its cluster and user.  An anonymous user has no fields."""
    files = [Path(os.path.expanduser(part)) for part in paths.split(os.pathsep) if part]
    documents = {file: read(file) for file in files if file.exists()}
    if not documents:
        raise CommandError(f"{paths}: No such file or directory")

    def require(kind: str, name: str) -> Entry:
        if entry := find(documents, kind, name):
            log.debug('using %s "%s" of %s', kind, name, entry.file)
            return entry
        hint = 'See "kubectl config get-contexts".'
        raise CommandError(f'{paths}: {kind} "{name}" does not exist', hint)

    names = [context_name, *(each.get("current-context") for each in documents.values())]
    if not (current := next(filter(None, names), None)):
        raise CommandError(f"{paths} has no current context", "Use --context.")
    context = require("context", str(current))
    user = find(documents, "user", context.text("user")) or Entry(context.file, "", {})
    return context, require("cluster", context.text("cluster")), user
