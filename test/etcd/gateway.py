"""What scripts, browsers and Lua clients expect of the JSON gateway.  An etcd passes too.

ENDPOINT is the URL of an endpoint without authentication.  The class Store is for the store alone,
and needs store.etcd_allowed_origins = 'https://console.example/, http://localhost:3000'.
"""

import base64
import hashlib
import json
import os
import socket
import struct
import subprocess
import unittest
import uuid
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlsplit

TIMEOUT = int(os.environ.get("PG_TEST_TIMEOUT_DEFAULT", "180"))
ENDPOINT = urlsplit(os.environ["ENDPOINT"])
CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG = 0, 1, 2, 8, 9, 10


def b64(text):
    return base64.b64encode(text.encode()).decode()


def request(path, body=None, headers=None, method=None):
    connection = HTTPConnection(ENDPOINT.hostname, ENDPOINT.port, timeout=TIMEOUT)
    headers = {"Connection": "close"} | (headers or {})
    connection.request(method or ("GET" if body is None else "POST"), path, body, headers)
    return connection.getresponse()


def call(method, body, headers=None):
    with request(f"/v3/{method}", body, headers) as response:
        return json.load(response)


def put(key, value="1"):
    response = call("kv/put", json.dumps({"key": b64(key), "value": b64(value)}))
    return int(response["header"]["revision"])


def lua(revision):
    """Write a number as Lua's cjson does."""
    return f"{revision:.14g}"


def watch_body(key, revision):
    return f'{{"create_request": {{"key": "{b64(key)}", "start_revision": {revision}}}}}'


class WebSocket:
    def __init__(self, path="/v3/watch", *headers):
        self.socket = socket.create_connection((ENDPOINT.hostname, ENDPOINT.port), TIMEOUT)
        self.stream = self.socket.makefile("rb")
        key = base64.b64encode(os.urandom(16)).decode()
        lines = [f"GET {path} HTTP/1.1", f"Host: {ENDPOINT.netloc}", "Upgrade: websocket"]
        lines += ["Connection: keep-alive, Upgrade", "Sec-WebSocket-Version: 13"]
        lines += [f"Sec-WebSocket-Key: {key}", *headers, "", ""]
        self.socket.sendall("\r\n".join(lines).encode())
        self.status = int(self.stream.readline().split()[1])
        fields = (line.decode().strip().split(": ") for line in iter(self.stream.readline, b"\r\n"))
        self.headers = {name.lower(): value for name, value in fields}
        digest = hashlib.sha1(f"{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11".encode()).digest()
        self.is_accepted = self.headers.get("sec-websocket-accept") == str(
            base64.b64encode(digest), "ascii"
        )

    def close(self):
        self.stream.close()
        self.socket.close()

    def send(self, text, kind=TEXT, is_last=True, mask=b"\1\2\3\4"):
        data = bytes(byte ^ (mask or bytes(4))[i % 4] for i, byte in enumerate(text.encode()))
        head = bytes([is_last << 7 | kind, bool(mask) << 7 | min(len(data), 126)])
        length = struct.pack(">H", len(data)) * (len(data) >= 126)
        self.socket.sendall(head + length + mask + data)

    def frame(self):
        """Return the first byte and the payload."""
        first, length = self.stream.read(2)
        if length >= 126:
            length = int.from_bytes(self.stream.read(2 if length == 126 else 8), "big")
        return first, self.stream.read(length)

    def result(self):
        first, payload = self.frame()
        assert first == 0x80 | TEXT and payload.endswith(b"}"), (first, payload[-50:])
        return json.loads(payload)["result"]


class AroundTheRevision(unittest.TestCase):
    """After a restore or a cutover.  These come first, because the others write."""

    def test_current_revision_can_be_read_and_watched(self):
        name = f"around/{uuid.uuid4()}"  # an existing key would prove that it has not changed
        key = b64(name)
        now = int(call("kv/range", f'{{"key": "{key}"}}')["header"]["revision"])
        self.assertLess(now, 10**14)
        self.assertNotIn("code", call("kv/range", f'{{"key": "{key}", "revision": {now}}}'))
        future = call("kv/range", f'{{"key": "{key}", "revision": {now + 1}}}')
        self.assertIn("future revision", future["message"])
        watches = [request("/v3/watch", watch_body(name, now + n)) for n in (0, 1, 10**6)]
        for watch in watches:
            self.addCleanup(watch.close)
            self.assertTrue(json.loads(watch.readline())["result"]["created"])
        revision = put(name)
        for watch in watches[:2]:
            (event,) = json.loads(watch.readline())["result"]["events"]
            self.assertEqual(int(event["kv"]["mod_revision"]), revision)


class Clients(unittest.TestCase):
    def connect(self, *arguments):
        return self.enterContext(closing(WebSocket(*arguments)))

    def test_client_with_14_digits(self):
        revision = put("lua")
        compare = f'{{"key": "{b64("lua")}", "target": "MOD", "mod_revision": {lua(revision)}}}'
        update = json.dumps({"requestPut": {"key": b64("lua"), "value": b64("2")}})
        response = call("kv/txn", f'{{"compare": [{compare}], "success": [{update}]}}')
        self.assertTrue(response.get("succeeded"), response)
        with request("/v3/watch", watch_body("lua", lua(revision + 1))) as watch:
            watch.readline()
            (event,) = json.loads(watch.readline())["result"]["events"]
        self.assertEqual(event["kv"]["value"], b64("2"))

    def test_whole_numbers_in_any_notation(self):
        for number in "3000.0", "3e3", "3.0E+3", "30000e-1", '"3000.00"', "0.3e4":
            lease = call("lease/grant", f'{{"TTL": {number}}}')
            self.assertEqual(lease.get("TTL"), "3000", number)
            call("lease/revoke", json.dumps({"ID": lease["ID"]}))
        for number in "30.5", "3e-1", "1e19", "3.", "3e":
            self.assertEqual(call("lease/grant", f'{{"TTL": {number}}}').get("code"), 3, number)

    def test_credentials_that_are_not_meant_for_it(self):
        for value in "", f"Basic {b64('proxy:secret')}", "Bearer of.a.proxy", "ofAnEtcd.12":
            self.assertIn("header", call("kv/range", '{"key": "YQ=="}', {"Authorization": value}))

    def test_status_and_metrics(self):
        status = call("maintenance/status", "{}")
        self.assertGreater(int(status["dbSizeQuota"]), int(status["dbSize"]))
        with request("/metrics") as response:
            metric = f'etcd_server_version{{server_version="{status["version"]}"}} 1\n'
            self.assertIn(metric, response.read().decode())

    def test_watches_over_a_websocket(self):
        client = self.connect()
        self.assertEqual((client.status, client.is_accepted), (101, True))
        for number, key in enumerate(("ws/a", "ws/b"), 1):
            body = json.dumps({"create_request": {"key": b64(key), "watch_id": number}})
            client.send(body[:9], TEXT if number == 1 else BINARY, is_last=False)
            client.send(f"ping {number}", PING)
            client.send(body[9:], CONTINUATION)
            self.assertEqual(client.frame(), (0x80 | PONG, b"ping %d" % number))
            self.assertTrue(client.result()["created"])
        # The messages end around the lengths at which a frame or a buffer changes.
        for size in 0, 1, *range(24_390, 24_490, 3), 49_100, 700_000:
            put("ws/b", "x" * size)
            result = client.result()
            self.assertEqual(result["watch_id"], "2")
            self.assertEqual(result["events"][0]["kv"].get("value", ""), b64("x" * size))
        client.send('{"cancel_request": {"watch_id": 1}}')
        self.assertTrue(client.result()["canceled"])
        client.send("", CLOSE)
        self.assertEqual(client.frame()[0], 0x80 | CLOSE)

    def test_keep_alive_over_a_websocket(self):
        lease = json.dumps({"ID": call("lease/grant", '{"TTL": 600}')["ID"]})
        client = self.connect("/v3/lease/keepalive")
        for _ in range(2):
            client.send(lease)
            self.assertEqual(client.result()["TTL"], "600")
        call("lease/revoke", lease)

    def test_websocket_refuses_bad_frames(self):
        for frame in {"mask": b""}, {"kind": CONTINUATION}, {"kind": 3}:
            client = self.connect()
            client.send("{}", **frame)
            first, payload = client.frame()
            self.assertEqual((first, payload[:2]), (0x80 | CLOSE, struct.pack(">H", 1002)))


class Store(unittest.TestCase):
    def test_websocket_reports_a_bad_request(self):
        with closing(WebSocket()) as client:
            client.send('{"create_request": {"key": "?"}}')
            self.assertEqual(json.loads(client.frame()[1])["code"], 3)
            self.assertEqual(client.frame()[0], 0x80 | CLOSE)

    def test_websocket_is_closed_if_its_pongs_are_not_read(self):
        pings = (bytes([0x80 | PING, 0x80 | 125]) + bytes(4 + 125)) * 1000
        with closing(WebSocket()) as client, self.assertRaises(ConnectionError):
            for _ in range(500):
                client.socket.sendall(pings)

    def test_websocket_takes_a_token_as_a_subprotocol(self):
        with closing(WebSocket("/v3/watch", "Sec-WebSocket-Protocol: Bearer, r61.1.a")) as client:
            self.assertEqual(client.headers["sec-websocket-protocol"], "Bearer")
            client.send(watch_body("a", 0))
            self.assertIn(b"invalid auth token", client.frame()[1])

    def test_other_origins_are_refused(self):
        own = ENDPOINT.geturl()
        for origin in "https://console.example.evil", "https://console.exampl", "null", own:
            for method in "POST", "OPTIONS":
                with request("/v3/kv/range", '{"key": "YQ=="}', {"Origin": origin}, method) as got:
                    self.assertEqual(got.status, 403, origin)
                    self.assertIsNone(got.getheader("Access-Control-Allow-Origin"))
            with closing(WebSocket("/v3/watch", f"Origin: {origin}")) as client:
                self.assertEqual(client.status, 403, origin)

    def test_listed_origins_are_served(self):
        for origin in "https://console.example", "http://localhost:3000":
            with request("/v3/kv/range", '{"key": "YQ=="}', {"Origin": origin}) as got:
                self.assertEqual(got.status, 200)
                self.assertEqual(got.getheader("Access-Control-Allow-Origin"), origin)
            with closing(WebSocket("/v3/watch", f"Origin: {origin}")) as client:
                self.assertEqual(client.status, 101)
        # In HTTP/2, an answer before the end of the request resets the stream; curl 7 fails.
        body = json.dumps({"key": b64("preflight")})
        for request_options in ["--http1.1", "-d", body], ["--http2-prior-knowledge"]:
            url = f"{ENDPOINT.geturl()}/v3/kv/put"
            options = ["-si", *request_options, "-XOPTIONS", "-HOrigin: http://localhost:3000"]
            head = subprocess.check_output(["curl", *options, url], text=True)
            self.assertRegex(head, r"(?s)^\S+ 200.*allow-headers: [^\n]*authorization")
        self.assertNotIn("kvs", call("kv/range", body))


if __name__ == "__main__":
    unittest.main()
