"""Prints objects as YAML that means the same to readers of every YAML version."""

import re
import sys
from collections.abc import Iterable
from typing import Any

import yaml

from storectl.manifest.scalars import TAG, WORDS
from storectl.output import CONTROL, print_document, print_json

LIKE_A_NUMBER = re.compile(r"(?=.*[0-9])[-+.0-9][-+.,:_0-9a-fA-FoOxXtTzZ ]*")
# The characters that survive without an escape.
PRINTABLE = re.compile(
    "[\n -~\u00a0-\u2027\u202a-\ud7ff\ue000-\ufefe\uff00-\ufffd\U00010000-\U0010fffd]*"
)


def represent_text(dumper: Any, text: str) -> Any:
    style = None
    if CONTROL.search(text) or not PRINTABLE.fullmatch(text):
        style = '"'
    elif "\n" in text:
        style = "|"
    elif text in WORDS or LIKE_A_NUMBER.fullmatch(text):
        style = "'"
    return dumper.represent_scalar(TAG + "str", text, style=style)


yaml.SafeDumper.add_representer(str, represent_text)


def sort_keys(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: sort_keys(value[key]) for key in sorted(value)}
    if isinstance(value, list):
        return [sort_keys(element) for element in value]
    return value


def print_yaml(documents: Iterable[object], *, explicit_start: bool) -> None:
    text = yaml.safe_dump_all(
        documents,
        sort_keys=False,
        allow_unicode=True,
        explicit_start=explicit_start,
        width=sys.maxsize,
    )
    print_document(text)


def print_objects(items: list[Any], output: str, *, single: bool, streaming: bool = False) -> None:
    """Print one object, or a List of them, as "yaml" or "json"."""
    value = sort_keys(items[0] if single else {"apiVersion": "v1", "kind": "List", "items": items})
    if output == "json":
        print_json(value)
    else:
        print_yaml([value], explicit_start=streaming)
