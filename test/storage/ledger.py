"""What the clients have written, and whether an answer agrees with it.

Each item has one writer, which numbers its values.  A value follows from the item and the number,
so any other value is corrupt.
"""

import hashlib
import threading
from dataclasses import dataclass, field

N_ITEMS = 300
NAMES = [f"item-{number:03}" for number in range(N_ITEMS)]


def value_of(name: str, number: int) -> str:
    """Every tenth item is incompressible enough for TOAST."""
    length = 5000 if name.endswith("0") else 150
    return f"{number}:" + hashlib.shake_128(f"{name} {number}".encode()).hexdigest(length)


def number_of(name: str, value: str) -> int | None:
    prefix = value.partition(":")[0]
    return int(prefix) if prefix.isdecimal() and value == value_of(name, int(prefix)) else None


@dataclass
class Ledger:
    """The writes of one API.  A write with an unknown outcome may take effect at any time."""

    acknowledged: list[tuple[int, str, int]] = field(default_factory=list)  # revision, name, number
    latest: dict[str, int] = field(default_factory=dict)
    unknown: set[tuple[str, int]] = field(default_factory=set)
    lock: threading.Lock = field(default_factory=threading.Lock)

    def begin(self, name: str, number: int) -> None:
        self.unknown.add((name, number))

    def acknowledge(self, name: str, number: int, revision: int) -> None:
        with self.lock:
            self.acknowledged.append((revision, name, number))
            self.latest[name] = number
            self.unknown.discard((name, number))

    def now(self) -> dict[str, int]:
        with self.lock:
            return dict(self.latest)

    def at(self, revision: int) -> dict[str, int]:
        return {name: number for at, name, number in self.acknowledged if at <= revision}

    def check_state(self, found: list[tuple[str, str]], wanted: dict[str, int]) -> str | None:
        """Say what is wrong with items that were read after these numbers were acknowledged."""
        if sorted(name for name, _ in found) != sorted(wanted):
            return f"{len(found)} items instead of {len(wanted)}, or other ones"
        for name, value in found:
            number = number_of(name, value)
            if number is None:
                return f"{name} has a value that was never written"
            if number < wanted[name] and (name, number) not in self.unknown:
                return f"{name} has number {number} instead of {wanted[name]}"
        return None

    def check_events(
        self, events: list[tuple[int, str, str | None]], after: int, upto: int
    ) -> str | None:
        """Say what is wrong with the events of a span of revisions.  A value may be unknown."""
        events = [event for event in events if event[0] <= upto]
        seen = {revision: (name, value) for revision, name, value in events}
        if [event[0] for event in events] != sorted(seen):
            return "events are repeated or out of order"
        for revision, name, number in self.acknowledged:
            if not after < revision <= upto:
                continue
            if seen.get(revision) not in ((name, None), (name, value_of(name, number))):
                return f"the event of {name} at {revision} is missing or wrong"
        return None
