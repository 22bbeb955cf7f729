"""Checks that running members have installed a step of a CA rotation.

Files show what a member will present to the others, and new connections show what it has loaded.
"""

import http.client
import time
from contextlib import closing

import psycopg
from cryptography import x509
from psycopg.conninfo import conninfo_to_dict

from storectl.access import replicated, revocation
from storectl.bundle import ADMIN_ROLE, PEER_ROLE, Member
from storectl.cluster import client_list
from storectl.cluster.survey import Survey
from storectl.database import Login, Session, describe
from storectl.errors import CommandError
from storectl.output import warn
from storectl.pki import pem, signing
from storectl.pki.handshake import Identity, client_context, private_file
from storectl.pki.rotation import Rotation

# The etcd endpoint looks for changed files twice a second.
RELOAD_SECONDS = 3
OTHER_CERTIFICATES = """
    FROM pg_stat_activity JOIN pg_stat_ssl USING (pid)
    WHERE client_serial <> ALL (%s::numeric[]) AND pid <> pg_backend_pid()
"""


def installed(session: Session, *names: str) -> list[list[x509.Certificate]]:
    """Read the files that some settings or peer options name."""
    peer = conninfo_to_dict(session.value("SHOW store.peer_options"))
    paths = [peer.get(n) or session.value("SELECT current_setting(%s, true)", n) for n in names]
    read = "SELECT pg_read_binary_file(%s)"
    return [pem.parse_certificates(bytes(session.value(read, p)), p) for p in paths if p]


class RotationChecks:
    def __init__(self, rotation: Rotation) -> None:
        self.rotation = rotation
        self.admin = rotation.admin
        self.new = rotation.new_authority()
        key = signing.generate_key()
        self.newcomer = Identity(self.new.issue(key, ADMIN_ROLE), pem.encode_key(key))
        self.sessions: dict[Member, Session] = {}
        self.unreachable: list[str] = []
        survey = Survey.take(Login.certified(self.admin))
        survey.check_unfinished()
        for member in self.admin.members:
            address = survey.listed[member.name]
            if node := survey.find(member.name, address):
                self.sessions[member] = node.session
            else:
                warn(f"{member.name}: {survey.probes[address].reason}")
                self.unreachable.append(member.name)
        actual = {row["name"] for session in self.sessions.values() for row in session.members()}
        if unlisted := ", ".join(sorted(actual - {member.name for member in self.admin.members})):
            hint = 'Add each with "storectl certs NAME=HOST", and run "storectl init" there.'
            raise CommandError(f"{rotation.directory} lacks these members: {unlisted}", hint)
        # After a rotation back to an earlier CA, the members must not refuse that.
        if self.sessions:
            session = next(iter(self.sessions.values()))
            keys = revocation.revoked_keys(session) & self.new_keys()
            revocation.unrevoke(session, rotation.directory, keys)
            replicated.settle(self.sessions.values() if keys else [])

    def new_keys(self) -> set[str]:
        return set(map(revocation.key_of, pem.read_certificates(self.rotation.state / "new.crt")))

    def old_keys(self) -> set[str]:
        """A root that both CAs share stays."""
        old = pem.read_certificates(self.rotation.state / "old.crt")
        return set(map(revocation.key_of, old)) - self.new_keys()

    def serves_etcd(self, member: Member) -> bool:
        listen = self.sessions[member].value("SHOW store.etcd_listen")
        return f":{member.etcd_port}" in listen and "http://" not in listen

    def refusals(self, member: Member, trust: bytes, identity: Identity) -> dict[str, str | None]:
        """Open a connection to each TLS port, and return the errors."""
        errors: dict[str, str | None] = {"PostgreSQL": None}
        with (
            private_file(trust) as root,
            private_file(identity.certificate) as certificate,
            private_file(identity.key) as key,
        ):
            files = {"sslrootcert": root, "sslcert": certificate, "sslkey": key}
            try:
                Session(self.sessions[member].parameters | files).connection.close()
            except psycopg.OperationalError as error:
                errors["PostgreSQL"] = describe(error)
        if self.serves_etcd(member):
            tls = client_context(trust, identity)
            address = (member.host, member.etcd_port)
            client = http.client.HTTPSConnection(*address, timeout=10, context=tls)
            errors["the etcd endpoint"] = None
            try:
                with closing(client):
                    client.request("GET", "/version")
                    client.getresponse().read()
            except (OSError, http.client.HTTPException) as error:
                errors["the etcd endpoint"] = str(error)
        return errors

    def file_obstacle(self, session: Session) -> str | None:
        step, chain = self.rotation.step, set(map(signing.public_key, self.new.chain))
        for file in installed(session, "ssl_ca_file", "store.etcd_client_ca", "sslrootcert"):
            keys = set(map(signing.public_key, file))
            if not keys >= chain:
                return "does not trust the new CA"
            old = pem.read_certificates(self.rotation.state / "old.crt")
            if step == "drop" and (keys - chain) & set(map(signing.public_key, old)):
                return "still trusts the old CA"
        for file in installed(session, "ssl_cert_file", "sslcert"):
            if step != "trust" and not signing.is_issued_by(file[0], self.new.chain[0]):
                return "still has a certificate of the old CA"
        return None

    def connection_obstacle(self, member: Member) -> str | None:
        rotation = self.rotation
        trust = self.new.trust if rotation.step == "trust" else rotation.read("new.crt")
        for port, error in self.refusals(member, trust, self.newcomer).items():
            if error:
                return f"a connection to {port} with the new CA failed: {error}"
        if rotation.step == "drop" and not rotation.shares_root():
            old = Identity.read(rotation.state / "admin.crt")
            for port, error in self.refusals(member, trust, old).items():
                if not error:
                    return f"{port} still accepts certificates of the old CA"
        return None

    def obstacle(self, member: Member) -> str | None:
        """Tell what a member lacks of the current step."""
        if reason := self.file_obstacle(self.sessions[member]):
            return reason
        deadline = time.monotonic() + RELOAD_SECONDS
        while (reason := self.connection_obstacle(member)) and time.monotonic() < deadline:
            time.sleep(0.25)
        return reason

    def etcd_clients(self) -> list[client_list.Client]:
        clients = []
        for member in filter(self.serves_etcd, self.sessions):
            try:
                clients += client_list.of_member(self.admin, member)
            except OSError as error:
                message = f'could not list the etcd clients of member "{member.name}": {error}'
                raise CommandError(message, "Repeat the command, or use --allow-cutoff.") from None
        return clients

    def check_etcd_clients(self, *, is_forced: bool) -> None:
        """TLS does not show which CAs a client trusts, so its connection's age has to."""
        if is_forced:
            return
        if self.rotation.step == "trust":
            age = time.time() - (self.rotation.state / "step").stat().st_mtime
            late = [client for client in self.etcd_clients() if client.age > age]
            problem = 'were started before the step "trust", and would not trust the members'
        else:
            old = self.old_keys()
            late = [c for c in self.etcd_clients() if any(key in c.keys for key in old)]
            problem = "still use a certificate of the old CA"
        if late:
            raise CommandError(
                f"these etcd clients {problem}: {client_list.describe(late)}",
                "Give each its directory and restart it. Then repeat this command.",
            )

    def revoke_old_authority(self) -> None:
        """A member that is set up from an outdated directory would trust it again."""
        if self.sessions:
            session, reason = next(iter(self.sessions.values())), "the CA was rotated"
            revocation.revoke(session, self.rotation.directory, sorted(self.old_keys()), reason)
            replicated.settle(self.sessions.values())

    def current_serials(self) -> list[int]:
        """pg_stat_ssl truncates issuers, and two CAs may have one name.  Serials are random."""
        paths = (bundle.directory / "client.crt" for bundle in self.rotation.bundles)
        return [pem.read_certificates(path)[0].serial_number for path in paths]

    def warn_of_old_clients(self) -> None:
        query = f"SELECT string_agg(DISTINCT usename, ', ') {OTHER_CERTIFICATES} AND usename <> %s"
        for member, session in self.sessions.items():
            if roles := session.value(query, self.current_serials(), PEER_ROLE):
                warn(f"{member.name}: sessions of these roles use previous certificates: {roles}")

    def end_old_sessions(self) -> None:
        """PostgreSQL verifies a certificate only once.  Members reconnect at once."""
        serials = self.current_serials()
        for member, session in self.sessions.items():
            pids = session.value(f"SELECT array_agg(pid) {OTHER_CERTIFICATES}", serials) or []
            session.rows("SELECT pg_terminate_backend(pid, 10000) FROM unnest(%s::int[]) pid", pids)
            if session.value(f"SELECT true {OTHER_CERTIFICATES} AND pid = ANY (%s)", serials, pids):
                message = f'sessions with old certificates remain on member "{member.name}"'
                raise CommandError(message, "Repeat the command.")
