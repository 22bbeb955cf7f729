"""store.conf means the same to PostgreSQL after "storectl init" has rewritten it."""

import json
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from storectl.bundle import Bundle
from storectl.commands.modernize import merge_hidden
from storectl.host.settings_files import SettingsFiles, format_settings, read_settings
from storectl.errors import CommandError
from storectl.host.server import Server, check_shell_safe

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

    def edit(self, change):
        files = SettingsFiles(self.directory)
        result = change(files)
        for path, content in files.files().items():
            path.write_bytes(content)
        return result

    def test_edits_are_undone(self):
        (self.directory / "conf.d").mkdir()
        other = self.directory / "conf.d/1.conf"
        texts = {
            self.path: b"#my.a = 0\r\nmy.b = 1 # why\r\nmy.c 1\ninclude_dir 'conf.d'\nMY.D='\xff'",
            other: b"my.c = 2\n",
        }
        for path, text in texts.items():
            path.write_bytes(text)
        for value in ("5", "it's\n in place of: x"):
            self.edit(lambda files, to=value: [files.set(f"my.{name}", to) for name in "abcde"])
            for name in "abcde":
                self.assertEqual(self.server_reads(f"my.{name}"), value.encode())
        self.assertEqual(self.edit(SettingsFiles.restore), [])
        self.assertEqual({path: path.read_bytes() for path in texts}, texts)

    def test_later_edit_stays(self):
        self.path.write_bytes(b"my.a = 1\n")
        self.edit(lambda files: files.set("my.a", "2"))
        self.path.write_bytes(self.path.read_bytes().replace(b"my.a = 2", b"my.a = 3"))
        self.assertEqual(self.edit(SettingsFiles.restore), ["my.a"])
        self.assertEqual(self.path.read_bytes(), b"my.a = 3\n")

    def test_hidden_settings_of_0_3(self):
        self.path.write_bytes(b"")
        server = Server(Path(shutil.which("postgres")).parent, self.directory)
        ours = {"shared_preload_libraries": "a,store", "max_wal_size": "4096MB"}
        ours |= {"min_wal_size": "2048MB", "checkpoint_timeout": "30s", "ssl": "on"}
        theirs = {"shared_preload_libraries": "b, a", "max_wal_size": "16GB"}
        theirs |= {"min_wal_size": "80MB", "checkpoint_timeout": "1h", "ssl": "off"}
        merged = list(merge_hidden(server, ours, theirs).values())
        self.assertEqual(merged, ["b, a,store", "16GB", "2048MB", "1h", "on"])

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
