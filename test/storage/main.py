# See test/README.md.
"""Storage torture: damages one member at a time under load."""

import argparse
import random
import re
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

import backups
import damage
from clients import Client, Load
from members import Member, TortureError, cut_power, deploy, describe_members, until

KINDS = ("flip", "zero", "truncate", "stale", "power")

# The readers that may be wrong before the damage is detected; see doc/guarantees.md.
SQL_QUERIES = {"sql_get", "sql_list", "sql_list_by_label", "sql_select"}
ANY_READER = {"etcd_list", "etcd_get", "etcd_create", "etcd_past_list", "etcd_watch", "sql_watch"}
MAY_BE_WRONG = {
    "flip": set(),
    "power": set(),
    "zero": SQL_QUERIES,
    "truncate": ANY_READER | SQL_QUERIES,
    "stale": ANY_READER | SQL_QUERIES,
}

# For how long only the clients meet the damage, before the background check may run.
EXPOSURE_SECONDS = 3

SERVES = """
    SELECT (store.health()).status = 'OK' AND NOT damaged
        AND NOT EXISTS (SELECT FROM store.damage_log WHERE resolved_at IS NULL)
    FROM store.integrity
"""
REPAIRS = "SELECT repairs FROM store.integrity"
IS_CHECKED = "SELECT last_check - last_check_duration > to_timestamp(%s) FROM store.integrity"


class Torture:
    def __init__(self, members: list[Member], options: argparse.Namespace) -> None:
        self.members, self.options = members, options
        self.chance = random.Random(options.seed)
        self.load = Load(members, options.seed)
        self.families: Counter[str] = Counter()
        self.counts = {kind: Counter[str]() for kind in options.kinds}
        self.notes: list[str] = []

    def repairs(self, member: Member) -> int:
        return int(until(f"{member.name} answers", lambda: member.rows(REPAIRS))[0][0])

    def choose_target(self, member: Member) -> damage.Target:
        """Prefer the relations that have had the least damage."""

        def candidates() -> list[damage.Target]:
            """A repair empties the tables before it fills them."""
            found = damage.targets(member)
            return [each for each in found if re.search(self.options.relations, each.name)]

        wanted = until(f"{member.name} has a relation to damage", candidates)
        self.chance.shuffle(wanted)
        target: damage.Target = min(wanted, key=lambda each: self.families[each.family])
        self.families[target.family] += 1
        return target

    def damage(self, kind: str, victim: Member, while_running: bool) -> bool:
        """Damage one relation.  False if it had nothing to damage."""
        target = self.choose_target(victim)
        earlier = b""
        if kind == "stale" or while_running:
            victim.rows("CHECKPOINT")
        if kind == "stale" and target.path.exists():
            earlier = target.path.read_bytes()
            time.sleep(self.chance.uniform(1, 3))
        if not while_running:
            victim.stop()
        place = damage.inflict(kind, target.path, earlier, self.chance)
        if not while_running:
            victim.start()
        if place:
            self.notes.append(f"{target.name}, {place}{', running' if while_running else ''}")
        return place is not None

    def cut(self, members: list[Member]) -> None:
        lost = cut_power(members, self.chance)
        self.notes.append(f"{' '.join(each.name for each in members)} lost {lost} sectors")
        for member in members:
            member.start()

    def await_outcome(self, victim: Member, since: float, repairs: int) -> None:
        """Wait for a repair, or until a whole check has found nothing."""
        victim.set_check("1s")
        until(
            f"{victim.name} is repaired or checked",
            lambda: victim.value(REPAIRS) > repairs or victim.value(IS_CHECKED, since),
        )
        victim.set_check("0")

    def disturb_repair(self, kind: str, victim: Member) -> None:
        time.sleep(self.chance.uniform(0, 4))
        self.notes.append("during the repair:")
        if self.chance.random() < 0.5:
            self.cut([victim])
            return
        self.damage(kind, victim, while_running=False)
        since = time.time()

        # The repair may or may not replace the damaged file.
        victim.set_check("1s")
        until(f"{victim.name} is checked", lambda: victim.value(IS_CHECKED, since))
        victim.set_check("0")

    def check_backup(self, victim: Member, counts: Counter[str]) -> None:
        path = backups.save(victim)
        counts["backups accepted" if path else "backups refused"] += 1
        if path and (problem := backups.check_file(path, self.load)):
            raise TortureError(f"a bad backup was accepted: {problem}")

    def check_cluster(self) -> None:
        for member in self.members:
            until(f"{member.name} serves", lambda member=member: member.value(SERVES))
        verify = "SELECT member, agrees, problem FROM store.verify()"
        verdicts = until(
            "all members answer",
            lambda: (
                (rows := self.members[0].rows(verify)) and None not in [r[1] for r in rows] and rows
            ),
        )
        if [agrees for _, agrees, _ in verdicts] != [True] * len(self.members):
            raise TortureError(f"not all members are verified: {verdicts}")

    def check_writes(self) -> None:
        for member in self.members:
            client = Client(member)

            def read(client: Client = client) -> list[str | None]:
                try:
                    return [
                        each(client, self.chance)
                        for each in (self.load.etcd_list, self.load.sql_list)
                    ]
                except OSError:
                    client.close()
                    return []

            problems = until(f"{member.name} lists its items", read)
            client.close()
            if any(problems):
                raise TortureError(f"{member.name} has lost acknowledged writes: {problems}")

    def play(self, kind: str) -> None:
        counts, victim = self.counts[kind], self.chance.choice(self.members)
        before = {member: self.repairs(member) for member in self.members}
        n_wrong = len(self.load.wrong)
        self.notes = [f"{kind} on {victim.name}:"]
        if kind == "power":
            self.cut(self.chance.choice(([victim], self.members)))
        else:
            # A stale page behind a cached one would stay unnoticed until a later round.
            while not self.damage(kind, victim, kind != "stale" and self.chance.random() < 0.4):
                pass
        since = time.time()
        if self.chance.random() < 0.3:
            self.check_backup(victim, counts)
        time.sleep(EXPOSURE_SECONDS)
        self.await_outcome(victim, since, before[victim])
        if self.repairs(victim) > before[victim] and self.chance.random() < self.options.disturb:
            self.disturb_repair(kind, victim)
        self.check_cluster()
        self.check_writes()

        repaired = [each.name for each in self.members if self.repairs(each) > before[each]]
        if repaired not in ([], [victim.name]) or (repaired and kind == "power"):
            raise TortureError(f"sound members were rebuilt: {repaired}")
        counts.update(["rounds", "repaired" if repaired else "harmless"])
        self.notes.append("repaired" if repaired else "harmless")
        for reader, problem in self.load.wrong[n_wrong:]:
            counts[f"wrong {reader}"] += 1
            if reader not in MAY_BE_WRONG[kind] or not problem.startswith(f"{victim.name}:"):
                raise TortureError(f"wrong answer of {reader} through {problem}")

    def run(self) -> int:
        deploy(self.members)
        for member in self.members:
            self.await_outcome(member, time.time(), 0)
        self.check_cluster()
        self.load.start()
        passed = 0
        try:
            while passed < self.options.rounds:
                start = time.monotonic()
                self.play(self.options.kinds[passed % len(self.options.kinds)])
                passed += 1
                print(f"ok {passed} - {' '.join(self.notes)} ({time.monotonic() - start:.0f} s)")
        except TortureError as error:
            print(f"not ok {passed + 1} - {' '.join(self.notes)}: {error}")
        self.load.stop()
        return passed

    def report(self) -> None:
        for kind, counts in self.counts.items():
            print(f"# {kind}: {', '.join(f'{n} {what}' for what, n in sorted(counts.items()))}")
        n_writes = len(self.load.keys.acknowledged) + len(self.load.objects.acknowledged)
        print(f"# {n_writes} writes, {self.load.n_answers} answers, {len(self.families)} relations")

# PostgreSQL's own assertions name no directory, and a damaged page can make them fail.
OWN_TRAP = re.compile(r'^TRAP: .*File: "[./]*src/.*', re.MULTILINE)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--preload", type=Path, required=True)
    parser.add_argument("--artifacts", type=Path, required=True, help="for the logs")
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--rounds", type=int, default=200)
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=[*KINDS[:2], *KINDS])
    parser.add_argument("--relations", default="", help="a regular expression")
    parser.add_argument("--disturb", type=float, default=0.25, help="the share of repairs")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))
    print(f"# seed {options.seed}")

    with tempfile.TemporaryDirectory(prefix="storage-") as top:
        members = describe_members(Path(top).resolve(), options.preload.resolve())
        torture = Torture(members, options)
        traps: list[str] = []
        try:
            passed = torture.run()
        finally:
            options.artifacts.mkdir(parents=True, exist_ok=True)
            for member in members:
                member.kill()
                if member.log.exists():
                    shutil.copy(member.log, options.artifacts)
                    traps += OWN_TRAP.findall(member.log.read_text(errors="replace"))
    torture.report()
    for trap in traps:
        print(f"not ok - {trap}")
    failed = int(passed < options.rounds) + len(traps)
    print(f"{passed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
