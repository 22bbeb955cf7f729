"""Create or renew the CA and the certificates of members and clients.

  storectl certs a=10.0.0.1 b=10.0.0.2 c=10.0.0.3
  storectl certs --client kube
  storectl certs --renew

Each member and client gets a directory of its own.  Copy a member's directory
to its machine and run "storectl init" on it, also after a renewal.  The "admin"
directory logs in as a superuser; keep it and ca.key off the members.
Valid certificates are kept unless --renew is given or their hosts change.
To use your own CA, first put it into the directory as ca.crt and ca.key.
"""

from argparse import ArgumentParser, Namespace
from pathlib import Path

from storectl import arguments, pem
from storectl.bundle import MEMBER_SYNTAX, Member, check_host
from storectl.errors import CommandError, Exit
from storectl.issuing import Request, certificates_of, issue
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
    add("--days", type=int, default=Request.days, help="validity (default: %(default)s)")
    add("--renew", action="store_true", help="reissue all certificates")
    arguments.define(parser, run, connects=False)


def run(options: Namespace) -> Exit:
    if not 1 <= options.days <= MAX_DAYS:
        raise CommandError(f"--days must be between 1 and {MAX_DAYS}", code=Exit.USAGE)
    for host in options.san:
        check_host(host)
    request = Request(
        options.dir,
        [Member.parse(text) for text in options.members],
        clients=options.client,
        san=options.san,
        forget=options.forget,
        database=options.database,
        days=options.days,
        renew=options.renew,
    )
    results = []
    for bundle, issued in issue(request):
        end = min(pem.expiry(pem.read_certificates(path)[0]) for path in certificates_of(bundle))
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
