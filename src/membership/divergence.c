/*-------------------------------------------------------------------------
 *
 * divergence.c
 *	  Whether the members come to the same state.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/divergence.h"

#include "consensus/log_flush.h"
#include "ipc/applied_digests.h"
#include "consensus/configuration.h"
#include "consensus/incarnation.h"
#include "ipc/node_status.h"

/* How often the leader tells an index. */
#define ROUND_MS	1000

/*
 * So many of the newest indexes are remembered: a member may be that many
 * seconds behind and is still compared.
 */
#define N_ROUNDS	16

/* An index so far ahead of our log is none that we can speak to soon, if ever. */
#define MAX_AHEAD	65536

typedef struct Heard
{
	uint64		member;
	uint64		chain;
} Heard;

typedef struct Round
{
	uint64		index;			/* 0: unused */
	bool		said;			/* our own value is among them */
	uint32		n_heard;
	Heard		heard[RAFT_MAX_MEMBERS];
} Round;

static struct
{
	uint64		opened_ms;
	uint64		outvoted_at;	/* this node, at that index; 0: it is not */
	Round		rounds[N_ROUNDS];
}			divergence;

/* ------------------------------------------------------------------------
 * What is known
 * ------------------------------------------------------------------------
 */

/* Return the round at this index, in place of the oldest; NULL if all known ones are newer. */
static Round *
round_at(uint64 index)
{
	Round	   *oldest = &divergence.rounds[0];

	for (int i = 0; i < N_ROUNDS; i++)
	{
		Round	   *round = &divergence.rounds[i];

		if (round->index == index)
			return round;
		if (round->index < oldest->index)
			oldest = round;
	}
	if (index < oldest->index)
		return NULL;
	memset(oldest, 0, sizeof(*oldest));
	oldest->index = index;
	return oldest;
}

static const Heard *
heard_from(const Round *round, uint64 member)
{
	for (uint32 i = 0; i < round->n_heard; i++)
	{
		if (round->heard[i].member == member)
			return &round->heard[i];
	}
	return NULL;
}

/* Note the value of a member; return whether it is new. */
static bool
note_value(Round *round, uint64 member, uint64 chain)
{
	if (heard_from(round, member) != NULL || round->n_heard == lengthof(round->heard))
		return false;
	round->heard[round->n_heard++] = (Heard) {member, chain};
	return true;
}

static void
note_differing(uint64 member, uint64 index, bool outvoted)
{
	MemberNotes *notes = configuration_notes(member);

	Assert(member != this_node.id && notes != NULL);
	notes->outvoted |= outvoted;
	if (notes->differs_at != 0)
		return;
	notes->differs_at = index;
	ereport(LOG,
			(errmsg("the state of member \"%s\" differs from that of %s at index " UINT64_FORMAT,
					configuration_name(member), outvoted ? "a majority of the members" : "this node",
					index)));
}

/* ------------------------------------------------------------------------
 * Judging
 * ------------------------------------------------------------------------
 */

/* Return how many voters have this value. */
static uint32
count_voters(const Round *round, uint64 chain)
{
	uint32		n = 0;

	for (uint32 i = 0; i < round->n_heard; i++)
	{
		const Member *member = membership_find(configuration_current(), round->heard[i].member);

		if (member != NULL && member->role == RAFT_VOTER && round->heard[i].chain == chain)
			n++;
	}
	return n;
}

/* Return the value that more than half of the voters have, or NULL. */
static const Heard *
find_majority(const Round *round)
{
	uint32		n_voters = membership_n_voters(configuration_current());

	for (uint32 i = 0; i < round->n_heard; i++)
	{
		if (2 * count_voters(round, round->heard[i].chain) > n_voters)
			return &round->heard[i];
	}
	return NULL;
}

static void
compare_round(const Round *round)
{
	const Heard *right = find_majority(round);
	const Heard *mine = heard_from(round, this_node.id);
	const Heard *standard = right ? right : mine;

	if (standard == NULL)
		return;
	for (uint32 i = 0; i < round->n_heard; i++)
	{
		const Heard *heard = &round->heard[i];

		if (heard->chain == standard->chain ||
			membership_find(configuration_current(), heard->member) == NULL)
			continue;
		if (heard->member != this_node.id)
			note_differing(heard->member, round->index, right != NULL);
		else if (divergence.outvoted_at == 0)
			divergence.outvoted_at = round->index;
	}
}

/* ------------------------------------------------------------------------
 * Telling and hearing
 * ------------------------------------------------------------------------
 */

static void
tell(uint64 member, uint64 index, uint64 chain)
{
	StringInfoData buffer;

	Assert(member != this_node.id);
	initStringInfo(&buffer);
	message_encode_digest(&buffer, &this_node.origin, this_node.id, member, index, chain);
	(void) transport_send(this_node.transport, member, buffer.data, buffer.len);
	pfree(buffer.data);
}

static void
tell_all(const Round *round)
{
	const Membership *membership = configuration_current();
	const Heard *mine = heard_from(round, this_node.id);

	Assert(round->said && mine != NULL);
	for (uint32 i = 0; i < membership->n_members; i++)
	{
		if (membership->members[i].id != this_node.id)
			tell(membership->members[i].id, round->index, mine->chain);
	}
}

/*
 * Say our value where it was asked for, if we are there; if too late, there is
 * another round.
 */
static void
say_ours(Round *round, uint64 applied_index)
{
	AppliedDigest applied;

	if (round->index == 0 || round->said || round->index > applied_index)
		return;
	round->said = true;
	if (!applied_digests_at(round->index, &applied))
		return;
	(void) note_value(round, this_node.id, applied.chain);
	tell_all(round);
	compare_round(round);
}

static bool
has_heard_all(const Round *round)
{
	const Membership *membership = configuration_current();

	for (uint32 i = 0; i < membership->n_members; i++)
	{
		if (heard_from(round, membership->members[i].id) == NULL)
			return false;
	}
	return true;
}

static bool
has_disagreement(const Round *round)
{
	for (uint32 i = 1; i < round->n_heard; i++)
	{
		if (round->heard[i].chain != round->heard[0].chain)
			return true;
	}
	return false;
}

/*
 * Tell where we are.  If nothing was applied since, those that did not answer
 * are asked again.  So are all while they disagree: an idle cluster has no further
 * round, and the member that differs may have missed a value of the majority.
 */
static void
open_round(uint64 applied_index, uint64 now_ms)
{
	Round	   *round;

	if (applied_index == 0 || now_ms - divergence.opened_ms < ROUND_MS)
		return;
	divergence.opened_ms = now_ms;
	round = round_at(applied_index);
	if (round != NULL && round->said && (!has_heard_all(round) || has_disagreement(round)) &&
		heard_from(round, this_node.id) != NULL)
		tell_all(round);
}

/* Compare, and answer a leader again that says the same: it has not heard all answers. */
void
divergence_received(const Message *message, uint64 leader)
{
	uint64		from = message->header.from;
	const Heard *mine;
	Round	   *round;

	Assert(message->header.kind == MESSAGE_DIGEST);
	if (from == this_node.id || membership_find(configuration_current(), from) == NULL ||
		message->index > pg_atomic_read_u64(&progress->last_index) + MAX_AHEAD)
		return;
	incarnation_note_applied(from, message->index);
	round = round_at(message->index);
	if (round == NULL)
		return;
	mine = heard_from(round, this_node.id);
	if (note_value(round, from, message->digest))
		compare_round(round);
	else if (mine != NULL && from == leader && has_disagreement(round))
		tell_all(round);
	else if (mine != NULL && from == leader)
		tell(from, round->index, mine->chain);
}

uint64
divergence_tend(bool leader, uint64 applied_index, uint64 now_ms)
{
	/* The others will fence this member if its log ever ends before what it tells them. */
	Assert(applied_index <= log_flush_durable());
	if (configuration_current()->n_members < 2)
		return 0;
	if (leader)
		open_round(applied_index, now_ms);
	for (int i = 0; i < N_ROUNDS; i++)
		say_ours(&divergence.rounds[i], applied_index);
	return divergence.outvoted_at;
}

Problem *
divergence_problem(void)
{
	const Membership *membership = configuration_current();
	StringInfoData text;
	List	   *members = NIL;
	bool		undecided = false;

	initStringInfo(&text);
	for (uint32 i = 0; i < membership->n_members; i++)
	{
		const MemberNotes *notes = configuration_notes(membership->members[i].id);

		if (notes->differs_at == 0)
			continue;
		members = lappend(members, pstrdup(membership->members[i].name));
		undecided |= !notes->outvoted;
		appendStringInfo(&text, "%sthe state of member \"%s\" differs from that of %s since index "
						 UINT64_FORMAT " or before",
						 text.len > 0 ? "; " : "", membership->members[i].name,
						 notes->outvoted ? "a majority of the voters" : "this node",
						 notes->differs_at);
	}
	if (members == NIL)
		return NULL;
	if (undecided)
		appendStringInfoString(&text, "; no majority agrees on one state: see store.verify()");
	return problem_of_members(undecided ? HEALTH_DIVERGENCE_UNDECIDED : HEALTH_MEMBER_DIVERGED,
							  members, text.data);
}
