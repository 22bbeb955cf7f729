"""Bounded polling."""

import time
from collections.abc import Callable

from checks import Violation

# Generous, because it only ends a wait that is going to fail.
PATIENCE_SECONDS = 60.0


def holds_within(seconds: float, condition: Callable[[], object]) -> bool:
    start = time.monotonic()
    while not condition():
        elapsed = time.monotonic() - start
        if elapsed > seconds:
            return False
        time.sleep(min(0.5, 0.05 + elapsed / 4))
    return True


def wait_until(expectation: str, condition: Callable[[], object]) -> None:
    if not holds_within(PATIENCE_SECONDS, condition):
        raise Violation("progress", f"expected within {PATIENCE_SECONDS:.0f} s: {expectation}")
