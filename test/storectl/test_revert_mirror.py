"""Reverts to a time, with a mirror of a simulated API server.  Run by 573_revert_mirror.pl."""

import sys
import unittest
from unittest.mock import patch

from test_api_mirror import MirrorCase

from storectl import cli
from storectl.mirror import api_follower
from storectl.undo import dating
from storectl.undo.cluster import Cluster

UNKNOWN = r"(?s)\A1\n.*at that time is not known: {}.*--to REVISION"


class Revert(MirrorCase):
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

    def revert(self, to, *, asks_cluster=True):
        """Return the exit status and the output."""
        words = ["storectl", "revert", "cm/first", "-nshop", "-oyaml", f"--to={to}"]
        words += [f"--origin={self.origin}", f"--dsn=dbname=postgres user={self.role}"]
        words += [f"--kubeconfig={self.kubeconfig}"] * asks_cluster
        start = self.log.tell()
        with patch.object(sys, "argv", words):
            status = cli.main()
        return f"{status}\n{self.log.getvalue()[start:]}"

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


if __name__ == "__main__":
    unittest.main()
