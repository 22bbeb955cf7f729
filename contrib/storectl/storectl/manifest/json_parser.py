"""Takes JSON objects out of a file, one at a time.

The json module cannot be stopped halfway, so it only ever sees a window of limited size.  A List
that is longer than the largest window is parsed item by item.
"""

import codecs
import gc
import json
import re
from collections import Counter
from collections.abc import Iterator

from storectl.json_reader import JsonReader
from storectl.manifest import limits, scalars
from storectl.manifest.limits import ManifestError

SPACE = re.compile(rb"[ \t\r\n]*")
WINDOWS = (2**12, 2**16, limits.MIB, limits.MAX_OBJECT_TEXT)
# An error this near the end of a window may come from a token that was cut.
LONGEST_TOKEN = 32


class WindowError(ManifestError):
    """The value does not end within the window."""


def measure(value: object, budget: int, depth: int = 1) -> int:
    """Return the budget less the size of a value, or raise ManifestError."""
    if isinstance(value, dict | list):
        if depth > limits.MAX_DEPTH:
            raise ManifestError(limits.TOO_DEEP)
        for part in (*value, *value.values()) if isinstance(value, dict) else value:
            budget = measure(part, budget, depth + 1)
    budget -= limits.VALUE_SIZE + (len(value) if isinstance(value, str) else 0)
    if budget < 0:
        raise ManifestError(limits.TOO_LARGE)
    return budget


class JsonParser(JsonReader):
    """Parses the object at data[position], and raises ValueError if it is not JSON."""

    def __init__(self, data: bytes, position: int) -> None:
        self.data = data
        self.position = position
        self.duplicates: set[str] = set()
        self.decoder = json.JSONDecoder(
            object_pairs_hook=self.mapping,
            parse_float=scalars.parse_float,
            parse_constant=scalars.parse_float,
        )
        self.budget = limits.MAX_OBJECT
        self.mappings = 0

    def parse(self) -> object:
        try:
            return self.value(WINDOWS[:2])
        except WindowError:
            pairs: list[tuple[str, object]] = []
        for key, is_list in self.keys():
            pairs.append((key, list(self.items()) if is_list else self.value()))
        return self.mapping(pairs)

    def items(self) -> Iterator[object]:
        for item in super().items():
            if isinstance(item, dict) and "metadata" in item:
                self.budget = limits.MAX_OBJECT
            yield item

    def mapping(self, pairs: list[tuple[str, object]]) -> dict[str, object]:
        self.mappings += 1
        if self.mappings * limits.VALUE_SIZE > limits.MAX_OBJECT:
            raise ManifestError(limits.TOO_LARGE)
        result = dict(pairs)
        if len(result) < len(pairs):
            counts = Counter(key for key, _ in pairs)
            self.duplicates.update(key for key in counts if counts[key] > 1)
        return result

    def peek(self) -> str:
        if space := SPACE.match(self.data, self.position):
            self.position = space.end()
        return self.data[self.position : self.position + 1].decode("latin-1")

    def skip(self) -> None:
        self.position += 1

    def value(self, windows: tuple[int, ...] = WINDOWS) -> object:
        self.peek()
        for size in windows:
            window = self.data[self.position : self.position + size]
            text, _ = codecs.utf_8_decode(window, "surrogateescape", False)
            self.mappings = 0
            gc.disable()  # it finds nothing, and dominates the time for millions of small arrays
            try:
                value, length = self.decoder.raw_decode(text)
            except RecursionError:
                raise ManifestError(limits.TOO_DEEP) from None
            except json.JSONDecodeError as error:
                is_cut = error.pos > len(text) - LONGEST_TOKEN or "Unterminated" in error.msg
                if len(window) < size or not is_cut:
                    raise
                continue
            finally:
                gc.enable()
            self.position += len(text[:length].encode())  # fails on invalid UTF-8
            self.budget = measure(value, self.budget)
            return value
        raise WindowError(limits.TOO_LONG)
