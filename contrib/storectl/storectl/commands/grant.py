"""Grant or revoke access for a PostgreSQL role, on all members.

  storectl grant kube write-keys --prefix /registry/ --create
  storectl grant deployer write -n shop --password-stdin <password.txt
  storectl grant deployer write -n shop --revoke
  storectl grant auditor read --any-origin
  storectl grant app read-keys --hex --key 00ff --from-key

"read" and "write" apply to objects, and exclude Secrets unless --kind names
them.  "read" covers SQL resources, or the objects of API servers with --origin
or --any-origin.  "read-keys" and "write-keys" apply to etcd keys.  A role from
--create logs in with the certificate from "storectl certs --client ROLE".
"admin" includes "monitor", "write" and "read --any-origin", and revoking it
revokes those too.  The command needs a superuser, and is safe to repeat.
"""

import getpass
import os
import sys
from argparse import ArgumentParser, Namespace

import psycopg2
from psycopg2.errorcodes import UNDEFINED_OBJECT
from psycopg2.extensions import encrypt_password
from psycopg2.sql import SQL, Identifier, Literal

from storectl import arguments
from storectl.bundle import CERTIFICATE_GROUP, PASSWORD_GROUP
from storectl.cluster import member_list
from storectl.cluster.survey import Survey
from storectl.database import Login, Session, describe
from storectl.errors import CommandError, Exit
from storectl.output import report, warn

# The options that each kind of access accepts, named like the arguments of its SQL function.
SCOPES = {
    "read": ("api_group", "kind", "namespace", "origin"),
    "write": ("api_group", "kind", "namespace"),
    "read-keys": ("key", "range_end"),
    "write-keys": ("key", "range_end"),
    "monitor": (),
    "admin": (),
    "peer": ("member",),
}
# Options that modify an argument.
MODIFIERS = {"any_origin": "origin", "from_key": "range_end", "hex": "key"}
DROP_OWNED = 'Run DROP OWNED BY on one member, then "storectl member sync".'

# All that the grant functions and create_role() change for a role, in any version.
HOLDINGS = """
    WITH r AS (SELECT * FROM pg_roles WHERE oid = to_regrole(quote_ident(%s)))
    SELECT concat_ws(' ', 'policy', polrelid, polname) AS item
    FROM pg_policy, r WHERE r.oid = ANY (polroles)
    UNION SELECT concat_ws(' ', 'privilege', classid, objid) FROM pg_shdepend, r
    WHERE (refobjid, deptype) = (r.oid, 'a')
        AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
    UNION SELECT 'group ' || roleid FROM pg_auth_members, r WHERE member = r.oid
    UNION SELECT 'setting ' || unnest(setconfig) FROM pg_db_role_setting, r WHERE setrole = r.oid
"""


def configure(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("role", help="name of the role")
    add("access", choices=SCOPES)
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
    add("--allow-partial", action="store_true", help="proceed although members are unreachable")
    one_of = parser.add_mutually_exclusive_group().add_argument
    one_of("--create", action="store_true", help="create the role, for login by certificate")
    one_of("--password-stdin", action="store_true", help="create the role, or set its password")
    one_of("--revoke", action="store_true", help="take back the grant with the same options")
    arguments.define(parser, run)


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


def holdings(session: Session, role: str) -> set[str]:
    return {row["item"] for row in session.rows(HOLDINGS, role)}


def check_function(session: Session, member: str, function: str) -> None:
    query = "SELECT true FROM pg_proc WHERE pronamespace = 'store'::regnamespace AND proname = %s"
    if not session.value(query, function):
        raise CommandError(
            f'member "{member}" has version {session.version()} of the extension,'
            f" which lacks store.{function}(); nothing was changed",
            f"Update it with ALTER EXTENSION, or revoke all of the role's grants. {DROP_OWNED}",
        )


def read_verifier(session: Session, role: str) -> str:
    """Hash the password here, so that no server sees it and all get the same verifier."""
    password = getpass.getpass() if sys.stdin.isatty() else sys.stdin.readline().rstrip("\r\n")
    if not password:
        raise CommandError("the password is empty", code=Exit.USAGE)
    return str(encrypt_password(password, role, session.connection, "scram-sha-256"))


def has_role(session: Session, name: str) -> bool:
    return session.value("SELECT to_regrole(quote_ident(%s))", name) is not None


def create_role(session: Session, name: str, verifier: str | None) -> None:
    role = Identifier(name)
    if not has_role(session, name):
        session.rows(SQL("CREATE ROLE {} LOGIN").format(role))
    if verifier:
        session.rows(SQL("ALTER ROLE {} PASSWORD {}").format(role, Literal(verifier)))
    group = PASSWORD_GROUP if verifier else CERTIFICATE_GROUP
    if has_role(session, group):
        session.rows(SQL("GRANT {} TO {}").format(Identifier(group), role))


def warn_of_missing_password(sessions: dict[str, Session], role: str) -> None:
    """Hashes are not compared, because their salts can differ."""
    query = "SELECT rolpassword IS NOT NULL FROM pg_authid WHERE rolname = %s"
    lacking = [name for name, session in sessions.items() if not session.value(query, role)]
    if 0 < len(lacking) < len(sessions):
        warn(
            f'role "{role}" has a password on other members, but not on {", ".join(lacking)};'
            " to set it on all, repeat the grant with --password-stdin"
        )


def run(options: Namespace) -> Exit:
    function, scope = call(options)
    survey = Survey.take(Login.of(options))
    node = survey.entry()
    entry = node.session
    survey.check_unfinished()
    if not node.state.is_active:
        raise CommandError("this node is not an active member", code=Exit.UNAVAILABLE)
    sessions, unreachable = survey.members_of(node)
    if unreachable and not options.allow_partial:
        hint = "Nothing was changed. Use --allow-partial to change the other members."
        raise CommandError(f"could not connect to {', '.join(unreachable)}", hint, Exit.UNAVAILABLE)
    if options.member is not None:
        scope["member"] = node_id(entry, options.member)
    named = "".join(f", {name} => %s" for name in scope)
    query = f"SELECT store.{function}(quote_ident(%s)::regrole{named})"
    verifier = read_verifier(entry, options.role) if options.password_stdin else None
    creates = options.create or options.password_stdin
    for name, session in sessions.items():
        check_function(session, name, function)
        if not (creates or options.revoke or has_role(session, options.role)):
            hint = "Use --create or --password-stdin."
            raise CommandError(f'role "{options.role}" does not exist on member "{name}"', hint)
        # Predefined roles cannot be altered, which the server reports itself.
        can_log_in = "SELECT rolcanlogin FROM pg_roles WHERE rolname = %s AND rolname !~ '^pg_'"
        if creates and session.value(can_log_in, options.role) is False:
            hint = "Give it LOGIN with ALTER ROLE, or omit --create and --password-stdin."
            raise CommandError(f'role "{options.role}" cannot log in on member "{name}"', hint)

    done: dict[str, tuple[set[str], set[str]]] = {}  # holdings before and after
    for name, session in sessions.items():
        try:
            with session.transaction():
                before = holdings(session, options.role)
                if creates:
                    create_role(session, options.role, verifier)
                session.rows(query, options.role, *scope.values())
                after = holdings(session, options.role)
            done[name] = (before, after)
        except psycopg2.Error as error:
            if not (options.revoke and error.pgcode == UNDEFINED_OBJECT):
                hint = f"Members changed so far: {', '.join(done) or 'none'}."
                raise CommandError(f"{name}: {describe(error)}", hint) from None
    if not done:
        hint = "Unless it is already revoked, use the same options as for the grant."
        raise CommandError(f'role "{options.role}" has no such grant on any member', hint)
    for name, (before, after) in done.items():
        now = holdings(sessions[name], options.role)
        if (before - after) & now if options.revoke else after - now:
            message = f'another session changed role "{options.role}" on member "{name}" meanwhile'
            raise CommandError(message, "Repeat the command.")
    if not options.revoke:
        warn_of_missing_password(sessions, options.role)
    # Ask only now, because a member that joined meanwhile may have copied the previous grants.
    expected = set().union(*map(expected_members, sessions.values()))
    expected.update(*(operation.members for operation in survey.unfinished))
    missing = sorted(expected - {*sessions, *unreachable})
    verb = "revoked" if options.revoke else "granted"
    result = {verb: list(done), "unreachable": unreachable, "missing": missing}
    report(options, result, f"{verb} on {', '.join(done)}")
    if missing:
        hint = (
            f'Run "storectl init" or "storectl member remove" for {", ".join(missing)},'
            " which the cluster lacked, and repeat the command."
        )
        if survey.unfinished:
            hint = f"{survey.unfinished[0].advice} Then repeat this command."
        raise CommandError(f"not {verb} on {', '.join(unreachable + missing)}", hint, Exit.DEGRADED)
    if unreachable:
        hint = "Repeat the command when all members are running."
        raise CommandError(f"not {verb} on {', '.join(unreachable)}", hint, Exit.DEGRADED)
    return Exit.OK
