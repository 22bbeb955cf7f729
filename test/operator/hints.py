"""Finds the commands that storectl's output tells an operator to run."""

import re
import shlex
from dataclasses import dataclass

# "storectl status" prints whole command lines.  Errors and warnings quote theirs.
COMMAND_LINE = re.compile(r"^hint: (?:on (\S+), )?run: storectl (.*)", re.MULTILINE)
ADVICE = re.compile(r"^(?:storectl: hint|warning): .*", re.MULTILINE)
QUOTED = re.compile(r'"(?:sudo )?storectl ([^"]*)"')
SUGGESTED = re.compile(r'"--from (\w+)"')
CHOICE = re.compile(r"^--from (\w+) loses", re.MULTILINE)


@dataclass(frozen=True)
class Hint:
    words: tuple[str, ...]
    host: str | None = None


def find(output: str) -> list[Hint]:
    found = [Hint(tuple(shlex.split(c)), host or None) for host, c in COMMAND_LINE.findall(output)]
    for advice in ADVICE.findall(output):
        found += [Hint(tuple(shlex.split(command))) for command in QUOTED.findall(advice)]
    return found


def sources(output: str) -> list[str]:
    """Return the members that a refusal of "storectl recover" offers for --from."""
    advice = "\n".join(ADVICE.findall(output))
    if "--from" not in advice:
        return []
    return SUGGESTED.findall(advice) or sorted(set(CHOICE.findall(output)))
