"""Transfer leadership to a member, or to any other voter.

Writes wait meanwhile, and none is lost.  Succeeds once the new leader has served a
linearizable read.  The role needs store.grant_admin() on every member.
"""

from argparse import ArgumentParser, Namespace

from storectl import arguments
from storectl.cluster.discovery import Node
from storectl.cluster.member_state import UNDECIDED, MemberState, state_of
from storectl.cluster.survey import Survey
from storectl.database import Login
from storectl.errors import CommandError, Exit
from storectl.output import report

CHECK_HINT = 'See "storectl status".'


def configure(parser: ArgumentParser) -> None:
    parser.add_argument("name", nargs="?", metavar="NAME", help="the member that is to lead")
    arguments.define(parser, run)


def reach(survey: Survey, entry: Node, name: str) -> Node:
    if name not in entry.members:
        hint = f"The members are {', '.join(entry.members)}."
        raise CommandError(f'"{name}" is not a member', hint)
    address = entry.members[name]["address"]
    if node := entry if name == entry.name else survey.find(name, address):
        return node
    probe = survey.probes[address]
    raise probe.error or CommandError(f"{name}: {probe.reason}", CHECK_HINT, Exit.UNAVAILABLE)


def is_ready(state: MemberState) -> bool:
    """All members have these problems, so they are no reason to keep the current leader."""
    is_shared = state.problem(UNDECIDED, "cluster_disk_full") and not state.problem("disk_full")
    return state.health != "CRITICAL" or bool(is_shared and state.is_voter)


def run(options: Namespace) -> Exit:
    survey = Survey.take(Login.of(options), as_peer=True)
    entry = survey.entry()
    session, before = entry.session, entry.state
    survey.check_unfinished()
    if options.name is not None:
        state = reach(survey, entry, options.name).state
        if not is_ready(state):
            message = f'member "{options.name}" is not ready: {state.message}'
            raise CommandError(message, CHECK_HINT, Exit.UNAVAILABLE)

    query = "SELECT store.transfer_leadership(%s) AS name"
    name = session.run_long("transferring leadership", query, options.name)[0]["name"]

    leader = reach(survey, entry, name).session
    # The peer role may not read, and the leader serves the read of another member too.
    (session if session.peer_login() else leader).rows("SELECT store.barrier()")
    state = state_of(leader)
    if (state.role, state.cluster_id) != ("leader", before.cluster_id):
        raise CommandError(f'member "{name}" did not stay the leader', CHECK_HINT)
    if not is_ready(state):
        message = f'member "{name}" leads, but is not ready: {state.message}'
        raise CommandError(message, CHECK_HINT, Exit.UNAVAILABLE)
    result = {"leader": name, "previous": before.leader, "term": state.term}
    report(options, result, f'member "{name}" is the leader')
    return Exit.OK
