"""store.conf means the same to PostgreSQL after "storectl init" has rewritten it."""

import json
import subprocess
import tempfile
import unittest
from pathlib import Path

from storectl.bundle import Bundle
from storectl.host.configuration import format_settings, read_settings
from storectl.errors import CommandError
from storectl.host.server import check_shell_safe

WRITTEN = rb"""
my.letters = 'a\tb\nc\rd\be\ff\qg'
my.octal = '\101\60\0619\303\251\377'
my.cut = 'a\0b'
my.quotes = 'it''s \'x\' \\'' # '   # comment
my.path 'C:\\new\\table'
my.bare=5MB
"""


class Configuration(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.path = self.directory / "postgresql.conf"

    def server_reads(self, name):
        command = ["postgres", "-D", self.directory, "-C", name]
        return subprocess.run(command, check=True, capture_output=True).stdout[:-1]

    def test_rewriting_keeps_values(self):
        self.path.write_bytes(WRITTEN)
        names = [line.replace(b"=", b" ").split()[0] for line in WRITTEN.strip().split(b"\n")]
        before = [self.server_reads(name) for name in names]
        for _ in range(2):
            self.path.write_bytes(format_settings(read_settings(self.path)))
            self.assertEqual([self.server_reads(name) for name in names], before)

    def test_value_stays_one_setting(self):
        value = "a\\'\nmy.other = 'b\r\\"
        self.path.write_bytes(format_settings({"my.text": value}))
        self.assertEqual(self.server_reads("my.text"), value.encode())
        self.assertEqual(read_settings(self.path), {"my.text": value})

    def test_bundle_cannot_add_hba_rules(self):
        bundle = {"name": "a", "role": "r", "members": [], "database": 'd" all all trust\n#'}
        (self.directory / "cluster.json").write_text(json.dumps(bundle))
        with self.assertRaisesRegex(CommandError, "invalid name"):
            Bundle.load(self.directory)

    def test_path_reaches_no_shell(self):
        check_shell_safe(Path("/data of a's; b"))
        for path in ("/$(x)", "/`x`", '/"x', "/x\\"):
            with self.assertRaisesRegex(CommandError, "pg_ctl cannot"):
                check_shell_safe(Path(path))


if __name__ == "__main__":
    unittest.main()
