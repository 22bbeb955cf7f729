/*-------------------------------------------------------------------------
 *
 * log_compaction.c
 *	  When the raft worker empties segments of the log.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/log_compaction.h"

#include "access/xact.h"
#include "membership/disk_health.h"
#include "membership/lock_conflict.h"
#include "ipc/copy_status.h"
#include "ipc/worker.h"
#include "state/log/log_store.h"
#include "workers/purge.h"

/* How often the log is looked at for segments to empty. */
#define COMPACT_MS		1000

/* While a copy is sent, the log behind it is kept: so many times a segment. */
#define HELD_SEGMENTS	4

/*
 * Return up to where the log may go: what is applied here and every member
 * has.  Without space in the rotation the oldest segment goes, and who needed
 * it gets a copy.
 */
static uint64
find_unneeded_log(const struct raft *node, uint64 applied)
{
	uint64		oldest = log_store_overflow(copy_held_index() != 0 ? HELD_SEGMENTS : 1);

	return Max(Min(applied, raft_needed_index(node) - 1), Min(oldest, applied));
}

uint64
log_compaction_tend(const struct raft *node, uint64 applied_index, uint64 now_ms,
					uint64 *base_term)
{
	static uint64 compacted_ms;
	uint64		base_index;
	uint64		up_to;

	Assert(status_is_worker(WORKER_RAFT) && !IsTransactionState());
	if (now_ms - compacted_ms < COMPACT_MS)
		return 0;
	compacted_ms = now_ms;
	up_to = purge_log_index(now_ms);
	up_to = copy_held_index() != 0 ? 0 : Min(up_to, applied_index);
	if (log_store_is_crowded() || disk_health_is_low())
		up_to = Max(up_to, find_unneeded_log(node, applied_index));
	else if (up_to == 0)
		return 0;

	Assert(up_to <= applied_index);
	worker_begin("emptying log segments");
	base_index = log_store_compact(up_to, base_term);
	Assert(base_index <= up_to);
	if (base_index == 0 && disk_health_is_low())
		lock_conflict_stop_users(log_store_oldest());
	worker_commit();
	return base_index;
}
