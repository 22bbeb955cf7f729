"""Grant, revoke or list the access of PostgreSQL roles.

  storectl grant kube write-keys --prefix /registry/ --create
  storectl grant deployer write -n shop --password-stdin <password.txt
  storectl grant deployer write -n shop --revoke
  storectl grant auditor read --any-origin
  storectl grant nightly backup --create
  storectl grant app read-keys --hex --key 00ff --from-key
  storectl grant --list
  storectl grant deployer --drop
  storectl grant --replicate

"read" and "write" apply to objects, and exclude Secrets unless --kind names
them.  "read" covers SQL resources, or the objects of API servers with --origin
or --any-origin.  "read-keys" and "write-keys" apply to etcd keys.  A role from
--create logs in with the certificate from "storectl certs --client ROLE".
"admin" includes "monitor", "write" and "read --any-origin", and revoking it
revokes those too.  "backup" reads everything, and changes nothing.

The cluster replicates these roles and grants, so a majority of the members is
enough, and backups include them.  Local grants are instead made on each member:
"peer", and those with --local.  --replicate converts the local grants.  Changes
need a superuser, and are safe to repeat.
"""

import base64
import getpass
import hashlib
import hmac
import os
import re
import sys
from argparse import ArgumentParser, Namespace

from storectl import arguments
from storectl.access import conversion, local, replicated
from storectl.access.local import DROP_OWNED
from storectl.access.scope import OF_KEYS, Grant, shown
from storectl.cluster import member_list
from storectl.cluster.survey import Survey
from storectl.database import Login, Session, connect
from storectl.errors import SUPERUSER_HINT, CommandError, Exit
from storectl.keys import prefix_end
from storectl.output import Table, confirm, progress, report, warn

# The options that each kind of access accepts, named like the arguments of its SQL function.
SCOPES = {
    "read": ("api_group", "kind", "namespace", "origin"),
    "write": ("api_group", "kind", "namespace"),
    "read-keys": ("key", "range_end"),
    "write-keys": ("key", "range_end"),
    "monitor": (),
    "admin": (),
    "backup": (),
    "peer": ("member",),
}
# Options that modify an argument.
MODIFIERS = {"any_origin": "origin", "from_key": "range_end", "hex": "key"}

# Has a range been emptied since a revision?  Without the history, that cannot be ruled out.
WAS_EMPTIED = """
    WITH scope AS (SELECT %s::bytea AS low, nullif(%s::bytea, '\\x00') AS high)
    SELECT NOT EXISTS (SELECT FROM store.keys WHERE key >= low AND (key < high OR high IS NULL))
        AND (compacted_revision > %s OR EXISTS (
            SELECT FROM store.key_history WHERE key >= low AND (key < high OR high IS NULL)))
    FROM scope, store.status
"""


def configure(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("words", nargs="*", metavar="ROLE ACCESS", help=f"ACCESS is one of: {', '.join(SCOPES)}")
    add("--api-group", help='only this API group; "" is the core group')
    add("--kind", help="only this kind")
    add("-n", "--namespace", help='only this namespace; "" means cluster-scoped objects')
    origin = parser.add_mutually_exclusive_group().add_argument
    text = "the objects of the API server with this etcd prefix"
    origin("--origin", type=arguments.origin, help=text)
    origin("--any-origin", action="store_true", help="the objects of all API servers")
    add("--prefix", "--key", dest="key", type=os.fsencode, help="only keys with this prefix")
    end = parser.add_mutually_exclusive_group().add_argument
    end("--range-end", type=os.fsencode, help="the keys from --key up to, but not including, this")
    end("--from-key", action="store_true", help="all keys from --key on")
    add("--hex", action="store_true", help="--key and --range-end are in hexadecimal")
    add("--member", help='with "peer": the name or node ID of the only member to use the role')
    add("--local", action="store_true", help="grant on each member, without replication")
    add("--allow-partial", action="store_true", help="skip unreachable members of a local change")
    text = "with --replicate: leave the login of this role to each server"
    add("--keep-login", action="append", default=[], metavar="ROLE", help=text)
    one_of = parser.add_mutually_exclusive_group().add_argument
    one_of("--create", action="store_true", help="create the role, for login by certificate")
    one_of("--password-stdin", action="store_true", help="create the role, or set its password")
    one_of("--revoke", action="store_true", help="take back the grant with the same options")
    one_of("--list", action="store_true", help="show the grants of all roles, or of one")
    one_of("--drop", action="store_true", help="revoke all replicated grants, and drop the role")
    one_of("--replicate", action="store_true", help="turn the local grants into replicated ones")
    arguments.define(parser, run, confirms=True)


def from_hex(text: bytes) -> bytes:
    try:
        return bytes.fromhex(os.fsdecode(text))
    except ValueError:
        raise CommandError(f'"{os.fsdecode(text)}" is not hexadecimal', code=Exit.USAGE) from None


def call(options: Namespace) -> tuple[str, dict[str, object]]:
    """Return the SQL function, and its arguments other than the role."""
    scope = {name: getattr(options, name) for names in SCOPES.values() for name in names}
    scope = {name: value for name, value in scope.items() if value is not None}
    for name in [*scope, *(flag for flag in MODIFIERS if getattr(options, flag))]:
        if MODIFIERS.get(name, name) not in SCOPES[options.access]:
            option = "prefix" if name == "key" else name.replace("_", "-")
            raise CommandError(f'--{option} does not apply to "{options.access}"', code=Exit.USAGE)
    if options.revoke and options.access == "peer":
        raise CommandError('"peer" cannot be revoked on its own', DROP_OWNED, Exit.USAGE)
    group = options.api_group or ""
    if not options.revoke and (group == "v1" or "/" in group):
        hint = 'Use the part before the slash, or "" for the core group.'
        raise CommandError(f'"{group}" is an API version, not an API group', hint, Exit.USAGE)
    if options.hex:
        scope = {name: from_hex(value) for name, value in scope.items()}
    if options.any_origin:
        scope["origin"] = None
    if options.from_key:
        scope["range_end"] = b"\0"
    end = scope.get("range_end", b"\0")
    if not options.revoke and end != b"\0" and end <= scope.get("key", b""):
        hint = "--range-end must sort after --key. For all keys from --key on, use --from-key."
        raise CommandError("the key range is empty", hint, Exit.USAGE)
    if not options.revoke and scope.keys() == {"key"}:
        arguments.warn_of_wide_prefix(scope["key"])
    level, _, keys = options.access.partition("-")
    if keys:
        scope["access"] = level
    return f"{'revoke' if options.revoke else 'grant'}_{keys or level}", scope


def node_id(session: Session, member: str) -> int:
    ids: dict[str, int] = {row["name"]: row["node_id"] for row in session.members()}
    ids = {str(number): number for number in ids.values()} | ids
    if member not in ids:
        raise CommandError(f'"{member}" is not a member', "Use a name or node ID of store.members.")
    return ids[member]


def expected_members(session: Session) -> set[str]:
    return {
        *member_list.parse(member_list.declared(session)),
        *(m["name"] for m in session.members()),
    }


def read_password() -> str:
    password = getpass.getpass() if sys.stdin.isatty() else sys.stdin.readline().rstrip("\r\n")
    if not password:
        raise CommandError("the password is empty", code=Exit.USAGE)
    if password.encode(errors="replace").decode() != password:
        raise CommandError("the password is not valid UTF-8", code=Exit.USAGE)
    return password


def make_verifier(session: Session, role: str, password: str) -> str:
    """Hash the password here, so that no server sees it and all get the same verifier."""
    encrypt = session.connection.pgconn.encrypt_password
    return str(encrypt(password.encode(), role.encode(), b"scram-sha-256").decode())


def has_password(session: Session, role: str, password: str) -> bool:
    """A new verifier would end the role's sessions, which a repeated command must not do."""
    verifier = session.value("SELECT rolpassword FROM pg_authid WHERE rolname = %s", role)
    match = re.fullmatch(r"SCRAM-SHA-256\$(\d+):([^$]+)\$[^:]+:(.+)", verifier or "")
    if match is None:
        return False
    salt = base64.b64decode(match[2])
    salted = hashlib.pbkdf2_hmac("sha256", os.fsencode(password), salt, int(match[1]))
    return base64.b64decode(match[3]) == hmac.digest(salted, b"Server Key", "sha256")


class Members:
    """The members that a change can reach."""

    def __init__(self, options: Namespace) -> None:
        self.options = options
        self.survey = Survey.take(Login.of(options))
        node = self.survey.entry()
        self.entry = node.session
        self.survey.check_unfinished()
        if not node.state.is_active:
            raise CommandError("this node is not an active member", code=Exit.UNAVAILABLE)
        self.sessions, self.unreachable = self.survey.members_of(node)

    def check_all_reachable(self) -> None:
        if self.unreachable and not self.options.allow_partial:
            hint = "Nothing was changed. Use --allow-partial to change the other members."
            message = f"could not connect to {', '.join(self.unreachable)}"
            raise CommandError(message, hint, Exit.UNAVAILABLE)

    def missing(self) -> list[str]:
        """Ask last, because a member that joined meanwhile may have copied the previous grants."""
        expected = set().union(*map(expected_members, self.sessions.values()))
        expected.update(*(operation.members for operation in self.survey.unfinished))
        return sorted(expected - {*self.sessions, *self.unreachable})

    def conclude_local(self, verb: str, done: list[str]) -> Exit:
        missing, unreachable = self.missing(), self.unreachable
        result = {verb: done, "unreachable": unreachable, "missing": missing}
        report(self.options, result, f"{verb} on {', '.join(done) or 'no member'}")
        if missing:
            hint = (
                f'Run "storectl init" or "storectl member remove" for {", ".join(missing)},'
                " which the cluster lacked, and repeat the command."
            )
            if self.survey.unfinished:
                hint = f"{self.survey.unfinished[0].advice} Then repeat this command."
            message = f"not {verb} on {', '.join(unreachable + missing)}"
            raise CommandError(message, hint, Exit.DEGRADED)
        if unreachable:
            hint = "Repeat the command when all members are running."
            raise CommandError(f"not {verb} on {', '.join(unreachable)}", hint, Exit.DEGRADED)
        return Exit.OK

    def conclude(self, verb: str) -> Exit:
        replicated.settle(self.sessions.values(), self.options.role)
        result = {verb: list(self.sessions), "unreachable": self.unreachable, "missing": []}
        text = f"{verb} on {', '.join(self.sessions)}"
        if self.unreachable:
            text += f"; {', '.join(self.unreachable)} will follow before serving clients again"
        report(self.options, result, text)
        return Exit.OK


def grant_of(options: Namespace, scope: dict[str, object]) -> Grant:
    named = {name: value for name, value in scope.items() if name != "access"}
    return Grant(options.role, options.access, **named)  # type: ignore[arg-type]


def check_already_revoked(members: Members, unwanted: Grant) -> None:
    """A revocation that matches nothing is a repetition, unless it is evidently mistyped."""
    role, sessions = unwanted.role, members.sessions.values()
    if not any(local.has_role(session, role) for session in sessions):
        raise CommandError(f'role "{role}" does not exist', 'See "storectl grant --list".')
    held = set(replicated.grants(members.entry))
    for session in sessions:
        held |= conversion.local_grants(session)
    message = f'role "{role}" has no such grant'
    if wider := sorted(str(grant) for grant in held if grant.covers(unwanted)):
        hint = f'To revoke that one, run "storectl grant {wider[0]} --revoke".'
        raise CommandError(f"{message}, but another one gives it this access", hint)
    kept = sorted(f"{g.access} {g.scope}".rstrip() for g in held if g.role == role)
    warn(message + (f"; it keeps these grants: {', '.join(kept)}" if kept else ""))


def change_locally(members: Members, function: str, scope: dict[str, object]) -> Exit:
    options, role, sessions = members.options, members.options.role, members.sessions
    members.check_all_reachable()
    if options.member is not None:
        scope["member"] = node_id(members.entry, options.member)
    password = read_password() if options.password_stdin else None
    verifier = password and make_verifier(members.entry, role, password)
    creates = options.create or options.password_stdin
    if not options.revoke:
        local.check_role(sessions, role, creates=creates)
    if password:
        local.check_takeover(sessions, role)
    done = local.change(sessions, role, function, scope, creates=creates, verifier=verifier)
    if not done:
        check_already_revoked(members, grant_of(options, scope))
    if not options.revoke:
        local.warn_of_missing_password(sessions, role)
    return members.conclude_local("revoked" if options.revoke else "granted", done)


def refuse_reuse(session: Session, wanted: Grant, create_revision: int) -> None:
    """Recognize a tenant that was deleted by hand, and whose name is now used again."""
    if wanted.access not in OF_KEYS or replicated.grants(session, wanted.role):
        return
    end = wanted.range_end or prefix_end(wanted.key)
    if session.value(WAS_EMPTIED, wanted.key, end, create_revision):
        delete = f"storectl tenant delete {wanted.role} --prefix {shown(wanted.key)}"
        raise CommandError(
            f'role "{wanted.role}" was in use before, and its keys were deleted; a new holder'
            " would inherit its certificates and its history",
            f'Run "{delete}", and then "storectl tenant add". To restore the access of the same'
            " holder, omit --create.",
        )


def prepare_role(members: Members, wanted: Grant) -> bool:
    """Create the role or set its password, if asked to.  True if that was done on each member."""
    options, entry, role = members.options, members.entry, wanted.role
    record = replicated.find_role(entry, role)
    creates = options.create or options.password_stdin
    password = read_password() if options.password_stdin else None
    verifier = password and make_verifier(entry, role, password)
    is_managed = record is not None and record["login"] != "host"
    if record and is_managed:
        if options.create:
            refuse_reuse(entry, wanted, record["create_revision"])
        if password and record["tenant_prefix"]:
            raise CommandError(f'tenant "{role}" logs in with its certificate', code=Exit.USAGE)
        if password and not has_password(entry, role, password):
            replicated.put_role(entry, role, verifier)
        return False
    if creates and not any(local.has_role(each, role) for each in members.sessions.values()):
        replicated.put_role(entry, role, verifier, adopt=record is not None)
        return False
    local.check_role(members.sessions, role, creates=creates)
    if creates:
        members.check_all_reachable()
        if password:
            local.check_takeover(members.sessions, role)
        for session in members.sessions.values():
            with session.transaction():
                local.create_role(session, role, verifier)
        warn(f'role "{role}" already existed, so each server keeps its login, and backups lack it')
    local.warn_of_missing_password(members.sessions, role)
    return bool(creates)


def revoke(members: Members, unwanted: Grant, function: str, scope: dict[str, object]) -> Exit:
    """The role may have the grant in both forms."""
    role = unwanted.role
    was_replicated = replicated.revoke(members.entry, unwanted)
    holders = {name: s for name, s in members.sessions.items() if local.has_grants(s, role)}
    if unwanted.access != "backup" and (holders or (members.unreachable and not was_replicated)):
        if not was_replicated:
            members.check_all_reachable()
        if done := local.change(holders, role, function, scope):
            replicated.settle(members.sessions.values())
            return members.conclude_local("revoked", done)
    if not was_replicated:
        check_already_revoked(members, unwanted)
        replicated.settle(members.sessions.values())
        return members.conclude_local("revoked", [])
    return members.conclude("revoked")


def can_replicate(members: Members) -> bool:
    """A role gets the privileges of replicated grants from groups, so it must inherit."""
    options, entry = members.options, members.entry
    inherits = entry.value("SELECT rolinherit FROM pg_roles WHERE rolname = %s", options.role)
    is_local = options.local or options.access == "peer" or replicated.is_reserved(options.role)
    is_usable = options.revoke or inherits is not False
    return not is_local and is_usable


def change(options: Namespace) -> Exit:
    function, scope = call(options)
    members = Members(options)
    if not can_replicate(members):
        if options.access == "backup":
            hint = "It needs an ordinary role."
            raise CommandError('"backup" cannot be a local grant', hint)
        is_expected = options.local or options.revoke or options.access == "peer"
        if not is_expected:
            warn(f'the grant is local, because "{options.role}" is reserved or has NOINHERIT')
        return change_locally(members, function, scope)
    if not members.entry.is_superuser():
        raise CommandError("permission denied to change grants", SUPERUSER_HINT)
    wanted = grant_of(options, scope)
    members.entry.rows("SELECT store.barrier()")
    if options.revoke:
        return revoke(members, wanted, function, scope)
    is_partly_local = prepare_role(members, wanted)
    replicated.grant(members.entry, wanted)
    if is_partly_local:
        replicated.settle(members.sessions.values(), options.role)
        return members.conclude_local("granted", list(members.sessions))
    return members.conclude("granted")


def drop(options: Namespace) -> Exit:
    members = Members(options)
    members.entry.rows("SELECT store.barrier()")
    record = replicated.find_role(members.entry, options.role)
    if record and record["tenant_prefix"]:
        hint = f'Use "storectl tenant delete {options.role}".'
        raise CommandError(f'role "{options.role}" is a tenant', hint)
    if not members.entry.value("SELECT store.drop_role(%s)", options.role):
        message = f'the cluster has no role "{options.role}"'
        if any(local.has_grants(session, options.role) for session in members.sessions.values()):
            hint = 'Revoke its local grants, which "storectl grant --list" shows.'
            raise CommandError(f"{message}, but a member has one with local grants", hint)
        warn(message)
    if record and record["login"] == "host":
        warn(f'role "{options.role}" belongs to each server, and keeps its login and local grants')
    elif record and record["login"] == "certificate":
        warn(
            "its certificates would work for a later role of this name; to prevent that, run"
            f' "storectl certs --revoke {options.role}"'
        )
    return members.conclude("dropped")


def list_local(session: Session) -> list[tuple[Grant, str]]:
    """Ask every member, because one that has missed a revocation still gives that access."""
    survey = Survey.around(session)
    sessions = survey.members_of(survey.entry())[0] or {"": session}
    holders: dict[Grant, list[str]] = {}
    for name, each in sorted(sessions.items()):
        for grant in conversion.local_grants(each):
            holders.setdefault(grant, []).append(name)
    return [
        (grant, "local" if len(names) == len(sessions) else f"local, only on {', '.join(names)}")
        for grant, names in holders.items()
    ]


def show(options: Namespace) -> Exit:
    """Only a superuser can see the local grants."""
    session = connect(options)
    if not session.is_serving():
        warn("this member has no quorum, so the list may be outdated")
    logins = {row["name"]: row["login"] for row in session.rows("TABLE store.roles")}
    found = [(grant, "replicated") for grant in replicated.grants(session)]
    if session.is_superuser():
        found += list_local(session)
    found += [(Grant(name, ""), "") for name in logins.keys() - {grant.role for grant, _ in found}]
    rows = [
        {
            "role": grant.role,
            "login": logins.get(grant.role, "host"),
            "access": grant.access or None,
            "scope": grant.scope or None,
            "stored": stored or None,
        }
        for grant, stored in sorted(found, key=lambda each: (str(each[0]), each[1]))
        if options.role in (None, grant.role)
    ]
    header = ("ROLE", "LOGIN", "ACCESS", "SCOPE", "STORED")
    report(options, rows, Table().format([header, *(list(row.values()) for row in rows)]))
    return Exit.OK


def replicate(options: Namespace) -> Exit:
    members = Members(options)
    if not members.entry.is_superuser():
        raise CommandError("converting grants requires a superuser", SUPERUSER_HINT)
    if absent := members.unreachable + members.missing():
        hint = 'Nothing was changed. Start them, or give them up with "storectl member remove".'
        message = f"could not compare the grants of {', '.join(absent)}"
        raise CommandError(message, hint, Exit.UNAVAILABLE)
    plan = conversion.Plan.make(members.sessions, options.keep_login)
    for line in plan.describe():
        progress(line)
    if plan.disputed:
        confirm(options, "The members disagree. To keep a grant, make it first, and repeat this.")
    elif plan.agreed:
        confirm(options, "Revoking the local grants ends transactions that stay open for 10 s.")
    plan.carry_out(members.sessions)
    result = {
        "replicated": [str(grant) for grant in conversion.sort(plan.agreed)],
        "revoked": [str(grant) for grant in plan.disputed],
        "local_roles": sorted(plan.skipped),
    }
    report(options, result, f"replicated {len(plan.agreed)} grants, revoked {len(plan.disputed)}")
    return Exit.OK


def run(options: Namespace) -> Exit:
    options.role, options.access = [*options.words, None, None][:2]
    if len(options.words) > 2 or options.access not in (None, *SCOPES):
        hint = f"Name a role, and one of: {', '.join(SCOPES)}."
        raise CommandError(f'invalid access "{" ".join(options.words[1:])}"', hint, Exit.USAGE)
    action = show if options.list else drop if options.drop else None
    action = replicate if options.replicate else action
    limits = [*(name for names in SCOPES.values() for name in names), *MODIFIERS, "local", "access"]
    if action and any(getattr(options, name) not in (None, False) for name in limits):
        raise CommandError(
            "--list, --drop and --replicate take no access or scope", code=Exit.USAGE
        )
    if options.keep_login and not options.replicate:
        raise CommandError("--keep-login requires --replicate", code=Exit.USAGE)
    if options.replicate and options.role:
        raise CommandError("--replicate converts the grants of all roles", code=Exit.USAGE)
    if not (options.role if options.drop else action or options.access):
        raise CommandError("a role and an access are required", code=Exit.USAGE)
    return (action or change)(options)
