"""Takes a configured, running server into its cluster.

The extension decides whether to found the cluster or to join it.  This module creates the
extension together with the roles and grants that the other members have, and reports progress.
"""

import http.client
import ssl
from argparse import Namespace
from contextlib import closing

import psycopg2
from psycopg2.sql import SQL, Identifier

from storectl.bundle import ADMIN_ROLE, CERTIFICATE_GROUP, PASSWORD_GROUP, PEER_ROLE, Bundle
from storectl.cluster import access, member_list
from storectl.cluster_id import succeeds
from storectl.database import Row, Session, describe
from storectl.errors import CommandError
from storectl.output import progress, wait_for, warn

ROLES = {
    PEER_ROLE: "LOGIN",
    ADMIN_ROLE: "LOGIN SUPERUSER",
    CERTIFICATE_GROUP: "NOLOGIN",
    PASSWORD_GROUP: "NOLOGIN",
}
COPIED = "its data directory was copied"
VOTER_STATES = ("leader", "follower", "candidate")


def not_ready(session: Session) -> str | None:
    status = session.status()
    if status["state"] == "detached":
        hint = f'Rebuild it with "storectl member replace {status["name"]}".'
        if COPIED in (status["problem"] or ""):
            hint += (
                ' If you are moving it, repeat "storectl member move" instead.'
                ' If the cluster is gone, run "storectl recover".'
            )
        raise CommandError(status["problem"] or status["message"], hint)
    if status["status"] != "CRITICAL" and status["state"] in VOTER_STATES:
        return None
    if ", unlike on member " in status["message"]:
        return f"{status['message']}; first repeat the grant or revocation that a member missed"
    copying = session.value(
        "SELECT 'receiving a snapshot, ' || pg_size_pretty(bytes_done) || ' so far'"
        " FROM store.progress_copy WHERE direction = 'receiving'"
    )
    return str(copying or status["problem"] or status["message"])


class Enrollment:
    def __init__(self, session: Session, bundle: Bundle, options: Namespace) -> None:
        self.session = session
        # "storectl init" records the ID last, so its absence marks an unfinished enrollment.
        self.is_first = Bundle.load(bundle.directory).cluster_id is None
        self.addresses = {member.name: (member.host, member.port) for member in bundle.members}
        self.bundle = bundle
        self.options = options
        self.needs_access = not session.has_extension() or self.settled_state() == "unjoined"
        self.donor: Session | None = None  # a voter of the cluster, preferably its leader
        self.voters: list[Session] = []
        self.absent: dict[str, str] = {}  # why each of these members does not respond

    def settled_state(self) -> str:
        status: Row = {}

        def starting() -> str | None:
            status.update(self.session.status())
            return status["message"] if status["state"] == "starting" else None

        wait_for(starting, self.options.timeout)
        return str(status["state"])

    def survey(self) -> None:
        self.donor, self.absent = None, {}
        states = set()
        voters = []
        for name, (host, port) in self.addresses.items():
            if name == self.bundle.name:
                continue
            address = {"host": host, "port": str(port), "dbname": self.bundle.database}
            try:
                peer = Session(address | self.bundle.credentials())
                status = peer.status()
            except psycopg2.Error as error:
                self.absent[name] = describe(error)
                continue
            states.add(status["state"])
            if status["state"] in VOTER_STATES:
                rank = (self.bundle.accepts(status["cluster_id"]), status["state"] == "leader")
                voters.append((rank, peer))
        self.voters = [peer for _, peer in voters]
        if voters:
            self.donor = max(voters, key=lambda voter: voter[0])[1]
        if not self.absent and states <= {"unjoined"}:
            self.needs_access = False  # a new cluster has nothing to copy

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
            access.warn_of_drift(self.donor, self.voters)
            foreign = [row for row in wanted.rows if row["name"] not in ROLES]
            access.check_role_clashes(session, foreign, self.options)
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
        if self.donor is None and self.needs_access:
            return bool(self.absent)
        reachable = len(self.addresses) - len(self.absent)
        return reachable <= len(self.absent) and not_ready(self.session) is not None

    def learn_members(self) -> None:
        """With an outdated bundle, the server joins members that the bundle does not list."""
        actual = member_list.actual(self.session) if self.session.cluster_id() else {}
        if actual.items() - self.addresses.items():
            self.needs_access |= self.is_first and not actual.keys() <= self.addresses.keys()
            self.addresses |= actual
            self.survey()

    def announce_address(self) -> None:
        """The server advertises its own entry, which ALTER SYSTEM may hold from before a move."""
        member = self.bundle.member
        entries = member_list.parse(member_list.declared(self.session))
        if entries.get(member.name) != (member.host, member.port):
            entries[member.name] = (member.host, member.port)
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
        entries[member.name] = (member.host, member.port)
        if entries != own:
            member_list.declare(self.session, member_list.unparse(entries))

    def obstacle(self) -> str | None:
        try:
            self.learn_members()
            if self.needs_access:
                self.survey()
            if self.needs_access and self.donor:
                self.provision()
            if reason := not_ready(self.session) or self.address_obstacle():
                return reason
            self.learn_members()
            if self.needs_access and self.donor:
                return "copying roles and grants"
            return self.endpoint_obstacle()
        except psycopg2.Error as error:
            # Joining truncates the store's tables under our statements, and a donor may fail.
            if self.session.connection.closed:
                raise
            return describe(error)

    def check_same_cluster(self) -> None:
        if self.donor and self.donor.status()["cluster_id"] != self.session.status()["cluster_id"]:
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
