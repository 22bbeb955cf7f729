"""Runs one suite in a fresh clone, and leaves no process behind."""

import os
import re
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import processes
from counting import Counts, count_totals

PASSED = "passed"
NOT_RUN = "not run"
CANNOT_RUN = 77  # the exit status of cannot_run in scripts/prerequisites.sh
GRACE_SECONDS = 15

# Suites inherit only what they need to find and download tools.  Other variables, such as
# PROVE_TESTS, BASELINE or MAKEFLAGS, could make them test less.
INHERITED = re.compile(
    r"PATH|HOME|USER|LOGNAME|STORE_CACHE|KUBERNETES_URL|MIRROR|GOPROXY|GOSUMDB|NODE_EXTRA_CA_CERTS"
    r"|(PG_CONFIG|PIP|CONDA|MAMBA|SSL_CERT)_\w+|\w+_CA_BUNDLE|(?i:(https?|no)_proxy)"
)


@dataclass(frozen=True)
class Suite:
    command: str  # for bash
    count: Callable[[str], Counts] = count_totals
    min_tests: int = 1
    limit_minutes: float = 300


@dataclass(frozen=True)
class Result:
    verdict: str
    counts: Counts
    minutes: float
    seed: str
    remark: str


def environment() -> dict[str, str]:
    inherited = {name: value for name, value in os.environ.items() if INHERITED.fullmatch(name)}
    return inherited | {"LANG": "C.UTF-8"}


def output_of(*command: str | Path) -> str:
    done = subprocess.run(command, env=environment(), stdout=subprocess.PIPE, text=True, check=True)
    return done.stdout.strip()


def judge(suite: Suite, status: int | None, counts: Counts) -> str:
    if status is None:
        return "TIMED OUT"
    if status == CANNOT_RUN and not counts.failed:
        return NOT_RUN
    if status != 0 or counts.failed:
        return "FAILED"
    if counts.skipped:
        return "SKIPPED TESTS"
    if counts.passed < suite.min_tests:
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


def execute(suite: Suite, seed: str, scratch: Path, log: Path) -> int | None:
    """Return the exit status, or None after the time limit."""
    with log.open("wb") as output:
        process = subprocess.Popen(
            ["bash", "-c", suite.command],
            cwd=scratch / "src",
            env=environment() | {"TMPDIR": str(scratch / "tmp"), "SEED": seed},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    try:
        wait_for(process, suite.limit_minutes * 60)
        return process.returncode
    finally:
        processes.ignore_interrupts()
        if process.returncode is None:
            stop(process)


def prepare(scratch: Path, commit: str) -> None:
    """In a clone, the suite sees neither ignored files nor later edits, and changes nothing."""
    # If we are root, the servers run as another user.
    scratch.chmod(0o755)
    (scratch / "tmp").mkdir()
    (scratch / "tmp").chmod(0o1777)
    output_of("git", "clone", "-q", "--no-hardlinks", "--no-checkout", ".", scratch / "src")
    output_of("git", "-C", scratch / "src", "checkout", "-q", "--detach", commit)


def remove(scratch: Path) -> None:
    subprocess.run(["rm", "-rf", "--one-file-system", scratch], check=False)


def run(suite: Suite, commit: str, seed: str, log: Path) -> Result:
    """Only a suite that fails leaves its files."""
    started, scratch = time.monotonic(), Path(tempfile.mkdtemp(prefix="release-"))
    try:
        try:
            prepare(scratch, commit)
            status = execute(suite, seed, scratch, log)
        finally:
            processes.end_descendants()
    except BaseException:
        remove(scratch)
        raise
    output = log.read_text(errors="replace")
    counts = suite.count(output)
    verdict = judge(suite, status, counts)
    remark = ""
    if verdict == NOT_RUN:
        remark = ": " + output.strip().rpartition("\n")[2]
    if verdict in (PASSED, NOT_RUN):
        remove(scratch)
    else:
        remark = f"; its files are in {scratch}"
    return Result(verdict, counts, (time.monotonic() - started) / 60, seed, remark)
