"""Runs the server as a child process, as the first process of a container has to."""

import math
import os
import signal
from collections.abc import Callable
from contextlib import suppress

import psycopg

from storectl.database import describe
from storectl.errors import CommandError, Exit
from storectl.host.server import Server
from storectl.output import progress, wait_for, warn

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)


class Supervisor:
    def __init__(self, server: Server, database: str) -> None:
        self.server = server
        self.database = database
        self.status: int | None = None
        os.setresuid(*[os.getuid()] * 3)
        program = str(server.bindir / "postgres")
        self.pid = os.posix_spawn(program, [program, "-D", str(server.directory)], os.environ)

    def reap(self, flags: int) -> None:
        """Collect one child that has exited; orphans of the container are ours too."""
        pid, status = os.waitpid(-1, flags)
        if pid == self.pid:
            self.status = os.waitstatus_to_exitcode(status)

    def not_started(self) -> str | None:
        self.reap(os.WNOHANG)
        if self.status is not None:
            raise CommandError(f"the server exited with status {self.status}")
        try:
            self.server.connect("postgres")
        except (psycopg.OperationalError, OSError, CommandError) as error:
            return describe(error)
        return None

    def stop(self) -> None:
        """Hand over leadership, so that clients wait for no election, and shut down fast."""
        with suppress(psycopg.Error, OSError, CommandError):
            session = self.server.connect(self.database)
            session.rows("SET statement_timeout = '5s'")
            query = "SELECT store.transfer_leadership() FROM store.status WHERE state = 'leader'"
            if session.has_extension() and (leader := session.value(query)):
                progress(f'transferred leadership to "{leader}"')
        os.kill(self.pid, signal.SIGINT)

    def run(self, set_up: Callable[[], None]) -> Exit:
        """Call set_up(), then wait until the server exits or a signal stops it."""
        try:
            for number in STOP_SIGNALS:
                signal.signal(number, signal.default_int_handler)
            signal.signal(signal.SIGHUP, lambda number, _: os.kill(self.pid, number))
            wait_for(self.not_started, math.inf)
            try:
                set_up()
            except CommandError as error:
                # For example, a detached member: it must keep running to be repaired.
                warn(f"{error}. {error.hint or ''}")
            while self.status is None:
                self.reap(0)
        except KeyboardInterrupt:
            progress("stopping the server")
        finally:
            for number in STOP_SIGNALS:
                signal.signal(number, signal.SIG_IGN)
            if self.status is None:
                self.stop()
            while self.status is None:
                self.reap(0)
        return Exit.OK if self.status == 0 else Exit.FAILED
