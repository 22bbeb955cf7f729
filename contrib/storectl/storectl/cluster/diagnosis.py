"""Compares a survey with what should be, and names the command that repairs each difference.

A repair is offered only when it can work and is safe to run.  Nothing is rebuilt while it is
open which of two histories is to be kept, and membership is not changed without a leader.  No
command has --yes, and the advice says which data a command discards.
"""

import shlex
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from psycopg import Error
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from storectl.access import revocation
from storectl.cluster.discovery import Node, Probe
from storectl.cluster.member_list import SEED, Address
from storectl.cluster.member_state import DAMAGED, FORKED, UNDECIDED, MemberState, Phase
from storectl.cluster.operations import Operation
from storectl.cluster.ping import Cause
from storectl.cluster.survey import Survey
from storectl.cluster_id import succeeds
from storectl.database import NoStoreError, UnmigratedError

COMPARES = "It shows which writes each choice loses, and asks before it changes anything."
WAIT = "Wait for it. If this lasts, see its server log."
# Advice for the warnings that members report about their integrity checks.
SAFEGUARDS = {
    "amcheck_missing": ("cannot check its indexes", "Install PostgreSQL's contrib modules there."),
    "check_overdue": ("has not completed its integrity check", "See its server log."),
    "checksums_off": (
        "has no data checksums",
        'On one member at a time, stop the server, run "pg_checksums --enable" on its data'
        ' directory, and start it again. Then run "storectl verify".',
    ),
}
# These describe how a server was installed, and say nothing about its state.
PERMANENT = ("amcheck_missing", "checksums_off")
# Each code belongs to a kind, which --json shows too.  doc/troubleshooting.md explains the codes,
# except those of "integrity", which are the members' own.
KINDS = {
    "access": ("query_failed",),
    "certificate": (
        *("certificate_expired", "certificate_expiring"),
        *("certificate_revoked", "revocation_missing"),
    ),
    "fork": ("history_forked", UNDECIDED),
    "grants": ("grants_differ",),
    "integrity": (*SAFEGUARDS, *DAMAGED, "damage_recurs", "repair_waiting", "repairing"),
    "member list": ("directory_outdated", "member_list_outdated"),
    "mirror": ("mirror_stalled",),
    "missing voter": (
        *("extension_missing", "member_is_learner", "member_is_standby", "member_not_voting"),
        *("login_refused", "member_starting", "member_unreachable", "not_migrated"),
    ),
    "no leader": ("addresses_changed", "cluster_not_formed", "no_leader", "standby_not_promoted"),
    "no quorum": ("no_quorum",),
    "second cluster": ("directory_of_other_cluster", "former_cluster_running", "second_cluster"),
    "unfinished operation": ("cutover_unfinished", "recovery_unfinished", "restore_unfinished"),
}
# The pages of the manual for the problems that take more than one command.
RUNBOOKS = {
    "change-addresses.md": ("addresses_changed",),
    "damage.md": KINDS["integrity"],
    "detached-member.md": ("member_not_voting",),
    "divergence.md": (UNDECIDED,),
    "forks.md": ("former_cluster_running", "history_forked", "second_cluster"),
    "interrupted-operations.md": KINDS["unfinished operation"],
    "quorum-loss.md": ("no_leader", "no_quorum", "standby_not_promoted"),
    "renew-certificates.md": ("certificate_expired", "certificate_expiring"),
    "replace-member.md": ("extension_missing", "member_unreachable"),
    "restore.md": ("directory_of_other_cluster",),
    "security.md": ("certificate_revoked",),
    "upgrades.md": ("not_migrated",),
}
# The same for problems that only a member reports.
MEMBER_RUNBOOKS = {
    "damage.md": DAMAGED,
    "disk-space.md": ("cluster_disk_full", "disk_full", "disk_low"),
    "divergence.md": ("member_diverged", "state_diverged"),
    "long-transactions.md": ("vacuum_blocked",),
    "tenants.md": ("quota_nearly_full",),
}


@dataclass(frozen=True)
class Finding:
    member: str
    code: str
    message: str
    command: str | None = None
    host: str | None = None  # where to run the command, if not here
    advice: str | None = None

    @property
    def kind(self) -> str:
        return next(kind for kind, codes in KINDS.items() if self.code in codes)

    @property
    def runbook(self) -> str:
        pages = (page for page, codes in RUNBOOKS.items() if self.code in codes)
        return next(pages, "troubleshooting.md")


@dataclass(frozen=True)
class Place:
    """A server that has answered, or the address of a declared member that has not."""

    name: str
    address: Address
    node: Node | None
    probe: Probe | None = None


def quoted(names: list[str]) -> str:
    return ", ".join(f'"{name}"' for name in sorted(names))


def repair_finding(name: str, state: MemberState) -> Finding:
    if state.problem("repair_waiting") and not state.problem("repairing"):
        advice = 'If this lasts, run "storectl verify".'
        return Finding(name, "repair_waiting", f'"{name}" waits for its repair', advice=advice)
    advice = "Wait for it, and check its disk. store.damage_log has the evidence."
    return Finding(name, "repairing", f'"{name}" repairs itself', advice=advice)


class Commands:
    """Spells commands with the connection options of this run."""

    def __init__(self, survey: Survey, dsn: str, certs: Path | None) -> None:
        self.bundle = survey.bundle
        self.certs = certs
        self.authority = (self.bundle and self.bundle.authority) or Path("certs")
        given = conninfo_to_dict(dsn)
        self.given = {key: value for key, value in given.items() if "password" not in key}

    def enter_at(self, address: Address) -> None:
        """Address commands to another server than the one that the user has named."""
        self.given.pop("hostaddr", None)
        self.given |= {"host": address.host, "port": str(address.port)}

    def here(self, *words: str) -> str:
        certs = ["--certs", str(self.certs)] if self.certs else []
        dsn = ["--dsn", make_conninfo(**self.given)] if self.given else []
        return shlex.join(["storectl", *words, *certs, *dsn])

    def certificates(self, *words: str) -> str:
        return shlex.join(["storectl", "certs", "-d", str(self.authority), *words])

    def init(self, name: str) -> str:
        return shlex.join(["storectl", "init", str(self.authority / name)])

    def entry(self, name: str, address: Address) -> str:
        """Spell a member for "storectl member", keeping the etcd port that it is listed with."""
        members = self.bundle.members if self.bundle else []
        etcd = "".join(f":{member.etcd_port}" for member in members if member.name == name)
        return f"{name}={address}{etcd}"


class Diagnosis:
    def __init__(self, survey: Survey, commands: Commands) -> None:
        self.survey = survey
        self.commands = commands
        self.reference, self.peers = survey.reference, survey.peers
        self.cluster_id = str(self.reference.state.cluster_id)
        self.members = self.reference.members
        self.has_leader = self.reference.state.is_active and self.reference.state.role == "leader"
        # The members that an unfinished operation has yet to bring back.
        self.awaited = {n: at for each in survey.unfinished for n, at in each.members.items()}
        self.places = self.find_places()
        # A recovery must reach the same servers as this survey.
        self.recover = commands.here("recover")
        self.comparison = commands.here("recover", "--dry-run", "--from", self.reference.name)
        if survey.named and self.peers and survey.named[0] not in self.peers:
            commands.enter_at(survey.address_of(self.reference))

    def find_places(self) -> list[Place]:
        survey = self.survey
        places = [Place(node.name, survey.address_of(node), node) for node in survey.nodes]
        declared = [(name, member["address"]) for name, member in self.members.items()]
        # A clone can answer under the name of a member that does not.
        names = {p.name for p in places if p.name not in self.members or p.node in self.peers}
        names |= {name for name, address in declared if self.survey.find(name, address)}
        for node in self.peers:
            declared += node.declared.items()
        declared += [*survey.listed.items(), *self.awaited.items()]
        if survey.is_renumbered:
            declared = [*survey.listed.items(), *declared]
        for node in self.survey.active:
            declared += [(name, member["address"]) for name, member in node.members.items()]
            declared += node.declared.items()
        for name, address in declared:
            if name not in names and name != SEED:
                names.add(name)
                places.append(Place(name, address, None, survey.probes[address]))
        return sorted(places, key=lambda place: (place.name, place.address))

    def is_wanted(self, name: str) -> bool:
        """Tell a missing member from a removed one that a few stale lists still have."""
        lists = [node.declared for node in self.peers if set(node.declared) - {SEED}]
        if name in self.members or name in self.awaited:
            return True
        if not lists:
            return name in self.survey.listed
        return 2 * sum(name in declared for declared in lists) >= len(lists)

    def findings(self) -> list[Finding]:
        """The first hint is the one to follow, so mere warnings come last."""
        return [*self.differences(), *self.safeguards()]

    def differences(self) -> list[Finding]:
        found = [*self.certificates(), *self.revoked(), *self.unreachable(), *self.operations()]
        # An operation explains the other differences, and repairing those would work against it.
        if any(each.is_confirmed or each.is_orphaned for each in self.survey.unfinished):
            return found
        if conflicts := list(self.conflicts()):
            return found + conflicts
        if not self.has_leader:
            return found + list(self.no_leader())
        found += [*self.outsiders(), *self.stale_lists(), *self.directory(), *self.grants()]
        return found + list(self.mirrors())

    def operations(self) -> Iterator[Finding]:
        for operation in self.survey.unfinished:
            founder, command, advice = operation.founder, None, operation.advice
            if operation.is_confirmed and operation.command:
                command = self.commands.here(*operation.command)
                advice = "If it is still running, wait for it instead."
            if operation.is_confirmed and operation.kind != "recovery":
                advice += f" To give it up: {self.commands.here('recover', '--from', founder)}"
            if operation.is_orphaned:
                command, advice = self.new_start(operation)
            code = f"{operation.kind}_unfinished"
            yield Finding(founder, code, operation.message, command, advice=advice)

    def new_start(self, operation: Operation) -> tuple[str | None, str]:
        """Return the command and the advice for an operation whose founder has lost its data."""
        again = f"begin the {operation.kind} again"
        if operation.command:
            again = f"run: {self.commands.here(*operation.command)}"
        nodes = [n for n in self.survey.nodes if n.state.cluster_id]
        if usable := [node for node in nodes if node.state.phase != Phase.REMOVED]:
            kept = max(usable, key=self.survey.authority_of)
            text = f'This gives it up, and keeps the data of "{kept.name}".'
            if not any(each.has_founded for each in kept.operations):
                text += f" Afterwards, {again}"
            return self.commands.here("recover", "--from", kept.name), f"{operation.advice} {text}"
        return None, (
            f"{operation.advice} Only removed members have data; copy what you need from their"
            ' tables. Then run "DROP EXTENSION store CASCADE" on every member, deploy an empty'
            f" cluster, and {again}"
        )

    def mirrors(self) -> Iterator[Finding]:
        advice = (
            'Check its source, and start its "storectl mirror" again, or repeat an interrupted'
            " --cutover. If it is obsolete, --remove deletes the mirror and its keys."
        )
        stalled = self.reference.state.problem("mirror_stalled")
        for prefix in stalled.objects if stalled else []:
            message = f'the mirror of "{prefix}" is stalled'
            yield Finding(self.reference.name, "mirror_stalled", message, advice=advice)

    def safeguards(self) -> Iterator[Finding]:
        for node in self.survey.active:
            for code, (text, advice) in SAFEGUARDS.items():
                if node.state.problem(code):
                    yield Finding(node.name, code, f'"{node.name}" {text}', advice=advice)

    def certificates(self) -> Iterator[Finding]:
        for place in self.places:
            facts = place.node.details if place.node else {}
            if place.probe and place.probe.expired:
                message = place.probe.reason
            elif facts.get("expires_soon"):
                verb = "has expired" if facts["has_expired"] else "expires within 30 days"
                message = f'a certificate of "{place.name}" {verb}'
            else:
                continue
            code = (
                "certificate_expired" if facts.get("has_expired", True) else "certificate_expiring"
            )
            advice = "Then copy each directory to its member or client."
            renew, init = self.commands.certificates("--renew"), self.commands.init(place.name)
            yield Finding(place.name, code, message, renew, advice=advice)
            yield Finding(place.name, code, message, init, place.address.host)

    def revoked(self) -> Iterator[Finding]:
        """Such a member is cut off from the others, so a healthy one needs no check."""
        places = [place for place in self.places if place.node and place.node.state.health != "OK"]
        if not places or len(self.places) == 1:
            return
        keys = set().union(*(revocation.refused_keys(node.session) for node in self.peers))
        for place in places:
            name, host = place.name, place.address.host
            if self.is_wanted(name) and revocation.has_key_among(keys, *place.address):
                message = f'"{name}" uses a revoked key'
                yield Finding(name, "certificate_revoked", message, self.commands.init(name), host)

    def unreachable(self) -> Iterator[Finding]:
        commands = self.commands
        may_admit = self.has_leader and all(each.has_founded for each in self.survey.unfinished)
        for place in self.places:
            name, probe = place.name, place.probe
            if probe is None or probe.expired or not self.is_wanted(name):
                continue
            is_member = name in self.members
            message = f'"{name}" does not respond at {place.address}'
            if not is_member:
                message = f'"{name}" is declared but is not a member, and does not respond'
            move = commands.here("member", "replace", f"{name}=HOST")
            drop = commands.here("member", "remove", name)
            advice = f"If the machine is gone: {move}"
            if not is_member:
                advice += f"\nTo do without it: {drop}"
            if not self.has_leader:
                advice = "If its disk is lost, first restore the quorum." if is_member else ""
            if probe.error is not None and getattr(probe.error, "sqlstate", None):
                advice = "The role needs the monitor grant on every member."
                yield Finding(name, "query_failed", f'could not query "{name}"', advice=advice)
            elif isinstance(probe.error, UnmigratedError):
                advice = "Migrate it, or rebuild it if its migration is refused."
                yield Finding(name, "not_migrated", f'"{name}" is not migrated', advice=advice)
            elif probe.cause is Cause.STARTING:
                message = f'the server of "{name}" is starting or stopping'
                yield Finding(name, "member_starting", message, advice=WAIT)
            elif isinstance(probe.error, NoStoreError) and may_admit:
                message = f'"{name}" does not have the extension'
                yield Finding(name, "extension_missing", message, self.admission(place))
            elif name in self.survey.listed:
                init = commands.init(name)
                yield Finding(name, "member_unreachable", message, init, place.address.host, advice)
            elif self.survey.bundle and not is_member and may_admit:
                yield Finding(
                    name, "member_unreachable", message, self.admission(place), None, advice
                )
            elif probe.cause.is_refusal:
                message = f'the server of "{name}" refuses the connection'
                advice = "Check the role, its password or certificate, and pg_hba.conf there."
                yield Finding(name, "login_refused", message, advice=advice)
            else:
                advice = f"Start its server. {advice}".strip()
                yield Finding(name, "member_unreachable", message, advice=advice)

    def conflicts(self) -> Iterator[Finding]:
        """Find histories between which only the operator can choose."""
        recover, active = self.recover, self.survey.active
        forked = [node for node in self.survey.nodes if node.state.problem(*FORKED)]
        for node in forked:
            message = "the histories of the members have forked"
            yield Finding(node.name, "history_forked", message, recover, advice=COMPARES)
        for node in self.peers:
            if node.state.problem(UNDECIDED) and not forked:
                message = "the members have different data, and no majority agrees"
                advice = (
                    "Start all members, which may settle it. Otherwise choose the one whose data"
                    f" to keep, and run: {recover} --from NAME"
                )
                yield Finding(node.name, UNDECIDED, message, advice=advice)
        if len(self.survey.rivals) > 1:
            sides = (
                f"{id} on {quoted([n.name for n in active if n.state.cluster_id == id])}"
                for id in self.survey.rivals
            )
            message = f"there are {len(self.survey.rivals)} clusters: {'; '.join(sides)}"
            for node in self.survey.active:
                yield Finding(node.name, "second_cluster", message, recover, advice=COMPARES)
            return
        recorded = self.survey.bundle.cluster_id if self.survey.bundle else None
        others = {recorded, *(node.state.cluster_id for node in self.survey.nodes)}
        for other in sorted(filter(None, others)):
            if self.peers and succeeds(other, self.cluster_id):
                message = f"cluster {self.cluster_id} still runs, but was recovered as {other}"
                advice = f"First start the members of the recovered cluster. {COMPARES}"
                for node in self.peers:
                    yield Finding(
                        node.name, "former_cluster_running", message, recover, advice=advice
                    )

    def no_leader(self) -> Iterator[Finding]:
        voters = [name for name, member in self.members.items() if member["role"] == "voter"]
        present = [node.name for node in self.peers if node.name in voters]
        recover, advice = self.recover, COMPARES
        if any(place.node is None for place in self.places):
            advice = f"Do this only if the other members cannot be started. {COMPARES}"
        damaged = [node for node in self.survey.nodes if node.state.problem(*DAMAGED)]
        if damaged and list(self.members) == [damaged[0].name] and len(self.places) == 1:
            yield self.lone_damaged(damaged[0])
        elif self.survey.is_renumbered:
            message = "the members have new addresses, so they cannot find each other"
            yield Finding(self.reference.name, "addresses_changed", message, recover, advice=advice)
        elif 2 * len(present) > len(voters):
            message = "a majority of the voters runs, but has no leader"
            advice = (
                "If this lasts, check the network between them, and store.members.last_error."
                f" If their former addresses are gone for good: {recover}"
            )
            yield Finding(self.reference.name, "no_leader", message, advice=advice)
        elif standbys := [node for node in self.survey.nodes if node.state.phase == Phase.STANDBY]:
            advice = f"To recover from it, call pg_promote() there, and run: {recover}"
            for node in standbys:
                yield Finding(
                    node.name, "standby_not_promoted", f'"{node.name}" is a standby', advice=advice
                )
        elif not any(node.state.cluster_id for node in self.survey.nodes):
            message = "no server that responds has joined a cluster"
            advice = "A new cluster forms when all its members run."
            yield Finding(self.reference.name, "cluster_not_formed", message, advice=advice)
        elif not self.survey.bundle and any(map(self.survey.has_moved, self.peers)):
            message = "no quorum is reachable, and a member that responds has a new address"
            advice = (
                "If the others have new addresses too, repeat this command with all of them, as in"
                f' --dsn "host=A,B,C port=1,2,3". Only if they are lost, run: {recover}'
            )
            yield Finding(self.reference.name, "addresses_changed", message, advice=advice)
        elif not any(p.probe and p.probe.cause is Cause.STARTING for p in self.places):
            message = "no quorum is reachable"
            if damaged:
                names = quoted([node.name for node in damaged])
                message += f", and without one the damage on {names} is not repaired"
            yield Finding(self.reference.name, "no_quorum", message, recover, advice=advice)

    def lone_damaged(self, node: Node) -> Finding:
        code = next(code for code in DAMAGED if node.state.problem(code))
        message = f'"{node.name}" is damaged, and there is no other member to repair it from'
        advice = (
            "This continues with what is left, and rows may be missing. Copy the data directory"
            ' first. For better ways, such as a backup, see "A lone member" in damage.md.'
        )
        command = self.commands.here("recover", "--from", node.name)
        return Finding(node.name, code, message, command, advice=advice)

    def admission(self, place: Place) -> str:
        """Return the command that makes a server a member, with the data of the others."""
        member = self.members.get(place.name)
        if member and member["address"] == place.address:
            return self.commands.here("member", "replace", place.name)
        has_data = place.node and place.node.state.phase != Phase.UNJOINED
        verb = "replace" if member or has_data else "add"
        return self.commands.here("member", verb, self.commands.entry(place.name, place.address))

    def outsiders(self) -> Iterator[Finding]:
        """Find the servers that respond, but do not vote in the cluster."""
        for place in self.places:
            name, node = place.name, place.node
            if node is None:
                continue
            member, other = self.members.get(name), node.state.cluster_id
            is_foreign = other not in (None, self.cluster_id)
            is_surplus = not self.is_wanted(name) or any(
                peer is not node and peer.name == name for peer in self.peers
            )
            if node.state.is_repairing and not is_foreign:
                yield repair_finding(name, node.state)
            elif node in self.peers and member and member["node_id"] == node.state.node_id:
                if member["role"] != "voter":
                    advice = "It becomes a voter when it has caught up; see store.progress_copy."
                    yield Finding(
                        name, "member_is_learner", f'"{name}" is a learner', advice=advice
                    )
            elif is_surplus and is_foreign and node.state.is_active:
                message = f'"{name}" at {place.address} runs the former cluster {other}'
                yield Finding(name, "former_cluster_running", message, advice="Stop its server.")
            elif is_surplus:
                if node.state.is_out and member is None:
                    yield self.former_member(place, is_foreign=is_foreign)
            elif is_foreign:
                message = f'"{name}" belongs to cluster {other}, not {self.cluster_id}'
                advice = (
                    f'{COMPARES} To discard the writes that only "{name}" has, without comparing:'
                    f" {self.admission(place)}"
                )
                yield Finding(name, "second_cluster", message, self.recover, None, advice)
            elif node.state.phase == Phase.STANDBY:
                advice = "Promote it with pg_promote() to rebuild it, or stop it."
                yield Finding(name, "member_is_standby", f'"{name}" is a standby', advice=advice)
            elif node.state.phase == Phase.STARTING:
                # It has not been compared with the others, and may hold writes that they lack.
                yield Finding(name, "member_starting", f'"{name}" is starting', advice=WAIT)
            elif node.state.problem("damage_recurs"):
                advice = (
                    "First replace its disk or memory. Then discard its data:"
                    f" {self.admission(place)}"
                )
                message = f'"{name}" is damaged again and again'
                yield Finding(name, "damage_recurs", message, advice=advice)
            else:
                yield self.not_voting(place, node)

    def not_voting(self, place: Place, node: Node) -> Finding:
        name, state = place.name, node.state
        advice = "This discards its data." if state.cluster_id else "It may still join by itself."
        if state.problem("join_required"):
            advice = "It does not join by itself."
        if state.problem("repair_refused"):
            advice += f" First see which writes only it has: {self.comparison}"
        if name not in self.members:
            advice += f"\nTo do without it: {self.commands.here('member', 'remove', name)}"
        message = f'"{name}" is not a voter: it is {state.phase if state.is_out else state.role}'
        return Finding(name, "member_not_voting", message, self.admission(place), None, advice)

    def former_member(self, place: Place, *, is_foreign: bool) -> Finding:
        """No member list has this server, so only the operator knows whether it is still wanted."""
        advice = (
            "To do without it, stop its server. To discard its data and make it a member again:"
            f" {self.admission(place)}"
        )
        if is_foreign:
            advice = f"First see which writes only it has: {self.comparison}\n{advice}"
        code = "second_cluster" if is_foreign else "member_not_voting"
        message = f'"{place.name}" is not a member of cluster {self.cluster_id}'
        return Finding(place.name, code, message, advice=advice)

    def faults_of(self, declared: dict[str, Address]) -> str:
        """Say how a member list differs from the cluster."""
        lacking = [name for name in self.members if name not in declared]
        surplus = [name for name in declared if name != SEED and not self.is_wanted(name)]
        # Another spelling of an address is no fault if it leads to the member.
        moved = [
            name
            for name, member in self.members.items()
            if declared.get(name, member["address"]) != member["address"]
            and not self.survey.find(name, declared[name])
        ]
        faults = {"lacks": lacking, "still has": surplus, "has a wrong address for": moved}
        return " and ".join(f"{verb} {quoted(names)}" for verb, names in faults.items() if names)

    def synchronization(self) -> str:
        """Return the command that makes the member lists current."""
        sound = [n for n in self.peers if n.declared and not self.faults_of(n.declared)]
        source = self.reference if self.reference in sound or not sound else sound[0]
        return self.commands.here("member", "sync", "--from", source.name)

    def stale_lists(self) -> Iterator[Finding]:
        if not any(node.declared for node in self.peers):
            return
        for node in self.peers:
            faults = self.faults_of(node.declared)
            if not faults and list(node.declared.items()) != list(self.reference.declared.items()):
                is_sound = not self.faults_of(self.reference.declared)
                faults = "differs from the leader's" if is_sound else ""
            if faults:
                message = f'store.initial_cluster on "{node.name}" {faults}'
                yield Finding(node.name, "member_list_outdated", message, self.synchronization())

    def directory(self) -> Iterator[Finding]:
        bundle, name = self.survey.bundle, self.reference.name
        if bundle is None:
            return
        recorded, command = bundle.cluster_id, self.synchronization()
        if not bundle.accepts(self.cluster_id):
            record = self.commands.here("member", "sync", "--from", name, "--new-cluster")
            message = f"{bundle.directory} is for cluster {recorded}, not {self.cluster_id}"
            advice = (
                f"Start the members of cluster {recorded}, or restore a snapshot of it. To go on"
                f" without its data instead: {record}"
            )
            yield Finding(name, "directory_of_other_cluster", message, advice=advice)
        elif faults := self.faults_of(self.survey.listed):
            message = f"{bundle.directory} {faults}"
            # Only the CA's directory changes first.  A copy with another address is outdated.
            moving = self.of_moves() if bundle.authority else None
            yield Finding(name, "directory_outdated", message, command, advice=moving)
        else:
            with suppress(Error):
                if keys := revocation.lacking(self.reference.session, bundle):
                    message = f"the cluster accepts {len(keys)} keys that were revoked"
                    yield Finding(name, "revocation_missing", message, command)

    def of_moves(self) -> str | None:
        """A move changes the directory first, and "member sync" does not take that back."""
        for name, address in self.survey.listed.items():
            if self.members.get(name, {"address": address})["address"] != address:
                move = self.commands.here("member", "move", self.commands.entry(name, address))
                return f'To finish moving "{name}" instead, run init there, and then: {move}'
        return None

    def grants(self) -> Iterator[Finding]:
        for node in self.peers:
            problem = node.state.problem("grants_differ")
            if problem and self.members.keys() >= {*problem.members}:
                lacking, holding = problem.members
                # Only the operator knows whether a grant or a revocation was missed.
                sync = partial(self.commands.here, "member", "sync", "--from")
                advice = (
                    f'If "{lacking}" missed a grant, run "{sync(holding)}".'
                    f' If "{holding}" missed a revocation, run "{sync(lacking)}".'
                    ' "storectl grant --list" shows the grants. A repair shows within 30 s.'
                )
                yield Finding(lacking, "grants_differ", "roles or grants differ", advice=advice)
                return
