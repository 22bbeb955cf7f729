"""The cluster's certificate authority.

ca.crt lists every trusted CA, in any order.  The one whose key is in ca.key signs.
"""

import ipaddress
from collections.abc import Sequence
from datetime import datetime, timedelta, timezone
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, padding, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID, SignatureAlgorithmOID

from storectl.bundle import Bundle, is_ip_address
from storectl.errors import CommandError
from storectl.output import warn
from storectl.pki import handshake, pem
from storectl.pki.handshake import Identity
from storectl.pki.pem import PrivateKey, expiry

CA_DAYS = 3650
CLOCK_SKEW = timedelta(hours=1)
ROTATE = 'To change to another CA, run "storectl certs --rotate-ca trust".'


def host_names(certificate: x509.Certificate) -> list[str]:
    values = (extension.value for extension in certificate.extensions)
    names = (value for value in values if isinstance(value, x509.SubjectAlternativeName))
    return [str(name.value) for name in next(names, ())]


def public_key(holder: x509.Certificate | PrivateKey) -> bytes:
    form = serialization.PublicFormat.SubjectPublicKeyInfo
    return bytes(holder.public_key().public_bytes(serialization.Encoding.DER, form))


def is_issued_by(certificate: x509.Certificate, issuer: x509.Certificate) -> bool:
    """Check the signature too, because tools such as kubeadm give all their CAs one name."""
    if certificate.issuer != issuer.subject:
        return False
    key, signed = issuer.public_key(), (certificate.signature, certificate.tbs_certificate_bytes)
    try:
        if isinstance(key, ed25519.Ed25519PublicKey | ed448.Ed448PublicKey):
            key.verify(*signed)
        elif certificate.signature_algorithm_oid == SignatureAlgorithmOID.RSASSA_PSS:
            pass  # cryptography 38 does not expose the parameters
        elif (digest := certificate.signature_hash_algorithm) is None:
            return False
        elif isinstance(key, rsa.RSAPublicKey):
            key.verify(*signed, padding.PKCS1v15(), digest)
        elif isinstance(key, ec.EllipticCurvePublicKey):
            key.verify(*signed, ec.ECDSA(digest))
    except InvalidSignature:
        return False
    return True


def is_trusted(chain: list[x509.Certificate], trusted: list[x509.Certificate]) -> bool:
    """Tell whether one of some CAs signed a certificate or its chain, whatever their dates are."""
    return any(is_issued_by(certificate, ca) for certificate in chain for ca in trusted)


def check_member_bundle(bundle: Bundle) -> None:
    """Refuse certificates that would cut a member off."""
    hint = f'Run "storectl certs --renew", and copy the directory of "{bundle.member.name}" again.'
    trust = (bundle.directory / "ca.crt").read_bytes()
    for path in (bundle.directory / "server.crt", bundle.directory / "client.crt"):
        if expiry(pem.read_certificates(path)[0]) < datetime.now(timezone.utc):
            raise CommandError(f"{path} has expired", hint)
        if reason := handshake.failure(trust, Identity.read(path), is_server=path.stem == "server"):
            raise CommandError(f"{path} is not valid with its key and CA: {reason}", hint)


def acceptance(installed: Path, files: dict[str, bytes]) -> list[bool]:
    """Tell whether a member with new files accepts one with the installed ones, and the reverse."""
    old = {name: pem.read_certificates(installed / name) for name in ("ca.crt", "client.crt")}
    new = {name: pem.parse_certificates(files[name], name) for name in old}
    return [is_trusted(a["client.crt"], b["ca.crt"]) for a, b in ((old, new), (new, old))]


def can_replace(installed: Path, files: dict[str, bytes]) -> bool:
    return all(acceptance(installed, files))


def missing_from(
    authorities: Sequence[x509.Certificate], trusted: Sequence[x509.Certificate]
) -> list[x509.Certificate]:
    """Compare keys, because a renewed CA is the same CA."""
    return [ca for ca in authorities if public_key(ca) not in map(public_key, trusted)]


def generate_key() -> PrivateKey:
    return ec.generate_private_key(ec.SECP256R1())


def key_id(key: PrivateKey) -> x509.SubjectKeyIdentifier:
    return x509.SubjectKeyIdentifier.from_public_key(key.public_key())


def common_name(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])


def generated_name(key: PrivateKey) -> x509.Name:
    return common_name(f"store CA {key_id(key).digest[:4].hex()}")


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


def is_edwards(key: PrivateKey) -> bool:
    return isinstance(key, ed25519.Ed25519PrivateKey | ed448.Ed448PrivateKey)


def sign(builder: x509.CertificateBuilder, key: PrivateKey) -> x509.Certificate:
    return builder.sign(key, None if is_edwards(key) else hashes.SHA256())


def generate_ca(key: PrivateKey, days: int) -> x509.Certificate:
    """All certificates that this makes for one key are interchangeable."""
    name, end = generated_name(key), datetime.now(timezone.utc) + timedelta(days + CA_DAYS)
    identifier = x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(key_id(key))
    builder = template(key, end, is_ca=True).subject_name(name).issuer_name(name)
    return sign(builder.add_extension(identifier, critical=False), key)


def find_chain(
    trusted: list[x509.Certificate], key: PrivateKey, source: Path, key_source: Path
) -> list[x509.Certificate]:
    """Return the CA that has a key, and its issuers up to the root."""
    own = [ca for ca in trusted if public_key(ca) == public_key(key)]
    if not own:
        raise CommandError(f"{key_source} is not the key of {source}")
    chain = [max(own, key=expiry)]
    while not is_issued_by(chain[-1], chain[-1]):
        issuers = [ca for ca in trusted if ca not in chain and is_issued_by(chain[-1], ca)]
        if not issuers:
            raise CommandError(
                f'{source} lacks the certificate of "{chain[-1].issuer.rfc4514_string()}"',
                "Append the chain of an intermediate CA up to the root, which PostgreSQL requires.",
            )
        chain.append(max(issuers, key=expiry))
    return chain


class Authority:
    """Issues and verifies certificates in memory, so that a refusal changes no file."""

    def __init__(self, trust: bytes, key: PrivateKey, days: int, *sources: Path) -> None:
        self.trust = pem.public_part(trust)
        self.key = key
        self.chain = find_chain(pem.parse_certificates(trust, sources[0]), key, *sources)
        now = datetime.now(timezone.utc)
        self.wanted_end = now + timedelta(days)
        current = self.chain[0]
        if current.issuer == generated_name(key) and expiry(current) < self.wanted_end:
            self.chain = [generate_ca(key, days)]
            self.trust = self.trust.replace(pem.encode([current]), b"") + pem.encode(self.chain)
        first = min(self.chain, key=expiry)
        self.end = min(self.wanted_end, expiry(first))
        if self.end < now:
            raise CommandError(
                f'CA "{first.subject.rfc4514_string()}" expired on {self.end.date()}',
                f"Put its renewed certificate into {sources[0]}. {ROTATE}",
            )

    @classmethod
    def load(cls, directory: Path, days: int) -> "Authority":
        """Generate the CA if the directory has none."""
        path, key_path = directory / "ca.crt", directory / "ca.key"
        copies = [each for each in (path, *sorted(directory.glob("*/ca.crt"))) if each.exists()]
        if copies and not key_path.exists():
            hint = f"Restore the CA's key, or use another directory for a new cluster. {ROTATE}"
            raise CommandError(f"{key_path} does not exist", hint)
        key = pem.read_key(key_path, is_ca=True) if key_path.exists() else generate_key()
        trust = copies[0].read_bytes() if copies else pem.encode([generate_ca(key, days)])
        return cls(trust, key, days, copies[0] if copies else path, key_path)

    def warn_of_limits(self) -> None:
        if self.end < self.wanted_end:
            warn(f"the CA expires on {self.end.date()}, and so do the new certificates")
        if len(self.chain) > 1:
            root = self.chain[-1].subject.rfc4514_string()
            warn(f'every CA under "{root}" can issue certificates for any role, even a superuser')
        if is_edwards(self.key):
            warn("with an EdDSA CA, libpq clients that use a password need channel_binding=disable")

    def subject(self, name: str) -> x509.Name:
        """Begin with the attributes that a name constraint requires."""
        for extension in (each.value for ca in self.chain for each in ca.extensions):
            if isinstance(extension, x509.NameConstraints):
                for tree in extension.permitted_subtrees or ():
                    # PostgreSQL takes the first common name for the role.
                    if isinstance(tree, x509.DirectoryName) and not (
                        tree.value.get_attributes_for_oid(NameOID.COMMON_NAME)
                    ):
                        return x509.Name([*tree.value.rdns, *common_name(name).rdns])
        return common_name(name)

    def issue(self, key: PrivateKey, name: str, hosts: Sequence[str] = ()) -> bytes:
        """Return a server certificate for hosts or, without any, a client certificate.

        No certificate has both purposes: a client's common name is a role, and a member must
        not be able to log in as the role that happens to have its name.
        """
        purpose = ExtendedKeyUsageOID.SERVER_AUTH if hosts else ExtendedKeyUsageOID.CLIENT_AUTH
        builder = (
            template(key, self.end, is_ca=False)
            .subject_name(self.subject(name))
            .issuer_name(self.chain[0].subject)
            .add_extension(x509.ExtendedKeyUsage([purpose]), critical=False)
        )
        # A CA chooses its key identifier freely, and verifiers compare the bytes.
        for extension in self.chain[0].extensions:
            if isinstance(extension.value, x509.SubjectKeyIdentifier):
                identifier = x509.AuthorityKeyIdentifier(extension.value.digest, None, None)
                builder = builder.add_extension(identifier, critical=False)
        if hosts:
            names = [
                x509.IPAddress(ipaddress.ip_address(h)) if is_ip_address(h) else x509.DNSName(h)
                for h in hosts
            ]
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
        return pem.encode([sign(builder, self.key), *self.chain[:-1]])

    def failure(self, identity: Identity, *, is_server: bool) -> str | None:
        """Tell why a certificate is not a working one of this CA, if it is not."""
        if reason := handshake.failure(self.trust, identity, is_server=is_server):
            return reason
        certificate = pem.parse_certificates(identity.certificate, "a certificate")[0]
        return None if is_issued_by(certificate, self.chain[0]) else "issued by another CA"
