"""Finds the commands that storectl's output tells an operator to run."""

import json
import re
import shlex
from dataclasses import dataclass
from typing import Any

# "storectl status --json" has findings with codes.  Errors and warnings quote their commands.
REPORT = re.compile(r"^\[$.*?^\]$", re.MULTILINE | re.DOTALL)
ADVICE = re.compile(r"^(?:storectl: hint|warning): .*", re.MULTILINE)
QUOTED = re.compile(r'"(?:sudo )?storectl ([^"]*)"')
SUGGESTED = re.compile(r'"--from (\w+)"')
CHOICE = re.compile(r"^--from (\w+) loses", re.MULTILINE)


@dataclass(frozen=True)
class Hint:
    words: tuple[str, ...]
    host: str | None = None


def findings(output: str) -> list[dict[str, Any]]:
    report = REPORT.search(output)
    return [each for row in json.loads(report[0]) for each in row["findings"]] if report else []


def codes(output: str) -> set[str]:
    return {finding["code"] for finding in findings(output)}


def find(output: str) -> list[Hint]:
    """Stopped members come first, because a recovery would give up their writes."""
    ordered = sorted(findings(output), key=lambda finding: finding["code"] != "member_unreachable")
    found = [Hint(tuple(shlex.split(f["command"])[1:]), f["host"]) for f in ordered if f["command"]]
    for advice in ADVICE.findall(output):
        found += [Hint(tuple(shlex.split(command))) for command in QUOTED.findall(advice)]
    return found


def sources(output: str) -> list[str]:
    """Return the members that a refusal of "storectl recover" offers for --from."""
    advice = "\n".join(ADVICE.findall(output))
    if "--from" not in advice:
        return []
    return SUGGESTED.findall(advice) or sorted(set(CHOICE.findall(output)))
