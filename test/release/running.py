"""Runs one part of a suite in a fresh clone, and leaves no process behind."""

import os
import re
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timezone
from pathlib import Path

import processes
from counting import Counts, count_totals
from inputs import Inputs

PASSED = "passed"
NOT_RUN = "not run"
CANNOT_RUN = 77  # the exit status of cannot_run in scripts/prerequisites.sh
WHOLE = "whole"  # the name of a part's only check
GRACE_SECONDS = 15
SCRATCH_PREFIX = "release-"

# Suites inherit only what they need to find and download tools.  Other variables, such as
# PROVE_TESTS, BASELINE or MAKEFLAGS, could make them test less.
INHERITED = re.compile(
    r"PATH|HOME|USER|LOGNAME|STORE_CACHE|KUBERNETES_URL|MIRROR|GOPROXY|GOSUMDB|NODE_EXTRA_CA_CERTS"
    r"|(PIP|CONDA|MAMBA|SSL_CERT)_\w+|\w+_CA_BUNDLE|(?i:(https?|no)_proxy)"
)


@dataclass(frozen=True)
class Part:
    """A shell command.  An interrupted part starts over, so it should end within 45 minutes.

    Each of its checks, such as a mutant or a TAP file, has a result of its own.  In the command,
    "%s" stands for the names of those that need to run.  If the command fails, they all do,
    except for those that passed_checks finds in the log.
    """

    command: str
    count: Callable[[str], Counts] = count_totals
    checks: dict[str, Inputs] = field(default_factory=lambda: {WHOLE: Inputs()})
    passed_checks: Callable[[str], list[str]] | None = None
    seed: int | None = None  # by default a fresh one
    min_tests: int = 1  # for each check
    limit_minutes: float = 120

    def command_for(self, checks: Iterable[str]) -> str:
        return self.command.replace("%s", " ".join(checks))


@dataclass(frozen=True)
class Job:
    part: Part
    keys: dict[str, str]  # of the checks to run, by name
    commit: str
    seed: int


@dataclass(frozen=True)
class Attempt:
    verdict: str
    seed: int
    commit: str
    started: str
    seconds: int
    tests: dict[str, int]
    passed: list[str]  # keys of checks
    failed: list[str]


def environment() -> dict[str, str]:
    inherited = {name: value for name, value in os.environ.items() if INHERITED.fullmatch(name)}
    return inherited | {"LANG": "C.UTF-8"}


def output_of(*command: str | Path) -> str:
    done = subprocess.run(command, env=environment(), stdout=subprocess.PIPE, text=True, check=True)
    return done.stdout.strip()


def judge(job: Job, status: int | None, counts: Counts) -> str:
    if status is None:
        return "TIMED OUT"
    if status == CANNOT_RUN and not counts.failed:
        return NOT_RUN
    if status != 0 or counts.failed:
        return "FAILED"
    if counts.skipped:
        return "SKIPPED TESTS"
    if counts.passed < job.part.min_tests * len(job.keys):
        return "TOO FEW TESTS"
    return PASSED


def wait_for(process: "subprocess.Popen[bytes]", seconds: float) -> None:
    """Collect adopted processes meanwhile: to PostgreSQL, a zombie is a running server."""

    def expire(_number: int, _frame: object) -> None:
        raise TimeoutError

    signal.signal(signal.SIGALRM, expire)
    with suppress(TimeoutError, ChildProcessError):
        try:
            signal.setitimer(signal.ITIMER_REAL, seconds)
            while process.returncode is None:
                pid, status = os.wait()
                if pid == process.pid:
                    process.returncode = os.waitstatus_to_exitcode(status)
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)


def stop(process: "subprocess.Popen[bytes]") -> None:
    """Let the command clean up, and then end its process group."""
    for number in (signal.SIGTERM, signal.SIGKILL):
        with suppress(ProcessLookupError):
            os.killpg(process.pid, number)
        wait_for(process, GRACE_SECONDS)


def execute(job: Job, scratch: Path, log: Path) -> int | None:
    """Return the exit status, or None after the time limit."""
    with log.open("wb") as output:
        process = subprocess.Popen(
            ["bash", "-c", job.part.command_for(job.keys)],
            cwd=scratch / "src",
            env=environment() | {"TMPDIR": str(scratch / "tmp"), "SEED": str(job.seed)},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    try:
        wait_for(process, job.part.limit_minutes * 60)
        return process.returncode
    finally:
        processes.ignore_interrupts()
        if process.returncode is None:
            stop(process)


def create_scratch(link: Path, commit: str) -> Path:
    """In a clone, the part sees neither ignored files nor later edits, and changes nothing."""
    scratch = Path(tempfile.mkdtemp(prefix=SCRATCH_PREFIX))
    link.symlink_to(scratch)
    # If we are root, the servers run as another user.
    scratch.chmod(0o755)
    (scratch / "tmp").mkdir()
    (scratch / "tmp").chmod(0o1777)
    output_of("git", "clone", "-q", "--no-hardlinks", "--no-checkout", ".", scratch / "src")
    output_of("git", "-C", scratch / "src", "checkout", "-q", "--detach", commit)
    return scratch


def remove_scratch(link: Path) -> None:
    if link.is_symlink() and link.readlink().name.startswith(SCRATCH_PREFIX):
        subprocess.run(["rm", "-rf", "--one-file-system", link.readlink()], check=False)
    link.unlink(missing_ok=True)


def run(job: Job, log: Path, link: Path) -> Attempt:
    """If the part fails, link leads to its files until it runs again."""
    started, clock = datetime.now(timezone.utc), time.monotonic()
    remove_scratch(link)
    try:
        status = execute(job, create_scratch(link, job.commit), log)
    finally:
        processes.end_descendants()
    output = log.read_text(errors="replace")
    counts = job.part.count(output)
    verdict = judge(job, status, counts)
    passed: set[str] = set()
    if verdict == PASSED:
        remove_scratch(link)
        passed = set(job.keys)
    elif verdict == NOT_RUN:
        remove_scratch(link)
    elif job.part.passed_checks and status is not None:
        # Not after the time limit: a test that we have killed seems to have caught its mutant.
        passed = set(job.part.passed_checks(output))
    return Attempt(
        verdict,
        job.seed,
        job.commit,
        started.isoformat(timespec="milliseconds"),
        seconds=round(time.monotonic() - clock),
        tests=counts._asdict(),
        passed=[key for check, key in job.keys.items() if check in passed],
        failed=[key for check, key in job.keys.items() if check not in passed],
    )
