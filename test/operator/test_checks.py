"""Shows that each rule accepts a sound observation, and rejects one that breaks it."""

import json
import unittest
from dataclasses import replace
from typing import Any
from unittest.mock import Mock, patch

import checks
import confirmations
import hints
from checks import Ack, Look, Scene, Seat, Violation
from confirmations import Holder
from console import Result
from hints import Hint
from ledger import Ledger
from runbook import Runbook

HOSTS = {"a": "host-a", "b": "host-b", "c": "host-c"}
SEATS = {name: Seat(host, ord(name), votes=True) for name, host in HOSTS.items()}
LEADER = Look("a", "old", ord("a"), "leader", 5, "OK", "", SEATS, HOSTS)
HEALTHY = {"host-a": LEADER} | {
    HOSTS[name]: replace(LEADER, name=name, node_id=ord(name), state="follower") for name in "bc"
}


def with_c(**changes: Any) -> Scene:
    return HEALTHY | {"host-c": replace(HEALTHY["host-c"], **changes)}


def ack(name: str, cluster: str = "old", sent: float = 0, period: int = 0, side: int = 0) -> Ack:
    return Ack(name, 7, cluster, sent, period, side)


BROKEN = {
    "down": {host: look for host, look in HEALTHY.items() if host != "host-c"},
    "another cluster": with_c(cluster="new"),
    "detached": with_c(state="detached"),
    "another identity": with_c(node_id=1),
}


class Split(unittest.TestCase):
    LONG = checks.NOTICE_SECONDS + 1

    def check(self, start: float, end: float, **place: int) -> None:
        old = [ack("x", "old", sent) for sent in (0, 2 * self.LONG)]
        checks.check_one_cluster(old + [ack("y", "new", sent, **place) for sent in (start, end)])

    def test_two_clusters_in_contact(self) -> None:
        self.assertRaisesRegex(Violation, "^split", self.check, 0, self.LONG)

    def test_permitted_overlaps(self) -> None:
        self.check(0, checks.NOTICE_SECONDS - 1)
        self.check(2 * self.LONG, 4 * self.LONG)
        self.check(0, self.LONG, side=1)
        self.check(0, self.LONG, period=1)


class Claims(unittest.TestCase):
    def test_status(self) -> None:
        checks.check_ok_is_true(HEALTHY, HEALTHY)
        scenes = BROKEN | {
            "short list": with_c(declared={"c": "host-c"}),
            "declared non-member": with_c(declared=HOSTS | {"d": "host-d"}),
            "learner": HEALTHY
            | {"host-a": replace(LEADER, seats=SEATS | {"c": replace(SEATS["c"], votes=False)})},
            "no leader": HEALTHY | {"host-a": replace(LEADER, state="candidate")},
        }
        for name, scene in scenes.items():
            with self.subTest(name):
                self.assertRaises(Violation, checks.check_ok_is_true, scene, scene)
                checks.check_ok_is_true(HEALTHY, scene)

    def test_init_admission_and_founding(self) -> None:
        for name, scene in (BROKEN | {"": HEALTHY}).items():
            with self.subTest(name):
                self.assertEqual(bool(checks.init_defects(scene, LEADER, "host-c")), bool(name))
                self.assertEqual(bool(checks.admission_defects(scene, LEADER, "c", "")), bool(name))
                is_defective = bool(checks.founding_defects(scene, LEADER, HOSTS))
                self.assertEqual(is_defective, name not in ("", "down"))
        self.assertTrue(checks.admission_defects(HEALTHY, LEADER, "c", "elsewhere"))

    def test_removal(self) -> None:
        self.assertFalse(checks.removal_defects(HEALTHY, LEADER, "d"))
        self.assertIn("c is still a member", checks.removal_defects(HEALTHY, LEADER, "c"))
        self.assertTrue(checks.removal_defects(with_c(declared={"d": "host-d"}), LEADER, "d"))

    def test_switchover(self) -> None:
        successor = replace(LEADER, name="b", term=6)
        self.assertFalse(checks.switchover_defects(LEADER, successor, "b"))
        self.assertFalse(checks.switchover_defects(LEADER, successor, None))
        self.assertTrue(checks.switchover_defects(LEADER, successor, "c"))
        self.assertTrue(checks.switchover_defects(LEADER, LEADER, None))


class Writes(unittest.TestCase):
    def setUp(self) -> None:
        self.ledger = Ledger([ack("x"), ack("y")])

    def check(self, **contents: int) -> None:
        self.ledger.check_contents("a", self.ledger.owed(), contents)

    def test_loss(self) -> None:
        self.check(x=7, y=7, unacknowledged=8)
        self.assertRaisesRegex(Violation, "^lost write.* y$", self.check, x=7)
        self.assertRaisesRegex(Violation, "^lost write.* y$", self.check, x=7, y=8)

    def test_an_excuse_covers_only_its_writes(self) -> None:
        self.ledger.excuse(lambda write: write.name == "y")
        self.check(x=7)
        self.assertRaises(Violation, self.check, y=7)

    def test_an_excuse_ends(self) -> None:
        self.ledger.excuse(lambda _: True)
        self.ledger.close(self.ledger.owed(), {"x": 7})
        self.check(x=7)
        self.assertRaises(Violation, self.check)

    def test_history(self) -> None:
        check = self.ledger.check_history
        check("a", ["x"], {"x": "added"})
        self.assertRaisesRegex(Violation, "no history", check, "b", ["x"], {})
        self.assertRaisesRegex(Violation, "another history", check, "b", ["x"], {"x": "changed"})


class Confirmations(unittest.TestCase):
    HOLDERS = {"a": Holder("old", {"both"}), "b": Holder("old", {"both", "on b"})}
    WRITES = (ack("both"), ack("on b"), ack("unseen"), ack("later", "new"))

    def recovery(self, text: str) -> list[str]:
        covers = confirmations.of_recovery(text, self.HOLDERS, {"old"})
        return [write.name for write in self.WRITES if covers(write)]

    def test_recovery(self) -> None:
        prompt = 'The writes that "--from a" loses are discarded.'
        nothing = "--from a loses nothing\n--from b loses 1\n    on b\n"
        unseen = "Writes known only to c are lost.\n"
        listed = "--from a loses 1\n    on b\n    both\n    later\n"
        self.assertEqual(self.recovery(nothing + prompt), [])
        self.assertEqual(self.recovery(nothing + unseen + prompt), ["unseen"])
        self.assertEqual(self.recovery(listed + prompt), ["on b"])
        self.assertEqual(self.recovery(listed + unseen), [])

    def test_a_rebuild_takes_no_side_in_a_fork(self) -> None:
        discards = "Its data will be discarded."
        member, others = self.HOLDERS["b"], self.HOLDERS["a"]
        write = ack("on b")
        self.assertFalse(confirmations.of_rebuild(discards, member, others)(write))
        self.assertTrue(confirmations.of_rebuild(f"{discards} 1 is lost.", member, others)(write))
        successor = replace(others, cluster="new")
        self.assertTrue(confirmations.of_rebuild(discards, member, successor)(write))
        self.assertFalse(confirmations.of_rebuild("It will restart.", member, successor)(write))


class Hints(unittest.TestCase):
    def test_only_advice_is_followed(self) -> None:
        findings = [
            {"code": "no_quorum", "command": "storectl recover", "host": None},
            {"code": "member_starting", "command": None, "host": None},
            {"code": "member_unreachable", "command": "storectl init 'my certs/b'", "host": "b"},
        ]
        output = (
            'member "a" waits for "storectl init" on b\n'
            f"{json.dumps([{'findings': findings}], indent=4)}\n"
            'storectl: hint: Rebuild it with "storectl member replace c".\n'
        )
        expected = [Hint(("init", "my certs/b"), "b"), Hint(("recover",))]
        expected.append(Hint(("member", "replace", "c")))
        self.assertEqual(hints.find(output), expected)

    def test_sources(self) -> None:
        choices = "--from a loses 1\n--from b loses 2\nstorectl: hint: "
        self.assertEqual(hints.sources(choices + "Name one with --from."), ["a", "b"])
        self.assertEqual(hints.sources(choices + 'To keep it, use "--from b".'), ["b"])
        self.assertEqual(hints.sources(choices + "Start a member."), [])


class Repair(unittest.TestCase):
    def repair(self, needed: int, seconds_each: int) -> int:
        """Repair three members that need this many steps, and return the steps taken."""
        runbook = Mock(site=Mock(members=HOSTS, defects=set))
        step = runbook.repair_once
        runbook.status = lambda: Result(int(step.call_count < needed), f"after {step.call_count}")
        with patch("time.monotonic", lambda: step.call_count * seconds_each):
            Runbook.repair(runbook)
        return int(step.call_count)

    def test_slow_steps_repair_every_member(self) -> None:
        self.assertEqual(self.repair(needed=3, seconds_each=100), 3)

    def test_step_that_ends_after_the_deadline_counts(self) -> None:
        self.assertEqual(self.repair(needed=5, seconds_each=25), 5)

    def test_useless_steps_fail_with_the_last_status(self) -> None:
        with self.assertRaisesRegex(Violation, "lead nowhere.*after 5$"):
            self.repair(needed=100, seconds_each=25)


if __name__ == "__main__":
    unittest.main()
