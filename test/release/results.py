"""Keeps the results of the parts, and formats them as a table.

A result belongs to a key, which is the digest of everything that the check depends on.  Results
are thus never invalidated: after a change, the affected checks have keys without a result.

Each part has a file NAME.jsonl with a line for each finished attempt, and a log NAME-N.log for
each attempt, including the interrupted ones.  Attempts that were saved in the checkout count too.
"""

import itertools
import json
import os
from dataclasses import asdict, replace
from pathlib import Path

from running import NOT_RUN, PASSED, Attempt

SAVED = Path("test/release/saved")
HEADER = ["Suite", "Result", "Passed", "Failed", "To run", "Minutes", "Retries"]


def read(path: Path) -> list[Attempt]:
    try:
        return [Attempt(**json.loads(line)) for line in path.read_text().splitlines()]
    except FileNotFoundError:
        return []
    except (TypeError, ValueError) as error:
        raise OSError(f"{path} is corrupt; remove it to repeat {path.stem}") from error


def write(path: Path, attempts: list[Attempt]) -> None:
    new = path.with_suffix(".new")
    with new.open("w") as file:
        file.writelines(json.dumps(asdict(a), separators=(",", ":")) + "\n" for a in attempts)
        file.flush()
        os.fsync(file.fileno())
    new.replace(path)


class Results:
    def __init__(self, directory: Path, keys: dict[str, dict[str, str]]) -> None:
        self.directory = directory
        self.keys = keys  # by part and check

    def history(self, part: str) -> list[Attempt]:
        attempts = read(SAVED / f"{part}.jsonl") + read(self.directory / f"{part}.jsonl")
        by_start = {attempt.started: attempt for attempt in attempts}
        return [by_start[started] for started in sorted(by_start)]

    def attempts(self, part: str) -> list[Attempt]:
        """Return what still applies of the part's history."""
        keys = set(self.keys[part].values())
        attempts = [
            replace(
                attempt,
                passed=[key for key in attempt.passed if key in keys],
                # Checks that failed together may all be fixed by a change to one of them.
                failed=attempt.failed if keys.issuperset(attempt.failed) else [],
            )
            for attempt in self.history(part)
        ]
        return [attempt for attempt in attempts if attempt.passed or attempt.failed]

    def verdicts(self, part: str) -> dict[str, str | None]:
        by_key: dict[str, str] = {}
        for attempt in self.attempts(part):
            by_key |= dict.fromkeys(attempt.failed, attempt.verdict)
            by_key |= dict.fromkeys(attempt.passed, PASSED)
        return {check: by_key.get(key) for check, key in self.keys[part].items()}

    def due(self, part: str, *, retry: bool) -> dict[str, str]:
        """Return the checks to run, with their keys."""
        return {
            check: self.keys[part][check]
            for check, verdict in self.verdicts(part).items()
            if verdict is None or (retry and verdict != PASSED)
        }

    def failures(self, part: str) -> list[Attempt]:
        """Return the failed attempts that no retry has made up for."""
        unpassed = set(self.due(part, retry=True).values())
        return [attempt for attempt in self.attempts(part) if unpassed.intersection(attempt.failed)]

    def failing_seed(self, part: str) -> int | None:
        """A retry or a fix must pass with the seed that failed."""
        attempts = self.failures(part) or self.history(part)
        return attempts[-1].seed if attempts and attempts[-1].failed else None

    def commits(self) -> set[str]:
        return {attempt.commit for part in self.keys for attempt in self.attempts(part)}

    def record(self, part: str, attempt: Attempt) -> None:
        write(self.directory / f"{part}.jsonl", [*self.history(part), attempt])

    def save(self) -> None:
        """Put the results that still apply into the checkout, and remove the others from it."""
        SAVED.mkdir(exist_ok=True)
        outdated = set(SAVED.glob("*.jsonl"))
        for part in self.keys:
            if attempts := self.attempts(part):
                write(SAVED / f"{part}.jsonl", attempts)
                outdated.discard(SAVED / f"{part}.jsonl")
        for path in outdated:
            path.unlink()

    def new_log(self, part: str) -> Path:
        paths = (self.directory / f"{part}-{number}.log" for number in itertools.count(1))
        return next(path for path in paths if not path.exists())

    def summary(self, parts: list[str]) -> str:
        verdicts = [verdict for part in parts for verdict in self.verdicts(part).values()]
        if failures := [verdict for verdict in verdicts if verdict not in (PASSED, None)]:
            return str(failures[0])
        if not any(verdicts):
            return NOT_RUN
        return PASSED if all(verdicts) else "incomplete"

    def retries(self, part: str) -> int:
        failed: set[str] = set()
        count = 0
        for attempt in self.attempts(part):
            count += not failed.isdisjoint(attempt.passed + attempt.failed)
            failed.update(attempt.failed)
        return count

    def row(self, suite: str, parts: list[str]) -> list[str]:
        verdicts = [verdict for part in parts for verdict in self.verdicts(part).values()]
        n_passed, n_due = verdicts.count(PASSED), verdicts.count(None)
        seconds = sum(attempt.seconds for part in parts for attempt in self.attempts(part))
        return [
            suite,
            self.summary(parts),
            *map(str, (n_passed, len(verdicts) - n_passed - n_due, n_due)),
            f"{seconds / 60:.1f}",
            str(sum(map(self.retries, parts))),
        ]

    def table(self, suites: dict[str, list[str]]) -> str:
        """Use Markdown, with the two columns of text on the left and numbers on the right."""
        rows = [HEADER, *(self.row(suite, parts) for suite, parts in suites.items())]
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        rows.insert(1, ["-" * width for width in widths])
        cells = (f"{{:{'<' if i < 2 else '>'}{width}}}" for i, width in enumerate(widths))
        template = f"| {' | '.join(cells)} |"
        return "\n".join(template.format(*row) for row in rows)
