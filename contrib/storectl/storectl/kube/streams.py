"""Parses lists and watches as they arrive, so that memory holds one object at a time.

The API server limits a page by its number of objects, and each can have megabytes.
"""

import codecs
import json
import re
from collections.abc import Iterable, Iterator
from typing import Any

from storectl.errors import CommandError, Exit
from storectl.json_reader import JsonReader, StructureError

MAX_OBJECT_BYTES = 32 << 20
READ_AHEAD_BYTES = 1 << 17  # the last object in them is parsed in vain
SPACE = re.compile(r"[ \t\r\n]*")
DECODER = json.JSONDecoder()


def malformed(problem: str) -> CommandError:
    return CommandError(f"the API server's response {problem}", code=Exit.UNAVAILABLE)


class ListReader(JsonReader):
    """Iterates over the items of a list.  Afterwards, "fields" has its other members."""

    def __init__(self, chunks: Iterable[bytes]) -> None:
        self.chunks = iter(chunks)
        self.decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self.text, self.offset = "", 0
        self.size = 0  # bytes received
        self.fields: dict[str, Any] = {}

    def read_more(self) -> None:
        """Double the unparsed text, so that parsing it again and again takes linear time."""
        parts = [self.text[self.offset :]]
        wanted = self.size + max(len(parts[0]), READ_AHEAD_BYTES)
        if len(parts[0]) > MAX_OBJECT_BYTES:
            raise malformed("has an invalid or oversized object")
        for chunk in self.chunks:
            parts.append(self.decoder.decode(chunk))
            self.size += len(chunk)
            if self.size > wanted:
                break
        if len(parts) == 1:
            raise malformed("is not a complete list")
        self.text, self.offset = "".join(parts), 0

    def peek(self) -> str:
        while True:
            space = SPACE.match(self.text, self.offset)
            assert space
            self.offset = space.end()
            if self.offset < len(self.text):
                return self.text[self.offset]
            self.read_more()

    def skip(self) -> None:
        self.offset += 1

    def value(self) -> Any:
        self.peek()
        while True:
            try:
                value, end = DECODER.raw_decode(self.text, self.offset)
                # A number may continue in the next chunk.
                if self.text[end : end + 1] not in ".eE":
                    self.offset = end
                    return value
            except ValueError:
                pass
            self.read_more()

    def __iter__(self) -> Iterator[Any]:
        try:
            for name, is_list in self.keys():
                if is_list:
                    yield from self.items()
                self.fields[name] = None if is_list else self.value()
        except StructureError:
            raise malformed("is not a list") from None
        # Any other object would pass for an empty list.
        if self.fields.get("items", True) is not None:
            raise malformed("is not a list")
        for _ in self.chunks:
            pass  # the connection can be reused only after the end of the response


def events(chunks: Iterable[bytes]) -> Iterator[Any]:
    """Yield each event of a watch as soon as its line is complete."""
    line = bytearray()
    for chunk in chunks:
        *endings, rest = chunk.split(b"\n")
        for ending in endings:
            line += ending
            try:
                event = json.loads(line.decode(errors="replace"))
            except ValueError:
                raise malformed("is not a watch") from None
            line.clear()
            yield event
        line += rest
        if len(line) > MAX_OBJECT_BYTES:
            raise malformed("has an oversized event")
    if line:
        raise malformed("ends within an event")
