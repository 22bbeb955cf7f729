"""Revokes certificates in the cluster, and keeps a record of that in the directory of the CA.

A backup has only the revocations that preceded it, and a new cluster has none, so a restore and
"storectl member sync" repeat those of the record.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping
from pathlib import Path

from cryptography import x509

from storectl.access import replicated
from storectl.bundle import Bundle
from storectl.database import Session
from storectl.errors import CommandError
from storectl.files import write_file
from storectl.output import progress
from storectl.pki import issuing, pem, signing

CREDENTIALS = ("client.crt", "client.key", "server.crt", "server.key")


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


def lacking(session: Session, bundle: Bundle | None) -> dict[str, str]:
    """Return the recorded revocations that the cluster does not have."""
    reasons = recorded(bundle.authority) if bundle and bundle.authority else {}
    if not (reasons and replicated.is_available(session)):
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
