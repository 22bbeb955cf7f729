"""Programs that work on a real API server, which test/tap/lib/Recorded.pm starts."""

import json
import os
import subprocess
import time
import unittest
from datetime import UTC, datetime
from pathlib import Path

from storectl.kube.client import Client

CHART = str(Path(__file__).with_name("chart"))
TIMEOUT = int(os.environ.get("PG_TEST_TIMEOUT_DEFAULT", "180"))
MERGE = "application/merge-patch+json"


def run(*words, input="", env=(), status=0):
    """Return the standard output, or with another expected status, all output."""
    done = subprocess.run(
        [*map(str, words)],
        input=input,
        env=os.environ | dict(env),
        capture_output=True,
        text=True,
        timeout=TIMEOUT,
        check=False,
    )
    print(f"$ {' '.join(map(str, words))[:300]}\n{done.stderr}{done.stdout[:60000]}", flush=True)
    if status is not None and done.returncode != status or "Traceback" in done.stderr:
        raise AssertionError(f"{words[:3]}: {done.returncode}\n{done.stderr}{done.stdout[:3000]}")
    done.output = done.stderr + done.stdout
    return done


def storectl(*words, **options):
    return run("storectl", *words, **options)


def until(condition):
    deadline = time.monotonic() + TIMEOUT
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out at line {condition.__code__.co_firstlineno}")
        time.sleep(0.1)
    return result


def whole_history(*flags):
    """A changed CustomResourceDefinition opens a brief gap, during which the status is 4."""

    def attempt():
        done = storectl("history", *flags, status=None)
        if done.returncode not in (0, 4):
            raise AssertionError(done.output)
        return done.returncode == 0 and done.stdout

    return until(attempt)


def now():
    return datetime.now(UTC).isoformat()


class Cluster:
    def __init__(self, kubeconfig):
        self.kubeconfig, self.client = kubeconfig, Client(kubeconfig, None)

    def kubectl(self, *words, **options):
        return run("kubectl", f"--kubeconfig={self.kubeconfig}", *words, **options).stdout

    def helm(self, version, *words, **options):
        program = os.environ[f"HELM{version}"]
        return run(program, f"--kubeconfig={self.kubeconfig}", *words, **options).stdout

    def apply(self, value, *flags):
        return self.kubectl("apply", "-f-", *flags, input=json.dumps(value))

    def items(self, path, **query):
        return self.client.call("GET", path, query)["items"]

    def patch(self, path, patch, manager):
        query = {"fieldManager": manager}
        return self.client.call("PATCH", path, query, patch, content_type=MERGE)

    def create_namespace(self, name):
        self.kubectl("create", "namespace", name)
        until(lambda: self.client.get(f"/api/v1/namespaces/{name}/serviceaccounts/default"))


class RecordedCase(unittest.TestCase):
    """The cluster of $KUBECONFIG is recorded in a local store."""

    secrets = "all"

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(os.environ["KUBECONFIG"])
        storectl("record", f"--secrets={cls.secrets}")

    def catch_up(self):
        """Return a time after all earlier changes, which no later write can join."""
        began = time.time()

        def is_past():
            done = subprocess.run(
                ["storectl", "history", "--json", "--since=2s"], capture_output=True, check=False
            )
            return not any(each["change"] for each in json.loads(done.stdout)["changes"])

        until(lambda: time.time() > began + 2.2 and is_past())
        return now()

    def changes_since(self, start, *flags):
        done = storectl("history", "--json", f"--since={start}", *flags, status=None)
        document = json.loads(done.stdout)
        return list(dict.fromkeys(each["change"] for each in document["changes"] if each["change"]))

    def only_change(self, start, *flags):
        until(lambda: self.changes_since(start, *flags))
        self.catch_up()
        (change,) = self.changes_since(start, *flags)
        return change

    def undo(self, change, *flags, **options):
        return storectl("undo", change, "--yes", "--wait=0.5", *flags, **options).output
