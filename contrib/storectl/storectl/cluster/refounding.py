"""Founds a new cluster on one member of a working cluster, and rebuilds the others from it.

Only a cluster's single member can do that, so the others are removed first.  To let an
interrupted command continue, every member records the plan beforehand; see operations.py.

    with Refounding(session, "purpose") as job:
        if not job.is_founded:
            job.found("activity", "SELECT store.restore_as_new_cluster()")
        job.rebuild()
        job.finish()
"""

from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial

import psycopg
from psycopg.conninfo import make_conninfo

from storectl import integrity
from storectl.cluster import member_list, operations, rebuilding
from storectl.cluster.member_state import Phase, settled_state_of, state_of
from storectl.cluster.operations import RefoundingRecord
from storectl.cluster.survey import Survey
from storectl.database import Session, address_options, describe, is_unavailable
from storectl.errors import CommandError, Exit
from storectl.output import wait_for, warn

IDENTITY = """
    SELECT cluster_id::text, node_id, e.oid::int8 AS extension
    FROM store.status, pg_extension AS e WHERE extname = 'store'
"""
# An advisory lock: "storectl" in ASCII.
LOCK = 0x73746F726563746C


def address_of(conninfo: str) -> str:
    """Drop all but the address, because every role can read the plan."""
    return str(make_conninfo(**address_options(conninfo)))


def not_serving(session: Session) -> str | None:
    if session.is_serving():
        return None
    state = state_of(session)
    return f"{state.name}: {state.message}"


class Refounding:
    """Needs a superuser's session on any member, or on one that an earlier attempt removed."""

    def __init__(
        self, entry: Session, purpose: str, timeout: float = 600, arguments: Sequence[str] = ()
    ) -> None:
        """The arguments of a restore are recorded, so that "storectl status" can repeat them."""
        # A member that a recovery has rebuilt already has no record of it, so ask all of them.
        Survey.around(entry).check_unfinished(lambda op: op.kind != operations.kind_of(purpose))
        self.arguments = list(arguments)
        self.purpose = purpose
        self.timeout = timeout
        self.others: dict[str, Session] = {}
        self.unreachable: dict[str, str] = {}  # the reasons, by name
        self.is_founded = False  # by this attempt, or an earlier one with the same purpose
        self.is_finished = False  # by an earlier attempt
        self.is_recorded = False
        # A session of our own, because closing it releases the lock.
        self.founder = Session(entry.parameters)
        plan = operations.read(entry).refounding
        if plan and not plan.finished_id and plan.founder != state_of(entry).name:
            self.follow(plan)
        self.lock(self.founder)
        self.plan = self.make_plan(operations.read(self.founder).refounding)
        for name, address in self.plan.addresses.items():
            try:
                if name != self.plan.founder:
                    self.others[name] = self.founder.to_address(address)
                    self.lock(self.others[name])
            except psycopg.OperationalError as error:
                self.others.pop(name, None)
                self.unreachable[name] = describe(error)

    def __enter__(self) -> "Refounding":
        return self

    def __exit__(self, *_: object) -> None:
        for session in (self.founder, *self.others.values()):
            session.connection.close()

    def follow(self, plan: RefoundingRecord) -> None:
        """Move to the founder of a plan, unless it has left and this member serves without it."""
        names = [member["name"] for member in self.founder.members()]
        if plan.founder in names or not self.founder.is_serving():
            with closing(self.founder.connection):
                self.founder = self.founder.to_address(plan.addresses[plan.founder])

    def lock(self, session: Session) -> None:
        """Wait for other attempts.  The statement of one that was killed can still be running."""
        obstacle = f"another command is still running on {session.connection.info.host}"
        query = "SELECT pg_try_advisory_lock(%s)"
        wait_for(lambda: None if session.value(query, LOCK) else obstacle, self.timeout)

    def make_plan(self, earlier: RefoundingRecord | None) -> RefoundingRecord:
        """Plan for the current members, and for those that an unfinished plan has removed."""
        if not self.founder.is_serving():
            wait_for(self.founder_obstacle, self.timeout)
        (now,) = self.founder.rows(IDENTITY)
        members = self.founder.members()
        plan = RefoundingRecord(
            purpose=self.purpose,
            founder=next(member["name"] for member in members if member["is_self"]),
            extension=now["extension"],
            addresses={member["name"]: address_of(member["conninfo"]) for member in members},
            declared=list(member_list.parse(member_list.declared(self.founder))),
            former_ids=[now["cluster_id"]],
        )
        if earlier and earlier.finished_id:
            is_same = (earlier.purpose, earlier.finished_id) == (self.purpose, now["cluster_id"])
            self.is_founded = self.is_finished = is_same
            return plan
        state = settled_state_of(self.founder, self.timeout)
        if not (earlier and earlier.is_pending_on(state, plan.extension)):
            return plan

        has_founded = earlier.has_founded(state)
        self.is_recorded = True
        self.is_founded = has_founded and earlier.purpose == self.purpose
        # Taking a member off store.initial_cluster gives it up.
        given_up = set(earlier.declared) - set(plan.declared)
        removed = {name: at for name, at in earlier.addresses.items() if name not in given_up}
        is_new_start = has_founded and not self.is_founded
        former_ids = earlier.former_ids + (plan.former_ids if is_new_start else [])
        return replace(plan, addresses=removed | plan.addresses, former_ids=former_ids)

    def founder_obstacle(self) -> str | None:
        state = state_of(self.founder)
        if state.is_out or state.phase == Phase.UNJOINED:
            message = f'member "{state.name}" is not serving: {state.message}'
            raise CommandError(message, 'See "storectl status".', Exit.UNAVAILABLE)
        return not_serving(self.founder)

    def check_reachable(self) -> None:
        if self.unreachable:
            reasons = "".join(f"\n{name}: {reason}" for name, reason in self.unreachable.items())
            hint = 'Start them, or give them up with "storectl member remove". Then repeat this.'
            raise CommandError(f"could not reach all members:{reasons}", hint, Exit.UNAVAILABLE)

    def record(self, plan: RefoundingRecord) -> None:
        plan = replace(plan, arguments=self.arguments)
        for session in (*self.others.values(), self.founder):
            operations.write(session, refounding=plan)
        self.plan, self.is_recorded = plan, True

    def found(self, activity: str, query: str, *arguments: object) -> None:
        """Remove the other members, and run the statement that founds the new cluster."""
        self.check_reachable()
        for other in self.others.values():
            rebuilding.check_version(self.founder, other)
        # The server checks too, but only once the sound members have been removed.
        integrity.require(self.founder, integrity.STATE_AND_HISTORY)
        self.record(self.plan)
        for member in self.founder.members():
            if not member["is_self"]:
                removing = 'removing member "{name}"'.format_map(member)
                self.founder.run_long(removing, "SELECT store.remove_member(%s)", member["name"])
        try:
            self.founder.run_long(activity, query, *arguments)
        except psycopg.Error as error:
            if not is_unavailable(error):
                self.abandon()
            raise
        wait_for(partial(not_serving, self.founder), self.timeout)
        if self.cluster_id() == self.plan.former_ids[-1]:
            raise CommandError("no new cluster was founded", "Repeat the command.")
        self.is_founded = True

    def abandon(self) -> None:
        """After a refusal, bring back the members that this or an earlier attempt has removed."""
        if not self.is_recorded:
            return
        try:
            self.rebuild()
            self.record(replace(self.plan, purpose="", finished_id=self.cluster_id()))
        except (CommandError, psycopg.Error) as error:
            warn(f"could not bring back all members; repeat the command: {describe(error)}")

    def cluster_id(self) -> str:
        return str(self.founder.value(IDENTITY))

    def rebuild(self) -> None:
        """Return once all members of the plan are voters of the founder's cluster, and agree."""
        wait_for(partial(not_serving, self.founder), self.timeout)
        if self.others:
            integrity.require(self.founder, integrity.STATE_AND_HISTORY)
        for name, other in self.others.items():
            self.rejoin(name, other)
        for name, other in self.others.items():
            wait_for(partial(self.not_voting, name, other), self.timeout)
        self.check_reachable()
        for row in self.founder.run_long("verifying the members", "SELECT * FROM store.verify()"):
            if not row["agrees"]:
                message = 'could not verify member "{member}": {problem}'.format_map(row)
                hint = f'Repeat the command, or run "storectl member replace {row["member"]}".'
                raise CommandError(message, hint)

    def is_member(self, name: str, other: Session) -> bool:
        (identity,) = other.rows(IDENTITY)
        ids = {member["name"]: member["node_id"] for member in self.founder.members()}
        return (identity["cluster_id"], identity["node_id"]) == (self.cluster_id(), ids.get(name))

    def rejoin(self, name: str, other: Session) -> None:
        state = settled_state_of(other, self.timeout)
        if self.is_member(name, other) and not state.is_out:
            return
        is_ours = state.cluster_id in (*self.plan.former_ids, self.cluster_id())
        if not (is_ours or state.phase == Phase.UNJOINED):
            hint = f'To discard its data, run "storectl member replace {name}". Then repeat this.'
            raise CommandError(f'the server of member "{name}" now holds another store', hint)
        conninfo = next(m["conninfo"] for m in self.founder.members() if m["is_self"])
        rebuilding.join(other, f'rebuilding member "{name}"', conninfo, discard=True)

    def not_voting(self, name: str, other: Session) -> str | None:
        # Joining truncates the store's tables under our statements.
        with suppress(psycopg.errors.SerializationFailure, psycopg.errors.DeadlockDetected):
            roles = {member["name"]: member["role"] for member in self.founder.members()}
            if self.is_member(name, other) and roles.get(name) == "voter":
                return not_serving(other)
        return f'member "{name}" is not a voter yet'

    def finish(self) -> None:
        """End the plan.  A later command with the same purpose will find is_finished."""
        self.record(replace(self.plan, finished_id=self.cluster_id()))
