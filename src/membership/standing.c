/*-------------------------------------------------------------------------
 *
 * standing.c
 *	  The stages from an empty node to a member that serves clients.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/standing.h"

#include "access/xact.h"
#include "catalog/pg_extension.h"
#include "membership/founding.h"
#include "membership/marker.h"
#include "membership/revision_clock.h"
#include "commands/extension.h"
#include "ipc/copy_status.h"
#include "ipc/request.h"
#include "ipc/worker.h"
#include "consensus/configuration.h"
#include "consensus/incarnation.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "state/state_machine.h"
#include "state/table/table_shape.h"
#include "state/table/table_writer.h"

Standing
standing_of(const RaftState *state)
{
	if (state->stage == STAGE_UNJOINED)
		return STANDING_UNJOINED;
	return state->stage == STAGE_CATCHING_UP ? STANDING_CATCHING_UP : STANDING_JOINED;
}

Standing
standing_current(void)
{
	Standing	standing = standing_published();

	if (standing == STANDING_UNKNOWN)
	{
		RaftState  *state = palloc(sizeof(RaftState));

		log_store_read_state(state);
		standing = standing_of(state);
		pfree(state);
	}
	return standing;
}

/* The last remaining member is the whole cluster, so it needs no marker. */
static void
tend_marker(const struct raft_update *update)
{
	static bool is_known = false;
	static bool was_alone;
	bool		is_alone = configuration_current()->n_members == 1;

	if ((is_known && is_alone == was_alone) || (is_alone && update->state != RAFT_LEADER))
		return;
	marker_set(MARKER_MEMBER, !is_alone);
	is_known = true;
	was_alone = is_alone;
}

static bool
has_caught_up(const struct raft_update *update, uint64 leader_commit)
{
	const Member *self = membership_find(configuration_current(), this_node.id);
	uint64		applied = pg_atomic_read_u64(&progress->applied_index);

	if (self == NULL || self->role != RAFT_VOTER || applied < configuration_index())
		return false;
	if (update->state == RAFT_LEADER)
		return pg_atomic_read_u64(&progress->applied_term) == update->term;
	return leader_commit != 0 && applied >= leader_commit;
}

void
standing_tend(const struct raft_update *update, uint64 leader_commit)
{
	RaftState  *state;

	Assert(status_is_worker(WORKER_RAFT) && !IsTransactionState());
	tend_marker(update);
	revision_clock_note(pg_atomic_read_u64(&progress->applied_index));
	if (standing_published() != STANDING_CATCHING_UP || !has_caught_up(update, leader_commit))
		return;

	worker_begin("recording that this member has caught up");
	state = palloc(sizeof(RaftState));
	log_store_read_state(state);
	if (state->stage == STAGE_CATCHING_UP)
		log_store_save_stage(STAGE_JOINED, NULL);

	/* Before the commit releases the extension, so that this cannot leak into a new epoch. */
	pg_atomic_write_u32(&progress->standing, STANDING_JOINED);
	worker_commit();
	pg_atomic_write_u64(&progress->repair_due_ms, 0);
	status_wake(WORKER_LAUNCHER);
	ereport(LOG, (errmsg("this node has caught up with its cluster and accepts requests")));
}

/* TRUNCATE reads no rows, so corrupt tables are no obstacle, and it keeps dependent objects. */
void
standing_reset(const Membership *former, const RequestId *request)
{
	RaftState  *state = palloc(sizeof(RaftState));
	Answer		answer = {.kind = ANSWER_INDEX};
	ListCell   *cell;

	Assert(status_is_worker(WORKER_RAFT) && !IsTransactionState());
	copy_cancel();
	worker_begin("discarding the data of this node");

	/* As with DROP EXTENSION, the other workers wait between transactions and then exit. */
	LockDatabaseObject(ExtensionRelationId, get_extension_oid("store", false), 0,
					   AccessExclusiveLock);
	foreach(cell, shape_tables())
	{
		/* Each new index is flushed to disk. */
		table_truncate_only(lfirst(cell));
		if (request != NULL)
			request_note_progress(request);
	}
	state_machine_forget_applied();
	incarnation_forget();

	founding_describe_cluster(state);
	if (former->n_members > 0)
		state->base_membership = *former;
	state->stage = STAGE_UNJOINED;
	log_store_reset(state);
	epoch_begin_at_commit();
	worker_commit();

	ereport(LOG, (errmsg("this node has discarded its data and identity")));
	status_clear_problem(PROBLEM_FORK);
	status_set_stopped();
	if (request != NULL)
		request_answer(request, &answer);
	proc_exit(1);
}
