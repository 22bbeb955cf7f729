/*-------------------------------------------------------------------------
 *
 * notify_queue.c
 *	  Room in the server's notification queue, and who takes it.
 *
 * Asking how full the queue is takes its locks and looks at every listener, so
 * it is not done for every batch, but once in so many bytes.  There is no word
 * of when a listener has caught up; while there is no space, it is asked for
 * anew after a while, and not when more events come.
 *
 * async.c does not tell which listener is the last.  One that reads is where
 * all others are, so it is one that cannot read: it is in a transaction, the
 * oldest of these, or its client does not take what is sent to it.  If such a
 * session listens to the store, it is ended, as one is that holds up the apply
 * worker by a lock.  Otherwise it belongs to another application, and is only named.
 *
 * Others may fill what the store leaves.  Then the notify worker's COMMIT fails
 * as theirs does, after part of what it had to say may have gone into the
 * queue; listeners pass over that, because its transaction did not commit.  The
 * worker is started again, has its position from before, and says all of it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/notify_queue.h"

#include "catalog/pg_type.h"
#include "base/clock.h"
#include "commands/async.h"
#include "ipc/end_session.h"
#include "executor/spi.h"
#include "ipc/listeners.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "ipc/worker.h"

/* Between two questions, while there is space. */
#define BYTES_PER_LOOK	(8 * BLCKSZ)

/* The same while there is none. */
#define LOOK_MS			200

static Size unseen_bytes = BYTES_PER_LOOK;
static uint64 next_look_ms;		/* 0: there was space */
static uint64 full_since_ms;	/* of no use if there was space */

static const char *const blame_query =
	"SELECT pg_catalog.format('process %s, which listens in database \"%s\", has been %s since %s',"
	" pid, datname, CASE state WHEN 'idle' THEN 'waiting for its client' ELSE state END, since),"
	" pid, pid = ANY ($3) AND clock_timestamp() > since + $2 * interval '1 ms' AS may_end"
	" FROM pg_catalog.pg_stat_activity, coalesce(xact_start, state_change) AS since"
	" WHERE pid = ANY ($1)"
	" AND (state <> 'idle' AND xact_start IS NOT NULL OR wait_event = 'ClientWrite')"
	" ORDER BY may_end DESC, state = 'idle', xact_start LIMIT 1";

static Datum
pid_array(bool of_store)
{
	int			n;
	int		   *pids = listeners_pids(of_store, &n);
	Datum	   *elements = palloc(sizeof(Datum) * Max(n, 1));

	for (int i = 0; i < n; i++)
		elements[i] = Int32GetDatum(pids[i]);
	return PointerGetDatum(construct_array(elements, n, INT4OID, sizeof(int32), true,
										   TYPALIGN_INT));
}

/*
 * Find the process that keeps the queue full, and end it after too long.
 * Returns what it does (palloc'd).
 */
static char *
blame(bool overdue)
{
	Oid			types[] = {INT4ARRAYOID, INT4OID, INT4ARRAYOID};
	Datum		arguments[] = {
		pid_array(false), Int32GetDatum(store_max_apply_delay), pid_array(true)
	};
	char	   *result = NULL;

	SPI_connect();
	if (SPI_execute_with_args(blame_query, 3, types, arguments, NULL, true, 1) != SPI_OK_SELECT)
		elog(ERROR, "could not look for the process that fills the notification queue");
	if (SPI_processed == 1)
	{
		HeapTuple	row = SPI_tuptable->vals[0];
		TupleDesc	desc = SPI_tuptable->tupdesc;
		bool		isnull;
		char	   *text = SPI_getvalue(row, desc, 1);

		result = SPI_palloc(strlen(text) + 1);
		memcpy(result, text, strlen(text) + 1);
		if (overdue && DatumGetBool(SPI_getbinval(row, desc, 3, &isnull)))
			end_session(DatumGetInt32(SPI_getbinval(row, desc, 2, &isnull)),
						END_FILLS_QUEUE);
	}
	SPI_finish();
	return result ? result : pstrdup("no blocking listener was found");
}

static void
report(double usage, bool overdue)
{
	char	   *problem;

	worker_begin("looking for the process that fills the notification queue");
	problem = psprintf("notifications wait: the server's queue is %.3g%% full; %s",
					   usage * 100, blame(overdue));
	status_set_problem(PROBLEM_QUEUE, HEALTH_NOTIFY_QUEUE_FULL, problem);
	worker_commit();
}

void
notify_queue_added(Size n_bytes)
{
	unseen_bytes += n_bytes;
}

long
notify_queue_delay(void)
{
	uint64		now_ms;
	double		usage;

	if (next_look_ms == 0 && unseen_bytes < BYTES_PER_LOOK)
		return 0;
	now_ms = monotonic_ms();
	if (now_ms < next_look_ms)
		return (long) (next_look_ms - now_ms);

	/* It has no argument to look at. */
	usage = DatumGetFloat8(DirectFunctionCall1(pg_notification_queue_usage, (Datum) 0));
	if (usage > store_notify_queue_limit)
	{
		if (next_look_ms == 0)
			full_since_ms = now_ms;
		report(usage, now_ms - full_since_ms >= (uint64) store_max_apply_delay);
		next_look_ms = now_ms + LOOK_MS;
		return LOOK_MS;
	}
	unseen_bytes = 0;
	next_look_ms = 0;
	status_clear_problem(PROBLEM_QUEUE);
	return 0;
}
