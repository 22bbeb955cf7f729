/*-------------------------------------------------------------------------
 *
 * deletion_worker.c
 *	  The deletion worker: prepares a large deletion while other entries are applied.
 *
 * It deletes the keys in one transaction, and keeps that open until the apply worker
 * has reached the reserved index.  While that waits, it adds the applied position
 * and commits.  See state/keys/large_deletion.h.
 *
 * It may end at any time.  The launcher then starts another, or the apply worker
 * does the same work, after it has looked whether this one committed.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/worker_start.h"
#include "workers/deletion_worker.h"

#include "access/xact.h"
#include <unistd.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "membership/lock_conflict.h"
#include "base/clock.h"
#include "ipc/deletion_status.h"
#include "pgstat.h"
#include "portability/instr_time.h"
#include "state/history/event_history.h"
#include "storage/ipc.h"
#include "state/keys/key_quota.h"
#include "state/keys/large_deletion.h"
#include "state/keys/lease_store.h"
#include "storage/lmgr.h"
#include "state/log/log_store.h"
#include "storage/proc.h"
#include "state/state_machine.h"
#include "state/table/table_writer.h"
#include "utils/guc.h"

/* How often the deletion worker looks whether it is in the way. */
#define LOOK_MS		200

/* A rest lasts so many times the delay that it follows, within a limit. */
#define REST_FACTOR	3
#define MAX_REST_MS	100

/* How many WAL segments are to exist after the current one. */
#define WAL_SEGMENTS_AHEAD	2

/* We flush our WAL after so many bytes.  Otherwise other clients' commits would have to. */
#define MAX_UNFLUSHED	(512 * 1024)

static uint64 my_index;

static void
conclude(const LogEntry *entry)
{
	Assert(IsTransactionState());
	Assert(status_is_worker(WORKER_APPLY) ||
		   (status_is_worker(WORKER_DELETION) && entry->index == my_index));
	state_machine_begin(&(pg_uuid_t) {0});
	worker_check();
	state_machine_conclude_deletion(entry);
	state_machine_end(entry->index);
}

/* ------------------------------------------------------------------------
 * The apply worker's side
 * ------------------------------------------------------------------------
 */

void
deletion_publish(void)
{
	Assert(status_is_worker(WORKER_APPLY));
	if (!deletion_status_publish(large_deletion_index()))
		return;
	status_wake(WORKER_LAUNCHER);
	status_wake(WORKER_RAFT);
}

void
deletion_await_commit(void)
{
	Assert(status_is_worker(WORKER_APPLY) && !IsTransactionState());
	while (deletion_status().phase == DELETION_RELEASED)
	{
		pgstat_report_activity(STATE_RUNNING, "waiting for the deletion worker");
		worker_sleep(-1);
		worker_check();
	}
}

void
deletion_apply(const LogEntry *entry)
{
	Assert(entry->index == large_deletion_index() && entry->index == deletion_status().index);
	while (deletion_status().phase != DELETION_RETURNED &&
		   !deletion_status_move(entry->index, DELETION_WANTED, DELETION_RETURNED))
	{
		if (deletion_status_move(entry->index, DELETION_PREPARED, DELETION_RELEASED))
			status_wake(WORKER_DELETION);
		worker_sleep(-1);
		worker_check();
	}

	worker_begin("deleting keys");
	if (state_machine_reopen().index < entry->index)
	{
		large_deletion_prepare(worker_check);
		conclude(entry);
	}
	else
	{
		large_deletion_open();
		history_open();
		lease_store_forget_counts();
	}
	worker_commit();
}

/* ------------------------------------------------------------------------
 * The deletion worker
 * ------------------------------------------------------------------------
 */

static void
leave(int code, Datum arg)
{
	for (DeletionPhase phase = DELETION_PREPARING; phase <= DELETION_RELEASED; phase++)
		(void) deletion_status_move(my_index, phase, DELETION_WANTED);
	status_wake(WORKER_APPLY);
}

/* A process that waits for our locks blocks the apply worker, and so the reserved index. */
static void
check_still_wanted(void)
{
	static uint64 look_ms;

	worker_check();
	if (deletion_status().index != my_index)
		proc_exit(0);
	if (monotonic_ms() < look_ms)
		return;
	look_ms = monotonic_ms() + LOOK_MS;
	if (lock_conflict_is_awaited())
	{
		ereport(LOG,
				(errmsg("store deletion worker is restarting because a process waits for its locks")));
		proc_exit(0);
	}
}

/*
 * A deletion can use up the recycled WAL segments.  The next process to flush WAL would then
 * create a segment while it holds WALWriteLock, and all writes would wait for that.  Create one
 * at a time, so that a rest follows each.
 */
static void
preallocate_wal(void)
{
	static XLogSegNo last;
	XLogSegNo	current;

	/*
	 * If a checkpoint passed a segment before we create it, an empty file would take its place in
	 * the archive.  An abort clears the flag too.
	 */
	Assert((MyProc->delayChkptFlags & DELAY_CHKPT_START) == 0);
	MyProc->delayChkptFlags |= DELAY_CHKPT_START;
	XLByteToSeg(GetXLogInsertRecPtr(), current, wal_segment_size);
	last = Max(last, current);
	if (last < current + WAL_SEGMENTS_AHEAD)
		close(XLogFileInit(++last, GetWALInsertionTimeLine()));
	MyProc->delayChkptFlags &= ~DELAY_CHKPT_START;
}

/* Return a clock that runs while this process does not. */
static int64
idle_us(void)
{
	instr_time	now;

	INSTR_TIME_SET_CURRENT(now);
	return (int64) (INSTR_TIME_GET_MICROSEC(now) - processor_us());
}

/* Tell whether other clients have written lately. */
static bool
has_neighbors(uint64 applied)
{
	static uint64 last_applied;
	static uint64 until_ms;

	if (last_applied != 0 && applied != last_applied)
		until_ms = monotonic_ms() + DELETION_NEIGHBOR_MS;
	last_applied = applied;
	return monotonic_ms() < until_ms;
}

/*
 * If this process had to wait for a CPU or the disk, then so did other clients' writes: rest.
 * That ends when the log nears the reserved index, where those writes would wait for us.  A lower
 * priority would not do, because Linux may schedule each server process as a group of its own.
 */
static void
give_way(void)
{
	static int64 idle_before;
	static int64 rest_us;		/* short delays add up */
	uint64		applied = pg_atomic_read_u64(&progress->applied_index);

	Assert(status_is_worker(WORKER_DELETION) && IsTransactionState());
	preallocate_wal();
	if (XactLastRecEnd > GetFlushRecPtr(NULL) + MAX_UNFLUSHED)
		XLogFlush(XactLastRecEnd);
	if (has_neighbors(applied) && idle_before != 0 && applied + MIN_DELETION_GAP / 2 < my_index)
		rest_us += (idle_us() - idle_before) * REST_FACTOR;
	if (rest_us >= 1000)
	{
		worker_sleep((long) Min(rest_us / 1000, MAX_REST_MS));
		rest_us %= 1000;
	}
	check_still_wanted();
	idle_before = idle_us();
}

static void
await_release(void)
{
	Assert(IsTransactionState() && large_deletion_index() == my_index);
	(void) deletion_status_move(my_index, DELETION_PREPARING, DELETION_PREPARED);
	status_wake(WORKER_RAFT);
	status_wake(WORKER_APPLY);
	while (deletion_status().phase != DELETION_RELEASED)
	{
		worker_sleep(LOOK_MS);
		check_still_wanted();
	}
}

void
store_deletion_main(Datum arg)
{
	LogEntry	entry;

	worker_start(WORKER_DELETION, "off");

	/* We evict the dirty pages of other writers.  Write them back in small steps, between rests. */
	SetConfigOption("backend_flush_after", "64kB", PGC_SUSET, PGC_S_OVERRIDE);
	my_index = deletion_status().index;
	if (!deletion_status_move(my_index, DELETION_WANTED, DELETION_PREPARING))
		proc_exit(0);
	before_shmem_exit(leave, (Datum) 0);

	worker_begin("deleting keys");

	/* A Raft snapshot deletes the same rows in another order, and would deadlock with us. */
	LockRelationOid(table_oid("resources"), RowExclusiveLock);
	worker_check();
	large_deletion_open();
	if (large_deletion_index() != my_index)
		proc_exit(0);
	key_quota_follow();
	history_open();
	large_deletion_prepare(give_way);
	await_release();

	if (state_machine_reopen().index != my_index - 1 ||
		log_store_read(log_store_reader_create(true), my_index, my_index, 1, 0,
					   &entry) != 1)
		elog(ERROR, "the entry of a prepared deletion is not the next one");
	conclude(&entry);
	worker_commit();
	table_writer_share_dead_bytes();
	(void) deletion_status_move(my_index, DELETION_RELEASED, DELETION_RETURNED);
	proc_exit(0);
}
