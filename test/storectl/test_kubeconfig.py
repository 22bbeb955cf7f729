"""Forms of kubeconfigs, with kubectl as the reference.  Run by 532_kube_client.pl.

Each form is used by both programs.  A server and a proxy on the loopback device record what
arrives, and the two records must be equal.
"""

import base64
import json
import os
import pty
import select
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import unittest
from contextlib import chdir, suppress
from pathlib import Path
from socketserver import StreamRequestHandler, ThreadingTCPServer
from unittest.mock import patch

import yaml
from fake_apiserver import FakeApiServer, Handler

from storectl.bundle import Member
from storectl.errors import CommandError
from storectl.kube import proxies
from storectl.kube.client import Client
from storectl.pki import issuing

VERSION = "client.authentication.k8s.io/v1"
REMOTE = "0.0.0.0"  # reaches this machine, but is not exempt from proxies as 127.0.0.1 is
PLUGIN = """#!/bin/sh
{ echo $KUBERNETES_EXEC_INFO; pwd; echo "$GIVEN" "$@"; test -t 0 && echo terminal; } >>"$RECORD"
echo Enter the code >&2
cat "${OUTPUT:-token.json}"
"""
CLIENT = """import os
from storectl.kube.client import Client
Client(os.environ["KUBECONFIG"], os.environ.get("CONTEXT")).call("GET", "/version")
"""


class Recorder(Handler):
    def do_GET(self):
        names = ("authorization", "impersonate-")
        headers = [(k.lower(), v) for k, v in self.headers.items() if k.lower().startswith(names)]
        peer = self.connection.getpeercert() if self.server.url.startswith("https") else None
        path = self.path.partition("?")[0]
        self.server.seen.append((path, sorted(headers), peer and peer["subject"]))
        self.reply(200, {"major": "1", "minor": "34", "gitVersion": "v1.34.0"})


class Proxy(StreamRequestHandler):
    """Speaks HTTP and SOCKS5, and leads every connection to the one server."""

    rbufsize = 0

    def read_counted(self):
        return self.rfile.read(self.rfile.read(1)[0])

    def negotiate(self):
        if self.rfile.read(1) != b"\5":
            target = self.rfile.readline().split()[1]
            lines = list(iter(self.rfile.readline, b"\r\n"))
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            return target, [line for line in lines if line.startswith(b"Proxy-Authorization")]
        method, login = max(self.read_counted()), None
        self.wfile.write(bytes([5, method]))
        if method:
            login = self.rfile.read(1), self.read_counted(), self.read_counted()
            self.wfile.write(b"\1\0")
        host = self.read_counted() if self.rfile.read(4)[3] == 3 else self.rfile.read(4)
        target = host, self.rfile.read(2)
        self.wfile.write(b"\5\0\0\1" + bytes(6))
        return target, login

    def handle(self):
        self.server.seen.append(("proxy", *self.negotiate()))
        with suppress(OSError), socket.create_connection(self.server.target) as upstream:
            other = {self.request: upstream, upstream: self.request}
            while data := (ready := select.select(other, [], [])[0][0]).recv(65536):
                other[ready].sendall(data)


def encoded(path):
    return base64.b64encode(Path(path).read_bytes()).decode()


class Forms(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(chdir(self.directory))
        issuing.issue(issuing.Request(self.directory / "kube", [Member.parse("a=127.0.0.1")]))
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain("kube/a/server.crt", "kube/a/server.key")
        tls.load_verify_locations("kube/ca.crt")
        tls.verify_mode = ssl.CERT_OPTIONAL
        self.server, self.plain = FakeApiServer(tls), FakeApiServer()
        self.server.RequestHandlerClass = self.plain.RequestHandlerClass = Recorder
        proxy = ThreadingTCPServer(("127.0.0.1", 0), Proxy)
        proxy.target, proxy.daemon_threads = self.server.server_address, True
        threading.Thread(target=proxy.serve_forever, args=[0.05], daemon=True).start()
        self.proxy, self.seen = f"127.0.0.1:{proxy.server_address[1]}", []
        for server in self.server, self.plain, proxy:
            server.seen = self.seen
            self.addCleanup(server.shutdown)
        Path("kube/token").write_text("from-file\n")
        Path("kube/plugin").write_text(PLUGIN)
        Path("kube/plugin").chmod(0o700)
        pair = {"clientCertificateData": "crt", "clientKeyData": "key"}
        pair = {name: Path(f"kube/a/client.{end}").read_text() for name, end in pair.items()}
        for name, status in ("token", {"token": "from-plugin"}), ("pair", pair):
            credential = {"apiVersion": VERSION, "kind": "ExecCredential", "status": status}
            Path(f"{name}.json").write_text(json.dumps(credential))

    def config(self, user=None, cluster=None, names="c", current="c", label=""):
        def own(name):
            url = f"{self.server.url}/{label}{name}"
            return {"server": url, "certificate-authority": "ca.crt"} | (cluster or {})

        return {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": current,
            "contexts": [{"name": n, "context": {"cluster": n, "user": n}} for n in names],
            "clusters": [{"name": n, "cluster": own(n)} for n in names],
            "users": [{"name": n, "user": user or {"token": label + n}} for n in names],
        }

    def observe(self, command, variables, stdin):
        self.seen.clear()
        record = self.directory / "record"
        record.write_text("")
        inherited = {k: v for k, v in os.environ.items() if not k.lower().endswith("_proxy")}
        environment = inherited | {"RECORD": str(record), "HOME": str(self.directory)} | variables
        done = subprocess.run(
            command, env=environment, stdin=stdin, capture_output=True, text=True, check=False
        )
        request, *rest = record.read_text().splitlines() or ["null"]
        plugin = json.loads(request), rest, "Enter the code" in done.stderr
        requests = list(dict.fromkeys(map(repr, self.seen)))  # kubectl may ask twice
        return (done.returncode == 0, requests, plugin), done.stderr

    def compare(self, *files, works=True, stdin=subprocess.DEVNULL, **variables):
        """Each file is a document, its text, or None if it is missing.  Return the requests."""
        paths = [f"kube/config{i}" for i in range(len(files))]
        for path, file in zip(paths, files, strict=True):
            Path(path).unlink(missing_ok=True)
            if file is not None:
                Path(path).write_text(file if isinstance(file, str) else yaml.safe_dump(file))
        variables["KUBECONFIG"] = ":".join(paths)
        kubectl = ["kubectl", "version", f"--context={variables.get('CONTEXT', '')}"]
        expected, errors = self.observe(kubectl, variables, stdin)
        self.assertEqual(expected[0], works, errors)
        found, errors = self.observe([sys.executable, "-B", "-c", CLIENT], variables, stdin)
        self.assertEqual(found, expected, errors)
        return str(found[1])

    def plugin(self, **fields):
        common = {"apiVersion": VERSION, "command": "./plugin", "interactiveMode": "IfAvailable"}
        return {"exec": common | fields}

    def test_files(self):
        one = self.config(names="ac", current="a", label="one-")
        two = self.config(names="abc", current="b", label="two-")
        blank = self.config(names="b", current="", label="blank-")
        self.assertIn("/one-a/", self.compare(one, two))
        self.compare(two, one)
        self.compare(None, "", blank, two, one)
        self.compare(one, two, CONTEXT="b")
        self.compare(one, two, CONTEXT="c")
        self.compare(json.dumps(one, indent="\t"))
        self.compare("\ufeff" + yaml.safe_dump(one).replace("\n", "\r\n"))
        self.compare(yaml.safe_dump_all([one, two]))
        self.compare(one, CONTEXT="b", works=False)
        self.compare(self.config(names="cc"), works=False)

    def test_users(self):
        files = {"client-certificate": "a/client.crt", "client-key": "a/client.key"}
        inline = {f"{name}-data": encoded(f"kube/{path}") for name, path in files.items()}
        extra = {"example.com/a%b": ["1", "2"]}
        claims = base64.urlsafe_b64encode(b'{"exp": 99999999999}').decode().rstrip("=")
        oidc = {"idp-issuer-url": self.server.url, "client-id": "a", "id-token": f"e30.{claims}.x"}
        provider = {"auth-provider": {"name": "oidc", "config": oidc}}
        for user in (
            *(files, inline, files | {"token": "t"}, {"username": "a", "password": "é:"}),
            {"tokenFile": "token"},
            {"tokenFile": "token", "token": "t"},
            {"tokenFile": "missing", "token": "t"},
            {"token": "t", "as": "zoë"},
            {
                "token": "t",
                "as": "a",
                "as-uid": "1",
                "as-groups": ["g", "h"],
                "as-user-extra": extra,
            },
            *(provider, provider | {"token": "t"}),
            *(self.plugin() | other for other in (files, {"token": "t"}, {"username": "a"})),
        ):
            with self.subTest(user):
                self.compare(self.config(user))
        self.compare(self.config({"tokenFile": "missing"}), works=False)
        self.compare(self.config({"token": "t", "as-groups": ["x"]}), works=False)

    def test_plugins(self):
        extension = {"name": "client.authentication.k8s.io/exec", "extension": {"audience": "a"}}
        cluster = {"tls-server-name": "127.0.0.1", "extensions": [extension]}
        informed = self.plugin(provideClusterInfo=True)
        self.assertIn("from-plugin", self.compare(self.config(informed, cluster)))
        self.compare(self.config(informed))
        self.compare(self.config(self.plugin(args=["a"], env=[{"name": "GIVEN", "value": "b"}])))
        self.compare(self.config(self.plugin()), OUTPUT="pair.json")
        self.compare(self.config(self.plugin(command="plugin")), works=False)
        self.compare(self.config(self.plugin(interactiveMode="Always")), works=False)
        controller, terminal = pty.openpty()
        for descriptor in controller, terminal:
            self.addCleanup(os.close, descriptor)
        for mode in "Never", "IfAvailable", "Always":
            self.compare(self.config(self.plugin(interactiveMode=mode)), stdin=terminal)

    def test_clusters(self):
        without = {"certificate-authority": None}
        self.compare(self.config(None, without | {"insecure-skip-tls-verify": True}))
        inline = without | {"certificate-authority-data": encoded("kube/ca.crt")}
        self.compare(self.config(None, inline | {"server": f"{self.server.url}/"}))
        self.compare(self.config(None, without), works=False)
        plain = self.config({"token": "hunter2", "as": "a"}, {"server": self.plain.url})
        self.assertNotIn("hunter2", self.compare(plain))

    def test_proxies(self):
        def config(host, proxy=None):
            server = f"https://{host}:{self.server.server_port}"
            fields = {"server": server, "tls-server-name": "127.0.0.1", "proxy-url": proxy}
            return self.config(None, fields)

        for scheme in "http", "socks5":
            for login in "", "a%40b:c%3Ad@":
                with self.subTest(scheme=scheme, login=login):
                    seen = self.compare(config("localhost", f"{scheme}://{login}{self.proxy}"))
                    self.assertIn("proxy", seen)
        self.compare(config("localhost", f"ftp://{self.proxy}"), works=False)
        self.assertIn("proxy", self.compare(config(REMOTE), HTTPS_PROXY=self.proxy))
        self.compare(config(REMOTE), https_proxy=f"socks5://{self.proxy}", NO_PROXY=f"{REMOTE}:1")
        self.compare(config(REMOTE), HTTP_PROXY=self.proxy)
        self.compare(config(REMOTE), HTTPS_PROXY=self.proxy, no_proxy="a.example, 0.0.0.0/8")
        self.compare(config(REMOTE, f"http://{self.proxy}"), NO_PROXY="*")
        self.compare(config("127.0.0.1"), HTTPS_PROXY=self.proxy)

    def test_names_that_are_exempt_from_a_proxy(self):
        """kubectl would have to resolve these names."""
        for entry, expected in (
            ("*", "b.example a.b.example ab.example"),
            ("B.example", "b.example a.b.example"),
            ("b.example:443", "b.example a.b.example"),
            (".b.example", "a.b.example"),
            ("*.b.example", "a.b.example"),
            ("b.example:80,,10.0.0.0/8,::1,[", ""),
        ):
            with patch.dict(os.environ, HTTPS_PROXY="p", NO_PROXY=entry):
                hosts = "b.example", "a.b.example", "ab.example"
                direct = [h for h in hosts if not proxies.from_environment(f"https://{h}")]
            self.assertEqual(direct, expected.split(), entry)

    def test_errors_do_not_quote_the_password_of_a_proxy(self):
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            address = f"127.0.0.1:{closed.getsockname()[1]}"
            for scheme, host in ("http", address), ("socks5", address), ("http", "a:b"), ("x", "a"):
                config = self.config(None, {"proxy-url": f"{scheme}://a:hunter2@{host}"})
                Path("kube/config").write_text(json.dumps(config))
                with self.assertRaises(CommandError) as caught:
                    Client("kube/config", None).get("/version")
                self.assertNotIn("hunter2", str(caught.exception))

    def test_client_stays_with_its_context(self):
        Path("kube/config").write_text(json.dumps(self.config(names="ab", current="a")))
        client = Client("kube/config", None)
        Path("kube/config").write_text(json.dumps(self.config(names="ab", current="b")))
        client.reload(older_than=float("inf"))
        client.get("/version")
        self.assertEqual(self.seen[0][:2], ("/a/version", [("authorization", "Bearer a")]))


if __name__ == "__main__":
    unittest.main()
