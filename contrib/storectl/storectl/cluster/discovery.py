"""Finds the servers of a cluster and asks each what it is.

Members are declared by the certificate directory, and by each server's membership,
store.initial_cluster and unfinished operations.  Every address is probed in a thread of its own as
soon as it is known, so that silent machines cost one timeout together.  This module keeps that
timeout itself, because libpq's covers neither name resolution nor queries.
"""

import logging
import queue
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field

import psycopg

from storectl.cluster import member_list, operations
from storectl.cluster.member_list import SEED, Address, address_of
from storectl.cluster.member_state import MemberState, Phase, state_of
from storectl.cluster.operations import Operation, Records
from storectl.cluster.ping import Cause, find_cause
from storectl.database import ADDRESS_OPTIONS, NoStoreError, Row, Session, address_options, describe
from storectl.pki.expiry import find_expired

log = logging.getLogger(__name__)

FACTS = """
    SELECT (SELECT oid::int8 FROM pg_extension WHERE extname = 'store') AS extension,
        coalesce(current_setting('store.initial_cluster', true), '') AS declared,
        coalesce(current_setting('store.node_name', true), '') AS name,
        pg_is_in_recovery() AS is_standby,
        (extract(epoch FROM pg_postmaster_start_time()), current_setting('port'))::text AS instance
"""


@dataclass(eq=False)
class Node:
    """A server that has answered."""

    session: Session
    state: MemberState
    instance: str = ""  # tells one server with two addresses from two servers
    extension: int | None = None  # its OID, if it is installed
    members: dict[str, Row] = field(default_factory=dict)
    declared: dict[str, Address] = field(default_factory=dict)
    records: Records = field(default_factory=Records)
    details: Row = field(default_factory=dict)

    @classmethod
    def inspect(cls, session: Session) -> "Node":
        session.version()  # refuses an extension that is too old
        (facts,) = session.rows(FACTS)
        state = MemberState(facts["name"], Phase.STANDBY if facts["is_standby"] else Phase.UNJOINED)
        node = cls(session, state, facts["instance"], facts["extension"])
        node.declared, node.records = member_list.parse(facts["declared"]), operations.read(session)
        if node.extension:
            node.state = state_of(session)
            for member in session.members():
                node.members[member["name"]] = member | {"address": address_of(member["conninfo"])}
        return node

    @property
    def name(self) -> str:
        return self.state.name

    @property
    def operations(self) -> list[Operation]:
        return self.records.operations(self.state, self.extension)

    @property
    def known(self) -> list[tuple[str, Address]]:
        """All the members that it knows of.  Of two addresses, the later one is more current."""
        known = [member for operation in self.operations for member in operation.members.items()]
        known += [(name, member["address"]) for name, member in self.members.items()]
        return known + [(name, at) for name, at in self.declared.items() if name != SEED]


@dataclass(eq=False)
class Probe:
    """An attempt to reach one address.  A server without the extension is a node and an error."""

    parameters: dict[str, str]
    deadline: float = 0
    node: Node | None = None
    error: Exception | None = None
    cause: Cause = Cause.SILENT  # why there is no node, if there is none
    expired: list[str] = field(default_factory=list)  # the certificates that explain the error

    @property
    def reason(self) -> str:
        """Say why the expected member was not found."""
        if self.error:
            return "; ".join(self.expired) or describe(self.error)
        assert self.node
        return f'"{self.node.name}" responds at this address'


@dataclass
class Discovery:
    """Probes addresses until the answers name no new one."""

    shared: dict[str, str]  # the connection options for all addresses
    timeout: float
    as_peer: bool
    read_details: Callable[[Session], Row] | None
    probes: dict[Address, Probe] = field(default_factory=dict)
    entries: list[Probe] = field(default_factory=list)  # the servers that the user has named
    nodes: dict[tuple[str, str], Node] = field(default_factory=dict)
    pending: set[Probe] = field(default_factory=set)
    answers: queue.SimpleQueue[tuple[Probe, Node | Exception]] = field(
        default_factory=queue.SimpleQueue
    )

    def start(self, parameters: dict[str, str]) -> Probe:
        probe = Probe(parameters)
        self.extend(probe)
        self.pending.add(probe)
        threading.Thread(target=self.run, args=(probe,), daemon=True).start()
        return probe

    def extend(self, probe: Probe) -> None:
        probe.deadline = time.monotonic() + self.timeout

    def connect(self, probe: Probe) -> Session:
        try:
            return Session(probe.parameters, bare=True)
        except psycopg.OperationalError:
            self.extend(probe)
            probe.cause = find_cause(probe.parameters, min(2, self.timeout / 2))
            if not probe.cause.is_refusal:
                raise
        self.extend(probe)
        if probe.cause is Cause.TLS:
            probe.expired = find_expired(probe.parameters, self.timeout / 2)
        return Session(probe.parameters, bare=True)  # it may have just finished starting

    def run(self, probe: Probe) -> None:
        try:
            session = self.connect(probe)
            probe.cause = Cause.QUERY_FAILED
            self.extend(probe)
            session.rows("SET statement_timeout = '30s'")
            node = Node.inspect(session)
            self.extend(probe)
            if self.read_details and node.extension:
                node.details = self.read_details(session)
            session.rows("RESET statement_timeout")
            self.answers.put((probe, node))
        except Exception as error:  # collect() raises those that are not the server's
            self.answers.put((probe, error))

    def visit(self, address: Address, conninfo: str = "") -> None:
        if address not in self.probes:
            place = address_options(conninfo) or {"host": address.host, "port": str(address.port)}
            self.probes[address] = self.start(self.shared | {"port": "5432"} | place)

    def enter(self, probe: Probe, node: Node) -> None:
        """Take the login for the other members from a server that the user has named."""
        if self.as_peer and (peer := node.session.peer_login()):
            self.shared = {key: value for key, value in peer.items() if key not in ADDRESS_OPTIONS}
        self.shared["dbname"] = node.session.connection.info.dbname
        # Without a leader it could be a clone, or have moved, so then its address is probed too.
        if node.state.has_leader and node.name in node.members:
            self.probes.setdefault(node.members[node.name]["address"], probe)

    def record(self, probe: Probe, node: Node) -> None:
        probe.node = self.nodes.setdefault((node.name, node.instance), node)
        if not node.extension:
            probe.error = NoStoreError.of(node.session)
        elif probe in self.entries:
            self.enter(probe, node)
        for member in node.members.values():
            self.visit(member["address"], member["conninfo"])
        for _, address in (*node.known, *node.declared.items()):
            self.visit(address)

    def collect(self) -> None:
        while self.pending:
            probe = min(self.pending, key=lambda each: each.deadline)
            try:
                probe, result = self.answers.get(timeout=max(0, probe.deadline - time.monotonic()))
            except queue.Empty:
                if probe.deadline > time.monotonic():
                    continue
                result = psycopg.OperationalError(f"no response in {self.timeout:g} s")
            if probe not in self.pending:
                continue
            self.pending.remove(probe)
            if isinstance(result, Node):
                log.debug("%s answers: %s", Address.of(probe.parameters), result.state)
                self.record(probe, result)
            elif isinstance(result, psycopg.Error):
                log.debug("%s fails: %s", Address.of(probe.parameters), probe.cause.name)
                probe.error = result
            else:
                raise result
