"""Converts a snapshot of the store into one that "etcdutl snapshot restore" accepts.

It has the layout of etcd 3.4, which later releases upgrade.  Like a snapshot that was restored with
--bump-revision and --mark-compacted, it has no history, and a revision that no client has seen.
"""

import hashlib
import secrets
import string
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from itertools import groupby
from pathlib import Path
from typing import BinaryIO

from storectl.backup import backup_files, records
from storectl.backup.etcd_format import bolt_writer, reading, schema
from storectl.backup.etcd_format.bolt_writer import Pair
from storectl.backup.etcd_format.schema import NUMBER, REVISION, SEPARATOR
from storectl.backup.records import Lease
from storectl.backup.snapshot_file import SnapshotFile, read_chunks
from storectl.etcd.accounts import ROOT, Accounts
from storectl.etcd.client import shown
from storectl.etcd.messages import pb
from storectl.keys import HEADROOM, MIRROR_RECORDS
from storectl.output import progress, warn

PROGRESS_KEYS = 50_000
DEFAULT_QUOTA_BYTES = 2 * 1024**3


def key_pairs(reader: records.Reader, places: list[tuple[int, int]]) -> Iterator[Pair]:
    """The places are pairs of a mod_revision and an offset, in order."""
    count = 0
    for revision, group in groupby(places, key=lambda place: place[0]):
        for number, (_, offset) in enumerate(group):
            kv = pb.KeyValue(**reader.key_at(offset)._asdict())
            yield REVISION.pack(revision, SEPARATOR, number), kv.SerializeToString()
            if (count := count + 1) % PROGRESS_KEYS == 0:
                progress(f"converted {count} of {len(places)} keys")


def lease_pairs(leases: list[Lease]) -> list[Pair]:
    messages = (pb.EtcdLease(id=each.id, ttl=max(each.ttl, records.MIN_TTL)) for each in leases)
    return sorted((NUMBER.pack(each.id), each.SerializeToString()) for each in messages)


def unknown_password() -> bytes:
    """Return a well-formed hash.  A user without one could never be given a password."""
    alphabet = string.ascii_letters + string.digits
    return ("$2a$10$" + "".join(secrets.choice(alphabet) for _ in range(53))).encode()


def user_pairs(accounts: Accounts) -> Iterator[Pair]:
    for name, user in sorted(accounts.users.items()):
        password = user.verifier if user.is_portable else unknown_password()
        options = {"no_password": not user.verifier}
        message = pb.EtcdUser(name=name, password=password, roles=user.roles, options=options)
        yield name, message.SerializeToString()


def role_pairs(accounts: Accounts) -> Iterator[Pair]:
    for name, permissions in sorted(accounts.roles.items()):
        message = pb.EtcdRole(name=name, permissions=[each._asdict() for each in permissions])
        yield name, message.SerializeToString()


def warn_of_losses(source: SnapshotFile, sections: Counter[bytes], accounts: Accounts) -> None:
    counts = {
        "SQL resources": source.counts["resources"],
        "PostgreSQL roles with their grants": sections[b"access.role"],
        "revoked certificates": sections[b"access.revoked"],
        "quotas": sections[b"auth.quota"],
    }
    lost = [f"{name} ({count})" for name, count in counts.items() if count]
    warn(f"etcd's format cannot hold: {', '.join(['the history', *lost])}")
    if names := accounts.with_foreign_passwords():
        warn(f"etcd cannot check the passwords of: {', '.join(map(shown, names))}; set them again")
    if not accounts.is_enabled:
        warn(
            "authentication is disabled in this file; start etcd with --client-cert-auth, or run"
            ' "etcdctl auth enable" there'
        )


def write_database(source: SnapshotFile, stream: BinaryIO) -> None:
    with records.Reader.open(source) as reader:
        places = sorted(
            (key.mod_revision, offset)
            for offset, key in reader.keys()
            if not key.key.startswith(MIRROR_RECORDS)
        )
        leases, others = list(reader.leases()), list(reader.cluster_data())
        accounts = Accounts.of_records(others)
        # Otherwise no client could log in to set the passwords.
        accounts.is_enabled &= ROOT not in accounts.with_foreign_passwords()
        warn_of_losses(source, Counter(section for section, _, _ in others), accounts)
        compaction = REVISION.pack(source.revision + HEADROOM, SEPARATOR, 0)
        state = [(schema.AUTH_ENABLED, bytes([accounts.is_enabled]))]
        bolt_writer.write(
            stream,
            {
                schema.KEYS: key_pairs(reader, places),
                schema.META: [(name, compaction) for name in schema.COMPACTIONS],
                schema.LEASES: lease_pairs(leases),
                schema.USERS: user_pairs(accounts),
                schema.ROLES: role_pairs(accounts),
                schema.AUTH: [*state, (schema.AUTH_REVISION, NUMBER.pack(1))],
                **{name: [] for name in schema.OF_CLUSTER},
            },
        )


def convert(source: SnapshotFile, path: Path) -> SnapshotFile:
    """Write a new file, and read it back before it gets its name."""
    with backup_files.part(path.parent) as (part, stream):
        write_database(source, stream)
        stream.flush()
        digest = hashlib.sha256()
        for chunk in read_chunks(part):
            digest.update(chunk)
        stream.write(digest.digest())
        stream.flush()
        file = reading.verify(part)
        backup_files.publish_new(part, path)
    if file.size > DEFAULT_QUOTA_BYTES * 0.8:
        warn("the file is near or beyond etcd's default quota; set --quota-backend-bytes")
    return replace(file, path=path)
