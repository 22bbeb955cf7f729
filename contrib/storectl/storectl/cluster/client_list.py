"""The etcd clients that are connected to the members; see src/endpoint/client_list.c."""

import http.client
import ssl
from collections.abc import Iterable
from contextlib import closing, suppress
from dataclasses import dataclass

from storectl.bundle import Bundle, Member

TIMEOUT = 10


@dataclass(frozen=True)
class Client:
    address: str
    age: float  # of the connection, in seconds
    keys: str  # of its certificate's chain
    name: str


def of_member(bundle: Bundle, member: Member) -> list[Client]:
    """Raises OSError if the member does not tell."""
    files = bundle.credentials()
    tls = ssl.create_default_context(cafile=files["sslrootcert"])
    tls.load_cert_chain(files["sslcert"], files["sslkey"])
    client = http.client.HTTPSConnection(
        member.host, member.etcd_port, timeout=TIMEOUT, context=tls
    )
    try:
        with closing(client):
            client.request("GET", "/clients")
            response = client.getresponse()
            text = response.read().decode(errors="replace")
    except http.client.HTTPException as error:
        raise OSError(str(error)) from None
    if response.status != http.client.OK:
        raise OSError(text.strip())
    lines = (line.split("\t") for line in text.split("\n")[1:-1])
    return [Client(address, int(age) / 1000, keys, name) for address, age, keys, name in lines]


def connected(bundle: Bundle) -> list[Client]:
    """Return those of the members that tell."""
    clients: list[Client] = []
    for member in bundle.members:
        with suppress(OSError):
            clients += of_member(bundle, member)
    return clients


def describe(clients: Iterable[Client]) -> str:
    return ", ".join(sorted({f"{c.name or 'a client'} at {c.address}" for c in clients}))
