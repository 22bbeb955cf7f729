"""Verifies certificates by a TLS handshake in memory.

Members use OpenSSL, and so does this check.  It therefore applies the same rules for chains,
name constraints, purposes, dates and key sizes, and proves that a key matches its certificate.
"""

import os
import ssl
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

ROUND_TRIPS = 3


@contextmanager
def private_file(content: bytes) -> Iterator[str]:
    """Yield the path of a file that disappears with this process, even if that is killed."""
    in_memory = hasattr(os, "memfd_create")
    with os.fdopen(os.memfd_create("pem"), "wb") if in_memory else tempfile.TemporaryFile() as file:
        os.fchmod(file.fileno(), 0o600)
        file.write(content)
        file.seek(0)
        yield f"/dev/fd/{file.fileno()}"


@dataclass(frozen=True)
class Identity:
    """A certificate with its intermediate CAs, and its key, in PEM format."""

    certificate: bytes
    key: bytes

    @classmethod
    def read(cls, certificate: Path) -> "Identity":
        return cls(certificate.read_bytes(), certificate.with_suffix(".key").read_bytes())

    def load_into(self, context: ssl.SSLContext) -> None:
        with private_file(self.certificate) as certificate, private_file(self.key) as key:
            context.load_cert_chain(certificate, key, password="")


def client_context(trust: bytes | None, identity: Identity | None) -> ssl.SSLContext:
    """With None, trust the CAs of the system."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if trust is None:
        context.load_default_certs()
    else:
        with private_file(trust) as path:
            context.load_verify_locations(path)
    if identity:
        identity.load_into(context)
    return context


def shake_hands(client: ssl.SSLContext, server: ssl.SSLContext) -> None:
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = (client.wrap_bio(down, up), server.wrap_bio(up, down, server_side=True))
    for end in ends * ROUND_TRIPS:
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    for end in ends:
        end.do_handshake()


def failure(trust: bytes, identity: Identity, *, is_server: bool) -> str | None:
    """Tell why a peer that trusts some CAs would refuse a server or a client, if it would."""
    try:
        client = client_context(trust, None if is_server else identity)
        client.check_hostname = False
        server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        identity.load_into(server)
        if not is_server:
            # A handshake needs a server certificate, but only the client's is under test.
            client.verify_mode, server.verify_mode = ssl.CERT_NONE, ssl.CERT_REQUIRED
            with private_file(trust) as path:
                server.load_verify_locations(path)
        shake_hands(client, server)
    except ssl.SSLCertVerificationError as error:
        return error.verify_message
    except ssl.SSLError as error:
        return (error.reason or "invalid PEM data").lower().replace("_", " ")
    return None
