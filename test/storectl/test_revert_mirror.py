"""Revert and undelete, with a mirror of a simulated API server.  Run by 573_revert_mirror.pl."""

import math
import sys
import unittest
from dataclasses import replace
from unittest.mock import patch

from test_api_mirror import MirrorCase

from storectl import cli
from storectl.mirror import api_follower, api_reader
from storectl.mirror.target import Target
from storectl.undo import dating
from storectl.undo.cluster import Cluster

UNKNOWN = r"(?s)\A1\n.*at that time is not known: {}.*--to REVISION"


class UndoCase(MirrorCase):
    def setUp(self):
        super().setUp()
        self.enterContext(patch.object(Cluster, "has_origin", lambda *_: True))
        self.enterContext(patch.object(Cluster, "get", self.live))
        self.enterContext(patch.object(Cluster, "forget", lambda _: None))
        self.role = f"reader{self.origin}"
        self.session.rows(f'CREATE ROLE "{self.role}" LOGIN')
        self.value("SELECT store.grant_read(origin => %s, role => %s)", f'"{self.role}"')
        self.server.refusals = {"/secrets": 403}
        self.write("old")
        self.start()
        self.follows()

    def live(self, *_):
        return self.server.objects["configmaps"]["first"]

    def write(self, value, **fields):
        self.server.write("configmaps", "first", {"data": {"a": value}} | fields)

    def now(self):
        return self.session.value("SELECT now()::text")

    def undo(self, command, *flags, target="cm/first", asks_cluster=False):
        """Return the exit status and the output."""
        words = ["storectl", command, target, "-nshop", "-oyaml", *flags]
        words += [f"--origin={self.origin}", f"--dsn=dbname=postgres user={self.role}"]
        words += [f"--kubeconfig={self.kubeconfig}"] * asks_cluster
        start = self.log.tell()
        with patch.object(sys, "argv", words):
            status = cli.main()
        return f"{status}\n{self.log.getvalue()[start:]}"


class Revert(UndoCase):
    def revert(self, to, *, asks_cluster=True):
        return self.undo("revert", f"--to={to}", asks_cluster=asks_cluster)

    def revision_of(self, value):
        query = """SELECT min(resource_version) FROM store.object_events
            WHERE origin = %s AND object #>> '{data,a}' = %s"""
        return self.value(query, value)

    def restart_late(self):
        with patch.object(api_follower, "DELAY_SECONDS", 0):
            self.start()
            self.check_equal()

    def test_changes_while_the_mirror_is_stopped(self):
        before = self.now()
        self.follows()
        self.kill()
        self.write("good")
        time = self.now()
        self.write("bad")
        with patch.object(dating, "CATCH_UP_SECONDS", 0):
            self.assertRegex(self.revert(time), UNKNOWN.format("the mirror has not seen"))
        self.restart_late()
        after = self.now()
        self.write("worse")
        self.assertRegex(self.revert(time), UNKNOWN.format(r".* has a gap \(delay\)"))
        self.assertRegex(self.revert(self.revision_of("good")), r"(?s)\A0\n.*a: good")
        self.assertRegex(self.revert(before), r"(?s)\A0\n.*a: old")
        self.assertRegex(self.revert(after), r"(?s)\A0\n.*a: bad")

    def test_revision_must_be_one_of_the_object(self):
        self.write("good")
        self.follows()
        self.follows()
        other = self.session.value("SELECT max(mod_revision) FROM store.keys")
        for revision in other, self.revision_of("old") - 1:
            self.assertRegex(self.revert(revision), r"(?s)\A2\n.*not a resourceVersion")

    def test_nul_is_kept(self):
        self.write("good", spec=[{"s": "a\0\ufffd", "k\0": 1, "k\ufffd": 2}])
        self.write("bad")
        self.check_equal()
        output = self.revert(self.revision_of("good"))
        for line in 's: "a\\0\ufffd"', '"k\\0": 1', "k\ufffd: 2":
            self.assertIn(line, output)

    def test_gap_in_which_the_object_did_not_change(self):
        self.kill()
        self.server.write("configmaps", "other", {})
        time = self.now()
        self.restart_late()
        self.write("bad")
        self.assertRegex(self.revert(time), r"(?s)\A0\n(?!.*gap).*a: old")

    def test_open_gap_needs_the_word_of_the_cluster(self):
        self.server.end_watches({"/configmaps": 403})
        self.until(lambda: self.gaps("until IS NULL") == ["stale configmaps"])
        time = self.now()
        self.assertRegex(self.revert(time), r"(?s)\A0\n.*a: old")
        self.assertRegex(self.revert(time, asks_cluster=False), UNKNOWN.format(".* has a gap"))

    def test_gap_of_a_new_kind_concerns_only_that_kind(self):
        self.enterContext(patch.object(api_follower, "DELAY_SECONDS", 10**6))
        self.server.write("secrets", "s", {})
        time = self.now()
        self.write("bad")
        self.server.refusals = {}
        self.until(lambda: self.gaps(f"'{time}' BETWEEN since AND until") == ["new kind"])
        self.assertRegex(self.revert(time), r"(?s)\A0\n(?!.*gap).*a: old")

        # A gap that release 0.3 has recorded names no kinds.
        gaps = dating.gaps_of(self.session, self.origin)
        with patch.object(dating, "gaps_of", return_value=[replace(g, kind=None) for g in gaps]):
            self.assertRegex(self.revert(time), r"(?s)\A0\n.*a: old")

    def test_stale_kind_concerns_no_other(self):
        def parts():
            query = """SELECT array_agg(DISTINCT concat(p ->> 'kind', ' ', p ->> 'reason'))
                FROM store.mirror_gaps, jsonb_array_elements(parts) AS p
                WHERE prefix = %s || '/' AND p ->> 'until' IS NULL"""
            return self.value(query)

        self.server.end_watches({"/widgets": 403, "/secrets": 403})
        self.until(lambda: parts() == ["Widget stale"])
        time = self.now()
        self.write("good")
        self.assertRegex(self.revert(time), r"(?s)\A0\n.*a: old")

        # The mirror's own absence concerns all kinds, but only while it lasts.  Here the reader
        # does not notice it, as when changes wait for a slow store.
        self.enterContext(patch.object(api_reader, "PAUSE_SECONDS", math.inf))
        self.kill()
        self.write("missed")
        time = self.now()
        self.write("bad")
        with patch.object(api_follower, "DELAY_SECONDS", 0):
            self.start()
            self.until(lambda: self.revision_of("bad"))
        self.until(lambda: parts() == ["Widget stale"])
        later = self.now()
        self.write("worse")
        for _ in "during the gap", "and after it":
            self.assertRegex(
                self.revert(time), UNKNOWN.format(r".*\(delay\): changes of ConfigMap")
            )
            self.assertRegex(self.revert(later), r"(?s)\A0\n.*a: bad")
            self.server.refusals = {"/secrets": 403}
            self.follows()

    def test_change_that_arrived_just_after_the_time(self):
        self.enterContext(patch.object(api_follower, "DELAY_SECONDS", 10**6))
        self.enterContext(patch.object(dating, "DELAY_SECONDS", 10**6))
        time = self.now()
        self.write("old", status=1)
        self.assertNotIn("received a change", self.revert(time))
        self.write("good")
        output = self.revert(time)
        self.assertRegex(output, rf"(?s)\A0\n.*use --to {self.revision_of('good')}\n.*a: old")
        with patch.object(dating, "DELAY_SECONDS", 0):
            self.assertNotIn("received a change", self.revert(time))


class Undelete(UndoCase):
    def check_needs_partial(self):
        self.assertRegex(self.undo("undelete"), r"(?s)\A1\n(?!.*a: old).*no longer mirrored")
        self.assertRegex(self.undo("undelete", "--partial"), r"(?s)\A0\n.*no longer.*a: old")

    def test_kind_that_is_no_longer_mirrored(self):
        time = self.now()
        self.start("--skip-kinds=configmaps", "--relist")
        self.follows()
        self.check_needs_partial()
        self.assertRegex(self.undo("undelete", f"--at={time}"), r"(?s)\A0\n.*a: old")
        self.assertIn("ConfigMap is not mirrored", self.undo("undelete", f"--at={self.now()}"))

    def test_mirror_that_was_removed_during_a_gap(self):
        self.server.end_watches({"/widgets": 403})
        self.until(lambda: self.gaps("until IS NULL"))
        self.kill()
        Target(self.session, f"{self.origin}/".encode()).remove()
        self.check_needs_partial()

    def test_deletion_that_the_mirror_saw_is_trusted(self):
        self.follows()
        self.server.write("configmaps", "first", None)
        self.check_equal()
        self.follows()
        self.start("--skip-kinds=configmaps", "--relist")
        self.follows()
        self.assertRegex(self.undo("undelete"), r"(?s)\A0\n(?!.*ConfigMap/first).*a: old")

    def test_deletion_found_by_a_relist_is_named(self):
        self.kill()
        self.server.write("configmaps", "first", None)
        self.start("--relist")
        self.check_equal()
        self.assertRegex(self.undo("undelete"), r"(?s)\A0\n.*last changes of: ConfigMap/first")

    def test_error_names_a_kind_that_is_not_mirrored(self):
        for words in ["undelete"], ["revert", "--to=1s"]:
            self.assertIn("Pod is not mirrored", self.undo(*words, target="pod/none"))
            self.assertNotIn("not mirrored", self.undo(*words, target="cm/none"))


if __name__ == "__main__":
    unittest.main()
