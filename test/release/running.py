"""Runs one part of a suite in a fresh clone, and leaves no process behind."""

import hashlib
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
GRACE_SECONDS = 15
SCRATCH_PREFIX = "release-"

# Suites inherit only what they need to find and download tools.  Other variables, such as
# PROVE_TESTS, BASELINE or MAKEFLAGS, could make them test less.
INHERITED = re.compile(
    r"PATH|HOME|USER|LOGNAME|STORE_CACHE|KUBERNETES_URL|MIRROR|GOPROXY|GOSUMDB"
    r"|(PIP|CONDA|MAMBA|SSL_CERT)_\w+|\w+_CA_BUNDLE|(?i:(https?|no)_proxy)"
)


@dataclass(frozen=True)
class Part:
    """A shell command.  An interrupted part starts over, so it should end within 45 minutes."""

    command: str
    count: Callable[[str], Counts] = count_totals
    min_tests: int = 1
    limit_minutes: float = 120

    def digest(self) -> str:
        return hashlib.sha256(self.command.encode()).hexdigest()[:8]


@dataclass(frozen=True)
class Attempt:
    verdict: str
    counts: Counts
    seconds: float
    commit: str
    command_digest: str


def environment() -> dict[str, str]:
    inherited = {name: value for name, value in os.environ.items() if INHERITED.fullmatch(name)}
    return inherited | {"LANG": "C.UTF-8"}


def output_of(*command: str | Path) -> str:
    done = subprocess.run(command, env=environment(), stdout=subprocess.PIPE, text=True, check=True)
    return done.stdout.strip()


def judge(part: Part, status: int | None, counts: Counts) -> str:
    if status is None:
        return "TIMED OUT"
    if status != 0 or counts.failed:
        return "FAILED"
    if counts.skipped:
        return "SKIPPED TESTS"
    if counts.passed < part.min_tests:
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


def execute(part: Part, scratch: Path, log: Path) -> int | None:
    """Return the exit status, or None after the time limit."""
    with log.open("wb") as output:
        process = subprocess.Popen(
            ["bash", "-c", part.command],
            cwd=scratch / "src",
            env=environment() | {"TMPDIR": str(scratch / "tmp")},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    try:
        wait_for(process, part.limit_minutes * 60)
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


def run(part: Part, commit: str, log: Path, link: Path) -> Attempt:
    """Unless the part passes, link leads to its files until it runs again."""
    started = time.monotonic()
    remove_scratch(link)
    try:
        status = execute(part, create_scratch(link, commit), log)
    finally:
        processes.end_descendants()
    counts = part.count(log.read_text(errors="replace"))
    verdict = judge(part, status, counts)
    if verdict == PASSED:
        remove_scratch(link)
    return Attempt(verdict, counts, round(time.monotonic() - started), commit, part.digest())
