"""Compares two states of an object: lists by key, and text by line.

The first character of each printed line is its mark: "+", "-", "~" for a changed field, or a
space for context.  Lines can hold control characters, so print them through output.py.
"""

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from decimal import Decimal
from difflib import SequenceMatcher
from enum import Enum
from itertools import accumulate
from typing import Any

from storectl.kube import helm
from storectl.secrecy import LAST_APPLIED, Hidden, conceal, conceal_secret

Object = dict[str, Any]

BOOKKEEPING = ("resourceVersion", "generation", "managedFields")
# The first of these that identifies every item of a list is its key.
LIST_KEYS = (
    *(("mountPath",), ("name",), ("kind", "name"), ("kind", "namespace", "name")),
    *(("containerPort",), ("containerPort", "protocol"), ("port",), ("port", "protocol")),
    *(("type",), ("key",), ("host",), ("path",), ("ip",), ("topologyKey",)),
)
CONTEXT_LINES = 2
WIDTH = 72  # of a value that is printed on one line
LONG_LINE = 160  # characters; of a longer line, only the changed parts are printed
CONTEXT_CHARACTERS = 30
MAX_ALIGNED = 4000  # lines or items; the time to align them is quadratic


class Absent(Enum):
    """Unlike None, which is JSON's null."""

    ABSENT = 0


ABSENT = Absent.ABSENT


@dataclass(frozen=True)
class Difference:
    path: str  # such as spec.containers[web].image
    old: Any
    new: Any


def comparable(state: Object | None, *, is_secret: bool = False) -> Object:
    """Return a copy without bookkeeping and without the values of Secrets."""
    state = dict(state or {})
    if isinstance(metadata := state.get("metadata"), dict):
        state["metadata"] = {k: v for k, v in metadata.items() if k not in BOOKKEEPING}
    result: Object = conceal_secret(state) if is_secret else conceal(state)
    if isinstance(metadata := result.get("metadata"), dict):
        if isinstance(annotations := metadata.get("annotations"), dict):
            annotations.pop(LAST_APPLIED, None)
        # With empty maps, the first label is a difference of its own, like any other.
        for name in ("labels", "annotations"):
            metadata[name] = metadata.get(name) or {}
    return result


def member(path: str, name: str) -> str:
    if re.fullmatch(r"[\w-]+", name, re.ASCII):
        return f"{path}.{name}" if path else name
    return f"{path}[{inline(name)}]"


def fingerprint(value: Any) -> str:
    return json.dumps(value, sort_keys=True, default=repr)


def by_key(items: list[Any], fields: tuple[str, ...]) -> dict[str, Any] | None:
    result = {}
    for item in items:
        if not (isinstance(item, dict) and fields[0] in item):
            return None
        parts = [item[field] for field in fields if field in item]
        if not all(isinstance(part, str | int) for part in parts):
            return None
        result["/".join(map(str, parts))] = item
    return result if len(result) == len(items) else None


def align(old: Sequence[str], new: Sequence[str]) -> list[tuple[range, range]]:
    """Return the positions of the runs that differ."""
    start, end, shorter = 0, 0, min(len(old), len(new))
    while start < shorter and old[start] == new[start]:
        start += 1
    while start + end < shorter and old[-1 - end] == new[-1 - end]:
        end += 1
    a, b = old[start : len(old) - end], new[start : len(new) - end]
    if max(len(a), len(b)) > MAX_ALIGNED:
        return [(range(start, start + len(a)), range(start, start + len(b)))]
    return [
        (range(start + i1, start + i2), range(start + j1, start + j2))
        for tag, i1, i2, j1, j2 in SequenceMatcher(None, a, b).get_opcodes()
        if tag != "equal"
    ]


def compare_lists(old: list[Any], new: list[Any], path: str) -> Iterator[Difference]:
    for fields in LIST_KEYS:
        if (a := by_key(old, fields)) is not None and (b := by_key(new, fields)) is not None:
            for key in a | b:
                yield from compare(a.get(key, ABSENT), b.get(key, ABSENT), f"{path}[{key}]")
            # The order matters for init containers and environment variables.
            orders = [key for key in a if key in b], [key for key in b if key in a]
            if orders[0] != orders[1]:
                yield Difference(f"{path} (order)", *orders)
            return
    runs = align([*map(fingerprint, old)], [*map(fingerprint, new)])
    is_flat = not any(isinstance(item, dict | list) for item in old + new)
    if runs and is_flat and max(len(inline(old)), len(inline(new))) <= WIDTH:
        yield Difference(path, old, new)
        return
    for removed, added in runs:
        if len(removed) == len(added):
            for i, j in zip(removed, added, strict=True):
                yield from compare(old[i], new[j], f"{path}[{j}]")
        else:
            yield from (Difference(f"{path}[{i}]", old[i], ABSENT) for i in removed)
            yield from (Difference(f"{path}[{j}]", ABSENT, new[j]) for j in added)


def compare(old: Any, new: Any, path: str = "") -> Iterator[Difference]:
    """Compare results of comparable(), or parts of them."""
    if isinstance(old, dict) and isinstance(new, dict):
        for name in sorted(old.keys() | new.keys()):
            a, b = old.get(name, ABSENT), new.get(name, ABSENT)
            if not (isinstance(a, str) and a == b):
                yield from compare(a, b, member(path, name))
    elif isinstance(old, list) and isinstance(new, list):
        yield from compare_lists(old, new, path)
    elif old != new or isinstance(old, bool) != isinstance(new, bool):
        yield Difference(path, old, new)


def inline(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{member('', k)}: {inline(v)}" for k, v in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(inline, value)) + "]"
    if isinstance(value, Hidden):
        return "(hidden)"
    if isinstance(value, Decimal):
        return str(value)
    return json.dumps(value, ensure_ascii=False)


def is_text(value: Any) -> bool:
    return isinstance(value, str) and "\n" in value.rstrip("\n")


def block(label: str, value: Any) -> Iterator[str]:
    """Print a whole value, in the style of YAML."""
    if is_text(value):
        yield f"{label} |"
        yield from (f"    {line}" for line in value.removesuffix("\n").split("\n"))
    elif len(text := inline(value)) <= WIDTH or not isinstance(value, dict | list):
        yield f"{label} {text}"
    else:
        yield label
        if isinstance(value, dict):
            parts = [(f"{member('', name)}:", item) for name, item in value.items() if item != {}]
        else:
            parts = [(f"[{index}]:", item) for index, item in enumerate(value)]
        yield from (f"  {line}" for part in parts for line in block(*part))


def excerpts(old: str, new: str) -> Iterator[tuple[str, str]]:
    """Yield the parts in which two long lines differ, with some context."""
    words = [re.findall(r"\w{1,20}|.", text, re.DOTALL) for text in (old, new)]
    offsets = [[0, *accumulate(map(len, each))] for each in words]
    spans: list[list[slice]] = []
    for runs in align(*words):
        found = [slice(at[run.start], at[run.stop]) for at, run in zip(offsets, runs, strict=True)]
        if spans and found[0].start - spans[-1][0].stop <= 2 * CONTEXT_CHARACTERS:
            found = [slice(a.start, b.stop) for a, b in zip(spans.pop(), found, strict=True)]
        spans.append(found)

    def cut(text: str, span: slice) -> str:
        start: int = max(span.start - CONTEXT_CHARACTERS, 0)
        stop: int = span.stop + CONTEXT_CHARACTERS
        return "..." * (start > 0) + text[start:stop] + "..." * (stop < len(text))

    yield from ((cut(old, removed), cut(new, added)) for removed, added in spans)


def replaced_lines(old: list[str], new: list[str]) -> Iterator[str]:
    if len(old) == len(new) and any(len(line) > LONG_LINE for line in old):
        for a, b in zip(old, new, strict=True):
            for removed, added in excerpts(a, b) if len(a) > LONG_LINE else [(a, b)]:
                yield from (f"-     {removed}", f"+     {added}")
    else:
        yield from (f"-     {line}" for line in old)
        yield from (f"+     {line}" for line in new)


def text_lines(old: list[str], new: list[str]) -> Iterator[str]:
    runs = align(old, new)
    shown = -1  # the lines of old before this one were printed or skipped
    for index, (removed, added) in enumerate(runs):
        start = max(removed.start - CONTEXT_LINES, shown, 0)
        if start > shown:
            yield f"    @@ line {start + 1}"
        yield from (f"      {line}" for line in old[start : removed.start])
        yield from replaced_lines(old[removed.start : removed.stop], new[added.start : added.stop])
        following = runs[index + 1][0].start if index + 1 < len(runs) else len(old) - (not old[-1])
        shown = max(removed.stop, min(removed.stop + CONTEXT_LINES, following))
        yield from (f"      {line}" for line in old[removed.stop : shown])


def render(difference: Difference) -> Iterator[str]:
    path, old, new = difference.path, difference.old, difference.new
    if isinstance(old, str) and isinstance(new, str) and (is_text(old) or is_text(new)):
        yield f"~ {path}:"
        yield from text_lines(old.split("\n"), new.split("\n"))
    elif isinstance(old, str) and isinstance(new, str) and min(len(old), len(new)) > LONG_LINE:
        yield f"~ {path}:"
        yield from replaced_lines([old], [new])
    elif isinstance(old, Hidden) and isinstance(new, Hidden):
        yield f"~ {path}: changed (hidden)"
    elif ABSENT not in (old, new) and len(text := f"{inline(old)} -> {inline(new)}") <= WIDTH:
        yield f"~ {path}: {text}"
    else:
        for mark, value in ("-", old), ("+", new):
            if value is not ABSENT:
                yield from (f"{mark} {line}" for line in block(f"{path}:", value))


def lines(before: Object | None, after: Object | None) -> Iterator[str]:
    """Describe a change, without the values of Secrets.  None is an object that does not exist."""
    is_secret = any(s.get("kind") == "Secret" or helm.is_record(s) for s in (before, after) if s)
    old, new = (comparable(state, is_secret=is_secret) for state in (before, after))
    for difference in compare(old, new):
        yield from render(difference)
