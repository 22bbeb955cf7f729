"""Plans of undelete and revert, for states that a real cluster does not stay in.  Run by 572."""

import os
import re
import unittest
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import Mock, patch

from storectl.commands import revert, undelete
from storectl.commands.revert import usable_state
from storectl.errors import CommandError
from storectl.kube.client import ApiError
from storectl.undo import completeness, manifests, options
from storectl.undo.api_plan import ApiPlan
from storectl.undo.cluster import Cluster, check_not_terminating
from storectl.undo.options import open_cluster
from storectl.undo.states import RESTORE, State
from storectl.undo.volumes import Binding

TERMINATING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


def deleted(kind, fields, encryption=None):
    value = {"apiVersion": "v1", "kind": kind, "metadata": {"uid": "old"}} | fields
    flags = dict.fromkeys(("is_leased", "is_live", "is_deleted_again", "is_selected"), False)
    numbers = dict.fromkeys(("revision", "replaced", "ordinal", "size", "began", "deleted"), 1)
    names = {"origin": "/r", "group": "", "kind": kind, "namespace": "shop", "name": "data"}
    return State(
        key=None,
        object=value,
        stored=None,
        encryption=encryption,
        began_at=datetime.now(UTC),
        final_status=None,
        **flags | numbers | names,
    )


def claim():
    return deleted("PersistentVolumeClaim", {"spec": {"volumeName": "disk"}})


def volume(policy="Retain", metadata=None):
    holder = {"namespace": "shop", "name": "data", "uid": "old"}
    spec = {"persistentVolumeReclaimPolicy": policy, "claimRef": holder}
    return {"metadata": metadata or {}, "spec": spec}


def cluster_with(*answers):
    """Its namespace is live and empty.  It gives these answers about the volume, in turn."""
    volumes = Mock(side_effect=answers)
    cluster = Mock()
    cluster.get = lambda _, kind, *__: volumes() if kind == "PersistentVolume" else {}
    cluster.resource.return_value.version = "v1"
    cluster.client.get.return_value = None
    return cluster


def planned(state, *answers):
    plan = ApiPlan(cluster_with(*answers), [state])
    plan.decide(state)
    return state.action


class Volumes(unittest.TestCase):
    def test_retained_volume_is_reserved(self):
        cluster = cluster_with(volume(), volume())
        self.assertIsNone(Binding(cluster, claim()).reserve())
        cluster.client.call.assert_called_once()

    def test_volume_that_is_being_deleted_is_left_alone(self):
        for doomed in volume("Delete"), volume(metadata=TERMINATING):
            cluster = cluster_with(volume(), doomed)
            self.assertEqual(Binding(cluster, claim()).reserve(), "is being deleted")
            cluster.client.call.assert_not_called()

    def test_claim_of_an_unreadable_volume_is_not_restored_empty(self):
        self.assertEqual(planned(claim(), volume()), RESTORE)
        self.assertIn("may not read", planned(claim(), ApiError(403, b"forbidden")))


class Secrets(unittest.TestCase):
    def test_mirror_may_lack_the_secrets_of_an_operator(self):
        session = Mock(rows=lambda *_: [{"prefix": "/r/", "api_group": "", "kind": "Pod"}])
        found = Mock(origin="/r", gaps=[], states=[])
        for group, is_expected in (("example.com", True), ("apps", False)):
            target, warn = Mock(kind=Mock(group=group)), Mock()
            with patch.multiple(
                completeness,
                warn=warn,
                unretained=lambda *_: [],
                discover=lambda _: Mock(preferred=list),
            ):
                completeness.check(session, Mock(), target, found, partial=False)
            self.assertEqual("Secret" in str(warn.call_args), is_expected)

    def test_only_a_secret_with_its_values_is_restored(self):
        self.assertEqual(planned(deleted("Secret", {"data": {"a": "Yg=="}})), RESTORE)
        self.assertIn("not mirrored", planned(deleted("Secret", {"data": {"a": "(redacted)"}})))
        self.assertIn("encrypted", planned(deleted("Secret", {"unreadable": "x"}, "k8s:enc:a:b:c")))

    def test_redacted_annotation_is_never_written(self):
        fields = {"metadata": {"annotations": {"a": "(redacted)", "b": "kept"}}}
        self.assertIn("not mirrored", planned(deleted("Secret", fields)))
        token = deleted("Secret", fields | {"type": "kubernetes.io/service-account-token"})
        self.assertEqual(planned(token), RESTORE)
        self.assertEqual(manifests.fresh(token.object)["metadata"], {"annotations": {"b": "kept"}})


class NewerKubernetes(unittest.TestCase):
    def warns(self, minor, mirrors):
        cluster = Mock(client=Mock(get=lambda _: {"minor": minor}))
        with patch.multiple(options, warn=Mock(), mirrored_kinds=lambda _: mirrors):
            options.warn_of_newer_fields(Mock(), cluster, "/r")
            return options.warn.called

    def test_unknown_fields_are_announced(self):
        known, newer = str(options.NEWEST_KUBERNETES), f"{options.NEWEST_KUBERNETES + 1}+"
        mirror = {"/r": {("", "Pod")}}
        found = [self.warns(newer, {}), self.warns(known, {}), self.warns(newer, mirror)]
        self.assertEqual(found, [True, False, False])

    def test_version_is_that_of_the_decoder(self):
        types = Path(os.environ["TESTDIR"], "src/kube/kubernetes_types.inc").read_text()
        newest = max(map(int, re.findall(r"k8s\.io/api@v0\.(\d+)", types)))
        self.assertEqual(newest, options.NEWEST_KUBERNETES)


class Redirection(unittest.TestCase):
    """The address leads to another cluster by the time that the user confirms."""

    def setUp(self):
        self.enterContext(patch("storectl.undo.cluster.Client")).return_value.call.return_value = {}
        self.cluster, self.options = Cluster("", None), Mock(output=None, dry_run=False, wait=0)
        self.cluster.get = Mock(side_effect=[{"metadata": {"uid": uid}} for uid in "ab"])
        row = dict.fromkeys(("api_group", "kind_version", "kind", "namespace", "name", "uid"), "a")
        self.assertTrue(self.cluster.has_origin(Mock(rows=lambda *_: [row]), "/r", "shop"))

    def test_undelete_creates_nothing(self):
        creator = Mock(cluster=self.cluster, plan=[claim()])
        with self.assertRaisesRegex(CommandError, "no longer"):
            undelete.create(creator, self.options, is_partial=False)
        creator.execute.assert_not_called()

    def test_revert_writes_nothing(self):
        place = Mock(read=lambda: {"data": 1}, write=Mock(return_value={"data": 2}))
        with (
            patch.object(revert.shared, "open_cluster", lambda _: self.cluster),
            patch.object(revert.integrity, "on_any_member", lambda *_: (0, 0, "/r", 1, {})),
            patch.multiple(
                revert, ApiObject=lambda *_: place, report=Mock(), explain=Mock(), settings=Mock()
            ),
            self.assertRaisesRegex(CommandError, "no longer"),
        ):
            revert.run(self.options)
        place.write.assert_called_once_with({"data": 1}, dry_run=True)


class Revert(unittest.TestCase):
    def test_service_keeps_its_address_unless_one_side_is_headless(self):
        def service(address):
            kind = {"apiVersion": "v1", "kind": "Service"}
            return kind | {"metadata": {}, "spec": {"clusterIP": address}}

        for past, live, expected in (
            ("10.0.0.1", "10.0.0.2", "10.0.0.2"),
            ("None", "10.0.0.2", "None"),
            ("10.0.0.1", "None", "10.0.0.1"),
        ):
            result = manifests.reverted(service(past), service(live))
            self.assertEqual(result["spec"]["clusterIP"], expected)

    def test_secret_is_not_overwritten_by_a_state_without_its_values(self):
        def usable(**fields):
            session = Mock(named_rows=lambda *_: [{"value": b""}])
            return usable_state(session, Mock(), "/r", 1, [{"kind": "Secret", **fields}])

        self.assertEqual(usable(data={"a": "Yg=="})["data"], {"a": "Yg=="})
        self.assertRaisesRegex(CommandError, "not mirrored", usable, data={"a": "(redacted)"})
        self.assertRaisesRegex(CommandError, "is unreadable", usable, unreadable="encrypted")

    def test_deleting_an_unreadable_object_is_not_advised(self):
        session = Mock(named_rows=lambda *_: [{"value": b""}])
        with self.assertRaises(CommandError) as refusal:
            usable_state(session, Mock(), "/r", 1, [{"unreadable": "too deep"}])
        self.assertNotIn("delete", refusal.exception.hint)

    def test_empty_kubeconfig_does_not_mean_a_direct_write(self):
        self.assertRaisesRegex(CommandError, "must not be empty", open_cluster, Mock(kubeconfig=""))

    def test_terminating_object_names_its_finalizers(self):
        value = {"kind": "Pod", "metadata": {"name": "a", "finalizers": ["x/y"]}}
        check_not_terminating(value)
        value["metadata"] |= TERMINATING
        self.assertRaisesRegex(CommandError, "waits for x/y", check_not_terminating, value)


if __name__ == "__main__":
    unittest.main()
