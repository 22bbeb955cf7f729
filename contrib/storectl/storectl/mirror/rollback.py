"""Handles clients that went back to the source after a cutover.

Both sides may then have writes that the other lacks, and only the operator knows which to keep.
So a repeated cutover fails if the source has changed, and reopening the mirror is a command of
its own, which no service manager or runbook repeats by accident.
"""

import hashlib
from collections.abc import Mapping

from storectl.errors import CommandError
from storectl.etcd.accounts import Accounts
from storectl.etcd.client import shown
from storectl.mirror import users
from storectl.mirror.follower import Follower
from storectl.mirror.target import Stored, Target
from storectl.options import Confirming
from storectl.output import confirm

NOTE, USERS_NOTE = b"cutover", b"users"


def fingerprint(keys: Mapping[bytes, Stored]) -> bytes:
    """Keys with a lease are left out, because they expire even in an abandoned source."""
    total = hashlib.sha256()
    for key, stored in sorted(keys.items()):
        if not stored.lease:
            total.update(b"%d %s%s" % (len(key), key, stored.digest))
    return total.hexdigest().encode()


def note_source(target: Target, listed: Mapping[bytes, Stored], accounts: Accounts) -> None:
    target.add_note(NOTE, fingerprint(listed))
    if not target.prefix:
        target.add_note(USERS_NOTE, users.fingerprint(accounts))


def was_cut_over(target: Target) -> bool:
    return bool(target.read_note(NOTE))


def require_unchanged_source(follower: Follower) -> None:
    target = follower.target
    listed = {}
    for kv in follower.source.scan(follower.prefix):
        digest = hashlib.sha256(kv.value).digest()
        listed[follower.rename(kv.key)] = Stored(digest, kv.mod_revision, kv.lease)
    is_written = any(key.mod_revision > target.state.revision for key in listed.values())
    before = f"{shown(target.prefix)} was cut over before"
    hint = (
        "If the clients went back to the source, run storectl mirror --reopen with the same"
        " --prefix or --origin, and repeat the cutover. That discards the store's own changes."
    )
    if is_written or fingerprint(listed) != target.read_note(NOTE):
        raise CommandError(f"{before}, and the source has changed since", hint)
    if users.are_copied(follower.source, follower.options):
        if users.fingerprint(users.of_source(follower.source)) != target.read_note(USERS_NOTE):
            raise CommandError(f"{before}, but not with the users that the source has now", hint)


def reopen(target: Target, options: Confirming) -> None:
    """Make the server refuse the prefix's clients again, and the next run relist."""
    if target.state.phase != "finished":
        return
    name = shown(target.prefix)
    confirm(options, f"This stops all writes to {name}, and discards those since the cutover.")
    target.open_gap("reopened")
    target.state.phase, target.state.revision = "following", 0
    target.commit()
