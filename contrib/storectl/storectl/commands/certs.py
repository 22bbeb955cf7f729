"""Create or renew the CA and the certificates of members and clients.

  storectl certs a=10.0.0.1 b=10.0.0.2 c=10.0.0.3
  storectl certs --client kube
  storectl certs --renew

Each member and client gets a directory of its own.  Copy a member's directory
to its machine and run "storectl init" on it, also after a renewal.  The "admin"
directory logs in as a superuser; keep it and ca.key off the members.
Existing certificates are kept unless --renew is given or their hosts change.
"""

from argparse import ArgumentParser, Namespace
from collections import Counter
from pathlib import Path

from storectl import arguments, pki
from storectl.bundle import (
    ADMIN_ROLE,
    DESCRIPTION,
    MEMBER_SYNTAX,
    PEER_ROLE,
    Bundle,
    Member,
    check_host,
    check_name,
    host_and_port,
)
from storectl.errors import CommandError, Exit
from storectl.files import write_file
from storectl.output import Table, report

MAX_DAYS = 36500


def configure(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("members", nargs="*", metavar="MEMBER", help=f"{MEMBER_SYNTAX} to add or move")
    add("-d", "--dir", type=Path, default="certs", help="output directory (default: certs)")
    add("--client", action="append", default=[], metavar="ROLE", help="add a client certificate")
    add("--san", action="append", default=[], metavar="HOST", help="extra name for all members")
    add("--forget", action="append", default=[], metavar="NAME", help="unlist a removed member")
    add("--database", help="database that holds the store (default: postgres)")
    add("--days", type=int, default=365, help="validity of new certificates (default: 365)")
    add("--renew", action="store_true", help="reissue all certificates")
    arguments.define(parser, run, connects=False)


def check_distinct(what: str, values: list[str]) -> None:
    for value, count in Counter(values).items():
        if count > 1:
            raise CommandError(f'{what} "{value}" is reserved or used twice', code=Exit.USAGE)


def plan(options: Namespace) -> list[Bundle]:
    """Combine the arguments with the bundles that exist."""
    paths = sorted(options.dir.glob(f"*/{DESCRIPTION}"))
    existing = [Bundle.load(path.parent) for path in paths]
    given = [Member.parse(text) for text in options.members]
    check_distinct("name", [member.name for member in given])
    known = [member for bundle in existing for member in bundle.members]
    by_name = {member.name: member for member in known + given}
    for name in options.forget:
        if by_name.pop(name, None) is None:
            raise CommandError(f'member "{name}" is not listed in {options.dir}')
    members = list(by_name.values())
    if not members:
        hint = 'List them, as in "storectl certs a=10.0.0.1 b=10.0.0.2 c=10.0.0.3".'
        raise CommandError(f"no members are given or listed in {options.dir}", hint, Exit.USAGE)

    clients = sorted({*options.client, *(b.name for b in existing if b.name == b.role)})
    for name in clients:
        check_name(name)
    check_distinct("name", [*by_name, *clients, "admin", "ca.crt", "ca.key", PEER_ROLE])
    check_distinct(
        "address", [host_and_port(m.host, port) for m in members for port in (m.port, m.etcd_port)]
    )
    database = options.database or (existing[0].database if existing else "postgres")
    check_name(database)
    roles = dict.fromkeys(by_name, PEER_ROLE) | {"admin": ADMIN_ROLE} | {c: c for c in clients}
    return [Bundle(options.dir / name, name, roles[name], database, members) for name in roles]


def write_bundle(authority: pki.Authority, bundle: Bundle, options: Namespace) -> bool:
    """Tell whether a certificate was issued."""

    def is_due(path: Path) -> bool:
        return options.renew or not (path.exists() and path.with_suffix(".key").exists())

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
        wanted = [bundle.member.host, "localhost", "127.0.0.1", *before[1:], *options.san]
        hosts = list(dict.fromkeys(wanted))
        if is_due(server) or hosts != before:
            authority.issue(server, bundle.name, hosts)
            issued = True
    bundle.save()
    return issued


def run(options: Namespace) -> Exit:
    if not 1 <= options.days <= MAX_DAYS:
        raise CommandError(f"--days must be between 1 and {MAX_DAYS}", code=Exit.USAGE)
    for host in options.san:
        check_host(host)
    bundles = plan(options)
    options.dir.mkdir(mode=0o700, parents=True, exist_ok=True)
    authority = pki.Authority(options.dir, options.days)
    for name in options.forget:
        (options.dir / name / DESCRIPTION).unlink(missing_ok=True)

    results = []
    for bundle in bundles:
        issued = write_bundle(authority, bundle, options)
        end = min(pki.expiry(pki.read_certificate(path)) for path in bundle.directory.glob("*.crt"))
        results.append(
            {
                "directory": str(bundle.directory),
                "role": bundle.role,
                "expires": end.date().isoformat(),
                "result": "issued" if issued else "kept",
            }
        )
    rows = [[key.upper() for key in results[0]], *(list(row.values()) for row in results)]
    report(options, results, Table().format(rows))
    return Exit.OK
