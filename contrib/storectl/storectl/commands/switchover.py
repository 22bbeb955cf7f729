"""Transfer leadership to a member, or to any other voter.

Writes wait meanwhile, and none is lost.  Succeeds once the new leader has served a
linearizable read.  The role needs store.grant_admin() on every member.
"""

from argparse import ArgumentParser, Namespace

from storectl import arguments
from storectl.database import connect
from storectl.errors import CommandError, Exit
from storectl.output import report

CHECK_HINT = 'See "storectl status".'


def configure(parser: ArgumentParser) -> None:
    parser.add_argument("name", nargs="?", metavar="NAME", help="the member that is to lead")
    arguments.define(parser, run)


def run(options: Namespace) -> Exit:
    session = connect(options)
    login = session.peer_login()
    members = {member["name"]: member for member in session.members()}
    if options.name is not None:
        if options.name not in members:
            hint = f"The members are {', '.join(members)}."
            raise CommandError(f'"{options.name}" is not a member', hint)
        status = session.to_member(members[options.name], login).status()
        if status["status"] == "CRITICAL":
            message = f'member "{options.name}" is not ready: {status["message"]}'
            raise CommandError(message, CHECK_HINT, Exit.UNAVAILABLE)

    before = session.status()
    query = "SELECT store.transfer_leadership(%s) AS name"
    name = session.run_long("transferring leadership", query, options.name)[0]["name"]

    member = next(member for member in session.members() if member["name"] == name)
    leader = session.to_member(member, login)
    # The peer role may not read, and the leader serves the read of another member too.
    (session if login else leader).rows("SELECT store.barrier()")
    status = leader.status()
    if (status["state"], status["cluster_id"]) != ("leader", before["cluster_id"]):
        raise CommandError(f'member "{name}" did not stay the leader', CHECK_HINT)
    if status["status"] == "CRITICAL":
        message = f'member "{name}" leads, but is not ready: {status["message"]}'
        raise CommandError(message, CHECK_HINT, Exit.UNAVAILABLE)
    result = {"leader": name, "previous": before["leader"], "term": status["term"]}
    report(options, result, f'member "{name}" is the leader')
    return Exit.OK
