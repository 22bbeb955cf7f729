"""Reads certificates and private keys from PEM files, which may hold both, and other text."""

import getpass
import os
import re
import sys
import warnings
from datetime import datetime, timezone
from functools import cache
from pathlib import Path
from typing import TypeAlias

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, rsa

from storectl.errors import CommandError

PEM = serialization.Encoding.PEM
PASSPHRASE = "STORECTL_CA_PASSPHRASE"
BLOCK = re.compile(rb"-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \1-----", re.S)

# Some existing CAs have the serial number 0, which OpenSSL accepts.
warnings.filterwarnings("ignore", "Parsed a (negative )?serial number")

PrivateKey: TypeAlias = (
    ec.EllipticCurvePrivateKey
    | rsa.RSAPrivateKey
    | ed25519.Ed25519PrivateKey
    | ed448.Ed448PrivateKey
)


def blocks(text: bytes, label: bytes) -> list[bytes]:
    """Return the blocks whose label matches a pattern, without indentation or carriage returns."""
    return [
        b"".join(line.strip() + b"\n" for line in match[0].splitlines())
        for match in BLOCK.finditer(text)
        if re.fullmatch(label, match[1])
    ]


def public_part(text: bytes) -> bytes:
    """Return what a CA file may pass on to members and clients."""
    return b"".join(blocks(text, rb"CERTIFICATE|X509 CRL"))


def parse_certificates(text: bytes, source: object) -> list[x509.Certificate]:
    found = blocks(text, rb"CERTIFICATE")
    try:
        certificates = [x509.load_pem_x509_certificate(block) for block in found]
        for certificate in certificates:
            # These are parsed on first use.
            _ = certificate.subject, certificate.issuer, certificate.extensions
            certificate.public_key()
    except (
        ValueError,
        KeyError,
        TypeError,
        UnsupportedAlgorithm,
        x509.DuplicateExtension,
        x509.InvalidVersion,
        x509.UnsupportedGeneralNameType,
    ) as error:
        raise CommandError(f"{source} has an invalid certificate: {error}") from None
    if len(found) < text.count(b"-----BEGIN CERTIFICATE-----"):
        raise CommandError(f"{source} has an incomplete certificate")
    if not certificates:
        hint = 'Convert other formats with "openssl x509".'
        raise CommandError(f"{source} is not a PEM certificate", hint)
    return certificates


def read_certificates(path: Path) -> list[x509.Certificate]:
    return parse_certificates(path.read_bytes(), path)


def encode(certificates: list[x509.Certificate]) -> bytes:
    return b"".join(certificate.public_bytes(PEM) for certificate in certificates)


def expiry(certificate: x509.Certificate) -> datetime:
    # cryptography 42 added the first attribute and deprecated the second.
    end: datetime = getattr(certificate, "not_valid_after_utc", None) or certificate.not_valid_after
    return end.replace(tzinfo=timezone.utc)


def key_block(path: Path) -> bytes:
    found = blocks(path.read_bytes(), rb"(RSA |EC |ENCRYPTED )?PRIVATE KEY")
    if len(found) != 1:
        hint = 'Convert other formats with "openssl pkey".'
        raise CommandError(f"{path} does not hold exactly one private key in PEM format", hint)
    return found[0]


def encode_key(key: PrivateKey) -> bytes:
    form = serialization.PrivateFormat.PKCS8
    return bytes(key.private_bytes(PEM, form, serialization.NoEncryption()))


@cache
def passphrase() -> bytes:
    """Ask once.  A command uses the key of only one CA."""
    text = os.environ.get(PASSPHRASE)
    if text is None and sys.stdin.isatty():
        text = getpass.getpass("Passphrase of the CA's key: ")
    return os.fsencode(text or "")


def read_key(path: Path, *, is_ca: bool = False) -> PrivateKey:
    """Only the key of a CA may be encrypted, because no server has to read it."""
    block = key_block(path)
    is_encrypted = b" ENCRYPTED " in block or b",ENCRYPTED" in block
    hint = f"Enter its passphrase at a terminal, or set {PASSPHRASE}." if is_ca else None
    if is_encrypted and not (is_ca and passphrase()):
        raise CommandError(f"{path} is encrypted", hint)
    try:
        key = serialization.load_pem_private_key(block, passphrase() if is_encrypted else None)
    except (ValueError, TypeError, UnsupportedAlgorithm):
        if is_encrypted:
            raise CommandError(f"could not decrypt {path}", hint) from None
        key = None
    if not isinstance(key, PrivateKey):
        raise CommandError(f"{path} is not a valid RSA, ECDSA, Ed25519 or Ed448 key")
    return key
