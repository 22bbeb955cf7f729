"""Guards against servers and races that need simulating.  Run by 356_guard_mirror_follow.pl."""

import os
import tempfile
import unittest
from argparse import Namespace
from contextlib import nullcontext, suppress
from pathlib import Path
from unittest.mock import MagicMock, Mock, call, patch

import psycopg

from storectl import integrity
from storectl.backup.snapshot_file import SnapshotFile
from storectl.backup import records
from storectl.backup.tenant import moving, restoring, sources
from storectl.cluster.enrollment import Enrollment
from storectl.commands import snapshot
from storectl.database import Session
from storectl.errors import CommandError
from storectl.etcd.client import Etcd
from storectl.etcd.messages import pb
from storectl.host import configuration, creation, major_upgrade, server, settings_files, supervisor
from storectl.mirror import compaction, cutover, feed, users
from storectl.mirror.follower import Follower
from storectl.mirror.target import Checkpoint, Conflict, Target

NO_STORE = {
    name: MagicMock() for name in ("Session", "kept_alive", "stamps", "compaction", "resumption")
}


def kine_follower():
    follower = Follower(Namespace(source="unix:///a.sock", prefix=b"/r/", relist=False), None)
    follower.source = Mock(url="unix:///a.sock")
    follower.source.header.return_value = pb.Header(cluster_id=0, revision=9)
    state = Checkpoint(source="unix:///a.sock", source_prefix="/r/", revision=9)
    follower.target = Mock(prefix=b"/r/", state=state)
    return follower


def members(*sessions):
    return patch.object(integrity, "connections", lambda _: iter(sessions))


class Clock:
    now = 0.0

    def monotonic(self):
        return self.now

    def advance(self, seconds):
        self.now += seconds


class Guards(unittest.TestCase):
    def test_kine_is_known_by_its_address(self):
        follower = kine_follower()
        follower.check_source()
        follower.target.state.source = "unix:///b.sock"
        self.assertRaisesRegex(CommandError, "different cluster", follower.check_source)

    def test_mirror_created_meanwhile_is_not_claimed(self):
        follower = kine_follower()
        target = follower.target
        target.value = b""
        target.load = lambda: setattr(target, "value", b"{}")
        self.assertRaises(Conflict, follower.claim, "following")
        target.commit.assert_not_called()

    def test_short_listing_deletes_nothing(self):
        follower = kine_follower()
        follower.source = Etcd("unix:///a.sock")
        page = pb.RangeResponse(header={"revision": 9}, kvs=[{"key": b"/r/a"}], count=2)
        follower.source.call = Mock(return_value=page)
        follower.target.contents.return_value = {b"/r/b": None}
        self.assertRaisesRegex(CommandError, "fewer than it counted", follower.relist)
        added = [op for each in follower.target.add.call_args_list for op in each.args[0]]
        self.assertEqual([op.HasField("delete") for op in added], [False])

    def test_early_progress_notification_skips_no_event(self):
        source = Mock()
        source.header.return_value = pb.Header(cluster_id=1, revision=9)
        source.range_of.return_value = b"/r/", b"/r0"
        source.call.return_value = pb.StatusResponse(version="3.5.12")
        with patch.object(feed, "threading", Mock(Condition=feed.threading.Condition)):
            watch = feed.Feed(source, b"/r/", 5)
        watch.responses = [
            pb.WatchResponse(header={"revision": 9}),
            pb.WatchResponse(events=[{"kv": {"key": b"/r/a", "mod_revision": 7}}]),
        ]
        self.assertEqual([revision for revision, _ in watch.take()], [7])

    def settle(self, *, write_at, is_past):
        """Run the checks of a cutover on a simulated clock."""
        clock, follower, watch = Clock(), kine_follower(), Mock(revision=9, trusts_progress=True)
        follower.source.header = lambda _: pb.Header(revision=9 + (clock.now >= write_at))
        follower.watch = lambda: nullcontext(watch)
        follower.step = lambda _: [pb.Event(kv={"key": b"/r/leases/scheduler"})]
        with (
            patch.multiple(
                cutover,
                time=Mock(monotonic=clock.monotonic, sleep=clock.advance),
                revisions=Mock(is_past=lambda *_: is_past),
            ),
            patch.object(cutover.Cutover, "verify"),
        ):
            return cutover.Cutover(follower).settle()

    def test_cutover_waits_for_a_leader_election_write(self):
        self.assertEqual(self.settle(write_at=60, is_past=True), 9)
        with self.assertRaisesRegex(CommandError, "still writes"):
            self.settle(write_at=2, is_past=True)

    def test_cutover_does_not_let_revisions_decrease(self):
        with self.assertRaisesRegex(CommandError, "could not advance"):
            self.settle(write_at=60, is_past=False)

    def test_cutover_spares_history_that_arrives_during_the_copy(self):
        def compacts(found, history=None):
            target = Mock()
            with (
                patch.object(compaction, "finds", lambda _, query: query == found),
                suppress(CommandError),
            ):
                compaction.compact(target, Namespace(history=history))
            return target.session.run_long.called

        self.assertTrue(compacts(None))
        self.assertFalse(compacts(compaction.HAS_OTHER_HISTORY))
        self.assertTrue(compacts(compaction.HAS_OTHER_HISTORY, "compact"))
        self.assertFalse(compacts(compaction.IS_RETAINED, "compact"))

    def test_cutover_refuses_users_and_keys_that_it_cannot_copy(self):
        def accounts(verifier):
            return Mock(roles={}, users={b"root": Mock(verifier=verifier)}, excesses=list)

        with self.assertRaisesRegex(CommandError, 'another user "root"'):
            list(users.changes(accounts(b"a"), accounts(b"b")))
        target = Mock(session=Mock(is_superuser=lambda: False))
        with patch.object(users, "of_source", lambda _: accounts(b"a")):
            self.assertRaisesRegex(CommandError, "requires a superuser", users.read, Mock(), target)
        with self.assertRaisesRegex(CommandError, "record of a mirror"):
            Follower.rename(Mock(prefix=b""), b"store/mirror:/a/")

    def test_move_reads_back_its_versions(self):
        def check(*live):
            with patch.object(moving, "stamps_of", lambda *_: {b"k": live}):
                moving.check_stamps(Mock(), b"", [moving.stamps.Stamps(b"k", 2, 9, 5, 9)])

        check(5, 2, 9)
        check(6, 2, 10)
        self.assertRaisesRegex(CommandError, "its version", check, 1, 9, 9)

    def test_cutover_reads_back_its_result(self):
        plain, leased = cutover.Stored(b"v", 9, 0), cutover.Stored(b"v", 9, 7)
        listed = {b"/r/a": plain, b"/r/b": leased}

        def finish(stored, is_exact=False):
            job = cutover.Cutover(Mock(target=Mock(contents=lambda: dict(stored))))
            job.listed, job.is_exact = listed, is_exact
            job.leases = {7: cutover.Choice(7, 60, exists=True)}
            with patch.multiple(cutover, **NO_STORE), patch.object(job, "carry_leases"):
                job.finish(9)
            return job.target.state.phase

        self.assertEqual(finish(listed), "finished")
        self.assertEqual(finish({b"/r/a": plain}), "finished")
        for stored in (
            {b"/r/b": leased},
            listed | {b"/r/a": plain._replace(digest=b"w")},
            listed | {b"/r/a": plain._replace(mod_revision=8)},
            listed | {b"/r/a": plain._replace(version=2)},
            listed | {b"/r/a": plain._replace(create_revision=2)},
            listed | {b"/r/b": plain},
            listed | {b"/r/b": leased._replace(lease=8)},
            listed | {b"/r/c": plain},
        ):
            self.assertRaisesRegex(CommandError, "changed during the cutover", finish, stored)
        later = listed | {b"/r/a": plain._replace(mod_revision=10)}
        self.assertEqual(finish(later), "finished")
        self.assertRaisesRegex(CommandError, "changed during the cutover", finish, later, True)

    def test_cutover_does_not_trust_a_damaged_copy(self):
        follower = kine_follower()
        follower.source.scan.return_value, follower.target.contents.return_value = [], {}
        with patch.object(integrity, "find_damage", return_value="a hole"):
            self.assertRaisesRegex(CommandError, "corrupt", cutover.Cutover(follower).verify, 9)

    def test_check_of_rebuilt_tables_vouches_for_nothing(self):
        session = Mock(**{"value.side_effect": [16400, 16500]})
        with (
            patch.object(integrity, "find_damage", return_value=None),
            self.assertRaisesRegex(CommandError, "was rebuilt"),
            integrity.checked(session, integrity.STATE),
        ):
            pass

    def test_only_a_failure_of_the_member_is_repeated(self):
        lost = psycopg.OperationalError("server closed the connection")
        for error, attempts in (lost, 2), (CommandError("refused"), 1):
            work = Mock(side_effect=error)
            with members(Mock(), Mock()), patch.object(integrity, "warn"):
                self.assertRaises(type(error), integrity.on_any_member, None, work)
            self.assertEqual(work.call_count, attempts)

    def test_announced_address_cannot_weaken_tls(self):
        with patch("psycopg.connect") as connect, patch.object(Session, "has_extension"):
            connect().cursor().__enter__().nextset.return_value = None
            Session({"sslmode": "verify-full"}).to_address("host=b sslmode=disable")
        options = connect.call_args.kwargs
        self.assertEqual((options["host"], options["sslmode"]), ("b", "verify-full"))

    def test_incomplete_snapshot_replaces_no_file(self):
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory, "backup")
            previous = b"STORESNP\0\0\0\1".ljust(544, b"\0")
            path.write_bytes(previous)
            options = Namespace(file=path, keep=None, history=False, prefix=None, format="store")
            download = Mock(return_value=[previous[:-1] + b"x"])
            with patch.object(snapshot, "download", download), members(MagicMock()):
                self.assertRaisesRegex(CommandError, "truncated", snapshot.save, options)
            self.assertEqual(path.read_bytes(), previous)

    def test_root_writes_as_the_owner_of_the_server(self):
        data = MagicMock(**{"stat.return_value.st_uid": 70})
        system = Mock(getuid=lambda: 0, environ={})
        with (
            patch.multiple(server, os=system, pwd=Mock()),
            patch.multiple(creation, find_bindir=Mock(), Server=Mock()),
        ):
            creation.open_directory(data, None)
        system.setresuid.assert_called_once_with(70, 70, 0)

    def test_data_directory_of_root_is_refused(self):
        system = Mock(getuid=lambda: 0, environ={})
        with patch.multiple(server, os=system, pwd=Mock()):
            self.assertRaisesRegex(CommandError, "belong to root", server.become, 0)

    def test_outer_mirror_is_refused(self):
        target = kine_follower().target
        target.keys_between.return_value = [b"store/mirror:/r/inner/"]
        target.call.return_value.kvs = []
        self.assertRaisesRegex(CommandError, "overlaps the mirror", Target.check_unused, target)

    def test_interrupted_cutover_requires_a_relist(self):
        follower = kine_follower()
        follower.target.commit.side_effect = KeyboardInterrupt
        step = cutover.Cutover(follower)
        step.leased = {b"/r/a": 7}
        with patch.multiple(cutover, **NO_STORE):
            self.assertRaises(KeyboardInterrupt, step.finish, 9)
        self.assertEqual(follower.target.state.revision, 0)

    def test_rewriting_settings_keeps_every_include(self):
        text = "include = 'a.conf'\nwork_mem = '1MB'\ninclude = 'b.conf'\n"
        with tempfile.NamedTemporaryFile("w") as file:
            print(text, file=file, flush=True)
            settings = settings_files.read_settings(Path(file.name))
        self.assertEqual(settings_files.format_settings(settings).decode(), text)

    def test_server_in_the_foreground_cannot_become_root_again(self):
        with patch.object(supervisor, "os", Mock(getuid=lambda: 70)) as system:
            supervisor.Supervisor(MagicMock(), "postgres")
        self.assertEqual(system.mock_calls[0], call.setresuid(70, 70, 70))

    def test_debian_cluster_keeps_its_files(self):
        with tempfile.TemporaryDirectory() as directory:
            names = {"PG_VERSION", "postgresql.conf", "pg_hba.conf", "pg_ident.conf"}
            for name in names:
                Path(directory, name).touch()
            cluster = server.DebianCluster("15", "main", "5432", Path(directory))
            with patch.multiple(
                creation,
                debian_clusters=lambda: [cluster],
                unfinished=Mock(discard=lambda _: None),
                create_directory=Mock(),
                open_debian=Mock(),
            ):
                creation.open_server(None, None, Mock(port=5432), Mock(), Mock())
            self.assertEqual({path.name for path in Path(directory).iterdir()}, names)

    def test_uninstall_does_not_choose_among_members(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(patch.dict(os.environ, PG_CLUSTER_CONF_ROOT=str(root)))
        clusters = [server.DebianCluster("15", name, "1", root / "15" / name) for name in "ab"]
        for cluster in clusters:
            cluster.data.mkdir(parents=True)
            for name in "PG_VERSION", configuration.SETTINGS_FILE:
                (cluster.data / name).touch()
        with patch.multiple(creation, debian_clusters=lambda: clusters, open_debian=Mock()):
            with self.assertRaisesRegex(CommandError, "several members"):
                creation.find_server(None, None, None)

    def test_member_of_another_cluster_is_not_reported_ready(self):
        own, donor = (
            Mock(**{"cluster_id.return_value": its})
            for its in (f"{digit * 8}-0000-4000-8000-000000000000" for digit in "12")
        )
        bundle = Mock(cluster_id=None)
        with self.assertRaisesRegex(CommandError, "another store"):
            Enrollment.check_same_cluster(Mock(session=own, donor=donor, bundle=bundle))


class MajorUpgrade(unittest.TestCase):
    """The files of a pg_upgrade --retain of member "a", in the order of their writing."""

    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.log = self.top / "new/pg_upgrade_output.d/1/log/pg_upgrade_internal.log"
        names = "old/global/pg_control new/PG_VERSION old/postmaster.opts new/base/5/PG_VERSION"
        for time, path in enumerate([*(self.top / name for name in names.split()), self.log]):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch()
            os.utime(path, (time, time))
        self.log.write_text("Upgrade abgeschlossen\n")
        self.commands = self.log.with_name("pg_upgrade_utility.log")
        self.commands.write_text('Befehl: "/bin/pg_resetwal" -o 16500 "new"\n')
        self.server_log = self.log.with_name("pg_upgrade_server.log")
        self.server_log.touch()
        found = {"debian_clusters": list, "is_upgrade_source": lambda _: True}
        self.enterContext(patch.multiple(major_upgrade, **found))
        self.enterContext(patch.object(configuration, "member_name", return_value="a"))
        self.assertIsNotNone(self.find("a"))

    def find(self, name):
        return major_upgrade.find_old_server(Mock(data=self.top / "new"), name, self.top / "old")

    def test_failed_upgrade_does_not_take_over(self):
        os.utime(self.server_log, (5, 5))
        self.assertRaisesRegex(CommandError, "not a complete", self.find, "a")
        self.commands.write_text('Befehl: "/bin/pg_resetwal" -O 0 -m 1,1 "new"\n')
        self.server_log.touch()
        self.assertRaisesRegex(CommandError, "not a complete", self.find, "a")

    def test_server_of_another_member_is_not_disabled(self):
        self.assertRaisesRegex(CommandError, "does not belong", self.find, "b")


class TenantRestore(unittest.TestCase):
    """The tenant is empty, and had one key at the time of --at."""

    KEYS = [records.Key(b"/blue/a", b"hunter2")]

    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.addCleanup(os.umask, os.umask(0o022))
        self.enterContext(patch.object(tempfile, "tempdir", str(self.directory)))
        self.write, self.readable = Mock(), Mock()
        self.find_past = Mock(return_value=(sources.Scope(b"/blue/"), 9))
        steps = dict.fromkeys(("check_quotas", "check_result", "progress", "report"), Mock())
        steps |= {"finish_advance": Mock(), "moving": Mock(revision_to_pass=lambda *_: None)}
        steps |= {"Session": MagicMock(), "warn": Mock(), "write": self.write}
        self.enterContext(patch.multiple(restoring, **steps))
        # Each etcd request succeeds with an empty response.
        self.enterContext(members(MagicMock(**{"value.return_value": b"\0"})))
        self.enterContext(patch.object(integrity, "find_damage", return_value=None))
        reads = {"check_readable": self.readable, "find_past": self.find_past}
        self.enterContext(patch.multiple(sources, past=lambda *_: self.KEYS, **reads))

    def restore(self, **options):
        defaults = {"prefix": b"/blue/", "file": None, "at": None, "yes": True}
        defaults |= {"after_revision": None, "allow_lower_revisions": False}
        defaults |= {"dsn": "", "certs": None, "json": False}
        snapshot.restore(Namespace(**defaults | {"on_server": False, "dry_run": False} | options))

    def saved(self):
        path = self.directory / "blue"
        path.write_bytes(b"".join(records.write(b"/blue/", 9, self.KEYS)))
        return path

    def left_by_interrupted_rollback(self):
        self.write.side_effect = KeyboardInterrupt
        self.assertRaises(KeyboardInterrupt, self.restore, at="2026-03-01")
        return list(self.directory.iterdir())

    def test_corrupt_file_is_not_restored(self):
        path = self.saved()
        path.write_bytes(path.read_bytes().replace(b"hunter2", b"hunter3"))
        self.assertRaisesRegex(CommandError, "corrupt", self.restore, file=path)
        self.write.assert_not_called()

    def test_role_that_sees_part_of_the_prefix_writes_nothing(self):
        self.readable.side_effect = CommandError("permission denied")
        self.assertRaisesRegex(CommandError, "denied", self.restore, file=self.saved())
        self.write.assert_not_called()

    def test_dry_run_does_not_restore_a_whole_store(self):
        options = {"file": self.saved(), "prefix": None, "dry_run": True}
        with patch.object(snapshot, "restore_all") as restore_all:
            self.assertRaisesRegex(CommandError, "require --prefix", self.restore, **options)
        restore_all.assert_not_called()

    def test_finished_rollback_leaves_no_file(self):
        self.restore(at="2026-03-01")
        self.write.assert_called_once()
        self.assertEqual(list(self.directory.iterdir()), [])

    def test_interrupted_rollback_leaves_a_private_file(self):
        (path,) = self.left_by_interrupted_rollback()
        self.assertEqual(list(records.read(SnapshotFile.verify(path), b"/")), self.KEYS)
        self.assertEqual(path.stat().st_mode & 0o777, 0o600)

    def test_partly_retained_past_leaves_no_file(self):
        """Restoring that file would delete the keys that were not retained."""
        self.find_past.return_value = sources.Scope(b"/blue/", "/blue", ("Event",)), 9
        self.assertEqual(self.left_by_interrupted_rollback(), [])


if __name__ == "__main__":
    unittest.main()
