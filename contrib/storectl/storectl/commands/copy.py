"""Copy the keys of a prefix from one etcd to another; either may be a store.

  storectl copy --prefix /registry/ https://FROM:2379 https://TO:2379

Stop the clients of the source first.  The target must have no keys with the
prefix.  The command copies the values, reads both sides again, and fails if they
differ.  Leases keep their IDs, and restart with their full TTL.  Revisions are
not kept; "storectl mirror" and "storectl snapshot" can keep them valid.
"""

import hashlib
import os
from argparse import ArgumentParser, Namespace
from collections import defaultdict
from collections.abc import Iterable

from storectl import arguments
from storectl.errors import CommandError, Exit
from storectl.etcd.client import Etcd, check_transport, shown
from storectl.output import report

Pair = tuple[bytes, bytes]  # a key and its value

STILL_WRITING = "Stop the clients of both sides, delete the target's keys, and repeat the command."
BATCH_KEYS = 100  # of 128 that a transaction may have
BATCH_BYTES = 700_000  # of 1.5 MiB that a request may have


def configure(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("source", metavar="FROM", help="URL of the source")
    add("target", metavar="TO", help="URL of the target")
    add("--prefix", default="/registry/", help="key prefix (default: %(default)s)")
    for side, name in ("from", "source"), ("to", "target"):
        add(f"--{side}-ca", metavar="FILE", help=f"CA of the {name}")
        add(f"--{side}-cert", metavar="FILE", help=f"client certificate for the {name}")
        add(f"--{side}-key", metavar="FILE", help="key of that certificate")
    arguments.define(parser, run, connects=False)


def digest(rows: Iterable[Pair]) -> tuple[int, str]:
    total, count = hashlib.sha256(), 0
    for key, value in rows:
        total.update(b"%d %d %s%s" % (len(key), len(value), key, value))
        count += 1
    return count, total.hexdigest()


def write(target: Etcd, rows: Iterable[Pair], lease: int | None = None) -> None:
    batch: list[Pair] = []
    size = 0
    for row in rows:
        length = len(row[0]) * 2 + len(row[1])
        if batch and (len(batch) == BATCH_KEYS or size + length > BATCH_BYTES):
            target.put(batch, lease)
            batch, size = [], 0
        batch.append(row)
        size += length
    if batch:
        target.put(batch, lease)


def granted_ttl(etcd: Etcd, lease: int) -> int:
    """Return 0 if the lease does not exist."""
    return int(etcd.call("Lease/LeaseTimeToLive", id=lease).granted_ttl)


def copy_leased(source: Etcd, target: Etcd, prefix: bytes) -> dict[int, int]:
    """Copy the keys that have a lease, and return the target's ID for each lease."""
    is_kine = source.header(prefix).cluster_id == 0  # it has the TTL in place of an ID
    rows: dict[int, list[Pair]] = defaultdict(list)
    ids: dict[int, int] = {}
    for kv in source.scan(prefix):
        if kv.lease:
            rows[kv.lease].append((kv.key, kv.value))
    for lease in rows:
        ttl = lease if is_kine else granted_ttl(source, lease)
        if ttl <= 0:
            continue  # it has just ended
        existing = 0 if is_kine else granted_ttl(target, lease)
        if existing <= 0:
            ids[lease] = target.call("Lease/LeaseGrant", ttl=ttl, id=0 if is_kine else lease).id
        elif existing == ttl:
            ids[lease] = lease  # from the copy of another prefix
        else:
            raise CommandError(f"{target.url} has a different lease with the ID {lease:x}")
        write(target, rows[lease], ids[lease])
    return ids


def compare_leased(source: Etcd, target: Etcd, prefix: bytes, ids: dict[int, int]) -> int:
    """Return their number.  Leases end first on the source, so the target may have more keys."""
    copied = {kv.key: (kv.value, kv.lease) for kv in target.scan(prefix) if kv.lease}
    leased = (kv for kv in source.scan(prefix) if kv.lease)
    same = [copied.get(kv.key) == (kv.value, ids.get(kv.lease)) for kv in leased]
    if not all(same):
        raise CommandError(f"{same.count(False)} keys with a lease differ", STILL_WRITING)
    return len(same)


def run(options: Namespace) -> Exit:
    source_files = options.from_ca, options.from_cert, options.from_key
    target_files = options.to_ca, options.to_cert, options.to_key
    check_transport([options.source], *source_files, has_password=False)
    check_transport([options.target], *target_files, has_password=False)
    source, target = Etcd(options.source, *source_files), Etcd(options.target, *target_files)
    prefix = os.fsencode(options.prefix)

    if next(target.keys(prefix), None):
        raise CommandError(f"{options.target} has keys below {shown(prefix)} already")
    source.warn_of_other_prefixes(prefix)
    write(target, source.keys(prefix))

    original, copy = digest(source.keys(prefix)), digest(target.keys(prefix))
    if original != copy:
        message = f"the {original[0]} keys of the source differ from the {copy[0]} of the target"
        raise CommandError(message, STILL_WRITING)
    # These come last, because their time runs from the grant.
    ids = copy_leased(source, target, prefix)
    count = original[0] + compare_leased(source, target, prefix, ids)
    report(options, {"keys": count}, f"{count} keys, the same on both sides")
    return Exit.OK
