"""The server refuses other clients' writes to a mirrored prefix.  ENDPOINT is its anonymous URL."""

import base64
import json
import os
import random
import unittest
from http.client import HTTPConnection

from harness import MirrorCase
from storectl.errors import CommandError
from storectl.etcd.client import Etcd
from storectl.keys import MIRROR_RECORDS
from storectl.etcd.messages import delete, pb, put
from storectl.keys import prefix_end
from storectl.mirror.target import Conflict

REFUSAL = "is a read-only mirror: .* --cutover or --remove"


class Refusal(MirrorCase):
    def setUp(self):
        super().setUp()
        self.owner = self.target()
        self.key = self.prefix + b"a"
        self.owner.add([put(self.key, value=b"copy")])
        self.owner.commit()

    def refusals(self, ops):
        """Send each operation by itself, all in one batch, and tell which were refused."""
        requests = [pb.TxnRequest(success=[op]).SerializeToString() for op in ops]
        answers = self.owner.submit("KV/Txn", requests)
        self.assertEqual([a for a in answers if a[0] and b"read-only mirror" not in a], [])
        return [answer[0] != 0 for answer in answers]

    def test_every_entry_point(self):
        client = Etcd(os.environ["ENDPOINT"])
        with self.assertRaisesRegex(CommandError, f'prefix "{self.prefix.decode()}" {REFUSAL}'):
            client.call("KV/Txn", success=[put(self.key)])
        for path in "put", "deleterange":
            http = HTTPConnection(os.environ["ENDPOINT"].removeprefix("http://"))
            self.addCleanup(http.close)
            body = json.dumps({"key": base64.b64encode(self.key).decode()})
            http.request("POST", f"/v3/kv/{path}", body)
            self.assertRegex(json.load(http.getresponse()).get("message", ""), REFUSAL)
        with self.assertRaisesRegex(CommandError, REFUSAL):
            self.owner.call("KV/Txn", success=[delete(b"\0", b"\0")])
        self.assertEqual(self.copy(), {self.key: b"copy"})

    def test_only_the_comparison_of_the_checkpoint_admits(self):
        write, key = put(self.key, value=b"x"), self.owner.key
        fence = {"key": key, "target": 3, "value": self.owner.value}
        ops = [
            pb.Op(txn={"success": [pb.Op(txn={"success": [write]})]}),
            pb.Op(txn={"compare": [fence | {"value": b"old"}], "failure": [write]}),
            pb.Op(txn={"compare": [{"key": key + b"x", "version": 0}], "success": [write]}),
            pb.Op(txn={"success": [pb.Op(txn={"compare": [fence]}), write]}),
        ]
        self.assertEqual(self.refusals(ops), [True] * len(ops))
        self.assertEqual(self.copy(), {self.key: b"copy"})
        fenced = pb.Op(txn={"compare": [fence], "success": [write]})
        self.assertEqual(self.refusals([fenced]), [False])

    def test_a_late_second_mirror_gets_a_conflict(self):
        self.owner.value = b""
        self.owner.add([put(self.key, value=b"x")])
        self.assertRaises(Conflict, self.owner.commit)

    def test_cutover_and_removal_end_it(self):
        for phase, is_refused in ("cutover", True), ("finished", False), ("following", True):
            self.owner.state.phase = phase
            self.owner.commit()
            self.assertEqual(self.refusals([put(self.key)]), [is_refused], phase)
        self.owner.remove()
        self.assertEqual(self.refusals([put(self.key)]), [False])

    def test_a_role_reserves_only_what_it_can_write(self):
        self.session.rows("""CREATE ROLE tenant; SELECT store.grant_keys('tenant', 'write', prefix)
            FROM unnest('{/own/,store/}'::bytea[]) AS prefix; SET ROLE tenant""")

        def reserve(prefix):
            request = pb.TxnRequest(success=[put(MIRROR_RECORDS + prefix, value=b"{}")])
            query = "SELECT store_internal.etcd_call('KV/Txn', %s)"
            return bytes(self.session.value(query, request.SerializeToString()))

        for prefix in b"/other/", b"/own", b"/", b"\xff", b"":
            self.assertIn(b"permission denied", reserve(prefix), prefix)
        for prefix in b"/own/", b"s", b"store/mirror:":
            self.assertEqual(reserve(prefix)[0], 0, prefix)
        keys = b"/own/a", b"/other/a", b"s", MIRROR_RECORDS + b"/own/"
        self.assertEqual(self.refusals(map(delete, keys)), [True, False, False, False])

    def test_an_export_can_be_imported_in_its_order(self):
        def load(key):
            line = {"key": base64.b64encode(key).decode(), "value": "e30="}
            self.session.rows("SELECT store.import(%s)", json.dumps(line))

        load(MIRROR_RECORDS + b"vitess/")
        load(b"vitess/a")
        self.assertEqual(self.refusals([put(b"vitess/a")]), [True])
        self.assertRaisesRegex(Exception, REFUSAL, load, self.key)

    def test_agrees_with_a_model(self):
        dice, base = random.Random(1), b"/model"

        def word(letters):
            return base + bytes(dice.choices(letters, k=dice.randint(1, 4)))

        for _ in range(15):
            records = {word(b"ab\xff\0"): dice.random() < 0.7 for _ in range(5)}
            phases = {True: b'{"phase": "following"}', False: b'{"phase": "finished"}'}
            self.refusals(
                [delete(MIRROR_RECORDS + base, prefix_end(MIRROR_RECORDS + base))]
                + [put(MIRROR_RECORDS + name, value=phases[on]) for name, on in records.items()]
            )
            mirrors = [name for name, on in records.items() if on and b"\0" not in name]
            ops, expected = [], []
            for _ in range(30):
                key, end = word(b"ab\xff\0"), word(b"ab\xff\0")
                ops += [put(key), delete(key, end)]
                expected.append(any(key.startswith(name) for name in mirrors))
                expected.append(any(max(key, m) < min(end, prefix_end(m)) for m in mirrors))
            self.assertEqual(self.refusals(ops), expected, records)


if __name__ == "__main__":
    unittest.main()
