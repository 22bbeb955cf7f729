"""Decides whose data to keep, and refuses where only the operator can decide."""

from dataclasses import dataclass

from storectl.bundle import OUTDATED_DIRECTORY
from storectl.cluster.member_list import Address
from storectl.cluster.member_state import DAMAGED, UNDECIDED, Phase
from storectl.cluster.operations import Operation
from storectl.cluster.ping import Cause
from storectl.cluster.recovery import writes
from storectl.cluster.recovery.inventory import Inventory, Replica
from storectl.cluster_id import succeeds
from storectl.errors import CommandError, Exit

DETACH = "SELECT store.detach(cluster_id) FROM store.status"


@dataclass
class Plan:
    source: Replica
    founds: bool
    rebuilt: list[Replica]
    members: dict[str, Address]
    abandoned: list[str]  # the clusters that take precedence over the source's
    is_retirable: bool  # an unreachable member of one of them would stop the kept cluster
    given_up: list[Operation]


def follows(source: Replica, node: Replica) -> bool:
    """Tell whether a node is a running member of the source's cluster, which serves."""
    return source.serves and node.is_active and node.cluster_id == source.cluster_id


def disagrees(source: Replica, node: Replica) -> bool:
    """Tell whether equal entries have led to different data, and neither is known to be wrong."""
    if node is source or node.cluster_id != source.cluster_id:
        return False
    if node.corruption or node.state.problem("state_diverged", *DAMAGED):
        return False
    kept, other = source.data, node.data
    if kept.applied == other.applied and not (kept.errors or other.errors):
        return kept.chain != other.chain
    undecided = node.state.problem(UNDECIDED)
    return undecided is not None and source.name in undecided.members


def others_disagree(source: Replica, nodes: list[Replica]) -> bool:
    """A member at another index cannot be compared with them, so it does not settle that."""
    others = [node for node in nodes if node is not source]
    return any(disagrees(a, b) and disagrees(b, a) for a in others for b in others)


def loss(source: Replica, node: Replica) -> writes.Loss:
    """Return the writes of a node that are lost if the source is chosen."""
    kept = source.data
    if node.cluster_id is None or (node is source and source.serves):
        return writes.Loss([], None)
    reach = 0
    if node.cluster_id == source.cluster_id:
        reach = source.last_index
    elif succeeds(str(source.cluster_id), node.cluster_id):
        reach = kept.inherited(node.last_index)
    is_sound = not (source.state.problem("log_damaged") or kept.errors)
    is_intact = not node.corruption
    result = writes.compare(kept, node.data, reach, applies_log=is_sound, is_intact=is_intact)
    if source.corruption:
        result.doubt = f'"{source.name}" is corrupt, and may have lost data: {source.corruption}'
    elif node.cluster_id != source.cluster_id and kept.lossy_base > node.data.lossy_base:
        result.doubt = (
            f'"{node.name}" may have more, because "{source.name}" was recovered from corrupt data'
        )
    elif result.doubt:
        result.doubt = f'"{node.name}" may have more, because {result.doubt}'
    elif not result.indexes and disagrees(source, node):
        result.doubt = f'"{node.name}" has applied the same writes, but its data differs'
    if follows(source, node):
        # The cluster goes on writing while its members are read.
        bound = min(node.state.applied_index, kept.applied)
        return writes.Loss([index for index in result.indexes if index <= bound], None)
    return result


def losses(source: Replica, found: Inventory) -> dict[Replica, writes.Loss]:
    return {node: lost for node in found.nodes if (lost := loss(source, node))}


def is_accepted(source: Replica, node: Replica) -> bool:
    """Tell whether an interrupted run got the confirmation to discard all that a node has."""
    intent = node.intent
    return (
        intent is not None
        and (intent.source, intent.cluster_id) == (source.name, node.cluster_id)
        and node.last_index <= intent.last_index
        and source.last_index >= intent.source_index
    )


def describe_mending(node: Replica) -> str:
    lines = [
        f'Only indexes of "{node.name}" are corrupt. To lose nothing, run there, one by one:',
        *(f"  REINDEX INDEX {name};" for name in node.bad_indexes),
        "  SELECT store.keep_identity();",
    ]
    return "\n".join(lines)


def choose(found: Inventory, candidates: list[Replica]) -> Replica:
    """Pick a source only if no judgment is needed."""
    refuse_unfinished(found)
    hint = "Compare the choices above, and name the member to keep with --from."
    for name in {node.intent.source for node in candidates if node.intent}:
        if name in found.failures:
            raise CommandError(
                f'a recovery from "{name}" was interrupted, and "{name}" is unreachable',
                "Start it and repeat the command. If it is lost for good, use --from.",
                Exit.UNAVAILABLE,
            )

    def rank(node: Replica) -> tuple[int, ...]:
        is_intended = node.intent is not None and node.intent.source == node.name
        is_member, is_sound = (
            node.state.phase != Phase.REMOVED,
            not node.state.problem("log_damaged"),
        )
        return node.serves, is_intended, is_member, is_sound, node.last_index

    for source in sorted(candidates, key=rank, reverse=True):
        if source.corruption or source.state.problem("state_diverged"):
            continue
        if not source.serves and any(node.serves for node in candidates):
            continue
        undecided = [n for n in candidates if not (follows(source, n) or is_accepted(source, n))]
        cluster_id = str(source.cluster_id)
        older = [node for node in undecided if succeeds(cluster_id, str(node.cluster_id))]
        if source.serves and undecided != older:
            if any(node.serves and node.cluster_id != cluster_id for node in candidates):
                continue
            raise CommandError(
                f'the cluster of "{source.name}" serves clients',
                f'To keep it and rebuild the other members, use "--from {source.name}".',
            )
        if any(node.cluster_id != cluster_id for node in undecided if node not in older):
            continue
        if not source.serves and others_disagree(source, undecided):
            continue
        if all(is_accepted(source, node) for node in losses(source, found)):
            return source
    if len({node.cluster_id for node in candidates}) > 1:
        raise CommandError("the members belong to separate clusters", hint)
    sound = [node for node in candidates if not node.corruption]
    if all(node.state.problem(UNDECIDED) for node in candidates):
        raise CommandError("the members have different data, and no majority agrees", hint)
    if mendable := [node for node in candidates if node.bad_indexes]:
        hint = "\n".join(map(describe_mending, mendable))
    elif not sound and (whole := [node for node in candidates if node.has_only_bad_history]):
        best = max(whole, key=rank).name
        hint = (
            f'Only the history of "{best}" is corrupt. To keep its objects and keys, and'
            f' discard the history, use "--from {best}".'
        )
    elif not sound:
        hint = "Restore a backup, or name the member whose remains you want to keep with --from."
    elif len(sound) < len(candidates):
        best = max(sound, key=rank).name
        hint = f'Compare the choices above. To keep a sound member, use "--from {best}".'
    message = "histories are forked, corrupt or incomplete: each choice may lose data"
    raise CommandError(message, hint)


def find(name: str, candidates: list[Replica]) -> Replica:
    named = [node for node in candidates if name in (node.name, str(node.address))]
    if not named:
        hint = f"Choose among {', '.join(node.name for node in candidates)}."
        raise CommandError(f'"{name}" is not a reachable member with data', hint)
    if len(named) > 1:
        raise CommandError(f'several servers are named "{name}"', "Use --from HOST:PORT.")
    return named[0]


def has_writes_of(sound: Replica, corrupt: Replica) -> bool:
    """An unreadable table leaves a doubt, which a common history up to its last write settles."""
    lost = loss(sound, corrupt)
    confirmed, _ = writes.match(sound.data, corrupt.data)
    # The applied index is 0 if it could not be read.
    is_covered = 0 < corrupt.data.applied <= min(confirmed, sound.data.applied)
    return not lost.indexes and (is_covered or not lost.doubt)


def refuse_corrupt(source: Replica, candidates: list[Replica]) -> None:
    """No operator wants a corrupt member if a sound one has all of its writes."""
    for other in candidates:
        is_sound = not (other.corruption or other.state.problem("state_diverged"))
        if is_sound and other.cluster_id == source.cluster_id and has_writes_of(other, source):
            message = f'"{source.name}" is corrupt: {source.corruption}'
            raise CommandError(message, f'Use "--from {other.name}", which has its writes.')


def abandoned_by(source: Replica, found: Inventory) -> list[str]:
    """Return the clusters that should be running, and that the source's has not replaced."""
    kept = str(source.cluster_id)
    known = found.recorded | {node.successor for node in found.nodes if node.successor}
    return sorted(other for other in known if other != kept and not succeeds(kept, other))


def refuse_abandoning(source: Replica, found: Inventory) -> None:
    """The writes of a cluster that does not respond cannot be compared."""
    for other in abandoned_by(source, found):
        if any(node.cluster_id == other for node in found.nodes):
            continue
        role = "which the certificate directory names"
        if succeeds(other, str(source.cluster_id)):
            role = f'the recovered cluster that replaced that of "{source.name}"'
        raise CommandError(
            f"the members of cluster {other}, {role}, are unreachable; their writes would be lost",
            "Start them and repeat the command. If they are lost for good, give up their writes"
            f' with "--from {source.name}".',
            Exit.UNAVAILABLE,
        )


def refuse_unfinished(found: Inventory) -> None:
    """Recovering the members of a restore could leave a healthy cluster without the data."""
    for operation in found.unfinished:
        hint = f"{operation.advice} To give it up, name the member to keep with --from."
        raise CommandError(operation.message, hint)


def refuse_unread(source: Replica, found: Inventory) -> None:
    """A server that runs is not lost, even if it has no free connection or a bad certificate."""
    for name, probe in found.failures.items():
        if probe.cause.is_refusal and not source.serves:
            raise CommandError(
                f'"{name}" runs, but refuses the connection; its writes would be lost',
                f'Correct that and try again, or give them up with "--from {source.name}".',
                Exit.UNAVAILABLE,
            )


def make(found: Inventory, name: str | None) -> Plan:
    candidates = [node for node in found.nodes if node.cluster_id]
    if not candidates:
        hint = 'Start a member, restore a base backup, or see "storectl snapshot restore".'
        if any(probe.cause is Cause.TLS for probe in found.failures.values()):
            hint = OUTDATED_DIRECTORY
        raise CommandError("no reachable member has data", hint, Exit.UNAVAILABLE)
    source = find(name, candidates) if name else choose(found, candidates)
    if not name:
        refuse_abandoning(source, found)
        refuse_unread(source, found)
    if source.state.phase == Phase.REMOVED:
        hint = "Choose another member. To read its data, set store.read_consistency to local."
        raise CommandError(f'"{source.name}" was removed, and cannot found a cluster', hint)
    if source.corruption:
        refuse_corrupt(source, candidates)
    lost = losses(source, found)
    leaders = [node for node in lost if follows(source, node) and node.state.role == "leader"]
    serving = leaders if source.serves else [node for node in candidates if node.serves]
    if serving:
        raise CommandError(
            f'the cluster of "{serving[0].name}" serves clients, and is not replaced',
            f'To keep it, use "--from {serving[0].name}".'
            f' To give it up, first run "{DETACH}" on each of its members.',
        )
    members = dict(source.lists)
    for node in lost:
        if node.state.phase != Phase.REMOVED:  # its lists have missed later removals
            members = node.lists | members
    if not source.serves:
        members |= found.listed
    for node in found.nodes:
        if node.name in members and is_alone(node, found):
            members[node.name] = node.address
    members[source.name] = source.address
    rebuilt = [
        node
        for node in found.nodes
        if node is not source
        and members.get(node.name) == node.address
        and (node in lost or node.intent or not follows(source, node))
    ]
    abandoned = abandoned_by(source, found)
    is_replaced = any(succeeds(other, str(source.cluster_id)) for other in abandoned)
    is_retirable = is_replaced and source.serves and bool(found.failures)
    return Plan(
        source, not source.serves, rebuilt, members, abandoned, is_retirable, found.unfinished
    )


def is_alone(node: Replica, found: Inventory) -> bool:
    return sum(other.name == node.name for other in found.nodes) == 1
