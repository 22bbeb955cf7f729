"""Saves a backup through one member, and compares a file that was accepted with the ledgers."""

import io
import json
import struct
from collections import defaultdict
from pathlib import Path

from clients import PREFIX, Load
from members import Member, run

# The columns of each table; src/state/snapshot/backup_file.h has the format.
RESOURCES, KEYS, EVENTS, KEY_EVENTS = 1, 2, 5, 6
N_COLUMNS = {RESOURCES: 13, KEYS: 6, 3: 4, 4: 3, EVENTS: 13, KEY_EVENTS: 16, 7: 13, 8: 16, 9: 3}
HEADER = struct.Struct(">8sIqqqq")
LENGTH = struct.Struct(">i")


def read_file(path: Path) -> tuple[int, int, dict[int, list[list[bytes]]]]:
    """Return the floor, the revision, and the rows of each table."""
    stream = io.BytesIO(path.read_bytes())
    _, _, revision, _, floor, _ = HEADER.unpack(stream.read(HEADER.size))
    tables = defaultdict(list)

    def column() -> bytes:
        return stream.read(max(LENGTH.unpack(stream.read(LENGTH.size))[0], 0))

    while table := stream.read(1)[0]:
        tables[table].append([column() for _ in range(N_COLUMNS[table])])
    return floor, revision, tables


def check_file(path: Path, load: Load) -> str | None:
    floor, revision, tables = read_file(path)
    prefix = PREFIX.encode()

    def name_of(key: bytes) -> str:
        return key.removeprefix(prefix).decode("latin-1")

    keys = [(name_of(row[0]), row[1].decode("latin-1")) for row in tables[KEYS] if prefix in row[0]]
    objects = [
        (row[4].decode(), json.loads(row[5])["value"])
        for row in tables[RESOURCES]
        if row[2] == b"Item"
    ]
    key_events: list[tuple[int, str, str | None]] = [
        (int.from_bytes(row[0]), name_of(row[2]), None)
        for row in tables[KEY_EVENTS]
        if prefix in row[2]
    ]
    events = [
        (int.from_bytes(row[0]), row[6].decode(), json.loads(row[7])["value"])
        for row in tables[EVENTS]
        if row[4] == b"Item"
    ]
    return (
        load.keys.check_state(keys, load.keys.at(revision))
        or load.objects.check_state(objects, load.objects.at(revision))
        or load.keys.check_events(key_events, floor, revision)
        or load.objects.check_events(events, floor, revision)
    )


def save(member: Member) -> Path | None:
    path = member.top / "backup"
    path.unlink(missing_ok=True)
    address = f"host={member.top} port={member.port} dbname=postgres"
    result = run("storectl", "snapshot", "save", path, "--history", "--dsn", address)
    return path if result.returncode == 0 else None
