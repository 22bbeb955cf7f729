"""A private range of loopback addresses, and its partitions.  preload.c enforces them."""

import mmap
import os
import socket
import struct
from collections.abc import Iterable
from pathlib import Path

SQL_PORT = 29432
ETCD_PORT = 29379
RESERVATION_PORT = 29000
WORKSTATION = 100
VACANT = 200
SIDES = 256
STEPS = struct.Struct("I")


def reserve_range() -> tuple[str, socket.socket]:
    """Return a prefix 127.X.Y, and the socket that keeps other runs from using it."""
    # Starting at the process ID makes it unlikely that consecutive runs share a range.
    for number in range(os.getpid(), os.getpid() + 1000):
        prefix = f"127.{100 + number // 256 % 100}.{number % 256}"
        reservation = socket.socket()
        try:
            reservation.bind((f"{prefix}.{WORKSTATION}", RESERVATION_PORT))
        except OSError:
            reservation.close()
        else:
            return prefix, reservation
    raise OSError(f"port {RESERVATION_PORT} is in use on all loopback addresses")


class Network:
    def __init__(self, directory: Path, preload: Path) -> None:
        self.prefix, self.reservation = reserve_range()
        self.preload = preload
        self.path = directory / "network"
        self.path.write_bytes(bytes(SIDES + STEPS.size))
        with self.path.open("r+b") as stream:
            self.table = mmap.mmap(stream.fileno(), 0)
        self.period = 0  # changes whenever machines may gain or lose contact

    def host(self, number: int) -> str:
        return f"{self.prefix}.{number}"

    def environment(self, number: int) -> dict[str, str]:
        """Return the variables that put a process on a machine."""
        return {
            "LD_PRELOAD": str(self.preload),
            "OPERATOR_TABLE": str(self.path),
            "OPERATOR_HOST": self.host(number),
        }

    def side(self, number: int) -> int:
        return self.table[number]

    def cut_off(self, numbers: Iterable[int]) -> None:
        """Separate some machines from all others.  Without any, heal the partition."""
        apart = set(numbers)
        self.table[:SIDES] = bytes(number in apart for number in range(SIDES))
        self.period += 1

    def steps(self) -> int:
        """Return the number of points at which the last command could have been killed."""
        return int(STEPS.unpack_from(self.table, SIDES)[0])
