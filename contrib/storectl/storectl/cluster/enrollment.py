"""Takes a configured, running server into its cluster.

The extension decides whether to found the cluster or to join it.  This module creates the
extension together with the roles and grants that the other members have, and reports progress.
"""

import http.client
import ssl
from collections.abc import Callable
from contextlib import closing

import psycopg
from psycopg.sql import SQL, Identifier

from storectl.access import replicated
from storectl.bundle import ADMIN_ROLE, CERTIFICATE_GROUP, PASSWORD_GROUP, PEER_ROLE, Bundle
from storectl.cluster import access, member_list
from storectl.cluster.discovery import Node, Probe
from storectl.cluster.member_list import Address
from storectl.cluster.member_state import Phase, settled_state_of, state_of
from storectl.cluster.survey import Survey
from storectl.cluster_id import succeeds
from storectl.database import Login, Session, describe
from storectl.errors import CommandError
from storectl.output import progress, warn

ROLES = {
    PEER_ROLE: "LOGIN",
    ADMIN_ROLE: "LOGIN SUPERUSER",
    CERTIFICATE_GROUP: "NOLOGIN",
    PASSWORD_GROUP: "NOLOGIN",
}


class StepRemains(CommandError):
    """The server is set up, but only another command can bring it into a cluster."""


def not_ready(session: Session) -> str | None:
    state = state_of(session)
    if state.is_out and not state.is_repairing:
        rebuild = f'"storectl member replace {state.name}"'
        if state.problem("data_directory_copied"):
            raise StepRemains(
                f'the data directory of "{state.name}" is a copy or a restored backup',
                f"To discard the copy and take the cluster's data, run {rebuild}."
                ' If you are moving the member, repeat "storectl member move" instead.'
                ' If the cluster is gone, run "storectl recover".',
            )
        if len(session.members()) == 1:
            raise CommandError(state.message, 'It is the only member. See "storectl status".')
        raise CommandError(state.message, f"Rebuild it with {rebuild}.")
    if state.health != "CRITICAL" and state.is_voter:
        return None
    copying = session.value(
        "SELECT 'receiving a snapshot, ' || pg_size_pretty(bytes_done) || ' so far'"
        " FROM store.progress_copy WHERE direction = 'receiving'"
    )
    return str(copying or state.message)


class Enrollment:
    def __init__(
        self,
        session: Session,
        bundle: Bundle,
        source: Bundle,
        confirm: Callable[[str], None],
        timeout: float,
    ) -> None:
        """The bundle is the installed one.  Its source can have older or newer addresses."""
        self.session = session
        self.source = source
        # "storectl init" records the ID last, so its absence marks an unfinished enrollment.
        self.is_first = Bundle.load(bundle.directory).cluster_id is None
        self.names = {member.name for member in bundle.members}
        self.bundle = bundle
        self.confirm = confirm
        self.needs_access = (
            not session.has_extension()
            or settled_state_of(session, timeout).phase == Phase.UNJOINED
        )
        # "storectl member" updates a member's setting, but not its installed directory.
        if not self.needs_access:
            self.names &= {bundle.name, *member_list.parse(member_list.declared(session))}
        self.donor: Session | None = None  # a voter of the cluster, preferably its leader
        self.voters: list[Session] = []
        self.absent: dict[str, Probe] = {}
        self.is_renumbered = False

    def look_around(self) -> Survey:
        local = Node.inspect(self.session)
        also = member_list.listed(self.source).values()
        survey = Survey.take(Login.certified(self.bundle), local=local, also=also)
        others = [node for node in survey.nodes if node.name != self.bundle.name]
        lacking = self.names - {self.bundle.name, *(node.name for node in others)}
        addresses = survey.listed | {n: at for n, at in local.known if n not in survey.listed}
        self.absent = {name: survey.probes[at] for name, at in addresses.items() if name in lacking}
        voters = sorted((node for node in others if node.state.is_voter), key=survey.preference_for)
        self.voters = [node.session for node in voters]
        self.donor = self.voters[-1] if voters else None
        self.is_renumbered = survey.is_renumbered
        if not self.absent and all(node.state.phase == Phase.UNJOINED for node in others):
            self.needs_access = False  # a new cluster has nothing to copy
        return survey

    def warn_of_other_address(self, donor: Session) -> None:
        """Do not refuse: after "storectl certs NAME=HOST", the donor's list is the outdated one."""
        member = self.bundle.member
        expected = member_list.parse(member_list.declared(donor)).get(member.name)
        if expected and expected != (member.host, member.port):
            warn(
                f"the cluster expects {member_list.unparse({member.name: expected})}, but this"
                f" directory has {member.entry}.\nIf the directory is outdated, stop this server,"
                ' and run "storectl member replace" with the right address.'
            )

    def provision(self) -> None:
        """Use one transaction, so that the member never serves without its clients' grants."""
        session = self.session
        wanted = None
        if self.needs_access and self.donor:
            self.warn_of_other_address(self.donor)
            progress("copying roles and grants from the cluster")
            wanted = access.export(self.donor)
            if access.warn_of_drift(self.donor, self.voters):
                self.confirm(access.MORE_ACCESS)
            foreign = [row for row in wanted.rows if row["name"] not in ROLES]
            access.check_role_clashes(session, foreign, self.confirm)
        with session.transaction():
            access.create_extension(session, wanted)
            for role, attributes in ROLES.items():
                if session.value("SELECT to_regrole(%s)", role) is None:
                    session.rows(SQL("CREATE ROLE {} {}").format(Identifier(role), SQL(attributes)))
            # Granting locks tables of the consensus, so do not repeat it on a running member.
            query = "SELECT has_schema_privilege(%s, 'store', 'USAGE')"
            if not session.value(query, PASSWORD_GROUP):
                session.rows("SELECT store.grant_peer(%s)", PEER_ROLE)
                session.rows("SELECT store.grant_monitor(%s)", PEER_ROLE)
                # With a privilege, the groups and their members are part of export_access().
                session.rows(f"GRANT USAGE ON SCHEMA store TO {CERTIFICATE_GROUP},{PASSWORD_GROUP}")
            if wanted:
                access.copy(session, wanted, revoke=False)
        if wanted:
            self.needs_access = False

    def awaits_others(self) -> bool:
        """Tell whether the member cannot become ready before more members are started."""
        if self.is_renumbered or (self.donor is None and self.needs_access):
            return bool(self.absent)
        reachable = len(self.names) - len(self.absent)
        return reachable <= len(self.absent) and not_ready(self.session) is not None

    def learn_members(self) -> None:
        """With an outdated bundle, the server joins members that the bundle does not list."""
        actual = member_list.actual(self.session) if self.session.cluster_id() else {}
        if actual.keys() - self.names:
            self.needs_access |= self.is_first
            self.names |= actual.keys()
            self.look_around()

    def announce_address(self) -> None:
        """The server advertises its own entry, which ALTER SYSTEM may hold from before a move."""
        member = self.bundle.member
        entries = member_list.parse(member_list.declared(self.session))
        if entries.get(member.name) != (member.host, member.port):
            entries[member.name] = Address(member.host, member.port)
            member_list.declare(self.session, member_list.unparse(entries))

    def address_obstacle(self) -> str | None:
        member = self.bundle.member
        known = member_list.actual(self.session).get(member.name)
        if known == (member.host, member.port) or self.session.value("SHOW store.advertise"):
            return None
        return f"the other members have not reached {member.entry} yet"

    def update_member_list(self) -> None:
        """Besides the membership, keep the entries of members that are yet to be set up."""
        own = member_list.parse(member_list.declared(self.session))
        entries = own
        if self.donor and self.donor.cluster_id() == self.session.cluster_id():
            theirs = member_list.parse(member_list.declared(self.donor))
            entries = {name: at for name, at in theirs.items() if self.is_first or name in own}
        member = self.bundle.member
        entries = entries | member_list.actual(self.session)
        entries[member.name] = Address(member.host, member.port)
        # The order counts too, because the first entry founds a cluster.
        if list(entries.items()) != list(own.items()):
            member_list.declare(self.session, member_list.unparse(entries))

    def obstacle(self) -> str | None:
        if self.is_renumbered and self.look_around().is_renumbered and not self.absent:
            message = "all members have new addresses, so they cannot find each other"
            raise StepRemains(message, 'Run "storectl recover", which keeps their data.')
        try:
            self.learn_members()
            if self.needs_access:
                self.look_around()
            if self.needs_access and self.donor:
                self.provision()
            if reason := not_ready(self.session) or self.address_obstacle():
                return reason
            self.learn_members()
            if self.needs_access and self.donor:
                return "copying roles and grants"
            if replicated.has_records(self.session):
                self.session.rows("SELECT store.await_access()")
            return self.endpoint_obstacle()
        except psycopg.Error as error:
            # Joining truncates the store's tables under our statements, and a donor may fail.
            if self.session.connection.closed:
                raise
            return describe(error)

    def check_same_cluster(self) -> None:
        if self.donor and self.donor.cluster_id() != self.session.cluster_id():
            own, other = str(self.session.cluster_id()), str(self.donor.cluster_id())
            is_recorded = self.bundle.cluster_id is not None and self.bundle.accepts(own)
            if succeeds(own, other) or (is_recorded and not succeeds(other, own)):
                return
            hint = f'To discard its data, run "storectl member replace {self.bundle.name}".'
            raise CommandError("this server holds another store than the other members", hint)

    def endpoint_obstacle(self) -> str | None:
        member, files = self.bundle.member, self.bundle.credentials()
        listen = self.session.value("SHOW store.etcd_listen")
        if f":{member.etcd_port}" not in listen or "http://" in listen:
            return None
        tls = ssl.create_default_context(cafile=files["sslrootcert"])
        tls.load_cert_chain(files["sslcert"], files["sslkey"])
        client = http.client.HTTPSConnection(member.host, member.etcd_port, timeout=10, context=tls)
        try:
            with closing(client):
                client.request("GET", "/health")
                response = client.getresponse()
                problem = "" if response.status == 200 else response.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            problem = str(error)
        return f"{member.etcd_url}/health: {problem}" if problem else None
