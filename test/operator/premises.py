"""The machines of one sequence, and what its operator intends them to be."""

import itertools
import shutil
import time
from collections.abc import Collection, Iterable
from pathlib import Path

import checks
from checks import Look, Scene
from installation import Installation
from ledger import Ledger
from machine import Machine
from network import WORKSTATION, Network
from observer import Client
from waiting import holds_within, wait_until
from workload import Workload

MACHINES = 7
ELECTION_SECONDS = 5.0
QUIET_SECONDS = 3.0


class Premises:
    def __init__(self, directory: Path, programs: Installation) -> None:
        self.directory = directory
        self.programs = programs
        self.started = time.monotonic()
        self.network = Network(directory, programs.preload)
        self.machines = [Machine(n + 1, directory, self.network, programs) for n in range(MACHINES)]
        self.clients = {machine: Client(machine) for machine in self.machines}
        self.certs = directory / "certs"
        self.workload = Workload(self.machines, self.certs / "admin")
        self.ledger = Ledger(self.workload.acks)
        self.members: dict[str, Machine] = {}
        self.cluster: str | None = None  # the ID at the last audit
        self.delivered: dict[tuple[str, Machine], list[Path]] = {}  # bundles, oldest first
        self.numbers = itertools.count()

    def say(self, text: str) -> None:
        lines = text.rstrip().replace(f"{self.directory}/", "").replace("\n", "\n       | ")
        print(f"{time.monotonic() - self.started:6.1f} {lines}", flush=True)

    def new_path(self, kind: str) -> Path:
        return self.directory / f"{kind}-{next(self.numbers)}"

    def spares(self) -> list[Machine]:
        used = self.members.values()
        return [m for m in self.machines if m not in used and not m.data.exists()]

    def reachable(self, origin: int = WORKSTATION) -> list[Machine]:
        side = self.network.side(origin)
        return [machine for machine in self.machines if self.network.side(machine.number) == side]

    def boot(self, *machines: Machine) -> None:
        for machine in machines:
            self.say(f"booting {machine}")
            machine.boot()

    def crash(self, *machines: Machine) -> None:
        for machine in machines:
            self.say(f"crashing {machine}")
            machine.crash()

    def wipe(self, *machines: Machine) -> None:
        self.crash(*machines)
        for machine in machines:
            self.say(f"wiping {machine}")
            machine.wipe()

    def cut_off(self, *numbers: int) -> None:
        self.say(f"cutting off {numbers}" if numbers else "healing the partition")
        self.network.cut_off(numbers)

    def deliver(self, name: str) -> Path:
        """Copy a member's current certificate directory to its machine."""
        copy = Path(shutil.copytree(self.certs / name, self.new_path(f"bundle-{name}")))
        self.delivered.setdefault((name, self.members[name]), []).append(copy)
        return copy

    def scene(self, machines: Iterable[Machine] | None = None) -> Scene:
        machines = self.machines if machines is None else machines
        looks = {m.host: self.clients[m].look() for m in machines if m.postmaster()}
        return {host: look for host, look in looks.items() if look}

    def settled_scene(self, origin: int = WORKSTATION) -> Scene:
        """Return what is reachable from a machine, after the election if one is under way."""
        scenes: list[Scene] = []

        def has_leader() -> bool:
            scenes.append(self.scene(self.reachable(origin)))
            return any(look.state == "leader" for look in scenes[-1].values())

        holds_within(ELECTION_SECONDS, has_leader)
        return scenes[-1]

    def leader(self, scene: Scene) -> Look | None:
        """Prefer the established cluster, and then the one with the most running members."""
        leaders = [checks.leader_of(scene, look.cluster) for look in scene.values()]
        best = max(leaders, key=lambda look: (look is not None, leaders.count(look)), default=None)
        return checks.leader_of(scene, self.cluster) or best

    def defects(self) -> set[str]:
        """Say how the machines differ from a healthy cluster of the intended members."""
        scene = self.scene(self.members.values())
        leader = self.leader(scene)
        defects = {f"{o.name} is {o.health}" for o in scene.values() if o.health != "OK"}
        if leader is None:
            return defects | {"no member is a leader"}
        intended = {name: machine.host for name, machine in self.members.items()}
        if {name: seat.host for name, seat in leader.seats.items()} != intended:
            defects.add(f"the members are not {intended}")
        return defects | checks.cluster_defects(scene, leader)

    def holdings(self, machines: Iterable[Machine]) -> set[str]:
        """Return the writes that any of these machines has."""
        return {name for m in machines if m.postmaster() for name in self.clients[m].contents()}

    def await_writes(self, machines: Collection[Machine], *, or_fencing: bool = False) -> bool:
        """Wait until each machine has acknowledged another write through each API.

        With or_fencing, return False instead as soon as one of them has detached.
        """
        start = len(self.ledger.acks)
        wanted = {f"{kind}-{machine}" for machine in machines for kind in ("key", "resource")}

        def are_acknowledged() -> bool:
            return wanted <= {ack.name.rpartition("-")[0] for ack in self.ledger.acks[start:]}

        def is_fenced() -> bool:
            return or_fencing and any(self.clients[each].is_detached() for each in machines)

        expected = f"writes are acknowledged: {sorted(wanted)}"
        wait_until(expected, lambda: are_acknowledged() or is_fenced())
        return are_acknowledged()

    def await_one_cluster(self) -> None:
        """Wait, without an operator's help, until only one cluster acknowledges writes."""
        start = time.monotonic()

        def is_alone() -> bool:
            acks, since = self.ledger.acks[:], time.monotonic() - QUIET_SECONDS
            checks.check_one_cluster(acks)
            return since > start and len({ack.cluster for ack in acks if ack.sent > since}) == 1

        wait_until("exactly one cluster serves", is_alone)

    def excuse_destroyed(self, surviving: set[str]) -> None:
        """An event has just destroyed every copy of all other writes."""
        now = time.monotonic()
        self.ledger.excuse(lambda ack: ack.sent < now and ack.name not in surviving)
