"""Results go to standard output; progress, warnings and prompts go to standard error.

Names, values and server messages can hold a user's control characters, so all output passes
through this module.  Text shows them as Python escapes.  JSON and YAML have escapes of their
own, which keep the value exact.
"""

import json
import re
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence

from storectl.errors import CommandError, Exit
from storectl.options import Confirming, Reporting

# Control characters other than the line feed, and those that break or reorder a line.
CONTROL = re.compile(r"[\0-\t\v-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")
PROGRESS_BYTES = 100 * 1024 * 1024


def progress(message: str) -> None:
    """Indent continuation lines, so that quoted text cannot pass for another message."""
    print("\n  ".join(map(printable, message.split("\n"))), file=sys.stderr, flush=True)


def with_progress(activity: str, chunks: Iterable[bytes]) -> Iterator[bytes]:
    done = shown = 0
    for chunk in chunks:
        yield chunk
        done += len(chunk)
        if done - shown >= PROGRESS_BYTES:
            shown = done
            progress(f"{activity} {done >> 20} MB")


def warn(message: str) -> None:
    progress(f"warning: {message}")


def wait_for(obstacle: Callable[[], str | None], timeout: float) -> None:
    """Poll until there is no obstacle, and report it every few seconds meanwhile."""
    start = reported = time.monotonic()
    while reason := obstacle():
        now = time.monotonic()
        if now - start > timeout:
            hint = 'The server keeps trying. Repeat the command, or see "storectl status".'
            raise CommandError(f"timed out: {reason}", hint, Exit.UNAVAILABLE)
        if now - reported > 3 + (now - start) / 10:
            progress(f"waiting: {reason}")
            reported = now
        time.sleep(min(2, 0.1 + (now - start) / 10))


def print_line(text: str, color: int = 0) -> None:
    """The color is an SGR parameter."""
    print(f"\033[{color}m{printable(text)}\033[0m" if color else printable(text))


def print_lines(text: str) -> None:
    """Print text whose line breaks are all its own, such as a Table."""
    print("\n".join(map(printable, text.split("\n"))))


def print_document(text: str) -> None:
    """Print JSON, or YAML that has CONTROL characters only between double quotes."""
    sys.stdout.write(CONTROL.sub(lambda match: f"\\u{ord(match[0]):04x}", text))


def print_json(value: object) -> None:
    print_document(json.dumps(value, indent=4, ensure_ascii=False, default=str) + "\n")


def report(options: Reporting, value: object, text: str) -> None:
    """Print the result of a command: value with --json, otherwise text."""
    if options.json:
        print_json(value)
    else:
        print_lines(text)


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


def confirm(options: Confirming, consequence: str) -> None:
    """Return only if the user accepts a destructive step, at the terminal or with --yes."""
    if options.yes:
        return
    progress(consequence)
    if sys.stdin.isatty():
        print("Continue? [y/N] ", end="", file=sys.stderr, flush=True)
        if sys.stdin.readline().strip().lower() in ("y", "yes"):
            return
    raise CommandError("not confirmed", "Use --yes to skip the prompt.", Exit.NOT_CONFIRMED)
