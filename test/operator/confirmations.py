"""Decides which losses a confirmation has announced."""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass

from checks import Ack

SOURCE = re.compile(r'(?:[Rr]ecover\w*|cluster|[Cc]ontinu\w+)[^."\n]* (?:from|on|with) "(\w+)"')
LOSS = re.compile(r"\b(lost|loses?|losing)\b")
NO_LOSS = re.compile(r"\b[Nn]o acknowledged writes?\b|\bloses (nothing|no)\b")
UNREACHABLE = re.compile(r"unreachable|not (respond|answer|reachable|be reached)")


@dataclass(frozen=True)
class Holder:
    """A node that the operator can reach when the confirmation is shown."""

    cluster: str | None
    writes: Collection[str]


Excuse = Callable[[Ack], bool]


def of_recovery(text: str, holders: Mapping[str, Holder], old: Collection[str | None]) -> Excuse:
    """The source's writes always stay.  The others of old clusters may go if the text says so."""
    sources = SOURCE.findall(text)
    if not sources or sources[-1] not in holders:
        return lambda _: False
    kept = holders[sources[-1]].writes
    admits_loss = bool(LOSS.search(text)) and not NO_LOSS.search(text)
    admits_unseen = bool(UNREACHABLE.search(text))

    def covers(ack: Ack) -> bool:
        if ack.name in kept or ack.cluster not in old:
            return False
        is_seen = any(ack.name in holder.writes for holder in holders.values())
        return admits_loss or (admits_unseen and not is_seen)

    return covers


def of_rebuild(text: str, member: Holder, others: Holder) -> Excuse:
    """Discarding a member covers what it wrote as another cluster, but takes no side in a fork."""
    if "discard" not in text:
        return lambda _: False
    if LOSS.search(text):
        return lambda ack: ack.name in member.writes and ack.name not in others.writes
    return lambda ack: ack.cluster == member.cluster != others.cluster


def rebuilt_member(words: Sequence[str]) -> str | None:
    match words:
        case ["member", "replace", member, *_]:
            return member.partition("=")[0]
    return None
