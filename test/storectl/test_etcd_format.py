"""Properties and fuzzing of the code for etcd's snapshot files.  Run by 756_etcd_format.pl."""

import hashlib
import io
import os
import random
import tempfile
import unittest
from contextlib import redirect_stderr, suppress
from pathlib import Path

from storectl.backup import formats, records
from storectl.backup.etcd_format import bolt_writer, writing
from storectl.backup.etcd_format.bolt_reader import Database
from storectl.backup.records import Key, Lease
from storectl.backup.snapshot_file import SnapshotFile
from storectl.errors import CommandError
from storectl.etcd.accounts import Accounts, Permission, User, make_role
from storectl.etcd.messages import pb

SEED = int(os.environ.get("SEED") or 1)
ROUNDS = int(os.environ.get("FUZZ_ROUNDS", "2000"))
HASH = b"$2a$04$" + b"a" * 53


class Files(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.said = self.enterContext(redirect_stderr(io.StringIO()))
        self.rng = random.Random(SEED)
        self.accounts = Accounts(
            {b"root": User(HASH, (b"root",)), b"machine": User(b"", ())},
            {b"r": (Permission(b"a", b"b", 1),)},
            is_enabled=True,
        )

    def convert(self, saved):
        source, target = self.directory / "store", self.directory / "etcd"
        source.write_bytes(b"".join(records.write(None, 10**6, saved, self.accounts.records())))
        target.unlink(missing_ok=True)
        return writing.convert(SnapshotFile.verify(source), target)

    def keys(self, count, size):
        rng = self.rng
        keys = [
            Key(
                b"%05d" % n, rng.randbytes(rng.randrange(size)), 1, rng.randint(1, 99), n + 1, n % 2
            )
            for n in range(count)
        ]
        return [*keys, Lease(1, 60)]

    def test_trees_of_any_height(self):
        path = self.directory / "tree"
        fanout = bolt_writer.FANOUT
        for count, size in (0, 0), (1, 0), (5000, 9), (fanout, 20_000), (fanout + 1, 20_000):
            pairs = [(b"%05d" % n, self.rng.randbytes(size)) for n in range(count)]
            with path.open("w+b") as stream:
                bolt_writer.write(stream, {b"b": pairs, b"a": []})
                stream.flush()
                database = Database(stream.fileno(), path.stat().st_size)
                self.assertEqual([entry[:2] for entry in database.entries(b"b")], pairs)

    def test_conversion_keeps_everything(self):
        for count in 0, 1, 3000:
            saved = self.keys(count, 6000)
            file = formats.verify(self.convert(saved).path)
            self.assertEqual(list(formats.read(file, b"")), saved)
            self.assertEqual(file.accounts, self.accounts)
            self.assertGreater(file.revision, 10**6)

    def test_passwords_that_etcd_cannot_check(self):
        self.accounts.users[b"ann"] = User(b"SCRAM-SHA-256$x", ())
        self.assertTrue(self.convert([]).accounts.is_enabled)
        self.assertRegex(self.said.getvalue(), "passwords of: ann;")
        self.accounts.users[b"root"] = User(b"SCRAM-SHA-256$x", (b"root",))
        file = self.convert([])
        self.assertFalse(file.accounts.is_enabled)
        self.assertIn("authentication is disabled", self.said.getvalue())
        self.assertNotIn(b"SCRAM", file.path.read_bytes())
        self.assertTrue(file.accounts.users[b"root"].verifier, "it can get a password again")

    def test_permissions_are_never_widened(self):
        given = [(0, b"a", b"b"), (1, b"a", b"b"), (1, b"c", b""), (2, b"z", b"a"), (7, b"d", b"")]
        given += [(2, b"", b""), (0, b"", b"\0")]
        role = make_role(pb.Permission(type=t, key=k, range_end=e) for t, k, e in given)
        self.assertEqual(role, ((b"\0", b"\0", 0), (b"a", b"b", 2), (b"c", b"", 1)))

    def test_limits_are_listed(self):
        self.accounts.users[b"\xff"] = User(HASH, tuple(b"%03d" % n for n in range(129)))
        saved = [Key(b"a" * 2049, b"", 1, 1, 1), Key(b"b", bytes(11 * 2**20), 1, 1, 1)]
        file = self.convert([*saved, Key(b"c" * 2048, b"", 1, 1, 1)])
        self.assertRaisesRegex(CommandError, "^4 items", formats.check_limits, file)
        self.assertRaisesRegex(CommandError, "^1 items", formats.check_limits, file, b"b")
        formats.check_limits(file, b"c")

    def test_any_cut_is_refused(self):
        content, path = self.convert(self.keys(40, 3000)).path.read_bytes(), self.directory / "cut"
        for length in range(0, len(content) - 32, 512):
            for data in content[:length], content[: length + 32]:
                path.write_bytes(data)
                self.assertRaises(CommandError, formats.verify, path)

    def test_changed_value_is_refused(self):
        path = self.convert([Key(b"a", b"a value", 1, 1, 1)]).path
        path.write_bytes(path.read_bytes().replace(b"a value", b"another"))
        self.assertRaisesRegex(CommandError, "checksum", formats.verify, path)

    def test_damage_gives_a_valid_snapshot_or_an_error(self):
        """A member's file has no checksum, so the damage reaches the parsers."""
        rng, path, refused = self.rng, self.directory / "damaged", 0
        content = self.convert(self.keys(400, 200)).path.read_bytes()[
            : -hashlib.sha256().digest_size
        ]
        for _ in range(ROUNDS):
            damaged = bytearray(content)
            for _ in range(rng.choice([1, 1, 3])):
                page = rng.randrange(len(content) // 4096) * 4096
                at = page + rng.choice([rng.randrange(16), rng.randrange(128), rng.randrange(4096)])
                damaged[at] = rng.choice([0, 1, 2, 255, rng.randrange(256)])
            path.write_bytes(damaged)
            refused += 1
            with suppress(CommandError):
                file = formats.verify(path)
                list(file.excesses(None))
                self.assertGreater(sum(map(len, file.chunks())), 0)
                refused -= 1
        self.assertTrue(0 < refused < ROUNDS, refused)


if __name__ == "__main__":
    unittest.main()
