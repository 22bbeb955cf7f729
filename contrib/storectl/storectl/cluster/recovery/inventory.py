"""Reads which writes each member of a survey has, whichever cluster it belongs to."""

import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from functools import partial
from uuid import UUID

import psycopg

from storectl import integrity
from storectl.cluster.discovery import Node, Probe
from storectl.cluster.member_list import Address, is_connected
from storectl.cluster.member_state import UNDECIDED, MemberState, Phase, settled_state_of
from storectl.cluster.operations import Operation, RecoveryRecord
from storectl.cluster.ping import Cause
from storectl.cluster.recovery import writes
from storectl.cluster.survey import Survey
from storectl.database import Login, Session, describe, is_unavailable
from storectl.errors import SUPERUSER_HINT, CommandError, Exit
from storectl.output import wait_for

APPLICATION = "storectl recover"
ELECTION_SECONDS = 20
DETACHING_SECONDS = 20
# The statement of a killed run continues on the server, and may yet found a cluster.
EARLIER_RUN = """
    SELECT 'process ' || pid || ' of another "storectl recover" is still running'
    FROM pg_stat_activity JOIN pg_roles AS r ON r.oid = usesysid
    WHERE rolsuper AND application_name = %s AND state = 'active' AND pid <> pg_backend_pid()
        AND query ~ '^SELECT store\\.'
"""


@dataclass(eq=False)
class Replica:
    """A member's copy of the data."""

    name: str
    address: Address
    session: Session
    state: MemberState
    lists: dict[str, Address]  # the members that it knows of
    intent: RecoveryRecord | None = None  # the unfinished recovery that includes it
    serves: bool = False
    data: writes.Writes = field(default_factory=writes.Writes)
    corruption: str | None = None  # why its tables do not hold the writes that it has applied
    bad_indexes: list[str] = field(default_factory=list)  # if they are all of the corruption
    has_only_bad_history: bool = False

    @property
    def cluster_id(self) -> str | None:
        """A node that has lost its identity still has data, which no cluster is known to share."""
        if self.state.phase == Phase.UNJOINED:
            return None
        return str(self.state.cluster_id or UUID(int=0))

    @property
    def is_active(self) -> bool:
        return self.state.is_active

    @property
    def last_index(self) -> int:
        return max(self.state.last_index, self.data.applied)

    @property
    def successor(self) -> str | None:
        """The cluster for which this node has detached."""
        replaced = self.state.problem("cluster_replaced")
        return replaced.objects[0] if replaced else None


@dataclass
class Inventory:
    nodes: list[Replica]
    failures: dict[str, Probe]  # of the other members
    listed: dict[str, Address]  # by the certificate directory
    recorded: set[str] = field(default_factory=set)  # the cluster IDs that a recovery overwrites
    unfinished: list[Operation] = field(default_factory=list)  # restores and cutovers

    @property
    def empty(self) -> list[str]:
        """The members that respond without data, as after the loss of a disk."""
        with_data = {node.name for node in self.nodes if node.cluster_id}
        return sorted({node.name for node in self.nodes} - with_data)

    @property
    def unread(self) -> list[str]:
        """The members that may have acknowledged writes of which nothing is known."""
        return [*self.failures, *self.empty]


def check_usable(node: Node) -> None:
    if not node.session.is_superuser():
        raise CommandError("recovery requires a superuser", SUPERUSER_HINT)
    if node.state.phase == Phase.STANDBY:
        hint = "When it has replayed the WAL that you want, call pg_promote() there. Or stop it."
        raise CommandError(f'"{node.name}" is a standby', hint, Exit.UNAVAILABLE)


def unsettled(survey: Survey) -> str | None:
    """Name a member whose writes would be given up as lost only because it is slow."""
    if survey.bundle is None:
        survey.check_answered()
    present, absent = survey.roll_call()
    for node in present:
        check_usable(node)
        if node.state.phase == Phase.STARTING:
            return f'"{node.name}" is starting'
        if earlier := node.session.value(EARLIER_RUN, APPLICATION):
            return str(earlier)
    for name, probe in absent.items():
        if probe.cause is Cause.STARTING:
            return f'"{name}": {probe.reason}'
        if probe.error and not probe.node and probe.cause is Cause.QUERY_FAILED:
            raise probe.error
    return None


def settled_survey(login: Login, timeout: float) -> Survey:
    parameters = {"connect_timeout": "5"} | login.parameters | {"application_name": APPLICATION}
    latest: list[Survey] = []

    def obstacle() -> str | None:
        latest[:] = [Survey.take(replace(login, parameters=parameters))]
        return unsettled(latest[0])

    wait_for(obstacle, timeout)
    return latest[0]


def confirm_quorum(node: Replica, timeout: float) -> None:
    node.serves = False
    if node.cluster_id:
        node.state = settled_state_of(node.session, timeout)
    # Members that disagree still answer, but nothing can be rebuilt from such a cluster.
    if node.state.has_leader and not node.state.problem(UNDECIDED):
        node.session.rows("SET statement_timeout = '3s'")
        node.serves = node.session.is_serving()
        node.session.rows("RESET statement_timeout")


def may_elect(node: Replica, nodes: list[Replica]) -> bool:
    """Tell whether a cluster that does not serve is likely to in a moment."""
    peers = [n for n in nodes if n.is_active and n.cluster_id == node.cluster_id]
    if not node.is_active or any(peer.serves or peer.state.problem(UNDECIDED) for peer in peers):
        return False
    names = {peer.name for peer in peers}
    voters = [member for member in node.session.members() if member["role"] == "voter"]
    up = [member for member in voters if member["name"] in names or is_connected(member)]
    return node.state.has_leader or 2 * len(up) > len(voters)


def find_corruption(node: Replica, timeout: float) -> str | None:
    problem = None

    def check() -> str | None:
        nonlocal problem
        node.state = settled_state_of(node.session, timeout)
        try:
            problem = integrity.find_damage(node.session, integrity.STATE_AND_HISTORY)
            node.bad_indexes = integrity.find_damaged_indexes(node.session) if problem else []
            node.has_only_bad_history = bool(
                problem and not integrity.find_damage(node.session, integrity.STATE)
            )
        except psycopg.Error as error:
            if error.sqlstate in ("40001", "55000"):  # it has compacted or detached meanwhile
                return describe(error)
            if is_unavailable(error):
                raise
            problem = describe(error)
        return None

    wait_for(check, timeout)
    if problem is None and node.state.problem("data_damaged"):
        return "it has detached because its data was damaged"
    return problem


def is_detaching(node: Replica, timeout: float) -> bool:
    """A finding takes a member out of service."""
    node.state = state = settled_state_of(node.session, timeout)
    return state.is_active and not state.problem("repairing")


def examine(node: Replica, timeout: float) -> None:
    """Let a corrupt member detach first, or the plan would count on it to serve."""
    # PostgreSQL warns of a bad page at each attempt to read it.
    node.session.rows("SET store.read_consistency = local; SET client_min_messages = error")
    if node.cluster_id:
        node.corruption = find_corruption(node, timeout)
    deadline = time.monotonic() + min(timeout, DETACHING_SECONDS)
    while node.corruption and is_detaching(node, timeout) and time.monotonic() < deadline:
        time.sleep(0.1)


def read_writes(node: Replica) -> None:
    if node.cluster_id:
        node.data = writes.read(node.session)
    node.session.rows("RESET client_min_messages")


def take(login: Login, timeout: float) -> Inventory:
    survey = settled_survey(login, timeout)
    present, absent = survey.roll_call()
    found = [
        Replica(node.name, at, node.session, node.state, dict(node.known), node.records.recovery)
        for node, at in sorted(present.items(), key=lambda each: each[0].name)
    ]
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(partial(examine, timeout=timeout), found))
        deadline = time.monotonic() + (0 if survey.is_renumbered else ELECTION_SECONDS)
        while True:
            list(pool.map(partial(confirm_quorum, timeout=timeout), found))
            if time.monotonic() > deadline or not any(may_elect(node, found) for node in found):
                break
            time.sleep(0.2)
        list(pool.map(read_writes, found))
    bundles = login.bundle.with_siblings() if login.bundle else []
    recorded = {each.cluster_id for each in bundles if each.cluster_id}
    unfinished = [operation for operation in survey.unfinished if operation.kind != "recovery"]
    return Inventory(found, absent, survey.listed, recorded, unfinished)
