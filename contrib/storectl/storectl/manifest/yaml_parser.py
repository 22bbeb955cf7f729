"""Builds values from libyaml's events.

PyYAML's own composer recurses in C without a bound, rejects a reused anchor, and cannot stop
halfway.  Here limits are checked as events arrive.  An alias shares the value of its anchor and
is charged that value's size, so nothing is expanded to find out that it is too large.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import yaml

from storectl.manifest import limits, scalars
from storectl.manifest.limits import ManifestError

# Called with a key that its mapping already has, and its line.  If it returns, the last one wins.
OnDuplicate = Callable[[str, int], None]

# Causes of syntax errors that are hard to see in an editor, or that libyaml does not name.
SUSPECTS = {
    rb"^ *\t": "a tab is used for indentation",
    rb"\xc2\xa0": "there is a no-break space (U+00A0)",
    rb"^```": "there is a Markdown code fence",
    rb"^\s*//": 'comments begin with "#", not "//"',
}


@dataclass
class Anchor:
    value: object = None
    size: int = 0  # 0 until the value is complete
    height: int = 0


class YamlParser:
    """Parses the documents of one file, which share the limit on aliases."""

    def __init__(self, on_duplicate: OnDuplicate, *, exact_keys: bool) -> None:
        self.exact_keys = exact_keys
        self.on_duplicate = on_duplicate
        self.next_event: Callable[[], Any]
        self.anchors: dict[str, Anchor] = {}
        self.aliased = 0
        self.size = 0  # of all values so far
        self.max_size = 0  # the size at which the current object is too large
        self.deepest = 0  # within the innermost anchor

    def parse(self, text: bytes) -> list[object]:
        # kubectl reads by lines, so a block scalar ends with a newline even if the file does not.
        if not text.endswith(b"\n"):
            text += b"\n"
        try:
            try:
                return self.documents(getattr(yaml, "CBaseLoader", yaml.BaseLoader)(text))
            except yaml.MarkedYAMLError as error:
                if "unknown escape" not in str(error.problem) or b"\\'" not in text:
                    raise
            # Go accepts the escape \', which only the scanner written in Python can be taught.
            loader = yaml.BaseLoader(text)
            loader.ESCAPE_REPLACEMENTS = {**loader.ESCAPE_REPLACEMENTS, "'": "'"}
            return self.documents(loader)
        except yaml.MarkedYAMLError as error:
            line = error.problem_mark.line if error.problem_mark else 0
            # A recent libyaml has a higher limit of its own, which it reaches by looking ahead.
            if "nesting depth" in str(error.problem):
                raise ManifestError(limits.TOO_DEEP, line) from None
            near = b"\n".join(text.split(b"\n", line + 1)[max(0, line - 2) : line + 1])
            causes = [cause for sign, cause in SUSPECTS.items() if re.search(sign, near, re.M)]
            raise ManifestError("; ".join([str(error.problem), *causes]), line) from None
        except (yaml.YAMLError, ValueError, OverflowError) as error:
            raise ManifestError(str(getattr(error, "reason", error))) from None

    def documents(self, loader: Any) -> list[object]:
        self.next_event = loader.get_event
        found = []
        while (event := self.next_event()) is not None:
            if isinstance(event, yaml.DocumentStartEvent):
                self.anchors = {}
                self.max_size = self.size + limits.MAX_OBJECT
                found.append(self.node(self.next_event(), 0))
        return found

    def charge(self, event: Any, size: int, depth: int) -> None:
        self.size += size
        if self.size > self.max_size:
            raise ManifestError(limits.TOO_LARGE, event.start_mark.line)
        if depth > limits.MAX_DEPTH:
            raise ManifestError(limits.TOO_DEEP, event.start_mark.line)
        if depth > self.deepest:
            self.deepest = depth

    def node(self, event: Any, depth: int, place: str = "value") -> object:
        """Build a "key", a "value", or the "items" of a List, inside depth collections."""
        if event.anchor is None:
            return self.content(event, depth, place)
        if isinstance(event, yaml.AliasEvent):
            return self.alias(event, depth)
        anchor = self.anchors[event.anchor] = Anchor()
        size, deepest, self.deepest = self.size, self.deepest, depth
        anchor.value = self.content(event, depth, place)
        anchor.size, anchor.height = self.size - size, self.deepest - depth
        self.deepest = max(deepest, self.deepest)
        return anchor.value

    def alias(self, event: Any, depth: int) -> object:
        anchor = self.anchors.get(event.anchor)
        if anchor is None:
            raise ManifestError(f'anchor "{event.anchor}" is not defined', event.start_mark.line)
        if anchor.size == 0:
            raise ManifestError(f'anchor "{event.anchor}" contains itself')
        self.charge(event, anchor.size, depth + anchor.height)
        self.aliased += anchor.size
        if self.aliased > limits.MAX_ALIASED:
            message = f"aliases exceed the limit of {limits.MAX_ALIASED // limits.MIB} MiB per file"
            raise ManifestError(message, event.start_mark.line)
        return anchor.value

    def content(self, event: Any, depth: int, place: str) -> object:
        if isinstance(event, yaml.ScalarEvent):
            self.charge(event, limits.VALUE_SIZE + len(event.value), depth)
            try:
                return scalars.resolve(event.value, event.tag, not event.style, place == "key")
            except ValueError as error:
                raise ManifestError(str(error), event.start_mark.line) from None
        self.charge(event, limits.VALUE_SIZE, depth + 1)
        if isinstance(event, yaml.MappingStartEvent):
            return self.mapping(depth + 1)
        elements = []
        while not isinstance(event := self.next_event(), yaml.SequenceEndEvent):
            element = self.node(event, depth + 1)
            elements.append(element)
            if place == "items" and isinstance(element, dict) and "metadata" in element:
                self.max_size = self.size + limits.MAX_OBJECT
        return elements

    def mapping(self, depth: int) -> dict[str, object]:
        result: dict[str, object] = {}
        own = set()
        while not isinstance(event := self.next_event(), yaml.MappingEndEvent):
            try:
                key = scalars.key_text(self.node(event, depth, "key"))
            except ValueError as error:
                raise ManifestError(str(error), event.start_mark.line) from None
            is_plain = isinstance(event, yaml.ScalarEvent) and event.tag is None
            if self.exact_keys and is_plain and key != event.value:
                message = f'key {event.value} would become "{key}"; put it in quotes'
                raise ManifestError(message, event.start_mark.line)
            place = "items" if depth == 1 and key == "items" else "value"
            value = self.node(self.next_event(), depth, place)
            if key == "<<" and is_merge(event):
                # As in kubectl, and unlike the YAML specification, this overrides earlier keys.
                for source in reversed(value) if isinstance(value, list) else [value]:
                    if not isinstance(source, dict):
                        raise ManifestError("only a mapping can be merged", event.start_mark.line)
                    result.update(source)
                continue
            if key in own:
                self.on_duplicate(key, event.start_mark.line)
            own.add(key)
            result[key] = value
        return result


def is_merge(key: Any) -> bool:
    return isinstance(key, yaml.ScalarEvent) and (
        bool(key.implicit[0]) or key.tag == scalars.TAG + "merge"
    )
