"""Maintains the directory that holds the CA and the bundles of all members and clients."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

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
from storectl.output import progress
from storectl.pki import pem, signing
from storectl.pki.handshake import Identity

ROTATION = "ca.rotation"
REVOKED = "ca.revoked"
RESERVED = ("admin", "ca.crt", "ca.key", ROTATION, REVOKED, PEER_ROLE)
# A server certificate has as many of these names as the constraints of the CA permit.
LOOPBACK = (("localhost", "127.0.0.1"), ("localhost",), ("127.0.0.1",), ())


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
        check_name(name)
        # An earlier run leaves the certificates behind.
        was_member = (request.directory / name / "server.crt").exists()
        if by_name.pop(name, None) is None and not was_member:
            raise CommandError(f'member "{name}" is not listed in {request.directory}')
    members = list(by_name.values())
    if not members:
        hint = (
            "Name the directory of your CA with -d. For a new cluster, list its members, as in"
            ' "storectl certs a=10.0.0.1 b=10.0.0.2 c=10.0.0.3".'
        )
        raise CommandError(f"{request.directory} lists no members", hint, Exit.USAGE)

    clients = sorted({*request.clients, *(b.name for b in existing if b.name == b.role)})
    for name in clients:
        check_name(name)
    check_distinct("name", [*by_name, *clients, *RESERVED])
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


def is_working(authority: signing.Authority, path: Path) -> bool:
    if not (path.exists() and path.with_suffix(".key").exists()):
        return False
    return authority.failure(Identity.read(path), is_server=path.stem == "server") is None


def certify(
    authority: signing.Authority, path: Path, name: str, choices: Sequence[Sequence[str]] = ((),)
) -> dict[Path, bytes]:
    """Return the files of a certificate for the first choice of hosts that verifies.

    An existing key is kept, so that a member has to replace only one file.
    """
    key_path = path.with_suffix(".key")
    key = pem.read_key(key_path) if key_path.exists() else signing.generate_key()
    for hosts in choices:
        identity = Identity(authority.issue(key, name, hosts), pem.encode_key(key))
        reason = authority.failure(identity, is_server=bool(hosts))
        if reason is None:
            new_key = {} if key_path.exists() else {key_path: identity.key}
            return new_key | {path: identity.certificate}
    hint = "Use a CA that is valid now, and may sign certificates for TLS servers and clients."
    if "subtree" in str(reason):
        hint = "Use names that the CA's name constraints permit."
        hint += f" To drop earlier --san names, delete {path}." if hosts and path.exists() else ""
    raise CommandError(f"the CA cannot issue {path} for {', '.join(hosts) or name}: {reason}", hint)


def server_files(
    authority: signing.Authority, bundle: Bundle, request: Request
) -> dict[Path, bytes]:
    path = bundle.directory / "server.crt"
    before = signing.host_names(pem.read_certificates(path)[0]) if path.exists() else []
    # The member's own host comes first, and is dropped when the member moves.
    own = bundle.member.host
    has_names = before[:1] == [own] and set(request.san) <= set(before)
    # "storectl init" tells a former address from a new one by the age of the certificate.
    is_listed = (bundle.directory / DESCRIPTION).exists()
    has_moved = is_listed and bundle.member not in Bundle.load(bundle.directory).members
    if has_names and not (request.renew or has_moved) and is_working(authority, path):
        return {}
    extra = [*(host for host in before[1:] if host not in LOOPBACK[0]), *request.san]
    choices = [list(dict.fromkeys([own, *loopback, *extra])) for loopback in LOOPBACK]
    return certify(authority, path, bundle.name, choices)


def new_files(authority: signing.Authority, bundle: Bundle, request: Request) -> dict[Path, bytes]:
    """Return the keys and certificates that a bundle needs, without writing them."""
    files = server_files(authority, bundle, request) if bundle.role == PEER_ROLE else {}
    client = bundle.directory / "client.crt"
    is_listed = (bundle.directory / DESCRIPTION).exists()
    if request.renew or not (is_listed and is_working(authority, client)):
        files |= certify(authority, client, bundle.role)
    return files


def check(request: Request, authority: signing.Authority | None = None) -> None:
    """Raise the error that issue() would, without changing anything."""
    bundles = plan(request)
    authority = authority or signing.Authority.load(request.directory, request.days)
    for bundle in bundles:
        new_files(authority, bundle, request)


def certificates_of(bundle: Bundle) -> list[Path]:
    names = ("client.crt", "server.crt") if bundle.role == PEER_ROLE else ("client.crt",)
    return [bundle.directory / name for name in names]


def save_authority(authority: signing.Authority, directory: Path) -> None:
    if directory.resolve().exists() and not directory.exists():
        message = f"{directory} passes through a missing directory"
        raise CommandError(message, f"Use {directory.resolve()}.")
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    if not (directory / "ca.key").exists():
        progress(f"creating a new CA in {directory.absolute()}")
        write_file(directory / "ca.key", pem.encode_key(authority.key))
    path = directory / "ca.crt"
    if not path.exists() or pem.public_part(path.read_bytes()) != authority.trust:
        write_file(path, authority.trust, 0o644)


def issue(request: Request) -> list[tuple[Bundle, bool]]:
    """Return all bundles, and whether each has a new certificate.

    A certificate is kept only if it works, so a repetition repairs an interrupted run.
    """
    bundles = plan(request)
    authority = signing.Authority.load(request.directory, request.days)
    changes = [(bundle, new_files(authority, bundle, request)) for bundle in bundles]
    save_authority(authority, request.directory)
    for name in request.forget:
        (request.directory / name / DESCRIPTION).unlink(missing_ok=True)
    for bundle, files in changes:
        bundle.directory.mkdir(mode=0o700, exist_ok=True)
        write_file(bundle.directory / "ca.crt", authority.trust, 0o644)
        for path, content in files.items():
            write_file(path, content, 0o600 if path.suffix == ".key" else 0o644)
        bundle.save()
    for path in (path for bundle in bundles for path in certificates_of(bundle)):
        if not is_working(authority, path):
            raise CommandError(f"{path} was changed meanwhile", "Repeat the command.")
    if any(files for _, files in changes):
        authority.warn_of_limits()
    return [(bundle, bool(files)) for bundle, files in changes]
