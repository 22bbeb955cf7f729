"""The operator: runs commands, is interrupted, repeats them, and follows their hints literally."""

import itertools
import random
import time
from collections.abc import Sequence
from pathlib import Path

import checks
import confirmations
import console
import hints
from checks import Violation
from confirmations import Holder
from console import Result
from machine import Machine
from network import WORKSTATION
from outcomes import Outcome
from premises import Premises
from waiting import PATIENCE_SECONDS, holds_within

KILL_PROBABILITY = 0.4
# About the number of steps that each command takes; see preload.c.
STEPS = dict(init=90, member=80, snapshot=150, recover=220, certs=24, switchover=17, verify=13)
STEPS |= dict(grant=25, tenant=60)
NEVER = 0
ATTEMPTS = 6
HINT_DEPTH = 3
# The operator gives the cluster this long to heal, before each step of a repair.
HEALING_SECONDS = 5.0


class Runbook:
    def __init__(self, site: Premises, seed: str) -> None:
        self.site = site
        self.seed = seed
        self.commands = 0
        self.followed: list[hints.Hint] = []

    def run(self, *words: str, on: Machine | None = None, kill_at: int = NEVER) -> Result:
        """Run a command once, on a member's machine or on the workstation."""
        site = self.site
        environment = site.programs.environment() | {"OPERATOR_KILL_AT": str(kill_at)}
        environment |= site.network.environment(on.number if on else WORKSTATION)
        site.say(f"{on or 'workstation'}$ storectl {' '.join(words)}")
        if on:
            words += ("-D", str(on.data), "-c", f"unix_socket_directories={on.directory}")
            # The episodes test the operator's repairs, so no member may get ahead of them.
            words += ("-c", "store.auto_repair=off", "--timeout", "20")
        else:
            environment["STORECTL_CERTS"] = "certs/admin"
        result = console.storectl(
            words, site.directory, environment, lambda text: self.read_confirmation(words, text, on)
        )
        ending = "killed" if result.was_killed else f"exit {result.code}"
        site.say(f"{ending} after {site.network.steps()} steps\n{result.output}")
        if "Traceback" in result.output:
            raise Violation("crash", f"storectl {' '.join(words)}: {result.output}")
        checks.check_one_cluster(site.ledger.acks[:])
        return result

    def read_confirmation(self, words: Sequence[str], text: str, on: Machine | None) -> None:
        site = self.site
        scene = site.scene(site.reachable())
        leader = site.leader(scene)
        holders = {
            name: Holder(scene[machine.host].cluster, site.holdings([machine]))
            for name, machine in site.members.items()
            if machine.host in scene
        }
        name = scene[on.host].name if on and on.host in scene else None
        name = name or confirmations.rebuilt_member(words)
        if words[0] == "recover":
            old = {None, *(ack.cluster for ack in site.ledger.acks[:])}
            site.ledger.excuse(confirmations.of_recovery(text, holders, old))
        elif name in holders and leader and leader.name in holders:
            site.ledger.excuse(confirmations.of_rebuild(text, holders[name], holders[leader.name]))

    def attempt(self, *words: str, on: Machine | None = None) -> Result:
        """Run a command that may fail, but must not claim a false success."""
        outcome = Outcome(self.site, words, on)
        result = self.run(*words, on=on)
        self.check_claim(outcome, result)
        return result

    def check_claim(self, outcome: Outcome, result: Result) -> None:
        if outcome.is_claimed(result.code) and (defects := outcome.defects(result.output)):
            command, reasons = " ".join(outcome.words), ", ".join(sorted(defects)[:5])
            raise Violation("false success", f"{command} exits with {result.code}, but {reasons}")

    def complete(self, *words: str, on: Machine | None = None, depth: int = 0) -> Result:
        """Repeat a command, or follow its hint, until it has done its job."""
        self.commands += 1
        choices = random.Random(f"{self.seed} kills {self.commands}")
        outcome = Outcome(self.site, words, on)
        is_resumed = False
        while choices.random() < KILL_PROBABILITY and words[0] in STEPS:
            result = self.run(*words, on=on, kill_at=choices.randint(1, STEPS[words[0]]))
            self.check_claim(outcome, result)
            if outcome.is_claimed(result.code):
                return result
            is_resumed |= result.was_killed
            if choices.random() < 0.3 and (self.site.certs / "admin" / "cluster.json").exists():
                self.status()
        for _ in range(ATTEMPTS):
            result = self.run(*words, on=on)
            self.check_claim(outcome, result)
            # A command may refuse to do again what an earlier attempt has finished.
            if outcome.is_claimed(result.code) or (is_resumed and not outcome.defects("")):
                return result
            if words[0] == "recover" and depth < HINT_DEPTH and hints.sources(result.output):
                source = choices.choice(hints.sources(result.output))
                return self.complete("recover", "--from", source, depth=depth + 1)
            advice = [hint for hint in hints.find(result.output) if hint.words != words]
            if advice and depth < HINT_DEPTH:
                self.follow(advice[0], on, depth + 1)
                if not outcome.defects(""):
                    return result
            else:
                holds_within(HEALING_SECONDS, lambda: not self.site.defects())
        raise Violation("progress", f"storectl {' '.join(words)} keeps failing: {result.output}")

    def init(self, name: str, bundle: Path | None = None, depth: int = 0) -> Result:
        """Run init on a member's machine, by default with a fresh copy of its directory."""
        bundle = bundle or self.site.deliver(name)
        return self.complete("init", bundle.name, on=self.site.members[name], depth=depth)

    def follow(self, hint: hints.Hint, on: Machine | None, depth: int) -> None:
        members = self.site.members
        if hint.words[0] == "status":
            self.repair_once(self.status(), depth)
        elif hint.words[0] != "init":
            self.complete(*hint.words, depth=depth)
        else:
            named = [Path(word).name for word in hint.words[1:] if Path(word).name in members]
            placed = [n for n, m in members.items() if m.host == hint.host or m is on]
            if not named + placed:
                raise Violation("hint", f"{hint} names no machine of a member")
            name = (named + placed)[0]
            if hint.host not in (None, members[name].host):
                raise Violation("hint", f"{hint} names another machine than that of {name}")
            self.init(name, depth=depth)

    def status(self) -> Result:
        before = self.site.scene(self.site.reachable())
        result = self.run("status", "--json")
        if result.code == 0:
            checks.check_ok_is_true(before, self.site.scene(self.site.reachable()))
        return result

    def repair_once(self, status: Result, depth: int = 0) -> None:
        """Follow the first of the hints that were tried least often."""
        advice = [hint for hint in hints.find(status.output) if hint.words[0] != "status"]
        if advice:
            hint = min(advice, key=self.followed.count)
            self.followed.append(hint)
            self.follow(hint, None, depth)

    def repair(self) -> None:
        """Do what "storectl status" says, until both it and the servers report health."""
        site = self.site
        deadline = time.monotonic() + 2 * PATIENCE_SECONDS
        for n_repairs in itertools.count():
            holds_within(HEALING_SECONDS, lambda: not site.defects())
            status = self.status()
            if status.code == 0 and not site.defects():
                return
            # Each member may need a repair of its own, however slow the machine is.
            if n_repairs >= len(site.members) and time.monotonic() >= deadline:
                break
            self.repair_once(status)
        defects = ", ".join(sorted(site.defects())) or "the servers report none"
        raise Violation("progress", f"hints lead nowhere ({defects}): {status.output}")
