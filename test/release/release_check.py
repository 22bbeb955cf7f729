"""Run the long suites on the current commit, and print one table of their results.

A check is repeated only if its source or its tests have changed, so the command also resumes
after an interruption.  The exit status is 0 only if every suite has passed.
"""

import fcntl
import multiprocessing
import os
import random
import subprocess
import sys
import time
from argparse import ArgumentParser, Namespace
from pathlib import Path

import processes
import running
from fixes import Fix, check_patterns, earlier_hashes, read_fixes
from inputs import Checkout
from results import SAVED, Results
from running import NOT_RUN, PASSED, Job, Part, output_of
from suites import UNRELATED, suites

# Suites count upwards from their seed, in 32-bit integers.
MAX_SEED = 10**9


def parse_arguments() -> Namespace:
    parser = ArgumentParser(prog="release-check", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="run only this suite or part")
    add = parser.add_mutually_exclusive_group().add_argument
    add("--retry", action="store_true", help="also repeat parts that did not pass")
    add("--table", action="store_true", help="print the results so far, and run nothing")
    add("--save", action="store_true", help="copy the results so far into the checkout")
    add("--list", action="store_true", help="print the parts and their commands")
    add("--inputs", action="store_true", help="print the files that each check depends on")
    return parser.parse_args()


def clean_commit() -> str:
    if changes := output_of("git", "status", "--porcelain", "--untracked-files=normal"):
        sys.exit(f"release-check: commit or remove these changes first:\n{changes}")
    return output_of("git", "rev-parse", "HEAD")


def read_checkout() -> Checkout:
    paths = output_of("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    return Checkout(paths.split("\0"))


def plan_of(checkout: Checkout) -> dict[str, dict[str, Part]]:
    return {
        suite: {f"{suite}.{number}": part for number, part in enumerate(parts, 1)}
        for suite, parts in suites(checkout).items()
    }


def unlisted_files(checkout: Checkout, parts: dict[str, Part]) -> frozenset[str]:
    """Return the files that nothing is known about.  Every result depends on them."""
    used = (inputs.files for part in parts.values() for inputs in part.checks.values())
    return checkout.files("*").difference(checkout.files(*UNRELATED), *used)


def keys_of(
    name: str, part: Part, checkout: Checkout, unlisted: frozenset[str], fixes: list[Fix]
) -> dict[str, str]:
    definition = f"{part.command} {part.seed} {part.min_tests}"
    suite = name.partition(".")[0]
    return {
        check: checkout.digest(
            inputs.files | unlisted,
            *(definition, check, inputs.text),
            earlier=earlier_hashes(fixes, checkout.hashes, suite, f"{suite}:{check}"),
        )
        for check, inputs in part.checks.items()
    }


def select(plan: dict[str, dict[str, Part]], names: list[str]) -> dict[str, Part]:
    parts = {name: part for suite in plan.values() for name, part in suite.items()}
    selected = {} if names else parts
    for name in names:
        if name not in plan and name not in parts:
            sys.exit(f'release-check: no suite or part "{name}"; the suites are {", ".join(plan)}')
        selected |= plan[name] if name in plan else {name: parts[name]}
    return selected


def work(name: str, job: Job, results: Results) -> None:
    """Run in a session of its own, which cleans up however the main process ends."""
    os.setsid()
    processes.adopt_orphans()
    log, link = results.new_log(name), results.directory / f"{name}.files"
    print(f"{time.strftime('%H:%M')} {name} with SEED={job.seed}: {log}")
    try:
        attempt = running.run(job, log, link)
        if attempt.verdict == NOT_RUN:
            # Without a result, the next run tries again.
            reason = log.read_text(errors="replace").strip().rpartition("\n")[2]
            print(f"      {NOT_RUN} ({reason})")
            return
        results.record(name, attempt)
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"release-check: {error}")
    files = "" if attempt.verdict == PASSED else f"; its files are in {link}"
    tests = ", ".join(f"{count} {outcome}" for outcome, count in attempt.tests.items())
    print(f"      {attempt.verdict} after {attempt.seconds / 60:.1f} min ({tests}){files}")


def run_in_worker(name: str, job: Job, results: Results) -> None:
    context = multiprocessing.get_context("fork")
    worker = context.Process(target=work, args=(name, job, results))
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
    with (results.directory / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print("Waiting for another run to end")
            fcntl.flock(lock, fcntl.LOCK_EX)
        for name, part in parts.items():
            if keys := results.due(name, retry=retry):
                seed = part.seed or results.failing_seed(name) or random.randint(1, MAX_SEED)
                run_in_worker(name, Job(part, keys, commit, seed), results)


def report(plan: dict[str, dict[str, Part]], commit: str, results: Results) -> bool:
    """Print the table, and return whether every suite has passed."""
    names = {suite: list(parts) for suite, parts in plan.items()}
    print(f"\nCommit {commit[:12]}\n\n{results.table(names)}\n")
    if others := sorted(results.commits() - {commit}):
        print(f"Some results are from {' '.join(other[:12] for other in others)}.")
    if failed := [name for name in results.keys if results.failures(name)]:
        seeds = ", ".join(f"{name} (SEED={results.failing_seed(name)})" for name in failed)
        print(f"Did not pass: {seeds}. The logs are in {results.directory}.")
        print('To repeat these parts, run "make release-check RETRY=1".')
    n_passed = sum(results.summary(parts) == PASSED for parts in names.values())
    print(f"{n_passed} of {len(plan)} suites passed.")
    return n_passed == len(plan)


def describe(parts: dict[str, Part], *, with_inputs: bool) -> None:
    for name, part in parts.items():
        if with_inputs:
            for check, inputs in part.checks.items():
                print(name, check, " ".join(sorted(inputs.files)), sep="\t")
        elif part.checks:
            print(name, part.command_for(part.checks), sep="\t")


def main() -> int:
    options = parse_arguments()
    processes.exit_on_interrupt()
    only_describes = options.list or options.inputs
    commit = "" if only_describes else clean_commit()
    checkout = read_checkout()
    plan = plan_of(checkout)
    parts, selected = select(plan, []), select(plan, options.names)
    if only_describes:
        describe(selected, with_inputs=options.inputs)
        return 0
    if unlisted := unlisted_files(checkout, parts):
        print(f"Every result depends on these unlisted files: {' '.join(sorted(unlisted))}")
    fixes = read_fixes()
    checks = (f"{n.partition('.')[0]}:{check}" for n in parts for check in parts[n].checks)
    check_patterns(fixes, {*plan, *checks})
    for fix in fixes:
        print(f"The fix {fix.commit} repeats only {' '.join(fix.affected)}")
    keys = {name: keys_of(name, part, checkout, unlisted, fixes) for name, part in parts.items()}
    results = Results(Path(os.environ["STORE_CACHE"], "release-check"), keys)
    if options.save:
        results.save()
        print(f"Commit {SAVED} to resume on another machine.")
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
