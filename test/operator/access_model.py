"""Who may do what, as plainly as it can be said, and how to ask a member the same."""

import base64
import http.client
import json
import ssl
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import psycopg2

from machine import Machine
from network import ETCD_PORT, SQL_PORT

# An access, and a namespace or key prefix: ("write", "shop"), ("read-keys", "/blue/").
Right = tuple[str, str]

READ = "SELECT store.get('Probe', 'present', %s) IS NOT NULL"
WRITE = "SELECT op = 'NoOp' FROM store.delete('Probe', 'absent', %s)"


@dataclass(frozen=True)
class Credential:
    role: str
    secret: Path | str  # a copy of a certificate directory, or a password


@dataclass
class Model:
    grants: dict[str, set[Right]] = field(default_factory=dict)  # by role
    current: dict[str, Credential] = field(default_factory=dict)

    def rights(self, credential: Credential) -> set[Right]:
        if self.current.get(credential.role) != credential:
            return set()
        grants = self.grants[credential.role]
        return grants | {(access.replace("write", "read"), scope) for access, scope in grants}


class Caller:
    """One credential at one member.  It verifies no server, so each refusal is the server's."""

    def __init__(self, credential: Credential, machine: Machine) -> None:
        self.credential = credential
        self.host = machine.host
        self.session: Any = None
        self.endpoint: http.client.HTTPSConnection | None = None

    def hang_up(self) -> None:
        for connection in (self.session, self.endpoint):
            if connection is not None:
                connection.close()
        self.session = self.endpoint = None

    def connect(self) -> Any:
        secret = self.credential.secret
        login = {"password": secret}
        if isinstance(secret, Path):
            login = {"sslcert": secret / "client.crt", "sslkey": secret / "client.key"}
        return psycopg2.connect(
            host=self.host,
            port=SQL_PORT,
            dbname="postgres",
            user=self.credential.role,
            sslmode="require",
            connect_timeout=20,
            options="-c store.request_timeout=2s",
            **login,
        )

    def may_query(self, query: str, namespace: str) -> bool:
        try:
            with closing(self.session.cursor()) as cursor:
                cursor.execute(query, [namespace])
                return bool(cursor.fetchone()[0])
        except psycopg2.Error:
            return False

    def object_rights(self, namespaces: list[str]) -> set[Right]:
        if self.session is None or self.session.closed:
            try:
                self.session = self.connect()
            except psycopg2.OperationalError:
                return set()
            self.session.autocommit = True
        queries = {"read": READ, "write": WRITE}
        return {(a, n) for a, q in queries.items() for n in namespaces if self.may_query(q, n)}

    def may_call(self, method: str, prefix: str) -> bool:
        assert self.endpoint is not None
        body = {"key": base64.b64encode(f"{prefix}absent".encode()).decode()}
        self.endpoint.request("POST", f"/v3/kv/{method}", json.dumps(body))
        response = self.endpoint.getresponse()
        response.read()
        return response.status == 200

    def key_rights(self, prefixes: list[str]) -> set[Right]:
        directory, found = self.credential.secret, set[Right]()
        if not isinstance(directory, Path):
            return found
        if self.endpoint is None:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
            tls.load_cert_chain(directory / "client.crt", directory / "client.key")
            self.endpoint = http.client.HTTPSConnection(
                self.host, ETCD_PORT, timeout=5, context=tls
            )
        try:
            for access, method in (("read-keys", "range"), ("write-keys", "deleterange")):
                found.update((access, each) for each in prefixes if self.may_call(method, each))
        except (OSError, http.client.HTTPException):
            self.endpoint.close()
        return found
