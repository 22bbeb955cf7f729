"""Finds and ends the descendants of this process, including servers that have daemonized."""

import ctypes
import os
import signal
import time
from contextlib import suppress
from pathlib import Path

PR_SET_PDEATHSIG = 1
PR_SET_CHILD_SUBREAPER = 36
SHUTDOWN_SECONDS = 10


def adopt_orphans() -> None:
    """Become the parent of daemons, and get SIGTERM if our own parent dies."""
    libc = ctypes.CDLL(None, use_errno=True)
    for option, value in ((PR_SET_CHILD_SUBREAPER, 1), (PR_SET_PDEATHSIG, signal.SIGTERM)):
        if libc.prctl(option, ctypes.c_ulong(value), 0, 0, 0) != 0:
            raise OSError(ctypes.get_errno(), "prctl failed")


def ignore_interrupts() -> None:
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)


def exit_on_interrupt() -> None:
    """Only the first signal counts, because a second one would abort the cleanup."""

    def handle(number: int, _frame: object) -> None:
        ignore_interrupts()
        raise SystemExit(128 + number)

    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, handle)


def children(pid: int) -> list[int]:
    found = []
    for path in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):
            if int(path.read_bytes().rpartition(b")")[2].split()[1]) == pid:
                found.append(int(path.parent.name))
    return found


def is_running_child(pid: int) -> bool:
    """Also collect the child if it has exited: to PostgreSQL, a zombie is a running server."""
    try:
        return os.waitpid(pid, os.WNOHANG)[0] == 0
    except ChildProcessError:
        return False


def send(pid: int, number: signal.Signals) -> None:
    with suppress(ProcessLookupError):
        os.kill(pid, number)


def end_descendants() -> None:
    """SIGQUIT comes first, because it lets a server release its System V shared memory."""
    deadline = time.monotonic() + SHUTDOWN_SECONDS
    while running := [pid for pid in children(os.getpid()) if is_running_child(pid)]:
        for pid in running:
            send(pid, signal.SIGQUIT if time.monotonic() < deadline else signal.SIGKILL)
            send(pid, signal.SIGCONT)
        time.sleep(0.05)
