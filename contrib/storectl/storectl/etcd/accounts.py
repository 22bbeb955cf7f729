"""The users and roles of etcd's Auth API, and their records in the store."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from storectl.etcd.client import shown
from storectl.etcd.messages import Message, pb
from storectl.keys import NO_END, Record

ROOT = b"root"
USERS, ROLES, STATE = b"auth.user", b"auth.role", b"auth.state"
# The hashes that src/api/etcd/password.c can check.
BCRYPT = re.compile(rb"\$2[aby]\$(0[4-9]|1[0-4])\$[./A-Za-z0-9]{53}")

# The limits of src/state/access/auth_store.c.
MAX_RECORDS, MAX_NAME_BYTES, MAX_USER_ROLES, MAX_ROLE_BYTES = 10_000, 255, 128, 256 * 1024


class Permission(NamedTuple):
    key: bytes
    range_end: bytes
    type: int


class User(NamedTuple):
    verifier: bytes  # empty if the user can log in only with a certificate
    roles: tuple[bytes, ...]

    @property
    def is_portable(self) -> bool:
        """Tell whether both etcd and the store can check the user's password."""
        return not self.verifier or bool(BCRYPT.fullmatch(self.verifier))


def make_user(verifier: bytes, roles: Iterable[bytes]) -> User:
    return User(verifier, tuple(sorted(set(roles))))


def make_role(permissions: Iterable[Message]) -> tuple[Permission, ...]:
    """Old releases of etcd took empty ranges and keys, and any release takes a range twice."""
    types: dict[tuple[bytes, bytes], set[int]] = {}
    for each in permissions:
        key, end = each.key or b"\0", each.range_end
        if 0 <= each.type <= 2 and (end == NO_END or key < end if end else each.key):
            types.setdefault((key, end), set()).add(each.type)
    read_write = 2
    return tuple(
        Permission(*span, found.pop() if len(found) == 1 else read_write)
        for span, found in sorted(types.items())
    )


def encode_role(permissions: Iterable[Permission]) -> bytes:
    role = pb.StoredRole(permissions=[each._asdict() for each in permissions])
    return bytes(role.SerializeToString())


def is_valid_name(name: bytes) -> bool:
    is_text = name.decode(errors="ignore").encode() == name and b"\0" not in name
    return is_text and 0 < len(name) <= MAX_NAME_BYTES


@dataclass
class Accounts:
    users: dict[bytes, User] = field(default_factory=dict)
    roles: dict[bytes, tuple[Permission, ...]] = field(default_factory=dict)
    is_enabled: bool = False

    @classmethod
    def of_records(cls, records: Iterable[Record]) -> "Accounts":
        accounts = cls()
        for section, name, value in records:
            if section == USERS:
                user = pb.StoredUser.FromString(value)
                accounts.users[name] = make_user(user.verifier, user.roles)
            elif section == ROLES:
                accounts.roles[name] = make_role(pb.StoredRole.FromString(value).permissions)
            elif section == STATE:
                accounts.is_enabled = pb.StoredAuthState.FromString(value).enabled
        return accounts

    def records(self) -> Iterator[Record]:
        for name, permissions in self.roles.items():
            yield ROLES, name, encode_role(permissions)
        for name, user in self.users.items():
            yield USERS, name, pb.StoredUser(**user._asdict()).SerializeToString()
        if self.users or self.roles:
            yield STATE, b"", pb.StoredAuthState(enabled=self.is_enabled).SerializeToString()

    def with_foreign_passwords(self) -> list[bytes]:
        return sorted(name for name, user in self.users.items() if not user.is_portable)

    def excesses(self) -> Iterator[str]:
        """Describe what is beyond the store's limits."""
        for kind, names in (("user", list(self.users)), ("role", list(self.roles))):
            if len(names) > MAX_RECORDS:
                yield f"{len(names)} {kind}s: the limit is {MAX_RECORDS}"
            for name in names:
                if not is_valid_name(name):
                    yield f"{kind} {shown(name)}: a name is at most {MAX_NAME_BYTES} bytes of UTF-8"
        for name, user in self.users.items():
            if len(user.roles) > MAX_USER_ROLES:
                yield f"user {shown(name)}: the limit is {MAX_USER_ROLES} roles"
        for name, permissions in self.roles.items():
            if len(encode_role(permissions)) > MAX_ROLE_BYTES:
                yield f"role {shown(name)}: the limit is {MAX_ROLE_BYTES >> 10} kB of permissions"
