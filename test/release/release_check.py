"""Run the long suites on the current commit, and print one table of their results.

Parts that have a result for the same source are not repeated, so the command resumes after
an interruption.  The exit status is 0 only if every suite has passed.
"""

import fcntl
import hashlib
import multiprocessing
import os
import re
import subprocess
import sys
import time
from argparse import ArgumentParser, Namespace
from pathlib import Path

import processes
import running
from results import Results
from running import PASSED, Part, output_of
from suites import suites

# Top-level names that no installed program is built from.  Everything else is the source.
NOT_SOURCE = re.compile(r"bench|doc|expected|scripts|sql_tests|test|.*\.md")


def parse_arguments() -> Namespace:
    parser = ArgumentParser(prog="release-check", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="run only this suite or part")
    add = parser.add_mutually_exclusive_group().add_argument
    add("--retry", action="store_true", help="also repeat parts that did not pass")
    add("--table", action="store_true", help="print the results so far, and run nothing")
    add("--save", action="store_true", help="copy the results so far into the checkout")
    add("--list", action="store_true", help="print the parts and their commands")
    return parser.parse_args()


def clean_commit() -> str:
    if changes := output_of("git", "status", "--porcelain", "--untracked-files=normal"):
        sys.exit(f"release-check: commit or remove these changes first:\n{changes}")
    return output_of("git", "rev-parse", "HEAD")


def source_of(commit: str) -> str:
    entries = output_of("git", "ls-tree", commit).splitlines()
    source = [entry for entry in entries if not NOT_SOURCE.fullmatch(entry.partition("\t")[2])]
    return hashlib.sha256("\n".join(source).encode()).hexdigest()[:16]


def select(plan: dict[str, dict[str, Part]], names: list[str]) -> dict[str, Part]:
    parts = {name: part for suite in plan.values() for name, part in suite.items()}
    selected = {} if names else parts
    for name in names:
        if name not in plan and name not in parts:
            sys.exit(f'release-check: no suite or part "{name}"; the suites are {", ".join(plan)}')
        selected |= plan[name] if name in plan else {name: parts[name]}
    return selected


def work(name: str, part: Part, commit: str, results: Results) -> None:
    """Run in a session of its own, which cleans up however the main process ends."""
    os.setsid()
    processes.adopt_orphans()
    log, link = results.new_log(name), results.directory / f"{name}.files"
    print(f"{time.strftime('%H:%M')} {name}: {log}")
    try:
        attempt = running.run(part, commit, log, link)
        results.record(name, attempt)
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"release-check: {error}")
    files = "" if attempt.verdict == PASSED else f"; its files are in {link}"
    print(f"      {attempt.verdict} after {attempt.seconds / 60:.1f} min{files}")


def run_in_worker(name: str, part: Part, commit: str, results: Results) -> None:
    context = multiprocessing.get_context("fork")
    worker = context.Process(target=work, args=(name, part, commit, results))
    worker.start()
    try:
        worker.join()
    finally:
        worker.terminate()
        worker.join()
    if worker.exitcode != 0:
        sys.exit(f"release-check: {name} ended without a result")


def run_parts(parts: dict[str, Part], commit: str, results: Results, *, retry: bool) -> None:
    results.directory.mkdir(parents=True, exist_ok=True)
    # Workers inherit the lock, so it also covers the cleanup after a killed run.
    with (results.directory.parent / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print("Waiting for another run to end")
            fcntl.flock(lock, fcntl.LOCK_EX)
        for name, part in parts.items():
            verdict = results.verdict(name)
            if verdict is None or (retry and verdict != PASSED):
                run_in_worker(name, part, commit, results)


def report(plan: dict[str, dict[str, Part]], commit: str, results: Results) -> bool:
    """Print the table, and return whether every suite has passed."""
    names = {suite: list(parts) for suite, parts in plan.items()}
    print(f"\nSource {results.directory.name}, commit {commit[:12]}\n\n{results.table(names)}\n")
    if others := sorted(results.commits() - {commit}):
        print(f"Some parts ran on the same source in {' '.join(other[:12] for other in others)}.")
    if failed := [name for name in select(plan, []) if results.verdict(name) not in (PASSED, None)]:
        print(f"Did not pass: {' '.join(failed)}. The logs are in {results.directory}.")
        print('To repeat these parts, run "make release-check RETRY=1".')
    n_passed = sum(results.summary(parts) == PASSED for parts in names.values())
    print(f"{n_passed} of {len(plan)} suites passed.")
    return n_passed == len(plan)


def main() -> int:
    options = parse_arguments()
    processes.exit_on_interrupt()
    plan = {
        suite: {f"{suite}.{number}": part for number, part in enumerate(parts, 1)}
        for suite, parts in suites().items()
    }
    selected = select(plan, options.names)
    if options.list:
        print("\n".join(f"{name}\t{part.command}" for name, part in selected.items()))
        return 0
    commit = clean_commit()
    source = source_of(commit)
    results = Results(Path(os.environ["STORE_CACHE"], "release-check", source), select(plan, []))
    if options.save:
        results.save()
        print(f"Commit {results.saved} to resume on another machine.")
        return 0
    try:
        if not options.table:
            run_parts(selected, commit, results, retry=options.retry)
    finally:
        has_passed = report(plan, commit, results)
    # The table would be taken for that of the checkout.
    if clean_commit() != commit:
        sys.exit("release-check: the checkout has changed; this table is for an earlier commit")
    return 0 if has_passed else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (OSError, subprocess.CalledProcessError) as failure:
        sys.exit(f"release-check: {failure}")
