"""Three members with TLS, as storectl sets them up, on disks that can lose power."""

import contextlib
import os
import random
import signal
import socket
import struct
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import psycopg2

PATIENCE_SECONDS = 300
SECTOR = 4096
RECORD = struct.Struct("=QQ")

# Few buffers, so that pages are read from disk.  The rounds turn the check on when they want it.
SETTINGS = (
    "shared_buffers=2MB",
    "min_wal_size=48MB",
    "max_wal_size=96MB",
    "autovacuum_naptime=10s",
    "store.log_segment_size=2MB",
    "store.history_retention=90s",
    "store.auto_repair_limit=-1",
    "store.check_interval=0",
    "store.request_timeout=3s",
)


class TortureError(Exception):
    pass


def until(what: str, condition: Callable[[], Any]) -> Any:
    deadline, last = time.monotonic() + PATIENCE_SECONDS, None
    while time.monotonic() < deadline:
        try:
            if last := condition():
                return last
        except psycopg2.Error as error:
            last = error
        time.sleep(0.25)
    raise TortureError(f"timed out waiting until {what}: {last}")


def run(*command: object, **options: Any) -> subprocess.CompletedProcess[str]:
    words = [str(word) for word in command]
    return subprocess.run(words, capture_output=True, text=True, check=False, **options)


def require(result: subprocess.CompletedProcess[str]) -> None:
    if result.returncode != 0:
        raise TortureError(f"{result.args}: {result.stdout}{result.stderr}")


def free_ports(count: int) -> list[int]:
    """Return ports below those that the kernel gives to outgoing connections."""
    ports: list[int] = []
    while len(ports) < count:
        port = random.SystemRandom().randrange(20000, 32000)
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            ports += [] if port in ports else [port]
    return ports


class Member:
    def __init__(self, top: Path, name: str, ports: list[int], preload: Path) -> None:
        self.top, self.name, self.preload = top, name, preload
        self.port, self.etcd_port = ports
        self.data = top / name
        self.undo = top / f"{name}.undo"
        self.log = top / f"{name}.log"

    def connect(self) -> Any:
        connection = psycopg2.connect(
            host=str(self.top),
            port=self.port,
            dbname="postgres",
            connect_timeout=10,
            options="-c statement_timeout=120s",
        )
        connection.autocommit = True
        return connection

    def rows(self, query: str, *arguments: object) -> list[Any]:
        with contextlib.closing(self.connect()) as connection, connection.cursor() as cursor:
            cursor.execute(query, arguments or None)
            return cursor.fetchall() if cursor.description else []

    def value(self, query: str, *arguments: object) -> Any:
        return self.rows(query, *arguments)[0][0]

    def set_check(self, interval: str) -> None:
        until(f"{self.name} accepts connections", lambda: self.value("SELECT true"))
        self.rows(f"ALTER SYSTEM SET store.check_interval = '{interval}'")
        self.rows("SELECT pg_reload_conf()")

    def start(self) -> None:
        self.undo.mkdir(exist_ok=True)
        disk = {"LD_PRELOAD": str(self.preload), "UNDO_DIRECTORY": str(self.undo)}
        wait = f"--timeout={PATIENCE_SECONDS}"
        require(
            run("pg_ctl", "start", wait, "-D", self.data, "-l", self.log, env=os.environ | disk)
        )

    def stop(self) -> None:
        require(run("pg_ctl", "stop", f"--timeout={PATIENCE_SECONDS}", "-D", self.data))

    def signal_all(self, number: int) -> list[int]:
        """Signal the processes that work in the data directory, and return them."""
        found = []
        for link in Path("/proc").glob("[0-9]*/cwd"):
            with contextlib.suppress(OSError):
                if link.readlink() == self.data:
                    os.kill(int(link.parent.name), number)
                    found.append(int(link.parent.name))
        return found

    def kill(self) -> None:
        self.signal_all(signal.SIGSTOP)
        until(f"{self.name} is dead", lambda: not self.signal_all(signal.SIGKILL))
        for stale in (self.data / "postmaster.pid", self.top / f".s.PGSQL.{self.port}.lock"):
            stale.unlink(missing_ok=True)

    def lose_unflushed(self, chance: random.Random) -> int:
        """Take back all, or about half, of the unflushed sectors, and return how many."""
        files = {path.stat().st_ino: path for path in self.data.rglob("*") if path.is_file()}
        share, lost = chance.choice((1.0, 0.5)), 0
        for undo in sorted(self.undo.iterdir()):
            sectors = oldest_sectors(undo.read_bytes())
            if sectors and int(undo.name) in files:
                with files[int(undo.name)].open("r+b") as file:
                    for offset, old in sectors.items():
                        if chance.random() < share:
                            os.pwrite(file.fileno(), old, offset)
                            lost += 1
            undo.unlink()
        return lost


def oldest_sectors(records: bytes) -> dict[int, bytes]:
    """Read an undo file of volatile_disk.c.  A record that was cut short was never acted on."""
    sectors: dict[int, bytes] = {}
    at = 0
    while at + RECORD.size <= len(records):
        offset, length = RECORD.unpack_from(records, at)
        old = records[at + RECORD.size : at + RECORD.size + length]
        at += RECORD.size + length
        for start in range(0, length if len(old) == length else 0, SECTOR):
            sectors.setdefault(offset + start, old[start : start + SECTOR])
    return sectors


def cut_power(members: list[Member], chance: random.Random) -> int:
    for member in members:
        member.signal_all(signal.SIGSTOP)
    for member in members:
        member.kill()
    return sum(member.lose_unflushed(chance) for member in members)


def describe_members(top: Path, preload: Path) -> list[Member]:
    ports = free_ports(6)
    return [Member(top, name, ports[2 * i : 2 * i + 2], preload) for i, name in enumerate("abc")]


def deploy(members: list[Member]) -> None:
    top = members[0].top
    addresses = [f"{each.name}=127.0.0.1:{each.port}:{each.etcd_port}" for each in members]
    require(run("storectl", "certs", "-d", top / "certs", *addresses))
    for member in members:
        options = [f"-c{setting}" for setting in (*SETTINGS, f"unix_socket_directories={top}")]
        require(run("storectl", "init", top / "certs" / member.name, "-D", member.data, *options))
    for member in members:
        member.stop()
        member.start()
