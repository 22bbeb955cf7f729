"""Copy a Kubernetes cluster, or the keys of an etcd or kine, and keep following it.

  storectl mirror --kubeconfig ~/.kube/config --origin /prod
  storectl mirror https://etcd:2379 --from-ca ca.crt --from-cert client.crt --from-key client.key
  storectl mirror unix:///var/lib/rancher/k3s/server/kine.sock --origin /edge
  storectl mirror --status
  storectl mirror http://etcd:2379 --cutover
  storectl mirror http://etcd:2379 --cutover --prefix ''

The source is only read.  The position is kept in the store, so repeating the
command resumes the mirror.  To finish a migration, stop the source's clients
and repeat the command with --cutover.  Keys keep their versions, revisions and
leases.  An empty prefix selects all keys, and then the users and roles too.
"""

import codecs
import math
import os
from argparse import ArgumentParser, Namespace
from contextlib import closing, suppress
from pathlib import Path
from typing import NoReturn

from storectl import arguments
from storectl.database import connect
from storectl.errors import CommandError, Exit
from storectl.keys import MIRROR_RECORDS
from storectl.mirror import api
from storectl.mirror.options import ApiOptions, EtcdOptions
from storectl.output import Table, confirm, report

API_OPTIONS = ("context", "helm_values", "kinds", "namespaces", "secret_values", "skip_kinds")
ETCD_OPTIONS = (
    *("advance_revisions", "cutover"),
    *("from_ca", "from_cert", "from_key", "from_password_file", "from_user"),
)
STATUS = """
    SELECT prefix, source, state, source_revision,
        round(extract(epoch FROM lag), 2)::float8 AS lag_seconds, gaps
    FROM store.mirrors ORDER BY prefix
"""


def seconds(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise ValueError(text)
    return float(text)


def configure(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("source", nargs="?", metavar="URL[,URL...]", help="endpoints of the source")
    add("--prefix", default="/registry/", type=os.fsencode, help="(default: %(default)s)")
    add("--origin", type=os.fsencode, help="replaces the prefix in the store, such as /blue")
    add("--from-ca", metavar="FILE", help="CA of the source's certificate")
    add("--from-cert", metavar="FILE", help="client certificate for the source")
    add("--from-key", metavar="FILE", help="its private key")
    add("--from-user", metavar="NAME", help="etcd user of the source")
    add("--from-password-file", metavar="FILE", type=Path, help="its password, on the first line")
    add("--relist", action="store_true", help="overwrite whatever differs from the source")
    text = "move the store's revisions past the source's now; this rebuilds the other members"
    add("--advance-revisions", action="store_true", help=text)
    text = "pause between comparisons with the source (default: %(default)s)"
    add("--compare-interval", type=seconds, default=60, metavar="SECONDS", help=text)
    text = "with --cutover: compact the history so that keys keep their mod_revision, or keep it"
    text += " (default: compact, unless the store has other history than the mirror's last hour)"
    add("--history", choices=("compact", "keep"), help=text)
    add("--without-users", action="store_true", help="with --cutover: copy no users or roles")
    api.add_arguments(parser)
    one_of = parser.add_mutually_exclusive_group().add_argument
    one_of("--cutover", action="store_true", help="verify, carry leases, and end the mirror")
    one_of("--status", action="store_true", help="list all mirrors with their lag")
    one_of("--remove", action="store_true", help="delete a mirror and, unless cut over, its keys")
    one_of("--reopen", action="store_true", help="undo a cutover, and discard the writes since")
    arguments.define(parser, run, confirms=True)


def read_login(options: Namespace) -> tuple[str, str] | None:
    if bool(options.from_user) != bool(options.from_password_file):
        raise CommandError("--from-user and --from-password-file go together", code=Exit.USAGE)
    if not options.from_user:
        return None
    data = options.from_password_file.read_bytes()
    is_utf16 = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    with suppress(UnicodeError):
        text = data.decode("utf-16" if is_utf16 else "utf-8-sig")
        if password := text.replace("\r", "\n").partition("\n")[0]:
            return options.from_user, password
    message = f"{options.from_password_file}: the first line must be a password in UTF-8"
    raise CommandError(message, code=Exit.USAGE)


def destination(options: Namespace) -> bytes:
    prefix: bytes = options.prefix
    if options.origin is not None:
        if not (options.origin.startswith(b"/") and options.origin.strip(b"/")):
            raise CommandError("--origin must be a path such as /blue", code=Exit.USAGE)
        # As in --etcd-prefix, the final slash is optional.
        options.prefix = prefix.rstrip(b"/") + b"/"
        prefix = options.origin.rstrip(b"/") + b"/"
    overlaps = MIRROR_RECORDS.startswith(prefix) or prefix.startswith(MIRROR_RECORDS)
    if prefix and (overlaps or not prefix.strip(b"\xff")):
        message = f'the prefix must not overlap "{MIRROR_RECORDS.decode()}"'
        raise CommandError(
            message, 'Use "/" for all keys of Kubernetes, or "" for all.', Exit.USAGE
        )
    return prefix


def status(options: Namespace) -> Exit:
    rows = connect(options).rows(STATUS)
    table = [[name.upper() for name in row] for row in rows[:1]] + [[*r.values()] for r in rows]
    report(options, rows, Table().format(table) or "No mirror has started.")
    is_healthy = rows and all(row["state"] != "stalled" for row in rows)
    return Exit.OK if is_healthy else Exit.DEGRADED


def check_connection(options: Namespace) -> None:
    """Fail at the start, because a mirror retries once it runs."""
    connect(options).connection.close()


def follow_api_server(options: Namespace) -> NoReturn:
    given = [name for name in ETCD_OPTIONS if getattr(options, name)]
    if given or options.prefix != b"/registry/":
        flag = (given or ["prefix"])[0].replace("_", "-")
        raise CommandError(f"--{flag} does not apply to --kubeconfig", code=Exit.USAGE)
    prefix = api.prefix_of(options.origin)
    check_connection(options)
    api.run(arguments.typed(ApiOptions, options), prefix)


def run(options: Namespace) -> Exit:
    actions = options.source, options.kubeconfig, options.status, options.remove, options.reopen
    if sum(map(bool, actions)) != 1:
        message = "give one of a source URL, --kubeconfig, --status, --remove and --reopen"
        raise CommandError(message, code=Exit.USAGE)
    given = [f"--{name.replace('_', '-')}" for name in API_OPTIONS if getattr(options, name)]
    if given and not options.kubeconfig:
        raise CommandError(f"{given[0]} requires --kubeconfig", code=Exit.USAGE)
    if (options.history or options.without_users) and not options.cutover:
        raise CommandError("--history and --without-users require --cutover", code=Exit.USAGE)
    if options.kubeconfig and options.cutover:
        message = "a mirror of an API server cannot be cut over"
        raise CommandError(message, "Mirror the cluster's etcd to migrate it.", Exit.USAGE)
    if options.status:
        return status(options)
    if options.kubeconfig:
        follow_api_server(options)

    # Other commands import this module too, and should neither need gRPC nor wait for it.
    from storectl.etcd.client import shown

    check_connection(options)
    options.destination = destination(options)
    (copy if options.source else change)(options, shown(options.destination))
    return Exit.OK


def change(options: Namespace, name: str) -> None:
    """Remove or reopen a mirror."""
    from storectl.mirror import rollback
    from storectl.mirror.follower import API_SOURCE
    from storectl.mirror.target import Conflict, Target

    target = Target(connect(options), options.destination)
    if options.remove and not target.value:
        report(options, {"removed": None}, f"there is no mirror of {name}")
        return
    if not target.value:
        raise CommandError(f"there is no mirror of {name}", "See --status.")
    if options.reopen and target.state.source_prefix == API_SOURCE:
        raise CommandError(f"{name} is a mirror of an API server, which is never cut over")
    if options.reopen:
        rollback.reopen(target, options)
        report(options, {"reopened": name}, f"{name} is a mirror again; start it or cut it over")
        return
    confirm(options, f"This deletes the mirror of {name} and, unless cut over, its keys.")
    while target.value:
        with suppress(Conflict):
            target.remove()
        target.load()
    report(options, {"removed": name}, f"removed the mirror of {name}")


def copy(options: Namespace, name: str) -> None:
    """Follow etcd or kine, or cut over from it."""
    from storectl.etcd.client import check_transport
    from storectl.mirror import revisions, rollback
    from storectl.mirror.cutover import Cutover
    from storectl.mirror.follower import Finished, Follower

    follower = Follower(arguments.typed(EtcdOptions, options), read_login(options))
    files = options.from_ca, options.from_cert, options.from_key
    check_transport(follower.urls, *files, has_password=bool(follower.login))
    session = connect(options)
    with closing(session.connection):
        revisions.resume(session, follower.options)
    try:
        if options.cutover:
            with follower.connected():
                result = Cutover(follower).run()
            text = "verified {keys} keys and carried {leases} leases;"
            if result["users"] or result["roles"]:
                text += " copied {users} users and {roles} roles;"
            text += " revisions continue after {revision}, past the source's {source_revision}"
            report(options, result, text.format_map(result))
        else:
            follower.run()
    except Finished:
        if options.cutover:
            with follower.connected(may_be_finished=True):
                rollback.require_unchanged_source(follower)
        report(options, {"finished": name}, f"{name} has been cut over; nothing more is copied")
