"""Makes one running server a voter of a serving member's cluster, and verifies that it is."""

import psycopg

from storectl import integrity
from storectl.cluster import access, member_list, operations
from storectl.cluster.enrollment import not_ready
from storectl.cluster.member_state import state_of
from storectl.database import Session, describe, version_key
from storectl.errors import CommandError, Exit
from storectl.output import progress, wait_for

# Emptying the tables flushes many files, which can outlast the default of 5 s on a busy disk.
BE_PATIENT = """
    SELECT set_config(name, greatest(setting::int, 60000)::text, false)
    FROM pg_settings WHERE name = 'store.request_timeout'
"""


def join(target: Session, activity: str, conninfo: str, *, discard: bool) -> None:
    query = "SELECT store.rejoin(%s)" if discard else "SELECT store.join(%s)"
    target.rows(BE_PATIENT)
    target.run_long(activity, query, conninfo)
    target.rows("RESET store.request_timeout")


def check_version(source: Session, target: Session) -> None:
    """While the target is no member, the cluster could move to a protocol that it lacks."""
    own, its = source.version(), target.version()
    if own and its and version_key(its) < version_key(own):
        info = target.connection.info
        raise CommandError(
            f"the extension at {info.host}:{info.port} has version {its}, but another member has"
            f" {own}",
            "Finish the upgrade first; see doc/upgrades.md#rolling-upgrade-from-04.",
        )


def not_a_voter(source: Session, target: Session) -> str | None:
    """Both sides must agree, because a removed member may not know that it was removed."""
    try:
        if reason := not_ready(target):
            return reason
        state = state_of(target)
        if state.cluster_id != source.cluster_id():
            return f'"{state.name}" belongs to cluster {state.cluster_id}'
        voters = [member["node_id"] for member in source.members() if member["role"] == "voter"]
        if state.node_id not in voters:
            return f'"{state.name}" is not a voter yet'
        target.rows("SELECT store.barrier()")
    except psycopg.Error as error:
        # Joining truncates the store's tables under our statements.
        if target.connection.closed or source.connection.closed:
            raise
        return describe(error)
    return None


def stop_other_cluster(source: Session, target: Session) -> None:
    """store.rejoin() refuses an active member of another cluster."""
    other = target.cluster_id()
    if other in (None, source.cluster_id()) or state_of(target).is_out:
        return
    target.rows("SELECT store.detach(%s)", other)


def admit(source: Session, target: Session, timeout: float, *, discard: bool) -> None:
    """Give the target the source's roles, grants, member list and data.  This can be repeated.

    Both sessions are a superuser's, and the target's may be bare.  The caller has obtained the
    confirmations, for clashing roles and for discarding the target's data.
    """
    if not source.is_serving():
        hint = 'Run "storectl status", and repeat the command when the cluster has a quorum.'
        raise CommandError("the member to copy from is not serving", hint, Exit.UNAVAILABLE)
    conninfo = next(member["conninfo"] for member in source.members() if member["is_self"])
    name = target.value("SHOW store.node_name") or target.connection.info.host
    entries = member_list.declared(source)
    wanted = access.export(source)
    is_new = not target.has_extension()
    if is_new:
        # With a list that names a member of a cluster, the node can only join that cluster.
        seed = {member_list.SEED: member_list.address_of(conninfo)}
        member_list.declare(target, entries or member_list.unparse(seed))
    elif discard:
        # The target may have the last sound copy, which is gone before the source's is read.
        if target.cluster_id():
            integrity.require(source, integrity.PAST_STATES)
        stop_other_cluster(source, target)
    progress(f'copying roles and grants to "{name}"')
    with target.transaction():
        access.create_extension(target, wanted)
        access.copy(target, wanted, revoke=discard)
    if not is_new:
        # The node takes its address from its own entry.
        if name in member_list.parse(entries):
            member_list.declare(target, entries)
        join(target, f'"{name}" is joining the cluster', conninfo, discard=discard)
    wait_for(lambda: not_a_voter(source, target), timeout)
    member_list.declare(target, entries)
    operations.write(target, recovery=None)
