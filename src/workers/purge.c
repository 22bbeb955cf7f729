/*-------------------------------------------------------------------------
 *
 * purge.c
 *	  Removal of the old values that store.compact() leaves in a member's tables.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/purge.h"

#include "access/xact.h"
#include "catalog/heap.h"
#include "base/clock.h"
#include "ipc/node_status.h"
#include "ipc/worker.h"
#include "storage/lmgr.h"
#include "state/log/log_store.h"
#include "state/history/retention.h"
#include "state/table/segment_ring.h"
#include "state/snapshot/state_copy.h"
#include "state/table/table_writer.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

/* Between two batches of deletions, and before trying again for a lock. */
#define PAUSE_MS	20
#define RETRY_MS	1000

/* Each of the two workers has its own. */
static uint64 revision;			/* being purged, or purged last */
static uint64 due_ms;			/* 0: finished */

/* Begin the next purge.  One in progress comes first, or frequent calls would postpone it. */
static void
begin_next(uint64 now_ms)
{
	uint64		wanted = pg_atomic_read_u64(&progress->purged);

	if (due_ms == 0 && wanted != revision)
	{
		revision = wanted;
		due_ms = now_ms + PURGE_DELAY_MS;
	}
}

void
purge_look(void)
{
	Assert(status_is_worker(WORKER_APPLY) && IsTransactionState());
	pg_atomic_write_u64(&progress->purged, retention_purged(SnapshotSelf).floor);
	begin_next(monotonic_ms());
}

/* Drop the values that ANALYZE sampled.  Returns false if a table is busy. */
static bool
forget_samples(void)
{
	static const char *const columns[] = {"object", "previous", "value", "previous_value", "data"};
	static const char *const others[] = {
		"states", "events_all", "retained_events", "retained_states"
	};
	List	   *tables = list_concat(state_machine_tables(), state_copy_tables());
	bool		done = true;
	ListCell   *cell;

	for (int i = 0; i < lengthof(others); i++)
		tables = lappend_oid(tables, table_oid(others[i]));
	for (int i = 0; i < RAFT_LOG_SEGMENTS; i++)
		tables = lappend_oid(tables, segment_oid("raft_log", i));
	foreach(cell, tables)
	{
		bool		locked = ConditionalLockRelationOid(lfirst_oid(cell), ShareUpdateExclusiveLock);

		done = done && locked;
		for (int i = 0; i < lengthof(columns) && locked; i++)
		{
			AttrNumber	column = get_attnum(lfirst_oid(cell), columns[i]);

			if (column != InvalidAttrNumber)
				RemoveStatistics(lfirst_oid(cell), column);
		}
	}
	return done;
}

void
purge_tend(uint64 limit)
{
	long		pause_ms = 0;

	Assert(status_is_worker(WORKER_APPLY) && !IsTransactionState());
	if (purge_sleep_ms() != 0)
		return;
	worker_begin("purging compacted history");

	/* As for a batch: wait until a Raft snapshot is installed, which ends this worker. */
	LockRelationOid(table_oid("resources"), RowExclusiveLock);
	worker_check();
	if (revision <= limit && history_purge(revision))
		pause_ms = PAUSE_MS;
	else if (revision > limit || !state_copy_discard() ||
			 retention_awaits_deletion(SnapshotSelf, revision) || !forget_samples())
		pause_ms = RETRY_MS;
	worker_commit();
	due_ms = pause_ms == 0 ? 0 : monotonic_ms() + pause_ms;
	begin_next(monotonic_ms());
}

long
purge_sleep_ms(void)
{
	uint64		now_ms;

	if (due_ms == 0)
		return -1;
	now_ms = monotonic_ms();
	return due_ms > now_ms ? (long) (due_ms - now_ms) : 0;
}

uint64
purge_log_index(uint64 now_ms)
{
	uint64		last;

	Assert(status_is_worker(WORKER_RAFT));
	begin_next(now_ms);
	last = log_store_seal(revision);
	if (last == 0)
		due_ms = 0;
	return now_ms >= due_ms ? last : 0;
}
