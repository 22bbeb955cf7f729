"""Reads a Kubernetes List in JSON item by item, so that no step parses more than one object.

A subclass supplies the text, which is a file or a response, and its limits on one value.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterator
from typing import Any


class StructureError(ValueError):
    """A bracket, comma, colon or key is missing."""


class JsonReader(ABC):
    @abstractmethod
    def peek(self) -> str:
        """Skip white space, and return the next character without consuming it."""

    @abstractmethod
    def skip(self) -> None:
        """Consume the character that peek() has returned."""

    @abstractmethod
    def value(self) -> Any:
        """Consume a whole value."""

    def take(self, *expected: str) -> str:
        if (character := self.peek()) not in expected:
            raise StructureError(f"expected {' or '.join(expected)}")
        self.skip()
        return character

    def elements(self, opening: str, closing: str) -> Iterator[None]:
        """Stop before each element of an object or array, for the caller to consume it."""
        self.take(opening)
        if self.peek() == closing:
            self.skip()
            return
        yield
        while self.take(",", closing) == ",":
            yield

    def items(self) -> Iterator[Any]:
        return (self.value() for _ in self.elements("[", "]"))

    def keys(self) -> Iterator[tuple[str, bool]]:
        """Yield each key of an object, and whether items() rather than value() is to follow."""
        for _ in self.elements("{", "}"):
            if not isinstance(key := self.value(), str):
                raise StructureError("expected a key")
            self.take(":")
            yield key, key == "items" and self.peek() == "["
