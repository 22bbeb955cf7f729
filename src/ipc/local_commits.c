/*-------------------------------------------------------------------------
 *
 * local_commits.c
 *	  Holds events back until the ordinary rows of their transaction are visible.
 *
 * A session fills its slot before it proposes, and a consumer looks at the slots after it has
 * seen the applied entry.  The consumer therefore finds the slot, or the transaction has ended.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/local_commits.h"

#include "base/clock.h"
#include "base/compat.h"
#include "ipc/node_status.h"
#include "miscadmin.h"

typedef struct LocalCommit
{
	pg_atomic_uint64 index;		/* its entry has at least this one; 0: the slot is free */
	pg_atomic_uint64 deadline_ms;	/* 0: nobody has waited yet */
} LocalCommit;

typedef struct LocalCommits
{
	pg_atomic_uint32 n_open;
	ConditionVariable changed;
	LocalCommit slots[FLEXIBLE_ARRAY_MEMBER];	/* by process number */
} LocalCommits;

static LocalCommits *shared = NULL;
static bool is_open = false;

static void
init_memory(void)
{
	ConditionVariableInit(&shared->changed);
}

const SharedMemory local_commits_memory = {
	.name = "store local commits",
	.address = (void **) &shared,
	.size = offsetof(LocalCommits, slots),
	.per_backend = sizeof(LocalCommit),
	.init = init_memory
};

void
local_commit_begin(void)
{
	LocalCommit *slot = &shared->slots[MyProcNumber];

	Assert(!is_open);
	pg_atomic_write_u64(&slot->deadline_ms, 0);
	pg_write_barrier();
	pg_atomic_write_u64(&slot->index, pg_atomic_read_u64(&progress->applied_index) + 1);
	pg_atomic_fetch_add_u32(&shared->n_open, 1);
	is_open = true;
}

void
local_commit_set_index(uint64 index)
{
	if (!is_open)
		return;
	pg_atomic_write_u64(&shared->slots[MyProcNumber].index, index);
	ConditionVariableBroadcast(&shared->changed);
}

void
local_commit_end(void)
{
	if (!is_open)
		return;
	local_commit_set_index(0);
	pg_atomic_fetch_sub_u32(&shared->n_open, 1);
	is_open = false;
}

/* Return until when to wait for a slot, or 0. */
static uint64
deadline_of(LocalCommit *slot, uint64 index)
{
	uint64		first = pg_atomic_read_u64(&slot->index);
	uint64		deadline = 0;

	if (first == 0 || first > index)
		return 0;
	(void) pg_atomic_compare_exchange_u64(&slot->deadline_ms, &deadline,
										  monotonic_ms() + store_max_apply_delay);
	return pg_atomic_read_u64(&slot->deadline_ms);
}

void
local_commits_await(uint64 index)
{
	pg_memory_barrier();
	if (pg_atomic_read_u32(&shared->n_open) == 0)
		return;

	/* Start all clocks at once, so that the delays do not add up. */
	for (int i = 0; i < MaxBackends; i++)
		(void) deadline_of(&shared->slots[i], index);
	for (int i = 0; i < MaxBackends; i++)
	{
		while (condition_sleep(&shared->changed, deadline_of(&shared->slots[i], index)))
			;
	}
	ConditionVariableCancelSleep();
}
