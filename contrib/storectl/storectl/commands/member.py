"""Add, remove or replace a member, or synchronize roles and grants.

  export STORECTL_CERTS=certs/admin
  storectl member add d=10.0.0.4        then on that machine: storectl init certs/d
  storectl member replace c             rebuild it in place
  storectl member replace c=10.0.0.5    then on that machine: storectl init certs/c
  storectl member remove d
  storectl member sync --from a

These commands need a superuser, and are safe to repeat.  They keep
store.initial_cluster current on all members, and also the directory of
"storectl certs" if --certs is inside it.  In a cluster that was set up by hand,
start the new server first; it must preload store and accept the same login.
"""

from argparse import ArgumentParser, Namespace

import psycopg2
from psycopg2.extensions import make_dsn, parse_dsn

from storectl import access, arguments, issuing, rebuilding, recording
from storectl.bundle import MEMBER_SYNTAX, Bundle, Member
from storectl.database import Session, connect, describe
from storectl.errors import CommandError, Exit
from storectl.member_list import declare, declared
from storectl.output import confirm, printable, report, warn


def configure(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(title="actions", metavar="ACTION", required=True)
    syntaxes = {add: MEMBER_SYNTAX, remove: "NAME", replace: "NAME[=HOST[:PORT[:ETCD_PORT]]]"}
    for run in (add, remove, replace, sync):
        action = actions.add_parser(run.__name__, help=run.__doc__, description=run.__doc__)
        if run is sync:
            action.add_argument("--from", dest="member", required=True, help="member to copy from")
        else:
            action.add_argument("member", help=syntaxes[run])
        arguments.define(action, run, confirms=True, waits=run in (add, replace))


class Change:
    """A change to one member, made through another member that is serving."""

    def __init__(self, options: Namespace, name: str) -> None:
        self.options = options
        self.name = name
        entry = connect(options)
        if entry.value("SHOW is_superuser") != "on":
            raise CommandError("changing members requires a superuser", "Use --certs certs/admin.")
        for member in sorted(entry.members(), key=lambda member: not member["leader"]):
            try:
                if member["name"] != name and (other := entry.to_member(member)).is_serving():
                    self.session, self.conninfo = other, member["conninfo"]
                    break
            except psycopg2.OperationalError as error:
                warn(f"{member['name']}: {describe(error)}")
        else:
            raise CommandError(f'no member other than "{name}" is serving', code=Exit.UNAVAILABLE)
        self.current = next((m for m in self.session.members() if m["name"] == name), None)
        bundle = options.certs and Bundle.load(options.certs)
        self.listed = next((m for m in bundle.members if m.name == name), None) if bundle else None
        has_authority = bundle and (bundle.directory.parent / "ca.key").exists()
        self.authority = bundle.directory.parent if has_authority else None
        entries = (entry.strip() for entry in declared(self.session).split(","))
        self.entries = {entry.partition("=")[0].strip(): entry for entry in entries if entry}

    def is_at(self, member: Member) -> bool:
        address = parse_dsn(self.current["conninfo"]) if self.current else {}
        return (address.get("host"), int(address.get("port", 5432))) == (member.host, member.port)

    def reach(self, member: Member | None) -> Session | None:
        """Connect to the member's server, if it runs.  With --certs it can be set up later."""
        try:
            if self.current and (member is None or self.is_at(member)):
                conninfo = self.current["conninfo"]
            elif member:
                conninfo = make_dsn(host=member.host, port=member.port)
            else:
                raise CommandError(f'"{self.name}" is not a member')
            target = self.session.to_address(conninfo, bare=True)
        except psycopg2.OperationalError:
            if self.options.certs is None:
                raise
            return None
        if (name := target.value("SHOW store.node_name")) != self.name and (name or member):
            raise CommandError(f'that server has store.node_name "{name}", not "{self.name}"')
        return target

    def evict(self) -> None:
        if self.current:
            query = "SELECT store.remove_member(%s)"
            self.session.run_long(f'removing member "{self.name}"', query, self.name)

    def record(self, member: Member | None) -> None:
        """Record the member's new address, or its removal, in the bundles and on all members."""
        if self.authority and member:
            issuing.issue(issuing.Request(self.authority, members=[member]))
        elif self.authority and self.listed:
            issuing.issue(issuing.Request(self.authority, forget=[self.name]))
        if not self.entries:
            return
        if member:
            self.entries[self.name] = member.entry
        else:
            self.entries.pop(self.name, None)
        sessions, unreachable = self.session.to_all_members()
        for session in sessions.values():
            declare(session, ",".join(self.entries.values()))
        if unreachable:
            warn(f'run "storectl member sync" when {", ".join(unreachable)} can be reached')

    def finish(self, target: Session | None, *, rebuild: bool) -> Exit:
        directory = self.authority and self.authority / self.name
        if target:
            rebuilding.admit(self.session, target, self.options, discard=rebuild)
            text = f'member "{self.name}" is ready'
        else:
            source = directory or 'its directory from "storectl certs"'
            text = f'To finish, copy {source} to the machine and run "storectl init" on it.'
        recording.record(self.session, self.options.certs)
        report(self.options, {"name": self.name, "ready": bool(target), "certs": directory}, text)
        return Exit.OK


def add(options: Namespace) -> Exit:
    """Add a member, with the roles and grants of the others."""
    member = Member.parse(options.member)
    change = Change(options, member.name)
    if change.current and not change.is_at(member):
        hint = 'Use "storectl member replace" to move it.'
        raise CommandError(f'member "{member.name}" exists at another address', hint)
    target = change.reach(member)
    if target and target.has_extension() and target.status()["state"] == "detached":
        hint = f'Rebuild it with "storectl member replace {options.member}".'
        raise CommandError("that server has the data of a former member", hint)
    change.record(member)
    return change.finish(target, rebuild=False)


def remove(options: Namespace) -> Exit:
    """Remove a member, whether or not it is running.  Its data is left in place."""
    change = Change(options, options.member)
    if not (change.current or change.listed or change.name in change.entries):
        raise CommandError(f'"{change.name}" is not a member')
    confirm(options, f'Member "{change.name}" will leave the cluster and stop serving clients.')
    change.evict()
    change.record(None)
    report(options, {"removed": change.name}, f'member "{change.name}" was removed')
    return Exit.OK


def replace(options: Namespace) -> Exit:
    """Rebuild a member from the others, in place or on another machine."""
    name, has_address, _ = options.member.partition("=")
    member = Member.parse(options.member) if has_address else None
    change = Change(options, name)
    if member is None and change.current is None:
        member = change.listed
    target = change.reach(member)
    if member and change.authority:
        issuing.plan(issuing.Request(change.authority, members=[member]))  # fail before evicting
    confirm(options, f'The data of member "{name}" will be discarded and copied from the others.')
    if target is None or (member and not change.is_at(member)):
        change.evict()
    if member:
        change.record(member)
    return change.finish(target, rebuild=True)


def sync(options: Namespace) -> Exit:
    """Give all members the roles, grants and member list of one; other grants are revoked."""
    sessions, unreachable = connect(options).to_all_members()
    source = sessions.pop(options.member, None)
    if source is None:
        raise CommandError(f'"{options.member}" is not a reachable member')
    wanted = access.export(source)
    changes = {}
    for name, session in sessions.items():
        lacking, surplus = access.differences(session, wanted)
        if rows := lacking + surplus:
            changes[name] = sorted({f"{row['kind']} ({row['name']})" for row in rows})
    if changes:
        lines = "".join("\n" + printable(f"{n}: {', '.join(c)}") for n, c in changes.items())
        confirm(options, f'These differ from "{options.member}", and will be replaced:{lines}')
    for name, session in sessions.items():
        if name in changes:
            with session.transaction():
                access.copy(session, wanted, revoke=True)
        declare(session, declared(source))
    text = f"updated {', '.join(changes)}" if changes else "roles and grants already agree"
    report(options, {"updated": changes, "unreachable": unreachable}, text)
    return Exit.DEGRADED if unreachable else Exit.OK
