"""Cutovers from a simulated source, and what a mirror refuses to start with."""

import unittest
from base64 import b64encode
from pathlib import Path

import psycopg
from harness import MirrorCase, until
from sources import Simulation
from storectl.database import Session
from storectl.errors import CommandError
from storectl.etcd import client as etcd
from storectl.etcd.calls import call
from storectl.etcd.messages import put
from storectl.etcd.stamps import Stamps

PUT_RESOURCE = """SELECT store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Note',
    'metadata', jsonb_build_object('name', %s)))"""


class Migration(MirrorCase):
    def setUp(self):
        super().setUp()
        self.use(Simulation(self.directory))

    def cutover(self, *arguments):
        return self.storectl(self.source.url, "--cutover", "--yes", *arguments)

    def stamps(self):
        """Return the version, the revisions and the lease of each key, there and here."""
        columns = "version", "create_revision", "mod_revision", "lease"
        query = f"SELECT {', '.join(columns)} FROM store.keys WHERE key = %s"
        state = self.source.state(self.source.revision())
        theirs = [{name: getattr(kv, name) for name in columns} for kv in state.values()]
        return theirs, [self.session.rows(query, key)[0] for key in state]

    def fill(self):
        for lease, name in enumerate((b"c", b"a", b"d", b"b", b"a", b"c", b"c")):
            self.source.write(self.prefix + name, b"%d" % lease, lease % 2 and lease + 100)

    def assert_new_mod_revisions(self):
        for theirs, ours in zip(*self.stamps(), strict=True):
            self.assertGreaterEqual(ours.pop("mod_revision"), theirs.pop("mod_revision"))
            self.assertEqual(ours, theirs)

    def history(self):
        return self.session.value("SELECT count(*) FROM store.event_history")

    def test_other_history_is_compacted_only_on_request(self):
        self.fill()
        self.session.rows(PUT_RESOURCE, "kept")
        self.assertRegex(self.cutover(), "(?s)^0 verified 4 .*new mod_revision.*--history compact")
        self.assert_new_mod_revisions()
        self.assertGreater(self.history(), 0)

        self.assertRegex(self.storectl("--reopen", "--yes"), "^0 ")
        unconfirmed = self.storectl(self.source.url, "--cutover", "--history=compact")
        self.assertRegex(unconfirmed, "(?s)^5 .*This discards the recent history")
        self.assertGreater(self.history(), 0)
        watched = self.session.value("SELECT store.barrier()")
        self.source.write(self.prefix + b"d", b"missed")
        self.assertRegex(self.cutover("--history=compact"), "^0 verified 4 ")
        self.assertEqual(*self.stamps())
        self.assertEqual(self.history(), 0)
        self.assertTrue(self.session.value("SELECT bool_and(agrees) FROM store.verify()"))
        self.assertFalse(self.session.rows("SELECT * FROM store.check_integrity()"))

        # The low mod_revision must not prove to a watcher that it has missed nothing.
        self.session.rows(PUT_RESOURCE, "later")
        self.session.rows("SELECT store.compact(store.barrier())")
        query = "SELECT * FROM store_internal.etcd_changes(%s, %s, NULL, 0, NULL)"
        with self.assertRaisesRegex(psycopg.Error, "compacted"):
            self.session.rows(query, watched, self.prefix + b"d")

    def test_all_keys_beyond_the_limits_are_listed(self):
        for key, value in (b"a" * 2049, b""), (b"b", bytes(1_600_000)), (b"c" * 3000, b""):
            self.source.write(self.prefix + key, value)
        pattern = r"(?s)^1 .*aaa\.\.\. has \d+ bytes.*b.? is too large.*ccc.*Delete the.*Raise"
        self.assertRegex(self.cutover(), pattern)

    def test_long_or_retained_history_is_kept(self):
        self.fill()
        self.session.rows("SELECT store.compact(store.barrier())")
        retain = "SELECT store.retain(NULL, %s, origin => %s)"
        origin = self.prefix.decode().rstrip("/")
        self.session.rows(retain, "1 day", origin)
        self.assertRegex(self.cutover("--history=compact"), "(?s)^1 .*retention has a rule")
        self.assertRegex(self.cutover(), "(?s)^0 verified.*because store.retention has a rule")
        self.assert_new_mod_revisions()
        self.session.rows(retain, None, origin)
        until(lambda: not self.session.rows("TABLE store.retention"), "the rule is gone")

        self.assertRegex(self.storectl("--reopen", "--yes"), "^0 ")
        self.session.rows("SELECT store.compact(store.barrier())")
        self.addCleanup(self.configure, "RESET store.history_retention")
        self.configure("SET store.history_retention = '7d'")
        self.assertRegex(self.cutover(), "(?s)^0 verified.*to spare the store's history")

    def configure(self, change):
        self.session.rows(f"ALTER SYSTEM {change}")
        self.session.rows("SELECT pg_reload_conf()")
        expected = "7d" if "7d" in change else "1h"
        until(lambda: self.session.value("SHOW store.history_retention") == expected, "a reload")

    def test_restamping_is_guarded(self):
        key = self.prefix + b"k"
        revision = self.target().call("KV/Txn", success=[put(key)]).header.revision
        self.session.rows("SELECT store.put_role('writer')")
        self.session.rows("SELECT store.grant_access('writer', 'write-keys', key => %s)", key)
        writer = Session({"user": "writer"})
        self.addCleanup(writer.connection.close)

        def restamp(session, name=key, create=1, mod=revision, version=7, expected=revision):
            stamps = [Stamps(name, create, mod, version, expected)._asdict()]
            call(session, "Migration/Restamp", stamps=stamps)
            query = "SELECT ARRAY[create_revision, mod_revision, version] FROM store.keys"
            return self.session.value(f"{query} WHERE key = %s", key)

        self.assertRaisesRegex(CommandError, "only compacted", restamp, self.session, mod=1)
        self.session.rows("SELECT store.compact(store.barrier())")
        self.assertRaisesRegex(CommandError, "only compacted", restamp, self.session, mod=2**50)
        self.assertRaisesRegex(CommandError, "denied", restamp, writer, mod=1)
        self.assertRaisesRegex(CommandError, "denied", restamp, writer, name=b"other")
        for wrong in {"version": 0}, {"create": 0}, {"create": revision + 1}, {"version": -1}:
            self.assertRaisesRegex(CommandError, "invalid", restamp, writer, **wrong)
        unchanged = restamp(self.session, mod=1, expected=1)
        self.assertEqual(unchanged, [revision, revision, 1])
        self.assertEqual(restamp(writer), [1, revision, 7])
        self.assertEqual(restamp(self.session, mod=1), [1, 1, 7])
        many = [Stamps(b"%d" % n, 1, 1, 1, 1)._asdict() for n in range(257)]
        with self.assertRaisesRegex(CommandError, "too many operations"):
            call(self.session, "Migration/Restamp", stamps=many)

    def test_costly_password_hash_is_refused(self):
        def add(verifier):
            call(self.session, "Auth/UserAdd", name=b"u", hashed_password=b64encode(verifier))

        for verifier in b"$2a$15$" + b"a" * 53, b"$2a$10$" + b"!" * 53, b"SCRAM-SHA-256$":
            self.assertRaisesRegex(CommandError, "cost 4 to 14", add, verifier)
        add(b"$2a$14$" + b"a" * 53)
        call(self.session, "Auth/UserDelete", name=b"u")

    def test_second_cutover(self):
        a, b, leased = (self.prefix + name for name in (b"a", b"b", b"leased"))
        for key in a, b:
            self.source.write(key, b"1")
        self.source.write(leased, b"1", 20)
        self.assertRegex(self.cutover(), "^0 verified")
        self.target().call("KV/Txn", success=[put(a, value=b"written to the store")])
        live, at_cutover = self.copy(), self.source.snapshot()

        self.source.write(leased, None)
        self.assertRegex(self.cutover(), "^0 .* has been cut over", "an expiry is no change")
        for change in (b, None), (leased, b"2", 20), (b, b"2"):
            self.source.restore(at_cutover)
            self.source.write(*change)
            self.assertRegex(self.cutover("--relist"), "(?s)^1 .*source has changed.*--reopen")
        self.assertRegex(self.storectl("--reopen"), "^5 This stops all writes")
        self.assertRegex(self.storectl(self.source.url), "^0 .* has been cut over")
        self.assertEqual(self.copy(), live)

        self.assertRegex(self.storectl("--reopen", "--yes"), "^0 .* is a mirror again")
        self.assertRegex(self.cutover(), "^0 verified 3 keys")
        self.assertEqual(self.copy(), self.source.contents())
        self.assertEqual([gap["reason"] for gap in self.gaps()], ["initial copy", "reopened"])

    def test_api_mirror_is_not_overwritten(self):
        self.source.write(self.prefix + b"a", b"etcd")
        target = self.target()
        target.state.source_prefix = "kubernetes-api"
        target.add([put(self.prefix + b"a", value=b"api")])
        target.commit()
        self.assertRegex(self.cutover("--relist"), "^1 .*is a mirror of an API server")
        self.assertRegex(self.storectl("--kubeconfig=x", "--cutover"), "^2 .*cannot be cut over")
        self.assertEqual(self.copy(), {self.prefix + b"a": b"api"})

    def test_plain_http_is_not_mistaken_for_tls(self):
        password = Path(self.directory, "password")
        password.write_text("secret")
        login = "--from-user=me", f"--from-password-file={password}"
        # The first endpoint is no URL, so neither command opens a connection.
        urls = "none,http://127.0.0.1:1"
        self.assertRegex(self.storectl(urls, *login, "--from-ca=ca.crt"), "^2 .*is not encrypted")
        self.assertRegex(self.storectl(urls, *login), "password is sent .* without encryption")

    def test_pages_are_bounded(self):
        for n in range(412):  # ends with a full page
            self.source.write(b"/a/%d" % n, b"x")
        for n in range(50):
            self.source.write(b"/b/%d" % n, bytes(1_000_000))
        client = etcd.Etcd(self.source.url)
        pages, sizes, keys = etcd.Pages(client, b"/"), [], []
        while pages.has_more:
            page = pages.read(0)
            sizes.append(page.ByteSize())
            keys += [kv.key for kv in page.kvs]
        self.assertEqual(keys, list(self.source.contents()))
        self.assertLess(max(sizes), etcd.MAX_RESPONSE_BYTES)
        refused = [size for size in self.source.page_sizes if size > etcd.MAX_RESPONSE_BYTES]
        self.assertEqual(len(refused), 1, "the limit adapts after one page that is too large")
        self.assertLess(max(sizes[-5:]), 1.5 * etcd.PAGE_BYTES)


if __name__ == "__main__":
    unittest.main()
