"""Interrupted creation of a server.  Run by 465_interrupted_init.pl, in private namespaces."""

import os
import signal
import socket
import subprocess
import tempfile
import time
import unittest
from contextlib import chdir
from pathlib import Path
from unittest.mock import Mock, patch

from storectl.bundle import Member
from storectl.host import creation, server, unfinished
from storectl.errors import CommandError

(BINDIR,) = server.DEBIAN_ROOT.glob("*/bin")
VERSION = BINDIR.parent.name
MEMBER = Member("a", "127.0.0.1", 5442, 5443)


def touch(directory, *names):
    for name in names:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).touch()


def open_server(data, others_serve=True):
    confirm = Mock(side_effect=CommandError("not confirmed"))
    return creation.open_server(data, BINDIR, MEMBER, confirm, lambda: others_serve)


class Machine(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.data = self.top / VERSION / "store5442"
        self.etc = self.top / "etc" / VERSION / "store5442"
        self.etc.parent.mkdir(parents=True)
        (self.top / "createcluster.conf").write_text(
            f"data_directory = '{self.top}/%v/%c'\nwaldir = '{self.top}/wal'\n"
            "initdb_options = '--no-sync'\nwork_mem = 7MB\n"
        )
        (self.top / "environment").write_text("SITE = '%c'\n")
        roots = {"PG_CLUSTER_CONF_ROOT": f"{self.top}/etc", "PGSYSCONFDIR": str(self.top)}
        self.enterContext(patch.dict(os.environ, roots))


class Guards(Machine):
    def assert_refused(self, pattern, data=None):
        before = set(self.top.rglob("*"))
        self.assertRaisesRegex(CommandError, pattern, open_server, data)
        self.assertEqual(set(self.top.rglob("*")), before)

    def test_used_server_is_kept_despite_the_marker(self):
        touch(self.data, "PG_VERSION", "base/4/1259", "base/5/1259")
        self.etc.mkdir()
        (self.etc / unfinished.MARKER).write_text(str(self.data))
        files = "postmaster.opts backup_label pg_backup base/16384 base/5/13400 pg_wal/archive"
        for name in files.split():
            self.assertTrue(unfinished.is_untouched(self.etc, self.data))
            touch(self.data, name)
            self.assert_refused("was interrupted")
            self.assert_refused("was interrupted", self.data)
            (self.data / name).unlink()

    def test_unreadable_server_is_kept(self):
        touch(self.data, "PG_VERSION", "base/16384", f"pg_wal/{1:024X}")
        touch(self.etc, "pg_hba.conf")
        (self.etc / unfinished.MARKER).write_text(str(self.data))
        (self.data / "base").chmod(0o300)
        self.assert_refused("was interrupted")

    def test_root_deletes_as_the_owner(self):
        touch(self.data, "PG_VERSION")
        self.etc.mkdir()
        (self.etc / unfinished.MARKER).write_text(str(self.data))
        with patch.object(unfinished, "become", side_effect=CommandError("no owner")):
            self.assert_refused("no owner")

    def test_data_without_a_marker_is_kept(self):
        touch(self.data, "PG_VERSION")
        self.assert_refused("is not empty")

    def test_configuration_without_a_marker_is_kept(self):
        touch(self.etc, "pg_hba.conf")
        self.assert_refused("configuration of another server")

    def test_resumed_move_overwrites_nothing(self):
        touch(self.data / creation.BUILT, "PG_VERSION", "pg_hba.conf")
        touch(self.data, "pg_hba.conf")
        self.assert_refused("neither empty", self.data)

    def test_started_server_is_not_new(self):
        (self.data / creation.BUILT).mkdir(parents=True)
        touch(self.data, "store-certs/ca.crt")
        created = Mock(data=self.data, directory=self.data)
        self.assertTrue(creation.is_new(created))
        for name in ("postmaster.opts", "base/16384"):
            touch(self.data, name)
            self.assertFalse(creation.is_new(created))
            (self.data / name).unlink()

    def test_interrupted_cleanup_is_repeated(self):
        touch(self.data, "base/1/1259", "base/4/1259", "base/5/1259")
        self.etc.mkdir()
        (self.etc / unfinished.MARKER).write_text(str(self.data))

        def die_in_template0(directory):
            if directory == self.data:
                (directory / "base/4/1259").unlink()
                raise InterruptedError

        with patch.object(unfinished, "empty_directory", die_in_template0):
            self.assertRaises(InterruptedError, unfinished.discard, self.etc)
        unfinished.discard(self.etc)
        self.assertEqual(os.listdir(self.data), [])

    def assert_configuration_kept(self, settings):
        touch(self.data, "PG_VERSION")
        touch(self.etc, "pg_hba.conf")
        (self.etc / "postgresql.conf").write_text(settings)
        (self.etc / unfinished.MARKER).write_text(str(self.data))
        unfinished.discard(self.etc)
        self.assertEqual((self.etc / "postgresql.conf").read_text(), settings)

    def add_other_cluster(self):
        other = self.etc.with_name("main")
        other.mkdir()
        (other / "postgresql.conf").write_text(
            f"data_directory = '{self.data}/'\nport = 5442\nunix_socket_directories = '{other}'\n"
        )

    def test_data_of_another_cluster_is_kept(self):
        self.add_other_cluster()
        self.assert_configuration_kept("")

    def test_no_cluster_is_created_on_a_used_port(self):
        with socket.create_server((MEMBER.host, MEMBER.port)):
            self.assert_refused("listens on port")

    def test_missing_volume_is_replaced_only_with_consent(self):
        self.add_other_cluster()
        self.assert_refused("not confirmed")

    def test_member_without_data_needs_consent_or_serving_members(self):
        self.add_other_cluster()
        with patch.object(creation.configuration, "included_file", return_value=Path("store.conf")):
            self.assertRaisesRegex(CommandError, "not confirmed", open_server, None, False)
            self.assertFalse(self.data.exists())
            open_server(None)
        self.assertTrue((self.data / "PG_VERSION").exists())

    def test_settings_in_the_data_directory_are_set_aside(self):
        touch(self.data, "PG_VERSION")
        (self.data / "postgresql.auto.conf").write_text("# edited")
        self.etc.mkdir()
        (self.etc / unfinished.MARKER).write_text(str(self.data))
        self.assertIsNone(unfinished.discard(self.etc))
        (kept,) = self.etc.glob("unfinished-*/postgresql.auto.conf")
        self.assertEqual((kept.read_text(), os.listdir(self.data)), ("# edited", []))

    def test_configuration_is_set_aside_each_time(self):
        self.etc.mkdir()
        for text in ("# one", "# two"):
            (self.etc / unfinished.MARKER).write_text(str(self.data))
            (self.etc / "pg_hba.conf").write_text(text)
            self.assertIsNone(unfinished.discard(self.etc))
        texts = {path.read_text() for path in self.etc.glob("unfinished-*/pg_hba.conf")}
        self.assertEqual(texts, {"# one", "# two"})

    def test_cluster_created_by_hand_is_kept(self):
        self.etc.mkdir()
        (self.etc / "environment").write_text("# variables\n")
        self.assert_configuration_kept(f"data_directory = '{self.data}'\n")

    def test_cluster_with_another_data_directory_is_kept(self):
        self.assert_configuration_kept(f"data_directory = '{self.top}/own'\n")

    def test_configuration_with_a_syntax_error_is_kept(self):
        touch(self.etc, "pg_hba.conf")
        (self.etc / "postgresql.conf").write_text(f"data_directory = '{self.top}/own\n")
        (self.etc / unfinished.MARKER).write_text(str(self.data))
        self.assert_refused("invalid line 1")

    def test_empty_marker_does_not_name_the_working_directory(self):
        touch(self.data, "PG_VERSION")
        touch(self.etc, unfinished.MARKER)
        with chdir(self.data):
            self.assert_refused("is not empty")

    def test_cleanup_follows_no_link(self):
        touch(self.top, "own/file")
        touch(self.data, "PG_VERSION")
        (self.data / "pg_stat").symlink_to(self.top / "own")
        unfinished.empty_directory(self.data)
        self.assertEqual((os.listdir(self.data), os.listdir(self.top / "own")), ([], ["file"]))

    def test_server_of_a_concurrent_run_is_not_marked(self):
        locked = creation.locked

        def lose_the_race(directory):
            touch(self.data, "PG_VERSION")
            return locked(directory)

        with patch.object(creation, "locked", lose_the_race):
            self.assertRaises(CommandError, open_server, None)
        self.assertEqual(os.listdir(self.etc), [])


class Interruptions(Machine):
    def setUp(self):
        super().setUp()
        server.execute("storectl", "certs", "-d", self.top / "certs", "a=127.0.0.1:5442:5443")
        self.init = ["storectl", "init", self.top / "certs/a", "--bindir", BINDIR]
        stop = [BINDIR / "pg_ctl", "stop", "-m", "immediate", "-D", self.data]
        self.addCleanup(subprocess.run, stop, capture_output=True)

    def run_until(self, *patterns):
        process = subprocess.Popen(self.init, start_new_session=True)
        while not any(any(self.top.glob(pattern)) for pattern in patterns):
            self.assertIsNone(process.poll())
            time.sleep(0.002)
        return process

    def kill_at(self, *patterns):
        with self.run_until(*patterns) as process:
            os.killpg(process.pid, signal.SIGKILL)

    def assert_repeatable(self):
        self.assertIn('member "a" is ready', server.execute(*self.init))
        self.assertEqual([*self.data.glob("storectl*"), *self.etc.glob("storectl*")], [])

    def test_cluster_is_recognized_until_its_marker_is_emptied(self):
        run_createcluster = creation.run_createcluster

        def create_and_die(command, lock):
            run_createcluster(command, lock)
            raise InterruptedError

        with patch.object(creation, "run_createcluster", create_and_die):
            self.assertRaises(InterruptedError, open_server, None)
        self.assertIsNone(unfinished.discard(self.etc))
        self.assertEqual(os.listdir(self.data), [])

    def test_debian_cluster(self):
        for name in ("PG_VERSION", "global/pg_control"):
            self.kill_at(f"{VERSION}/*/{name}")
        for name in ("postgresql.conf", "environment"):
            self.kill_at(f"etc/*/*/{name}")
        # A cluster that is complete but not yet configured is used as it is.
        open_server(None)
        touch(self.data, "notes")
        self.assert_repeatable()
        self.assertIn("\nwork_mem = 7MB", (self.etc / "postgresql.conf").read_text())
        self.assertIn("\nSITE = 'store5442'", (self.etc / "environment").read_text())
        self.assertEqual([each.port for each in server.debian_clusters()], ["5442"])
        self.assertEqual((self.data / "pg_wal").resolve(), self.top / "wal")

    def test_directory_in_a_read_only_parent(self):
        self.data.mkdir(parents=True)
        self.data.parent.chmod(0o555)
        self.init += ["-D", self.data]
        self.kill_at(f"{VERSION}/*/*/global/pg_control", f"{VERSION}/*/global/pg_control")

        # Each of these runs dies after one rename.
        rename = Path.rename

        def rename_and_die(source, target):
            rename(source, target)
            raise InterruptedError

        with patch.object(Path, "rename", rename_and_die):
            while not (self.data / "PG_VERSION").exists():
                self.assertRaises(InterruptedError, creation.create_directory, self.data, BINDIR)
        self.assert_repeatable()

    def test_child_that_outlives_init_is_awaited(self):
        programs = self.top / "bin"
        programs.mkdir()
        for name in ("postgres", "store-etcd"):
            (programs / name).symlink_to(BINDIR / name)
        (programs / "initdb").write_text(f"#!/bin/sh\ntouch {self.top}/began; exec sleep 600\n")
        (programs / "initdb").chmod(0o755)
        self.init += ["-D", self.data, "--bindir", programs]
        with self.run_until("began") as first:
            first.kill()
        command = [*self.init, "--bindir", BINDIR]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as second:
            line = second.stderr.readline()
            os.killpg(first.pid, signal.SIGKILL)
            rest = second.stderr.read()
        self.assertIn("waiting for another process", line)
        self.assertEqual(second.returncode, 0, rest)


if __name__ == "__main__":
    unittest.main()
