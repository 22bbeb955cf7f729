"""After an undo, the next upgrade gives the same cluster as if nothing had happened.

Each tool and incident has a release of its own.  A second cluster gets the same releases and
upgrades, but no incident.  Run by 574_undo_helm.pl.
"""

import base64
import json
import os
import ssl
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from real_cluster import CHART, Cluster, RecordedCase, now, until

FILES = Path(os.environ["CERTIFICATES"])
NAMESPACED = (
    *(f"/api/v1/{kind}" for kind in ("configmaps", "secrets", "services", "serviceaccounts")),
    *("/api/v1/persistentvolumeclaims", "/apis/apps/v1/deployments", "/apis/apps/v1/statefulsets"),
    *("/apis/autoscaling/v2/horizontalpodautoscalers", "/apis/example.com/v1/gadgets"),
)
CLUSTER_SCOPED = (
    "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
    "/apis/rbac.authorization.k8s.io/v1/clusterroles",
    "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
)
INCIDENTS = ("upgrade", "uninstall", "namespace", "edit")


class Webhook(BaseHTTPRequestHandler):
    """No Pod runs, so this stands in for the Deployment, and fails while that is missing."""

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["request"]
        path = f"/apis/apps/v1/namespaces/{request['namespace']}/deployments/web"
        is_served = self.server.is_always_served or self.server.cluster.client.get(path)
        self.server.refusals += not is_served
        review = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview"}
        body = json.dumps(review | {"response": {"uid": request["uid"], "allowed": True}}).encode()
        self.send_response(200 if is_served else 503)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def comparable(value):
    """Leave out what differs between any two clusters, and the annotation with the old uid."""
    metadata = value["metadata"]
    annotations = metadata.get("annotations", {})
    for name in "undelete.store/previous-uid", "deployment.kubernetes.io/revision":
        annotations.pop(name, None)
    for name in "clusterIP", "clusterIPs":
        value.get("spec", {}).pop(name, None)
    if metadata["name"].startswith("sh.helm.release"):
        return metadata["labels"]["status"]
    managers = {
        f"{each['manager']} {each['operation']} {each.get('subresource')}": each["fieldsV1"]
        for each in metadata.get("managedFields", ())
        if each.get("subresource") != "status"
    }
    own = {"labels": metadata.get("labels"), "annotations": annotations, "managers": managers}
    return value | {"status": None, "metadata": own}


class Upgrades:
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.control = Cluster(os.environ["CONTROL_KUBECONFIG"])
        cls.webhook = server = ThreadingHTTPServer(("127.0.0.1", 0), Webhook)
        server.cluster, server.refusals, server.is_always_served = cls.cluster, 0, True
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(FILES / "server.crt", FILES / "server.key")
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        for cluster in cls.cluster, cls.control:
            cluster.kubectl("apply", "-f", f"{CHART}/crds")
            until(lambda cluster=cluster: cluster.client.get("/apis/example.com/v1/gadgets"))
            for incident in INCIDENTS:
                cls.install(cluster, f"{cls.__name__.lower()}-{incident}")
        server.is_always_served = False

    @classmethod
    def values(cls, edition):
        ca = base64.b64encode((FILES / "ca.crt").read_bytes()).decode()
        url = f"https://127.0.0.1:{cls.webhook.server_port}/"
        return [f"--set=edition={edition},webhook.url={url}", f"--set-literal=webhook.ca={ca}"]

    @classmethod
    def install(cls, cluster, name):
        """A user adds an object of the release's kind."""
        cluster.create_namespace(name)
        cls.deploy(cluster, name, 1)
        orders = f"/apis/{name}.example.com/v1/namespaces/{name}/orders"
        until(lambda: cluster.client.get(orders))
        order = {"apiVersion": f"{name}.example.com/v1", "kind": "Order", "total": 1.5}
        cluster.client.call(
            "POST", orders, {"fieldManager": "user"}, order | {"metadata": {"name": "first"}}
        )

    def scale(self, name, replicas):
        """There are no metrics, so this stands in for the autoscaler under load."""
        for cluster in self.cluster, self.control:
            path = f"/apis/apps/v1/namespaces/{name}/deployments/web/scale"
            until(lambda c=cluster, path=path: c.client.get(path)["spec"]["replicas"] >= 2)
            cluster.patch(path, {"spec": {"replicas": replicas}}, "kube-controller-manager")

    def contents(self, cluster, name):
        lists = [(path, {"fieldSelector": f"metadata.namespace={name}"}) for path in NAMESPACED]
        lists += [(path, {"labelSelector": f"app={name}"}) for path in CLUSTER_SCOPED]
        lists += [("/api/v1/namespaces", {"fieldSelector": f"metadata.name={name}"})]
        lists += [(f"/apis/{name}.example.com/v1/orders", {})]
        return {
            f"{path}/{item['metadata']['name']}": comparable(item)
            for path, query in lists
            for item in cluster.items(path, **query)
        }

    def assert_same(self, name):
        ours, theirs = (self.contents(cluster, name) for cluster in (self.cluster, self.control))
        self.assertEqual(sorted(ours), sorted(theirs))
        for key, value in ours.items():
            self.assertEqual(value, theirs[key], key)

    def survive(self, incident, cause, afterwards=lambda _: None):
        name = f"{type(self).__name__.lower()}-{incident}"
        self.scale(name, 3)
        start = self.catch_up()
        cause(name)
        change = self.only_change(start)
        self.assertEqual(self.changes_since(start, "-n", name), [change])
        afterwards(name)

        start = now()
        self.assertIn(f"Undid change {change}.", self.undo(change))
        self.assert_same(name)
        self.assertIn("Nothing to undo", self.undo(change, "--dry-run"))
        self.assertEqual(len(self.changes_since(start)), 1)
        for cluster in self.cluster, self.control:
            self.deploy(cluster, name, 3)
        self.assert_same(name)

    def test_bad_upgrade(self):
        def grow(name):
            self.scale(name, 5)
            self.catch_up()

        self.survive("upgrade", lambda name: self.deploy(self.cluster, name, 2), grow)

    def test_uninstall(self):
        self.survive("uninstall", self.uninstall)

    def test_deleted_namespace(self):
        refusals = self.webhook.refusals
        self.survive("namespace", lambda name: self.cluster.kubectl("delete", "namespace", name))
        self.assertGreater(self.webhook.refusals, refusals)

    def test_manual_edit(self):
        variables = [{"name": "DEBUG", "$patch": "delete"}, {"name": "HOTFIX", "value": "1"}]
        container = {"name": "app", "image": "web:hotfix", "env": variables}
        patch = json.dumps({"spec": {"template": {"spec": {"containers": [container]}}}})
        self.survive(
            "edit", lambda n: self.cluster.kubectl("patch", "deploy/web", "-n", n, "-p", patch)
        )


class Helm3(Upgrades, RecordedCase):
    version = 3

    @classmethod
    def deploy(cls, cluster, name, edition):
        words = "upgrade", "--install", "--skip-crds", "-n", name, name, CHART
        cluster.helm(cls.version, *words, *cls.values(edition))

    def uninstall(self, name):
        self.cluster.helm(self.version, "uninstall", "-n", name, name)

    def assert_same(self, name):
        super().assert_same(name)
        manifests = [
            cluster.helm(self.version, "get", "manifest", "-n", name, name)
            for cluster in (self.cluster, self.control)
        ]
        self.assertEqual(*manifests)
        status = self.cluster.helm(self.version, "status", "-ojson", "-n", name, name)
        self.assertEqual(json.loads(status)["info"]["status"], "deployed")


class Helm4(Helm3):
    version = 4


class ClientSide(Upgrades, RecordedCase):
    flags = ()

    @classmethod
    def render(cls, name, edition):
        return cls.cluster.helm(4, "template", "-n", name, name, CHART, *cls.values(edition))

    @classmethod
    def deploy(cls, cluster, name, edition):
        cluster.kubectl("apply", "-n", name, "-f-", *cls.flags, input=cls.render(name, edition))

    def uninstall(self, name):
        self.cluster.kubectl("delete", "-n", name, "-f-", input=self.render(name, 1))


class ServerSide(ClientSide):
    flags = ("--server-side",)


if __name__ == "__main__":
    unittest.main()
