"""A machine: an address, a data directory, and the server that runs in it."""

import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import processes
from checks import Violation
from installation import Installation
from network import ETCD_PORT, SQL_PORT, Network
from waiting import wait_until


@dataclass(frozen=True)
class Image:
    """A copy of a data directory, with the place that its configuration refers to."""

    path: Path
    directory: Path
    host: str


def copy_device(source: Path, target: Path) -> None:
    """Copy a data directory as a block device snapshot would; see preload.c."""
    subprocess.run(["cp", "-a", source, target], check=True)
    for name in ("postmaster.pid", "server.log", "device"):
        (target / name).unlink(missing_ok=True)
    os.link(source / "device", target / "device")


class Machine:
    def __init__(self, number: int, top: Path, network: Network, programs: Installation) -> None:
        self.number = number
        self.network = network
        self.host = network.host(number)
        self.directory = top / str(self)
        self.data = self.directory / "data"
        self.log = self.directory / "server.log"
        self.environment = programs.environment() | network.environment(number)
        self.directory.mkdir()

    def __str__(self) -> str:
        return f"m{self.number}"

    def address(self, name: str) -> str:
        """Return the argument of storectl for a member on this machine."""
        return f"{name}={self.host}:{SQL_PORT}:{ETCD_PORT}"

    def postmaster(self) -> int | None:
        try:
            pid = int((self.data / "postmaster.pid").read_text().partition("\n")[0])
        except (OSError, ValueError):
            return None
        return pid if pid > 0 and processes.is_running_child(pid) else None

    def run(self, *command: str | Path) -> None:
        done = subprocess.run(command, env=self.environment, capture_output=True, text=True)
        if done.returncode != 0:
            raise Violation("progress", f"{command[0]} failed on {self}: {done.stderr}")

    def boot(self) -> None:
        self.network.period += 1
        self.run("pg_ctl", "-D", self.data, "-l", self.data / "server.log", "start")

    def crash(self) -> None:
        """An immediate shutdown writes nothing more than a power loss would."""
        if pid := self.postmaster():
            processes.send(pid, signal.SIGQUIT)
            wait_until(f"{self} stops", lambda: not processes.is_running_child(pid))
        self.network.period += 1

    def save_log(self) -> None:
        """Move the log of a stopped server out of its data directory."""
        current = self.data / "server.log"
        if current.exists():
            with self.log.open("ab") as stream:
                stream.write(current.read_bytes())
            current.unlink()

    def wipe(self) -> None:
        self.crash()
        self.save_log()
        if self.data.exists():
            shutil.rmtree(self.data)

    @contextmanager
    def frozen(self) -> Iterator[None]:
        pids = []
        if postmaster := self.postmaster():
            processes.send(postmaster, signal.SIGSTOP)
            pids = [postmaster, *processes.children(postmaster)]
        try:
            for pid in pids:
                processes.send(pid, signal.SIGSTOP)
            yield
        finally:
            for pid in pids:
                processes.send(pid, signal.SIGCONT)

    def snapshot_disk(self, path: Path) -> Image:
        with self.frozen():
            copy_device(self.data, path)
        return Image(path, self.directory, self.host)

    def base_backup(self, path: Path) -> Image:
        server = ("-h", self.directory, "-p", str(SQL_PORT))
        self.run("pg_basebackup", *server, "-D", path, "-c", "fast", "--no-sync", "--no-manifest")
        (path / "server.log").unlink(missing_ok=True)
        return Image(path, self.directory, self.host)

    def install(self, image: Image) -> None:
        """Replace the data directory.  The member's own idea of its address stays as it was."""
        self.wipe()
        image.path.rename(self.data)
        # Real machines have the same paths, and listen on whatever address they have.
        for settings in (self.data / "store.conf", self.data / "postgresql.conf"):
            lines = settings.read_text().replace(str(image.directory), str(self.directory))
            settings.write_text(
                "".join(
                    line.replace(image.host, self.host) if "listen" in line.split(" ")[0] else line
                    for line in lines.splitlines(keepends=True)
                )
            )
