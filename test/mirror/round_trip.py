"""Seeded round trips from a real etcd to three members with TLS, and back to an etcd.

The store is that of STORECTL_CERTS and STORE_URLS, and must be new for each test.  SOURCE_PORTS
has two free ports.  Both sides are observed through their JSON gateways, not by storectl's client.
"""

import base64
import json
import os
import random
import shutil
import ssl
import subprocess
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.error import HTTPError, URLError
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

from harness import TIMEOUT, until
from sources import RealEtcd

SEED = int(os.environ.get("SEED") or 1)
CERTS = os.environ["STORECTL_CERTS"]
PASSWORDS = {"root": "root's", "ann": "zoë " * 14, "bob": "x", "idle": "unused"}
ALL = {"key": b"\0", "range_end": b"\0"}
PROBES = [b"a", b"a/1", b"b", b"b/1", b"c", b"\xff"]
HOLDER, FIRST, SECOND = 0x30, 0x20, 0x10  # leases, whose keys are in the opposite order


class Gateway:
    def __init__(self, url, user=None, *, is_admin=False):
        tls = ssl.create_default_context(cafile=f"{CERTS}/ca.crt")
        if is_admin:
            tls.load_cert_chain(f"{CERTS}/client.crt", f"{CERTS}/client.key")
        self.opener = build_opener(ProxyHandler({}), HTTPSHandler(context=tls))
        self.url, self.headers = url, {}
        if user:
            login = self("auth/authenticate", name=user, password=PASSWORDS[user])
            self.headers["Authorization"] = login["token"]

    def attempt(self, method, **fields):
        body = json.dumps(fields, default=lambda data: base64.b64encode(data).decode()).encode()
        try:
            request = Request(f"{self.url}/v3/{method}", body, self.headers)
            response = self.opener.open(request, timeout=TIMEOUT)
        except HTTPError as error:
            response = error
        except URLError:
            return None
        with response:
            answer = json.load(response)
        return None if answer.get("code") == 14 else answer

    def answer(self, method, **fields):
        return until(lambda: self.attempt(method, **fields), f"{self.url} serves")

    def __call__(self, method, **fields):
        answer = self.answer(method, **fields)
        assert "code" not in answer, (method, answer)
        return answer

    def revision(self):
        return int(self("kv/range", key=b"a")["header"]["revision"])


def write_keys(client, rng, leases, count):
    def key():
        return rng.choice([b"a/", b"b/", b"\0", b"\xff", b"store/", b"t"]) + b"%d" % rng.randrange(
            60
        )

    def put(name):
        value = rng.randbytes(rng.choice([0, 1, 100, 5000, 5000, 70_000 * (rng.random() < 0.2)]))
        return {"request_put": {"key": name, "value": value, "lease": rng.choice([0, 0, *leases])}}

    for number in range(count):
        ops = [put(name) for name in sorted({key() for _ in range(rng.choice([1, 1, 5]))})]
        if rng.random() < 0.15:
            ops = [{"request_delete_range": {"key": key()}}]
        client("kv/txn", success=ops)
        if number == count // 2:
            client("kv/compaction", revision=client.revision(), physical=True)


def populate(client, rng):
    leases = [rng.randrange(1, 2**63) for _ in range(5)] + [-7]
    for lease in (*leases, HOLDER, FIRST, SECOND, 99):
        client("lease/grant", ID=lease, TTL=rng.randrange(3000, 9000))
    write_keys(client, rng, leases, 300)
    client("kv/put", key=b"k" * 2048, value=rng.randbytes(1_000_000))
    client("lease/revoke", ID=leases.pop(0))
    # The keys of etcd's lock recipe.
    for lease in HOLDER, FIRST, SECOND:
        client("kv/put", key=b"lock/%x" % lease, lease=lease)
    client("kv/put", key=b"lock/%x" % HOLDER, lease=HOLDER)
    client("kv/deleterange", key=b"t0", range_end=b"t3")

    for role in "root", "reader", "writer", "empty":
        client("auth/role/add", name=role)
    for role, kind, key, end in [
        ("reader", "READ", b"a", b"c"),
        ("reader", "READ", b"\xff", b"\0"),
        ("writer", "WRITE", b"b", b""),
        ("writer", "READWRITE", rng.choice([b"a/", b"b/"]), b"b0"),
    ]:
        client("auth/role/grant", name=role, perm={"permType": kind, "key": key, "range_end": end})
    for user, password in PASSWORDS.items():
        client("auth/user/add", name=user, password=password)
    client("auth/user/add", name="machine", options={"no_password": True})
    for user, role in map(str.split, ("root root", "ann reader", "ann writer", "bob writer")):
        client("auth/user/grant", user=user, role=role)
    client("auth/enable")
    return leases


def observe(url):
    """Return all that a migration must keep."""
    root = Gateway(url, "root")
    records = base64.b64encode(b"store/mirror").decode()
    state = {kv["key"]: kv for kv in root("kv/range", **ALL)["kvs"] if records not in kv["key"]}
    for lease in root("lease/leases")["leases"]:
        found = root("lease/timetolive", keys=True, **lease)
        state["lease", lease["ID"]] = found["grantedTTL"], sorted(found.get("keys", []))
    for name in root("auth/user/list")["users"]:
        state["user", name] = root("auth/user/get", name=name).get("roles")
        state["wrong", name] = root.answer("auth/authenticate", name=name, password="wrong")["code"]
    for name in root("auth/role/list")["roles"]:
        state["role", name] = root("auth/role/get", role=name).get("perm")
    for name, client in [(name, Gateway(url, name)) for name in PASSWORDS] + [("", Gateway(url))]:
        for key in PROBES:
            # Without comparisons, the failure branch is authorized but never runs.
            for op in "request_range", "request_put":
                state[name, op, key] = client.answer("kv/txn", failure=[{op: {"key": key}}]).get(
                    "code"
                )
    return state


class RoundTrip(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.rng = random.Random(SEED)
        self.urls = os.environ["STORE_URLS"].split()
        self.etcd = RealEtcd(self.directory, *os.environ["SOURCE_PORTS"].split())
        self.addCleanup(self.etcd.stop)
        self.leases = populate(Gateway(self.etcd.url), self.rng)
        (self.directory / "password").write_text(PASSWORDS["root"])
        self.seen = Gateway(self.etcd.url, "root").revision()
        self.expected = observe(self.etcd.url)

    def storectl(self, *arguments):
        result = subprocess.run(
            ["storectl", *map(str, arguments)],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=4 * TIMEOUT,
        )
        return f"{result.returncode} {result.stdout}{result.stderr}"

    def assert_same(self, url):
        found = observe(url)
        for item in self.expected.keys() | found.keys():
            self.assertEqual(found.get(item), self.expected.get(item), f"{item} at {url}")
        revision = Gateway(url, "root").revision()
        self.assertTrue(self.seen < revision < 10**14, revision)

    def check_lock(self, url):
        """The holder still has the lock, and hands it to the waiters in their order."""
        root = Gateway(url, "root")
        with ThreadPoolExecutor(3) as pool:
            waiting = {
                lease: pool.submit(root, "lock/lock", name=b"lock", lease=lease)
                for lease in (SECOND, FIRST, HOLDER)
            }
            for lease in HOLDER, FIRST, SECOND:
                key = waiting.pop(lease).result(TIMEOUT)["key"]
                root("kv/put", key=b"while locked")
                self.assertFalse(any(other.done() for other in waiting.values()))
                root("lock/unlock", key=key)

    def use_store_and_return(self):
        for url in self.urls:
            self.assert_same(url)
        self.check_lock(self.urls[1])
        root = Gateway(self.urls[0], "root")
        write_keys(root, self.rng, self.leases, 100)
        PASSWORDS.update(bob="changed in the store", new="added in the store")
        root("auth/user/changepw", name="bob", password=PASSWORDS["bob"])
        root("auth/user/add", name="new", password=PASSWORDS["new"])
        self.expected, self.seen = observe(self.urls[2]), root.revision()
        self.assertRegex(self.storectl("verify"), "^0 ")

        file = self.directory / "back.db"
        saved = self.storectl("snapshot", "save", file, "--format", "etcd")
        self.assertRegex(saved, "(?s)^0 .*cannot hold: the history\n$")
        self.assertRegex(self.storectl("snapshot", "save", file, "--format=etcd"), "^1 .*was kept")
        self.etcd.run("etcdutl", "snapshot", "status", file)
        self.etcd.restore(file, PASSWORDS["root"])
        self.assert_same(self.etcd.url)

        # etcd can change, compact and save the tree that storectl wrote.
        root = Gateway(self.etcd.url, "root")
        write_keys(root, self.rng, self.leases, 100)
        root("kv/deleterange", key=b"\0", range_end=b"b")
        root("kv/compaction", revision=root.revision(), physical=True)
        self.etcd.run("etcdutl", "snapshot", "status", self.etcd.snapshot(PASSWORDS["root"]))

    def test_by_file(self):
        file = Path(self.etcd.snapshot(PASSWORDS["root"]))
        member = self.directory / "etcd/member/snap/db"
        self.assertRegex(self.storectl("snapshot", "status", member), "^1 .*in use by a running")
        Gateway(self.etcd.url, "root")("kv/put", key=b"l" * 2049)
        too_long = self.etcd.snapshot(PASSWORDS["root"])
        self.etcd.stop(is_clean=True)
        stopped = shutil.copy(member, self.directory)
        for path in too_long, stopped:
            refusal = self.storectl("snapshot", "restore", path, "--yes")
            self.assertRegex(refusal, r"(?s)^1 .*key l+\.\.\. has 2049 bytes.*Nothing was changed")
        self.assertIn("has no checksum", refusal)

        content, damaged = file.read_bytes(), self.directory / "damaged.db"
        at = self.rng.randrange(100, len(content))
        flipped = content[:at] + bytes([content[at] ^ 1]) + content[at + 1 :]
        for data in flipped, content[:at], content[:-1], content[: 4096 * 40], content + b"\n":
            damaged.write_bytes(data)
            refusal = self.storectl("snapshot", "restore", damaged, "--yes")
            self.assertRegex(refusal, "^1 .*is truncated or corrupt")
        self.assertEqual(Gateway(self.urls[0], is_admin=True).revision(), 1)

        self.assertRegex(self.storectl("snapshot", "restore", file, "--yes"), "^0 restored")
        self.use_store_and_return()

    def check_second_cutover(self, *cutover):
        """After a rollback, the source has lost a user and a role."""
        self.assertRegex(self.storectl(*cutover), "^0 .*has been cut over")
        root = Gateway(self.etcd.url, "root")
        root("auth/user/delete", name="machine")
        root("auth/role/delete", role="empty")
        self.assertRegex(self.storectl(*cutover), "(?s)^1 .*not with the users that the source")
        self.assertRegex(self.storectl("mirror", "--reopen", "--prefix=", "--yes"), "^0 ")
        unconfirmed = self.storectl(*cutover)
        self.assertRegex(unconfirmed, "(?s)^5 .*lacks: user machine, role empty, role prepared")
        self.assertIn("machine", Gateway(self.urls[0], "root")("auth/user/list")["users"])
        self.assertRegex(self.storectl(*cutover, "--yes"), "^0 verified")
        self.expected = observe(self.etcd.url)

    def test_by_cutover(self):
        login = "--from-user=root", f"--from-password-file={self.directory}/password"
        command = ["storectl", "mirror", self.etcd.url, "--prefix=", *login]
        with subprocess.Popen([*command, "--advance-revisions", "--yes"], stdout=-1) as mirror:
            try:
                self.assertIn(b"following", mirror.stdout.readline())
                admin = Gateway(self.urls[1], is_admin=True)
                for request in {"key": b"x"}, ALL, {"key": b"store/mirror:a", "range_end": b"u"}:
                    refusal = admin.answer("kv/deleterange", **request)
                    self.assertIn("read-only mirror", refusal["message"])
                root = Gateway(self.etcd.url, "root")
                write_keys(root, self.rng, self.leases, 50)
                self.expected, self.seen = observe(self.etcd.url), root.revision()
                admin("auth/role/add", name="prepared")
                result = self.storectl(*command[1:], "--cutover")
                self.assertRegex(result, "keeps these, which the source lacks: role prepared")
                self.assertRegex(result, "^0 verified .* 9 leases; copied 5 users and 4 roles")
                self.assertEqual(mirror.wait(TIMEOUT), 0)
            finally:
                mirror.kill()
        self.check_second_cutover(*command[1:], "--cutover")
        self.assertLess(Gateway(self.urls[0], "root").revision(), self.seen + 3 * 10**9)
        self.use_store_and_return()


if __name__ == "__main__":
    unittest.main()
