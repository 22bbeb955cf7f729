"""Grant or revoke access for a PostgreSQL role, on all members.

  storectl grant kube write-keys --prefix /registry/ --create
  storectl grant deployer write -n shop --password-stdin <password.txt
  storectl grant deployer write -n shop --revoke

"read" and "write" apply to objects, and exclude Secrets unless --kind names
them.  "read-keys" and "write-keys" apply to etcd keys.  A role from --create
logs in with the certificate from "storectl certs --client ROLE".
The command needs a superuser, and is safe to repeat.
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
from storectl.database import Session, connect, describe
from storectl.errors import CommandError, Exit
from storectl.output import report

# The options that each kind of access accepts, named like the arguments of its SQL function.
SCOPES = {
    "read": ("api_group", "kind", "namespace", "origin"),
    "write": ("api_group", "kind", "namespace"),
    "read-keys": ("key", "range_end"),
    "write-keys": ("key", "range_end"),
    "monitor": (),
    "admin": (),
}


def configure(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("role", help="name of the role")
    add("access", choices=SCOPES)
    add("--api-group", help='only this API group; "" is the core group')
    add("--kind", help="only this kind")
    add("-n", "--namespace", help='only this namespace; "" means cluster-scoped objects')
    add("--origin", help="the objects of the API server with this etcd prefix")
    add("--prefix", "--key", dest="key", type=os.fsencode, help="only keys with this prefix")
    add("--range-end", type=os.fsencode, help="the keys from --key up to, but not including, this")
    add("--allow-partial", action="store_true", help="proceed although members are unreachable")
    one_of = parser.add_mutually_exclusive_group().add_argument
    one_of("--create", action="store_true", help="create the role, for login by certificate")
    one_of("--password-stdin", action="store_true", help="create the role, or set its password")
    one_of("--revoke", action="store_true", help="take back the grant with the same options")
    arguments.define(parser, run)


def statement(options: Namespace) -> tuple[str, list[object]]:
    scope = {name: getattr(options, name) for names in SCOPES.values() for name in names}
    scope = {name: value for name, value in scope.items() if value is not None}
    for name in scope.keys() - SCOPES[options.access]:
        option = "prefix" if name == "key" else name.replace("_", "-")
        raise CommandError(f'--{option} does not apply to "{options.access}"', code=Exit.USAGE)
    if options.revoke and not SCOPES[options.access]:
        hint = 'Run DROP OWNED BY on one member, then "storectl member sync".'
        raise CommandError(f'"{options.access}" cannot be revoked on its own', hint, Exit.USAGE)
    level, _, keys = options.access.partition("-")
    if keys:
        scope["access"] = level
    function = f"{'revoke' if options.revoke else 'grant'}_{keys or level}"
    named = "".join(f", {name} => %s" for name in scope)
    query = f"SELECT store.{function}(quote_ident(%s)::regrole{named})"
    return query, [options.role, *scope.values()]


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


def run(options: Namespace) -> Exit:
    query, values = statement(options)
    entry = connect(options)
    if entry.status()["state"] in ("starting", "unjoined", "detached"):
        raise CommandError("this node is not an active member", code=Exit.UNAVAILABLE)
    sessions, unreachable = entry.to_all_members()
    if unreachable and not options.allow_partial:
        hint = "Nothing was changed. Use --allow-partial to change the other members."
        raise CommandError(f"could not connect to {', '.join(unreachable)}", hint, Exit.UNAVAILABLE)
    verifier = read_verifier(entry, options.role) if options.password_stdin else None
    creates = options.create or options.password_stdin
    for name, session in sessions.items():
        if not (creates or options.revoke or has_role(session, options.role)):
            hint = "Use --create or --password-stdin."
            raise CommandError(f'role "{options.role}" does not exist on member "{name}"', hint)

    done: list[str] = []
    for name, session in sessions.items():
        try:
            with session.transaction():
                if creates:
                    create_role(session, options.role, verifier)
                session.rows(query, *values)
            done.append(name)
        except psycopg2.Error as error:
            if not (options.revoke and error.pgcode == UNDEFINED_OBJECT):
                hint = f"Members changed so far: {', '.join(done) or 'none'}."
                raise CommandError(f"{name}: {describe(error)}", hint) from None
    if not done:
        hint = "Use the same options as for the grant."
        raise CommandError(f'role "{options.role}" has no such grant on any member', hint)
    verb = "revoked" if options.revoke else "granted"
    report(options, {verb: done, "unreachable": unreachable}, f"{verb} on {', '.join(done)}")
    if unreachable:
        hint = "Repeat the command when all members are running."
        raise CommandError(f"not {verb} on {', '.join(unreachable)}", hint, Exit.DEGRADED)
    return Exit.OK
