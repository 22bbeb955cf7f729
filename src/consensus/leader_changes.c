/*-------------------------------------------------------------------------
 *
 * leader_changes.c
 *	  Counts elections, and logs why a leader was lost and who followed it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/leader_changes.h"

#include "base/stats.h"
#include "consensus/configuration.h"

/* As of the previous step. */
static struct
{
	uint64		now_ms;
	raft_term	term;
	enum raft_state state;
	raft_id		leader;			/* 0: none known */
}			before;

/* A member that is catching up may not know the name yet. */
static const char *
describe_member(raft_id id)
{
	const char *name = configuration_name(id);

	return name[0] != '\0' ? psprintf("\"%s\"", name) : psprintf(UINT64_FORMAT, (uint64) id);
}

static int
errdetail_loss(const struct raft_event *event, const struct raft_update *update)
{
	const struct raft_message *message = &event->u.received.message;
	bool		was_leader = before.state == RAFT_LEADER;
	uint64		pause_ms = event->now_ms - before.now_ms;

	if (was_leader && pause_ms >= store_election_timeout)
		return errdetail("The raft worker was held up for " UINT64_FORMAT " ms, as by a stalled disk or machine.",
						 pause_ms);
	if (event->type == RAFT_TIMER)
		return was_leader ?
			errdetail("No majority answered within store.election_timeout.") :
			errdetail("No message came from it within store.election_timeout.");
	if (event->type != RAFT_RECEIVED)
		return 0;
	if (message->type == RAFT_MSG_TIMEOUT_NOW ||
		(message->type == RAFT_MSG_VOTE && message->transfer))
		return errdetail("It is transferring the leadership.");
	if (update->term > before.term)
		return errdetail("Member %s is in a later term.", describe_member(message->from));
	return 0;
}

/* Tell whether an election begins.  One without other voters is won in the same step. */
static bool
is_standing(const struct raft_update *update)
{
	if (update->state == RAFT_CANDIDATE)
		return update->term != before.term || before.state != RAFT_CANDIDATE;
	return update->state == RAFT_LEADER && before.state != RAFT_LEADER &&
		before.state != RAFT_CANDIDATE;
}

void
leader_changes_note(const struct raft_event *event, const struct raft_update *update)
{
	bool		changed = update->term != before.term || update->leader != before.leader;

	Assert((update->state == RAFT_LEADER) == (update->leader == this_node.id));
	if (is_standing(update))
		stats_add(STAT_ELECTIONS, 1);
	if (changed && before.leader != 0)
		ereport(LOG,
				(errmsg("store lost member %s as its leader in term " UINT64_FORMAT,
						describe_member(before.leader), (uint64) before.term),
				 errdetail_loss(event, update)));
	if (changed && update->leader != 0)
	{
		stats_add(STAT_LEADERS, 1);
		ereport(LOG,
				(errmsg("store has member %s as its leader in term " UINT64_FORMAT,
						describe_member(update->leader), (uint64) update->term)));
	}
	before.now_ms = event->now_ms;
	before.term = update->term;
	before.state = update->state;
	before.leader = update->leader;
}
