"""The one view of a cluster that all administrative commands share.

A survey tells which servers answer, which of their clusters is the current one, who is missing, and
which operations are unfinished.  Commands take these conclusions from here, so that they agree.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace

from storectl.cluster import member_list, operations
from storectl.cluster.discovery import Discovery, Node, Probe
from storectl.cluster.member_list import Address
from storectl.cluster.member_state import Phase
from storectl.cluster.operations import Operation
from storectl.cluster.ping import Cause
from storectl.cluster_id import succeeds
from storectl.database import (
    HOST_OPTIONS,
    Login,
    Row,
    Session,
    is_unavailable,
    learn_cluster_id,
    split_hosts,
    warn_of_other_cluster,
)
from storectl.errors import CommandError, Exit
from storectl.output import warn


class Survey:
    def __init__(self, login: Login, probes: Mapping[Address, Probe], entries: list[Probe]) -> None:
        self.bundle = login.bundle
        self.listed = member_list.listed(login.bundle)
        self.probes = probes
        self.entries = entries
        self.named = [probe.node for probe in entries if probe.node and not probe.error]
        answers = [probe.node for probe in probes.values() if probe.node and not probe.error]
        self.nodes = list(dict.fromkeys(self.named + answers))
        self.active = [node for node in self.nodes if node.state.is_active]
        ids = {node.state.cluster_id for node in self.active if node.state.cluster_id}
        # The cluster to keep is known only if all others are its predecessors.
        self.rivals = sorted(id for id in ids if not any(succeeds(other, id) for other in ids))

    @classmethod
    def take(
        cls,
        login: Login,
        *,
        timeout: float = 60,
        as_peer: bool = False,
        read_details: Callable[[Session], Row] | None = None,
        local: Node | None = None,
        also: Iterable[Address] = (),
    ) -> "Survey":
        """With as_peer, a superuser on a Unix socket reaches the others as that server does.

        local is the member that owns the login's directory, whose address is then not probed.
        """
        shared = {key: value for key, value in login.parameters.items() if key not in HOST_OPTIONS}
        discovery = Discovery(shared, timeout, as_peer, read_details)
        listed = member_list.listed(login.bundle)
        if login.is_direct:
            discovery.entries = [discovery.start(each) for each in split_hosts(login.parameters)]
        if local and login.bundle:
            own = discovery.probes[listed[login.bundle.name]] = Probe({})
            discovery.record(own, local)
        for address in (*listed.values(), *also):
            discovery.visit(address)
        discovery.collect()
        return cls(login, discovery.probes, discovery.entries)

    @classmethod
    def around(cls, session: Session) -> "Survey":
        return cls.take(Login(session.parameters))

    def check_answered(self, hint: str | None = None) -> None:
        """Fail unless a server has answered: one that the user has named, if any."""
        if self.named if self.entries else self.nodes:
            return
        for probe in self.entries or [each for each in self.probes.values() if not each.node]:
            if probe.error and not is_unavailable(probe.error):
                raise probe.error
        message = "; ".join(probe.reason for probe in self.entries)
        if not self.entries:
            reasons = (f"\n{name}: {self.probes[at].reason}" for name, at in self.listed.items())
            message = "could not connect to any member:" + "".join(reasons)
        raise CommandError(message, hint, Exit.UNAVAILABLE)

    def is_recorded(self, node: Node) -> bool:
        """Tell whether the certificate directory is for a server's cluster."""
        its = node.state.cluster_id
        return its is not None and (self.bundle is None or self.bundle.accepts(its))

    def authority_of(self, node: Node) -> tuple[int, ...]:
        """Rank servers by how current their membership is."""
        state, leads = node.state, node.state.role == "leader"
        is_current = state.is_active and state.cluster_id in self.rivals
        serves = leads and state.health != "CRITICAL"
        return is_current, self.is_recorded(node), serves, state.term or 0, state.last_index, leads

    def preference_for(self, node: Node) -> tuple[int, ...]:
        """Prefer the directory's cluster even to one that is serving."""
        return self.is_recorded(node), *self.authority_of(node)

    @property
    def reference(self) -> Node:
        return max(self.nodes, key=self.authority_of)

    @property
    def peers(self) -> list[Node]:
        """The active members of the reference's cluster."""
        return [n for n in self.active if n.state.cluster_id == self.reference.state.cluster_id]

    def entry(self) -> Node:
        """Return the server to act through: the named one, or the best of the recorded cluster."""
        self.check_answered()
        if self.named:
            return self.named[0]
        assert self.bundle
        node = max(self.nodes, key=self.preference_for)
        if (its := node.state.cluster_id) and not self.is_recorded(node):
            warn_of_other_cluster(self.bundle, node.name, its)
        elif its and node.state.has_leader and self.bundle.cluster_id is None:
            learn_cluster_id(self.bundle, node.session, its)
        return node

    def find(self, name: str, address: Address) -> Node | None:
        probe = self.probes[address]
        return probe.node if probe.node and not probe.error and probe.node.name == name else None

    def address_of(self, node: Node) -> Address:
        """Return an address at which the server answered, preferably the one it announces."""
        found = [address for address, probe in self.probes.items() if probe.node is node]
        own = node.members.get(node.name)
        if own and own["address"] in found:
            return Address(*own["address"])
        info = node.session.connection.info
        return found[0] if found else Address(info.host, info.port)

    def members_of(
        self, entry: Node, *, or_empty: bool = False
    ) -> tuple[dict[str, Session], list[str]]:
        """Return sessions with a server's fellow members, and the names of those that are skipped.

        A server of another cluster at a member's address is not that member.
        """
        sessions, skipped = {}, []
        for name, member in entry.members.items():
            node = entry if member["is_self"] else self.find(name, member["address"])
            its = node and node.state.cluster_id
            if node and (its == entry.state.cluster_id or (or_empty and its is None)):
                sessions[name] = node.session
                continue
            probe = self.probes[member["address"]]
            stranger = "the server at its address is not that member of this cluster"
            warn(f"{name}: {probe.reason if probe.error else stranger}")
            skipped.append(name)
        return sessions, skipped

    def roll_call(self) -> tuple[dict[Node, Address], dict[str, Probe]]:
        """Return the servers that answer to a declared name, and the names to which none does."""
        present: dict[Node, Address] = {}
        absent: dict[str, Probe] = {}
        calls = [*self.listed.items(), *(call for node in self.named for call in node.known)]
        while calls:
            name, address = calls.pop(0)
            probe = self.probes[address]
            if probe.node is None or probe.node.name != name:
                # Of several addresses, report one at which a server may be hiding the member.
                if name not in absent or (probe.node is None and probe.cause.has_server):
                    absent[name] = probe
            elif probe.node not in present:
                present[probe.node] = address
                calls += reversed(probe.node.known)
        names = {node.name for node in present}
        # Without member lists, only the user knows the new address of a server.
        present |= {
            n: self.address_of(n) for n in self.named if not (n.declared or n.name in names)
        }
        names = {node.name for node in present}
        return present, {name: probe for name, probe in absent.items() if name not in names}

    def has_moved(self, node: Node) -> bool:
        """Tell whether a member is cut off, and no longer at the address that the others call."""
        own = node.members.get(node.name)
        others = [member for member in node.members.values() if member is not own]
        if not own or node.state.leader or any(map(member_list.is_connected, others)):
            return False
        probe = self.probes[own["address"]]
        return probe.node is not node and probe.cause is not Cause.LOGIN_REFUSED

    @property
    def is_renumbered(self) -> bool:
        """A member can announce a new address only to one that has kept its own."""
        return len(self.peers) > 1 and all(map(self.has_moved, self.peers))

    @property
    def unfinished(self) -> list[Operation]:
        """The operations that their founder confirms, or cannot deny: it is silent or empty."""
        answers = [probe.node for probe in (*self.entries, *self.probes.values()) if probe.node]
        answered = {node.name for node in answers}
        emptied = answered - {node.name for node in answers if node.state.phase != Phase.UNJOINED}
        found = {}
        for node in self.nodes:
            serves = self.reference.state.has_leader
            for operation in node.operations:
                founder = operation.founder
                has_left = serves and founder not in self.reference.members
                # Without its source, a recovery starts over from the members' data.
                awaits_data = operation.kind != "recovery" and node.state.cluster_id and not serves
                if operation.is_confirmed or not (founder in answered or has_left):
                    found[operation.kind, founder] = operation
                elif founder in emptied and awaits_data:
                    found[operation.kind, founder] = replace(operation, is_orphaned=True)
        return [found[key] for key in sorted(found)]

    def check_unfinished(self, conflicts: Callable[[Operation], bool] = lambda _: False) -> None:
        """Refuse to work against an unfinished operation, and warn of any other."""
        for operation in self.unfinished:
            if operation.is_confirmed and conflicts(operation):
                raise CommandError(operation.message, f'{operation.advice} See "storectl status".')
            warn(operation.message)


def check_unfinished(
    session: Session, conflicts: Callable[[Operation], bool] = lambda _: False
) -> None:
    """For commands that need only one member, and otherwise no survey."""
    if operations.read(session).has_unfinished:
        Survey.around(session).check_unfinished(conflicts)
