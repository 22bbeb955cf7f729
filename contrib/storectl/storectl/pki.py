"""The cluster's certificate authority."""

import ipaddress
import ssl
from collections.abc import Sequence
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import TypeAlias

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from storectl.bundle import Bundle, is_ip_address
from storectl.errors import CommandError
from storectl.files import write_file

CA_DAYS = 3650
CLOCK_SKEW = timedelta(hours=1)
PEM = serialization.Encoding.PEM

PrivateKey: TypeAlias = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey


def read_certificate(path: Path) -> x509.Certificate:
    try:
        return x509.load_pem_x509_certificate(path.read_bytes())
    except ValueError:
        raise CommandError(f"{path} is not a PEM certificate") from None


def expiry(certificate: x509.Certificate) -> datetime:
    # cryptography 42 added the first attribute and deprecated the second.
    end: datetime = getattr(certificate, "not_valid_after_utc", None) or certificate.not_valid_after
    return end.replace(tzinfo=timezone.utc)


def host_names(certificate: x509.Certificate) -> list[str]:
    extension = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
    return [str(name.value) for name in extension.value]


def check_member_bundle(bundle: Bundle) -> None:
    """Refuse certificates that would cut a member off."""
    hint = f'Run "storectl certs --renew", and copy the directory of "{bundle.member.name}" again.'
    for path in (bundle.directory / "server.crt", bundle.directory / "client.crt"):
        if expiry(read_certificate(path)) < datetime.now(timezone.utc):
            raise CommandError(f"{path} has expired", hint)
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(path, path.with_suffix(".key"))
        except OSError as error:
            raise CommandError(f"could not load the key of {path}: {error}", hint) from None


def ensure_key(path: Path) -> PrivateKey:
    """Read or generate a key.  Renewal keeps it, so that only one file has to be replaced."""
    if not path.exists():
        pem = ec.generate_private_key(ec.SECP256R1()).private_bytes(
            PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )
        write_file(path, pem)
    try:
        key = serialization.load_pem_private_key(path.read_bytes(), None)
    except (ValueError, TypeError):
        key = None
    if not isinstance(key, ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey):
        raise CommandError(f"{path} is not an unencrypted EC or RSA key in PEM format")
    return key


def key_id(key: PrivateKey) -> x509.SubjectKeyIdentifier:
    return x509.SubjectKeyIdentifier.from_public_key(key.public_key())


def common_name(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])


def template(key: PrivateKey, end: datetime, *, is_ca: bool) -> x509.CertificateBuilder:
    usage = x509.KeyUsage(
        digital_signature=True,
        key_cert_sign=is_ca,
        crl_sign=is_ca,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )
    return (
        x509.CertificateBuilder()
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(datetime.now(timezone.utc) - CLOCK_SKEW)
        .not_valid_after(end)
        .add_extension(x509.BasicConstraints(is_ca, 0 if is_ca else None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(key_id(key), critical=False)
    )


class Authority:
    """Issues certificates that are valid for a number of days, creating the CA if necessary."""

    def __init__(self, directory: Path, days: int) -> None:
        self.path = directory / "ca.crt"
        self.end = datetime.now(timezone.utc) + timedelta(days)
        key_path = directory / "ca.key"
        if not key_path.exists() and any(directory.glob("**/ca.crt")):
            hint = "Restore the key of the CA, or use another directory for a new cluster."
            raise CommandError(f"{key_path} does not exist", hint)
        self.key = ensure_key(key_path)
        self.name = common_name(f"store CA {key_id(self.key).digest[:4].hex()}")
        if self.path.exists():
            current = read_certificate(self.path)
            if x509.SubjectKeyIdentifier.from_public_key(current.public_key()) != key_id(self.key):
                raise CommandError(f"{key_path} is not the key of {self.path}")
            self.name = current.subject
            if expiry(current) >= self.end:
                return
        # With the same name and key, the old and the new CA certificate are interchangeable.
        builder = template(self.key, self.end + timedelta(CA_DAYS), is_ca=True)
        self.sign(builder.subject_name(self.name), self.path)

    def sign(self, builder: x509.CertificateBuilder, path: Path) -> None:
        issuer = x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(key_id(self.key))
        builder = builder.issuer_name(self.name).add_extension(issuer, critical=False)
        write_file(path, builder.sign(self.key, hashes.SHA256()).public_bytes(PEM), 0o644)

    def issue(self, path: Path, name: str, hosts: Sequence[str] = ()) -> None:
        """Write a server certificate for hosts or, without any, a client certificate.

        No certificate has both purposes: a client's common name is a role, and a member must
        not be able to log in as the role that happens to have its name.
        """
        purpose = ExtendedKeyUsageOID.SERVER_AUTH if hosts else ExtendedKeyUsageOID.CLIENT_AUTH
        builder = (
            template(ensure_key(path.with_suffix(".key")), self.end, is_ca=False)
            .subject_name(common_name(name))
            .add_extension(x509.ExtendedKeyUsage([purpose]), critical=False)
        )
        if hosts:
            names = [
                x509.IPAddress(ipaddress.ip_address(h)) if is_ip_address(h) else x509.DNSName(h)
                for h in hosts
            ]
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
        self.sign(builder, path)
