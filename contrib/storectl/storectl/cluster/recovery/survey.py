"""Finds the members, whichever cluster they belong to, and reads their state."""

import json
import re
import time
from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from uuid import UUID

import psycopg2
from psycopg2.extensions import parse_dsn

from storectl.bundle import Bundle
from storectl.cluster import member_list
from storectl.cluster.member_list import Address
from storectl.cluster.recovery import writes
from storectl.database import ADDRESS_OPTIONS, Row, Session, connect, describe, is_unavailable
from storectl.errors import CommandError, Exit
from storectl.output import wait_for

APPLICATION = "storectl recover"
ELECTION_SECONDS = 20
# libpq reports no SQLSTATE for a refused connection.
RECOVERING = re.compile("the database system is (starting up|in recovery mode|not yet accepting)")
REPLACED = re.compile("replaced by the recovered cluster ([0-9a-f-]{36})")
# The statement of a killed run continues on the server, and may yet found a cluster.
EARLIER_RUN = """
    SELECT 'process ' || pid || ' of another "storectl recover" is still running'
    FROM pg_stat_activity JOIN pg_roles AS r ON r.oid = usesysid
    WHERE rolsuper AND application_name = %s AND state = 'active' AND pid <> pg_backend_pid()
        AND query ~ '^SELECT store\\.'
"""
MISMATCH = "its tables do not match its applied log entries"
CHECK_ACTIVE = f"""
    SELECT '{MISMATCH}' FROM store.status,
        store_internal.raft_digest(applied_index, compacted_revision)
    WHERE NOT adds_up OR misfits > 0 OR events_digest IS NULL
"""
# A detached node verifies only itself.  "agrees" is null if it could not read its tables.
CHECK_DETACHED = f"""
    SELECT CASE WHEN agrees IS NULL THEN problem ELSE '{MISMATCH}' END FROM store.verify()
    WHERE agrees IS NULL OR problem ~ '(do not match (its applied|their object))'
"""
INTENT = """
    SELECT substr(entry, 19) FROM pg_db_role_setting, pg_database AS d, unnest(setconfig) AS entry
    WHERE (setrole, setdatabase, datname) = (0, d.oid, current_database())
        AND entry ^@ 'storectl.recovery='
"""


@dataclass(eq=False)
class Node:
    name: str
    address: Address
    session: Session
    instance: str
    lists: dict[str, Address]  # its membership and its declared members
    intent: Row | None  # the unfinished recovery that includes it
    status: Row = field(default_factory=lambda: {"state": "unjoined", "problem": None})
    serves: bool = False
    data: writes.Writes = field(default_factory=writes.Writes)
    corruption: str | None = None  # why its tables do not hold the writes that it has applied

    @property
    def cluster_id(self) -> str | None:
        """A node that has lost its identity still has data, which no cluster is known to share."""
        if self.status["state"] == "unjoined":
            return None
        return str(self.status["cluster_id"] or UUID(int=0))

    @property
    def is_active(self) -> bool:
        return self.status["state"] not in ("unjoined", "detached")

    @property
    def last_index(self) -> int:
        return max(self.status.get("last_index") or 0, self.data.applied)

    @property
    def successor(self) -> str | None:
        """The cluster for which this node has detached."""
        match = REPLACED.search(self.status["problem"] or "")
        return match[1] if match else None

    def has_problem(self, word: str) -> bool:
        return word in (self.status["problem"] or "")

    def read_status(self, timeout: float) -> None:
        """Wait for restarting workers, because the status lacks the identity meanwhile."""

        def starting() -> str | None:
            self.status = self.session.status()
            return f'"{self.name}" is starting' if self.status["state"] == "starting" else None

        wait_for(starting, timeout)


@dataclass
class Survey:
    nodes: list[Node]
    failures: dict[str, str]  # why each of the other members is unreachable
    listed: dict[str, Address]  # by the certificate directory
    recorded: set[str] = field(default_factory=set)  # the cluster IDs that a recovery overwrites

    @property
    def empty(self) -> list[str]:
        """The members that respond without data, as after the loss of a disk."""
        with_data = {node.name for node in self.nodes if node.cluster_id}
        return sorted({node.name for node in self.nodes} - with_data)

    @property
    def unread(self) -> list[str]:
        """The members that may have acknowledged writes of which the survey knows nothing."""
        return [*self.failures, *self.empty]


def login(options: Namespace) -> tuple[dict[str, str], dict[str, Address]]:
    """Return the connection options for all members, and the members to start with."""
    if options.certs:
        bundle = Bundle.load(options.certs)
        given = {"dbname": bundle.database} | bundle.credentials() | parse_dsn(options.dsn)
        first = {member.name: (member.host, member.port) for member in bundle.members}
    else:
        entry = connect(options)
        given = entry.parameters | {"dbname": entry.connection.info.dbname}
        first = {m["name"]: member_list.address_of(m["conninfo"]) for m in entry.members()}
    shared = {k: v for k, v in given.items() if k == "dbname" or k not in ADDRESS_OPTIONS}
    return {"connect_timeout": "5"} | shared | {"application_name": APPLICATION}, first


def reach(name: str, parameters: dict[str, str], timeout: float) -> Session | str:
    """Wait for a server in crash recovery, whose writes would otherwise be given up as lost."""
    outcome: Session | str = ""

    def recovering() -> str | None:
        nonlocal outcome
        try:
            outcome = Session(parameters, bare=True)
        except psycopg2.OperationalError as error:
            outcome = describe(error)
            return f'"{name}": {outcome}' if RECOVERING.search(outcome) else None
        return None

    wait_for(recovering, timeout)
    return outcome


def probe(name: str, address: Address, shared: dict[str, str], timeout: float) -> Node | str:
    session = reach(name, shared | {"host": address[0], "port": str(address[1])}, timeout)
    if isinstance(session, str):
        return session
    if not session.is_superuser():
        raise CommandError("recovery requires a superuser", "Use --certs certs/admin.")
    if (actual := session.value("SELECT current_setting('store.node_name', true)")) != name:
        return f'that server has store.node_name "{actual}"'
    if session.value("SELECT pg_is_in_recovery()"):
        hint = "When it has replayed the WAL that you want, call pg_promote() there. Or stop it."
        raise CommandError(f'"{name}" is a standby', hint, Exit.UNAVAILABLE)
    if session.version() == "0.1":  # it can neither export its grants nor rejoin
        hint = "Install this release there, restart it, and run ALTER EXTENSION store UPDATE."
        raise CommandError(f'"{name}" has version 0.1 of the extension; recovery needs 0.2', hint)
    session.rows("SET store.read_consistency = local")
    wait_for(lambda: session.value(EARLIER_RUN, APPLICATION), timeout)
    instance = session.value("SELECT pg_postmaster_start_time()::text")
    intent = json.loads(session.value(INTENT) or "null")
    lists = {n: (host, port) for n, (host, port) in (intent["members"] if intent else {}).items()}
    node = Node(name, address, session, instance, lists, intent)
    if session.has_extension():
        node.read_status(timeout)
        lists |= {m["name"]: member_list.address_of(m["conninfo"]) for m in session.members()}
    lists |= member_list.parse(member_list.declared(session))
    return node


def confirm_quorum(node: Node, timeout: float) -> None:
    node.serves = False
    if node.is_active:
        node.read_status(timeout)
    if node.is_active and node.status["leader"]:
        node.session.rows("SET statement_timeout = '3s'")
        node.serves = node.session.is_serving()
        node.session.rows("RESET statement_timeout")


def may_elect(node: Node, nodes: list[Node]) -> bool:
    """Tell whether a cluster that does not serve is likely to in a moment."""
    peers = [n for n in nodes if n.is_active and n.cluster_id == node.cluster_id]
    if not node.is_active or any(peer.serves for peer in peers):
        return False
    names = {peer.name for peer in peers}
    voters = [member for member in node.session.members() if member["role"] == "voter"]
    up = [m for m in voters if m["name"] in names or (m["connected"] and not m["last_error"])]
    return bool(node.status["leader"]) or 2 * len(up) > len(voters)


def find_corruption(node: Node, timeout: float) -> str | None:
    """Compare the rows with the node's own digest, which needs no quorum."""
    problems: list[str] = []

    def check() -> str | None:
        node.read_status(timeout)
        try:
            problems.append(node.session.value(CHECK_ACTIVE if node.is_active else CHECK_DETACHED))
        except psycopg2.Error as error:
            if error.pgcode in ("40001", "55000"):  # it has compacted or detached meanwhile
                return describe(error)
            if is_unavailable(error):
                raise
            problems.append(describe(error))
        return None

    wait_for(check, timeout)
    return problems[0]


def read_writes(node: Node, timeout: float) -> None:
    if node.cluster_id:
        node.corruption = find_corruption(node, timeout)
        node.data = writes.read(node.session)


def take(options: Namespace) -> Survey:
    shared, listed = login(options)
    nodes: dict[tuple[str, str], Node] = {}
    failures: dict[str, str] = {}
    pending, tried = list(listed.items()), set()
    with ThreadPoolExecutor(16) as pool:
        while pending:
            tried.update(pending)
            futures = [pool.submit(probe, *each, shared, options.timeout) for each in pending]
            for (name, _), future in zip(pending, futures, strict=True):
                if isinstance(result := future.result(), Node):
                    nodes.setdefault((name, result.instance), result)
                else:
                    failures.setdefault(name, result)
            pending = sorted({each for n in nodes.values() for each in n.lists.items()} - tried)
        found = sorted(nodes.values(), key=lambda node: node.name)
        deadline = time.monotonic() + ELECTION_SECONDS
        while True:
            list(pool.map(partial(confirm_quorum, timeout=options.timeout), found))
            if time.monotonic() > deadline or not any(may_elect(node, found) for node in found):
                break
            time.sleep(0.2)
        list(pool.map(partial(read_writes, timeout=options.timeout), found))
    for node in found:
        failures.pop(node.name, None)
    if not options.certs:
        return Survey(found, failures, {})
    bundles = Bundle.load(options.certs).with_siblings()
    return Survey(found, failures, listed, {each.cluster_id for each in bundles if each.cluster_id})
