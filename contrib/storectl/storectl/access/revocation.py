"""Revokes certificates in the cluster, and keeps a record of that in the directory of the CA.

A backup has only the revocations that preceded it, and a new cluster has none, so a restore and
"storectl member sync" repeat those of the record.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path

import psycopg
from cryptography import x509

from storectl.bundle import Bundle
from storectl.database import Session
from storectl.errors import CommandError
from storectl.files import write_file
from storectl.output import progress
from storectl.pki import expiry, issuing, pem, signing

CREDENTIALS = ("client.crt", "client.key", "server.crt", "server.key")
HANDSHAKE_SECONDS = 2
SERVER_LIST = "store_revoked_keys"


def key_of(certificate: x509.Certificate) -> str:
    """The same as store.public_key()."""
    return hashlib.sha256(signing.public_key(certificate)).hexdigest()


def keys_in(directory: Path) -> list[str]:
    """Return the keys of the certificates in the directory of a member or client."""
    paths = (directory / name for name in CREDENTIALS if name.endswith(".crt"))
    return [key_of(pem.read_certificates(path)[0]) for path in paths if path.exists()]


def recorded(authority: Path) -> dict[str, str]:
    """Return the reasons by key."""
    path = authority / issuing.REVOKED
    try:
        return {str(key): str(reason) for key, reason in json.loads(path.read_bytes()).items()}
    except FileNotFoundError:
        return {}
    except (ValueError, AttributeError) as error:
        raise CommandError(f"{path} is malformed: {error}") from None


def save(authority: Path, reasons: Mapping[str, str]) -> None:
    write_file(authority / issuing.REVOKED, f"{json.dumps(reasons, indent=4)}\n".encode(), 0o644)


def revoke(session: Session, authority: Path | None, keys: Iterable[str], reason: str) -> None:
    for key in keys:
        session.rows("SELECT store.revoke_certificate(%s, %s)", key, reason)
        if authority:
            save(authority, {key: reason} | recorded(authority))


def unrevoke(session: Session, authority: Path, keys: Iterable[str]) -> None:
    for key in keys:
        session.rows("SELECT store.unrevoke_certificate(%s)", key)
        if key in (reasons := recorded(authority)):
            del reasons[key]
            save(authority, reasons)


def revoked_keys(session: Session) -> set[str]:
    return {row["public_key"] for row in session.rows("TABLE store.revoked_certificates")}


def refused_keys(session: Session) -> set[str]:
    """Return the keys that a server refuses, or none if its table is locked or damaged."""
    with suppress(psycopg.Error), session.transaction():
        session.rows("SET LOCAL lock_timeout = '1s'; SET LOCAL store.read_consistency = local")
        if session.has_extension() and session.value("SHOW store.certificate_revocation") == "on":
            return revoked_keys(session)
    return set()


def listed_keys(data: Path) -> set[str]:
    """Return the keys that the server of this data directory refused when it last ran."""
    path = data / SERVER_LIST
    return set(path.read_text(errors="replace").split()) if path.exists() else set()


def has_key_among(keys: set[str], host: str, port: int) -> bool:
    """Tell whether the server at an address presents one of these keys."""
    if not keys:
        return False
    try:
        text = expiry.server_certificate({"host": host, "port": str(port)}, HANDSHAKE_SECONDS)
    except OSError:
        return False
    return bool(text) and key_of(x509.load_pem_x509_certificate(text)) in keys


def check_members(sessions: Iterable[Session]) -> None:
    """Refuse to rebuild members from each other while one of them is cut off."""
    refused = {session: refused_keys(session) for session in sessions}
    for session in refused:
        keys = set().union(*(refused[other] for other in refused if other is not session))
        if has_key_among(keys, session.connection.info.host, session.connection.info.port):
            name = session.value("SHOW store.node_name")
            raise CommandError(
                f'"{name}" uses a revoked key, so the members cannot connect to each other',
                f'Copy its current directory to it, and run "storectl init certs/{name}" there.'
                " Then repeat this command.",
            )


def lacking(session: Session, bundle: Bundle | None) -> dict[str, str]:
    """Return the recorded revocations that the cluster does not have."""
    reasons = recorded(bundle.authority) if bundle and bundle.authority else {}
    if not reasons:
        return {}
    return {key: reasons[key] for key in sorted(reasons.keys() - revoked_keys(session))}


def repeat_recorded(session: Session, bundle: Bundle | None) -> None:
    reasons = lacking(session, bundle)
    for key, reason in reasons.items():
        revoke(session, None, [key], reason)
    if reasons:
        progress(f"repeated {len(reasons)} revocations of certificates that the cluster lacked")


def delete_credentials(directory: Path) -> None:
    """Delete the keys first: "storectl certs" would issue a new certificate for a remaining one."""
    for name in sorted(CREDENTIALS, key=lambda name: name.endswith(".crt")):
        (directory / name).unlink(missing_ok=True)
