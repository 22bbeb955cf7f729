# See test/README.md.
"""Run seeded sequences of storectl commands and machine events.

Prints a TAP line for each sequence.  The programs under test are those on the PATH.
"""

import multiprocessing
import os
import resource
import shutil
import sys
import tempfile
import time
import traceback
from argparse import ArgumentParser, Namespace
from contextlib import redirect_stdout
from multiprocessing.connection import wait
from multiprocessing.process import BaseProcess
from pathlib import Path

import processes
import sequence
from checks import Violation
from installation import Installation

BYTES_PER_JOB = 500 * 2**20
TRANSCRIPT = "transcript"


def parse_arguments() -> Namespace:
    parser = ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--preload", type=Path, required=True, help="the library built from preload.c")
    add("--artifacts", type=Path, required=True, help="where to keep failed sequences")
    add("--seed", type=int, default=1, help="the first seed")
    add("--seeds", type=int, default=1, help="the number of sequences")
    add("--jobs", type=int, default=1, help="sequences at a time")
    add("--length", type=int, default=3, help="episodes after the deployment")
    add("--episodes", nargs="+", choices=sequence.EPISODES, help="instead of the seed's choice")
    add("--language", help="of the servers' and programs' messages, such as de_DE")
    return parser.parse_args()


def keep(directory: Path, target: Path) -> None:
    """Keep the logs and the configuration, without the much larger data files."""
    shutil.rmtree(target, ignore_errors=True)
    unwanted = shutil.ignore_patterns("base", "global", "pg_*", ".s.PGSQL.*", "image-*")
    shutil.copytree(directory, target, ignore=unwanted)


def run_seed(seed: int, options: Namespace, programs: Installation) -> None:
    """Run in a process of its own, which owns the sequence's servers."""
    directory = programs.directory / str(seed)
    directory.mkdir()
    names = options.episodes or sequence.plan(seed, options.length)
    title, start, failure = f"seed {seed}: {' '.join(names)}", time.monotonic(), None
    with (directory / TRANSCRIPT).open("w") as transcript, redirect_stdout(transcript):
        print(title)
        try:
            sequence.run(seed, names, directory, programs)
        except Violation as violation:
            failure = f"VIOLATION {violation}"
        except (Exception, SystemExit):  # the transcript of an interrupted run is useful too
            failure = traceback.format_exc()
        print(failure or "passed")
    usages = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    cpu = sum(usage.ru_utime + usage.ru_stime for usage in usages)
    report = f"ok - {title} ({time.monotonic() - start:.0f} s, {cpu:.0f} s of CPU time)"
    if failure or os.environ.get("KEEP"):
        keep(directory, options.artifacts / str(seed))
    if failure:
        lines = [*failure.splitlines(), f"see {options.artifacts / str(seed) / TRANSCRIPT}"]
        report = "\n# ".join([f"not {report}", *lines])
    print(report, flush=True)
    shutil.rmtree(directory)
    sys.exit(1 if failure else 0)


def run_all(options: Namespace, programs: Installation) -> int:
    """Return the number of sequences that failed."""
    seeds = list(range(options.seed, options.seed + options.seeds))
    running: dict[int, BaseProcess] = {}
    failed = 0
    try:
        while seeds or running:
            if seeds and len(running) < options.jobs:
                process = multiprocessing.get_context("fork").Process(
                    target=run_seed, args=(seeds.pop(0), options, programs)
                )
                process.start()
                running[process.sentinel] = process
                continue
            for sentinel in running.keys() & wait(list(running)):
                finished = running.pop(sentinel)
                finished.join()
                failed += finished.exitcode != 0
    finally:
        for unfinished in running.values():
            unfinished.terminate()
        for unfinished in running.values():
            unfinished.join()
    return failed


def main() -> int:
    options = parse_arguments()
    options.artifacts = options.artifacts.absolute()
    print(f"# seeds {options.seed} to {options.seed + options.seeds - 1}", flush=True)
    storectl = shutil.which("storectl")
    if storectl is None or os.getuid() == 0:
        sys.exit("this needs an unprivileged user, and storectl's bindir on the PATH")
    processes.exit_on_interrupt()
    memory = Path("/dev/shm")
    fits = memory.is_dir() and shutil.disk_usage(memory).free > options.jobs * BYTES_PER_JOB
    # Not in TMPDIR, which can be too long for the path of a Unix socket.
    with tempfile.TemporaryDirectory(prefix="operator-", dir=memory if fits else "/tmp") as top:
        programs = Installation(Path(top), options.preload.absolute(), options.language)
        programs.create(Path(storectl).parent)
        failed = run_all(options, programs)
    print(f"# {options.seeds - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
