"""Runs mirrors into the store that the PG* variables name."""

import os
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

from storectl.database import Session
from storectl.keys import prefix_end
from storectl.mirror.target import Conflict, Target

TIMEOUT = int(os.environ.get("PG_TEST_TIMEOUT_DEFAULT", "180"))

# One statement, so that the state and the keys belong together.
OBSERVE = """
    SELECT state = 'following' AND synced_at > %s AS is_following,
        ARRAY(SELECT ARRAY[key, value] FROM store.keys WHERE key >= %s AND key < %s) AS keys
    FROM store.mirrors AS m JOIN store_internal.mirror_records AS r
        ON is_checkpoint AND r.prefix = m.prefix::bytea
    WHERE r.prefix = %s
"""


def until(condition, what):
    deadline = time.monotonic() + TIMEOUT
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting until {what}")
        time.sleep(0.05)
    return result


class MirrorCase(unittest.TestCase):
    """Each test has its own prefix, which is the same on both sides."""

    def setUp(self):
        self.directory = self.enterContext(tempfile.TemporaryDirectory())
        self.log = Path(self.directory, "mirror.log")
        self.session = Session({})
        self.addCleanup(self.session.connection.close)
        self.prefix = b"/%s/" % self.id().rpartition(".")[2].encode()
        self.mirror = None
        self.addCleanup(self.kill)

    def use(self, source):
        self.source = source
        self.addCleanup(source.stop)

    def storectl(self, *arguments):
        """Return the exit status and the output of storectl mirror."""
        command = ["storectl", "mirror", b"--prefix=" + self.prefix, *arguments]
        result = subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT
        )
        return f"{result.returncode} {result.stdout}{result.stderr}"

    def start(self, *arguments):
        command = ["storectl", "mirror", self.source.url, b"--prefix=" + self.prefix, *arguments]
        with self.log.open("a") as log:
            self.mirror = subprocess.Popen(command, stdout=log, stderr=log)

    def kill(self):
        if self.mirror:
            self.mirror.kill()
            self.mirror.wait()

    def copy(self):
        query = "SELECT key, value FROM store.keys WHERE key >= %s AND key < %s"
        rows = self.session.rows(query, self.prefix, prefix_end(self.prefix))
        return {bytes(row["key"]): bytes(row["value"]) for row in rows}

    def copy_when_following(self):
        """Wait until the mirror claims to have all changes up to now, and return its keys."""
        now = self.session.value("SELECT clock_timestamp()")

        def observe():
            self.assertIsNone(self.mirror.poll(), self.log.read_text())
            end = prefix_end(self.prefix)
            rows = self.session.rows(OBSERVE, now, self.prefix, end, self.prefix)
            return rows and rows[0]["is_following"] and rows

        keys = until(observe, "the mirror follows")[0]["keys"]
        return {bytes(key): bytes(value) for key, value in keys}

    def gaps(self):
        """Return the closed gaps, except the delays that a slow machine can add at any time."""
        query = """SELECT reason, revisions FROM store.mirror_gaps
            WHERE prefix = %s AND until IS NOT NULL AND reason <> 'delay' ORDER BY until"""
        return self.session.rows(query, self.prefix.decode())

    def target(self):
        session = Session({})
        self.addCleanup(session.connection.close)
        return Target(session, self.prefix)

    def tamper(self, target, op):
        """Change the copy as only a mirror can, without disturbing it.  Return the revision."""
        while True:
            target.load()
            target.enqueue([op])
            try:
                target.flush()
                return target.revision
            except Conflict:
                continue
