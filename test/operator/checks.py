"""The rules, as pure functions of what was observed.  test_checks.py shows each one failing."""

import itertools
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

# How long two clusters may both serve after they can reach each other.
NOTICE_SECONDS = 15.0
VOTER_STATES = ("leader", "follower", "candidate")


class Violation(Exception):
    def __init__(self, rule: str, detail: str) -> None:
        super().__init__(f"{rule}: {detail}")
        self.rule = rule


@dataclass(frozen=True)
class Ack:
    """An acknowledged write."""

    name: str
    revision: int
    cluster: str | None  # None if the node changed clusters during the write
    sent: float
    period: int  # of the network; see Network.period
    side: int  # of the partition


@dataclass(frozen=True)
class Seat:
    """A row of store.members."""

    host: str
    node_id: int
    votes: bool


@dataclass(frozen=True)
class Look:
    """What one node says of itself."""

    name: str
    cluster: str | None
    node_id: int | None
    state: str
    term: int | None
    health: str
    message: str
    seats: Mapping[str, Seat]
    declared: Mapping[str, str]  # the hosts of store.initial_cluster


Scene = Mapping[str, Look]  # all nodes that respond, by host
History = Mapping[str, str]  # the history's row for each write


def check_one_cluster(acks: Iterable[Ack]) -> None:
    """Of two clusters in contact, one must stop acknowledging writes."""
    contacts: dict[tuple[int, int], dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    for ack in acks:
        if ack.cluster is not None:
            contacts[ack.period, ack.side][ack.cluster].append(ack.sent)
    for clusters in contacts.values():
        for (one, these), (other, those) in itertools.combinations(clusters.items(), 2):
            overlap = min(max(these), max(those)) - max(min(these), min(those))
            if overlap > NOTICE_SECONDS:
                raise Violation("split", f"{one} and {other} both served for {overlap:.0f} s")


def leader_of(scene: Scene, cluster: str | None) -> Look | None:
    leaders = [look for look in scene.values() if (look.cluster, look.state) == (cluster, "leader")]
    return max(leaders, key=lambda look: look.term or 0, default=None)


def voter_defects(scene: Scene, view: Look, name: str) -> set[str]:
    """Say why a member is not a running voter of the cluster that the view belongs to."""
    seat = view.seats.get(name)
    if seat is None or not seat.votes:
        return {f"{name} is not listed as a voter"}
    look = scene.get(seat.host)
    if look is None:
        return {f"{name} does not respond at {seat.host}"}
    if look.cluster != view.cluster:
        return {f"{name} belongs to cluster {look.cluster}, not {view.cluster}"}
    if look.node_id != seat.node_id or look.state not in (*VOTER_STATES, "learner"):
        return {f"{name} is {look.state}, with ID {look.node_id} for {seat.node_id}"}
    return set()


def list_defects(scene: Scene, view: Look) -> set[str]:
    """Name the running members that declare another address for a member, or none."""
    hosts = {name: seat.host for name, seat in view.seats.items()}
    looks = (look for look in map(scene.get, hosts.values()) if look)
    return {
        f"{look.name} has a stale member list"
        for look in looks
        if look.cluster == view.cluster and not hosts.items() <= look.declared.items()
    }


def cluster_defects(scene: Scene, view: Look) -> set[str]:
    """Compare a cluster with what its members declare it to be."""
    looks = (scene.get(seat.host) for seat in view.seats.values())
    names = {*view.seats, *(name for look in looks if look for name in look.declared)}
    return list_defects(scene, view).union(*(voter_defects(scene, view, name) for name in names))


def init_defects(scene: Scene, leader: Look, host: str) -> set[str]:
    if host not in scene:
        return {"the server does not respond"}
    return admission_defects(scene, leader, scene[host].name, host)


def admission_defects(scene: Scene, leader: Look, name: str, host: str) -> set[str]:
    """The host is empty if the command named none."""
    if host and name in leader.seats and leader.seats[name].host != host:
        return {f"{name} is at {leader.seats[name].host}"}
    return voter_defects(scene, leader, name)


def removal_defects(scene: Scene, leader: Look, name: str) -> set[str]:
    looks = (scene.get(seat.host) for seat in leader.seats.values())
    defects = {f"{look.name} declares {name}" for look in looks if look and name in look.declared}
    return defects | ({f"{name} is still a member"} if name in leader.seats else set())


def switchover_defects(before: Look | None, leader: Look, wanted: str | None) -> set[str]:
    """A transfer takes one term.  After more, an election may have undone it."""
    if before is None or (leader.term or 0) > (before.term or 0) + 1:
        return set()
    is_right = leader.name == wanted if wanted else leader.name != before.name
    return set() if is_right else {f"{leader.name} is the leader"}


def founding_defects(scene: Scene, leader: Look, members: Iterable[str]) -> set[str]:
    """After a recovery or a restore, each intended member that responds must be a voter."""
    names = set(members) & {look.name for look in scene.values()}
    return {defect for name in names for defect in voter_defects(scene, leader, name)}


def health_defects(scene: Scene) -> set[str]:
    """Say why "storectl status" must not exit with 0, whichever leader it asks."""
    each = [cluster_defects(scene, look) for look in scene.values() if look.state == "leader"]
    return min(each, key=len, default={"no node is a leader"})


def check_ok_is_true(before: Scene, after: Scene) -> None:
    """Only a defect that lasted throughout the command refutes it."""
    if lasting := health_defects(before) & health_defects(after):
        raise Violation("false success", f"status exits with 0, but {', '.join(sorted(lasting))}")
