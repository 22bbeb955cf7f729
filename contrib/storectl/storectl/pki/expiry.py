"""Finds the expired certificate behind a failed connection, which libpq does not name."""

import os
import socket
import ssl
import struct
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime, timezone
from pathlib import Path

SSL_REQUEST = struct.pack("!II", 8, 80877103)
PEM_END = b"-----END CERTIFICATE-----"
# libpq's option, environment variable and default, for each file of the client.
CLIENT_FILES = {
    "client": ("sslcert", "PGSSLCERT", "~/.postgresql/postgresql.crt"),
    "CA": ("sslrootcert", "PGSSLROOTCERT", "~/.postgresql/root.crt"),
}


def expiry_date(pem: bytes) -> str | None:
    """Return the date on which a certificate in PEM text expired without a successor there."""
    # This import takes longer than a whole survey of healthy members.
    from cryptography import x509

    from storectl.pki.pem import expiry

    ends: dict[x509.Name, datetime] = {}
    for block in pem.split(PEM_END)[:-1]:
        with suppress(ValueError, x509.InvalidVersion):
            certificate = x509.load_pem_x509_certificate(block + PEM_END)
            end = expiry(certificate)
            ends[certificate.subject] = max(end, ends.get(certificate.subject, end))
    past = [end for end in ends.values() if end < datetime.now(timezone.utc)]
    return min(past).date().isoformat() if past else None


def server_certificate(parameters: Mapping[str, str], timeout: float) -> bytes:
    """Fetch it without verification.  Nothing but the handshake is sent."""
    host = parameters.get("hostaddr") or parameters.get("host") or os.getenv("PGHOST", "")
    port = parameters.get("port") or os.getenv("PGPORT", "5432")
    if not host or host.startswith(("/", "@")):
        return b""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with socket.create_connection((host, int(port)), timeout) as plain:
        plain.sendall(SSL_REQUEST)
        if plain.recv(1) != b"S":
            return b""
        with context.wrap_socket(plain) as secure:
            return ssl.DER_cert_to_PEM_cert(secure.getpeercert(binary_form=True) or b"").encode()


def find_expired(parameters: Mapping[str, str], timeout: float) -> list[str]:
    """Describe the expired certificates of a connection that failed in TLS."""
    found = []
    for kind, (option, variable, default) in CLIENT_FILES.items():
        path = Path(parameters.get(option) or os.getenv(variable) or os.path.expanduser(default))
        with suppress(OSError):
            if date := expiry_date(path.read_bytes()):
                found.append(f"the {kind} certificate {path} expired on {date}")
    with suppress(OSError, ValueError):
        if date := expiry_date(server_certificate(parameters, timeout)):
            found.append(f"the server's certificate expired on {date}")
    return found
