"""Asks every server that is declared as a member anywhere what it is.

Members are declared by the certificate directory, and by each server's store.initial_cluster
and membership.  Every address is probed in a thread of its own as soon as it is known, so that
silent machines cost one timeout together.  The survey keeps that timeout itself, because
libpq's covers neither name resolution nor queries.
"""

import os
import queue
import threading
import time
from argparse import Namespace
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

import psycopg2
from psycopg2.extensions import parse_dsn

from storectl.bundle import Bundle, host_and_port
from storectl.cluster import member_list
from storectl.database import ADDRESS_OPTIONS, Row, Session, describe
from storectl.pki.expiry import find_expired

ACTIVE_STATES = ("leader", "follower", "candidate", "learner")
# While "storectl member" admits a node, its list has only this entry, which is no member's name.
SEED = "_seed"
HOST_OPTIONS = {"host": "PGHOST", "hostaddr": "PGHOSTADDR", "port": "PGPORT"}

FACTS = """
    SELECT extversion AS version, pg_database_size(current_database()) AS size_bytes,
        split_part(current_setting('server_version'), ' ', 1) AS postgresql,
        current_setting('store.initial_cluster', true) AS declared,
        pg_is_in_recovery() AS is_standby, current_setting('store.node_name', true) AS node_name,
        (extract(epoch FROM pg_postmaster_start_time()), current_setting('port'))::text AS instance
    FROM pg_extension WHERE extname = 'store'
"""
# While a CA is being renewed, a file can have an old and a new certificate for it.
CERTIFICATES = """
    SELECT to_json(min(first)) AS certificate_expiry, min(last) < now() AS has_expired,
        min(last) < now() + interval '30 days' AS expires_soon
    FROM (SELECT min(not_after), max(not_after) FROM store.certificates GROUP BY file, subject)
        AS c (first, last)
"""
STALLED_MIRRORS = """
    SELECT ARRAY(SELECT prefix FROM store.mirrors WHERE coalesce(state = 'stalled', true)
        ORDER BY prefix) AS stalled_mirrors
"""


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


def parse_declared(text: str) -> dict[str, Address]:
    return {name: Address(*address) for name, address in member_list.parse(text).items()}


@dataclass(eq=False)
class Node:
    """A server that has answered."""

    session: Session
    facts: Row
    members: dict[str, Row]
    declared: dict[str, Address]

    @property
    def name(self) -> str:
        return str(self.facts["name"] or "-")

    @property
    def is_active(self) -> bool:
        """Tell whether it takes part in a cluster."""
        return self.facts["state"] in ACTIVE_STATES and "was removed" not in self.problem

    @property
    def problem(self) -> str:
        return self.facts["problem"] or ""


@dataclass(eq=False)
class Probe:
    parameters: dict[str, str]
    deadline: float
    node: Node | None = None
    error: Exception | None = None
    expired: list[str] = field(default_factory=list)  # the certificates that explain the error

    @property
    def reason(self) -> str:
        if self.node:
            return f'"{self.node.name}" responds at this address'
        assert self.error
        return "; ".join(self.expired) or describe(self.error)


def split_hosts(given: dict[str, str]) -> Iterator[dict[str, str]]:
    """Separate the hosts of a connection string, which libpq would try one after another."""
    lists = {k: given.get(k, os.getenv(env, "")).split(",") for k, env in HOST_OPTIONS.items()}
    count = max(len(lists["host"]), len(lists["hostaddr"]))
    if "service" in given or "PGSERVICE" in os.environ or count == 1:
        yield given
        return
    for i in range(count):
        yield given | {key: values[i % len(values)] for key, values in lists.items()}


class Survey:
    def __init__(self, options: Namespace, timeout: float) -> None:
        self.timeout = timeout
        self.bundle = Bundle.load(options.certs) if options.certs else None
        members = self.bundle.members if self.bundle else []
        self.listed = {member.name: Address(member.host, member.port) for member in members}
        self.probes: dict[Address, Probe] = {}
        self.entries: list[Probe] = []  # the servers that the connection string names
        self.nodes: list[Node] = []
        self.pending: set[Probe] = set()
        self.answers: queue.SimpleQueue[tuple[Probe, Node | Exception, list[str]]]
        self.answers = queue.SimpleQueue()

        given = parse_dsn(options.dsn)
        if self.bundle:
            given = {"dbname": self.bundle.database} | self.bundle.credentials() | given
        elif not ("service" in given or os.environ.keys() & {"PGDATABASE", "PGSERVICE"}):
            given.setdefault("dbname", "postgres")
        self.login = {key: value for key, value in given.items() if key not in HOST_OPTIONS}
        if self.bundle is None or given.keys() & {"host", "hostaddr"}:
            self.entries = [self.start(parameters) for parameters in split_hosts(given)]
        if len(self.entries) > 1:
            self.probes = {Address.of(probe.parameters): probe for probe in self.entries}
        for address in self.listed.values():
            self.visit(address)
        self.collect()

    def start(self, parameters: dict[str, str]) -> Probe:
        probe = Probe(parameters, time.monotonic() + self.timeout)
        self.pending.add(probe)
        threading.Thread(target=self.run, args=(probe,), daemon=True).start()
        return probe

    def run(self, probe: Probe) -> None:
        try:
            self.answers.put((probe, self.inspect(probe), []))
        except psycopg2.Error as error:
            probe.deadline = time.monotonic() + self.timeout
            expired = find_expired(error, probe.parameters, self.timeout / 2)
            self.answers.put((probe, error, expired))
        except Exception as error:  # raised again by collect()
            self.answers.put((probe, error, []))

    def inspect(self, probe: Probe) -> Node:
        def extend() -> None:
            probe.deadline = time.monotonic() + self.timeout

        session = Session(probe.parameters)
        extend()
        session.rows("SET statement_timeout = '30s'")
        facts = session.status() | session.rows(FACTS)[0]
        if facts["is_standby"]:
            facts |= {"state": "standby", "name": facts["node_name"]}
        extend()
        if facts["version"] != "0.1":
            facts |= session.rows(CERTIFICATES)[0]
        # Health has read the view without waiting for a lock, and with this role's privileges.
        if "(see store.mirrors)" in facts["message"]:
            facts |= session.rows(STALLED_MIRRORS)[0]
        members = {member["name"]: member for member in session.members()}
        for member in members.values():
            # A member announces its address.  It has no say in how we authenticate it.
            options = parse_dsn(member["conninfo"])
            member["options"] = {key: options[key] for key in ADDRESS_OPTIONS if key in options}
            member["address"] = Address.of(options)
        facts["peer_login"] = session.peer_login()
        return Node(session, facts, members, parse_declared(facts["declared"] or ""))

    def visit(self, address: Address, options: dict[str, str] | None = None) -> None:
        if address not in self.probes:
            place = options or {"host": address.host, "port": str(address.port)}
            self.probes[address] = self.start(self.login | {"port": "5432"} | place)

    def enter(self, probe: Probe, node: Node) -> None:
        """Take the login for the other members from a server that the user has named."""
        info = node.session.connection.info
        peer = node.facts["peer_login"] or {}
        login = {key: value for key, value in peer.items() if key not in ADDRESS_OPTIONS}
        self.login = (login or self.login) | {"dbname": info.dbname}
        own = node.members.get(node.name)
        address = own["address"] if own else node.declared.get(node.name)
        self.probes.setdefault(address or Address(info.host, info.port), probe)

    def record(self, probe: Probe, node: Node) -> None:
        # One server can have several addresses.
        identity = (node.name, node.facts["instance"])
        known = [n for n in self.nodes if (n.name, n.facts["instance"]) == identity]
        probe.node = known[0] if known else node
        if probe in self.entries:
            self.enter(probe, node)
        if known:
            return
        self.nodes.append(node)
        for member in node.members.values():
            self.visit(member["address"], member["options"])
        for address in node.declared.values():
            self.visit(address)

    def collect(self) -> None:
        while self.pending:
            wait = min(probe.deadline for probe in self.pending) - time.monotonic()
            try:
                probe, result, expired = self.answers.get(timeout=max(0, wait))
            except queue.Empty:
                for probe in [p for p in self.pending if p.deadline <= time.monotonic()]:
                    probe.error = psycopg2.OperationalError(f"no response in {self.timeout:g} s")
                    self.pending.remove(probe)
                continue
            if probe not in self.pending:
                continue
            self.pending.remove(probe)
            if isinstance(result, Node):
                self.record(probe, result)
            elif isinstance(result, psycopg2.Error):
                probe.error, probe.expired = result, expired
            else:
                raise result

    def node_at(self, address: Address) -> Node | None:
        return self.probes[address].node

    def address_of(self, node: Node) -> Address:
        """Return an address at which the server answered, preferably the one it announces."""
        found = [address for address, probe in self.probes.items() if probe.node is node]
        own = node.members.get(node.name)
        info = node.session.connection.info
        if own and own["address"] in found:
            return Address(*own["address"])
        return found[0] if found else Address(info.host, info.port)
