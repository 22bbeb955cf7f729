"""The decisions of "storectl recover" and its neighbors, on simulated members.  Run by 431."""

import os
import random
import re
import tempfile
import unittest
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import ANY, MagicMock, Mock, patch
from uuid import UUID

import psycopg

from storectl import integrity
from storectl.backup import backup_files
from storectl.bundle import Bundle, Member
from storectl.cluster import (
    access,
    discovery,
    operations,
    ping,
    rebuilding,
    recording,
    refounding,
    rotation_checks,
)
from storectl.cluster.diagnosis import KINDS, MEMBER_RUNBOOKS, RUNBOOKS, Commands, Diagnosis
from storectl.cluster.discovery import Discovery, Node, Probe
from storectl.cluster.enrollment import Enrollment
from storectl.cluster.member_list import Address
from storectl.cluster.member_state import MemberState, Problem
from storectl.cluster.operations import RecoveryRecord, RefoundingRecord
from storectl.cluster.ping import Cause
from storectl.cluster.recovery import inventory, plan, writes
from storectl.cluster.recovery.inventory import Inventory, Replica
from storectl.cluster.survey import Survey
from storectl.commands import member, recover, snapshot, verify
from storectl.database import Login
from storectl.errors import CommandError
from storectl.files import write_file
from storectl.pki import issuing, pem
from storectl.pki.rotation import Rotation

SEED = int(os.environ["SEED"])
ROUNDS = int(os.environ.get("FUZZ_ROUNDS", "2000"))
ADDRESSES = {name: Address(name, 5432) for name in "abc"}


def cluster_id(time, *, recovered=True, family=b"same"):
    start = b"random" + (b"\x81" if recovered else b"\x80") + b"\0\x80"
    return str(UUID(bytes=start + time.to_bytes(3, "big") + family))


OLD, NEW = cluster_id(1, recovered=False), cluster_id(2)
OTHER = cluster_id(3, recovered=False, family=b"else")


def node(name, times, cluster=OLD, *, state="active", serves=False, problem=None, **data):
    """times has the proposer's time of each write, from index 1."""
    last = len(times)
    status = MemberState(name, state, cluster_id=cluster, last_index=last, applied_index=last)
    status = replace(status, problems=[problem] if problem else [])
    known = dict(enumerate(times, 1))
    fields = {"applied": last, "chain": hash(tuple(times)), "times": known} | data
    held = writes.Writes(**fields)
    return Replica(name, ADDRESSES[name], MagicMock(), status, ADDRESSES, None, serves, held)


def make(*nodes, source=None, recorded=(), cause=Cause.SILENT):
    failures = {
        name: Probe({}, error=OSError(), cause=cause)
        for name in ADDRESSES
        if name not in [each.name for each in nodes]
    }
    return plan.make(Inventory(list(nodes), failures, {}, set(recorded)), source)


def request_for(source, confirm):
    return recover.Request(Login({}), source, 60, False, True, confirm, Mock())


def answer(name, cluster=OLD, *, plan=None, members="abc", phase="active", **state):
    """Return what a survey learns from a member."""
    voter = {"connected": False, "role": "voter", "node_id": None}
    rows = {n: voter | {"address": ADDRESSES[n], "is_self": n == name} for n in members}
    status = MemberState(name, phase, cluster_id=cluster, **state)
    session = MagicMock(**{"value.return_value": None})
    return Node(session, status, name, 1, rows, ADDRESSES, operations.Records(plan))


def survey_of(*nodes, cause=Cause.SILENT):
    """The user has named the first node."""
    probes = {at: Probe({}, error=OSError("down"), cause=cause) for at in ADDRESSES.values()}
    probes |= {ADDRESSES[each.name]: Probe({}, node=each) for each in nodes}
    return Survey(Login({}), probes, [probes[ADDRESSES[nodes[0].name]]])


def repairs(survey):
    """Return the command and the advice of the last finding with each code."""
    findings = Diagnosis(survey, Commands(survey, "", None)).findings()
    return {finding.code: (finding.command, finding.advice) for finding in findings}


def member_reading(*readings):
    """Return a session.  A reading is a phase and a cluster ID."""
    numbers = ("node_id", "term", "protocol", "last_index", "commit_index", "applied_index")
    fixed = dict.fromkeys(numbers, 1) | {"name": "a", "leader": None, "state": "detached"}
    fixed |= {"status": "CRITICAL", "message": "", "problems": []}
    rows = [[fixed | {"phase": phase, "cluster_id": its}] for phase, its in readings]
    return Mock(**{"value.return_value": None, "rows.side_effect": rows})


class Surveys(unittest.TestCase):
    PLAN = RefoundingRecord("restore 00", "a", 1, {"a": "host=a", "b": "host=b"}, [], [OLD])

    def test_only_the_founder_confirms_an_operation(self):
        def confirmations(*nodes):
            return [each.is_confirmed for each in survey_of(*nodes).unfinished]

        plan, other = self.PLAN, answer("b", plan=self.PLAN)
        self.assertEqual(confirmations(other, answer("a", plan=plan)), [True])
        self.assertEqual(confirmations(other, answer("a", NEW, plan=plan, node_id=1)), [True])
        self.assertEqual(confirmations(other), [False])
        for founder in (
            answer("a"),
            answer("a", plan=replace(plan, finished_id=OLD)),
            answer("a", plan=replace(plan, extension=2)),
            answer("a", NEW, plan=plan, node_id=4),
        ):
            self.assertEqual(confirmations(other, founder), [])
        self.assertEqual(confirmations(answer("b", plan=plan, members="bc", leader="c")), [])

    def test_cutover_and_restore_do_not_overwrite_each_other(self):
        purposes = ["restore 00", "advance revisions"]
        for recorded, wanted in purposes, purposes[::-1]:
            founder = answer("a", plan=replace(self.PLAN, purpose=recorded))
            with (
                patch("storectl.cluster.operations.read", return_value=founder.records),
                patch.object(Survey, "around", return_value=survey_of(founder)),
                self.assertRaisesRegex(CommandError, "has not finished"),
            ):
                refounding.Refounding(founder.session, wanted)

    def test_restore_waits_for_a_recovery_that_only_another_member_records(self):
        rebuilt, source = answer("a"), answer("b")
        source.records.recovery = RecoveryRecord("b", 1, ADDRESSES, OLD, 1)
        with (
            patch("storectl.cluster.operations.read", return_value=rebuilt.records),
            patch.object(Survey, "around", return_value=survey_of(rebuilt, source)),
            self.assertRaisesRegex(CommandError, "recovery .* has not finished"),
        ):
            refounding.Refounding(rebuilt.session, "restore 00")

    def test_operation_whose_founder_has_lost_its_data(self):
        wiped = answer("a", None, phase="unjoined", members="")

        def repair(cluster, **state):
            other = answer("b", cluster, plan=self.PLAN, **state)
            return repairs(survey_of(other, wiped)).get("restore_unfinished")

        for cluster, is_repeated in (OLD, True), (NEW, False):
            command, advice = repair(cluster)
            self.assertEqual(command, "storectl recover --from b")
            self.assertEqual("restore again" in advice, is_repeated)
        command, advice = repair(OLD, phase="removed")
        self.assertEqual((command, "DROP EXTENSION" in advice), (None, True))
        self.assertIsNone(repair(OLD, leader="b", role="leader"))
        self.assertIsNone(repair(None, phase="unjoined"))

    def test_first_repair_of_a_second_cluster_compares_the_writes(self):
        leader = answer("a", NEW, leader="a", role="leader", members="a")
        command, _ = repairs(survey_of(leader, answer("b", phase="detached")))["second_cluster"]
        self.assertEqual(command, "storectl recover")

    def test_member_lists_in_another_order(self):
        nodes = [answer("a", leader="a", role="leader"), answer("b"), answer("c")]
        self.assertEqual(repairs(survey_of(*nodes)), {})
        nodes[1].declared = dict(reversed(ADDRESSES.items()))
        command, _ = repairs(survey_of(*nodes))["member_list_outdated"]
        self.assertEqual(command, "storectl member sync --from a")

    def test_new_member_takes_the_order_of_the_member_list(self):
        own, donor = (Mock(cluster_id=lambda: OLD, members=list) for _ in range(2))
        own.value.return_value, donor.value.return_value = "a=a:1,b=b:1", "b=b:1,a=a:1"
        job = Mock(session=own, donor=donor, bundle=Mock(member=Member("a", "a", 1, 2)))
        with patch("storectl.cluster.member_list.declare") as declare:
            Enrollment.update_member_list(job)
        declare.assert_called_once_with(own, "b=b:1,a=a:1")

    def test_init_does_not_wait_for_removed_members(self):
        members = [Member(name, name, 1, 2) for name in "abc"]
        installed = Bundle(Path("a"), "a", "peer", "postgres", members, OLD)
        session = Mock(**{"value.return_value": "a=a:1"})
        with (
            patch.object(Bundle, "load", return_value=installed),
            patch("storectl.cluster.enrollment.settled_state_of"),
        ):
            self.assertEqual(Enrollment(session, installed, installed, Mock(), 0).names, {"a"})

    def test_unfinished_move_is_named(self):
        survey = survey_of(answer("a", leader="a", role="leader"), answer("b"), answer("c"))
        diagnosis = Diagnosis(survey, Commands(survey, "", None))
        survey.listed = dict(ADDRESSES)
        self.assertIsNone(diagnosis.of_moves())
        survey.listed["c"] = Address("new", 5432)
        self.assertRegex(diagnosis.of_moves(), "storectl member move c=new:5432$")

    def test_moved_member_alone_is_not_told_to_recover(self):
        survey = survey_of(moved := answer("a"))
        self.assertEqual(repairs(survey)["no_quorum"][0], "storectl recover")
        survey.probes[Address("new", 5432)] = Probe({}, node=moved)
        survey.probes[ADDRESSES["a"]] = Probe({}, error=OSError("down"))
        self.assertEqual(repairs(survey).keys(), {"member_unreachable", "addresses_changed"})
        self.assertIsNone(repairs(survey)["addresses_changed"][0])

    def test_election_is_no_change_of_addresses(self):
        self.assertFalse(survey_of(answer("a"), answer("b")).is_renumbered)

    def test_ping_sends_no_password_of_the_user(self):
        with patch.object(ping, "call_libpq") as call:
            ping.ping({"host": "a", "password": "hunter2"})
        (conninfo,) = call.call_args.args
        self.assertIn(b"password=none", conninfo)

    def test_runbooks_exist(self):
        known = {code for codes in KINDS.values() for code in codes}
        for page, codes in RUNBOOKS.items():
            self.assertTrue((Path(__file__).parents[2] / "doc" / page).exists(), page)
            self.assertLessEqual(set(codes), known)
        manual = Path(__file__).parents[2] / "doc"
        for page, codes in MEMBER_RUNBOOKS.items():
            self.assertTrue((manual / page).exists(), page)
            for code in codes:
                self.assertIn(f"| `{code}` |", (manual / "monitoring.md").read_text())

    def test_codes_are_documented(self):
        manual = (Path(__file__).parents[2] / "doc/troubleshooting.md").read_text()
        documented = re.findall(r"^\| `([a-z_]+)` \|", manual, re.MULTILINE)
        own = [code for kind, codes in KINDS.items() for code in codes if kind != "integrity"]
        self.assertCountEqual(documented, own)
        server = (Path(__file__).parents[2] / "src/base/problem_codes.h").read_text()
        self.assertLessEqual(set(KINDS["integrity"]), set(re.findall(r'"([a-z_]+)"', server)))


class Damage(unittest.TestCase):
    def advice_for(self, *codes):
        problems = [Problem(code) for code in codes]
        damaged = answer("c", phase="detached", problems=problems)
        return repairs(survey_of(answer("a", leader="a", role="leader"), answer("b"), damaged))

    def test_repairing_member_is_left_alone(self):
        for codes in ["data_damaged"], ["log_damaged"], ["repairing"]:
            self.assertEqual(self.advice_for(*codes), {"repairing": (None, ANY)})
        waiting = self.advice_for("fenced", "repair_waiting")
        self.assertEqual(waiting, {"repair_waiting": (None, ANY)})

    def test_other_members_are_rebuilt(self):
        rebuild = {"member_not_voting": ("storectl member replace c", ANY)}
        self.assertEqual(self.advice_for("data_damaged", "repair_refused"), rebuild)

    def test_starting_member_is_not_rebuilt(self):
        nodes = answer("a", leader="a", role="leader"), answer("b"), answer("c", phase="starting")
        self.assertEqual(repairs(survey_of(*nodes)), {"member_starting": (None, ANY)})

    def test_recurring_damage_needs_other_hardware_first(self):
        command, advice = self.advice_for("data_damaged", "damage_recurs")["damage_recurs"]
        self.assertIsNone(command)
        self.assertRegex(advice, "^First replace its disk.*member replace c$")

    def test_member_that_has_detached_for_damage_is_corrupt(self):
        state = MemberState("a", "detached", problems=[Problem("data_damaged")])
        with (
            patch.object(inventory, "settled_state_of", return_value=state),
            patch.object(integrity, "find_damage", return_value=None),
        ):
            self.assertIn("damaged", inventory.find_corruption(node("a", [1]), 0))

    def test_damaged_founder_rebuilds_nobody(self):
        job = Mock(others={"b": Mock()}, timeout=0)
        with patch.object(integrity, "find_damage", return_value="a hole"):
            self.assertRaisesRegex(CommandError, "corrupt", refounding.Refounding.rebuild, job)
        job.rejoin.assert_not_called()


class Choice(unittest.TestCase):
    def refuses(self, pattern, *nodes, **options):
        self.assertRaisesRegex(CommandError, pattern, make, *nodes, **options)

    def test_longest_history_is_chosen(self):
        chosen = make(node("a", [1]), node("b", [1, 2]))
        self.assertEqual((chosen.source.name, chosen.founds), ("b", True))
        self.assertEqual([each.name for each in chosen.rebuilt], ["a"])

    def test_running_server_is_given_up_only_by_name(self):
        for cause in Cause.TLS, Cause.LOGIN_REFUSED:
            self.refuses("runs, but refuses", node("a", [1]), cause=cause)
            self.assertTrue(make(node("a", [1]), cause=cause, source="a").founds)

    def test_removed_member_is_no_source(self):
        nodes = node("a", [1], state="removed"), node("b", [1])
        self.assertEqual(make(*nodes).source.name, "b")
        self.refuses("was removed", *nodes, source="a")

    def test_fork_needs_a_choice(self):
        nodes = node("a", [1, 2, 3]), node("b", [1, 4])
        self.refuses("forked", *nodes)
        self.assertEqual(make(*nodes, source="b").source.name, "b")

    def test_unrelated_clusters_need_a_choice(self):
        self.refuses("separate clusters", node("a", [1]), node("b", [], OTHER))

    def test_later_recovery_of_another_cluster_is_no_successor(self):
        stranger = node("b", [1, 2], cluster_id(4, family=b"else"))
        self.refuses("separate clusters", node("a", [1]), stranger)

    def test_serving_cluster_discards_no_stranger(self):
        self.refuses("serves clients", node("a", [1], serves=True), node("b", [], OTHER))

    def test_neither_of_two_serving_clusters_is_advised(self):
        recovered, old = node("a", [1], NEW, serves=True), node("b", [1, 2], serves=True)
        self.refuses("separate clusters", recovered, old)

    def test_serving_cluster_is_not_replaced(self):
        nodes = node("a", [1], serves=True), node("b", [1, 2], state="detached")
        self.refuses("is not replaced", *nodes, source="b")

    def test_diverged_member_is_no_source(self):
        differing = node("a", [1, 2], state="detached", problem=Problem("state_diverged"))
        self.assertEqual(make(differing, node("b", [1, 2])).source.name, "b")

    def test_corrupt_member_is_the_last_resort(self):
        corrupt = node("a", [1, 2])
        corrupt.corruption = "rows are missing"
        self.assertEqual(make(corrupt, node("b", [1, 2])).source.name, "b")
        self.refuses("is corrupt", corrupt, node("b", [1, 2]), source="a")
        self.refuses("each choice may lose", corrupt, node("b", [1]))
        self.refuses("each choice may lose", corrupt)
        self.assertEqual(make(corrupt, node("b", [1]), source="a").source, corrupt)
        self.assertRegex(plan.loss(corrupt, corrupt).doubt, "may have lost data")

    def test_corrupt_member_may_have_compacted_more(self):
        for errors in [], ["bad page"]:
            corrupt = self.compacted("a", [1, 2], 2)
            corrupt.corruption, corrupt.data.errors = "rows are missing", errors
            stuck = node("b", [1, 2], applied=1, unapplied={2}, problem=Problem("log_damaged"))
            for other in node("b", [1]), node("b", [1, 5, 6]), stuck:
                self.assertEqual(make(corrupt, other, source="a").source, corrupt)
            self.refuses("is corrupt", corrupt, node("b", [1, 2, 3]), source="a")

    def test_corrupt_member_may_have_lost_any_trace(self):
        """Its last write has neither a row nor an event, and its log begins after it."""
        corrupt = node("a", [1, 2], base=2)
        del corrupt.data.times[2]
        corrupt.corruption = "rows are missing"
        self.refuses("each choice may lose", corrupt, node("b", [1]))
        self.assertEqual(make(corrupt, node("b", [1]), source="a").source, corrupt)
        self.assertEqual(make(corrupt, node("b", [1, 2])).source.name, "b")

    def test_unreadable_position_proves_nothing(self):
        corrupt = node("a", [], errors=["bad page"])
        corrupt.corruption = "bad page"
        self.assertEqual(make(corrupt, node("b", [1]), source="a").source, corrupt)

    def test_no_loss_of_a_corrupt_member_goes_unreported(self):
        rng = random.Random(SEED)
        for _ in range(ROUNDS):
            common = list(range(1, rng.randrange(6)))
            source = node("a", common + [100 + i for i in range(rng.randrange(4))])
            other = node("b", common + [200 + i for i in range(rng.randint(1, 3))])
            for data in source.data, other.data:
                data.base = rng.randint(0, data.applied)
                data.entries = {i: time for i, time in data.times.items() if i > data.base}
                data.attempts = set(data.entries)
            other.data.times = {i: t for i, t in other.data.times.items() if rng.random() < 0.5}
            other.corruption = "rows are missing"
            self.assertTrue(plan.loss(source, other), (source.data, other.data))
            self.assertFalse(plan.has_writes_of(source, other), (source.data, other.data))

    def test_history_with_a_gap_is_not_chosen(self):
        nodes = node("a", [1, None, 3], chain=7), node("b", [1, 2, 3], chain=7)
        self.assertEqual(make(*nodes).source.name, "b")

    def test_equal_writes_with_different_data_need_a_choice(self):
        self.refuses("forked", node("a", [1, 2], chain=7), node("b", [1, 2], chain=8))

    def test_member_at_another_index_settles_no_disagreement(self):
        early, other = node("a", [1, 2]), node("b", [1, 2], applied=3, chain=7)
        self.refuses("forked", early, other, node("c", [1, 2], applied=3, chain=8))
        self.assertTrue(make(early, other, node("c", [1, 2], applied=3, chain=7)).founds)

    def test_unreadable_member_may_have_more(self):
        self.refuses("incomplete", node("a", [1, 2]), node("b", [1], errors=["bad page"]))

    def test_predecessor_without_later_writes_is_rebuilt(self):
        chosen = make(node("a", [1, 2], NEW, serves=True), node("b", [1], state="detached"))
        self.assertEqual((chosen.source.name, chosen.founds), ("a", False))

    def test_recorded_cluster_is_abandoned_only_by_name(self):
        for serves in (False, True):
            old = node("b", [1], serves=serves)
            self.refuses("recovered cluster.*unreachable", old, recorded=[OLD, NEW])
            self.refuses("directory names.*unreachable", old, recorded=[OTHER])
            chosen = make(old, source="b", recorded=[NEW])
            self.assertEqual((chosen.abandoned, chosen.is_retirable), ([NEW], serves))
        self.assertEqual(make(node("a", [1], NEW), recorded=[OLD, NEW]).abandoned, [])

    def test_replaced_member_knows_its_successor(self):
        problem = Problem("cluster_replaced", objects=[NEW])
        retired = node("b", [1], state="detached", problem=problem)
        self.refuses("recovered cluster.*unreachable", retired)
        self.assertEqual(make(node("a", [1], NEW), retired).source.name, "a")

    def test_interrupted_recovery_keeps_its_source(self):
        left = node("b", [1])
        left.intent = RecoveryRecord("a", 1, ADDRESSES, OLD, 1)
        self.refuses("was interrupted", left)

    def test_confirmation_does_not_cover_later_writes(self):
        source, other = node("a", [1, 2], NEW, serves=True), node("b", [1, 3, 4])
        other.intent = RecoveryRecord("a", 2, ADDRESSES, OLD, 3)
        self.assertEqual(make(source, other).source, source)
        other.intent = replace(other.intent, last_index=2)
        self.refuses("separate clusters", source, other)

    def test_confirmation_does_not_cover_a_source_that_has_lost_writes(self):
        source, other = node("a", [1, 2], NEW, serves=True), node("b", [1, 3, 4])
        other.intent = RecoveryRecord("a", 3, ADDRESSES, OLD, 3)
        self.refuses("separate clusters", source, other)

    def test_prompt_names_only_real_losses(self):
        found = Inventory([node("a", [1]), node("b", [1, 2])], {}, {})
        self.assertRegex(recover.prompt(plan.make(found, "a"), found), "loses are discarded")
        self.assertRegex(recover.prompt(plan.make(found, "b"), found), "^No write")

    def test_member_without_identity_has_data(self):
        nameless = node("a", [1, 2], None, state="detached")
        self.refuses("separate clusters", nameless, node("b", [1]))
        self.assertEqual(make(nameless).source, nameless)

    def test_no_loss_goes_unreported(self):
        """Each member has a common history, then its own, and has compacted some of them."""
        rng = random.Random(SEED)
        for _ in range(ROUNDS):
            common = list(range(1, rng.randrange(8)))
            histories = [common + [s + i for i in range(rng.randrange(4))] for s in (100, 200)]
            source, other = (node(name, h) for name, h in zip("ab", histories, strict=True))
            for each in (source, other):
                base = each.data.base = rng.choice([0, rng.randint(0, each.data.applied)])
                each.data.entries = {i: time for i, time in each.data.times.items() if i > base}
                floor = each.data.floor = rng.choice([0, rng.randint(0, each.data.applied)])
                for index in range(1, floor + 1):
                    if rng.random() < 0.5:
                        del each.data.times[index]
                    else:
                        each.data.times[index] = None
            lost = set(range(len(common) + 1, len(histories[1]) + 1))
            loss, case = plan.loss(source, other), (source.data, other.data)
            self.assertLessEqual(set(loss.indexes), lost, case)
            if lost:
                self.assertTrue(loss, case)
            if not loss.doubt:
                self.assertEqual(set(loss.indexes), lost, case)
            if not lost and max(source.data.base, other.data.base) < len(common):
                self.assertFalse(loss, case)

    def compacted(self, name, times, floor):
        """The writes up to the floor have left no row, but are still in the log."""
        each = node(name, times, floor=floor, entries=dict(enumerate(times, 1)))
        each.data.times = {index: time for index, time in each.data.times.items() if index > floor}
        return each

    def test_equal_write_after_a_fork_confirms_nothing(self):
        for second, is_in_doubt in (2, False), (3, True):
            other = node("b", [1, second, 5], floor=2, entries={2: second})
            del other.data.times[2]
            self.assertEqual(bool(plan.loss(node("a", [1, 2, 5, 6]), other)), is_in_doubt)

    def test_compacted_deletion_in_a_fork(self):
        for times in [1, 5], [1, 5, 3]:
            self.refuses("forked", node("a", [1, 2, 3]), self.compacted("b", times, 2))

    def test_corrupt_log_confirms_nothing(self):
        source = node("a", [1, 2], applied=1, unapplied={2}, problem=Problem("log_damaged"))
        self.assertTrue(plan.loss(source, self.compacted("b", [1, 2], 2)))

    def test_predecessor_loses_nothing_that_it_has_compacted(self):
        source = node("a", [1, 2], floor=1, base=2)
        del source.data.times[1]
        self.assertFalse(plan.loss(source, node("b", [1, 2], NEW)))

    def test_command_without_an_event_is_in_doubt(self):
        for operation, method in (1, 0), (writes.KEYS, 2):
            row = {"index": 2, "header": writes.HEADER.pack(operation, 2, 0, 0, 0, 0, 0, method)}
            ahead = node("a", [1, 2])
            del ahead.data.times[2]
            writes.read_log(Mock(**{"rows.return_value": [row]}), ahead.data)
            for times in [1], [1, 5, 6]:
                self.assertIn("lost its event", str(plan.loss(node("b", times), ahead).doubt))
            self.assertFalse(plan.loss(node("b", [1, 2, 3]), ahead))
            self.assertEqual(make(ahead, node("b", [1])).source, ahead)

    def test_row_without_an_event_is_in_doubt(self):
        self.assertTrue(plan.loss(node("a", [1, None, 3], floor=2), node("b", [1, 4])).doubt)


class Records(unittest.TestCase):
    def member(self, name, history, applied, base):
        """history has a time and a new quota for each write, or None for a write of a key."""
        each = node(name, [time for time, _ in history], applied=applied, base=base)
        data = each.data
        data.chain = hash(tuple(history[:applied]))
        data.digests[writes.QUOTA] = self.quota(history[:applied])
        data.unapplied = set(range(applied + 1, len(history) + 1))
        for index, (_, quota) in enumerate(history, 1):
            if quota and index <= base:
                del data.times[index]
            elif quota or index > applied:
                data.logged[index] = writes.QUOTA if quota else "etcd put"
        return each

    def quota(self, history):
        return next((quota for _, quota in reversed(history) if quota), None)

    def test_no_lost_quota_goes_unreported(self):
        rng = random.Random(SEED)
        for _ in range(ROUNDS):
            common, own, missed = (
                [(start + i, rng.choice([None, 1, 2])) for i in range(rng.randrange(4))]
                for start in (1, 100, 200)
            )
            nodes = []
            for name, history in ("a", common + own), ("b", common + missed):
                applied = rng.choice([len(history), rng.randint(0, len(history))])
                nodes.append(self.member(name, history, applied, rng.randint(0, applied)))
            loss, case = plan.loss(*nodes), [each.data for each in nodes]
            self.assertTrue(all(index > len(common) for index in loss.indexes), case)
            if self.quota(missed) not in (None, self.quota(common + own)):
                self.assertTrue(loss, case)

    def test_equal_tables_with_an_unapplied_change(self):
        history = [(1, 1), (2, 2), (3, 1)]
        for own, other in ((2, 1), (3, 3)), ((1, 1), (2, 1)):
            nodes = (self.member("a", history[:last], applied, 0) for last, applied in (own, other))
            self.assertEqual(plan.loss(*nodes).indexes, [other[0]])

    def test_unreadable_tables_equal_nothing(self):
        self.assertFalse(writes.equal_tables(writes.Writes(errors=["bad page"]), writes.Writes()))

    def test_position(self):
        row, data = {"index": 9, "floor": 2, "chain": -7, "base": 5}, writes.Writes()
        writes.read_position(Mock(rows=lambda _: [row]), data)
        self.assertEqual(data, writes.Writes(applied=9, floor=2, chain=-7, base=5))

    def test_keys_of_a_revoked_lease_are_lost(self):
        other = node("b", [1, 2], logged={2: writes.LEASE})
        writes.read_history(Mock(rows=lambda _: [{"index": 2, "time": 2, "count": 1}]), other.data)
        self.assertEqual(plan.loss(node("a", [1]), other).indexes, [2])

    def test_every_method_is_classified(self):
        header = Path(__file__).parents[2] / "src/state/keys/key_request.h"
        methods = re.findall(r"^\tKEY_(\w+) = (\d+)", header.read_text(), re.MULTILINE)
        known = {*writes.KEY_WRITES, *writes.WITHOUT_HISTORY, writes.RECORD}
        ignored = {name for name, number in methods if int(number) not in known}
        self.assertEqual(ignored, {"COMPACT", "LEASE_EXPIRE", "RANGE"})

    def test_mirrors_crowd_out_no_loss(self):
        names = [f"store/mirror:/p/{n}" for n in range(recover.NAMES_SHOWN)] + ["/key", "quota"]
        lost = [{"names": names, "applied": True, "tables": ["b"]}]
        text = recover.format_choice({"from": "a", "lost": lost, "doubts": []})
        self.assertRegex(text, "writes\n +quota: .*\n +/key: ")


@patch("time.sleep", Mock())
class Waiting(unittest.TestCase):
    def test_restarting_workers_are_awaited(self):
        retired = node("a", [1])
        retired.session = member_reading(("starting", None), ("detached", OLD))
        inventory.confirm_quorum(retired, 60)
        self.assertEqual((retired.cluster_id, retired.is_active), (OLD, False))

    def test_crash_recovery_is_awaited(self):
        surveys = [survey_of(answer("a"), cause=Cause.STARTING), survey_of(answer("a"))]
        with patch.object(Survey, "take", side_effect=surveys):
            self.assertIs(inventory.settled_survey(Login({}), 60), surveys[1])

    def test_member_whose_query_fails_is_not_given_up(self):
        survey = survey_of(answer("a"), cause=Cause.QUERY_FAILED)
        self.assertRaisesRegex(OSError, "down", inventory.unsettled, survey)

    def test_server_that_has_just_started_is_reached(self):
        session = Mock(side_effect=[psycopg.OperationalError(), "the session"])
        with patch.multiple(discovery, Session=session, find_cause=lambda *_: Cause.LOGIN_REFUSED):
            self.assertEqual(Discovery({}, 60, False, None).connect(Probe({})), "the session")

    def test_only_passing_warnings_are_awaited(self):
        passing, lasting = (
            MemberState("a", health="WARNING", message=code, problems=[Problem(code)])
            for code in ("member_silent", "certificate_expiring")
        )
        states, warn = Mock(side_effect=[passing, passing, lasting, lasting]), Mock()
        with patch.multiple(recover, state_of=states, warn=warn):
            recover.await_health([node("a", [1])], 60)
            warn.assert_called_once_with('"a" reports: certificate_expiring')
            states.side_effect = lambda _: passing
            recover.await_health([node("a", [1])], 0)
            warn.assert_called_with('"a" reports: member_silent')

    def test_changed_stakes_are_confirmed_again(self):
        """A member gets another write after the first confirmation."""
        surveys = [Inventory([node("a", [1]), node("b", t)], {}, {}) for t in ([1, 2], [1, 2, 3])]
        steps = dict.fromkeys(("show", "progress", "execute"), Mock())
        confirm = Mock(side_effect=[None, CommandError("not confirmed")])
        request = request_for("a", confirm)
        with (
            patch.object(inventory, "take", side_effect=surveys),
            patch.multiple(recover, stop=Mock(return_value=False), **steps),
        ):
            self.assertRaisesRegex(CommandError, "not confirmed", recover.recover, request, {})

    def test_confirmation_covers_no_other_source(self):
        """A member overtakes the chosen one while the prompt is open."""
        surveys = [Inventory([node("a", [1, 2]), node("b", t)], {}, {}) for t in ([1], [1, 2, 3])]
        request, stop = request_for(None, Mock()), Mock()
        with (
            patch.object(inventory, "take", side_effect=surveys),
            patch.multiple(recover, stop=stop, show=Mock(), progress=Mock()),
        ):
            self.assertRaisesRegex(CommandError, "changed meanwhile", recover.recover, request, {})
        stop.assert_not_called()

    def test_abandoning_is_confirmed(self):
        """Nothing is founded or rebuilt."""
        found = Inventory([node("b", [1], serves=True)], {}, {}, {NEW})
        confirm = Mock(side_effect=CommandError("not confirmed"))
        request = request_for("b", confirm)
        with (
            patch.object(inventory, "take", return_value=found),
            patch.multiple(recover, show=Mock(), progress=Mock(), verify=MagicMock()),
        ):
            self.assertRaisesRegex(CommandError, "not confirmed", recover.recover, request, {})


class Neighbors(unittest.TestCase):
    def test_failed_comparison_of_grants(self):
        lost, differing = MagicMock(), MagicMock()
        lost.rows.side_effect = psycopg.OperationalError("connection lost")
        differing.rows.return_value = [{"name": "app", "value": "read"}]
        with patch.object(access, "warn") as warn, patch.object(access, "state_of"):
            access.warn_of_drift(MagicMock(), [lost, differing])
        self.assertRegex(str(warn.call_args_list), "(?s)could not compare.*for: app")

    def test_replace_keeps_the_right_cluster(self):
        def check(own, its, state="active", listed=None):
            bundle = Mock(cluster_id=listed, accepts=lambda each: each == listed)
            change = Mock(bundle=bundle)
            change.session.cluster_id.return_value = own
            with patch.object(member, "state_of", return_value=MemberState("a", state)):
                member.Change.check_direction(change, Mock(), its)

        check(NEW, OLD)
        check(OLD, NEW, "detached")
        check(OLD, OTHER, listed=OLD)
        self.assertRaisesRegex(CommandError, "takes precedence", check, OLD, NEW)
        self.assertRaisesRegex(CommandError, "takes precedence", check, OTHER, OLD, listed=OLD)

    def test_copy_does_not_resume_beside_its_original(self):
        change = Mock(current={"node_id": 2}, is_at=lambda _: False, is_healthy=lambda: True)
        target = Mock()
        copied = MemberState("b", node_id=2, problems=[Problem("data_directory_copied")])
        self.enterContext(patch.object(member, "state_of", return_value=copied))
        self.enterContext(patch.object(member, "confirm"))
        with self.assertRaisesRegex(CommandError, "still runs"):
            member.resume_copy(change, target, Member.parse("b"))
        target.run_long.assert_not_called()
        change.is_healthy = lambda: False
        member.resume_copy(change, target, Member.parse("b"))
        target.run_long.assert_called_once()

    def test_grants_reach_no_other_cluster(self):
        own = answer("a")
        survey = survey_of(own, answer("b", OTHER), answer("c", None))
        self.assertEqual(survey.members_of(own), ({"a": own.session}, ["b", "c"]))
        self.assertEqual(survey.members_of(own, or_empty=True)[1], ["b"])

    def test_nothing_is_discarded_for_a_source_without_quorum(self):
        source, target = Mock(is_serving=lambda: False), Mock()
        with self.assertRaisesRegex(CommandError, "not serving"):
            rebuilding.admit(source, target, 0, discard=True)
        self.assertEqual(target.mock_calls, [])

    def test_plan_of_a_restore_has_no_password(self):
        own = {"name": "a", "is_self": True, "conninfo": "host=a password=hunter2"}
        founder = Mock(members=lambda: [own], rows=lambda _: [{"extension": 1, "cluster_id": OLD}])
        with patch.object(refounding, "settled_state_of"):
            made = refounding.Refounding.make_plan(Mock(founder=founder), None)
        self.assertEqual(made.addresses, {"a": "host=a"})

    def test_restore_counts_the_objects(self):
        file = Mock(cluster_id=None, counts={"resources": 2, "keys": 3})
        job = Mock(is_finished=False)
        job.founder.rows.return_value = [{"resources": 2, "keys": 2, "changed": False}]
        with self.assertRaisesRegex(CommandError, "3 keys, of which 2 were found"):
            snapshot.check_contents(job, file, is_resumed=False)

    def test_verify_advises_a_rebuild_only_from_a_majority(self):
        def hint(*verdicts):
            rows = [dict.fromkeys(verify.COLUMNS, "a") | {"agrees": each} for each in verdicts]
            connect = Mock(return_value=Mock(members=list, run_long=lambda *_: rows))
            with patch.multiple(verify, connect=connect, check_unfinished=Mock(), report=Mock()):
                with self.assertRaises(CommandError) as caught:
                    verify.run(None)
            return caught.exception.hint

        self.assertIn("member replace", hint(False, True, True))
        self.assertNotIn("member replace", hint(False, True, None))
        self.assertIn("storectl status", hint(False))

    def test_status_prints_no_password(self):
        commands = Commands(Mock(bundle=None), "host=a password=hunter2 sslpassword=hunter3", None)
        self.assertEqual(commands.here("recover"), "storectl recover --dsn host=a")

    def test_status_lets_no_member_weaken_tls(self):
        finder = Mock(probes={}, shared={"sslmode": "verify-full"})
        Discovery.visit(finder, ADDRESSES["b"], "host=b sslmode=disable")
        finder.start.assert_called_once_with(
            {"host": "b", "port": "5432", "sslmode": "verify-full"}
        )


class Backups(unittest.TestCase):
    def setUp(self):
        self.path = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def file(self, cluster, *, is_empty=False):
        """It was saved after OLD was founded, and before OTHER."""
        time = datetime.fromtimestamp(2, UTC)
        return Mock(prefix=b"", cluster_id=cluster, saved_at=time, revision=1, is_empty=is_empty)

    def test_file_without_cluster_id_is_kept_in_case_of_doubt(self):
        check, old = backup_files.check_supersedes, self.file(None)
        check(self.file(OLD), old)
        self.assertRaisesRegex(CommandError, "older than", check, self.file(OTHER), old)
        self.assertRaisesRegex(CommandError, "has data", check, self.file(OLD, is_empty=True), old)

    def test_metrics_replace_no_other_file(self):
        notes = self.path / "notes"
        notes.write_text("text")
        with self.assertRaisesRegex(CommandError, "not a metrics file"):
            backup_files.write_metrics(notes, self.file(OLD))
        self.assertRaises(FileNotFoundError, write_file, self.path / "missing/../notes", b"")
        self.assertEqual(notes.read_text(), "text")

    def test_part_of_a_running_backup_is_kept(self):
        with patch.object(backup_files, "SnapshotFile"), backup_files.received(self.path, [b"a"]):
            backup_files.delete_abandoned_parts(self.path)
            self.assertEqual([part.read_bytes() for part in self.path.iterdir()], [b"a"])


class Directory(unittest.TestCase):
    def setUp(self):
        self.path = Path(self.enterContext(tempfile.TemporaryDirectory()))
        issuing.issue(issuing.Request(self.path, [Member.parse("a")]))

    def test_unrelated_cluster_is_not_recorded(self):
        for its, recorded in (OLD, OLD), (OTHER, OLD), (NEW, NEW), (OLD, NEW):
            session = Mock(members=list, **{"cluster_id.return_value": its})
            recording.record(session, self.path / "admin")
            self.assertEqual(Bundle.load(self.path / "a").cluster_id, recorded)

    def test_repeated_rotation_step_keeps_the_old_key(self):
        old, rotation = (self.path / "ca.key").read_bytes(), Rotation(self.path, 365)
        rotation.begin(None)
        rotation.enter("reissue")
        rotation.write()
        self.assertEqual((rotation.retire() / "old.key").read_bytes(), old)

    def test_rotation_without_the_old_key_retires_no_key(self):
        (self.path / "ca.key").unlink()
        rotation = Rotation(self.path, 365)
        rotation.begin(None)
        rotation.enter("reissue")
        rotation.write()
        self.assertEqual([path.name for path in rotation.retire().iterdir()], ["old.crt"])

    def test_keys_of_a_rotation_are_private(self):
        rotation = Rotation(self.path, 365)
        rotation.begin(None)
        rotation.enter("reissue")
        modes = {path.stem: path.stat().st_mode & 0o777 for path in rotation.state.glob("*.key")}
        self.assertEqual(modes, {"old": 0o600, "new": 0o600, "admin": 0o600})

    def test_rotation_waits_until_the_old_ca_is_refused(self):
        rotation = Rotation(self.path, 365)
        rotation.begin(None)
        rotation.enter("reissue")
        rotation.enter("drop")
        checks, obstacle = (
            Mock(rotation=rotation),
            rotation_checks.RotationChecks.connection_obstacle,
        )
        checks.refusals.side_effect = [{"PostgreSQL": None}, {"PostgreSQL": "unknown ca"}]
        self.assertIsNone(obstacle(checks, None))
        checks.refusals.side_effect = [{"PostgreSQL": None}] * 2
        self.assertIn("still accepts", str(obstacle(checks, None)))

    def test_rotation_overwrites_no_shared_ca(self):
        shared = Path(self.enterContext(tempfile.TemporaryDirectory()), "shared")
        for path in (self.path / name for name in ("ca.key", "ca.crt", "a/ca.crt")):
            path.rename(shared)
            path.symlink_to(shared)
            with self.assertRaisesRegex(CommandError, "would overwrite .*shared"):
                Rotation(self.path, 365).begin(None)
            shared.replace(path)

    def test_rotation_cuts_off_no_unlisted_member(self):
        rotation, session = Rotation(self.path, 365), Mock(members=lambda: [{"name": "b"}])
        rotation.begin(None)
        survey = Mock(listed=ADDRESSES, find=lambda *_: Mock(session=session))
        with patch.object(Survey, "take", return_value=survey):
            self.assertRaisesRegex(
                CommandError, "members: b", rotation_checks.RotationChecks, rotation
            )


def corrupt(rng, data):
    data = bytearray(data)
    for _ in range(rng.randint(1, 4)):
        at = rng.randrange(len(data) + 1)
        data[at : at + rng.choice([0, 1, 1, 1, 9])] = rng.randbytes(rng.choice([0, 1, 1, 1, 9]))
    return bytes(data)


class Fuzzing(unittest.TestCase):
    def test_log_entries(self):
        rng = random.Random(SEED)
        sql = writes.HEADER.pack(1, 7, 0, 0, 0, 0, 0, 0) + b"\0v1\0Pod\0shop\0web\0"
        put = writes.HEADER.pack(writes.KEYS, 7, 0, 0, 0, 0, 0, 1) + bytes(12) + b"\n\x03key"
        self.assertEqual([*map(writes.unapplied_name, (sql, put))], ["shop/web (Pod)", "key"])
        quota = writes.HEADER.pack(writes.KEYS, 7, 0, 0, 0, 0, 0, writes.RECORD) + bytes(12)
        quota += writes.QUOTA_SECTION
        for _ in range(ROUNDS):
            entry, found = corrupt(rng, rng.choice([sql, put, quota])), node("a", [], applied=0)
            row = {"index": 1, "header": entry, "data": entry}
            found.session.rows = lambda query, *_, row=row: [] if "array_agg" in query else [row]
            writes.read_log(found.session, found.data)
            self.assertIsInstance(writes.names(found.session, found.data, {1})[1][0], str)
            recover.describe_member(found)

    def test_pem_files(self):
        rng = random.Random(SEED)
        source = Path(os.environ["CA_DIRECTORY"])
        texts = [(source / name).read_bytes() for name in ("ca.crt", "ca.key")]
        with tempfile.NamedTemporaryFile() as file:
            path = Path(file.name)
            for _ in range(ROUNDS // 2):
                text = bytearray(rng.choice(texts) + rng.choice([b"", *texts]))
                for _ in range(rng.randint(1, 3)):
                    text[rng.randrange(len(text))] = rng.choice(b"ABCQgw0/+=-\n")
                path.write_bytes(corrupt(rng, text) if rng.random() < 0.2 else text)
                self.assertNotIn(b"PRIVATE KEY", pem.public_part(path.read_bytes()))
                with suppress(CommandError):
                    pem.encode([each for each in pem.read_certificates(path) if pem.expiry(each)])
                with suppress(CommandError):
                    pem.encode_key(pem.read_key(path))


if __name__ == "__main__":
    unittest.main()
