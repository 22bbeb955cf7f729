"""What storectl undo refuses, keeps and repeats, in a real cluster.  Run by 575_undo_change.pl."""

import json
import os
import sys
import unittest
from unittest.mock import patch

from real_cluster import CHART, RecordedCase, now, run, storectl, until

from storectl import cli
from storectl.undo import ownership

CLAIM = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "d"}}
CLAIM["spec"] = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


def configmap(name, metadata=(), **data):
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, **dict(metadata)},
        "data": data,
    }


def deployment(image, **spec):
    labels = {"app": "web"}
    template = {
        "metadata": {"labels": labels},
        "spec": {"containers": [{"name": "app", "image": image}]},
    }
    spec |= {"selector": {"matchLabels": labels}, "template": template}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web"},
        "spec": spec,
    }


class ChangeCase(RecordedCase):
    def setUp(self):
        self.name = self.id().rpartition(".test_")[2].replace("_", "-")[:40].rstrip("-")
        self.cluster.create_namespace(self.name)

    def kubectl(self, *words, **options):
        return self.cluster.kubectl("-n", self.name, *words, **options)

    def apply(self, *objects, manager="deployer"):
        items = {"apiVersion": "v1", "kind": "List", "items": objects}
        self.cluster.apply(items, "-n", self.name, "--server-side", f"--field-manager={manager}")

    def get(self, name):
        return json.loads(
            self.kubectl("get", name, "-ojson", "--show-managed-fields", "--ignore-not-found")
            or "null"
        )

    def helm(self, *words, **options):
        return self.cluster.helm(4, "-n", self.name, *words, **options)

    def release(self, edition):
        self.helm("upgrade", "--install", self.name, CHART, f"--set=edition={edition}")

    def revisions(self):
        return [
            (r["revision"], r["status"])
            for r in json.loads(self.helm("history", self.name, "-ojson"))
        ]

    def made(self, action):
        """Return the ID of the change that an action makes."""
        start = self.catch_up()
        action()
        return self.only_change(start, "-n", self.name)

    def refused(self, change, pattern, *flags, status=1):
        def state():
            kinds = "configmaps,secrets,services,deployments"
            return self.kubectl(
                "get", kinds, "-ojsonpath={range .items[*]}{.metadata.uid}{.data}{.spec}{end}"
            )

        before = state()
        self.assertRegex(storectl("undo", change, *flags, status=status).output, pattern)
        self.assertEqual(state(), before)


class Fields(ChangeCase):
    def test_later_changes(self):
        self.apply(configmap("c", a="1", b="1", c="1"))
        change = self.made(
            lambda: self.apply(configmap("c", a="2", b="2", c="1"), configmap("new", a="1"))
        )
        self.refused(change, "not confirmed", status=5)
        self.refused(change, r'data.a: "2" -> "1"', "--yes", "--dry-run", status=0)
        self.kubectl("patch", "cm/c", "-p", '{"data": {"b": "3", "c": "3"}}')
        self.kubectl("patch", "cm/new", "-p", '{"data": {"a": "precious"}}')
        self.refused(
            change, r"(?s)conflict with the undo: ConfigMap/c, ConfigMap/new.*later: data.b", "-y"
        )
        self.undo(change, "--conflicts=keep")
        self.assertEqual(self.get("cm/c")["data"], {"a": "1", "b": "3", "c": "3"})
        self.assertEqual(self.get("cm/new")["data"], {"a": "precious"})
        self.undo(change, "--conflicts=overwrite", "--exclude=cm/new")
        self.assertEqual(self.get("cm/c")["data"], {"a": "1", "b": "1", "c": "3"})
        self.assertTrue(self.get("cm/new"))
        self.refused(change, "not among the objects of the change", "-y", "--exclude=cm/nwe")
        self.undo(change, "--conflicts=overwrite")
        self.assertIsNone(self.get("cm/new"))

    def test_a_name_that_is_taken_again(self):
        self.apply(configmap("c", a="old"))
        change = self.made(lambda: self.kubectl("delete", "cm/c"))
        self.apply(configmap("c", a="new"))
        self.kubectl("patch", "cm/c", "-p", '{"data": {"a": "newer"}}')
        self.refused(change, "conflict", "-y")
        self.undo(change, "--conflicts=overwrite")
        self.assertEqual(self.get("cm/c")["data"], {"a": "old"})

    def test_an_immutable_object_is_replaced_again(self):
        self.apply(configmap("c", a="old") | {"immutable": True})
        new = json.dumps(configmap("c", a="new") | {"immutable": True})
        self.undo(self.made(lambda: self.kubectl("replace", "--force", "-f-", input=new)))
        self.assertEqual(self.get("cm/c")["data"], {"a": "old"})

    def test_a_removed_finalizer(self):
        self.apply(configmap("c", {"finalizers": ["example.com/keep"]}))
        self.undo(
            self.made(
                lambda: self.kubectl("patch", "cm/c", "-p", '{"metadata": {"finalizers": null}}')
            )
        )
        self.assertEqual(self.get("cm/c")["metadata"]["finalizers"], ["example.com/keep"])

    def test_what_may_hold_data_stays(self):
        space = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "precious"}}
        change = self.made(lambda: self.apply(CLAIM, space, configmap("c")))
        self.assertIn("keeping what may hold data", self.undo(change))
        self.assertIsNone(self.get("cm/c"))
        for name in "pvc/d", "ns/precious":
            self.assertNotIn("deletionTimestamp", self.get(name)["metadata"])
        self.undo(change, "--include=pvc/d")
        self.assertIsNone(self.get("pvc/d"))

    def test_the_owner_of_a_claim_stays(self):
        def owned(value, owner):
            reference = {"apiVersion": "v1", "kind": "ConfigMap", "name": owner}
            reference["uid"] = self.get(f"cm/{owner}")["metadata"]["uid"]
            return value | {"metadata": value["metadata"] | {"ownerReferences": [reference]}}

        change = self.made(lambda: self.apply(configmap("a"), configmap("b")))
        self.catch_up()
        self.apply(owned(configmap("between"), "a"))
        self.apply(owned(CLAIM, "between"))
        self.catch_up()
        storectl("record", "--stop")
        self.addCleanup(storectl, "record")
        self.apply(owned(CLAIM | {"metadata": {"name": "unseen"}}, "b"))
        self.assertRegex(self.undo(change), "(?s)with it: PersistentVolumeClaim/d.*Claim/unseen")
        self.assertTrue(self.get("cm/a") and self.get("cm/b"))

    def test_a_later_client_side_apply_is_no_conflict(self):
        def apply(**data):
            self.cluster.apply(configmap("c", **data), "-n", self.name)

        apply(a="1", old="1")
        change = self.made(lambda: apply(a="1", new="1"))
        apply(a="2", new="1")
        self.undo(change)
        self.assertEqual(self.get("cm/c")["data"], {"a": "2", "old": "1"})
        apply(a="3")
        self.assertEqual(self.get("cm/c")["data"], {"a": "3"})

    def test_an_interrupted_run_is_finished(self):
        self.apply(configmap("a", v="1", debug="1"), configmap("b", v="1", debug="1"))

        def incident():
            self.apply(configmap("a", v="2"))
            self.cluster.client.call("DELETE", f"/api/v1/namespaces/{self.name}/configmaps/b")

        change = self.made(incident)
        for _ in "ab":
            with (
                patch.object(sys, "argv", ["storectl", "undo", change, "--yes", "--wait=0"]),
                patch.object(ownership.Writer, "hand_back", side_effect=KeyboardInterrupt),
            ):
                self.assertEqual(cli.main(), 130)
        self.assertIn("storectl-undo", json.dumps(self.get("cm/a")))
        self.undo(change)
        self.apply(configmap("a", v="3"), configmap("b", v="3"))
        self.assertEqual([self.get(f"cm/{name}")["data"] for name in "ab"], [{"v": "3"}] * 2)

    def test_nothing_is_deleted_before_its_predecessor_is_back(self):
        self.apply(configmap("old"))

        def rename():
            self.apply(configmap("new"))
            self.cluster.client.call("DELETE", f"/api/v1/namespaces/{self.name}/configmaps/old")

        change = self.made(rename)
        self.kubectl("create", "role", "r", "--verb=get,list,patch,delete", "--resource=configmaps")
        self.kubectl("create", "rolebinding", "r", "--role=r", "--user=nobody")
        limited = os.environ["KUBECONFIG"].replace("admin.", "nobody.")
        self.refused(
            change,
            "could not create ConfigMap/old.*forbidden",
            "-y",
            "--wait=0",
            f"--kubeconfig={limited}",
            status=4,
        )

    def test_another_cluster_is_refused(self):
        self.apply(configmap("c", a="1"))
        change = self.made(lambda: self.apply(configmap("c", a="2")))
        other = f"--kubeconfig={os.environ['OTHER_KUBECONFIG']}"
        self.refused(change, "could not confirm that .* is the cluster", "-y", other)

    def test_gitops_is_named(self):
        labels = {
            "kustomize.toolkit.fluxcd.io/name": "apps",
            "kustomize.toolkit.fluxcd.io/namespace": "flux",
        }
        self.apply(configmap("c", {"labels": labels}, a="1"), manager="kustomize-controller")
        change = self.made(
            lambda: self.apply(
                configmap("c", {"labels": labels}, a="2"), manager="kustomize-controller"
            )
        )
        self.refused(
            change,
            "Flux Kustomization flux/apps manages ConfigMap/c, and will redo",
            "--dry-run",
            status=0,
        )

    def test_replicas(self):
        def revert():
            flags = "-n", self.name, f"--to={start}", "-y", "--wait=0"
            output = storectl("revert", "deploy/web", *flags).output
            spec = self.get("deploy/web")["spec"]
            return (
                spec["replicas"],
                spec["template"]["spec"]["containers"][0]["image"],
                "autoscaler" in output,
            )

        self.apply(deployment("good"))
        start = self.catch_up()
        self.kubectl("scale", "deploy/web", "--replicas=3")
        self.assertEqual(revert(), (1, "good", False))
        self.kubectl("autoscale", "deploy/web", "--min=4", "--max=9")
        until(lambda: self.get("deploy/web")["spec"]["replicas"] == 4)
        # Without metrics, the autoscaler would restore only its minimum.
        self.kubectl("scale", "deploy/web", "--replicas=7")
        self.apply(deployment("bad"))
        self.assertEqual(revert(), (7, "good", True))
        self.apply(deployment("next"))


class Releases(ChangeCase):
    def test_an_undo_can_be_undone(self):
        self.release(1)
        upgrade = self.made(lambda: self.release(2))
        undo = self.made(lambda: self.undo(upgrade))
        self.assertEqual(self.revisions(), [(1, "deployed")])
        self.undo(undo)
        self.assertEqual(self.revisions(), [(1, "superseded"), (2, "deployed")])
        self.assertEqual(self.get("cm/settings")["data"], {"pool": "5"})
        third = self.made(lambda: self.release(3))
        self.assertIsNone(self.get("cm/experiment"))
        fourth = self.made(lambda: self.release(1))
        pattern = rf"has had later operations\n.*in this order: {fourth}, {third}\.\n"
        self.refused(upgrade, pattern, "-y", "--conflicts=overwrite")

    def test_a_definition_with_other_objects_stays(self):
        self.release(1)
        upgrade = self.made(lambda: self.release(2))
        self.apply(
            {
                "apiVersion": f"{self.name}.example.com/v1",
                "kind": "Refund",
                "metadata": {"name": "r"},
            }
        )
        output = self.undo(upgrade, "--exclude=secret")
        self.assertRegex(
            output, "(?s)may hold data: CustomResourceDefinition/ref.*differ from Helm"
        )
        self.assertEqual(self.revisions(), [(1, "deployed")])
        self.assertTrue(self.get(f"refunds.{self.name}.example.com/r"))

    def test_undelete_after_an_uninstall(self):
        self.release(1)
        self.helm("uninstall", self.name)
        self.kubectl("delete", "namespace", self.name)
        storectl("undelete", f"namespace/{self.name}", "-y", "--wait=1")
        self.assertEqual(self.revisions(), [(1, "deployed")])
        self.assertTrue(self.get(f"clusterrolebinding/{self.name}"))
        self.release(3)

    def test_the_history_of_the_cluster_store_itself(self):
        """The role has only read grants, and the values are protobuf."""
        grants = """CREATE ROLE oncall LOGIN;
            SELECT store.grant_read('oncall', origin => '/registry'),
            store.grant_read('oncall', kind => 'Secret', origin => '/registry');
            CREATE ROLE viewer LOGIN; SELECT store.grant_read('viewer', origin => '/registry')"""
        run("psql", os.environ["STORE_DSN"], "-c", grants)
        oncall, viewer = (
            f"--dsn={os.environ['STORE_DSN']} user={role}" for role in ("oncall", "viewer")
        )
        self.release(1)
        start = self.catch_up()
        self.release(2)
        (change,) = self.changes_since(start, oncall, "-n", self.name)
        (part,) = self.changes_since(start, viewer, "-n", self.name)
        self.refused(part, "history lacks the records of Helm release", "-y", viewer)
        self.undo(change, oncall)
        self.assertEqual(self.revisions(), [(1, "deployed")])
        self.release(3)
        self.assertEqual(self.get("cm/settings")["data"], {"pool": "60"})


class WithoutValues(ChangeCase):
    secrets = "none"

    def test_upgrade_and_uninstall(self):
        self.release(1)
        self.assertIn("deletion is final", self.undo(self.made(lambda: self.release(2))))
        self.assertEqual(self.revisions(), [(1, "deployed")])
        self.release(3)
        change = self.made(lambda: self.helm("uninstall", self.name))
        self.refused(change, "cannot undo Secret/.*values were not mirrored", "-y")
        self.undo(change, "--partial", status=4)
        self.assertTrue(self.get("deploy/web"))

    def test_no_marker_is_written(self):
        def secret(value, **labels):
            metadata = {"name": "s", "labels": labels, "annotations": {"note": value}}
            return {
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": metadata,
                "data": {"a": value},
            }

        self.apply(secret("YQ=="))
        self.undo(self.made(lambda: self.apply(secret("YQ==", bad="yes"))))
        self.assertEqual(
            (self.get("secret/s")["data"], self.get("secret/s")["metadata"].get("labels")),
            ({"a": "YQ=="}, None),
        )
        change = self.made(lambda: self.apply(secret("Yg==")))
        self.refused(change, "values were not mirrored", "-y", "--conflicts=overwrite")


class Resources(unittest.TestCase):
    """Those of SQL."""

    def sql(self, query):
        return run(
            "psql", os.environ["STORE_DSN"], "-XAtq", "-vON_ERROR_STOP=1", input=query
        ).stdout

    def test_a_transaction(self):
        def put(name, spec):
            value = {"apiVersion": "v1", "kind": "Price", "metadata": {"name": name}}
            return f"""INSERT INTO store.writable_resources (object)
                VALUES (jsonb_set('{json.dumps(value)}', '{{spec}}', '{spec}'));"""

        def edit(path, value):
            return f"""UPDATE store.writable_resources
                SET object = jsonb_set(object, '{{spec,{path}}}', '{value}') WHERE name = 'tea';"""

        dsn = f"--dsn={os.environ['STORE_DSN']}"
        contents = "SELECT name, uid, object -> 'spec' FROM store.resources ORDER BY 1"
        self.sql(put("tea", '{"net": 1.10, "tax": 0.12345678901234567890123}') + put("milk", "{}"))
        before, start = self.sql(contents), now()
        delete = "DELETE FROM store.writable_resources WHERE name = 'milk';"
        self.sql(f"BEGIN; {edit('net', 9)} {delete} {put('rum', '{}')} COMMIT")
        document = json.loads(
            storectl("history", dsn, "-A", "--origin=sql", "--json", f"--since={start}").stdout
        )
        (change,) = {each["change"] for each in document["changes"]}
        self.sql(edit("net", 10))
        changed = self.sql(contents)
        self.assertIn("conflict", storectl("undo", change, dsn, "-y", status=1).output)
        self.assertEqual(self.sql(contents), changed)

        # An edit between the plan and the write survives, even with --conflicts=overwrite.
        with (
            patch.object(sys, "argv", ["storectl", "undo", change, dsn, "--conflicts=overwrite"]),
            patch("storectl.commands.undo.confirm", lambda *_: self.sql(edit("net", 11))),
        ):
            self.assertEqual(cli.main(), 1)
        self.assertRegex(self.sql(contents), r'(?s)rum\|.*"net": 11')
        touch = (
            "UPDATE store.writable_resources"
            """ SET object = object || '{"spec": {"net": 2}}' WHERE name = 'rum'"""
        )
        with (
            patch.object(sys, "argv", ["storectl", "undo", change, dsn, "--conflicts=overwrite"]),
            patch("storectl.commands.undo.confirm", lambda *_: self.sql(touch)),
        ):
            self.assertEqual(cli.main(), 1)
        self.assertRegex(self.sql(contents), r'rum\|.*"net": 2')
        storectl("undo", change, dsn, "-y", "--conflicts=overwrite")
        self.assertEqual(self.sql(contents), before)
        self.assertIn(f"of change {change}", storectl("undo", f"{change}.1", dsn, status=1).output)

        # Other kinds of the transaction can have left the history.
        self.sql("SELECT store.retain('Price', '1 day')")
        self.sql(edit("net", 12))
        last = self.sql("SELECT resource_version FROM store.resources WHERE name = 'tea'").strip()
        self.sql(put("gin", "{}"))
        self.sql("ALTER SYSTEM SET store.history_retention = '1s'; SELECT pg_reload_conf()")
        self.addCleanup(
            self.sql, "ALTER SYSTEM RESET store.history_retention; SELECT pg_reload_conf()"
        )
        until(lambda: int(self.sql("SELECT compacted_revision FROM store.status")) >= int(last))
        changed = self.sql(contents)
        self.assertIn("only these kinds", storectl("undo", last, dsn, "-y", status=1).output)
        self.assertEqual(self.sql(contents), changed)
        for wrong, status in ("1e3", 2), ("9" * 30, 2), ("999999999", 1):
            self.assertIn("storectl history", storectl("undo", wrong, dsn, status=status).output)


if __name__ == "__main__":
    unittest.main()
