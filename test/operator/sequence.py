"""One seeded sequence: a deployment, and episodes that each end with a healthy cluster."""

import random
import re
import signal
from collections.abc import Callable, Sequence
from pathlib import Path

import access
import checks
import disasters
import processes
import routine
from checks import Violation
from installation import Installation
from premises import Premises
from runbook import Runbook
from waiting import wait_until

Episode = Callable[[Runbook, random.Random], None]

DEPLOYMENTS: list[Episode] = [routine.deploy, routine.grow]
WEIGHTS: dict[Episode, int] = {**routine.WEIGHTS, **disasters.WEIGHTS, **access.WEIGHTS}
EPISODES = {episode.__name__: episode for episode in (*DEPLOYMENTS, *WEIGHTS)}
TIME_LIMIT_SECONDS = 900
# In every language, the signal is the next number after the PID.  A PANIC ends with signal 6.
CRASH = re.compile(rb"^TRAP: .*|.*PANIC: .*|.*(by signal |PID \d+\)[^\d\n]*)(4|6|7|8|11)\b.*", re.M)


def plan(seed: int, length: int) -> list[str]:
    choices = random.Random(seed)
    episodes = choices.choices(list(WEIGHTS), list(WEIGHTS.values()), k=length)
    return [episode.__name__ for episode in (choices.choice(DEPLOYMENTS), *episodes)]


def audit(site: Premises) -> None:
    """Check the healthy cluster against everything that was ever acknowledged."""
    for machine in site.machines:
        if machine not in site.members.values():
            machine.wipe()
    site.workload.flush()
    checks.check_one_cluster(site.ledger.acks[:])
    owed = site.ledger.owed()
    contents: dict[str, int] = {}
    for name, machine in site.members.items():
        client = site.clients[machine]
        wait_until(f"{name} serves", client.serves)
        if site.programs.language and client.speaks_english():
            raise Violation("setup", f"{name} does not answer in {site.programs.language}")
        contents = client.contents()
        site.ledger.check_contents(f"member {name}", owed, contents)
        site.ledger.check_history(f"member {name}", contents, client.history())
    site.ledger.close(owed, contents)
    site.cluster = next(iter(site.scene().values())).cluster
    site.await_writes(site.members.values())


def check_logs(site: Premises) -> None:
    for machine in site.machines:
        machine.save_log()
        if machine.log.exists() and (match := CRASH.search(machine.log.read_bytes())):
            raise Violation("crash", f"{machine}: {match[0].decode(errors='replace')}")


def time_out(_number: int, _frame: object) -> None:
    raise Violation("progress", f"the sequence takes more than {TIME_LIMIT_SECONDS} s")


def run(seed: int, names: Sequence[str], directory: Path, programs: Installation) -> None:
    """Print a transcript, and raise a Violation for the first rule that is broken."""
    processes.adopt_orphans()
    signal.signal(signal.SIGALRM, time_out)
    signal.alarm(TIME_LIMIT_SECONDS)
    site = Premises(directory, programs)
    try:
        for index, name in enumerate(names):
            site.say(f"=== {name}")
            # Separate generators, so that timing in one episode changes no choice in the next.
            runbook = Runbook(site, f"{seed} {index}")
            EPISODES[name](runbook, random.Random(f"{seed} {index}"))
            runbook.repair()
            audit(site)
        acks, lost = len(site.ledger.acks), len(site.ledger.written_off)
        site.say(f"{acks} writes acknowledged, {lost} lost with an excuse")
    except Violation:
        for host, look in site.scene().items():
            site.say(f"{host}: {look}")
        raise
    finally:
        signal.alarm(0)
        processes.ignore_interrupts()
        site.workload.stop()
        processes.end_descendants()
    check_logs(site)
