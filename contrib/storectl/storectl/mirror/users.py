"""Copies the users and roles of a source whose whole key space is migrated.

The Auth API does not return password hashes, so they are read from a snapshot of the source.
"""

import base64
import hashlib
import secrets
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from pathlib import Path

from storectl.backup import backup_files, formats, records
from storectl.backup.etcd_format.reading import EtcdSnapshot
from storectl.errors import SUPERUSER_HINT, CommandError, Exit
from storectl.etcd.accounts import ROOT, Accounts, User
from storectl.etcd.calls import EtcdCalls, decode
from storectl.etcd.client import Etcd, shown
from storectl.etcd.messages import classes_of
from storectl.mirror.options import EtcdOptions
from storectl.output import confirm, warn, with_progress

STORED = "SELECT convert_to(section, 'UTF8') AS s, name, value FROM store.cluster_data"
SKIP = "To migrate only keys and leases, use --without-users."

Request = tuple[str, dict[str, object]]


def count(source: Etcd) -> int:
    return sum(len(source.call(f"Auth/{kind}List").names) for kind in ("User", "Role"))


def warn_of_left_out(source: Etcd) -> None:
    with suppress(CommandError):
        if count(source):
            warn('the users and roles of the source are copied only with --prefix ""')


def download(source: Etcd) -> Accounts:
    with backup_files.part(Path(tempfile.gettempdir())) as (path, stream):
        for chunk in with_progress("downloaded", source.snapshot()):
            stream.write(chunk)
        stream.flush()
        file = formats.verify(path)
        if isinstance(file, EtcdSnapshot):
            return file.accounts
        with records.Reader.open(file) as reader:
            for _ in chain(reader.keys(), reader.leases()):
                pass
            return Accounts.of_records(reader.cluster_data())


def are_copied(source: Etcd, options: EtcdOptions) -> bool:
    """Users belong to no prefix, and kine has none."""
    return not (options.prefix or options.without_users) and source.header(b"").cluster_id != 0


def fingerprint(accounts: Accounts) -> bytes:
    return hashlib.sha256(repr(sorted(accounts.records())).encode()).hexdigest().encode()


def of_source(source: Etcd) -> Accounts:
    try:
        return download(source) if count(source) else Accounts()
    except CommandError as error:
        if error.code == Exit.UNAVAILABLE:
            raise
        hint = f"Use --from-user with a user that has the role root. {SKIP}"
        raise CommandError(f"could not read the users of the source: {error}", hint) from None


def read(source: Etcd, target: EtcdCalls) -> Accounts:
    """Fail now if the users could not be copied later."""
    accounts = of_source(source)
    if excesses := list(accounts.excesses()):
        raise CommandError("\n".join(["beyond the store's limits:", *excesses]), SKIP)
    if (accounts.users or accounts.roles) and not target.session.is_superuser():
        raise CommandError("copying users requires a superuser", f"{SUPERUSER_HINT} {SKIP}")
    if accounts.users:
        list(changes(stored(target), accounts))
    if names := accounts.with_foreign_passwords():
        warn(f"could not copy the passwords of: {', '.join(map(shown, names))}; set them again")
    return accounts


def stored(target: EtcdCalls) -> Accounts:
    target.session.rows("SELECT store.barrier()")
    rows = target.session.rows(f"{STORED} WHERE section ^@ 'auth.'")
    return Accounts.of_records(
        (bytes(row["s"]), bytes(row["name"]), bytes(row["value"])) for row in rows
    )


def deletions(
    target: EtcdCalls, theirs: Accounts, options: EtcdOptions, *, is_repeated: bool
) -> list[Request]:
    """Decide about the users and roles that only the store has.

    Before the first cutover, they were made for the store.  Later, the source may have lost them.
    """
    if not target.session.is_superuser():
        if is_repeated:
            warn(
                "users that the source has deleted stay in the store, unless a superuser cuts over"
            )
        return []
    ours = stored(target)
    surplus = [("User", name) for name in sorted(ours.users.keys() - theirs.users.keys())]
    surplus += [("Role", name) for name in sorted(ours.roles.keys() - theirs.roles.keys())]
    # While authentication is enabled, root cannot be deleted.
    doomed = [each for each in surplus if is_repeated and not (ours.is_enabled and each[1] == ROOT)]

    def listing(entries: list[tuple[str, bytes]]) -> str:
        return ", ".join(f"{kind.lower()} {shown(name)}" for kind, name in entries)

    if kept := [each for each in surplus if each not in doomed]:
        warn(f"the store keeps these, which the source lacks: {listing(kept)}")
    if doomed:
        warn(f"the source lacks: {listing(doomed)}")
        confirm(options, "This deletes those users and roles from the store.")
    return [(f"{kind}Delete", {"name": name}) for kind, name in doomed]


def is_same(ours: User | None, theirs: User) -> bool:
    return ours == theirs or bool(ours and not theirs.is_portable and ours.roles == theirs.roles)


def add_user(name: bytes, user: User) -> Iterator[Request]:
    if not user.verifier:
        yield "UserAdd", {"name": name, "options": {"no_password": True}}
    elif user.is_portable:
        yield "UserAdd", {"name": name, "hashed_password": base64.b64encode(user.verifier)}
    else:
        yield "UserAdd", {"name": name, "password": secrets.token_hex().encode()}
    for role in user.roles:
        yield "UserGrantRole", {"user": name, "role": role}


def changes(ours: Accounts, theirs: Accounts) -> Iterator[Request]:
    """Users and roles that only the store has are left alone."""
    for name, permissions in theirs.roles.items():
        if name not in ours.roles:
            yield "RoleAdd", {"name": name}
        for old in set(ours.roles.get(name, ())) - set(permissions):
            yield "RoleRevokePermission", {"name": name, "key": old.key, "range_end": old.range_end}
        for new in set(permissions) - set(ours.roles.get(name, ())):
            yield "RoleGrantPermission", {"name": name, "permission": new._asdict()}
    for name, user in theirs.users.items():
        if name == ROOT and ours.is_enabled and ROOT in ours.users:
            # This user cannot be deleted now.
            if not is_same(ours.users[name], user):
                raise CommandError('the store has another user "root"', SKIP)
        elif not is_same(ours.users.get(name), user):
            if name in ours.users:
                yield "UserDelete", {"name": name}
            yield from add_user(name, user)
    if theirs.is_enabled and not ours.is_enabled:
        yield "AuthEnable", {}


def submit(target: EtcdCalls, requests: list[Request]) -> None:
    """Make the changes one at a time, because each depends on those before it."""
    for name, fields in requests:
        method = f"Auth/{name}"
        (answer,) = target.submit(method, [classes_of(method)[0](**fields).SerializeToString()])
        decode(method, answer)


def write(target: EtcdCalls, accounts: Accounts) -> None:
    if not (accounts.users or accounts.roles):
        return
    submit(target, list(changes(stored(target), accounts)))
    if left := next(changes(stored(target), accounts), None):
        message = f"the users and roles changed during the cutover; {left[0]} is still due"
        raise CommandError(message, "Repeat the command.")
