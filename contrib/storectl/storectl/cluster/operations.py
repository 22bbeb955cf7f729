"""The records of the operations that found a new cluster: restore, cutover and recovery.

These take a cluster apart, so its membership no longer tells who belongs to it.  Each member
therefore records the operation beforehand, in a setting of its database.  That survives the
rebuilding of the store, every role can read it, and only a superuser can change it.  The founder's
record counts; the others lead to it.  Progress is not recorded, but read from the members' states.
"""

import json
from dataclasses import asdict, dataclass, field, replace

from psycopg.sql import SQL, Identifier, Literal

from storectl.cluster.member_list import Address, address_of
from storectl.cluster.member_state import MemberState
from storectl.database import Session
from storectl.errors import CommandError

ADVANCE_REVISIONS = "advance revisions"
READ = """
    SELECT split_part(entry, '=', 1) AS name, substr(entry, strpos(entry, '=') + 1) AS value
    FROM pg_db_role_setting, pg_database AS d, unnest(setconfig) AS entry
    WHERE (setrole, setdatabase, datname) = (0, d.oid, current_database()) AND entry ^@ 'storectl.'
"""


def kind_of(purpose: str) -> str:
    return "cutover" if purpose == ADVANCE_REVISIONS else "restore"


@dataclass(frozen=True)
class RefoundingRecord:
    purpose: str  # ADVANCE_REVISIONS, or "restore" and the snapshot's checksum
    founder: str
    extension: int  # its OID on the founder, which changes if the store is dropped
    addresses: dict[str, str]  # of all members, by name
    declared: list[str]  # the names in store.initial_cluster
    former_ids: list[str]  # the clusters whose members may be rebuilt; the last is being replaced
    finished_id: str | None = None
    arguments: list[str] = field(default_factory=list)  # to repeat it with

    def has_founded(self, founder: MemberState) -> bool:
        return founder.cluster_id not in (None, self.former_ids[-1])

    def is_pending_on(self, state: MemberState, extension: int | None) -> bool:
        """Tell whether a server is the founder, and has been neither emptied nor rebuilt since."""
        is_same = (self.founder, self.extension) == (state.name, extension)
        is_rebuilt = self.has_founded(state) and state.node_id != 1
        return self.finished_id is None and is_same and not is_rebuilt


@dataclass(frozen=True)
class RecoveryRecord:
    """The operator has agreed to discard this server's data, up to last_index, for the source's."""

    source: str
    source_index: int
    members: dict[str, Address]
    cluster_id: str | None
    last_index: int


@dataclass(frozen=True)
class Operation:
    """An operation that is running or was interrupted, as one server has recorded it."""

    kind: str
    founder: str
    members: dict[str, Address]
    command: list[str] | None  # the words that finish it, if they are known
    is_confirmed: bool  # by the founder; any other record may be outdated
    has_founded: bool
    is_orphaned: bool = False  # the founder has lost its data, so it cannot be finished

    @property
    def message(self) -> str:
        return f'a {self.kind} was begun on "{self.founder}", and has not finished'

    @property
    def advice(self) -> str:
        if self.is_orphaned:
            return f'It cannot be finished, because "{self.founder}" has lost its data since.'
        if not self.is_confirmed:
            return f'Start "{self.founder}", which knows how far it got.'
        return {
            "restore": "Repeat storectl snapshot restore with the same file.",
            "cutover": "Repeat the same storectl mirror or prefix restore as a superuser.",
            "recovery": 'Finish it with "storectl recover".',
        }[self.kind]


@dataclass
class Records:
    refounding: RefoundingRecord | None = None
    recovery: RecoveryRecord | None = None

    @property
    def has_unfinished(self) -> bool:
        return bool(self.recovery or (self.refounding and not self.refounding.finished_id))

    def operations(self, state: MemberState, extension: int | None) -> list[Operation]:
        found = []
        if intent := self.recovery:
            is_own = intent.source == state.name
            words: list[str] | None = ["recover"]
            serves = state.has_leader
            found.append(
                Operation("recovery", intent.source, intent.members, words, is_own, serves)
            )
        if (plan := self.refounding) and not plan.finished_id:
            kind, words = kind_of(plan.purpose), None
            if kind == "restore" and plan.arguments:
                words = ["snapshot", "restore", *plan.arguments]
            members = {name: address_of(conninfo) for name, conninfo in plan.addresses.items()}
            is_own, has_founded = plan.is_pending_on(state, extension), plan.has_founded(state)
            found.append(Operation(kind, plan.founder, members, words, is_own, has_founded))
        return found


def read(session: Session) -> Records:
    records = Records()
    for row in session.rows(READ):
        try:
            match row["name"]:
                case "storectl.refounding":
                    fields = json.loads(row["value"])
                    records.refounding = RefoundingRecord(**fields)
                    if not (records.refounding.finished_id or "arguments" in fields):
                        raise CommandError(
                            "an earlier release of storectl has begun a restore or a cutover, and"
                            " has not finished it",
                            'Run "storectl modernize" on each member, and repeat this command.',
                        )
                case "storectl.recovery":
                    fields = json.loads(row["value"])
                    members = {name: Address(*at) for name, at in dict(fields["members"]).items()}
                    records.recovery = RecoveryRecord(**fields | {"members": members})
        except (ValueError, TypeError, KeyError):
            hint = f"Remove it with ALTER DATABASE ... RESET {row['name']}."
            raise CommandError(f"the setting {row['name']} is malformed", hint) from None
    return records


def write(session: Session, **records: RefoundingRecord | RecoveryRecord | None) -> None:
    """Set or delete some fields of Records, in one durable transaction."""
    database = Identifier(session.value("SELECT current_database()"))
    statements = [SQL("SET LOCAL synchronous_commit = on")]
    for name, record in records.items():
        value = Literal(json.dumps(record, default=asdict)) if record else SQL("DEFAULT")
        change = SQL("ALTER DATABASE {} SET {} = {}")
        statements.append(change.format(database, Identifier("storectl", name), value))
    session.rows(SQL("; ").join(statements))


def forget_member(session: Session, name: str) -> None:
    """Let the unfinished operations in a server's records finish without a member."""
    records = read(session)
    if (plan := records.refounding) and not plan.finished_id and name != plan.founder:
        addresses = {other: at for other, at in plan.addresses.items() if other != name}
        write(session, refounding=replace(plan, addresses=addresses))
    if intent := records.recovery:
        members = {other: at for other, at in intent.members.items() if other != name}
        write(session, recovery=replace(intent, members=members))
