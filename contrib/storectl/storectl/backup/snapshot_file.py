"""Reads the header and the end of a snapshot file.

src/state/snapshot/backup_file.h has the format.
"""

import hashlib
import re
import struct
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from storectl.errors import CommandError

MAGIC = b"STORESNP"
HEADER = struct.Struct(">8sIqq")
LENGTH = struct.Struct(">i")
STATE_FORMAT, PREFIX_FORMAT = 1, 3
MAX_PREFIX_BYTES = 2048
CHECKSUM_BYTES = 32
MEGABYTE = 1024 * 1024
# Enough for the last record, the padding, the counts and the checksum.
TAIL_BYTES = 1024

STATE = ("resources", "keys", "leases")
HISTORY = ("events", "key_events", "retained_events", "retained_key_events")
COUNTS_BY_FORMAT = {
    1: (*STATE, "auth_records"),
    2: (*STATE, *HISTORY, "history_records", "auth_records"),
    PREFIX_FORMAT: (*STATE, "auth_records"),
}
CLUSTER_RECORD = re.compile(
    rb"\x04\0\0\0\x08snapshot\0\0\0\x0acluster_id\0\0\0\x24"
    rb"([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})\0+\Z"
)


class NotASnapshotError(CommandError):
    pass


class CorruptSnapshotError(CommandError):
    def __init__(self, path: Path) -> None:
        super().__init__(f"{path} is truncated or corrupt", "Use another snapshot.")


def read_chunks(path: Path, length: int = sys.maxsize) -> Iterator[bytes]:
    with path.open("rb") as stream:
        while chunk := stream.read(min(MEGABYTE, length - stream.tell())):
            yield chunk


@dataclass(frozen=True)
class SnapshotFile:
    path: Path
    size: int
    revision: int
    saved_at: datetime
    cluster_id: str | None  # release 0.2 did not record it
    counts: dict[str, int]
    checksum: bytes
    format: int = 1
    prefix: bytes | None = None  # of all its keys, unless it has a whole store

    @classmethod
    def parse(cls, path: Path, size: int, read: Callable[[int, int], bytes]) -> "SnapshotFile":
        """Describe a file without verifying it.  read() takes an offset and a length."""
        head = read(0, HEADER.size)
        if not head.startswith(MAGIC):
            raise NotASnapshotError(f"{path} is not a store snapshot")
        if len(head) < HEADER.size:
            raise CorruptSnapshotError(path)
        _, version, revision, microseconds = HEADER.unpack(head)
        if version not in COUNTS_BY_FORMAT:
            raise CommandError(f"{path} has unsupported format {version}", "Use a later release.")
        names = COUNTS_BY_FORMAT[version]
        trailer = struct.Struct(f">{len(names)}q{CHECKSUM_BYTES}s")
        tail = read(max(HEADER.size, size - TAIL_BYTES), TAIL_BYTES)
        try:
            *numbers, checksum = trailer.unpack(tail[-trailer.size :])
            saved_at = datetime.fromtimestamp(0, UTC) + timedelta(microseconds=microseconds)
        except (struct.error, OverflowError):
            raise CorruptSnapshotError(path) from None
        counts = dict(zip(names, numbers, strict=True))
        cluster_id = None
        if counts["auth_records"] > 0 and (found := CLUSTER_RECORD.search(tail[: -trailer.size])):
            cluster_id = found[1].decode()
            counts["auth_records"] -= 1
        prefix = None
        if version == PREFIX_FORMAT:
            (length,) = LENGTH.unpack(read(HEADER.size, LENGTH.size))
            if not 0 < length <= MAX_PREFIX_BYTES:
                raise CorruptSnapshotError(path)
            prefix = read(HEADER.size + LENGTH.size, length)
        return cls(path, size, revision, saved_at, cluster_id, counts, checksum, version, prefix)

    @classmethod
    def peek(cls, path: Path) -> "SnapshotFile":
        size = path.stat().st_size
        if not path.is_file():
            raise NotASnapshotError(f"{path} is not a regular file")
        with path.open("rb") as stream:

            def read(offset: int, length: int) -> bytes:
                stream.seek(offset)
                return stream.read(length)

            return cls.parse(path, size, read)

    @classmethod
    def verify(cls, path: Path) -> "SnapshotFile":
        file = cls.peek(path)
        if not file.is_intact():
            raise CorruptSnapshotError(path)
        return file

    def is_intact(self) -> bool:
        digest = hashlib.sha256()
        for chunk in read_chunks(self.path, self.size - CHECKSUM_BYTES):
            digest.update(chunk)
        return digest.digest() == self.checksum

    def chunks(self) -> Iterator[bytes]:
        """Yield what store.restore_snapshot() reads."""
        return read_chunks(self.path)

    def excesses(self, prefix: bytes | None) -> Iterator[str]:
        """Describe what is beyond the store's limits, within a prefix or at all."""
        return iter(())

    @property
    def is_of_etcd(self) -> bool:
        return False

    @property
    def has_history(self) -> bool:
        return HISTORY[0] in self.counts

    @property
    def is_empty(self) -> bool:
        return not any(self.counts[name] for name in (*STATE, "auth_records"))

    def summary(self) -> dict[str, Any]:
        return {
            "revision": self.revision,
            "saved_at": self.saved_at.isoformat(timespec="seconds"),
            **{name: self.counts[name] for name in COUNTS_BY_FORMAT[1]},
            "bytes": self.size,
            "events": sum(self.counts[name] for name in HISTORY) if self.has_history else None,
            "cluster_id": self.cluster_id,
        } | ({"prefix": self.prefix.decode(errors="backslashreplace")} if self.prefix else {})
