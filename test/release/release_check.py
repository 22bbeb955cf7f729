"""Run the long suites on the current commit, and print a table of their results.

The exit status is 0 only if every suite of this run has passed.
"""

import multiprocessing
import os
import random
import subprocess
import sys
import time
from argparse import ArgumentParser, Namespace
from multiprocessing.connection import Connection
from pathlib import Path

import processes
import running
from running import PASSED, Result, output_of
from suites import SUITES

LOGS = Path("build/release-check")
# Suites count upwards from their seed, in 32-bit integers.
MAX_SEED = 10**9


def parse_arguments() -> Namespace:
    parser = ArgumentParser(prog="release-check", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="SUITE", help="run only these suites")
    parser.add_argument("--list", action="store_true", help="print the suites and their commands")
    return parser.parse_args()


def clean_commit() -> str:
    if changes := output_of("git", "status", "--porcelain", "--untracked-files=normal"):
        sys.exit(f"release-check: commit or remove these changes first:\n{changes}")
    return output_of("git", "rev-parse", "HEAD")


def work(name: str, commit: str, seed: str, log: Path, sender: Connection) -> None:
    """Run in a session of its own, which cleans up however the main process ends."""
    os.setsid()
    processes.adopt_orphans()
    try:
        sender.send(running.run(SUITES[name], commit, seed, log))
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"release-check: {error}")


def run_suite(name: str, commit: str) -> Result:
    seed = os.environ.get("SEED") or str(random.randint(1, MAX_SEED))
    log = LOGS / f"{name}.log"
    print(f"{time.strftime('%H:%M')} {name} with SEED={seed}: {log}")
    receiver, sender = multiprocessing.Pipe(duplex=False)
    context = multiprocessing.get_context("fork")
    worker = context.Process(target=work, args=(name, commit, seed, log, sender))
    worker.start()
    try:
        worker.join()
    finally:
        worker.terminate()
        worker.join()
    if worker.exitcode != 0:
        sys.exit(f"release-check: {name} ended without a result")
    result: Result = receiver.recv()
    print(f"      {result.verdict}{result.remark}")
    return result


def report(names: list[str], commit: str, results: dict[str, Result]) -> bool:
    """Print the table, and return whether all of these suites have passed."""
    rows = [("Suite", "Result", "Passed", "Failed", "Skipped", "Minutes", "Seed")]
    for name, each in results.items():
        passed, failed, skipped = map(str, each.counts)
        rows.append((name, each.verdict, passed, failed, skipped, f"{each.minutes:.1f}", each.seed))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    print(f"\nCommit {commit[:12]}\n")
    for row in rows:
        print("  ".join(map(str.ljust, row, widths)).rstrip())
    left = [name for name in names if name not in results or results[name].verdict != PASSED]
    print(f"\n{len(names) - len(left)} of {len(names)} suites passed.")
    if left:
        print(f"To run the others: make release-check SUITES='{' '.join(left)}'")
    return not left


def main() -> int:
    options = parse_arguments()
    names = list(dict.fromkeys(options.names or SUITES))
    for name in names:
        if name not in SUITES:
            sys.exit(f'release-check: no suite "{name}"; the suites are {", ".join(SUITES)}')
    if options.list:
        print("\n".join(f"{name}\t{SUITES[name].command}" for name in names))
        return 0
    processes.exit_on_interrupt()
    commit = clean_commit()
    LOGS.mkdir(parents=True, exist_ok=True)
    results: dict[str, Result] = {}
    try:
        for name in names:
            results[name] = run_suite(name, commit)
    finally:
        has_passed = report(names, commit, results)
    return 0 if has_passed else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (OSError, subprocess.CalledProcessError) as failure:
        sys.exit(f"release-check: {failure}")
