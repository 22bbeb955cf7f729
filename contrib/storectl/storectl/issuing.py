"""Maintains the directory that holds the CA and the bundles of all members and clients."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from storectl import pki
from storectl.bundle import (
    ADMIN_ROLE,
    DESCRIPTION,
    PEER_ROLE,
    Bundle,
    Member,
    check_name,
    host_and_port,
)
from storectl.cluster_id import founding_time
from storectl.errors import CommandError, Exit
from storectl.files import write_file


@dataclass
class Request:
    """Changes to the directory; see the options of "storectl certs"."""

    directory: Path
    members: Sequence[Member] = ()
    clients: Sequence[str] = ()
    san: Sequence[str] = ()
    forget: Sequence[str] = ()
    database: str | None = None
    days: int = 365
    renew: bool = False


def check_distinct(what: str, values: list[str]) -> None:
    for value, count in Counter(values).items():
        if count > 1:
            raise CommandError(f'{what} "{value}" is reserved or used twice', code=Exit.USAGE)


def plan(request: Request) -> list[Bundle]:
    """Combine a request with the bundles that exist."""
    paths = sorted(request.directory.glob(f"*/{DESCRIPTION}"))
    existing = [Bundle.load(path.parent) for path in paths]
    given = list(request.members)
    check_distinct("name", [member.name for member in given])
    known = [member for bundle in existing for member in bundle.members]
    by_name = {member.name: member for member in known + given}
    for name in request.forget:
        if by_name.pop(name, None) is None:
            raise CommandError(f'member "{name}" is not listed in {request.directory}')
    members = list(by_name.values())
    if not members:
        hint = 'List them, as in "storectl certs a=10.0.0.1 b=10.0.0.2 c=10.0.0.3".'
        raise CommandError(f"{request.directory} lists no members", hint, Exit.USAGE)

    clients = sorted({*request.clients, *(b.name for b in existing if b.name == b.role)})
    for name in clients:
        check_name(name)
    check_distinct("name", [*by_name, *clients, "admin", "ca.crt", "ca.key", PEER_ROLE])
    check_distinct(
        "address", [host_and_port(m.host, port) for m in members for port in (m.port, m.etcd_port)]
    )
    database = request.database or (existing[0].database if existing else "postgres")
    roles = dict.fromkeys(by_name, PEER_ROLE) | {"admin": ADMIN_ROLE} | {c: c for c in clients}
    # storectl.recording may have been interrupted between two bundles.
    recorded = [bundle.cluster_id for bundle in existing if bundle.cluster_id]
    cluster_id = max(recorded, key=founding_time, default=None)
    return [
        Bundle(request.directory / name, name, role, database, members, cluster_id)
        for name, role in roles.items()
    ]


def write_bundle(authority: pki.Authority, bundle: Bundle, request: Request) -> bool:
    """Tell whether a certificate was issued."""

    def is_due(path: Path) -> bool:
        return request.renew or not (path.exists() and path.with_suffix(".key").exists())

    bundle.directory.mkdir(mode=0o700, exist_ok=True)
    write_file(bundle.directory / "ca.crt", authority.path.read_bytes(), 0o644)
    client = bundle.directory / "client.crt"
    issued = is_due(client) or not (bundle.directory / DESCRIPTION).exists()
    if issued:
        authority.issue(client, bundle.role)
    if bundle.role == PEER_ROLE:
        server = bundle.directory / "server.crt"
        before = pki.host_names(pki.read_certificate(server)) if server.exists() else []
        # The member's own host comes first, and is dropped when the member moves.
        wanted = [bundle.member.host, "localhost", "127.0.0.1", *before[1:], *request.san]
        hosts = list(dict.fromkeys(wanted))
        if is_due(server) or hosts != before:
            authority.issue(server, bundle.name, hosts)
            issued = True
    bundle.save()
    return issued


def issue(request: Request) -> list[tuple[Bundle, bool]]:
    """Return all bundles, and whether each has a new certificate."""
    bundles = plan(request)
    request.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    authority = pki.Authority(request.directory, request.days)
    for name in request.forget:
        (request.directory / name / DESCRIPTION).unlink(missing_ok=True)
    return [(bundle, write_bundle(authority, bundle, request)) for bundle in bundles]
