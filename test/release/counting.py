"""Counts the tests in a log.  There is one function for each format that a suite prints."""

import re
from typing import NamedTuple

# A skipped test, and a file that prove has skipped as a whole.
SKIPPED_TEST = r"^ok\b.*# *(?i:skip)"
SKIPPED_FILE = r"(?:^|\.\. )skipped: "


class Counts(NamedTuple):
    passed: int = 0
    failed: int = 0
    skipped: int = 0


def matches(pattern: str, log: str) -> list[str]:
    return re.findall(pattern, log, re.MULTILINE)


def count_totals(log: str) -> Counts:
    """Read the last line of totals: scripts/check, mutants, operator torture, the simulator."""
    pattern = r"^(?:# )?(\d+) (?:passed|caught), (\d+) (?:failed|missed)(?:, (\d+) [a-z ]+)?$"
    totals = re.findall(pattern, log, re.MULTILINE)
    return Counts(*(int(number or 0) for number in totals[-1])) if totals else Counts()


def count_tap(log: str) -> Counts:
    skipped = len(matches(SKIPPED_TEST, log))
    passed = len(matches(r"^ok(?: |$)", log)) - skipped
    return Counts(passed, len(matches(r"^not ok(?: |$)", log)), skipped)


def count_prove(log: str) -> Counts:
    """Read the summary of prove.  It shows a single skipped test only with --verbose."""
    tests = sum(map(int, matches(r"^Files=\d+, Tests=(\d+),", log)))
    failed = sum(map(int, matches(r"\(Wstat: .* Failed: (\d+)\)$", log)))
    skipped = len(matches(SKIPPED_TEST, log))
    passed = max(tests - failed - skipped, 0)
    return Counts(passed, failed, skipped + len(matches(SKIPPED_FILE, log)))


def count_unittest(log: str) -> Counts:
    """Read the summaries of Python's unittest, which a TAP file prints as comments."""
    tests = sum(map(int, matches(r"^(?:# )?Ran (\d+) tests? in ", log)))
    details = " ".join(matches(r"^(?:# )?(?:OK|FAILED) \((.*)\)$", log))
    failed = sum(map(int, matches(r"(?:failures|errors|successes)=(\d+)", details)))
    skipped = sum(map(int, matches(r"skipped=(\d+)", details)))
    return Counts(max(tests - failed - skipped, 0), failed, skipped)
