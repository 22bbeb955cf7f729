"""What a server says about itself.  Decisions use its phase and codes, never its sentences."""

from dataclasses import dataclass, field
from enum import StrEnum

from storectl.database import Session
from storectl.output import wait_for

# The view and the function are two readings, between which the workers can restart.
QUERY = """
    SELECT s.*, h.*, m.problems,
        CASE WHEN (s.cluster_id, s.node_id) IS NOT DISTINCT FROM (m.cluster_id, m.node_id)
            THEN m.state ELSE 'starting' END AS phase
    FROM store.status s, store.health() h, store.member_state() m
"""
FORKED = ("log_forked", "history_forked")
UNDECIDED = "divergence_undecided"
DAMAGED = ("data_damaged", "log_damaged")


class Phase(StrEnum):
    """The states of store.member_state()."""

    STANDBY = "standby"
    STARTING = "starting"
    UNJOINED = "unjoined"
    JOINING = "joining"
    ACTIVE = "active"
    REMOVED = "removed"
    DETACHED = "detached"


@dataclass(frozen=True)
class Problem:
    code: str
    members: list[str] = field(default_factory=list)
    objects: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class MemberState:
    """The defaults describe a server without the extension."""

    name: str
    phase: str = Phase.UNJOINED  # a later release can add others
    role: str = "unjoined"  # store.status.state, or else "starting" or "standby"
    cluster_id: str | None = None
    node_id: int | None = None
    leader: str | None = None
    term: int | None = None
    protocol: int | None = None
    last_index: int = 0
    commit_index: int = 0
    applied_index: int = 0
    health: str = "CRITICAL"
    message: str = ""  # for display only
    problems: list[Problem] = field(default_factory=list)

    @property
    def is_active(self) -> bool:
        """Tell whether it takes part in a cluster, which need not have a leader."""
        return self.phase in (Phase.JOINING, Phase.ACTIVE)

    @property
    def is_voter(self) -> bool:
        return self.is_active and self.role != "learner"

    @property
    def is_out(self) -> bool:
        """Tell whether it has a member's data, but has stopped taking part."""
        return self.phase in (Phase.REMOVED, Phase.DETACHED)

    @property
    def has_leader(self) -> bool:
        return self.is_active and self.leader is not None

    @property
    def is_repairing(self) -> bool:
        """A damaged member reports nothing about its repair until the leader has answered."""
        if self.problem("repair_refused", "damage_recurs"):
            return False
        return bool(self.problem("repairing", "repair_waiting", *DAMAGED))

    def problem(self, *codes: str) -> Problem | None:
        return next((problem for problem in self.problems if problem.code in codes), None)


def state_of(session: Session) -> MemberState:
    (row,) = session.rows(QUERY)
    phase = row["phase"]
    return MemberState(
        name=row["name"] or session.value("SHOW store.node_name") or "-",
        phase=phase,
        role=phase if phase in (Phase.STARTING, Phase.STANDBY) else row["state"],
        cluster_id=None if phase == Phase.UNJOINED else row["cluster_id"],
        node_id=row["node_id"],
        leader=row["leader"],
        term=row["term"],
        protocol=row["protocol"],
        last_index=row["last_index"] or 0,
        commit_index=row["commit_index"] or 0,
        applied_index=row["applied_index"] or 0,
        health=row["status"],
        message=row["message"],
        problems=[Problem(p["code"], p["members"], p["objects"]) for p in row["problems"]],
    )


def settled_state_of(session: Session, timeout: float) -> MemberState:
    """Wait for restarting workers, because the state lacks the identity meanwhile."""
    state = MemberState("")

    def starting() -> str | None:
        nonlocal state
        state = state_of(session)
        is_starting = state.phase == Phase.STARTING
        return f'"{state.name}" is starting: {state.message}' if is_starting else None

    wait_for(starting, timeout)
    return state
