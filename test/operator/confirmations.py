"""Decides which losses a confirmation has announced."""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass

from checks import Ack

SOURCE = re.compile(r'The writes that "--from (\w+)" loses are discarded')
CHOICE = re.compile(r"^--from (\w+) (loses .*(?:\n .*)*)", re.MULTILINE)
INCOMPLETE = re.compile(r"and \d+ more|may have more")
UNSEEN = re.compile(r"Writes known only to .* are lost")
LOSS = re.compile(r"\b(lost|loses)\b")


@dataclass(frozen=True)
class Holder:
    """A node that the operator can reach when the confirmation is shown."""

    cluster: str | None
    writes: Collection[str]


Excuse = Callable[[Ack], bool]


def of_recovery(text: str, holders: Mapping[str, Holder], old: Collection[str | None]) -> Excuse:
    """A write that a reachable member has must be listed, unless the list says it is partial."""
    source = SOURCE.search(text)
    if source is None or source[1] not in holders:
        return lambda _: False
    kept = holders[source[1]].writes
    listed = dict(CHOICE.findall(text)).get(source[1], "")

    def covers(ack: Ack) -> bool:
        if ack.name in kept or ack.cluster not in old:
            return False
        if ack.name in listed or INCOMPLETE.search(listed):
            return True
        is_seen = any(ack.name in holder.writes for holder in holders.values())
        return not is_seen and UNSEEN.search(text) is not None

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
