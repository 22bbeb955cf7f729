"""Founds a new cluster on one member of a working cluster, and rebuilds the others from it.

Only a cluster's single member can do that, so the others are removed first.  The cluster then
no longer knows them.  To let an interrupted command continue, every member records the plan
beforehand, in a setting of its database that only a superuser can change.  The founder's plan
counts; the others lead to it.  Progress is not recorded, but read from the members' states.

    with Refounding(session, "purpose") as job:
        if not job.is_founded:
            job.found("activity", "SELECT store.restore_as_new_cluster()")
        job.rebuild()
        job.finish()
"""

import json
from contextlib import closing, suppress
from dataclasses import asdict, dataclass, replace
from functools import partial

import psycopg2
from psycopg2.extensions import make_dsn, parse_dsn
from psycopg2.sql import SQL, Identifier

from storectl.database import ADDRESS_OPTIONS, Session, describe, is_unavailable
from storectl.errors import CommandError, Exit
from storectl.output import wait_for, warn

SETTING = "storectl.refounding"
READ_SETTING = """
    SELECT substr(entry, strpos(entry, '=') + 1)
    FROM pg_db_role_setting, pg_database AS d, unnest(setconfig) AS entry
    WHERE (setrole, setdatabase, datname) = (0, d.oid, current_database())
        AND split_part(entry, '=', 1) = %s
"""
IDENTITY = """
    SELECT cluster_id::text, node_id, e.oid::int8 AS extension
    FROM store.status, pg_extension AS e WHERE extname = 'store'
"""
# An advisory lock: "storectl" in ASCII.
LOCK = 0x73746F726563746C


@dataclass(frozen=True)
class Plan:
    purpose: str
    founder: str
    extension: int  # its OID on the founder, which changes if the store is dropped
    addresses: dict[str, str]  # of all members, by name
    declared: list[str]  # the names in store.initial_cluster
    former_ids: list[str]  # the clusters whose members may be rebuilt; the last is being replaced
    finished_id: str | None = None

    @classmethod
    def read(cls, session: Session) -> "Plan | None":
        text = session.value(READ_SETTING, SETTING)
        try:
            return cls(**json.loads(text)) if text else None
        except (ValueError, TypeError):
            hint = f"Remove it with ALTER DATABASE ... RESET {SETTING}."
            raise CommandError(f"the setting {SETTING} is malformed", hint) from None

    def write(self, session: Session) -> None:
        database = Identifier(session.value("SELECT current_database()").replace("%", "%%"))
        statement = f"SET LOCAL synchronous_commit = on; ALTER DATABASE {{}} SET {SETTING} = %s"
        session.rows(SQL(statement).format(database), json.dumps(asdict(self)))


def is_interrupted(session: Session, purpose: str) -> bool:
    """Tell whether a command with this purpose has begun and not finished.  Any role can ask."""
    plan = Plan.read(session)
    return plan is not None and plan.purpose == purpose and plan.finished_id is None


def declared_names(session: Session) -> list[str]:
    entries = session.value("SHOW store.initial_cluster").split(",")
    return [entry.partition("=")[0].strip() for entry in entries if entry.strip()]


def address_of(conninfo: str) -> str:
    """Drop all but the address, because every role can read the plan."""
    return str(make_dsn(**{k: v for k, v in parse_dsn(conninfo).items() if k in ADDRESS_OPTIONS}))


def not_serving(session: Session) -> str | None:
    return None if session.is_serving() else "{name}: {message}".format_map(session.status())


class Refounding:
    """Needs a superuser's session on any member, or on one that an earlier attempt removed."""

    def __init__(self, entry: Session, purpose: str, timeout: float = 600) -> None:
        self.purpose = purpose
        self.timeout = timeout
        self.others: dict[str, Session] = {}
        self.unreachable: dict[str, str] = {}  # the reasons, by name
        self.is_founded = False  # by this attempt, or an earlier one with the same purpose
        self.is_finished = False  # by an earlier attempt
        self.is_recorded = False
        # A session of our own, because closing it releases the lock.
        self.founder = Session(entry.parameters)
        plan = Plan.read(entry)
        if plan and not plan.finished_id and plan.founder != entry.status()["name"]:
            self.follow(plan)
        self.lock(self.founder)
        self.plan = self.make_plan(Plan.read(self.founder))
        for name, address in self.plan.addresses.items():
            try:
                if name != self.plan.founder:
                    self.others[name] = self.founder.to_address(address)
                    self.lock(self.others[name])
            except psycopg2.OperationalError as error:
                self.others.pop(name, None)
                self.unreachable[name] = describe(error)

    def __enter__(self) -> "Refounding":
        return self

    def __exit__(self, *_: object) -> None:
        for session in (self.founder, *self.others.values()):
            session.connection.close()

    def follow(self, plan: Plan) -> None:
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

    def make_plan(self, earlier: Plan | None) -> Plan:
        """Plan for the current members, and for those that an unfinished plan has removed."""
        if not self.founder.is_serving():
            wait_for(self.founder_obstacle, self.timeout)
        (now,) = self.founder.rows(IDENTITY)
        members = self.founder.members()
        plan = Plan(
            purpose=self.purpose,
            founder=next(member["name"] for member in members if member["is_self"]),
            extension=now["extension"],
            addresses={member["name"]: address_of(member["conninfo"]) for member in members},
            declared=declared_names(self.founder),
            former_ids=[now["cluster_id"]],
        )
        if earlier and earlier.finished_id:
            is_same = (earlier.purpose, earlier.finished_id) == (self.purpose, now["cluster_id"])
            self.is_founded = self.is_finished = is_same
            return plan
        if not earlier or (earlier.founder, earlier.extension) != (plan.founder, plan.extension):
            return plan
        has_founded = now["cluster_id"] != earlier.former_ids[-1]
        if has_founded and now["node_id"] != 1:
            return plan  # it has been rebuilt into another cluster

        self.is_recorded = True
        self.is_founded = has_founded and earlier.purpose == self.purpose
        # "storectl member remove" gives up a member.
        given_up = set(earlier.declared) - set(plan.declared)
        removed = {name: at for name, at in earlier.addresses.items() if name not in given_up}
        is_new_start = has_founded and not self.is_founded
        former_ids = earlier.former_ids + (plan.former_ids if is_new_start else [])
        return replace(plan, addresses=removed | plan.addresses, former_ids=former_ids)

    def founder_obstacle(self) -> str | None:
        status = self.founder.status()
        if status["state"] in ("detached", "unjoined"):
            message = 'member "{name}" is not serving: {message}'.format_map(status)
            raise CommandError(message, 'See "storectl status".', Exit.UNAVAILABLE)
        return not_serving(self.founder)

    def check_reachable(self) -> None:
        if self.unreachable:
            reasons = "".join(f"\n{name}: {reason}" for name, reason in self.unreachable.items())
            hint = 'Start them, or give them up with "storectl member remove". Then repeat this.'
            raise CommandError(f"could not reach all members:{reasons}", hint, Exit.UNAVAILABLE)

    def record(self, plan: Plan) -> None:
        for session in (*self.others.values(), self.founder):
            plan.write(session)
        self.plan, self.is_recorded = plan, True

    def found(self, activity: str, query: str, *arguments: object) -> None:
        """Remove the other members, and run the statement that founds the new cluster."""
        self.check_reachable()
        self.record(self.plan)
        for member in self.founder.members():
            if not member["is_self"]:
                removing = 'removing member "{name}"'.format_map(member)
                self.founder.run_long(removing, "SELECT store.remove_member(%s)", member["name"])
        try:
            self.founder.run_long(activity, query, *arguments)
        except psycopg2.Error as error:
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
        except (CommandError, psycopg2.Error) as error:
            warn(f"could not bring back all members; repeat the command: {describe(error)}")

    def cluster_id(self) -> str:
        return str(self.founder.value(IDENTITY))

    def rebuild(self) -> None:
        """Return once all members of the plan are voters of the founder's cluster, and agree."""
        wait_for(partial(not_serving, self.founder), self.timeout)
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
        status = other.status()
        if self.is_member(name, other) and status["state"] != "detached":
            return
        is_ours = str(status["cluster_id"]) in (*self.plan.former_ids, self.cluster_id())
        if not (is_ours or status["state"] == "unjoined"):
            hint = f'To discard its data, run "storectl member replace {name}". Then repeat this.'
            raise CommandError(f'the server of member "{name}" now holds another store', hint)
        conninfo = next(m["conninfo"] for m in self.founder.members() if m["is_self"])
        other.run_long(f'rebuilding member "{name}"', "SELECT store.rejoin(%s)", conninfo)

    def not_voting(self, name: str, other: Session) -> str | None:
        # Joining truncates the store's tables under our statements.
        with suppress(psycopg2.extensions.TransactionRollbackError):
            roles = {member["name"]: member["role"] for member in self.founder.members()}
            if self.is_member(name, other) and roles.get(name) == "voter":
                return not_serving(other)
        return f'member "{name}" is not a voter yet'

    def finish(self) -> None:
        """End the plan.  A later command with the same purpose will find is_finished."""
        self.record(replace(self.plan, finished_id=self.cluster_id()))
