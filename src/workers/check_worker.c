/*-------------------------------------------------------------------------
 *
 * check_worker.c
 *	  The check worker, which looks for damage in the background.
 *
 * It takes the steps of state/integrity/integrity.h, in a pass after each start of the server and
 * then every store.check_interval.  It rests between steps, not within them, so it holds no lock or
 * snapshot for long.  A suspicion (ipc/damage.h) starts an urgent pass, which does not rest.
 *
 * This worker runs no code of users, so what it finds is reported as damage.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/check_worker.h"

#include "access/xact.h"
#include "membership/standing.h"
#include "base/clock.h"
#include "base/compat.h"
#include "ipc/damage.h"
#include "state/integrity/integrity.h"
#include "storage/ipc.h"
#include "utils/guc.h"
#include "workers/worker_start.h"

/* Ordinary passes take one part in so many of the time, and urgent ones at most one in so many. */
#define TIME_SHARE			100
#define URGENT_TIME_SHARE	10

/* After a long rest it may work for so long at once, which is all that a small store needs. */
#define BURST_MS	3000

/* Starting the process has its own cost, so it waits until it may work for so long. */
#define MIN_BURST_MS	500

/* A step is charged its CPU time, or this part of its duration if that is more. */
#define WAIT_SHARE	3

/* Less than deadlock_timeout, so that no other process loses a deadlock with this one. */
#define LOCK_TIMEOUT	"100ms"

/* After a lock timeout, and after any other error. */
#define LOCKED_RETRY_MS 1000
#define FAILED_RETRY_MS 10000

#define NEVER	PG_UINT64_MAX

/* Its tables are empty, so only a suspicion is worth a pass.  Damage can keep it from joining. */
static bool
is_unjoined(void)
{
	return standing_published() == STANDING_UNJOINED;
}

/* A suspicion must not wait for the raft worker, which damage can make fail at each start. */
static bool
is_suspected_member(const CheckSchedule *schedule)
{
	Standing	standing = standing_published();

	return (check_status_is_requested() || (schedule->is_running && schedule->is_urgent)) &&
		(standing == STANDING_JOINED || standing == STANDING_CATCHING_UP) && !status_is_detached();
}

static bool
is_urgent_pass_due(const CheckSchedule *schedule, uint64 now_ms)
{
	return check_status_is_requested() && now_ms >= schedule->next_urgent_ms &&
		!(schedule->is_running && schedule->is_urgent);
}

/* Return when the next step is due, with so much work to spare. */
static uint64
due_ms(const CheckSchedule *schedule, uint64 now_ms, uint64 spare_ms)
{
	uint64		credit_ms = (BURST_MS - spare_ms) * TIME_SHARE;
	uint64		due = schedule->rested_ms - Min(schedule->rested_ms, credit_ms);

	if (damage_is_reported(DAMAGE_DATA) ||
		!(status_is_active() || is_unjoined() || is_suspected_member(schedule) ||
		  pg_atomic_read_u32(&progress->may_need_repair)))
		return NEVER;
	if (is_urgent_pass_due(schedule, now_ms) || (schedule->is_running && schedule->is_urgent))
		return schedule->retry_ms;
	if (store_check_interval == 0 || is_unjoined())
		return NEVER;
	if (!schedule->is_running && schedule->begun_ms != 0)
		due = Max(due, schedule->begun_ms + (uint64) store_check_interval * 1000);
	return Max(due, schedule->retry_ms);
}

bool
check_worker_is_due(uint64 now_ms)
{
	CheckSchedule schedule = check_status_schedule();

	return now_ms >= due_ms(&schedule, now_ms, MIN_BURST_MS);
}

static void
begin_pass(CheckSchedule *schedule, bool is_urgent)
{
	if (is_urgent)
		check_status_take_request();
	schedule->is_running = true;
	schedule->is_urgent = is_urgent;
	schedule->position = (CheckPosition) {0};
	schedule->begun_ms = monotonic_ms();
}

static void
end_pass(CheckSchedule *schedule)
{
	uint64		duration_ms = monotonic_ms() - schedule->begun_ms;

	schedule->is_running = false;
	if (damage_is_reported(DAMAGE_ANY) || is_unjoined())
		return;
	check_status_complete((int64) duration_ms);
}

static void
report(const Finding *finding)
{
	Assert(IsTransactionState());
	ereport(WARNING,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("the integrity check has found damage: %s", finding->message)));
	damage_report(finding->part == PART_LOG ? DAMAGE_LOG : DAMAGE_DATA, finding->message);
	pg_atomic_write_u64(&progress->repair_due_ms, 0);
}

/* Report within the transaction, so that the tables cannot have been replaced since. */
static void
take_step(CheckSchedule *schedule)
{
	IntegrityCheck check = {
		.parts = damage_is_reported(DAMAGE_LOG) ? PART_STATE | PART_HISTORY : ALL_PARTS,
		.position = schedule->position
	};
	Finding    *finding;
	bool		has_stepped;

	Assert(schedule->is_running);
	worker_begin("checking the integrity of the store");
	(void) set_config_option("lock_timeout", LOCK_TIMEOUT, PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_LOCAL, true, 0, false);
	has_stepped = integrity_step(&check, &finding);
	schedule->position = check.position;
	if (finding != NULL)
		report(finding);
	if (!has_stepped)
		end_pass(schedule);
	worker_commit();
}

/* Take a step.  False if a table was locked, which is no reason to fill the log. */
static bool
try_step(CheckSchedule *schedule)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool is_done = true;

	PG_TRY();
	{
		take_step(schedule);
	}
	PG_CATCH();
	{
		ErrorData  *error = take_error(context);

		if (error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE)
			ReThrowError(error);
		is_done = false;
	}
	PG_END_TRY();
	return is_done;
}

/* Take a step, and charge its time.  False if the worker must exit. */
static bool
advance(CheckSchedule *schedule)
{
	uint64		start_ms = monotonic_ms();
	uint64		start_cpu_us = processor_us();
	bool		is_done;
	uint64		work_ms;

	if (is_urgent_pass_due(schedule, start_ms) || !schedule->is_running)
		begin_pass(schedule, is_urgent_pass_due(schedule, start_ms));
	schedule->retry_ms = start_ms + FAILED_RETRY_MS;
	check_status_set_schedule(schedule);

	is_done = try_step(schedule);
	work_ms = Max((processor_us() - start_cpu_us + 500) / 1000,
				  (monotonic_ms() - start_ms) / WAIT_SHARE);
	if (schedule->is_urgent)
		schedule->next_urgent_ms = Max(schedule->next_urgent_ms, start_ms) +
			work_ms * URGENT_TIME_SHARE;
	else
		schedule->rested_ms = Max(schedule->rested_ms, start_ms) + work_ms * TIME_SHARE;
	schedule->retry_ms = is_done ? 0 : monotonic_ms() + LOCKED_RETRY_MS;
	check_status_set_schedule(schedule);
	return is_done;
}

/* A new epoch or a shutdown is no failure of the step. */
static void
forget_failure(int code, Datum arg)
{
	CheckSchedule schedule = check_status_schedule();

	if (code == 0 && schedule.retry_ms > monotonic_ms() + LOCKED_RETRY_MS)
	{
		schedule.retry_ms = 0;
		check_status_set_schedule(&schedule);
	}
}

void
store_check_main(Datum arg)
{
	CheckSchedule schedule;

	worker_start(WORKER_CHECK, "off");
	schedule = check_status_schedule();
	before_shmem_exit(forget_failure, (Datum) 0);

	/* These would hide a bad page, or replace it by an empty one. */
	SetConfigOption("ignore_checksum_failure", "off", PGC_SUSET, PGC_S_OVERRIDE);
	SetConfigOption("zero_damaged_pages", "off", PGC_SUSET, PGC_S_OVERRIDE);
	do
		worker_check();
	while (monotonic_ms() >= due_ms(&schedule, monotonic_ms(), 0) && advance(&schedule));
	proc_exit(0);
}
