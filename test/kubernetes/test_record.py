"""storectl record, with a real API server.  Run by 533_record.pl."""

import base64
import io
import json
import os
import signal
import tempfile
import unittest
from pathlib import Path
from unittest.mock import patch

import psycopg
import yaml
from real_cluster import CHART, Cluster, run, storectl, until

from storectl import cli
from storectl.errors import CommandError
from storectl.recording import local_store, settings

PASSWORD = base64.b64encode(b"hunter2").decode()


class Recording(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(os.environ["KUBECONFIG"])
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(patch.dict(os.environ, XDG_DATA_HOME=str(self.home)))
        self.addCleanup(storectl, "record", "--stop", status=None)
        self.addCleanup(local_store.stop, settings.home())
        self.name = self.id().rpartition(".test_")[2].replace("_", "-")[:40].rstrip("-")
        self.cluster.create_namespace(self.name)

    def create(self, name, namespace=None):
        self.cluster.kubectl("create", "configmap", name, "-n", namespace or self.name)

    def await_history(self, text, *flags):
        return until(lambda: text in storectl("history", *flags, status=None).stdout)

    def sql(self, query):
        return run("psql", local_store.start(settings.home()), "-XAtc", query).stdout

    def status(self):
        return json.loads(storectl("record", "--status", "--json", status=None).stdout)[0]["state"]

    def kubeconfig(self, user="admin", **context):
        config = yaml.safe_load(
            Path(self.cluster.kubeconfig.replace("admin.", f"{user}.")).read_text()
        )
        config["contexts"][0]["context"] |= context
        config["contexts"].append({"name": "elsewhere", "context": {"cluster": "gone"}})
        config["clusters"].append({"name": "gone", "cluster": {"server": "https://127.0.0.1:1"}})
        path = self.home / f"{user}.yaml"
        path.write_text(json.dumps(config))
        self.enterContext(patch.dict(os.environ, KUBECONFIG=str(path)))
        return path

    def test_start_stop_and_resume(self):
        path = self.kubeconfig()
        self.assertIn("--secrets helm", storectl("record", status=2).output)
        self.assertFalse(settings.home().exists())
        self.assertRegex(storectl("record", "--secrets=none").stdout, "kept for 7 days")
        self.assertEqual(settings.home().stat().st_mode & 0o777, 0o700)
        self.assertEqual(self.sql("SHOW listen_addresses"), "\n")
        run("kubectl", f"--kubeconfig={path}", "config", "use-context", "elsewhere")
        self.create("first")
        self.await_history(f"ConfigMap {self.name}/first")
        storectl("history")
        storectl("history", "--since=8h")
        self.assertEqual(self.status(), "recording")

        # Neither a repetition nor a mistake disturbs the process.
        (recording,) = settings.recordings()
        process = recording.process()
        storectl("record", "--context=test")
        other = f"--kubeconfig={os.environ['OTHER_KUBECONFIG']}"
        self.assertIn("another cluster", storectl("record", other, "--keep=1h", status=1).output)
        self.assertEqual(self.sql("SELECT duration FROM store.retention"), "7 days\n")
        self.assertEqual(recording.process(), process)
        self.assertIn(
            "--relist", storectl("record", "--context=test", "--namespaces=a", status=1).output
        )
        until(lambda: self.status() == "recording")

        storectl("record", "--stop")
        self.assertFalse(local_store.is_running(settings.home()))
        self.assertEqual(self.status(), "stopped")
        self.create("second")
        self.cluster.kubectl("delete", "configmap", "first", "kube-root-ca.crt", "-n", self.name)
        output = storectl("history", status=4).output
        self.assertRegex(output, r"(?s)\A(?!.*second).*recording is stopped")
        self.sql("SELECT store.retain(NULL, '7 days', '10GB', origin => '/test')")
        self.assertIn("30 days", storectl("record", "--origin=/test", "--keep=30d").stdout)
        self.assertEqual(self.sql("SELECT max_bytes >> 30 FROM store.retention"), "10\n")
        self.await_history("second")
        changes = json.loads(storectl("history", "--json").stdout)["changes"]
        late = next(each["change"] for each in changes if each["action"] == "deleted")
        self.assertIn("may be several changes", storectl("undo", late, "-y", status=1).output)
        storectl("undo", late, "-y", "--wait=0", "--partial", status=4)

        os.kill(recording.process(), signal.SIGKILL)
        until(lambda: self.status() == "stopped")
        self.assertIn("30 days", storectl("record", "--context=test").stdout)
        self.assertIn(
            "another process", storectl("record", "--origin=/test", "--foreground", status=1).output
        )

        storectl("record", "--remove", status=5)
        self.assertEqual(self.status(), "recording")
        storectl("record", "--origin=/second", other, "--secrets=none")
        storectl("record", "--remove", "--yes", status=2)
        storectl("record", "--remove", "--yes", "--origin=/test")
        self.assertIn("remain: /second", storectl("record", "--remove", "--origin=/test").output)
        self.assertEqual(self.sql("SELECT origin FROM store.retention"), "/second\n")
        origins = "SELECT DISTINCT origin FROM store.key_history WHERE kind IS NOT NULL"
        until(lambda: self.sql(origins) == "/second\n")
        self.assertIn("added", storectl("history", "--all").stdout)
        storectl("record", "--remove", "--yes")
        self.assertEqual((settings.recordings(), recording.process()), ([], None))
        self.assertEqual(list(settings.home().rglob("PG_VERSION")), [])

    def test_a_user_of_one_namespace(self):
        self.kubeconfig("nobody", namespace=self.name)
        self.assertIn("may list no objects", storectl("record", "--secrets=all", status=1).output)
        output = storectl("record", "--secrets=all", f"--namespaces={self.name}", status=1).output
        self.assertIn("nothing can be recorded", output)
        self.assertEqual(settings.recordings(), [])
        self.assertNotIn("following", self.sql("SELECT state FROM store.mirrors"))

        self.cluster.kubectl(
            "-n", self.name, "create", "role", "r", "--verb=*", "--resource=configmaps"
        )
        self.cluster.kubectl(
            "-n", self.name, "create", "rolebinding", "r", "--role=r", "--user=nobody"
        )
        output = storectl("record", "--secrets=all").stdout
        self.assertRegex(
            output, rf"only in: {self.name}\.\nNot recorded.* deployments\.apps, .* secrets,"
        )
        self.create("theirs", "default")
        self.create("mine")
        self.await_history("mine")
        (change,) = json.loads(storectl("history", "--json").stdout)["changes"]
        storectl("undo", change["change"], "-y", "--wait=0")
        self.assertNotIn("mine", self.cluster.kubectl("get", "configmaps", "-n", self.name))

        # Without -n, an object is in the namespace of the context.
        self.await_history("DELETED", "configmap/mine")
        storectl("undelete", "configmap/mine", "-y", "--wait=0")
        until(lambda: storectl("history", "configmap/mine").stdout.count("ADDED") == 2)
        output = storectl("revert", "configmap/mine", f"--to={change['change']}", "-oyaml").stdout
        self.assertIn(f"namespace: {self.name}", output)

        self.cluster.kubectl("-n", self.name, "delete", "rolebinding", "r")
        storectl("record", "--stop")
        # A process that starts slowly looks up to date before its first request has failed.
        (self.home / "sitecustomize.py").write_text(
            "import sys, time\ntime.sleep(3 * ('--foreground' in sys.orig_argv))"
        )
        path = {"PYTHONPATH": f"{self.home}:{os.environ['PYTHONPATH']}"}
        self.assertIn("nothing can be recorded", storectl("record", env=path, status=1).output)

    def test_values_are_stored_only_on_request(self):
        def stored():
            """Return the names of the objects that hold the password."""
            names = set()
            query = f"SELECT object FROM store.objects WHERE namespace = '{self.name}'"
            for value in map(json.loads, self.sql(query).splitlines()):
                if (
                    PASSWORD in json.dumps(value)
                    or len(value.get("data", {}).get("release", "")) > 99
                ):
                    names.add(f"{value['kind']}/{value['metadata']['name'][:10]}")
            return names

        self.cluster.helm(4, "install", "-n", self.name, "values", CHART)
        self.cluster.helm(
            4,
            "install",
            "-n",
            self.name,
            "plain",
            self.empty_chart(),
            env={"HELM_DRIVER": "configmap"},
        )
        embedded = {"manifest": {"kind": "Secret", "data": {"password": PASSWORD}}}
        gadget = {"apiVersion": "example.com/v1", "kind": "Gadget", "metadata": {"name": "embeds"}}
        self.cluster.apply(gadget | {"spec": embedded}, "-n", self.name)
        records = {"Secret/sh.helm.re", "ConfigMap/sh.helm.re"}
        for secrets, expected in (
            ("none", set()),
            ("helm", records),
            ("all", records | {"Secret/database", "Gadget/embeds"}),
            ("helm", records),
            ("none", set()),
        ):
            storectl("record", f"--secrets={secrets}")
            until(lambda expected=expected: stored() == expected)
        # Rewriting the copies leaves gaps, and so the status 4.
        timeline = storectl("history", "-n", self.name, status=None).stdout
        self.assertIn(self.name, timeline)
        self.assertNotIn("modified", timeline)
        for words in ["--all", "--full"], ["configmap/sh.helm.release.v1.plain.v1", "--full"]:
            done = storectl("history", "-n", self.name, *words, status=None)
            self.assertIn(done.returncode, (0, 4))
            self.assertNotRegex(done.stdout, f"{PASSWORD}|H4sI")

    def empty_chart(self):
        (self.home / "chart").mkdir()
        (self.home / "chart/Chart.yaml").write_text("{apiVersion: v2, name: empty, version: 1.0.0}")
        return self.home / "chart"

    def test_a_store_that_is_given(self):
        dsn = os.environ["STORE_DSN"]
        storectl("grant", "recorder", "write-keys", "--prefix=/prod/", "--create", f"--dsn={dsn}")
        storectl("grant", "recorder", "write-keys", "--prefix=store/mirror:/prod/", f"--dsn={dsn}")
        storectl("grant", "recorder", "read", "--origin=/prod", f"--dsn={dsn}")
        output = storectl(
            "record", "--secrets=none", "--origin=/prod", f"--dsn={dsn} user=recorder"
        ).output
        self.assertIn("could not set how long the history is kept", output)
        self.create("first")
        self.await_history("first")
        self.assertFalse((settings.home() / "store").exists())
        self.assertIn("keeps the last hour", storectl("record", "--remove", status=5).output)
        storectl("record", "--remove", "--yes")
        self.assertEqual(settings.recordings(), [])
        output = storectl("history", f"--dsn={dsn}", "-A", "--since=1m", "--origin=/prod").stdout
        self.assertIn("of a removed mirror", output)

    def test_a_period_before_a_recording_in_an_older_store(self):
        put = """SELECT store.put('{"apiVersion": "v1", "kind": "A", "metadata": {"name": "a"}}')"""
        self.sql(put)
        self.sql("SELECT store.compact(store.barrier())")
        storectl("record", "--secrets=none")
        self.assertIn("no earlier history", storectl("history", "--since=8h").output)
        self.create("first")
        self.await_history("first")
        self.sql("SELECT store.compact(store.barrier())")
        storectl("history", "--since=8h", status=4)

    def test_a_hint_without_any_recording(self):
        for words in ["history"], ["undo", "5"], ["undelete", "cm/a"], ["history", "--dsn=port=1"]:
            with (
                patch("psycopg.connect", side_effect=psycopg.OperationalError("refused")),
                patch("sys.argv", ["storectl", *words]),
                patch("sys.stderr", io.StringIO()) as errors,
            ):
                self.assertEqual(cli.main(), 3)
            self.assertEqual("storectl record" in errors.getvalue(), "--dsn=port=1" not in words)

    def test_the_socket_must_belong_to_the_user(self):
        """Any user could take the name of an abstract socket while the store is stopped."""
        with patch.object(local_store, "pwd") as users:
            users.getpwuid.return_value.pw_name = "somebody"
            with self.assertRaisesRegex(psycopg.OperationalError, "requirepeer"):
                local_store.start(settings.home())

    def test_root_and_damaged_settings(self):
        with patch.object(os, "getuid", lambda: 0):
            self.assertRaisesRegex(CommandError, "as root", local_store.start, settings.home())
        self.assertFalse((settings.home() / "store").exists())
        settings.Recording("/a", "config", "a", "none").save()
        path = settings.recordings()[0].file("json")
        edits = [path.read_text().replace(*pair) for pair in (('"a"', "null"), ("none", "None"))]
        for content in "", "[]", '{"origin": 1}', *edits:
            path.write_text(content)
            self.assertIn("not a valid recording", storectl("history", status=1).output)
        path.unlink()


if __name__ == "__main__":
    unittest.main()
