"""For ten incidents, the default timeline shows the cause and the first symptom within 40 lines.

The controllers are real.  No kubelet or load balancer runs, so the test writes their statuses.
Run by 552_timeline_incidents.pl.
"""

import json
import re
import unittest

from real_cluster import CHART, RecordedCase, now, until, whole_history

LINES = 40
RUNNING = {"running": {}}


def object_of(kind, name, **fields):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}


class IncidentCase(RecordedCase):
    secrets = "none"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster.apply(object_of("Node", "worker"))

    def setUp(self):
        self.name = self.id().rpartition(".test_")[2].replace("_", "-")
        self.cluster.create_namespace(self.name)

    def kubectl(self, *words, **options):
        return self.cluster.kubectl("-n", self.name, *words, **options)

    def apply(self, value):
        self.cluster.apply(value, "-n", self.name)

    def release(self, values="edition=1"):
        words = "upgrade", "--install", "-n", self.name, self.name, CHART
        self.cluster.helm(4, *words, f"--set=nodeName=worker,{values}")

    def pods(self, text=""):
        def found():
            pods = self.cluster.items(
                f"/api/v1/namespaces/{self.name}/pods", labelSelector="role=web"
            )
            return [pod for pod in pods if text in json.dumps(pod["spec"])]

        return until(found)

    def report(self, pod, state=RUNNING, *, ready=False, restarts=0, last=None, **more):
        container = {"name": "app", "image": "web", "imageID": "", "ready": ready, "state": state}
        container |= {"restartCount": restarts, "lastState": last or {}}
        status = {"phase": "Running", "containerStatuses": [container], "podIP": "10.0.0.1"}
        status["conditions"] = [{"type": "Ready", "status": str(ready)}]
        path = f"/api/v1/namespaces/{self.name}/pods/{pod['metadata']['name']}/status"
        self.cluster.patch(path, {"status": status | more}, "kubelet")

    def run_release(self):
        self.release()
        until(lambda: len(self.pods()) == 2)
        for pod in self.pods():
            self.report(pod, ready=True)
        self.kubectl("wait", "deploy/web", "--for=condition=Available")

    def begin(self):
        self.start = self.catch_up()

    def assert_shown(self, cause, symptom):
        def timeline():
            return whole_history(f"--since={self.start}")

        until(lambda: re.search(symptom, timeline()))
        top = "\n".join(timeline().split("\n")[:LINES])
        self.assertRegex(top, cause)
        self.assertRegex(top, rf"\d  ! .*{symptom}")
        return top


class Incidents(IncidentCase):
    def test_bad_image(self):
        self.run_release()
        self.begin()
        self.release("edition=2,image=web:typo")
        failure = {"reason": "ErrImagePull", "message": "manifest unknown"}
        self.report(self.pods("web:typo")[0], {"waiting": failure}, phase="Pending")
        top = self.assert_shown('"web:1" -> "web:typo"', "app ErrImagePull: manifest unknown")
        self.assertRegex(top, r"Helm release bad-image/bad-image\n.*revision 2 .*upgrade: deployed")
        self.assertEqual(top.count('edition: "1" -> "2"'), 1)

    def test_memory_limit(self):
        self.run_release()
        self.begin()
        self.release("memory=16Mi")
        pod = self.pods("16Mi")[0]
        for restarts in range(1, 30):
            end = {"reason": "OOMKilled", "exitCode": 137}
            end["finishedAt"] = f"2026-01-01T00:00:{restarts:02}Z"
            self.report(pod, restarts=restarts, last={"terminated": end})
        self.assert_shown('"256Mi" -> "16Mi"', r"OOMKilled \(exit code 137\) \(and 28 more times")

    def test_replaced_configuration(self):
        frozen = object_of("ConfigMap", "frozen", immutable=True)
        self.apply(frozen | {"data": {"host": "primary"}})
        self.run_release()
        self.begin()
        self.kubectl(
            "replace", "--force", "-f-", input=json.dumps(frozen | {"data": {"host": "staging"}})
        )
        self.report(self.pods()[0], {"waiting": {"reason": "CrashLoopBackOff"}}, restarts=3)
        self.assert_shown(r'recreated.*\n.*"primary" -> "staging"', "CrashLoopBackOff")

    def test_flag_in_a_long_line(self):
        def flags(value):
            text = json.dumps({f"feature{n}": True for n in range(170)} | {"checkout": value})
            self.apply(object_of("ConfigMap", "flags", data={"flags.json": text}))

        flags("accepting")
        self.run_release()
        self.begin()
        flags("refusing")
        for pod in self.pods():
            self.report(pod)
        self.assert_shown(r'"accepting"}\n +\+ +\.\.\..*"refusing"', "Pod web-.*: no longer ready")

    def test_wrong_selector(self):
        self.run_release()
        self.begin()
        self.kubectl("patch", "service/web", "-p", '{"spec": {"selector": {"role": "www"}}}')
        self.assert_shown('role: "web" -> "www"', "EndpointSlice web-.*: no longer serving")

    def test_quota(self):
        self.run_release()
        self.begin()
        self.kubectl("create", "quota", "small", "--hard=pods=1")
        self.kubectl("wait", "quota/small", "--for=jsonpath={.status.used.pods}")
        self.kubectl("rollout", "restart", "deploy/web")
        self.assert_shown("ResourceQuota quota/small\n.*added", "FailedCreate: .*exceeded quota")

    def test_new_address(self):
        def expose(address):
            self.kubectl("create", "service", "loadbalancer", "front", "--tcp=80")
            status = {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}}
            self.cluster.patch(
                f"/api/v1/namespaces/{self.name}/services/front/status", status, "lb"
            )

        expose("192.0.2.1")
        self.begin()
        self.kubectl("delete", "service/front")
        expose("192.0.2.2")
        self.assert_shown(r"deleted.*\n.*recreated", "address 192.0.2.2, was 192.0.2.1")

    def test_deleted_secret(self):
        self.run_release()
        self.begin()
        self.kubectl("delete", "secret/database")
        failure = {"reason": "CreateContainerConfigError", "message": 'secret "database" not found'}
        self.report(self.pods()[0], {"waiting": failure})
        self.assert_shown("Secret database deleted", "CreateContainerConfigError: secret")

    def test_removed_finalizer(self):
        spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": "manual"}
        volume = spec | {"capacity": {"storage": "1Gi"}, "hostPath": {"path": "/data"}}
        self.apply(object_of("PersistentVolume", "disk", spec=volume))
        spec["resources"] = {"requests": {"storage": "1Gi"}}
        self.apply(object_of("PersistentVolumeClaim", "data", spec=spec))
        self.kubectl("wait", "pvc/data", "--for=jsonpath={.status.phase}=Bound")
        self.begin()
        self.kubectl("delete", "pv/disk", "--wait=false")
        self.kubectl("patch", "pv/disk", "-p", '{"metadata": {"finalizers": null}}')
        self.assert_shown("deleted .*finalizers removed: kubernetes.io/pv-prot", "lost its volume")

    def test_eviction(self):
        self.run_release()
        self.begin()
        self.kubectl("set", "resources", "deploy/web", "--limits=ephemeral-storage=1Mi")
        message = "Pod ephemeral local storage usage exceeds the total limit of containers 1Mi."
        self.report(self.pods("1Mi")[0], phase="Failed", reason="Evicted", message=message)
        self.assert_shown('ephemeral-storage: "1Mi"', "evicted: Pod ephemeral local storage")


class Quiet(IncidentCase):
    def test_a_good_rollout_has_no_symptom(self):
        start = now()
        self.run_release()
        self.catch_up()
        document = json.loads(whole_history("--json", f"--since={start}"))
        self.assertTrue(document["changes"])
        self.assertEqual(document["health"], [])


if __name__ == "__main__":
    unittest.main()
