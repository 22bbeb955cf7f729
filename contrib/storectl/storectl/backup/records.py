"""Reads and writes the records of a snapshot file; see src/state/snapshot/backup_file.h."""

import hashlib
import struct
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import BinaryIO, NamedTuple

from storectl.backup.snapshot_file import (
    HEADER,
    LENGTH,
    MAGIC,
    MEGABYTE,
    PREFIX_FORMAT,
    STATE_FORMAT,
    CorruptSnapshotError,
    SnapshotFile,
)
from storectl.keys import Record

RESOURCES, KEYS, LEASES, CLUSTER_DATA = 1, 2, 3, 4
COLUMNS = {RESOURCES: 13, KEYS: 6, LEASES: 4, CLUSTER_DATA: 3}
NUMBER = struct.Struct(">q")
# The last columns of a key, each after its length.
KEY_NUMBERS = struct.Struct(">" + "iq" * 4)
BLOCK_BYTES = 512
HISTORY_HEADER_BYTES = 16
MIN_TTL = 2


class Key(NamedTuple):
    key: bytes
    value: bytes
    create_revision: int = 0
    mod_revision: int = 0
    version: int = 0
    lease: int = 0


class Lease(NamedTuple):
    id: int
    ttl: int


def encode_column(value: bytes | int) -> bytes:
    data = NUMBER.pack(value) if isinstance(value, int) else value
    return LENGTH.pack(len(data)) + data


def encode(table: int, columns: Iterable[bytes | int]) -> bytes:
    return b"".join([bytes([table]), *map(encode_column, columns)])


def origin(cluster_id: str | None) -> list[Record]:
    """Return the last record, which names the cluster."""
    return [(b"snapshot", b"cluster_id", cluster_id.encode())] if cluster_id else []


def write(
    prefix: bytes | None,
    revision: int,
    records: Iterable[Key | Lease],
    cluster_data: Iterable[Record] = (),
    saved_at: float | None = None,
) -> Iterator[bytes]:
    """Yield a file of one prefix, or of all keys.  The keys must precede the leases."""
    counts = dict.fromkeys(COLUMNS, 0)
    microseconds = int((time.time() if saved_at is None else saved_at) * 1e6)

    def body() -> Iterator[bytes]:
        yield HEADER.pack(MAGIC, PREFIX_FORMAT if prefix else STATE_FORMAT, revision, microseconds)
        yield encode_column(prefix) if prefix else b""
        for record in records:
            table = KEYS if isinstance(record, Key) else LEASES
            counts[table] += 1
            yield encode(table, record if table == KEYS else (*record, 0, b""))
        for columns in cluster_data:
            counts[CLUSTER_DATA] += 1
            yield encode(CLUSTER_DATA, columns)

    digest, size, chunk = hashlib.sha256(), 0, bytearray()
    for part in body():
        chunk += part
        size += len(part)
        if len(chunk) >= MEGABYTE:
            digest.update(chunk)
            yield bytes(chunk)
            chunk.clear()
    end = b"".join(map(NUMBER.pack, counts.values()))
    chunk += bytes(BLOCK_BYTES - (size + len(end)) % BLOCK_BYTES) + end
    digest.update(chunk)
    yield bytes(chunk) + digest.digest()


class Reader:
    """Reads the tables of a file in their order: keys(), leases(), and then cluster_data()."""

    def __init__(self, file: SnapshotFile, stream: BinaryIO) -> None:
        self.file = file
        self.stream = stream

    @classmethod
    @contextmanager
    def open(cls, file: SnapshotFile) -> Iterator["Reader"]:
        with file.path.open("rb") as stream:
            try:
                yield cls(file, stream)
            except struct.error:
                raise CorruptSnapshotError(file.path) from None

    def require(self, condition: bool) -> None:
        if not condition:
            raise CorruptSnapshotError(self.file.path)

    def column(self) -> bytes:
        (length,) = LENGTH.unpack(self.stream.read(LENGTH.size))
        self.require(-1 <= length <= self.file.size)
        data = self.stream.read(max(length, 0))
        self.require(len(data) >= length)
        return data

    def rows(self, table: int, count: int) -> Iterator[list[bytes]]:
        for _ in range(count):
            self.require(self.stream.read(1) == bytes([table]))
            yield [self.column() for _ in range(COLUMNS[table])]

    def next_key(self) -> Key:
        self.require(self.stream.read(1) == bytes([KEYS]))
        key, value = self.column(), self.column()
        numbers = KEY_NUMBERS.unpack(self.stream.read(KEY_NUMBERS.size))
        self.require(numbers[::2] == (NUMBER.size,) * 4)
        return Key(key, value, *numbers[1::2])

    def key_at(self, offset: int) -> Key:
        self.stream.seek(offset)
        return self.next_key()

    def keys(self) -> Iterator[tuple[int, Key]]:
        """Yield each with its offset."""
        self.stream.seek(HEADER.size + HISTORY_HEADER_BYTES * self.file.has_history)
        if self.file.prefix:
            self.column()
        for _ in self.rows(RESOURCES, self.file.counts["resources"]):
            pass
        for _ in range(self.file.counts["keys"]):
            yield self.stream.tell(), self.next_key()

    def leases(self) -> Iterator[Lease]:
        for columns in self.rows(LEASES, self.file.counts["leases"]):
            yield Lease(*(NUMBER.unpack(column)[0] for column in columns[:2]))

    def cluster_data(self) -> Iterator[Record]:
        assert not self.file.has_history
        for section, name, value in self.rows(CLUSTER_DATA, self.file.counts["auth_records"]):
            yield section, name, value


def read(file: SnapshotFile, prefix: bytes) -> Iterator[Key | Lease]:
    """Yield the keys with a prefix, and then all leases."""
    with Reader.open(file) as reader:
        yield from (key for _, key in reader.keys() if key.key.startswith(prefix))
        yield from reader.leases()
