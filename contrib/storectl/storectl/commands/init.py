"""Make this machine a running member.

  sudo storectl init certs/a

Creates a server or adopts the one on the member's port, configures TLS and
roles, and starts it.  A server without other work also gets data checksums and
the production settings.  The command stops before any change if it would break
a standby or a subscriber.  --dry-run shows each change and its effect.

Members can be initialized in any order; the cluster forms when the last one is.
If the cluster already exists, the member joins it and gets its roles and grants.
If the first member's server holds a one-member store, the cluster keeps its data.

The exit status is 4 if the server is set up, but needs another command before it
serves, as after a move or the restore of a base backup.  The output names it.

Repeat the command to finish an interrupted run, or to install renewed
certificates.  A member that has lost its data needs the current directory:
with an outdated member list, it can found a second cluster.
"""

import math
import os
import re
import sys
from argparse import ArgumentParser, ArgumentTypeError, Namespace
from collections import Counter
from contextlib import closing, suppress
from dataclasses import replace
from datetime import datetime
from functools import partial
from pathlib import Path

import psycopg
from cryptography import x509
from psycopg.sql import SQL, Identifier

from storectl import arguments
from storectl.access import revocation
from storectl.bundle import DESCRIPTION, MEMBER_FILES, OUTDATED_DIRECTORY, Bundle
from storectl.cluster import recording
from storectl.cluster.enrollment import Enrollment, StepRemains
from storectl.cluster.member_state import Phase, state_of
from storectl.cluster.ping import Cause
from storectl.cluster_id import succeeds
from storectl.database import Session
from storectl.errors import CommandError, Exit
from storectl.host import (
    checksums,
    configuration,
    creation,
    major_upgrade,
    neighbors,
    preview,
    startup,
    tuning,
)
from storectl.host.server import Server, check_shell_safe, original_user
from storectl.host.supervisor import Supervisor
from storectl.output import confirm, progress, report, wait_for, warn
from storectl.pki import pem, signing

IS_LOADED = "SELECT count(*) > 0 FROM pg_settings WHERE name = 'store.node_name'"
# A peer cannot read the file.  Subjects are often equal, and have several spellings.
Expiries = Counter[datetime]
CA_EXPIRIES = "SELECT not_after FROM store.certificates WHERE setting = 'ssl_ca_file'"
# The command line overrides the files, and a restart keeps it.
PENDING_SETTINGS = """
    SELECT string_agg(name, ', ') FROM pg_settings
    WHERE pending_restart AND source <> 'command line'
"""
# Outside of store.conf, an unknown name such as store.id can be an application's.
INVALID_SETTINGS = r"""
    SELECT string_agg(f.name, ', ')
    FROM pg_file_settings AS f LEFT JOIN pg_settings AS s ON lower(s.name) = lower(f.name)
    WHERE CASE WHEN s.name IS NULL AND f.name ~* '^store\.' THEN f.sourcefile ~ '/store\.conf$'
        ELSE error IS NOT NULL AND source IS DISTINCT FROM 'command line' END
"""


def setting(text: str) -> tuple[str, str]:
    match = re.fullmatch(r"([\w.]+)=(.*)", text, re.ASCII)
    if not match:
        raise ArgumentTypeError("expected NAME=VALUE")
    return match[1].lower(), match[2]


def configure(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("bundle", type=Path, metavar="DIR", help='directory of this member from "storectl certs"')
    add(
        "-D",
        "--pgdata",
        type=Path,
        default=os.environ.get("PGDATA") or None,
        help="data directory (default: $PGDATA, or a cluster managed by pg_ctlcluster)",
    )
    add("--bindir", type=Path, help="directory of the server's programs")
    add("--upgraded-from", type=Path, metavar="DIR", help="old data directory of pg_upgrade")
    add("--listen", metavar="ADDRESS", help="(default: the member's IP address, or * for a name)")
    add("-c", "--set", type=setting, action="append", default=[], help="a setting, as NAME=VALUE")
    add("--replace-certificate", action="store_true", help="even if a standby may verify it")
    add("--foreground", action="store_true", help="run the server until SIGINT or SIGTERM")
    add("--dry-run", action="store_true", help="show the changes, and make none")
    arguments.define(parser, run, connects=False, confirms=True, waits=True)


def find_database(server: Server, name: str) -> Session | None:
    """Connect to the store's database if it exists, and check that it can be used."""
    query = "SELECT pg_encoding_to_char(encoding) FROM pg_database WHERE datname = %s"
    encoding = server.connect("postgres").value(query, name)
    if encoding is None:
        return None
    if encoding != "UTF8":
        hint = 'Choose another database with "storectl certs --database".'
        raise CommandError(f'database "{name}" has encoding {encoding}, not UTF8', hint)
    session = server.connect(name)
    session.version()  # refuses an extension that is too old, before anything is changed
    return session


def former_name(session: Session | None, bundle: Bundle) -> str | None:
    """Return the name of the server's member, unless it has none or has the bundle's.

    Like a stopped server, one that was restored without its configuration cannot tell.
    """
    if not (session and session.has_extension() and session.value(IS_LOADED)):
        return None
    name = state_of(session).name
    return None if name == bundle.name else name


def is_alone(session: Session) -> bool:
    """Only such a member takes a new name from store.node_name."""
    return state_of(session).is_voter and len(session.members()) == 1


def await_name(session: Session, bundle: Bundle, timeout: float) -> None:
    def obstacle() -> str | None:
        if not session.has_extension():
            return None
        state = state_of(session)
        if state.name != bundle.name and is_alone(session):
            return f'member "{state.name}" is being renamed'
        return "the member is starting" if state.phase == Phase.STARTING else None

    wait_for(obstacle, timeout)


def check_adoptable(server: Server, bundle: Bundle) -> None:
    if (server.data / "standby.signal").exists():
        raise CommandError(f"the server in {server.data} is a standby")
    session = find_database(server, bundle.database) if server.is_running() else None
    name = former_name(session, bundle)
    if session is None or name is None:
        return
    if not is_alone(session):
        raise configuration.other_member_error(server, name, bundle)
    # The others join the first member.  Two members with data would be two clusters.
    first = bundle.members[0].name
    if not bundle.accepts(str(session.cluster_id())):
        advice = 'To keep it, make it a cluster of its own, with a new "storectl certs" directory.'
    elif bundle.name != first:
        advice = f'To keep it, make this server the first member, which is "{first}".'
    else:
        return
    raise CommandError(
        f'{server.data} holds a store of its own, which "{bundle.name}" cannot bring into the'
        " cluster",
        f"{advice} To discard it, with all data and grants, run DROP EXTENSION store there.",
    )


def confirm_adoption(server: Server, bundle: Bundle, options: Namespace) -> None:
    session = find_database(server, bundle.database) if server.is_running() else None
    # Debian creates a server when PostgreSQL is installed.  16384 is the first OID of users.
    if not session or session.value(
        "SELECT max(oid) >= 16384 FROM (SELECT oid FROM pg_class UNION ALL"
        " SELECT oid FROM pg_database UNION ALL SELECT oid FROM pg_roles) AS objects"
    ):
        text = (
            f"The existing server in {server.data} will get the cluster's TLS certificate and CA,"
            f" accept connections on port {bundle.member.port}, and be restarted."
        )
        if name := former_name(session, bundle):
            text += f' Its store is kept, and member "{name}" is renamed to "{bundle.name}".'
        confirm(options, text)


def pending_restart(server: Server) -> str | None:
    session = server.connect("postgres")
    session.rows("TABLE pg_file_settings")  # updates pending_restart in this session
    names: str | None = session.value(PENDING_SETTINGS)
    return names


def restart_reasons(server: Server, files: dict[Path, bytes]) -> list[str]:
    """Predict the restart, because a refused one must leave the files as they are."""
    if not server.is_running():
        return []
    changes = configuration.changed_settings(server, files)
    fixed = server.connect("postgres").rows(
        "SELECT name, current_setting(name) AS value FROM pg_settings WHERE context = 'postmaster'"
    )
    names = {
        row["name"]
        for row in fixed
        if row["name"] in changes and changes[row["name"]][1] != row["value"]
    }
    if pending := pending_restart(server):
        names.update(pending.split(", "))
    return sorted(names)


def first_settings(server: Server, options: Namespace) -> dict[str, str]:
    """Return the settings of the first run.  Only a server without other work is tuned."""
    if configuration.is_configured(server):
        return {}
    given = dict(options.set)
    tuned = {n: v for n, v in tuning.production_settings(server).items() if n not in given}
    if tuned and not creation.is_new(server) and (reason := checksums.obstacle(server)):
        progress(tuning.advice(tuned, reason))
        tuned = {}
    return {n: v for n, v in tuning.first_settings(server).items() if n not in given} | tuned


def find_obstacles(
    server: Server, bundle: Bundle, files: dict[Path, bytes], options: Namespace
) -> list[CommandError]:
    is_first = not configuration.is_configured(server)
    if (server.data / "standby.signal").exists() or creation.is_new(server):
        return []
    errors, values = [], configuration.planned_settings(server, files)
    if is_first:
        errors += startup.of_revocation_lists(server, values, files[bundle.directory / "ca.crt"])
        errors += startup.of_connections(server, values, len(bundle.members))
        errors += startup.of_anonymous_clients(values, dict(options.set))
    if restart_reasons(server, files):
        errors += startup.obstacles(server, values, set(files))
    raised = neighbors.raised_settings(server, configuration.changed_settings(server, files))
    if is_first or (raised and checksums.obstacle(server)):
        errors += neighbors.obstacles(
            server,
            bundle.database,
            raised,
            dict(options.set),
            is_first=is_first,
            replaces_certificate=options.replace_certificate,
        )
    return errors


def check_key(server: Server, bundle: Bundle, contents: dict[str, bytes]) -> None:
    """An outdated directory must not replace a member's new key."""
    key = revocation.key_of(pem.parse_certificates(contents["server.crt"], "server.crt")[0])
    if server.is_running() and (session := find_database(server, bundle.database)):
        is_revoked = key in revocation.refused_keys(session)
    else:
        # The list may be outdated, and only a server that starts can correct it.
        is_listed = key in revocation.listed_keys(server.data)
        is_revoked = is_listed and key not in revocation.keys_in(bundle.directory)
    if is_revoked:
        hint = f'Copy the current directory of "{bundle.name}" to this machine.'
        raise CommandError("the key of this directory has been revoked", hint)


def confirm_trust(
    installed: Path, contents: dict[str, bytes], options: Namespace
) -> dict[Path, bytes]:
    """Return the member's record of dropped CAs, which must be written before ca.crt."""
    path = installed / "dropped-ca.crt"
    dropped = pem.read_certificates(path) if path.exists() else []
    old = pem.read_certificates(installed / "ca.crt")
    new = pem.parse_certificates(contents["ca.crt"], "ca.crt")
    added = signing.missing_from(new, old)
    risks = []
    if not signing.can_replace(installed, contents):
        risks.append("The CA differs. The member will reach only members with this directory's CA.")
    if signing.missing_from(added, dropped) != added:
        risks.append("The certificates of a CA that the member has dropped will regain access.")
    if risks:
        text = " ".join([*risks, "Continue only if this is the current certificate directory."])
        confirm(options, text)
        if options.yes:
            warn(text)
    dropped += signing.missing_from(old, new + dropped)
    return {path: pem.encode(dropped)} if dropped else {}


def drop_retired_authorities(source: Bundle, contents: dict[str, bytes]) -> list[Expiries]:
    """The server would otherwise accept their certificates until it has caught up.

    Return the CAs that each running member trusts, if the directory has several.
    """
    trusted = pem.parse_certificates(contents["ca.crt"], "ca.crt")
    if len({signing.public_key(ca) for ca in trusted}) == 1:
        return []
    revoked: set[str] = set()
    in_use: list[Expiries] = []
    for member in source.members:
        with suppress(psycopg.Error):
            session = Session(source.address(member) | source.credentials())
            with closing(session.connection):
                revoked |= revocation.revoked_keys(session)
                in_use.append(Counter(row["not_after"] for row in session.rows(CA_EXPIRIES)))
    if retired := [ca for ca in trusted if revocation.key_of(ca) in revoked]:
        warn(f"{source.directory} is outdated; leaving out the CA that the cluster has retired")
        lists = pem.blocks(contents["ca.crt"], rb"X509 CRL")
        kept = pem.encode([ca for ca in trusted if ca not in retired])
        contents["ca.crt"] = kept + b"".join(lists)
    return in_use


def confirm_rotation(
    contents: dict[str, bytes], in_use: list[Expiries], options: Namespace
) -> None:
    """A new member has no record of dropped CAs, and the cluster may not have revoked them."""
    trusted = pem.parse_certificates(contents["ca.crt"], "ca.crt")
    roots = {signing.public_key(ca) for ca in trusted if ca.issuer == ca.subject}
    own = Counter(map(pem.expiry, trusted))
    if len(roots) > 1 and not any(own <= theirs for theirs in in_use):
        warn(
            "this directory trusts several CAs, as during a rotation. If that has ended, the"
            " certificates of the old CA regain access.\nIn that case, repeat the command with"
            " the current certificate directory."
        )
        if in_use:
            confirm(options, "The member will trust a CA that no running member trusts.")


def merge_installed(source: Bundle, bundle: Bundle, contents: dict[str, bytes]) -> Bundle:
    """Keep what a member has learned from its cluster, since the source may be outdated."""
    installed = Bundle.load(bundle.directory)
    if installed.cluster_id is None or installed.name != bundle.name:
        return bundle
    # Under unrelated CAs, the newer certificate may be the wrong one.  run() asks about those.
    if installed.member != source.member and any(signing.acceptance(bundle.directory, contents)):
        certificate = contents["server.crt"]
        current = (bundle.directory / "server.crt").read_bytes()
        if issued_at(certificate) < issued_at(current):
            hint = (
                f'Copy the current directory of "{bundle.name}" to this machine.'
                ' If this one has the right address, run "storectl certs --renew" first.'
            )
            raise CommandError(f"{source.directory} has a former address of the member", hint)
    members = [source.member if m.name == source.name else m for m in installed.members]
    return replace(bundle, members=members, cluster_id=bundle.cluster_id or installed.cluster_id)


def reconcile_members(source: Bundle, installed: Bundle, options: Namespace) -> Bundle:
    """After the loss of the data, nothing tells which of the two lists is the current one.

    A running cluster corrects a list with surplus members, but a new one would wait for them.
    """
    names = {member.name for member in source.members}
    surplus = [member for member in installed.members if member.name not in names]
    both = replace(source, members=[*source.members, *surplus])
    with original_user():
        if not surplus or has_serving_member(both):
            return replace(installed, members=both.members)
    text = (
        f"This server also knew {', '.join(member.name for member in surplus)}, which"
        f" {source.directory} does not list. If that directory is outdated, the server can found"
        " a second cluster."
    )
    if not options.dry_run:
        confirm(options, text)
    if options.yes or options.dry_run:
        warn(text)
    return replace(installed, members=source.members)


def issued_at(text: bytes) -> datetime:
    certificate = x509.load_pem_x509_certificate(text)
    # cryptography 42 added the first attribute and deprecated the second.
    start: datetime | None = getattr(certificate, "not_valid_before_utc", None)
    return start or certificate.not_valid_before


def record(session: Session, bundle: Bundle, options: Namespace) -> None:
    cluster_id = str(session.cluster_id())
    if bundle.cluster_id and succeeds(bundle.cluster_id, cluster_id):
        warn(
            f'"{bundle.name}" is in cluster {cluster_id}, which was recovered as'
            f" {bundle.cluster_id} and lacks the writes since then.\nStart the members of the"
            ' recovered cluster, and run "storectl recover".'
        )
    elif not bundle.accepts(cluster_id):
        warn(
            f'"{bundle.name}" is in the new cluster {cluster_id}, which was founded empty and'
            f" lacks the data of cluster {bundle.cluster_id}.\nIf that cluster is gone for good,"
            f' restore a backup, or run "storectl member sync --from {bundle.name} --new-cluster".'
        )
    # The source may be read-only, or belong to the user who called sudo.
    if os.access(options.bundle / DESCRIPTION, os.W_OK):
        recording.record(session, options.bundle)
    recording.record(session, bundle.directory, is_new=True)


def enroll(server: Server, bundle: Bundle, source: Bundle, options: Namespace) -> None:
    # Without hot_standby, pg_ctl returns as soon as crash recovery begins.
    wait_for(lambda: "the server is starting" if server.is_starting() else None, options.timeout)
    if names := server.connect("postgres").value(INVALID_SETTINGS):
        hint = f"Correct it with --set, or in postgresql.conf or store.conf of {server.directory}."
        raise CommandError(f"invalid value for {names}", hint)
    session = find_database(server, bundle.database)
    if session is None:
        create = SQL("CREATE DATABASE {} TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'")
        server.connect("postgres").rows(create.format(Identifier(bundle.database)))
        comment = SQL("COMMENT ON DATABASE {} IS %s").format(Identifier(bundle.database))
        server.connect("postgres").rows(comment, configuration.DATABASE_COMMENT)
        session = server.connect(bundle.database)
    major_upgrade.resume(server, session, bundle.name, options.upgraded_from)
    await_name(session, bundle, options.timeout)
    enrollment = Enrollment(session, bundle, source, partial(confirm, options), options.timeout)
    enrollment.look_around().check_unfinished()
    enrollment.provision()
    enrollment.announce_address()
    if options.foreground or not enrollment.awaits_others():
        wait_for(enrollment.obstacle, math.inf if options.foreground else options.timeout)
        enrollment.check_same_cluster()
        enrollment.update_member_list()
        record(session, bundle, options)
        waiting, text = {}, f"is ready, and serves etcd clients at {bundle.member.etcd_url}"
    else:
        waiting = enrollment.absent
        text = f'is running, and waits for "storectl init" on {", ".join(waiting)}'
        for name, probe in waiting.items():
            if probe.cause is not Cause.PORT_CLOSED:
                progress(f"{name}: {probe.reason}")
    failed = {name: probe for name, probe in enrollment.absent.items() if not probe.expired}
    if distrusted := [name for name, probe in failed.items() if probe.cause is Cause.TLS]:
        # This is no failure, because those servers may have yet to be adopted.
        warn(
            f"this member does not trust the certificates of {', '.join(distrusted)}, or they do"
            " not accept its own.\nIf they are initialized, it cannot connect to them."
            f" {OUTDATED_DIRECTORY}"
        )
    result = {"name": bundle.name, "ready": not waiting, "waiting_for": list(waiting)}
    report(options, result | {"data_directory": server.data}, f'member "{bundle.name}" {text}')


def has_serving_member(source: Bundle) -> bool:
    for member in source.members:
        with suppress(psycopg.Error):
            session = Session(source.address(member) | source.credentials())
            with closing(session.connection):
                # The peer role may not call store.barrier().
                if state_of(session).has_leader:
                    return True
    return False


def plan(
    server: Server, source: Bundle, contents: dict[str, bytes], options: Namespace
) -> tuple[Bundle, dict[Path, bytes]]:
    """Return the bundle as it will be installed, and the files to write."""
    configuration.check_layout(server)
    bundle = replace(source, directory=configuration.certificate_directory(server, source.name))
    installed_id = None
    if configuration.is_configured(server):
        installed_id = Bundle.load(bundle.directory).cluster_id
        bundle = merge_installed(source, bundle, contents)
        if creation.is_new(server):
            bundle = reconcile_members(source, bundle, options)
    elif not creation.is_new(server):
        check_adoptable(server, bundle)
    contents[DESCRIPTION] = replace(bundle, cluster_id=installed_id).encode()
    files = {bundle.directory / name: content for name, content in contents.items()}
    first = first_settings(server, options)
    files |= configuration.plan(server, bundle, options.listen, dict(options.set), first)
    return bundle, files


def dry_run(source: Bundle, contents: dict[str, bytes], options: Namespace) -> Exit:
    server = creation.find_server(options.pgdata, options.bindir, source.member.port)
    if server is None:
        changes, errors = preview.of_new_server(source), []
    else:
        bundle, files = plan(server, source, contents, options)
        errors = find_obstacles(server, bundle, files, options)
        changes = preview.of_server(server, bundle, files, bool(restart_reasons(server, files)))
        session = find_database(server, bundle.database) if server.is_running() else None
        if name := former_name(session, bundle):
            changes.append(preview.of_renaming(name, bundle))
    report(options, changes, preview.as_text(changes))
    raise_all(errors)
    return Exit.OK


def raise_all(errors: list[CommandError]) -> None:
    for error in errors[:-1]:
        warn(f"{error}\n{error.hint}")
    if errors:
        raise errors[-1]


def run(options: Namespace) -> Exit:
    if sys.platform != "linux":
        hint = "Copy the directory to that machine, and run this command there."
        raise CommandError("init must run on the Linux machine of the member", hint)
    source = Bundle.load(options.bundle)
    signing.check_member_bundle(source)
    # Read the bundle now: it may be unreadable once we are the server's owner.
    contents = {name: (source.directory / name).read_bytes() for name in MEMBER_FILES}
    authorities_in_use = drop_retired_authorities(source, contents)
    if options.dry_run:
        return dry_run(source, contents, options)
    if options.pgdata and not options.foreground:
        check_shell_safe(options.pgdata.resolve())
    server = creation.open_server(
        options.pgdata,
        options.bindir,
        source.member,
        partial(confirm, options),
        partial(has_serving_member, source),
    )
    major_upgrade.prepare(server, source.name, options.upgraded_from)
    bundle, files = plan(server, source, contents, options)
    raise_all(find_obstacles(server, bundle, files, options))

    is_repeat = configuration.is_configured(server)
    if is_repeat:
        check_key(server, bundle, contents)
        files = confirm_trust(bundle.directory, contents, options) | files
    else:
        confirm_rotation(contents, authorities_in_use, options)
    if not is_repeat and not creation.is_new(server):
        confirm_adoption(server, bundle, options)
    if is_repeat and not options.foreground and (names := restart_reasons(server, files)):
        confirm(options, f"The server will be restarted to change {', '.join(names)}.")
    configuration.install(server, files)
    creation.finish(server)
    if not (options.foreground and server.is_running()):
        checksums.enable(server)

    set_up = partial(enroll, server, bundle, source, options)
    if options.foreground:
        return Supervisor(server, bundle.database).run(set_up)
    if not server.is_running():
        progress("starting the server")
        server.control("start")
    elif pending_restart(server):
        progress("restarting the server")
        server.control("restart")
    else:
        server.control("reload")
    try:
        set_up()
    except StepRemains as step:
        result = {"name": bundle.name, "ready": False, "waiting_for": []}
        text = f'member "{bundle.name}" is running, but does not serve yet: {step}'
        report(options, result | {"data_directory": server.data}, text)
        progress(f"storectl: hint: {step.hint}")
        return Exit.DEGRADED
    return Exit.OK
