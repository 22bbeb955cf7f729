"""An API mirror between a simulated API server and a real store.  Run by 531_api_faults.pl."""

import io
import itertools
import operator
import os
import random
import sys
import tempfile
import threading
import time
import unittest
from argparse import Namespace
from pathlib import Path
from unittest.mock import Mock, PropertyMock, patch

from fake_apiserver import GROUP, KINDS, FakeApiServer

from storectl import cli
from storectl.arguments import typed
from storectl.database import Session
from storectl.errors import CommandError
from storectl.etcd.messages import put
from storectl.kube.discovery import Resource
from storectl.kube.redaction import is_redacted
from storectl.mirror import api, api_follower, api_kinds, api_reader
from storectl.mirror.api_target import ApiTarget, Gap
from storectl.mirror.options import ApiOptions
from storectl.mirror.target import Target
from storectl.recording import recorder

SEED = int(os.environ.get("SEED") or 1)
ROUNDS = int(os.environ.get("MIRROR_ROUNDS", "12"))
TIMEOUT = int(os.environ.get("PG_TEST_TIMEOUT_DEFAULT", "180"))
ANNOTATIONS = (
    "kubectl.kubernetes.io/last-applied-configuration",
    "kapp.k14s.io/original",
    "openshift.io/token-secret.value",
    "unknown.example/copy",
)
NUMBERS = itertools.count()

api_follower.BATCH_SECONDS, api_follower.HEARTBEAT_SECONDS = 0.05, 0.5
api_kinds.PROBE_SECONDS = api_kinds.RETRY_SECONDS = api_kinds.DISCOVERY_SECONDS = 0.2
api_reader.SETTLE_SECONDS, api_reader.MAX_RETRY_SECONDS = 1, 0.2
api_reader.MAX_SKIPPED_RETRY_SECONDS = 0.2


class Killed(Exception):
    pass


class MirrorCase(unittest.TestCase):
    def setUp(self):
        self.log = self.enterContext(patch.object(sys, "stderr", io.StringIO()))
        self.enterContext(patch.object(sys, "stdout", self.log))
        self.session = Session({"dbname": "postgres"})
        self.origin = f"/case{os.getpid()}-{next(NUMBERS)}"
        self.kubeconfig = Path(self.enterContext(tempfile.TemporaryDirectory()), "config")
        self.enterContext(patch.dict(os.environ, XDG_STATE_HOME=str(self.kubeconfig.parent)))
        self.key_file = self.kubeconfig.parent / "storectl" / "marker-key"
        self.server = self.point_at(FakeApiServer())
        for plural in KINDS:
            self.server.write(plural, "first", {"data": {"a": "aHVudGVy"}})
        self.thread = self.error = None
        self.addCleanup(self.kill)

    def point_at(self, server):
        self.addCleanup(server.shutdown)
        self.kubeconfig.write_text(
            "{current-context: c, contexts: [{name: c, context: {cluster: c}}],"
            f" clusters: [{{name: c, cluster: {{server: '{server.url}'}}}}]}}"
        )
        return server

    def start(self, *flags):
        self.kill()
        words = ["mirror", f"--kubeconfig={self.kubeconfig}", f"--origin={self.origin}", *flags]
        options = Namespace(json=False, dsn="", certs=None)
        cli.build_parser("mirror").parse_args(words, options)
        prefix = api.prefix_of(options.origin)
        self.follower = api_follower.ApiFollower(typed(ApiOptions, options), prefix)

        def run(follower):
            try:
                follower.run()
            except Exception as error:
                self.error = error

        self.thread = threading.Thread(target=run, args=[self.follower], daemon=True)
        self.thread.start()

    def kill(self):
        """End the mirror without letting it write what it has queued."""
        while self.thread and self.thread.is_alive():
            if hasattr(self.follower, "kinds"):
                self.follower.kinds.error = Killed()
            self.thread.join(0.02)
        self.error = None

    def until(self, condition):
        deadline = time.monotonic() + TIMEOUT
        while not condition():
            self.assertIsNone(self.error)
            self.assertLess(time.monotonic(), deadline, self.log.getvalue())
            time.sleep(0.05)

    def value(self, query, *arguments):
        return self.session.value(query, self.origin, *arguments)

    def state(self):
        return self.value("SELECT state FROM store.mirrors WHERE prefix = %s || '/'")

    def follows(self):
        now = self.session.value("SELECT now()")
        query = """SELECT synced_at > %s AND gap IS NULL FROM store_internal.mirror_records
            WHERE is_checkpoint AND prefix = %s"""
        self.until(lambda: self.session.value(query, now, f"{self.origin}/".encode()))

    def fails(self, pattern):
        self.thread.join(TIMEOUT)
        self.assertIsInstance(self.error, CommandError)
        self.assertRegex(str(self.error), pattern)

    def gaps(self, condition="true"):
        query = "SELECT array_agg(reason ORDER BY revisions) FROM store.mirror_gaps"
        query += " WHERE prefix = %s || '/' AND reason NOT IN ('delay', 'stalled', 'unverified')"
        return self.value(f"{query} AND {condition}") or []

    def copy(self, kind):
        query = "SELECT jsonb_object_agg(name, object - 'kind' - 'apiVersion') FROM store.objects"
        return self.value(f"{query} WHERE origin = %s AND kind = %s", kind) or {}

    def both_sides(self):
        plurals = "configmaps", "widgets"
        return [self.copy(KINDS[p]) for p in plurals], [self.server.objects[p] for p in plurals]

    def check_equal(self):
        self.follows()
        self.assertEqual(*self.both_sides())

    def deletions(self):
        query = "SELECT count(*) FROM store.object_events WHERE origin = %s AND type = 'DELETED'"
        return self.value(query)

    def shut_down_source(self):
        self.server.end_watches({"": 503})
        self.until(lambda: self.state() != "following")


class Faults(MirrorCase):
    def test_random_faults_never_end_in_following_with_a_wrong_copy(self):
        chance, server = random.Random(SEED), self.server
        snapshots = [server.snapshot()]

        def write(**options):
            plural, name = chance.choice(["configmaps", "widgets"]), chance.choice("abc")
            exists = name in server.objects[plural]
            fields = None if exists and chance.random() < 0.3 else {"n": chance.random()}
            server.write(plural, name, fields, **options)

        self.start("--compare-interval=0.3")
        self.check_equal()
        for _ in range(ROUNDS):
            fault = chance.choice(["restore", "restore", "compact", "tamper", "kill"])
            if fault == "tamper":
                write(silently=True)
                self.until(lambda: operator.eq(*self.both_sides()))
            elif fault != "kill":
                self.shut_down_source()
            if fault == "restore":
                server.restore(chance.choice(snapshots))
            for _ in range(chance.randrange(8)):
                write()
            if fault == "compact":
                server.compacted = server.revision
            server.refusals = {}
            if fault == "kill":
                self.start("--compare-interval=0.3")
            self.check_equal()
            snapshots.append(server.snapshot())

    def test_restore_that_reuses_a_version_for_the_same_object(self):
        snapshot = self.server.snapshot()
        self.server.write("widgets", "first", {"n": "lost"})
        self.start()
        self.check_equal()
        self.kill()
        self.server.restore(snapshot)
        self.server.write("widgets", "first", {"n": "kept"})
        self.start()
        self.check_equal()
        self.assertEqual(self.gaps(), ["initial copy", "repair"])

    def test_restore_that_changes_no_object_of_a_kind(self):
        snapshot = self.server.snapshot()
        for _ in range(5):
            self.server.write("events", "noise", {})
        self.start()
        self.check_equal()
        self.shut_down_source()
        self.server.restore(snapshot)
        self.server.refusals = {}
        self.follows()
        self.server.write("widgets", "below-the-old-position", {})
        self.assertIn("went back", self.log.getvalue())
        self.until(lambda: len(self.copy("Widget")) == 2)

    def test_lost_event_is_found_by_metadata_and_the_gap_covers_it(self):
        self.enterContext(patch.object(api_reader, "WHOLE_COMPARISON_EVERY", 10**9))
        self.start("--compare-interval=0.3")
        self.check_equal()
        for number in range(40):  # comparisons must not mistake these for differences
            self.server.write("widgets", f"w{number % 3}", {"n": number})
            self.until(lambda n=number: len(self.server.lists) > n / 2)
        self.check_equal()
        self.assertEqual(self.gaps(), ["initial copy"])
        now = self.session.value("SELECT now()::text")
        self.server.write("widgets", "first", None, silently=True)
        self.until(lambda: "first" not in self.copy("Widget"))
        self.check_equal()
        self.assertEqual(self.gaps(f"'{now}' BETWEEN since AND until"), ["repair"])
        self.assertIn(("widgets", 50, True), self.server.lists)

    def test_each_version_is_kept_once_across_kills(self):
        self.start()
        self.check_equal()
        for number in range(300):
            self.server.write("widgets", "first", {"n": number})
            if number % 100 == 50:
                self.until(lambda n=number: self.copy("Widget")["first"].get("n", 0) > n - 40)
                self.start()
        self.check_equal()
        query = """SELECT jsonb_agg(object -> 'n' ORDER BY resource_version)
            FROM store.object_events WHERE origin = %s AND kind = 'Widget'"""
        self.assertEqual(self.value(query), [None, *range(300)])

    def test_full_quota_stalls_the_mirror_until_there_is_space(self):
        def stalls():
            return self.log.getvalue().count("stalled until there is free space")

        self.value("SELECT store.set_quota(convert_to(%s || '/', 'UTF8'), 1)")
        self.start()
        self.until(stalls)
        self.until(lambda: self.state() == "stalled")  # even in the first copy
        self.assertEqual(stalls(), 1)
        self.value("SELECT store.set_quota(convert_to(%s || '/', 'UTF8'), NULL, '100 kB')")
        self.check_equal()
        before = stalls()
        for size in 200_000, 1:
            self.server.write("widgets", "first", {"n": "x" * size})
        self.until(lambda: stalls() > before)
        self.value("SELECT store.remove_quota(convert_to(%s || '/', 'UTF8'))")
        self.check_equal()
        query = """SELECT jsonb_agg(length(object ->> 'n') ORDER BY resource_version)
            FROM store.object_events WHERE origin = %s AND kind = 'Widget'"""
        self.assertEqual(self.value(query), [None, 200_000, 1])

    def test_objects_beyond_the_limits_leave_a_placeholder(self):
        deep = {}
        for _ in range(127):
            deep = {"a": deep}
        self.start()
        self.follows()
        self.server.write("widgets", "large", {"a": "x" * 2_000_000})
        self.server.write("widgets", "deep", {"a": deep})
        self.server.write("widgets", "x" * 3000, {})
        self.server.write("widgets", "deepest-allowed", deep)
        self.until(lambda: "deepest-allowed" in self.copy("Widget"))
        reasons = sorted(o.get("unreadable", "")[-13:] for o in self.copy("Widget").values())
        self.assertEqual(reasons, ["", "", "8 levels deep", "for the store", "request_bytes"])
        self.assertEqual(self.log.getvalue().count("storing only the name"), 3)

    def test_pages_shrink_for_large_objects(self):
        for number in range(60):
            self.server.write("events", str(number), {"a": "x" * 1000})
        with patch("storectl.mirror.api_source.PAGE_BYTES", 3000):
            self.start("--kinds=events")
            self.follows()
        self.assertEqual([limit for _, limit, _ in self.server.lists[:3]], [50, 2, 2])
        self.assertEqual((len(self.copy("Event")), self.copy("Widget")), (61, {}))


class Guards(MirrorCase):
    def check_stale(self, refusals):
        self.server.end_watches(refusals)
        expected = ["stale widgets example com"]
        self.until(lambda: self.gaps("until IS NULL") == expected or self.deletions())
        self.assertNotEqual(self.state(), "following")
        self.assertEqual(self.deletions(), 0)

    def recover(self):
        self.server.has_group, self.server.refusals = True, {}
        self.check_equal()
        self.assertEqual(self.deletions(), 0)

    def test_unavailable_kind_is_stale_and_not_deleted(self):
        self.start()
        self.check_equal()
        self.check_stale({"/widgets": 403})
        self.server.write("configmaps", "meanwhile", {})
        self.until(lambda: "meanwhile" in self.copy("ConfigMap"))
        self.recover()
        self.check_stale({"/widgets": 404, GROUP: 503})
        self.recover()
        self.assertIn("widgets.example.com are stale", self.log.getvalue())

    def test_kind_is_removed_only_if_nothing_defines_it(self):
        self.start()
        self.check_equal()
        for extra, status in (
            ({}, 503),
            ({"widgets.example.com": {}}, 404),
            ({"v1.example.com": {"spec": {"service": {"name": "backend"}}}}, 404),
        ):
            self.server.has_group, self.server.extra = False, extra
            self.check_stale({"/widgets": status})
            self.recover()
        self.server.has_group, self.server.extra = False, {}
        self.server.end_watches({"/widgets": 404})
        self.until(lambda: not self.copy("Widget"))
        self.follows()
        self.assertEqual(self.deletions(), 1)

    def test_incomplete_list_deletes_nothing(self):
        for number in range(60):
            self.server.write("widgets", str(number), {})
        self.start()
        self.check_equal()
        self.server.write("events", "noise", {})
        self.server.later_pages_fail, self.server.compacted = True, self.server.revision
        self.check_stale({})
        self.server.later_pages_fail = False
        self.recover()

    def test_list_without_a_version_deletes_nothing(self):
        def list_without_version(plural, *arguments):
            if plural == "widgets":
                return {"items": [], "metadata": {"resourceVersion": ""}}
            return FakeApiServer.list(self.server, plural, *arguments)

        self.start()
        self.check_equal()
        with patch.object(self.server, "list", list_without_version):
            self.server.write("events", "noise", {})
            self.server.compacted = self.server.revision
            self.server.end_watches({})
            self.until(lambda: "has no resourceVersion" in self.log.getvalue() or self.deletions())
            self.assertEqual(self.deletions(), 0)
        self.recover()

    def test_kind_that_was_never_available_is_skipped(self):
        self.server.refusals = {"/secrets": 403, GROUP: 503}
        self.start()
        self.follows()
        self.assertRegex(self.log.getvalue(), f"(?s)skipping {GROUP}.*skipping secrets")
        self.server.refusals = {}
        self.until(lambda: self.copy("Widget") and self.copy("Secret"))
        self.check_equal()
        self.assertIn("new kind", self.gaps())
        self.assertEqual(self.copy("Event"), {})

    def test_kind_that_appeared_unseen_has_a_gap_even_without_objects(self):
        self.server.write("widgets", "first", None)
        self.start("--skip-kinds=widgets")
        self.follows()
        self.start()
        self.follows()
        self.assertEqual(self.gaps(), ["initial copy", "new kind"])

    def test_new_kind_does_not_hide_a_delay_of_the_others(self):
        self.start("--skip-kinds=widgets")
        self.follows()
        self.kill()
        self.server.write("configmaps", "first", {"n": "late"})
        self.enterContext(patch.object(api_follower, "DELAY_SECONDS", 0))
        self.start()
        self.check_equal()
        self.assertEqual(self.gaps(), ["initial copy", "relist"])

    def test_kind_that_is_just_being_skipped_is_not_stale(self):
        reader, follower = Mock(is_skipped=False), Mock()
        type(reader).problem = PropertyMock(side_effect=["", "forbidden"])
        follower.kinds.readers = {"secrets": reader}
        self.assertEqual(api_follower.ApiFollower.note_problems(follower), [reader])
        follower.target.note_stale.assert_not_called()

    def test_recording_that_copies_no_kind_is_given_up(self):
        target, process = Mock(), Mock(**{"poll.side_effect": [None, None, 0]})
        type(target.state).owner = PropertyMock(side_effect=itertools.count())
        target.now.side_effect = itertools.count(step=recorder.VERIFY_SECONDS + 1)
        with patch.multiple(
            recorder,
            spawn=Mock(return_value=process),
            status_of=Mock(return_value=recorder.Status("copying")),
            stop=Mock(),
            last_words=Mock(),
        ):
            with self.assertRaisesRegex(CommandError, "nothing can be recorded"):
                recorder.restart(Mock(), target, relist=False)

    def test_new_kind_does_not_hide_the_removal_of_another(self):
        target = ApiTarget(self.session, f"{self.origin}/".encode())
        target.note_gap(Gap("new kind"), None)
        target.note_gap(Gap("removed kind"), None)
        self.assertEqual(target.state.gap, "relist")

    def test_removed_mirror_keeps_its_gaps_and_can_start_again(self):
        self.start()
        self.follows()
        self.kill()
        Target(self.session, f"{self.origin}/".encode()).remove()
        self.assertEqual((self.gaps(), self.state()), (["initial copy", "removed"], None))
        self.start()
        self.check_equal()

    def test_plural_of_the_core_group_means_only_that(self):
        kinds = [Resource(group, "v1", "S", "secrets", True, frozenset()) for group in ("", "a.b")]
        self.assertEqual([api_kinds.matches(kind, ["secrets"]) for kind in kinds], [True, False])

    def test_singular_names_a_kind(self):
        self.start("--skip-kinds=Secret", "--kinds=*,event")
        self.follows()
        self.assertEqual([list(self.copy(kind)) for kind in ("Secret", "Event")], [[], ["first"]])

    def test_mistyped_kind_deletes_nothing(self):
        self.start()
        self.follows()
        self.start("--kinds=secrets")
        self.fails("the copy has configmaps, widgets")
        self.start("--kinds=secrets,confgmaps", "--relist")
        self.fails('no kind matches "confgmaps"')
        self.assertEqual(*self.both_sides())

    def test_mistyped_skipped_kind_is_not_copied(self):
        self.start("--skip-kinds=secrtes")
        self.fails('no kind matches "secrtes", and secrets would be copied')
        self.assertEqual(self.copy("Secret"), {})
        self.start("--skip-kinds=secrtes*,gadgets.example.org")
        self.follows()

    def test_other_cluster_is_refused(self):
        self.start()
        self.check_equal()
        before = self.copy("Widget")
        with patch.object(self.follower.source, "probe", lambda: None):
            with patch.object(self.follower.kinds, "refresh", lambda: None):
                self.follower.source.confirmed_at = float("inf")
                self.server.uid = "another"
                self.server.write("widgets", "foreign", {}, silently=True)
                self.server.compacted = self.server.revision
                self.server.end_watches({})
                self.fails("different cluster")
        self.server = self.point_at(FakeApiServer())
        self.start()
        self.fails("different cluster")
        self.assertEqual(self.copy("Widget"), before)
        self.start("--relist")
        self.check_equal()

    def test_without_kube_system_the_address_identifies_the_cluster(self):
        self.server.refusals = {"kube-system": 403}
        self.start()
        self.check_equal()
        self.point_at(FakeApiServer())
        self.start()
        self.fails("different cluster")

    def test_forbidden_kube_system_pauses_a_mirror_that_knew_it(self):
        self.start()
        self.check_equal()
        self.server.end_watches({"kube-system": 403})
        self.server.write("widgets", "unconfirmed", {})
        self.until(lambda: "cannot recognize the cluster" in self.log.getvalue())
        self.until(lambda: self.state() != "following")
        self.assertNotIn("unconfirmed", self.copy("Widget"))
        self.recover()

    def test_leaving_out_a_copied_kind_needs_relist(self):
        self.start()
        self.check_equal()
        self.start("--skip-kinds=*.example.com")
        self.fails("the copy has widgets.example.com")
        self.assertEqual(self.deletions(), 0)
        self.start("--skip-kinds=widgets", "--relist")
        self.follows()
        self.assertEqual((self.copy("Widget"), self.deletions()), ({}, 1))

    def test_foreign_keys_are_not_overwritten(self):
        prefix = f"{self.origin}/".encode()
        target = Target(self.session, prefix)
        target.call("KV/Txn", success=[put(prefix + b"key", value=b"x")])
        self.start("--relist")
        self.fails("already has keys")
        target.state.source_prefix = "/registry/"
        target.commit()
        self.start("--relist")
        self.fails("is a mirror of an etcd")

    def test_second_process_replaces_the_first(self):
        self.start()
        self.check_equal()
        first, self.thread = self.thread, None
        self.start()
        first.join(TIMEOUT)
        self.assertRegex(str(self.error), "another process has taken over")
        self.error = None
        self.check_equal()

    def test_secret_values_are_stored_only_on_request(self):
        def write(password):
            data = {"user": "aHVudGVy", "password": password}
            annotations = dict.fromkeys(ANNOTATIONS, password)
            self.server.write("secrets", "s", {"data": data}, annotations=annotations)
            version = str(self.server.revision)
            self.until(lambda: f"'resourceVersion': '{version}'" in str(self.copy("Secret")))
            return self.copy("Secret")["s"]

        self.start()
        first = write("aHVudGVyMQ==")
        self.follows()
        self.start()
        self.follows()
        second = write("aHVudGVyMg==")
        self.assertTrue(all(is_redacted(each | {"kind": "Secret"}) for each in (first, second)))
        self.assertNotIn("aHVudGVy", str([first, second]))
        self.assertEqual(first["data"]["user"], second["data"]["user"])
        self.assertNotEqual(first["data"]["password"], second["data"]["password"])
        self.assertEqual(self.gaps(), ["initial copy"])
        self.start("--secret-values")
        self.follows()
        self.assertEqual(self.copy("Secret"), self.server.objects["secrets"])
        self.server.refusals = {"/secrets": 403}
        self.key_file.unlink()
        self.start()
        self.until(lambda: "secrets are stale" in self.log.getvalue())
        self.assertNotIn("aHVudGVy", str(self.copy("Secret")))
        self.server.refusals = {}
        self.follows()
        self.assertNotIn("aHVudGVy", str(self.copy("Secret")))
        self.assertNotEqual(self.copy("Secret")["s"]["data"], second["data"])  # no plain hash

    def markers_after_a_pause(self, password):
        self.kill()
        self.server.write("secrets", "s", {"data": {"user": "YQ==", "password": password}})
        self.start()
        self.follows()
        return self.copy("Secret")["s"]["data"]

    def test_secret_that_changes_during_a_pause_keeps_its_other_markers(self):
        first, second = map(self.markers_after_a_pause, ("MQ==", "Mg=="))
        self.assertEqual([name for name in first if first[name] != second[name]], ["password"])
        self.assertEqual(self.key_file.stat().st_mode & 0o777, 0o600)
        query = "SELECT count(*) FROM store.keys WHERE position(%s IN key || value) > 0"
        self.assertEqual(self.session.value(query, self.key_file.read_bytes()), 0)

    def test_marker_key_is_never_guessable(self):
        self.key_file.parent.touch()  # the file cannot be created
        first, second = map(self.markers_after_a_pause, ("MQ==", "Mg=="))
        self.assertNotEqual(first["user"], second["user"])
        self.assertIn("can appear as changed", self.log.getvalue())
        self.key_file.parent.unlink()
        self.key_file.parent.mkdir()
        self.key_file.write_text("short\n")
        self.assertRaisesRegex(CommandError, "at least 32 random bytes", self.start)

    def test_annotations_that_an_earlier_release_stored_are_redacted(self):
        annotations = {"unknown.example/copy": "hunter2", "meta.helm.sh/release-name": "shop"}
        self.server.write("secrets", "s", {"data": {"a": "Yg=="}}, annotations=annotations)
        with patch("storectl.kube.redaction.is_safe", lambda _: True):
            self.start()
            self.follows()
            before = self.copy("Secret")["s"]
            self.assertEqual(before["metadata"]["annotations"], annotations)
        self.server.refusals = {"/secrets": 403}
        self.start()
        self.until(lambda: "hunter" not in str(self.copy("Secret")))
        before["metadata"]["annotations"]["unknown.example/copy"] = "(redacted)"
        self.assertEqual(self.copy("Secret")["s"], before)


if __name__ == "__main__":
    unittest.main()
