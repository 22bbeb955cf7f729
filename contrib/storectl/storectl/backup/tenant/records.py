"""Reads and writes the keys and leases of a snapshot file; see src/storage/backup_file.h."""

import hashlib
import struct
import time
from collections.abc import Iterable, Iterator
from typing import BinaryIO, NamedTuple

from storectl.backup.snapshot_file import (
    HEADER,
    LENGTH,
    MAGIC,
    PREFIX_FORMAT,
    CorruptSnapshotError,
    SnapshotFile,
)

RESOURCES, KEYS, LEASES, CLUSTER_DATA = 1, 2, 3, 4
COLUMNS = {RESOURCES: 13, KEYS: 6, LEASES: 4}
NUMBER = struct.Struct(">q")
BLOCK_BYTES = 512
HISTORY_HEADER_BYTES = 16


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
    return bytes([table]) + b"".join(map(encode_column, columns))


def write(
    prefix: bytes, revision: int, cluster_id: str | None, records: Iterable[Key | Lease]
) -> Iterator[bytes]:
    """Yield a file.  The keys must precede the leases."""
    counts = dict.fromkeys((RESOURCES, KEYS, LEASES, CLUSTER_DATA), 0)

    def body() -> Iterator[bytes]:
        yield HEADER.pack(MAGIC, PREFIX_FORMAT, revision, time.time_ns() // 1000)
        yield encode_column(prefix)
        for record in records:
            table = KEYS if isinstance(record, Key) else LEASES
            counts[table] += 1
            yield encode(table, record if table == KEYS else (*record, 0, b""))
        if cluster_id:
            counts[CLUSTER_DATA] += 1
            yield encode(CLUSTER_DATA, (b"snapshot", b"cluster_id", cluster_id.encode()))

    digest, size = hashlib.sha256(), 0
    for chunk in body():
        digest.update(chunk)
        size += len(chunk)
        yield chunk
    end = b"".join(map(NUMBER.pack, counts.values()))
    end = bytes(BLOCK_BYTES - (size + len(end)) % BLOCK_BYTES) + end
    digest.update(end)
    yield end + digest.digest()


def read_column(file: SnapshotFile, stream: BinaryIO) -> bytes:
    (length,) = LENGTH.unpack(stream.read(LENGTH.size))
    if not -1 <= length <= file.size - stream.tell():
        raise CorruptSnapshotError(file.path)
    return stream.read(max(length, 0))


def read_table(
    file: SnapshotFile, stream: BinaryIO, table: int, count: int
) -> Iterator[list[bytes]]:
    for _ in range(count):
        if stream.read(1) != bytes([table]):
            raise CorruptSnapshotError(file.path)
        yield [read_column(file, stream) for _ in range(COLUMNS[table])]


def numbers(columns: Iterable[bytes]) -> list[int]:
    return [NUMBER.unpack(column)[0] for column in columns]


def read(file: SnapshotFile, prefix: bytes) -> Iterator[Key | Lease]:
    """Yield the keys with a prefix, and then all leases."""
    with file.path.open("rb") as stream:
        try:
            stream.seek(HEADER.size + HISTORY_HEADER_BYTES * file.has_history)
            if file.prefix:
                read_column(file, stream)
            for _ in read_table(file, stream, RESOURCES, file.counts["resources"]):
                pass
            for key, value, *rest in read_table(file, stream, KEYS, file.counts["keys"]):
                if key.startswith(prefix):
                    yield Key(key, value, *numbers(rest))
            for columns in read_table(file, stream, LEASES, file.counts["leases"]):
                yield Lease(*numbers(columns[:2]))
        except struct.error:
            raise CorruptSnapshotError(file.path) from None
