"""A bundle is the directory that "storectl certs" writes for one member or client.

cluster.json             the cluster's ID and members, and whose bundle this is
ca.crt                   the cluster's CA
client.crt, client.key   the certificate of a PostgreSQL role; the peer role for a member
server.crt, server.key   members only
"""

import ipaddress
import json
import re
from dataclasses import asdict, dataclass
from pathlib import Path
from uuid import UUID

from storectl.cluster_id import succeeds
from storectl.errors import CommandError, Exit
from storectl.files import write_file

PEER_ROLE = "store_peer"
ADMIN_ROLE = "store_admin"
# pg_hba.conf admits the members of these roles, by certificate and by password.
CERTIFICATE_GROUP = "store_certificate_users"
PASSWORD_GROUP = "store_password_users"

DESCRIPTION = "cluster.json"
MEMBER_FILES = ("ca.crt", "client.key", "client.crt", "server.key", "server.crt", DESCRIPTION)
OUTDATED_DIRECTORY = "If the CA was rotated, copy the current certificate directory here."
MEMBER_SYNTAX = "[NAME=]HOST[:PORT[:ETCD_PORT]]"
NAME = re.compile(r"\w[\w.-]{0,62}", re.ASCII)
HOST_NAME = re.compile(r"\w[\w-]{0,62}(\.\w[\w-]{0,62})*", re.ASCII)
MEMBER = re.compile(r"(?:([^=]+)=)?(?:\[(.+)\]|([^:]+))(?::([0-9]{1,5}))?(?::([0-9]{1,5}))?")


def is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return "%" not in host


def check_host(host: str) -> None:
    if not (is_ip_address(host) or HOST_NAME.fullmatch(host)):
        raise CommandError(f'invalid host name or address "{host}"', code=Exit.USAGE)


def check_name(name: str) -> None:
    if not NAME.fullmatch(name):
        hint = 'A name has at most 63 letters, digits, "_", "-" and ".".'
        raise CommandError(f'invalid name "{name}"', hint, Exit.USAGE)


def host_and_port(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


@dataclass(frozen=True)
class Member:
    name: str
    host: str
    port: int
    etcd_port: int

    def __post_init__(self) -> None:
        check_host(self.host)
        check_name(self.name)
        if not all(0 < port < 2**16 for port in (self.port, self.etcd_port)):
            raise CommandError(f'invalid port for member "{self.name}"', code=Exit.USAGE)

    @classmethod
    def parse(cls, text: str) -> "Member":
        match = MEMBER.fullmatch(text)
        if not match:
            hint = f"Use {MEMBER_SYNTAX}, with an IPv6 address in brackets."
            raise CommandError(f'invalid member "{text}"', hint, Exit.USAGE)
        name, bracketed, host, port, etcd_port = match.groups()
        host = bracketed or host
        return cls(name or host, host, int(port or 5432), int(etcd_port or 2379))

    @property
    def entry(self) -> str:
        """The member as store.initial_cluster lists it."""
        return f"{self.name}={host_and_port(self.host, self.port)}"

    @property
    def etcd_url(self) -> str:
        return f"https://{host_and_port(self.host, self.etcd_port)}"


@dataclass(frozen=True)
class Bundle:
    directory: Path
    name: str
    role: str
    database: str
    members: list[Member]
    cluster_id: str | None = None  # unknown until the cluster exists

    def __post_init__(self) -> None:
        # These become parts of paths and of pg_hba.conf.
        for name in (self.name, self.role, self.database):
            check_name(name)

    @classmethod
    def load(cls, directory: Path) -> "Bundle":
        path = directory / DESCRIPTION
        try:
            data = json.loads(path.read_bytes())
            members = [Member(**member) for member in data["members"]]
            cluster_id = str(UUID(str(data["cluster_id"]))) if data.get("cluster_id") else None
            names = (data["name"], data["role"], data["database"])
            return cls(directory.absolute(), *names, members, cluster_id)
        except (FileNotFoundError, NotADirectoryError):
            hint = 'Name the directory of one member or client that "storectl certs" wrote.'
            raise CommandError(f"{path} does not exist", hint) from None
        except (ValueError, KeyError, TypeError) as error:
            raise CommandError(f"{path} is malformed: {error}") from None

    def encode(self) -> bytes:
        data = asdict(self)
        del data["directory"]
        return f"{json.dumps(data, indent=4)}\n".encode()

    def save(self) -> None:
        write_file(self.directory / DESCRIPTION, self.encode(), 0o644)

    @property
    def member(self) -> Member:
        for member in self.members:
            if member.name == self.name:
                return member
        raise CommandError(f"{self.directory} does not belong to a member", code=Exit.USAGE)

    @property
    def authority(self) -> Path | None:
        """The directory of the CA, if the bundle is inside it."""
        return self.directory.parent if (self.directory.parent / "ca.key").exists() else None

    def with_siblings(self) -> list["Bundle"]:
        """Return the other bundles in the directory of the CA, and then this one."""
        paths = sorted(self.authority.glob(f"*/{DESCRIPTION}")) if self.authority else []
        return [*(Bundle.load(p.parent) for p in paths if p.parent != self.directory), self]

    def accepts(self, cluster_id: str) -> bool:
        """Tell whether a cluster is the recorded one or a successor, or none is recorded."""
        return self.cluster_id in (None, cluster_id) or succeeds(cluster_id, str(self.cluster_id))

    def credentials(self) -> dict[str, str]:
        """Return the libpq options that authenticate both sides of a connection."""
        return {
            "user": self.role,
            "sslmode": "verify-full",
            "sslrootcert": str(self.directory / "ca.crt"),
            "sslcert": str(self.directory / "client.crt"),
            "sslkey": str(self.directory / "client.key"),
        }

    def address(self, member: Member) -> dict[str, str]:
        return {"host": member.host, "port": str(member.port), "dbname": self.database}
