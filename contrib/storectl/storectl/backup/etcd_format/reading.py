"""Reads a snapshot of etcd, or a member's "db" file, as if it were one of the store's.

A first pass checks the whole file, and notes where the last version of each key is.  Later passes
read only those, so memory grows with the number of keys but not with their values.
"""

import fcntl
import hashlib
import os
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from google.protobuf.message import DecodeError

from storectl.backup import records
from storectl.backup.etcd_format import schema
from storectl.backup.etcd_format.bolt_reader import Database, Malformed, require
from storectl.backup.etcd_format.schema import REVISION
from storectl.backup.records import Key, Lease
from storectl.backup.snapshot_file import CHECKSUM_BYTES, SnapshotFile, read_chunks
from storectl.errors import CommandError
from storectl.etcd.accounts import Accounts, make_role, make_user
from storectl.etcd.client import shown
from storectl.etcd.messages import pb
from storectl.keys import MAX_KEY_BYTES
from storectl.output import progress, warn, with_progress

MAX_VALUE_BYTES = 10 * 1024 * 1024  # the highest store.etcd_max_request_bytes
MAX_LEASES = 786_432
MAX_REVISION = 2**62 - 1
MAX_TTL = 9_000_000_000
SHOWN_KEY_BYTES = 200
PROGRESS_VERSIONS = 100_000


@dataclass(frozen=True)
class EtcdSnapshot(SnapshotFile):
    places: dict[bytes, tuple[int, int]] = field(default_factory=dict)  # offset and length by key
    leases: list[Lease] = field(default_factory=list)
    accounts: Accounts = field(default_factory=Accounts)

    @property
    def is_of_etcd(self) -> bool:
        return True

    def records(self, prefix: bytes = b"") -> Iterator[Key | Lease]:
        """Yield the keys with a prefix, and then all leases."""
        with self.path.open("rb") as stream:
            for key in sorted(key for key in self.places if key.startswith(prefix)):
                offset, length = self.places[key]
                kv = pb.KeyValue()
                try:
                    kv.ParseFromString(os.pread(stream.fileno(), length, offset))
                except DecodeError:
                    kv.Clear()
                if kv.key != key or not 0 < kv.mod_revision <= self.revision:
                    raise CommandError(f"{self.path} has changed while it was read")
                yield Key(key, kv.value, kv.create_revision, kv.mod_revision, kv.version, kv.lease)
        yield from self.leases

    def chunks(self) -> Iterator[bytes]:
        saved_at = self.saved_at.timestamp()
        return records.write(None, self.revision, self.records(), self.accounts.records(), saved_at)

    def excesses(self, prefix: bytes | None) -> Iterator[str]:
        for key, (_, length) in self.places.items():
            if key.startswith(prefix or b"") and len(key) > MAX_KEY_BYTES:
                name = f"{shown(key[:SHOWN_KEY_BYTES])}..."
                yield f"key {name} has {len(key)} bytes: the limit is {MAX_KEY_BYTES}"
            elif key.startswith(prefix or b"") and length > MAX_VALUE_BYTES:
                yield f"the value of {shown(key)} has {length} bytes: the limit is 10 MB"
        if prefix is None:
            if len(self.leases) > MAX_LEASES:
                yield f"{len(self.leases)} leases: the limit is {MAX_LEASES}"
            yield from self.accounts.excesses()
            for user in self.accounts.with_foreign_passwords():
                yield f"user {shown(user)}: a password must have a bcrypt hash of cost 4 to 14"

    def summary(self) -> dict[str, Any]:
        return super().summary() | {"format": "etcd"}


def read_keys(database: Database) -> tuple[dict[bytes, tuple[int, int]], int]:
    """Return the places of the current keys, and the revision of the last change."""
    places: dict[bytes, tuple[int, int]] = {}
    revision = 1
    for count, entry in enumerate(database.entries(schema.KEYS), 1):
        revision = read_revision(entry.key[: REVISION.size])
        require(entry.key[REVISION.size :] in (b"", schema.TOMBSTONE), "a revision is malformed")
        kv = pb.KeyValue.FromString(entry.value)
        if len(entry.key) > REVISION.size:
            places.pop(kv.key, None)
        elif entry.value:  # "etcdutl snapshot restore --bump-revision" writes an empty one
            is_valid = 0 < kv.create_revision <= kv.mod_revision == revision and kv.version > 0
            require(kv.key and is_valid, f"the key of revision {revision} is invalid")
            places[kv.key] = entry.offset, len(entry.value)
        if count % PROGRESS_VERSIONS == 0:
            progress(f"read {count} versions of keys")
    return places, revision


def read_revision(data: bytes) -> int:
    require(len(data) == REVISION.size, "a revision is malformed")
    revision, separator, _ = REVISION.unpack(data)
    require(
        separator == schema.SEPARATOR and 0 <= revision <= MAX_REVISION, "a revision is invalid"
    )
    return int(revision)


def read_leases(database: Database) -> Iterator[Lease]:
    for entry in database.entries(schema.LEASES):
        lease = pb.EtcdLease.FromString(entry.value)
        is_valid = lease.id and entry.key == schema.NUMBER.pack(lease.id) and lease.ttl <= MAX_TTL
        require(is_valid, "a lease is invalid")
        yield Lease(lease.id, max(lease.ttl, records.MIN_TTL))


def read_accounts(database: Database) -> Accounts:
    accounts = Accounts()
    for entry in database.entries(schema.USERS):
        user = pb.EtcdUser.FromString(entry.value)
        require(user.name == entry.key, "a user is invalid")
        verifier = b"" if user.options.no_password else user.password
        accounts.users[user.name] = make_user(verifier, user.roles)
    for entry in database.entries(schema.ROLES):
        role = pb.EtcdRole.FromString(entry.value)
        require(role.name == entry.key, "a role is invalid")
        accounts.roles[role.name] = make_role(role.permissions)
    state = {entry.key: entry.value for entry in database.entries(schema.AUTH)}
    accounts.is_enabled = state.get(schema.AUTH_ENABLED) == b"\1"
    return accounts


def check_hash(path: Path, descriptor: int, size: int) -> bytes:
    """Return the hash of the database."""
    length = size - size % schema.BLOCK_BYTES
    require(size - length in (0, CHECKSUM_BYTES), "it ends within a page")
    digest = hashlib.sha256()
    for chunk in with_progress("checked", read_chunks(path, length)):
        digest.update(chunk)
    recorded = os.pread(descriptor, CHECKSUM_BYTES, length)
    require(recorded in (b"", digest.digest()), "the checksum does not match")
    return digest.digest()


def scan(path: Path, descriptor: int) -> EtcdSnapshot:
    status = os.fstat(descriptor)
    checksum = check_hash(path, descriptor, status.st_size)
    database = Database(descriptor, status.st_size)
    require({schema.KEYS, schema.META} <= database.buckets.keys(), "it lacks the buckets of etcd")
    places, revision = read_keys(database)
    for entry in database.entries(schema.META):
        if entry.key in schema.COMPACTIONS:
            revision = max(revision, read_revision(entry.value))
    leases, accounts = list(read_leases(database)), read_accounts(database)
    counts = {"resources": 0, "keys": len(places), "leases": len(leases)}
    counts["auth_records"] = len(accounts.users) + len(accounts.roles)
    saved_at = datetime.fromtimestamp(max(status.st_mtime, 0), UTC)
    described = (path, status.st_size, revision, saved_at, None, counts, checksum)
    return EtcdSnapshot(*described, places=places, leases=leases, accounts=accounts)


def verify(path: Path) -> EtcdSnapshot:
    with path.open("rb") as stream:
        try:
            fcntl.flock(stream, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            hint = 'Stop that member, or use "etcdctl snapshot save".'
            raise CommandError(f"{path} is in use by a running etcd", hint) from None
        try:
            file = scan(path, stream.fileno())
        except (Malformed, DecodeError) as error:
            problem = error if isinstance(error, Malformed) else "a record is malformed"
            message = f"{path} is truncated or corrupt: {problem}"
            raise CommandError(message, "Use another snapshot.") from None
    if file.size % schema.BLOCK_BYTES == 0:
        warn(
            f"{path} has no checksum, so a damaged value would go unnoticed; unless its member was"
            " stopped cleanly, it can also lack the last writes"
        )
    return file
