"""Handles clients that went back to the source after a cutover.

Both sides may then have writes that the other lacks, and only the operator knows which to keep.
So a repeated cutover fails if the source has changed, and reopening the mirror is a command of
its own, which no service manager or runbook repeats by accident.
"""

import hashlib
from argparse import Namespace
from collections.abc import Mapping

from storectl.errors import CommandError
from storectl.etcd.client import shown
from storectl.mirror.follower import Follower
from storectl.mirror.target import Stored, Target
from storectl.output import confirm

NOTE = b"cutover"


def fingerprint(keys: Mapping[bytes, Stored]) -> bytes:
    """Keys with a lease are left out, because they expire even in an abandoned source."""
    total = hashlib.sha256()
    for key, stored in sorted(keys.items()):
        if not stored.lease:
            total.update(b"%d %s%s" % (len(key), key, stored.digest))
    return total.hexdigest().encode()


def note_source(target: Target, listed: Mapping[bytes, Stored]) -> None:
    target.add_note(NOTE, fingerprint(listed))


def require_unchanged_source(follower: Follower) -> None:
    target = follower.target
    listed = {}
    for kv in follower.source.scan(follower.prefix):
        digest = hashlib.sha256(kv.value).digest()
        listed[follower.rename(kv.key)] = Stored(digest, kv.mod_revision, kv.lease)
    # Release 0.2 left no note.
    expected = target.read_note(NOTE) or fingerprint(target.contents())
    is_written = any(key.mod_revision > target.state.revision for key in listed.values())
    if is_written or fingerprint(listed) != expected:
        message = f"{shown(target.prefix)} was cut over before, and the source has changed since"
        hint = (
            "If the clients went back to the source, run storectl mirror --reopen with the same"
            " --prefix or --origin, and repeat the cutover. That discards the store's own changes."
        )
        raise CommandError(message, hint)


def reopen(target: Target, options: Namespace) -> None:
    """Make the server refuse the prefix's clients again, and the next run relist."""
    if target.state.phase != "finished":
        return
    name = shown(target.prefix)
    confirm(options, f"This stops all writes to {name}, and discards those since the cutover.")
    target.open_gap("reopened")
    target.state.phase, target.state.revision = "following", 0
    target.commit()
