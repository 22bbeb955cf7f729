"""Episodes in which a majority survives, so that no write may be lost.

An episode begins with a healthy cluster.  Runbook.repair() follows it.
"""

from random import Random

from checks import Violation
from machine import Machine
from network import ETCD_PORT, SQL_PORT, VACANT, WORKSTATION
from premises import Premises
from runbook import Runbook
from waiting import holds_within, wait_until

NAMES = "abcde"
# Long enough for an election, and for a node to found a cluster or to call its peers.
EXPOSURE_SECONDS = 5.0


def shuffled(site: Premises, choices: Random) -> list[str]:
    return choices.sample(sorted(site.members), len(site.members))


def expose(site: Premises) -> None:
    """Leave a fault in place under writes.  The checks of the audit cover this period."""
    holds_within(EXPOSURE_SECONDS, lambda: False)


def await_warnings(runbook: Runbook, machines: list[Machine]) -> None:
    """A voter is missing, so neither health() on these machines nor status may say OK."""
    site = runbook.site
    wait_until(
        "store.health() reports the missing voter",
        lambda: all(look.health != "OK" for look in site.scene(machines).values()),
    )
    if runbook.status().code == 0:
        raise Violation("false success", "status exits with 0 while a voter is missing")


def found(runbook: Runbook, choices: Random, names: str) -> None:
    site = runbook.site
    site.members = dict(zip(names, site.machines, strict=False))
    runbook.complete("certs", *(machine.address(name) for name, machine in site.members.items()))
    for name in shuffled(site, choices):
        runbook.init(name)


def deploy(runbook: Runbook, choices: Random) -> None:
    found(runbook, choices, "abc")


def grow(runbook: Runbook, choices: Random) -> None:
    """The first member's oldest directory lists no other member."""
    found(runbook, choices, "a")
    add(runbook, choices)
    add(runbook, choices)


def add(runbook: Runbook, choices: Random) -> None:
    site = runbook.site
    name = next(name for name in NAMES if name not in site.members)
    machine = site.members[name] = choices.choice(site.spares())
    runbook.complete("member", "add", machine.address(name))
    runbook.init(name)


def resize(runbook: Runbook, choices: Random) -> None:
    site = runbook.site
    if len(site.members) == 3:
        add(runbook, choices)
        if choices.random() < 0.3:
            return
    name = shuffled(site, choices)[0]
    machine = site.members.pop(name)
    is_down = choices.random() < 0.5
    if is_down:
        site.crash(machine)
    runbook.complete("member", "remove", name)
    if is_down:
        site.boot(machine)


def crash(runbook: Runbook, choices: Random) -> None:
    site = runbook.site
    machines = [site.members[name] for name in shuffled(site, choices)]
    count = choices.randint(1, len(machines))
    site.crash(*machines[:count])
    await_warnings(runbook, machines[count:])
    runbook.attempt("verify")
    site.boot(*machines[:count])


def partition(runbook: Runbook, choices: Random) -> None:
    site = runbook.site
    name, *others = shuffled(site, choices)
    site.cut_off(site.members[name].number, *choices.choice([(), (WORKSTATION,)]))
    await_warnings(runbook, list(site.members.values()))
    site.await_writes([site.members[other] for other in others])
    commands = [("switchover", name), ("verify",), ("member", "replace", name)]
    runbook.attempt(*choices.choice(commands))
    site.cut_off()


def wipe(runbook: Runbook, choices: Random) -> None:
    """Initialize a wiped member with any directory that its machine ever got."""
    site = runbook.site
    name = shuffled(site, choices)[0]
    bundle = choices.choice([None, *site.delivered[name, site.members[name]]])
    site.wipe(site.members[name])
    runbook.init(name, bundle)


def wipe_first(runbook: Runbook, choices: Random) -> None:
    """Use the oldest directory of all, with or without contact to the other members."""
    site = runbook.site
    name, machine = next(key for key in site.delivered if key in site.members.items())
    bundle = site.delivered[name, machine][0]
    site.wipe(machine)
    if choices.random() < 0.3:
        site.cut_off(machine.number)
        runbook.attempt("init", bundle.name, on=machine)
        expose(site)
        site.cut_off()
        site.await_one_cluster()
    else:
        runbook.init(name, bundle)


def replace(runbook: Runbook, choices: Random) -> None:
    site = runbook.site
    name = shuffled(site, choices)[0]
    old = site.members[name]
    if choices.random() < 0.4:
        runbook.complete("member", "replace", name)
        return
    site.crash(old)
    machine = site.members[name] = choices.choice(site.spares())
    runbook.complete("member", "replace", machine.address(name))
    runbook.init(name)
    if choices.random() < 0.5:
        site.boot(old)
        expose(site)


def mistype(runbook: Runbook, choices: Random) -> None:
    """Name an address at which nothing runs, or another member does."""
    site = runbook.site
    name, other, *_ = shuffled(site, choices)
    host = choices.choice([site.network.host(VACANT), site.members[other].host])
    before = site.leader(site.settled_scene())
    runbook.attempt("member", "replace", f"{name}={host}:{SQL_PORT}:{ETCD_PORT}")
    after = site.leader(site.settled_scene())
    if before and after and after.seats.get(name) != before.seats[name]:
        raise Violation("lost member", f"a mistyped host has cost the healthy member {name}")


def move(runbook: Runbook, choices: Random) -> None:
    """Give a member's disk a new address.  The member must keep its identity."""
    site = runbook.site
    name = shuffled(site, choices)[0]
    old, new = site.members[name], choices.choice(site.spares())
    node_id = site.scene([old])[old.host].node_id
    runbook.complete("member", "move", new.address(name))
    site.crash(old)
    new.install(old.snapshot_disk(site.new_path("image")))
    site.wipe(old)
    site.members[name] = new
    runbook.init(name)
    runbook.complete("member", "move", new.address(name))
    runbook.repair()
    if site.scene([new])[new.host].node_id != node_id:
        raise Violation("lost member", f"moving {name} has rebuilt it")


def maintain(runbook: Runbook, choices: Random) -> None:
    site = runbook.site
    runbook.complete("switchover", *shuffled(site, choices)[: choices.randint(0, 1)])
    runbook.complete("verify")
    if choices.random() < 0.6:
        runbook.complete("certs", "--renew")
        for name in shuffled(site, choices):
            runbook.init(name)


def clones(runbook: Runbook, choices: Random) -> None:
    """Boot disk snapshots at other addresses.  The originals must not be affected."""
    site = runbook.site
    originals = [site.members[name] for name in shuffled(site, choices)[: choices.randint(1, 3)]]
    copies = site.spares()[: len(originals)]
    before = {host: look.node_id for host, look in site.scene().items()}
    if choices.random() < 0.5:
        site.workload.pause()  # so that the clones are not behind
    for original, copy in zip(originals, copies, strict=True):
        site.say(f"cloning {original} to {copy}")
        copy.install(original.snapshot_disk(site.new_path("image")))
    site.boot(*copies)
    expose(site)
    site.workload.resume()
    site.await_writes(site.members.values())
    site.wipe(*copies)
    wait_until("the originals are healthy", lambda: not site.defects())
    if before != {host: look.node_id for host, look in site.scene().items()}:
        raise Violation("lost member", "a clone has displaced its original")


def roll_back_one(runbook: Runbook, choices: Random) -> None:
    site = runbook.site
    machine = site.members[shuffled(site, choices)[0]]
    image = machine.snapshot_disk(site.new_path("image"))
    site.await_writes(site.members.values())
    if choices.random() < 0.5:
        expose(site)
    site.say(f"rolling back {machine}")
    machine.install(image)
    site.boot(machine)


WEIGHTS = {
    resize: 2,
    crash: 1,
    partition: 2,
    wipe: 2,
    wipe_first: 2,
    replace: 2,
    mistype: 1,
    move: 1,
    maintain: 2,
    clones: 2,
    roll_back_one: 1,
}
