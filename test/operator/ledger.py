"""Accounts for every acknowledged write: it is present with its history, or its loss is excused."""

from collections.abc import Callable, Iterable, Mapping, Sequence

from checks import Ack, History, Violation


def some(names: Sequence[str]) -> str:
    return f"{len(names)} writes, such as {', '.join(names[:4])}"


class Ledger:
    def __init__(self, acks: list[Ack]) -> None:
        self.acks = acks  # grows while we read it
        self.excuses: list[Callable[[Ack], bool]] = []
        self.written_off: set[str] = set()
        self.without_history: set[str] = set()
        self.history: dict[str, str] = {}

    def owed(self) -> list[Ack]:
        return [ack for ack in self.acks[:] if ack.name not in self.written_off]

    def excuse(self, covers: Callable[[Ack], bool]) -> None:
        """Permit the loss of some writes, until close() is called."""
        self.excuses.append(covers)

    def is_excused(self, ack: Ack) -> bool:
        return any(covers(ack) for covers in self.excuses)

    def check_contents(self, place: str, owed: Iterable[Ack], contents: Mapping[str, int]) -> None:
        absent = [ack for ack in owed if contents.get(ack.name) != ack.revision]
        if lost := [ack.name for ack in absent if not self.is_excused(ack)]:
            raise Violation("lost write", f"{place} lacks {some(lost)}")

    def check_history(self, place: str, contents: Iterable[str], history: History) -> None:
        """Every member must return the same row for a write as any member did before."""
        names = [name for name in contents if name not in self.without_history]
        if lacking := [name for name in names if name not in history]:
            raise Violation("lost history", f"{place} has no history of {some(lacking)}")
        if changed := [n for n in names if self.history.setdefault(n, history[n]) != history[n]]:
            raise Violation("lost history", f"{place} has another history of {some(changed)}")

    def close(self, owed: Iterable[Ack], contents: Mapping[str, int]) -> None:
        """Write off the excused losses.  The writes that survived must survive from now on."""
        self.written_off |= {ack.name for ack in owed if ack.name not in contents}
        self.excuses.clear()
