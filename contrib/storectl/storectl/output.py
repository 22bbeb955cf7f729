"""Results go to standard output; progress, warnings and prompts go to standard error."""

import json
import sys
import time
from argparse import Namespace
from collections.abc import Callable, Sequence

from storectl.errors import CommandError, Exit


def progress(message: str) -> None:
    print(message, file=sys.stderr, flush=True)


def warn(message: str) -> None:
    progress(f"warning: {message}")


def wait_for(obstacle: Callable[[], str | None], timeout: float) -> None:
    """Poll until there is no obstacle, and report it every few seconds meanwhile."""
    start = reported = time.monotonic()
    while reason := obstacle():
        now = time.monotonic()
        if now - start > timeout:
            hint = "The server keeps trying. Repeat the command to wait longer."
            raise CommandError(f"timed out: {reason}", hint, Exit.UNAVAILABLE)
        if now - reported > 3 + (now - start) / 10:
            progress(f"waiting: {reason}")
            reported = now
        time.sleep(min(2, 0.1 + (now - start) / 10))


def print_json(value: object) -> None:
    print(json.dumps(value, indent=4, ensure_ascii=False, default=str))


def report(options: Namespace, value: object, text: str) -> None:
    """Print the result of a command: value with --json, otherwise text."""
    if options.json:
        print_json(value)
    else:
        print(text)


def printable(value: object) -> str:
    """Escape control characters, so that stored text cannot drive the terminal."""
    text = "-" if value is None else str(value)
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() else repr(char)[1:-1] for char in text)


class Table:
    """Aligns columns.  Widths persist, so rows that are formatted later line up."""

    def __init__(self) -> None:
        self.widths: dict[int, int] = {}

    def format(self, rows: Sequence[Sequence[object]]) -> str:
        cells = [[printable(value) for value in row] for row in rows]
        for row in cells:
            for column, cell in enumerate(row):
                self.widths[column] = max(self.widths.get(column, 0), len(cell))
        return "\n".join(
            "   ".join(cell.ljust(self.widths[column]) for column, cell in enumerate(row)).rstrip()
            for row in cells
        )


def confirm(options: Namespace, consequence: str) -> None:
    """Return only if the user accepts a destructive step, at the terminal or with --yes."""
    if options.yes:
        return
    progress(consequence)
    if sys.stdin.isatty():
        print("Continue? [y/N] ", end="", file=sys.stderr, flush=True)
        if sys.stdin.readline().strip().lower() in ("y", "yes"):
            return
    raise CommandError("not confirmed", "Use --yes to skip the prompt.", Exit.NOT_CONFIRMED)
