"""Reads files of YAML documents and JSON objects as kubectl does.

A document that cannot be read is reported with its line, and does not affect the others.
Values may be shared between objects through YAML aliases, so callers must not modify them.
"""

import codecs
import os
import re
import sys
from collections.abc import Iterable, Iterator
from contextlib import nullcontext
from typing import Any

from storectl.manifest import limits
from storectl.manifest.json_parser import JsonParser
from storectl.manifest.limits import ManifestError
from storectl.manifest.yaml_parser import YamlParser
from storectl.output import printable, progress, warn

EXTENSIONS = (".yaml", ".yml", ".json")
ENCODINGS = {
    codecs.BOM_UTF32_LE: "UTF-32",
    codecs.BOM_UTF32_BE: "UTF-32",
    codecs.BOM_UTF16_LE: "UTF-16",
    codecs.BOM_UTF16_BE: "UTF-16",
}
ITEMS_KEY = re.compile(rb"items[\"']? *:")
JSON_START = re.compile(rb"\s*(?:\xef\xbb\xbf)?(?=\{)")
# The line break before the next document: its "---" with any directives, or a JSON object.
BOUNDARY = re.compile(rb"\n(?=(?:%.*\n){0,8}---(?:\s|\Z)|(?P<json>\{))")


def to_utf8(data: bytes) -> bytes:
    """Convert by the byte order mark, and drop the marks that concatenating files leaves."""
    if len(data) > limits.MAX_FILE:
        raise ManifestError(f"the file exceeds the limit of {limits.MAX_FILE // limits.MIB} MiB")
    for mark, encoding in ENCODINGS.items():
        if data.startswith(mark):
            try:
                data = data.decode(encoding).encode()
            except UnicodeError:
                raise ManifestError(f"the file is not valid {encoding}") from None
            break
    if not data.isascii():
        data = data.removeprefix(codecs.BOM_UTF8).replace(b"\n" + codecs.BOM_UTF8, b"\n")
    # kubectl accepts a comment directly after the separator.
    return data.replace(b"\n---#", b"\n--- #")


def find_boundary(data: bytes, start: int, stop: int) -> int | None:
    while start < stop and data.startswith(b"%", start):
        start = data.find(b"\n", start) + 1 or stop
    for match in BOUNDARY.finditer(data, start, stop):
        if not match["json"] or data[start : match.start()].rstrip().endswith(b"}"):
            return match.end()
        start = match.end()
    return len(data) if stop >= len(data) else None


def document_end(data: bytes, start: int) -> int | None:
    """Return None, without scanning the rest of the file, if the document is too long."""
    stop = start + limits.MAX_OBJECT_TEXT
    end = find_boundary(data, start, stop)
    if end is None and ITEMS_KEY.search(data, start, stop):
        return find_boundary(data, start, len(data))
    return end


def flatten(value: Any) -> Iterator[Any]:
    """Replace a List, or a typed list such as ConfigMapList, with its items."""
    kind = value.get("kind") if isinstance(value, dict) else None
    if isinstance(kind, str) and kind.endswith("List"):
        items, metadata = value.get("items") or [], value.get("metadata")
        # An object of a custom kind such as AllowList has a name.
        is_named = isinstance(metadata, dict) and metadata.get("name")
        if isinstance(items, list) and (kind == "List" or ("items" in value and not is_named)):
            item_type = {"apiVersion": value.get("apiVersion"), "kind": kind.removesuffix("List")}
            for item in items:
                inherits = item_type["kind"] and isinstance(item, dict)
                yield from flatten(item_type | item if inherits else item)
            return
    if value is not None:
        yield value


class Reader:
    """Counts and reports errors.  If strict, a duplicate key is an error and not a warning.

    With exact_keys, so is a key that YAML alters, such as 1.10 or NO.
    """

    def __init__(self, *, strict: bool, recursive: bool, exact_keys: bool = False) -> None:
        self.exact_keys = exact_keys
        self.strict = strict
        self.recursive = recursive
        self.errors = 0
        self.path = "-"
        self.line = 1  # of the current document

    def error(self, place: str, message: object) -> None:
        self.errors += 1
        progress(printable(f"{place}: {message}"))

    def os_error(self, error: OSError) -> None:
        self.error(error.filename or self.path, error.strerror)

    def duplicate(self, key: str, line: int) -> None:
        message = f'key "{key}" comes twice'
        if self.strict:
            raise ManifestError(message, line)
        warn(printable(f"{self.path}:{self.line + line}: {message}; using the last value"))

    def files(self, paths: Iterable[str]) -> Iterator[str]:
        for path in paths:
            if path == "-" or not os.path.isdir(path):
                yield path
                continue
            for directory, children, names in os.walk(path, onerror=self.os_error):
                children[:] = sorted(children) if self.recursive else []
                for name in sorted(names):
                    if name.endswith(EXTENSIONS):
                        yield os.path.join(directory, name)

    def read(self, paths: Iterable[str]) -> Iterator[tuple[str, Any]]:
        """Yield each object of the files and directories with its file; "-" is standard input."""
        for path in self.files(paths):
            self.path = path
            try:
                with nullcontext(sys.stdin.buffer) if path == "-" else open(path, "rb") as stream:
                    data = to_utf8(stream.read(limits.MAX_FILE + 1))
                for value in self.parse(data):
                    yield path, value
            except OSError as error:
                self.os_error(error)
            except ManifestError as error:
                self.error(path, error)
            except MemoryError:
                self.error(path, "out of memory")

    def parse(self, data: bytes) -> Iterator[Any]:
        yaml_parser = YamlParser(self.duplicate, exact_keys=self.exact_keys)
        self.line, start = 1, 0
        while start < len(data):
            if before_json := JSON_START.match(data, start):
                self.line += before_json[0].count(b"\n")
                start = before_json.end()
            end: int | None = start
            try:
                values, end = self.json_document(data, start) if before_json else ([], start)
                if end == start:
                    if (end := document_end(data, start)) is None:
                        raise ManifestError(limits.TOO_LONG)
                    text = data[start:end]
                    values = [] if text.isspace() else yaml_parser.parse(text)
            except ManifestError as error:
                values, end = [], document_end(data, start) if end == start else end
                rest = "" if end else "; skipping the rest of the file"
                self.error(f"{self.path}:{self.line + error.line}", f"{error}{rest}")
            if end is None:
                return
            for value in values:
                yield from flatten(value)
            self.line += data.count(b"\n", start, end)
            start = end

    def json_document(self, data: bytes, start: int) -> tuple[list[object], int]:
        """Return the object and its end.  Consume nothing of YAML, which may begin alike."""
        parser = JsonParser(data, start)
        try:
            value = parser.parse()
        except ValueError:
            return [], start
        for key in sorted(parser.duplicates):
            self.duplicate(key, 0)
        return [value], parser.position
