"""Reads PostgreSQL's configuration files, and edits a setting where the server reads it.

A setting at the end of the files would hide the administrator's later edits.  So its last
definition is replaced instead.  A comment above it has what is needed to undo that.
"""

import os
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

SETTING = re.compile(r"^[ \t]*([\w.]+)[ \t=]+(?:'((?:[^'\\\n]|''|\\.)*)'|([^\s#']+))", re.M)
ESCAPE = re.compile(rb"''|\\([0-7]{1,3})|\\(.)")
DIRECTIVES = ("include", "include_if_exists", "include_dir")
LETTER_ESCAPES = {"b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t"}
MARK = "# storectl init set the next line to "
MARKED = re.compile(
    "^" + MARK + r"'((?:[^'\\\n]|''|\\.)*)'(?: in place of: (.*))?\n(?![ \t]*#)(.*)(\n|\Z)", re.M
)
MAX_DEPTH = 10  # PostgreSQL's limit on nested includes


def unescape(quoted: str) -> str:
    """Read a quoted value as PostgreSQL's DeescapeQuotedString() does."""

    def meaning(match: re.Match[bytes]) -> bytes:
        if match[1]:
            return bytes([int(match[1], 8) % 256])
        character = os.fsdecode(match[2] or b"'")
        return os.fsencode(LETTER_ESCAPES.get(character, character))

    return os.fsdecode(ESCAPE.sub(meaning, os.fsencode(quoted)).partition(b"\0")[0])


def quote(value: str) -> str:
    letters = {character: f"\\{letter}" for letter, character in LETTER_ESCAPES.items()}
    escapes = str.maketrans({"'": "''", "\\": "\\\\", **letters})
    return f"'{value.translate(escapes)}'"


def parse(match: re.Match[str]) -> tuple[str, str]:
    return match[1].lower(), match[3] or unescape(match[2])


def parse_settings(text: str) -> dict[str, str]:
    """An include directive can be repeated, so its key is followed by a space and its file."""
    settings = {}
    for name, value in map(parse, SETTING.finditer(text)):
        settings[f"{name} {value}" if name in DIRECTIVES else name] = value
    return settings


def read_text(path: Path) -> str:
    return os.fsdecode(path.read_bytes()) if path.exists() else ""


def read_settings(path: Path) -> dict[str, str]:
    return parse_settings(read_text(path))


def format_settings(settings: dict[str, str]) -> bytes:
    lines = (f"{key.partition(' ')[0]} = {quote(value)}\n" for key, value in settings.items())
    return os.fsencode("".join(lines))


def is_on(value: str) -> bool:
    return value.lower() in ("on", "true", "yes", "1")


def list_items(items: str) -> list[str]:
    return [item for part in items.split(",") if (item := part.strip())]


def add_to_list(items: str, item: str) -> str:
    present = {part.strip(' "') for part in items.split(",")}
    return items if present & {item, "*"} else f"{items},{item}".lstrip(",")


@dataclass(frozen=True)
class Definition:
    name: str
    value: str
    path: Path
    start: int  # of its line
    end: int


class SettingsFiles:
    """A postgresql.conf and the files that it includes, with edits that are not written yet."""

    def __init__(self, directory: Path, ignored: str = "") -> None:
        """Included files with the name "ignored" count as empty."""
        self.main = directory / "postgresql.conf"
        self.ignored = ignored
        self.edited: dict[Path, str] = {}

    def text(self, path: Path) -> str:
        return self.edited[path] if path in self.edited else read_text(path)

    def definitions(self, path: Path, depth: int = 0) -> Iterator[Definition]:
        text = self.text(path) if depth <= MAX_DEPTH and path.name != self.ignored else ""
        for match in SETTING.finditer(text):
            name, value = parse(match)
            if name not in DIRECTIVES:
                end = (text + "\n").index("\n", match.end())
                yield Definition(name, value, path, match.start(), end)
                continue
            target = path.parent / value
            files = sorted(target.glob("[!.]*.conf")) if name == "include_dir" else [target]
            for file in files:
                yield from self.definitions(file, depth + 1)

    def effective(self) -> dict[str, Definition]:
        return {each.name: each for each in self.definitions(self.main)}

    def values(self) -> dict[str, str]:
        return {name: each.value for name, each in self.effective().items()}

    def marked(self) -> dict[str, str]:
        """Return the current values of the settings that set() has written."""
        paths = {each.path for each in self.definitions(self.main)}
        lines = "\n".join(match[3] for path in paths for match in MARKED.finditer(self.text(path)))
        return {
            name: value for name, value in self.values().items() if name in parse_settings(lines)
        }

    def set(self, name: str, value: str) -> None:
        found = self.effective().get(name)
        path = found.path if found else self.main
        text = self.text(path)
        line = f"{name} = {value if value.isdecimal() else quote(value)}"
        if found is None:
            # Below the commented-out default, where an administrator would look for it.
            samples = list(re.finditer(rf"^#{re.escape(name)}[ \t]*=.*\n", text, re.M | re.I))
            start = end = samples[-1].end() if samples else 0
            new = f"{MARK}{quote(value)}\n{line}\n"
        else:
            start, end = found.start, found.end
            original: str | None = text[start:end]
            if mark := next((m for m in MARKED.finditer(text) if m.start(3) == start), None):
                if found.value == value:
                    return
                start, original = mark.start(), mark[2]
            suffix = "" if original is None else f" in place of: {original}"
            new = f"{MARK}{quote(value)}{suffix}\n{line}"
        self.edited[path] = text[:start] + new + text[end:]

    def restore(self) -> list[str]:
        """Undo set().  Return the settings that stay, because they were edited afterwards."""
        kept: list[str] = []

        def original(match: re.Match[str]) -> str:
            line = SETTING.match(match[3])
            if line and parse(line)[1] == unescape(match[1]):
                return "" if match[2] is None else match[2] + match[4]
            kept.extend(parse_settings(match[3]))
            return match[3] + match[4]

        for path in {each.path for each in self.definitions(self.main)}:
            self.edited[path] = MARKED.sub(original, self.text(path))
        return sorted(kept)

    def replace(self, found: Definition, value: str) -> None:
        """Change a definition without a mark."""
        text = self.text(found.path)
        line = f"{found.name} = {quote(value)}"
        self.edited[found.path] = text[: found.start] + line + text[found.end :]

    def files(self) -> dict[Path, bytes]:
        """Return the edited files, with postgresql.conf last."""
        paths = sorted(self.edited, key=lambda path: path == self.main)
        return {path: os.fsencode(self.edited[path]) for path in paths}
