"""Cutovers from a simulated source, and what a mirror refuses to start with."""

import unittest
from pathlib import Path

from harness import MirrorCase
from sources import Simulation
from storectl.etcd import client as etcd
from storectl.etcd.messages import put


class Migration(MirrorCase):
    def setUp(self):
        super().setUp()
        self.use(Simulation(self.directory))

    def cutover(self, *arguments):
        return self.storectl(self.source.url, "--cutover", "--yes", *arguments)

    def test_locks_keep_their_order(self):
        queue = [self.prefix + name for name in (b"c", b"a", b"d", b"b")]
        events = [self.prefix + name for name in (b"event2", b"event1")]
        for lease, key in enumerate(queue + events, 1):
            self.source.write(key, b"k8s\0" if key in events else key, lease)
        self.source.write(queue[0], b"proclaimed", 1)
        self.assertRegex(self.cutover(), "^0 verified 6 keys and carried 6 leases")
        self.assertEqual(self.copy(), self.source.contents())
        query = "SELECT create_revision, lease FROM store.keys WHERE key = %s"
        rows = [self.session.rows(query, key)[0] for key in queue]
        revisions = [row["create_revision"] for row in rows]
        self.assertEqual(revisions, sorted(set(revisions)))
        self.assertEqual([row["lease"] for row in rows], [1, 2, 3, 4])
        query = "SELECT create_revision FROM store.keys WHERE key = %s"
        self.assertEqual(self.session.value(query, events[1]), revisions[0], "Events stay")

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
