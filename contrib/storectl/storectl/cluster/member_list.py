"""The member list of a server: its setting store.initial_cluster."""

import re

from psycopg2.extensions import parse_dsn

from storectl.bundle import HOST_NAME, host_and_port, is_ip_address
from storectl.database import Session
from storectl.output import wait_for

Address = tuple[str, int]

# The server has validated the setting; see src/common/initial_cluster.c.
ENTRY = re.compile(r"([^=,\s]+)=(?:\[([^\]]+)\]|([^:,\s]+))(?::([0-9]+))?")


def address_of(conninfo: str) -> Address:
    options = parse_dsn(conninfo)
    return options.get("host") or options.get("hostaddr", ""), int(options.get("port", 5432))


def parse(text: str) -> dict[str, Address]:
    return {
        name: (bracketed or host, int(port or 5432))
        for name, bracketed, host, port in ENTRY.findall(text)
    }


def unparse(entries: dict[str, Address]) -> str:
    return ",".join(f"{name}={host_and_port(*address)}" for name, address in entries.items())


def declared(session: Session) -> str:
    return str(session.value("SHOW store.initial_cluster"))


def actual(session: Session) -> dict[str, Address]:
    """Return the membership, without addresses that a list cannot hold, such as sockets."""
    members = {member["name"]: address_of(member["conninfo"]) for member in session.members()}
    return {
        name: (host, port)
        for name, (host, port) in members.items()
        if is_ip_address(host) or HOST_NAME.fullmatch(host)
    }


def declare(session: Session, text: str) -> None:
    """Set the list with ALTER SYSTEM, which takes precedence over that of "storectl init"."""
    if declared(session) != text:
        session.rows("ALTER SYSTEM SET store.initial_cluster = %s", text)
        session.rows("SELECT pg_reload_conf()")
        wait_for(lambda: None if declared(session) == text else "reloading settings", 60)
