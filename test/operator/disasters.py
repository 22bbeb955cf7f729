"""Episodes in which a majority is lost, and with it perhaps some writes."""

from random import Random

import hints
from checks import Violation
from machine import Machine
from routine import await_warnings, expose, shuffled
from runbook import Runbook


def split_majority(runbook: Runbook, choices: Random) -> tuple[list[Machine], list[Machine]]:
    site = runbook.site
    machines = [site.members[name] for name in shuffled(site, choices)]
    quorum = len(machines) // 2 + 1
    return machines[:quorum], machines[quorum:]


def init_wiped(runbook: Runbook, choices: Random) -> None:
    site = runbook.site
    for name in shuffled(site, choices):
        if not site.members[name].data.exists():
            stale = site.delivered[name, site.members[name]]
            runbook.init(name, choices.choice([None, None, choices.choice(stale)]))


def lose_majority(runbook: Runbook, choices: Random) -> None:
    """The survivors may have been cut off before, and then lack acknowledged writes."""
    site = runbook.site
    lost, survivors = split_majority(runbook, choices)
    if choices.random() < 0.5:
        site.cut_off(*(machine.number for machine in survivors))
        site.await_writes(lost)
    site.wipe(*lost)
    site.excuse_destroyed(site.holdings(survivors))
    site.cut_off()
    await_warnings(runbook, survivors)
    runbook.complete("recover")
    init_wiped(runbook, choices)


def returning_majority(runbook: Runbook, choices: Random) -> None:
    """Recover while a majority is switched off, or serves behind a partition."""
    site = runbook.site
    absent, survivors = split_majority(runbook, choices)
    is_running = choices.random() < 0.5
    if is_running:
        site.cut_off(*(machine.number for machine in absent))
    else:
        site.crash(*absent)
    await_warnings(runbook, survivors)
    runbook.complete("recover")
    site.await_writes(survivors)
    if is_running:
        site.cut_off()
    else:
        site.boot(*absent)
    expose(site)
    site.await_one_cluster()


def roll_back_majority(runbook: Runbook, choices: Random) -> None:
    """If the others are down meanwhile, the majority serves, and the histories fork."""
    site = runbook.site
    victims, others = split_majority(runbook, choices)
    images = [machine.snapshot_disk(site.new_path("image")) for machine in victims]
    site.await_writes(site.members.values())
    site.crash(*victims)
    site.excuse_destroyed(site.holdings(others))
    forks = choices.random() < 0.6
    if forks:
        site.crash(*others)
    for machine, image in zip(victims, images, strict=True):
        site.say(f"rolling back {machine}")
        machine.install(image)
    site.boot(*victims)
    if forks:
        # The images are not of one instant, so the later one can expose the earlier one.
        forks = site.await_writes(victims, or_fencing=True)
        site.boot(*others)
    expose(site)
    status = runbook.status()
    if forks and (status.code == 0 or "history_forked" not in hints.codes(status.output)):
        raise Violation("false success", f"status does not report the fork: {status.output}")


def roll_back_all(runbook: Runbook, choices: Random) -> None:
    """Restore each machine to another moment, and boot them in any order."""
    site = runbook.site
    images, surviving = {}, set[str]()
    for name in shuffled(site, choices):
        surviving |= site.holdings([site.members[name]])
        images[name] = site.members[name].snapshot_disk(site.new_path("image"))
        site.await_writes(site.members.values())
    site.crash(*site.members.values())
    site.excuse_destroyed(surviving)
    for name in shuffled(site, choices):
        site.say(f"rolling back {site.members[name]}")
        site.members[name].install(images[name])
        site.boot(site.members[name])
        if choices.random() < 0.3:
            expose(site)
    expose(site)


def restore_base_backup(runbook: Runbook, choices: Random) -> None:
    site = runbook.site
    machine = site.members[shuffled(site, choices)[0]]
    surviving = site.holdings([machine])
    image = machine.base_backup(site.new_path("image"))
    site.await_writes(site.members.values())
    site.wipe(*site.members.values())
    site.excuse_destroyed(surviving)
    site.say(f"restoring a base backup on {machine}")
    machine.install(image)
    site.boot(machine)
    runbook.complete("recover")
    init_wiped(runbook, choices)


def restore_snapshot(runbook: Runbook, choices: Random) -> None:
    """Restore into a new deployment.  A member of the old one may boot afterwards."""
    site = runbook.site
    path, has_history = site.new_path("snapshot"), choices.random() < 0.5
    surviving = {ack.name for ack in site.ledger.owed()}
    runbook.complete("snapshot", "save", str(path), *(["--history"] if has_history else []))
    name = shuffled(site, choices)[0]
    stray = site.members[name].snapshot_disk(site.new_path("image"))
    site.workload.pause()  # only an empty cluster can be restored
    site.wipe(*site.members.values())
    site.excuse_destroyed(surviving)
    for name in shuffled(site, choices):
        runbook.init(name)
    runbook.complete("snapshot", "restore", str(path))
    if not has_history:
        site.ledger.without_history |= site.holdings(site.members.values())
    site.workload.resume()
    if choices.random() < 0.5:
        spare = site.spares()[0]
        spare.install(stray)
        site.boot(spare)
        expose(site)
        site.await_writes(site.members.values())
        site.wipe(spare)


WEIGHTS = {
    lose_majority: 2,
    returning_majority: 3,
    roll_back_majority: 2,
    roll_back_all: 2,
    restore_base_backup: 2,
    restore_snapshot: 2,
}
