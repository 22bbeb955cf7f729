"""Add, remove, replace or move a member, or synchronize roles and grants.

  export STORECTL_CERTS=certs/admin
  storectl member add d=10.0.0.4        then on that machine: storectl init certs/d
  storectl member replace c             rebuild it in place
  storectl member replace c=10.0.0.5    then on that machine: storectl init certs/c
  storectl member move c=10.0.0.6       keep its data; then init there, and repeat
  storectl member remove d
  storectl member sync --from a

These commands need a superuser, and are safe to repeat; "replace" then rebuilds
the member again.  They keep store.initial_cluster current on all members, and
also the directory of "storectl certs" if --certs is inside it.  In a cluster
that was set up by hand, start the new server first; it must preload store and
accept the same login.
"""

from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from functools import partial

import psycopg
from psycopg.conninfo import make_conninfo

from storectl import arguments
from storectl.access import revocation
from storectl.bundle import MEMBER_SYNTAX, Bundle, Member
from storectl.cluster import access, member_list, operations, rebuilding, recording
from storectl.cluster.discovery import Node
from storectl.cluster.member_list import Address, declare
from storectl.cluster.member_state import FORKED, UNDECIDED, state_of
from storectl.cluster.survey import Survey
from storectl.cluster_id import succeeds
from storectl.database import Login, Session
from storectl.errors import SUPERUSER_HINT, CommandError, Exit
from storectl.output import confirm, printable, progress, report, wait_for, warn
from storectl.pki import issuing


def configure(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(title="actions", metavar="ACTION", required=True)
    syntaxes = {add: MEMBER_SYNTAX, remove: "NAME", replace: "NAME[=HOST[:PORT[:ETCD_PORT]]]"}
    syntaxes[move] = "NAME=HOST[:PORT[:ETCD_PORT]]"
    for run in (add, remove, replace, move, sync):
        action = actions.add_parser(run.__name__, help=run.__doc__, description=run.__doc__)
        if run is sync:
            action.add_argument("--from", dest="member", required=True, help="member to copy from")
            text = "record its cluster in --certs, in place of one that is gone for good"
            action.add_argument("--new-cluster", action="store_true", help=text)
        else:
            action.add_argument("member", help=syntaxes[run])
        arguments.define(action, run, confirms=True, waits=run is not sync)


def current_entries(session: Session, bundle: Bundle | None) -> dict[str, Address]:
    """Return a member's list, corrected for the changes that it missed while it was down."""
    entries = member_list.parse(member_list.declared(session))
    if not entries:
        return entries
    actual = member_list.actual(session)
    if bundle and bundle.authority:
        known = {member.name for member in bundle.members} | actual.keys()
        entries = {name: address for name, address in entries.items() if name in known}
    return entries | actual


class Change:
    """A change to one member, made through another member that is serving."""

    def __init__(self, options: Namespace, name: str, *, admits: bool = True) -> None:
        self.options = options
        self.name = name
        self.survey = Survey.take(Login.of(options))
        entry = self.survey.entry()
        if not entry.session.is_superuser():
            raise CommandError("changing members requires a superuser", SUPERUSER_HINT)
        # The member would get the data that the operation is about to replace.
        self.survey.check_unfinished(lambda operation: admits and not operation.has_founded)
        self.bundle = bundle = self.survey.bundle
        session = next((other for other in self.others(entry) if other.is_serving()), None)
        if session is None:
            hint = 'Run "storectl status" to see what the other members need.'
            raise CommandError(f'no member other than "{name}" is serving', hint, Exit.UNAVAILABLE)
        self.session = session
        self.current = next((m for m in session.members() if m["name"] == name), None)
        self.listed = next((m for m in bundle.members if m.name == name), None) if bundle else None
        self.authority = bundle.authority if bundle else None
        self.entries = current_entries(session, bundle)

    def others(self, entry: Node) -> Iterator[Session]:
        """Yield the other members of the entry's cluster or of a successor, the leader first."""
        own = entry.state.cluster_id
        for node in sorted(self.survey.active, key=self.survey.preference_for, reverse=True):
            its = str(node.state.cluster_id)
            if node.name != self.name and (own in (its, None) or succeeds(its, str(own))):
                yield node.session

    def members(self) -> tuple[dict[str, Session], list[str]]:
        """Survey again, because this command changes the membership."""
        survey = Survey.around(self.session)
        return survey.members_of(survey.entry(), or_empty=True)

    def is_at(self, member: Member) -> bool:
        address = self.current and member_list.address_of(self.current["conninfo"])
        return address == (member.host, member.port)

    def is_healthy(self) -> bool:
        if self.current is None:
            return False
        try:
            server = self.session.to_address(self.current["conninfo"])
            return server.cluster_id() == self.session.cluster_id() and server.is_serving()
        except psycopg.OperationalError:
            return False

    def other_cluster(self, target: Session | None) -> str | None:
        """Return the ID of the target's cluster, if that is not ours."""
        its = target.cluster_id() if target and target.has_extension() else None
        return None if its == self.session.cluster_id() else its

    def check_direction(self, target: Session, its: str) -> None:
        """Refuse to rebuild a server of the right cluster from the wrong one."""
        own, source = str(self.session.cluster_id()), state_of(self.session).name
        if succeeds(its, own) or succeeds(own, its):
            is_wrong = succeeds(its, own) and not state_of(target).is_out
        elif self.bundle and self.bundle.cluster_id:
            is_wrong = not self.bundle.accepts(own)
        else:
            # A member that lost its disk and founded a cluster does not know the others.
            is_wrong = not self.current and source in [m["name"] for m in target.members()]
        if is_wrong:
            raise CommandError(
                f'"{self.name}" belongs to cluster {its}, which takes precedence over cluster'
                f' {own} of "{source}"',
                f'Run "storectl status", and rebuild "{source}" through a member of that cluster.',
            )

    def check_agreement(self) -> None:
        """A new member could get any of the states, and would then outvote the others."""
        state = state_of(self.session)
        if state.problem(UNDECIDED) and not state.problem(*FORKED):
            hint = 'Start all members. If this lasts, run "storectl recover", and choose one.'
            raise CommandError("the members have different data, and no majority agrees", hint)

    def compare_grants(self, target: Session | None) -> bool:
        """Without a target, "storectl init" does this later."""
        others = self.members()[0].values() if target else []
        return access.warn_of_drift(self.session, others)

    def check_access(self, target: Session | None) -> None:
        """Check now, so that a refusal leaves everything as it was."""
        if target:
            revocation.check_members([self.session, target])
            wanted = access.export(self.session).rows
            access.check_role_clashes(target, wanted, partial(confirm, self.options))

    def reach(self, member: Member | None) -> Session | None:
        """Connect to the member's server, if it runs.  With --certs it can be set up later."""
        try:
            if self.current and (member is None or self.is_at(member)):
                conninfo = self.current["conninfo"]
            elif member:
                conninfo = make_conninfo(host=member.host, port=member.port)
            else:
                raise CommandError(f'"{self.name}" is not a member')
            target = self.session.to_address(conninfo, bare=True)
        except psycopg.OperationalError:
            if self.options.certs is None:
                raise
            return None
        name = target.value("SHOW store.node_name")
        if not name and member and target.has_extension():
            name = state_of(target).name  # the server's default
        if name != self.name and (name or member):
            raise CommandError(f'that server has store.node_name "{name}", not "{self.name}"')
        return target

    def evict(self) -> None:
        if not self.current:
            return
        query = "SELECT store.remove_member(%s)"
        self.session.run_long(f'removing member "{self.name}"', query, self.name)
        node_id = self.current["node_id"]

        def remains() -> str | None:
            is_listed = any(member["node_id"] == node_id for member in self.session.members())
            return f'"{self.name}" is still a member' if is_listed else None

        wait_for(remains, self.options.timeout)

    def record(self, member: Member | None) -> None:
        """Record the member's new address, or its removal, in the bundles and on all members."""
        if self.authority and member:
            progress(f"recording the address {member.entry}:{member.etcd_port}")
            issuing.issue(issuing.Request(self.authority, members=[member]))
        elif self.authority and self.listed:
            issuing.issue(issuing.Request(self.authority, forget=[self.name]))
        if not self.entries:
            return
        if member:
            self.entries[self.name] = Address(member.host, member.port)
        else:
            self.entries.pop(self.name, None)
        sessions, skipped = self.members()
        for session in sessions.values():
            declare(session, member_list.unparse(self.entries))
        if skipped := [name for name in skipped if name != self.name]:
            command = f"storectl member sync --from {state_of(self.session).name}"
            warn(f'run "{command}" when {", ".join(skipped)} can be reached')

    def conclude(self, *, is_ready: bool, then: str = "") -> Exit:
        directory = self.authority and self.authority / self.name
        source = directory or 'its directory from "storectl certs"'
        text = f'To finish, copy {source} to the machine and run "storectl init" on it.{then}'
        text = f'member "{self.name}" is ready' if is_ready else text
        recording.record(self.session, self.options.certs)
        report(self.options, {"name": self.name, "ready": is_ready, "certs": directory}, text)
        return Exit.OK

    def finish(self, target: Session | None, *, rebuild: bool) -> Exit:
        if target:
            rebuilding.admit(self.session, target, self.options.timeout, discard=rebuild)
        return self.conclude(is_ready=target is not None)


def add(options: Namespace) -> Exit:
    """Add a member, with the roles and grants of the others."""
    member = Member.parse(options.member)
    change = Change(options, member.name)
    change.check_agreement()
    if change.current and not change.is_at(member):
        hint = 'Use "storectl member move" to keep its data, or "storectl member replace".'
        raise CommandError(f'member "{member.name}" exists at another address', hint)
    target = change.reach(member)
    hint = f'To discard that data, run "storectl member replace {member.entry}:{member.etcd_port}".'
    if target and target.has_extension() and state_of(target).is_out:
        raise CommandError("that server has the data of a former member", hint)
    if target and change.other_cluster(target):
        query = "SELECT EXISTS (TABLE store.resources) OR EXISTS (TABLE store.keys)"
        if len(target.members()) > 1 or target.value(query):
            raise CommandError("cannot join: that server has the data of another cluster", hint)
    has_more = change.compare_grants(target)
    change.check_access(target)
    if has_more:
        confirm(options, access.MORE_ACCESS)
    change.record(member)
    return change.finish(target, rebuild=False)


def remove(options: Namespace) -> Exit:
    """Remove a member, whether or not it is running.  Its data is left in place."""
    change = Change(options, options.member, admits=False)
    bundles = change.bundle.with_siblings() if change.bundle else []
    # An interrupted removal can leave the name in any one list.
    names = {member.name for bundle in bundles for member in bundle.members}
    change.listed = next((m for b in bundles for m in b.members if m.name == change.name), None)
    names |= {name for node in change.survey.peers for name, _ in node.known}
    if not (change.current or change.name in names):
        members = ", ".join(member["name"] for member in change.session.members())
        warn(f'"{change.name}" is not a member; the members are {members}')
        report(options, {"removed": None}, "nothing to remove")
        return Exit.OK
    confirm(options, f'Member "{change.name}" will leave the cluster and stop serving clients.')
    change.evict()
    change.record(None)
    for node in change.survey.nodes:
        if node.records.has_unfinished:
            operations.forget_member(node.session, change.name)
    recording.record(change.session, options.certs)
    report(options, {"removed": change.name}, f'member "{change.name}" was removed')
    if change.authority and (change.authority / change.name / "client.crt").exists():
        progress(
            "Its certificate still gives access to all data. To end that, run"
            f' "storectl certs -d {change.authority} --revoke {change.name}".'
        )
    return Exit.OK


def replace(options: Namespace) -> Exit:
    """Rebuild a member from the others, in place or on another machine."""
    name, has_address, _ = options.member.partition("=")
    member = Member.parse(options.member) if has_address else None
    change = Change(options, name)
    change.check_agreement()
    if member is None and change.current is None:
        member = change.listed
        if member is None and name in change.entries:
            member = Member(name, *change.entries[name], 2379)
    target = change.reach(member)
    if not (target or change.current or change.listed or name in change.entries):
        hint = 'Check the name with "storectl status". For a new one, use "storectl member add".'
        raise CommandError(f'"{name}" is not a member', hint)
    if member and change.authority:
        issuing.check(issuing.Request(change.authority, members=[member]))  # fail before evicting
    if target is None and change.is_healthy():
        raise CommandError(
            f'member "{name}" is healthy, and no server responds at the new address',
            "Check the address. Then add the new machine under another name and remove"
            f' "{name}", or stop the server of "{name}" and repeat this command.',
        )
    if target:
        rebuilding.check_version(change.session, target)
    loss = ""
    if target and (its := change.other_cluster(target)):
        change.check_direction(target, its)
        loss = f" It belongs to cluster {its}: acknowledged writes that only it has will be lost."
    elif target and target.has_extension() and state_of(target).problem(*FORKED):
        loss = " Its history has forked: acknowledged writes that only it has will be lost."
    text = f'The data of member "{name}" will be discarded and copied from the others.{loss}'
    change.compare_grants(target)
    confirm(options, text)
    if loss and options.yes:
        warn(text)
    change.check_access(target)
    if target is None or (member and not change.is_at(member)):
        change.evict()
    if change.authority and change.current and member and not change.is_at(member):
        progress(
            "The old machine's key still gives access to all data. To replace it, run"
            f' "storectl certs -d {change.authority} --revoke {name}".'
        )
    if member:
        change.record(member)
    return change.finish(target, rebuild=True)


def resume_copy(change: Change, target: Session, member: Member) -> None:
    """A data directory that was copied to the new machine starts detached."""
    assert change.current
    state = state_of(target)
    if state.node_id != change.current["node_id"] or not state.problem("data_directory_copied"):
        return
    if not change.is_at(member) and change.is_healthy():
        hint = "Stop the old server, copy its data directory again, and repeat the move."
        raise CommandError(f'"{member.name}" still runs at its old address', hint)
    confirm(
        change.options,
        f'The copy resumes as member "{member.name}". Acknowledged writes can be lost if the'
        " original has run since the copy was made, or ever runs again.",
    )
    target.run_long("resuming the copy", "SELECT store.keep_identity()")


def not_moved(change: Change, target: Session, member: Member) -> str | None:
    if reason := rebuilding.not_a_voter(change.session, target):
        return reason
    if member_list.actual(change.session).get(member.name) != (member.host, member.port):
        return f"the other members have not reached {member.entry} yet"
    return None


def move(options: Namespace) -> Exit:
    """Give a member another address, and keep its data."""
    member = Member.parse(options.member)
    change = Change(options, member.name)
    if change.current is None:
        raise CommandError(f'"{member.name}" is not a member', 'Use "storectl member add".')
    target = change.reach(member) if options.certs or change.is_at(member) else None
    if target and target.has_extension() and not change.other_cluster(target):
        resume_copy(change, target, member)
        advertised = target.value("SHOW store.etcd_advertise")
        if not change.authority or advertised == member.etcd_url:
            wait_for(lambda: not_moved(change, target, member), options.timeout)
            change.record(member)
            return change.conclude(is_ready=True)
    if change.authority is None:
        hint = "Use --certs certs/admin beside ca.key, or set store.advertise on the member first."
        raise CommandError("the member needs a certificate for its new address", hint)
    # The members' lists change only after the new address has proved to work.
    issuing.issue(issuing.Request(change.authority, members=[member]))
    change.conclude(is_ready=False, then=" Then repeat this command.")
    if not change.is_healthy():
        warn(f'"{member.name}" is out of service until then')
        return Exit.DEGRADED
    return Exit.OK


def sync(options: Namespace) -> Exit:
    """Give all members the roles, grants and member list of one; other grants are revoked."""
    survey = Survey.take(Login.of(options))
    sessions, unreachable = survey.members_of(survey.entry(), or_empty=True)
    survey.check_unfinished()
    source = sessions.pop(options.member, None)
    if source is None:
        raise CommandError(f'"{options.member}" is not a reachable member')
    entries = member_list.unparse(current_entries(source, survey.bundle))
    wanted = access.export(source)
    changes, lines = {}, ""
    for name, session in sessions.items():
        lacking, surplus = access.differences(session, wanted)
        if rows := lacking + surplus:
            changes[name] = access.labels(rows)
        for verb, rows in ("gains", lacking), ("loses", surplus):
            if rows:
                lines += "\n" + printable(f"{name} {verb}: {', '.join(access.labels(rows))}")
    if changes:
        confirm(options, f'These differ from "{options.member}", and will be replaced:{lines}')
    for name, session in sessions.items():
        if name in changes:
            with session.transaction():
                access.copy(session, wanted, revoke=True)
            if any(access.differences(session, wanted)) and session.version() == wanted.version:
                hint = f'Run "SELECT * FROM store.problems" on "{name}".'
                raise CommandError(f'the roles or grants of "{name}" still differ', hint)
        declare(session, entries)
    declare(source, entries)
    recording.record(source, options.certs, is_new=options.new_cluster)
    revocation.repeat_recorded(source, survey.bundle)
    text = f"updated {', '.join(changes)}" if changes else "roles and grants already agree"
    if unreachable:
        text += f"; not checked: {', '.join(unreachable)}"
    report(options, {"updated": changes, "unreachable": unreachable}, text)
    return Exit.DEGRADED if unreachable else Exit.OK
