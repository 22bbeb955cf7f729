"""A mirror never stays at "following" with a wrong copy, whatever happens to its source.

SEED and ROUNDS select the faults.  With ETCD_PORTS="CLIENT PEER", the source is a real etcd.
"""

import os
import random
import signal
import unittest

from harness import MirrorCase, until
from sources import RealEtcd, Simulation
from storectl.etcd.messages import delete, put

SEED = int(os.environ.get("SEED") or 1)
ROUNDS = int(os.environ.get("ROUNDS") or 1)
KEYS = 150  # several pages


class Faults(MirrorCase):
    def key(self):
        return b"%s%d" % (self.prefix, self.random.randrange(KEYS))

    def value(self):
        return self.random.randbytes(self.random.randrange(1, 20))

    def write(self, count):
        for _ in range(count):
            self.source.write(self.key(), self.value() if self.random.random() < 0.8 else None)

    def restart(self, interval):
        self.kill()
        self.start(f"--compare-interval={interval}")

    def is_right(self):
        """The first claim to be current must be true."""
        self.assertEqual(self.copy_when_following(), self.source.contents(), self.log.read_text())

    def is_repaired(self, revision):
        """Nothing announces the fault, so a comparison must find and record it."""

        def is_recorded():
            gaps = [gap for gap in self.gaps() if gap["reason"] == "difference"]
            return any(revision in gap["revisions"] for gap in gaps)

        until(is_recorded, f"a gap covers revision {revision}")
        self.is_right()

    def restore(self, overtake):
        """Let the mirror copy some writes, which the source then loses."""
        snapshot = self.source.snapshot()
        self.write(10)
        self.source.write(self.prefix + b"~lost", self.value())  # on the last page
        self.is_right()
        lost = self.source.revision()
        self.mirror.send_signal(signal.SIGSTOP)
        self.source.restore(snapshot)
        while overtake and self.source.revision() < lost + overtake - 1:
            self.source.write(self.prefix + b"~beat", self.value())
        return len(self.gaps())

    def fault_restore_behind(self):
        before = self.restore(0)
        self.mirror.send_signal(signal.SIGCONT)
        self.is_right()
        self.assertEqual([gap["reason"] for gap in self.gaps()[before:]], ["source restored"])

    def fault_restore_and_overtake(self):
        before = self.restore(self.random.choice([1, 2, 20]))
        self.restart(3600)  # only the comparison at the start can help
        self.is_right()
        self.assertGreater(len(self.gaps()), before)
        self.restart(0.2)
        self.is_right()

    def fault_compaction(self):
        self.kill()
        self.write(10)
        self.source.compact()
        self.restart(0.2)
        self.is_right()

    def fault_kill(self):
        before = self.gaps()
        for _ in range(3):
            self.write(10)
            self.is_right()
        self.write(10)
        self.restart(0.2)
        self.write(10)
        self.is_right()
        self.assertEqual(self.gaps(), before, "a right copy is not reported as different")

    def fault_changed_value(self):
        """The gap must reach back past the checkpoints that were written in good faith."""
        self.restart(3600)
        self.is_right()
        key = self.random.choice(sorted(self.copy()))
        revision = self.tamper(self.writer, put(key, value=b"tampered"))
        self.source.write(key + b"~", value := self.random.randbytes(8))
        until(lambda: self.copy().get(key + b"~") == value, "a later change arrives")
        self.restart(0.2)
        self.is_repaired(revision)

    def fault_missing_key(self):
        self.is_repaired(self.tamper(self.writer, delete(self.random.choice(sorted(self.copy())))))

    def fault_stray_key(self):
        key = self.random.choice([self.prefix, self.key() + b"x", self.prefix + b"\xff"])
        self.is_repaired(self.tamper(self.writer, put(key, value=b"stray")))

    def fault_lost_event(self):
        if isinstance(self.source, Simulation):
            revision = self.session.value("SELECT max(mod_revision) FROM store.keys")
            self.source.write(self.key(), b"lost" + self.value(), is_sent=False)
            self.is_repaired(revision)

    def test_faults(self):
        self.random = random.Random(SEED)
        ports = os.environ.get("ETCD_PORTS", "").split()
        self.use(RealEtcd(self.directory, *ports) if ports else Simulation(self.directory))
        self.write(2 * KEYS)
        self.restart(0.2)
        self.is_right()
        self.writer = self.target()
        faults = [name for name in dir(self) if name.startswith("fault_")] * ROUNDS
        self.random.shuffle(faults)
        for name in faults:
            print(f"seed {SEED}: {name}", flush=True)
            getattr(self, name)()


class Kine(MirrorCase):
    def test_early_progress_and_bare_prefix(self):
        self.use(Simulation(self.directory, is_kine=True))
        self.prefix = self.prefix.rstrip(b"/")
        self.source.write(self.prefix + b"/first", b"x")
        self.start("--compare-interval=3600")
        self.copy_when_following()
        self.source.write(self.prefix + b"/later", b"x")
        until(lambda: self.copy() == self.source.contents(), "the watch delivers a key")

    def test_silent_watch(self):
        self.use(Simulation(self.directory, is_kine=True))
        self.source.write(self.prefix + b"first", b"x")
        self.start("--compare-interval=0.2")
        self.copy_when_following()
        self.source.write(self.prefix + b"later", b"x", is_sent=False)
        until(lambda: len(self.gaps()) > 1, "the difference is recorded")
        self.assertEqual(self.copy(), self.source.contents())


if __name__ == "__main__":
    unittest.main()
