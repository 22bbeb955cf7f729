/*-------------------------------------------------------------------------
 *
 * apply_health.c
 *	  When a leader that cannot apply entries hands over.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/apply_health.h"

#include "ipc/damage.h"
#include "ipc/deletion_status.h"
#include "ipc/node_status.h"

/* An entry may fail on every member, and then each transfer only disturbs the clients. */
#define MAX_PAUSE_MS	60000

/* No entry takes this long, except for the wait for a large deletion. */
#define HUNG_MS			30000

static struct
{
	uint64		index;			/* after which applying is stuck */
	uint64		since_ms;
	bool		is_suspected;	/* a check was requested */
	uint64		pause_ms;		/* before the next transfer; it doubles */
	uint64		due_ms;
}			stuck;

/* The launcher ends a session whose lock blocks the worker, but not a prepared transaction. */
static bool
cannot_apply(uint64 now_ms)
{
	TimestampTz since = status_worker_waits_since(WORKER_APPLY);

	if (since != 0)
		return (GetCurrentTimestamp() - since) / 1000 >
			2 * (int64) store_max_apply_delay + store_election_timeout;
	return status_copy()->problems[WORKER_APPLY][0] != '\0' ||
		(now_ms - stuck.since_ms > HUNG_MS && deletion_status().index != stuck.index + 1);
}

bool
apply_health_should_hand_over(bool is_leader, uint64 now_ms, uint64 election_timeout_ms)
{
	uint64		applied = pg_atomic_read_u64(&progress->applied_index);

	Assert(status_is_worker(WORKER_RAFT));
	if (stuck.since_ms == 0 || applied != stuck.index ||
		applied >= pg_atomic_read_u64(&progress->commit_index))
	{
		stuck.index = applied;
		stuck.since_ms = now_ms;
		stuck.is_suspected = false;
		stuck.pause_ms = election_timeout_ms;
		stuck.due_ms = now_ms + stuck.pause_ms;
	}
	if (now_ms < stuck.due_ms || !cannot_apply(now_ms))
		return false;
	if (!stuck.is_suspected)
		damage_suspect();
	stuck.is_suspected = true;
	if (!is_leader)
		return false;
	stuck.pause_ms = Min(2 * stuck.pause_ms, MAX_PAUSE_MS);
	stuck.due_ms = now_ms + stuck.pause_ms;
	return true;
}
