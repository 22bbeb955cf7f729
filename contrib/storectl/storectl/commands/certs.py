"""Create or renew the CA and the certificates of members and clients.

  storectl certs a=10.0.0.1 b=10.0.0.2 c=10.0.0.3
  storectl certs --client kube
  storectl certs --renew
  storectl certs --revoke kube

Each member and client gets a directory of its own.  Copy a member's directory
to its machine and run "storectl init" on it, also after a renewal.  The "admin"
directory logs in as a superuser; keep it and ca.key off the members.
Valid certificates are kept unless --renew is given or their hosts change.
To use your own CA, first put it into the directory as ca.crt and ca.key.

--revoke makes all members refuse a key, and ends its connections.  Name the
directory of a client or member, or a certificate file.  A directory that is
still listed gets a new key and certificate.

--rotate-ca replaces the CA without downtime, in the steps trust, reissue, drop
and finish.  Each is safe to repeat, checks that the running members and their
etcd clients have taken up the previous one, and says what to do next.
"""

from argparse import ArgumentParser, Namespace
from pathlib import Path

from storectl import arguments
from storectl.access import replicated, revocation
from storectl.bundle import DESCRIPTION, MEMBER_SYNTAX, NAME, Bundle, Member, check_host
from storectl.cluster import client_list
from storectl.cluster.discovery import Node
from storectl.cluster.rotation_checks import RotationChecks
from storectl.cluster.survey import Survey
from storectl.database import Login, Session
from storectl.errors import CommandError, Exit
from storectl.files import write_file
from storectl.output import Table, report
from storectl.pki import pem
from storectl.pki.issuing import Request, certificates_of, check, issue
from storectl.pki.rotation import RETIRED, STEPS, Rotation, command

MAX_DAYS = 36500
PREVIOUS = "previous.crt"
INSTALL = 'Copy the directory of each member to it, and run "storectl init" there.'
ALONE = "--revoke changes nothing else"
# kube-apiserver reads the CA only when it starts, and a connection keeps its certificate.
RESTARTS = {
    "trust": "Give each client its directory, and restart it, so that it trusts the new CA.",
    "reissue": "Give each client its directory, and restart it, so that it uses the new files.",
    "drop": "Give each client its directory. It can keep running.",
}
OUTCOMES = {
    "trust": "All directories trust the old and the new CA.",
    "reissue": "All directories have certificates of the new CA.",
    "drop": "All directories trust only the new CA.",
}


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
    add("--revoke", metavar="NAME|FILE", help="revoke the key of a directory or a certificate")
    add = parser.add_argument_group("CA rotation").add_argument
    add("--rotate-ca", choices=(*STEPS, "cancel"), help="the step to take")
    add("--ca-cert", type=Path, metavar="FILE", help="new CA, with its chain (default: generated)")
    add("--ca-key", type=Path, metavar="FILE", help="key of the new CA")
    add("--allow-partial", action="store_true", help="proceed although members are unreachable")
    add("--allow-cutoff", action="store_true", help="proceed although etcd clients may be cut off")
    arguments.define(parser, run, connects=False)


def check_options(options: Namespace) -> None:
    changes = (options.members, options.client, options.san, options.forget, options.database)
    for is_wrong, message in (
        (options.rotate_ca and (any(changes) or options.renew), "--rotate-ca changes nothing else"),
        (bool(options.ca_cert) != bool(options.ca_key), "--ca-cert and --ca-key need each other"),
        (options.ca_cert and options.rotate_ca != "trust", '--ca-cert needs "--rotate-ca trust"'),
        (options.allow_cutoff and not options.rotate_ca, "--allow-cutoff needs --rotate-ca"),
        (options.revoke and (any(changes) or options.rotate_ca or options.renew), ALONE),
        (options.allow_partial and not options.rotate_ca, "--allow-partial needs --rotate-ca"),
    ):
        if is_wrong:
            raise CommandError(message, code=Exit.USAGE)


def advance(rotation: Rotation, options: Namespace) -> list[str]:
    """Take the next step if the members are ready for it.  Return those that were skipped."""
    checks = RotationChecks(rotation)
    obstacles = {member.name: checks.obstacle(member) for member in checks.sessions}
    if lines := "".join(f"\n{name}: {reason}" for name, reason in obstacles.items() if reason):
        raise CommandError(f'the step "{rotation.step}" is not installed:{lines}', INSTALL)
    if checks.unreachable and not options.allow_partial:
        raise CommandError(
            f"could not check {', '.join(checks.unreachable)}",
            'With --allow-partial, these members are cut off until you run "storectl init" there.',
            Exit.UNAVAILABLE,
        )
    if options.rotate_ca == "finish":
        checks.revoke_old_authority()
        checks.end_old_sessions()
    else:
        checks.check_etcd_clients(is_forced=options.allow_cutoff)
        if options.rotate_ca == "drop":
            checks.warn_of_old_clients()
        rotation.enter(options.rotate_ca)
    return checks.unreachable


def start(rotation: Rotation, options: Namespace) -> None:
    if rotation.step is None:
        rotation.begin(options.ca_cert and (options.ca_cert, options.ca_key))
    elif options.ca_key and pem.key_block(options.ca_key) != rotation.read("new.key"):
        hint = f"Finish it, or run {command('cancel')}."
        raise CommandError("a rotation to another CA is in progress", hint)
    else:
        rotation.write()
    if rotation.step == "trust" and rotation.has_expired():
        # Members could neither install nor prove this step, and have nothing to lose by the next.
        rotation.enter("reissue")


def rotate(options: Namespace) -> Exit:
    rotation, wanted = Rotation(options.dir, options.days), options.rotate_ca
    skipped: list[str] = []
    text = None
    if wanted == "trust":
        start(rotation, options)
    elif rotation.step is None:
        is_done = wanted == "finish" and any(options.dir.glob(f"{RETIRED}.*"))
        if not (is_done or wanted == "cancel"):
            raise CommandError("no rotation is in progress", f"Begin with {command('trust')}.")
        text = "No rotation is in progress."
    elif wanted == "cancel":
        rotation.cancel()
        text = f"All directories trust only the old CA.\n{INSTALL}"
    else:
        following = STEPS[STEPS.index(rotation.step) + 1]
        if STEPS.index(wanted) > STEPS.index(following):
            raise CommandError(f'the next step is "{following}"', f"Run {command(following)}.")
        rotation.write()
        if wanted == following:
            skipped = advance(rotation, options)
        if wanted == "finish" and not skipped:
            text = f"The rotation is finished. The old CA is kept in {rotation.retire()}."
        elif wanted == "finish":
            text = f"The other members refuse the old CA. When all run, repeat {command(wanted)}."
    step = rotation.step
    next_step = step and STEPS[STEPS.index(step) + 1]
    if step and next_step and not (wanted == "finish" and skipped):
        clients = [] if step == "drop" else client_list.connected(rotation.admin)
        text = f"{OUTCOMES[step]}\n{INSTALL}\n{RESTARTS[step]}\n"
        if clients:
            text += f"These etcd clients are connected: {client_list.describe(clients)}\n"
        text += f"Then run {command(next_step)}."
    report(options, {"next": next_step, "unreachable": skipped}, str(text))
    return Exit.DEGRADED if skipped else Exit.OK


def replace_admin(directory: Path, request: Request) -> None:
    """The old key stays in a file until it is revoked, so that a repetition finds it."""
    previous = directory / PREVIOUS
    if not previous.exists():
        write_file(previous, (directory / "client.crt").read_bytes(), 0o644)
    if revocation.keys_in(directory) == [revocation.key_of(pem.read_certificates(previous)[0])]:
        revocation.delete_credentials(directory)
    issue(request)


def check_quorum(node: Node, members: dict[str, Session], authority: Path, keys: list[str]) -> None:
    """A member is cut off until it has its new key, which it gets only if this command ends."""
    voters = [name for name, member in node.members.items() if member["role"] == "voter"]
    cut_off = [name for name in voters if {*keys} & {*revocation.keys_in(authority / name)}]
    if not cut_off or len(voters) == 1:
        return
    rest = [n for n in voters if n not in cut_off and n in members and members[n].is_serving()]
    if 2 * len(rest) <= len(voters):
        hint = 'First bring the other members back, with "storectl init" if they have new keys.'
        if len(voters) == 2:
            hint = f'First add a third member, or remove "{cut_off[0]}".'
        message = f'without "{cut_off[0]}", the cluster would have no quorum; nothing was revoked'
        raise CommandError(message, hint)


def check_not_of_member(key: str, node: Node, authority: Path) -> None:
    """Only a revocation by name gives the member a new key, with which it can return."""
    for name in node.members:
        if key in revocation.keys_in(authority / name):
            hint = f'Run "storectl certs -d {authority} --revoke {name}", which also replaces it.'
            raise CommandError(f'member "{name}" uses this key; nothing was revoked', hint)


def revoke(options: Namespace) -> Exit:
    name, authority = options.revoke, options.dir
    directory, request = authority / name, Request(authority, days=options.days)
    is_named = NAME.fullmatch(name) and directory.is_dir()
    is_listed = is_named and (directory / DESCRIPTION).exists()
    is_admin = is_listed and name == "admin"
    if not (is_named or Path(name).is_file()):
        raise CommandError(f'"{name}" is neither a directory in {authority} nor a file')
    if is_listed:
        check(request)
    if is_admin and (directory / PREVIOUS).exists():
        replace_admin(directory, request)
    login = Login.certified(Bundle.load(authority / "admin"))
    survey = Survey.take(login)
    node = max(survey.nodes, key=lambda n: (n.name != name, survey.preference_for(n)), default=None)
    node = node or survey.entry()
    session, reason = node.session, f'"storectl certs --revoke {name}"'[:1000]
    members, _ = survey.members_of(node)
    others = [each for member, each in members.items() if member != name]
    if is_admin:
        replace_admin(directory, request)
        # The sessions above have the old key.
        session, *others = (Session(each.parameters) for each in (session, *others))
        keys = [revocation.key_of(pem.read_certificates(directory / PREVIOUS)[0])]
    elif is_named:
        keys = revocation.keys_in(directory)
    else:
        keys = [revocation.key_of(pem.read_certificates(Path(name))[0])]
        check_not_of_member(keys[0], node, authority)
    if is_named and (record := replicated.find_role(session, name)) and record["public_key"]:
        hint = f'Use "storectl tenant add {name} --new-key", or "storectl tenant delete {name}".'
        raise CommandError(f'role "{name}" accepts only this key', hint)
    check_quorum(node, members, authority, keys)
    revocation.revoke(session, authority, keys, reason)
    replicated.settle(others)
    if is_admin:
        (directory / PREVIOUS).unlink()
    elif is_named:
        revocation.delete_credentials(directory)
    text = "All members refuse the key."
    if is_listed:
        issue(request)
        is_member = (directory / "server.crt").exists()
        step = (
            'Run "storectl init" with it on that member.' if is_member else "Give it to its user."
        )
        text += f"\n{directory} has a new one. {step}"
    report(options, {"revoked": keys}, text)
    return Exit.OK


def run(options: Namespace) -> Exit:
    if not 1 <= options.days <= MAX_DAYS:
        raise CommandError(f"--days must be between 1 and {MAX_DAYS}", code=Exit.USAGE)
    check_options(options)
    if options.rotate_ca:
        return rotate(options)
    if options.revoke:
        return revoke(options)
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
