"""Keeps the results for one source, and formats them as a table.

Each part has a file NAME.json with all of its finished attempts, and a log NAME-N.log for each
attempt, including the interrupted ones.  Attempts with an earlier command do not count.  A part
that has not run on this machine takes its attempts from the checkout, if they were saved there.
"""

import itertools
import json
import os
import shutil
from dataclasses import astuple
from pathlib import Path

from counting import Counts
from running import PASSED, Attempt, Part

SAVED = Path("test/release/saved")
HEADER = ["Suite", "Result", "Parts", "Passed", "Failed", "Skipped", "Minutes", "Retries"]


class Results:
    def __init__(self, directory: Path, parts: dict[str, Part]) -> None:
        self.directory = directory
        self.saved = SAVED / directory.name
        self.parts = parts

    def attempts(self, part: str) -> list[Attempt]:
        path = self.directory / f"{part}.json"
        if not path.exists():
            path = self.saved / path.name
        try:
            rows = json.loads(path.read_text())
            attempts = [Attempt(verdict, Counts(*counts), *rest) for verdict, counts, *rest in rows]
        except FileNotFoundError:
            return []
        except (TypeError, ValueError) as error:
            raise OSError(f"{path} is corrupt; remove it to repeat {part}") from error
        return [a for a in attempts if a.command_digest == self.parts[part].digest()]

    def commits(self) -> set[str]:
        return {attempts[-1].commit for attempts in map(self.attempts, self.parts) if attempts}

    def verdict(self, part: str) -> str | None:
        attempts = self.attempts(part)
        return attempts[-1].verdict if attempts else None

    def record(self, part: str, attempt: Attempt) -> None:
        rows = [astuple(a) for a in (*self.attempts(part), attempt)]
        new = self.directory / f"{part}.new"
        with new.open("w") as file:
            json.dump(rows, file)
            file.flush()
            os.fsync(file.fileno())
        new.replace(self.directory / f"{part}.json")

    def save(self) -> None:
        """Put the attempts into the checkout, in place of those of other sources."""
        self.saved.mkdir(parents=True, exist_ok=True)
        for other in set(SAVED.iterdir()) - {self.saved}:
            shutil.rmtree(other)
        for path in self.directory.glob("*.json"):
            (self.saved / path.name).write_text(path.read_text() + "\n")

    def new_log(self, part: str) -> Path:
        paths = (self.directory / f"{part}-{number}.log" for number in itertools.count(1))
        return next(path for path in paths if not path.exists())

    def summary(self, parts: list[str]) -> str:
        verdicts = [self.verdict(part) for part in parts]
        if failures := [verdict for verdict in verdicts if verdict not in (PASSED, None)]:
            return str(failures[0])
        if not any(verdicts):
            return "not run"
        return PASSED if all(verdicts) else "incomplete"

    def row(self, suite: str, parts: list[str]) -> list[str]:
        """The counts and minutes are those of each part's last attempt."""
        histories = [attempts for attempts in map(self.attempts, parts) if attempts]
        last = [attempts[-1] for attempts in histories]
        return [
            suite,
            self.summary(parts),
            f"{sum(attempt.verdict == PASSED for attempt in last)}/{len(parts)}",
            *(str(sum(attempt.counts[i] for attempt in last)) for i in range(len(Counts()))),
            f"{sum(attempt.seconds for attempt in last) / 60:.1f}",
            str(sum(len(attempts) - 1 for attempts in histories)),
        ]

    def table(self, suites: dict[str, list[str]]) -> str:
        """Use Markdown, with the two columns of text on the left and numbers on the right."""
        rows = [HEADER, *(self.row(suite, parts) for suite, parts in suites.items())]
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        rows.insert(1, ["-" * width for width in widths])
        cells = (f"{{:{'<' if i < 2 else '>'}{width}}}" for i, width in enumerate(widths))
        template = f"| {' | '.join(cells)} |"
        return "\n".join(template.format(*row) for row in rows)
