"""The member list of a server: its setting store.initial_cluster."""

import re
from typing import NamedTuple

from psycopg.conninfo import conninfo_to_dict

from storectl.bundle import HOST_NAME, Bundle, host_and_port, is_ip_address
from storectl.database import Row, Session
from storectl.output import wait_for

# While "storectl member" admits a node, its list has only this entry, which is no member's name.
SEED = "_seed"
# The server has validated the setting; see src/base/initial_cluster.c.
ENTRY = re.compile(r"([^=,\s]+)=(?:\[([^\]]+)\]|([^:,\s]+))(?::([0-9]+))?")


class Address(NamedTuple):
    host: str
    port: int

    @classmethod
    def of(cls, options: dict[str, str]) -> "Address":
        port = options.get("port", "")
        host = options.get("host") or options.get("hostaddr", "")
        return cls(host, int(port) if port.isdecimal() else 5432)

    def __str__(self) -> str:
        return host_and_port(self.host, self.port)


def address_of(conninfo: str) -> Address:
    return Address.of(conninfo_to_dict(conninfo))


def is_connected(member: Row) -> bool:
    """Tell whether a server reaches the member in this row of its store.members."""
    return bool(member["connected"] and not member["last_error"])


def listed(bundle: Bundle | None) -> dict[str, Address]:
    return {m.name: Address(m.host, m.port) for m in bundle.members} if bundle else {}


def parse(text: str) -> dict[str, Address]:
    return {
        name: Address(bracketed or host, int(port or 5432))
        for name, bracketed, host, port in ENTRY.findall(text)
    }


def unparse(entries: dict[str, Address]) -> str:
    return ",".join(f"{name}={address}" for name, address in entries.items())


def declared(session: Session) -> str:
    return str(session.value("SHOW store.initial_cluster"))


def actual(session: Session) -> dict[str, Address]:
    """Return the membership, without addresses that a list cannot hold, such as sockets."""
    members = {member["name"]: address_of(member["conninfo"]) for member in session.members()}
    return {
        name: Address(host, port)
        for name, (host, port) in members.items()
        if is_ip_address(host) or HOST_NAME.fullmatch(host)
    }


def declare(session: Session, text: str) -> None:
    """Set the list with ALTER SYSTEM, which takes precedence over that of "storectl init"."""
    if declared(session) != text:
        session.rows("ALTER SYSTEM SET store.initial_cluster = %s", text)
        session.rows("SELECT pg_reload_conf()")
        wait_for(lambda: None if declared(session) == text else "reloading settings", 60)
