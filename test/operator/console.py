"""Runs storectl at a terminal, as an operator who reads each confirmation and accepts it."""

import os
import pty
import select
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from checks import Violation

PROMPT = b"[y/N] "
TIME_LIMIT_SECONDS = 150


@dataclass(frozen=True)
class Result:
    code: int
    output: str  # standard output and standard error

    @property
    def was_killed(self) -> bool:
        return self.code == -signal.SIGKILL


def storectl(
    words: Sequence[str],
    directory: Path,
    environment: Mapping[str, str],
    on_confirmation: Callable[[str], None],
) -> Result:
    """on_confirmation gets the output since the previous prompt, before the answer is given."""
    keyboard, terminal = pty.openpty()
    output, answered = b"", 0
    deadline = time.monotonic() + TIME_LIMIT_SECONDS
    process = subprocess.Popen(
        ["storectl", *words],
        cwd=directory,
        env=environment,
        stdin=terminal,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,
    )
    assert process.stdout is not None
    try:
        while select.select([process.stdout], [], [], max(0, deadline - time.monotonic()))[0]:
            chunk = os.read(process.stdout.fileno(), 65536)
            if not chunk:
                return Result(process.wait(), output.decode(errors="replace"))
            output += chunk
            if output.endswith(PROMPT):
                on_confirmation(output[answered:].decode(errors="replace"))
                output += b"y\n"
                answered = len(output)
                os.write(keyboard, b"y\n")
        raise Violation("progress", f"storectl {' '.join(words)} hangs after: {output.decode()}")
    finally:
        process.kill()
        process.wait()
        process.stdout.close()
        os.close(keyboard)
        os.close(terminal)
