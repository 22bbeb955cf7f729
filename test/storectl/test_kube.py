"""The Kubernetes client's parsers and credentials.  Run by 532_kube_client.pl."""

import base64
import json
import os
import random
import ssl
import subprocess
import sys
import tempfile
import time
import unittest
from argparse import Namespace
from contextlib import chdir
from pathlib import Path
from unittest.mock import Mock, patch
from urllib.parse import parse_qsl

import yaml
from fake_apiserver import FakeApiServer, Handler

from storectl.bundle import Member
from storectl.errors import CommandError, Exit
from storectl.kube import credentials, streams
from storectl.kube.client import ApiError, Client
from storectl.kube.discovery import Resource
from storectl.mirror import api_reader
from storectl.mirror.api import prefix_of
from storectl.mirror.api_kinds import is_wanted
from storectl.mirror.api_reader import checked_response
from storectl.mirror.api_target import Gap
from storectl.pki import issuing

SEED = int(os.environ.get("SEED") or 1)
ROUNDS = int(os.environ.get("FUZZ_ROUNDS", "500"))
TOKEN = "hunter2"
VERSION = "client.authentication.k8s.io/v1"


def random_value(chance, depth=3):
    choice = chance.randrange(4 if depth else 2)
    if choice < 2:
        return chance.choice([None, True, 0, -12345, 1.5e-30, "", 'é"\\\n]},😀', "items"])
    values = [random_value(chance, depth - 1) for _ in range(chance.randrange(4))]
    return values if choice == 2 else {chance.choice(["items", "a", "é"]): v for v in values}


def split(chance, data):
    cuts = sorted(chance.randrange(len(data) + 1) for _ in range(chance.choice([0, 3, len(data)])))
    return [data[a:b] for a, b in zip([0, *cuts], [*cuts, len(data)], strict=True) if a < b]


class Streams(unittest.TestCase):
    def setUp(self):
        self.enterContext(patch.object(streams, "READ_AHEAD_BYTES", 0))

    def lists(self, chance):
        for _ in range(ROUNDS):
            items = [random_value(chance) for _ in range(chance.randrange(4))]
            members = [("items", items), ("metadata", random_value(chance)), ("n", 1.5e30)]
            chance.shuffle(members)
            style = {"ensure_ascii": chance.random() < 0.5, "indent": chance.choice([None, 1])}
            yield dict(members), json.dumps(dict(members), **style).encode()

    def test_list_equals_json_however_it_is_split(self):
        chance = random.Random(SEED)
        for document, data in self.lists(chance):
            reader = streams.ListReader(split(chance, data))
            items = list(reader)
            self.assertEqual(reader.fields | {"items": items}, document)

    def test_truncated_list_is_an_error(self):
        chance = random.Random(SEED)
        for _, data in self.lists(chance):
            with self.assertRaises(CommandError):
                list(streams.ListReader(split(chance, data[: chance.randrange(len(data))])))

    def test_corrupt_list_is_an_error_or_read_as_json_would(self):
        chance = random.Random(SEED)
        for _, data in self.lists(chance):
            data = bytearray(data)
            data[chance.randrange(len(data))] = chance.choice(b'{}[]",:e1 \xff')
            try:
                items = list(streams.ListReader(split(chance, bytes(data))))
            except CommandError:
                continue
            document, _ = json.JSONDecoder().raw_decode(data.decode(errors="replace").strip())
            self.assertEqual(items, document["items"] or [])

    def test_other_object_is_no_empty_list(self):
        for data in b'{"metadata": {"resourceVersion": "1"}}', b'{"items": {}}', b"[]", b"<html>":
            with self.assertRaises(CommandError):
                list(streams.ListReader([data]))

    def test_events_arrive_without_waiting_for_more(self):
        chance = random.Random(SEED)
        for _ in range(ROUNDS):
            values = [random_value(chance) for _ in range(3)]
            lines = [json.dumps(value, ensure_ascii=False).encode() + b"\n" for value in values]
            chunks = iter([*split(chance, b"".join(lines)), b"{"])
            events = streams.events(chunks)
            self.assertEqual([next(events) for _ in values], values)
            self.assertEqual(next(chunks), b"{")
        with self.assertRaises(CommandError):
            list(streams.events([b'{"type": "ADDED"']))

    def test_invalid_object_is_not_quoted(self):
        with self.assertRaisesRegex(CommandError, "invalid object") as caught, checked_response():
            int(TOKEN)
        self.assertNotIn(TOKEN, str(caught.exception))

    def test_memory_is_bounded(self):
        with patch.object(streams, "MAX_OBJECT_BYTES", 1000):
            for parse in streams.events, streams.ListReader:
                with self.assertRaisesRegex(CommandError, "oversized"):
                    list(parse([b'{"items": ["', *[b"x" * 100] * 100]))


def id_token(expiry):
    claims = base64.urlsafe_b64encode(json.dumps({"exp": expiry}).encode()).rstrip(b"=")
    return f"e30.{claims.decode()}.{TOKEN}"


class Pauses(unittest.TestCase):
    def gap_after(self, seconds, event):
        with patch.object(api_reader, "Channel"):
            reader = api_reader.Reader(Mock(), Mock(), Mock(), Mock(), {}, None)
        reader.channel.watch.return_value = [(event, {"metadata": {"resourceVersion": "7"}})]
        reader.watched_at = time.monotonic() - seconds
        reader.write = Mock()
        with patch.object(api_reader, "PAUSE_SECONDS", 3600):
            reader.watch()
        return reader.write.call_args.kwargs["gap"]

    def test_changes_after_a_pause_are_late(self):
        for event in "ADDED", "DELETED":
            self.assertEqual(self.gap_after(7200, event), Gap("delay"))
            self.assertIsNone(self.gap_after(0, event))


class IdentityProvider(Handler):
    """Issues the token that the API server expects, and records the requests."""

    def do_POST(self):
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        self.server.renewals.append((self.headers["Authorization"], form))
        self.server.token = id_token(2**40)
        status = 307 if self.path == "/moved" else 200
        self.reply(status, {"id_token": self.server.token, "refresh_token": "next"})


class Credentials(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(chdir(self.directory))
        for name in "own", "other":
            issuing.issue(issuing.Request(self.directory / name, [Member.parse("a=127.0.0.1")]))
        self.serve_tls()
        self.rotate(TOKEN)

    def rotate(self, token):
        self.server.token = token
        (self.directory / "token").write_text(f"{token}\n")

    def config(self, user):
        cluster = {"server": self.server.url, "certificate-authority": "own/ca.crt"}
        return {
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": cluster}],
            "users": [{"name": "u", "user": user}],
        }

    def client(self, config):
        path = self.directory / "config"
        path.write_bytes(config if isinstance(config, bytes) else json.dumps(config).encode())
        return Client(str(path), None)

    def plugin(self, script):
        return {"exec": {"apiVersion": VERSION, "command": "sh", "args": ["-c", script]}}

    def check_rotation(self, client):
        self.assertIn("groups", client.call("GET", "/apis"))
        self.rotate("rotated")
        self.assertIn("groups", client.call("GET", "/apis"))
        self.server.token = "revoked"
        with self.assertRaises(ApiError) as caught:
            client.call("GET", "/apis")
        self.assertEqual((caught.exception.status, caught.exception.code), (401, Exit.UNAVAILABLE))
        self.assertRegex(str(caught.exception), "the API server .* refused the credentials")

    def test_token_file(self):
        self.check_rotation(self.client(self.config({"tokenFile": "token"})))

    def test_response_may_take_longer_than_a_connection(self):
        client = self.client(self.config({"token": TOKEN}))
        response = client.open("GET", "/apis", read_seconds=3600)
        self.assertEqual(response.connection.sock.gettimeout(), 3600)
        client.read(response)

    def test_refusal_is_not_taken_for_absence(self):
        client = self.client(self.config({"token": TOKEN}))
        self.assertIsNone(client.get("/api/v1/persistentvolumes/disk"))
        for status in 403, 503:
            self.server.refusals = {"/disk": status}
            self.assertRaises(ApiError, client.get, "/api/v1/persistentvolumes/disk")

    def test_redirect_is_not_followed(self):
        client = self.client(self.config({"token": TOKEN}))
        self.server.refusals = {"/moved": 307}
        self.assertRaisesRegex(ApiError, "307", client.get, "/moved")

    def serve_tls(self, verify_mode=ssl.CERT_NONE):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(*(self.directory / f"own/a/server.{end}" for end in ("crt", "key")))
        tls.load_verify_locations(self.directory / "own/ca.crt")
        tls.verify_mode = verify_mode
        self.server = FakeApiServer(tls)
        self.addCleanup(self.server.shutdown)

    def test_server_certificate_is_verified(self):
        def get(fields):
            config = self.config({"token": TOKEN})
            config["clusters"][0]["cluster"] |= fields
            return self.client(config).get("/apis")

        self.assertIn("groups", get({}))
        with self.assertRaisesRegex(CommandError, "verify failed"):
            get({"certificate-authority": "other/ca.crt"})
        with self.assertRaisesRegex(CommandError, "match"):
            get({"tls-server-name": "other.example"})
        with self.assertRaisesRegex(CommandError, "verify failed"):
            get({"certificate-authority": None, "insecure-skip-tls-verify": "false"})
        insecure = {"certificate-authority": None, "insecure-skip-tls-verify": True}
        self.assertIn("groups", get(insecure))
        self.assertIn("groups", get({"server": self.server.url.removeprefix("https://")}))
        with patch.dict(os.environ, SSL_CERT_FILE=str(self.directory / "own/ca.crt")):
            self.assertIn("groups", get({"certificate-authority": None}))
            for file in "other/ca.crt", os.devnull:
                self.assertRaises(CommandError, get, {"certificate-authority": file})

    def test_only_the_given_ca_is_trusted(self):
        client = self.client(self.config({"token": TOKEN}))
        client.get("/apis")
        context = client.endpoint.pool.connection_pool_kw["ssl_context"]
        self.assertEqual(len(context.get_ca_certs()), 1)

    def test_client_certificate(self):
        self.serve_tls(ssl.CERT_REQUIRED)
        files = {"client-certificate": "own/a/client.crt", "client-key": "own/a/client.key"}
        texts = {key: (self.directory / file).read_text() for key, file in files.items()}
        inline = {f"{key}-data": base64.b64encode(texts[key].encode()).decode() for key in texts}
        status = dict(zip(("clientCertificateData", "clientKeyData"), texts.values(), strict=True))
        (self.directory / "out").write_text(json.dumps({"apiVersion": VERSION, "status": status}))
        for user in files, inline, self.plugin("cat out"):
            self.assertIn("groups", self.client(self.config(user)).get("/apis"))
        self.assertRaises(CommandError, self.client(self.config({})).get, "/apis")

    def serve_oidc(self, **metadata):
        """Return the settings of a user whose token has expired."""
        self.server.token = None
        self.server.RequestHandlerClass, self.server.renewals = IdentityProvider, []
        self.server.extra["openid-configuration"] = {"token_endpoint": self.server.url} | metadata
        return {
            "idp-issuer-url": self.server.url,
            "idp-certificate-authority": "own/ca.crt",
            "client-id": "a",
            "client-secret": "b",
            "id-token": id_token(1),
            "refresh-token": TOKEN,
        }

    def oidc_client(self, settings):
        return self.client(self.config({"auth-provider": {"name": "oidc", "config": settings}}))

    def test_oidc_token_is_renewed_once_and_saved(self):
        settings = self.serve_oidc()
        client = self.oidc_client(settings)
        client.reload(older_than=float("inf"))
        self.assertIn("groups", client.get("/apis"))
        form = {"grant_type": "refresh_token", "refresh_token": TOKEN, "client_id": "a"}
        self.assertEqual(self.server.renewals, [("Basic YTpi", form)])
        (saved,) = yaml.safe_load((self.directory / "config").read_text())["users"]
        renewed = {"id-token": self.server.token, "refresh-token": "next"}
        self.assertEqual(saved["user"]["auth-provider"]["config"], settings | renewed)

    def test_dropped_providers_name_their_plugins(self):
        def headers(name):
            user = {"auth-provider": {"name": name, "config": {"access-token": "stored"}}}
            client = self.client(self.config(user))
            client.reload(older_than=float("inf"))
            return dict(client.endpoint.headers)

        for name, plugin in ("gcp", "gke-gcloud-auth-plugin"), ("azure", "kubelogin"):
            with self.assertRaisesRegex(CommandError, f'"{name}".*not supported') as caught:
                headers(name)
            self.assertIn(plugin, caught.exception.hint)
        self.assertNotIn("Authorization", headers("unknown"))

    def test_refresh_token_needs_verified_tls(self):
        settings = self.serve_oidc(token_endpoint=self.server.url.replace("https", "http"))
        self.assertRaisesRegex(CommandError, "does not use https", self.oidc_client, settings)
        del settings["idp-certificate-authority"]
        self.assertRaisesRegex(CommandError, "verify failed", self.oidc_client, settings)

    def test_refresh_token_follows_no_redirect(self):
        settings = self.serve_oidc(token_endpoint=f"{self.server.url}/moved")
        self.assertRaisesRegex(CommandError, "307", self.oidc_client, settings)
        self.assertEqual(len(self.server.renewals), 1)

    def test_plugin_runs_only_for_a_new_token(self):
        status = {"token": "%s", "expirationTimestamp": "2001-01-01T00:00:00Z"}
        output = json.dumps({"apiVersion": VERSION, "kind": "ExecCredential", "status": status})
        script = f"echo >>runs; printf '{output}' $(cat token)"
        self.check_rotation(self.client(self.config(self.plugin(script))))
        self.assertEqual((self.directory / "runs").read_text(), "\n" * 3)

    def test_prompt_of_a_plugin_is_shown(self):
        path = self.directory / "config"
        path.write_text(json.dumps(self.config(self.plugin("echo Enter the code >&2"))))
        code = "from storectl.kube.client import Client; Client('config', None)"
        done = subprocess.run([sys.executable, "-Bc", code], capture_output=True, check=False)
        self.assertEqual(done.stderr.splitlines()[0], b"Enter the code")

    def test_inline_ca_needs_no_temporary_file(self):
        config, scratch = self.config({"token": TOKEN}), self.directory / "tmp"
        trust = base64.b64encode((self.directory / "own/ca.crt").read_bytes()).decode()
        cluster = {"server": self.server.url, "certificate-authority-data": trust}
        config["clusters"][0]["cluster"] = cluster
        scratch.mkdir()
        with patch.object(tempfile, "tempdir", str(scratch)):
            client = self.client(config)
            scratch.rmdir()  # fails unless it is empty
            self.assertIn("groups", client.call("GET", "/apis"))

    def test_failed_plugin_is_not_anonymous(self):
        for script, pattern in (
            ("exit 3", "status 3"),
            (f"echo {TOKEN}", "decode"),
            (f"echo '{json.dumps({'apiVersion': VERSION, 'status': {}})}'", "neither"),
        ):
            with self.assertRaisesRegex(CommandError, pattern) as caught:
                self.client(self.config(self.plugin(script)))
            self.assertNotIn(TOKEN, str(caught.exception))

    def test_in_cluster(self):
        self.enterContext(patch.object(credentials, "SERVICE_ACCOUNT", self.directory))
        with patch.dict(os.environ, clear=True), self.assertRaisesRegex(CommandError, "not set"):
            Client("in-cluster", None)
        (self.directory / "ca.crt").symlink_to("own/ca.crt")
        port = str(self.server.server_port)
        address = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": port}
        self.enterContext(patch.dict(os.environ, address))
        self.check_rotation(Client("in-cluster", None))

    def test_errors_do_not_quote_the_token(self):
        config = self.config({"token": TOKEN})
        for broken in (
            config | {"users": [{"name": "u", "token": TOKEN}]},
            config | {"clusters": [{"name": "c", "token": TOKEN}]},
            config | {"clusters": [{"name": "c", "cluster": {}}]},
            config | {"users": {"name": "u", "token": TOKEN}},
            self.config({"token": f"{TOKEN}\nx"}),
            self.config({"token": f"{TOKEN}€"}),
            self.config({"token": TOKEN, "as-groups": ["admins"]}),
            self.config({"token": TOKEN, "as": "a", "as-groups": TOKEN}),
            self.config({"tokenFile": TOKEN}),
            self.config({"client-certificate": "token", "client-key-data": TOKEN}),
            self.config({"client-certificate": "token"}),
            self.config({"auth-provider": {"name": "oidc", "config": {"id-token": TOKEN}}}),
            f"users: [{{token: {TOKEN}]".encode(),
            f"token {TOKEN}".encode(),
            b"\xff" + TOKEN.encode(),
            b"",
        ):
            with self.subTest(broken), self.assertRaises(CommandError) as caught:
                self.client(broken).call("GET", "/apis")
            self.assertNotIn(TOKEN, str(caught.exception))


class Options(unittest.TestCase):
    def test_kinds(self):
        names = "namespaces pods jobs.batch events events.events.k8s.io leases.coordination.k8s.io"
        resources = [
            Resource(group, "v1", "", plural, True, frozenset())
            for plural, _, group in (name.partition(".") for name in names.split())
        ]
        for kinds, skipped, expected in (
            ([], [], "namespaces pods jobs.batch"),
            (["jobs"], [], "namespaces jobs.batch"),
            (["*", "events"], ["*.batch"], "namespaces pods events"),
            (["leases"], ["namespaces"], "leases.coordination.k8s.io"),
        ):
            options = Namespace(kinds=kinds, skip_kinds=skipped, namespaces=[], wide_kinds=[])
            self.assertEqual([str(r) for r in resources if is_wanted(r, options)], expected.split())

    def test_origin(self):
        self.assertEqual(prefix_of(b"/eu/prod.1/"), b"/eu/prod.1/")
        for origin in None, b"/", b"prod", b"/a//b", b"/a\n", b"/a/services", b"/" + b"a" * 200:
            with self.subTest(origin), self.assertRaises(CommandError):
                prefix_of(origin)


if __name__ == "__main__":
    unittest.main()
