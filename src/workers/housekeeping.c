/*-------------------------------------------------------------------------
 *
 * housekeeping.c
 *	  What the apply worker does between its batches.
 *
 * Clocks differ, so no member decides by its own that a time is over.  The leader
 * proposes a command when its clock says so, and every member applies that at the
 * same index.  What gets lost is proposed again: the second time it does nothing.
 *
 * Resources: expires_at is part of the replicated state.  The deletion names the
 * resourceVersion that it means, so a resource that was renewed in the meantime stays.
 * The earliest expires_at is known from the rows that this worker writes, and at its
 * start from an index.
 *
 * What depended on objects that are gone: see garbage_collector.h.
 *
 * etcd leases: see lease_expiry.h.
 *
 * History: every member empties the segments below the floor that was applied.  See also
 * retention.h and purge.h.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/worker.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "membership/bloat.h"
#include "membership/lock_conflict.h"
#include "base/clock.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "ipc/raft_queue.h"
#include "pgstat.h"
#include "protocol/command.h"
#include "state/resources/resource_store.h"
#include "state/history/event_history.h"
#include "state/history/history_limit.h"
#include "state/history/retention.h"
#include "state/state_machine.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"
#include "workers/garbage_collector.h"
#include "workers/housekeeping.h"
#include "workers/lease_expiry.h"
#include "workers/purge.h"

/*
 * Bytes of stored objects that are changed or deleted at once, and one object more: others'
 * writes wait behind what is proposed.
 */
#define MAX_PROPOSED	(2 * 1024 * 1024)

bool
housekeeping_propose(Command *command, uint64 term)
{
	RequestId	fence = {.origin = term};
	StringInfoData encoded;
	bool		taken;

	Assert(status_is_worker(WORKER_APPLY));
	command->version = status_version();
	command->time = GetCurrentTimestamp();
	initStringInfo(&encoded);
	command_encode(&encoded, command);
	taken = raft_queue_put(QUEUED_WRITE, &fence, encoded.data, encoded.len);
	pfree(encoded.data);
	return taken;
}

/* Propose what a row says; false if there is no space. */
static bool
propose_row(HeapTuple row, TupleDesc desc)
{
	bool		isnull;
	Datum		patch = SPI_getbinval(row, desc, 7, &isnull);
	Command		command = {
		.op = isnull ? COMMAND_DELETE : COMMAND_PATCH,
		.patch_type = isnull ? PATCH_NONE : PATCH_MERGE,
		.body = isnull ? NULL : DatumGetJsonbP(patch),
		.reason = REASON_GARBAGE_COLLECTOR,
		.has_expected = true
	};

	command.key.api_group = SPI_getvalue(row, desc, 1);
	command.key.version = SPI_getvalue(row, desc, 2);
	command.key.kind = SPI_getvalue(row, desc, 3);
	command.key.namespace = SPI_getvalue(row, desc, 4);
	command.key.name = SPI_getvalue(row, desc, 5);
	command.expected = DatumGetInt64(SPI_getbinval(row, desc, 6, &isnull));
	if (command.op == COMMAND_DELETE && DatumGetBool(SPI_getbinval(row, desc, 8, &isnull)))
		command.propagation = PROPAGATION_FOREGROUND;
	return housekeeping_propose(&command, 0);
}

bool
housekeeping_propose_rows(void)
{
	TupleDesc	desc = SPI_tuptable->tupdesc;
	int64		size = 0;

	for (uint64 i = 0; i < SPI_processed; i++)
	{
		HeapTuple	row = SPI_tuptable->vals[i];
		bool		isnull;

		if (size > MAX_PROPOSED || !propose_row(row, desc))
			return false;
		size += DatumGetInt32(SPI_getbinval(row, desc, 9, &isnull));
	}
	return true;
}

/* ------------------------------------------------------------------------
 * Resources
 * ------------------------------------------------------------------------
 */

/* Deletions proposed at once. */
#define BATCH_ROWS	1000

/* When to look whether they have happened, if there may be more, and if not. */
#define MORE_MS		50
#define RETRY_MS	1000

/* Between two looks; and the longest nap, so that a clock that jumps is seen. */
#define PAUSE_MS	20
#define MAX_NAP_MS	60000

static TimestampTz retry_at = DT_NOEND; /* by when what was proposed is lost */
static TimestampTz not_before = DT_NOBEGIN; /* do not look again */

/* Find the earliest expires_at after a time. */
static TimestampTz
first_after(TimestampTz time)
{
	Oid			types[] = {TIMESTAMPTZOID};
	Datum		args[] = {TimestampTzGetDatum(time)};
	bool		isnull;
	Datum		first;

	if (SPI_execute_with_args("SELECT min(expires_at) FROM store.resources WHERE expires_at > $1",
							  1, types, args, NULL, true, 1) != SPI_OK_SELECT ||
		SPI_processed != 1)
		elog(ERROR, "could not look for what expires next");
	first = SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull);
	return isnull ? DT_NOEND : DatumGetTimestampTz(first);
}

void
housekeeping_open(void)
{
	SPI_connect();
	resource_store_set_first_expiry(first_after(DT_NOBEGIN));
	SPI_finish();
}

/* Propose to delete what is due; returns how much is, at most a batch, and if that was all. */
static uint64
propose_due(TimestampTz now, bool *all)
{
	Oid			types[] = {TIMESTAMPTZOID, INT4OID};
	Datum		args[] = {TimestampTzGetDatum(now), Int32GetDatum(BATCH_ROWS)};

	if (SPI_execute_with_args("SELECT api_group, version, kind, namespace, name, resource_version,"
							  " NULL::jsonb, false, pg_column_size(object)"
							  " FROM store.resources WHERE expires_at <= $1"
							  " ORDER BY expires_at LIMIT $2",
							  2, types, args, NULL, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not look for what has expired");
	*all = housekeeping_propose_rows() && SPI_processed < BATCH_ROWS;
	return SPI_processed;
}

static void
tend_resources(void)
{
	TimestampTz now;
	bool		all;
	uint64		n;

	if (TIMESTAMP_IS_NOEND(resource_store_first_expiry()) && TIMESTAMP_IS_NOEND(retry_at))
		return;
	now = GetCurrentTimestamp();
	if (now < Min(resource_store_first_expiry(), retry_at) || now < not_before ||
		status_version() == 0)
		return;
	if (!status_is_leader())
	{
		/* The leader does it, but this node may become the leader: see whether it is done. */
		worker_begin("looking for what expires next");
		housekeeping_open();
		worker_commit();
		retry_at = DT_NOEND;
		not_before = TimestampTzPlusMilliseconds(now, RETRY_MS);
		return;
	}

	worker_begin("looking for what has expired");
	SPI_connect();
	n = propose_due(now, &all);
	resource_store_set_first_expiry(first_after(now));
	SPI_finish();
	worker_commit();

	retry_at = n == 0 ? DT_NOEND :
		TimestampTzPlusMilliseconds(now, all ? RETRY_MS : MORE_MS);
	not_before = TimestampTzPlusMilliseconds(now, PAUSE_MS);
}

static long
resources_sleep_ms(void)
{
	TimestampTz due = Max(Min(resource_store_first_expiry(), retry_at), not_before);

	if (TIMESTAMP_IS_NOEND(due))
		return -1;
	return Min(TimestampDifferenceMilliseconds(GetCurrentTimestamp(), due) + 1, MAX_NAP_MS);
}

/* ------------------------------------------------------------------------
 * History
 * ------------------------------------------------------------------------
 */

/* While something is being applied or emptied, and between two proposals. */
#define BUSY_MS		1000

/*
 * While nothing happens, only time passes: a look this many times within
 * store.history_retention is enough.
 */
#define LOOKS		16
#define MAX_IDLE_MS	60000

static bool retains_kinds;
static uint64 unfinished_step;	/* a proposed floor that falls short; 0: none */
static uint64 history_tended_ms;
static uint64 history_tended_floor;
static bool history_changed = true; /* since then; or nothing is known yet */

static long
idle_ms(void)
{
	if (store_history_retention < 0)
		return MAX_IDLE_MS;
	return Min(Max((int64) store_history_retention * 1000 / LOOKS, BUSY_MS), MAX_IDLE_MS);
}

/* Tell whether there is anything that the passing of time makes too old. */
static bool
has_history(void)
{
	return retains_kinds || pg_atomic_read_u64(&progress->last_event) > state_machine_floor();
}

static bool
is_busy(void)
{
	return history_changed || history_is_waste(state_machine_floor());
}

static long
history_sleep_ms(void)
{
	if (is_busy())
		return BUSY_MS;
	return has_history() ? idle_ms() : -1;
}

static void
propose_floor(uint64 floor)
{
	Command		command = {
		.op = COMMAND_COMPACT,
		.reason = REASON_GARBAGE_COLLECTOR,
		.key = {.api_group = "", .version = "", .kind = "", .name = ""},
		.revision = (int64) floor
	};

	(void) housekeeping_propose(&command, 0);
	history_changed = true;		/* look again soon */
}

static void
look_at_history(uint64 floor)
{
	TimestampTz now = GetCurrentTimestamp();
	bool		leads = status_is_leader() && status_version() != 0;
	uint64		step;
	uint64		wanted = floor;
	List	   *rules;
	List	   *ledgers;
	bool		is_due;

	worker_begin("looking for history that is too old");
	purge_look();
	rules = retention_rules(SnapshotSelf);
	ledgers = ledgers_read(SnapshotSelf);
	retains_kinds = rules != NIL || ledgers != NIL;
	is_due = retention_is_due(rules, ledgers, now);
	if (leads && has_history())
		wanted = Max(floor, garbage_settled_upto(history_wanted_floor(floor, now)));
	step = retention_step(rules, floor, wanted);

	/* This may be the last transaction before a long sleep. */
	pgstat_force_next_flush();
	worker_commit();
	unfinished_step = step < wanted ? step : 0;
	if (leads && (step > floor || is_due))
		propose_floor(step);
}

static void
tend_history(bool active)
{
	uint64		now_ms = monotonic_ms();
	uint64		floor = state_machine_floor();

	history_changed = history_changed || active;
	if (unfinished_step != 0 && floor >= unfinished_step)
		look_at_history(floor);
	if (now_ms - history_tended_ms < (uint64) (is_busy() ? BUSY_MS : idle_ms()))
		return;
	history_tended_ms = now_ms;
	history_changed = false;

	/* Rows outlast the floor by one round, in which running watches read them. */
	if (history_is_waste(history_tended_floor))
	{
		Oid			held;

		worker_begin("emptying segments of the history");
		history_sweep(history_tended_floor);
		held = history_held_segment(history_tended_floor);
		if (OidIsValid(held))
			lock_conflict_stop_users(held);
		worker_commit();
	}
	history_tended_floor = garbage_settled_upto(floor);
	look_at_history(floor);
}

/* ------------------------------------------------------------------------
 * All of it
 * ------------------------------------------------------------------------
 */

void
housekeeping_tend(bool active)
{
	Assert(status_is_worker(WORKER_APPLY) && !IsTransactionState());
	garbage_tend();
	tend_history(active);
	purge_tend(garbage_settled_upto(PG_UINT64_MAX));
	tend_resources();
	lease_expiry_tend();
	bloat_tend();
}

long
housekeeping_sleep_ms(void)
{
	long		times[] = {history_sleep_ms(), resources_sleep_ms(), lease_expiry_sleep_ms(),
	purge_sleep_ms(), garbage_sleep_ms(), bloat_sleep_ms()};
	long		shortest = -1;

	for (int i = 0; i < lengthof(times); i++)
	{
		if (times[i] >= 0 && (shortest < 0 || times[i] < shortest))
			shortest = times[i];
	}
	return shortest;
}
