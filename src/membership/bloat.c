/*-------------------------------------------------------------------------
 *
 * bloat.c
 *	  Report and bound the dead rows that long transactions retain.
 *
 * A holder is anything that keeps PostgreSQL from removing dead rows: a snapshot in
 * this database, a transaction ID in any database, a replication slot, or a standby's
 * feedback.  It is charged with the rows that the workers have replaced or deleted
 * since it first saw that holder.  The age of an xmin would blame the wrong sessions,
 * because one old transaction ID is the xmin of every new snapshot.  Table growth
 * would count inserts.
 *
 * A transaction ID in another database retains rows only while snapshots in this one reflect
 * it.  So no holder is charged with more than the dead rows that the statistics still count.
 *
 * Only sessions are stopped.  Rolling back a prepared transaction or dropping a slot
 * loses data, so that is left to the operator.
 *
 * Only the apply worker uses the charges.  They are in shared memory because an election can
 * restart it, and a holder must not get a new allowance each time.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/bloat.h"

#include "membership/lock_conflict.h"
#include "base/clock.h"
#include "executor/spi.h"
#include "ipc/worker.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"

#define CHECK_MS	1000

/* A holder is reported at half the limit, or once it has reached both of these. */
#define REPORT_BYTES	(UINT64CONST(16) * 1024 * 1024)
#define REPORT_MS		60000

/*
 * Each holder's identity, which changes when it releases rows; its description; and its PID if
 * it is a session.  Transaction IDs come first, because the others may only reflect them.
 */
#define HOLDERS_QUERY \
	"SELECT concat_ws(' ', pid, extract(epoch FROM xact_start), coalesce(backend_xid, backend_xmin))," \
	"  CASE backend_type WHEN 'walsender'" \
	"   THEN format('standby \"%s\" (process %s)', application_name, pid)" \
	"   ELSE format('the transaction of process %s (role \"%s\", application \"%s\")'," \
	"    pid, usename, application_name) END," \
	"  CASE backend_type WHEN 'walsender' THEN 0 ELSE pid END, backend_xid IS NULL" \
	" FROM pg_stat_activity" \
	" WHERE (backend_xid IS NOT NULL OR" \
	"   backend_xmin IS NOT NULL AND (datname IS NULL OR datname = current_database()))" \
	"  AND backend_type <> 'parallel worker' AND pid <> pg_backend_pid()" \
	"  AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum)" \
	" UNION ALL SELECT transaction::text, format('prepared transaction %L', gid), 0, false" \
	" FROM pg_prepared_xacts" \
	" UNION ALL SELECT concat(slot_name, ':', xmin), format('replication slot \"%s\"', slot_name)," \
	"  0, true" \
	" FROM pg_replication_slots WHERE xmin IS NOT NULL" \
	" ORDER BY 4"

/* VACUUM sets n_dead_tup to the rows that it could not remove. */
#define DEAD_BYTES_QUERY \
	"SELECT coalesce(sum(pg_relation_size(relid)::numeric * dead / (dead + live)), 0)::bigint" \
	" FROM pg_class, unnest(ARRAY[oid, reltoastrelid]) AS relid," \
	"  pg_stat_get_dead_tuples(relid) AS dead, pg_stat_get_live_tuples(relid) AS live" \
	" WHERE relnamespace = 'store'::regnamespace AND relkind = 'r' AND dead > 0"

typedef struct Holder
{
	char		identity[2 * NAMEDATALEN];
	uint64		first_bytes;	/* table_writer_dead_bytes() when it was first seen */
	uint64		first_ms;
	uint64		exceeded_ms;	/* since when it is over the limit, or 0 */
} Holder;

typedef struct Holders
{
	uint64		count;
	Holder		all[FLEXIBLE_ARRAY_MEMBER];	/* room for MaxBackends */
} Holders;

/* As of the last check. */
static Holders *holders;
static uint64 checked_bytes;
static uint64 checked_ms;

/* Whether to check even without writes.  An earlier worker may have left a report. */
static bool is_watching = true;

const SharedMemory bloat_memory = {
	.name = "store bloat",
	.address = (void **) &holders,
	.size = sizeof(Holders),
	.per_backend = sizeof(Holder)
};

static Holder
find_holder(const char *identity)
{
	Holder		holder = {.first_bytes = checked_bytes, .first_ms = checked_ms};

	for (uint64 i = 0; i < holders->count; i++)
	{
		if (strcmp(holders->all[i].identity, identity) == 0)
			return holders->all[i];
	}
	strlcpy(holder.identity, identity, sizeof(holder.identity));
	return holder;
}

static int
compare_ages(const void *a, const void *b)
{
	uint64		first = ((const Holder *) a)->first_ms;
	uint64		second = ((const Holder *) b)->first_ms;

	return (first > second) - (first < second);
}

/* Prepared transactions and slots can exceed the room.  The oldest holders retain the most. */
static void
remember_holders(Holder *found, uint64 count)
{
	qsort(found, count, sizeof(Holder), compare_ages);
	holders->count = Min(count, (uint64) MaxBackends);
	memcpy(holders->all, found, holders->count * sizeof(Holder));
}

static void
query_holders(void)
{
	static SPIPlanPtr plan = NULL;

	if (plan == NULL)
	{
		plan = SPI_prepare(HOLDERS_QUERY, 0, NULL);
		(void) SPI_keepplan(plan);
	}
	if (SPI_execute_plan(plan, NULL, NULL, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not look for long transactions");
}

/* Estimate the dead rows that exist, unless no holder can have a charge that matters. */
static uint64
measure_dead_bytes(uint64 limit)
{
	bool		matters = false;
	bool		isnull;

	for (uint64 i = 0; i < holders->count; i++)
		matters |= checked_bytes - holders->all[i].first_bytes > Min(limit / 2, REPORT_BYTES);
	if (!matters || !pgstat_track_counts)
		return PG_UINT64_MAX;
	if (SPI_execute(DEAD_BYTES_QUERY, true, 1) != SPI_OK_SELECT)
		elog(ERROR, "could not count the dead rows");
	return DatumGetInt64(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull));
}

static char *
column(uint64 row, int number)
{
	return SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, number);
}

static char *
describe(uint64 row, uint64 bytes, uint64 age_ms)
{
	Datum		size = DirectFunctionCall1(pg_size_pretty, Int64GetDatum((int64) bytes));

	return psprintf("%s has held back cleanup for " UINT64_FORMAT " s and retains %s of dead rows",
					column(row, 2), age_ms / 1000, TextDatumGetCString(size));
}

static void
charge_holders(uint64 limit, uint64 existing)
{
	Holder	   *found = palloc(SPI_processed * sizeof(Holder));
	Problem    *problem = NULL;
	uint64		worst = 0;

	is_watching = false;
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		Holder		holder = find_holder(column(i, 1));
		uint64		bytes = Min(checked_bytes - holder.first_bytes, existing);
		uint64		age_ms = checked_ms - holder.first_ms;

		/* The delay spares sessions that have only waited for one huge deletion. */
		if (bytes <= limit)
			holder.exceeded_ms = 0;
		else if (holder.exceeded_ms == 0)
			holder.exceeded_ms = checked_ms;
		else if (checked_ms - holder.exceeded_ms >= (uint64) store_max_apply_delay)
			lock_conflict_stop(pg_strtoint32(column(i, 3)), END_RETAINS_DEAD_ROWS);

		if (bytes > worst && (bytes > limit / 2 || (bytes > REPORT_BYTES && age_ms > REPORT_MS)))
		{
			worst = bytes;
			problem = problem_make(HEALTH_VACUUM_BLOCKED, describe(i, bytes, age_ms));
		}
		is_watching = is_watching || checked_bytes > holder.first_bytes;
		found[i] = holder;
	}
	status_publish_problem(PROBLEM_BLOAT, problem);
	remember_holders(found, SPI_processed);
}

long
bloat_sleep_ms(void)
{
	uint64		elapsed_ms = monotonic_ms() - checked_ms;

	if (!is_watching && table_writer_dead_bytes() == checked_bytes)
		return -1;
	return elapsed_ms < CHECK_MS ? (long) (CHECK_MS - elapsed_ms) : 0;
}

void
bloat_tend(void)
{
	uint64		limit = store_max_bloat < 0 ? PG_UINT64_MAX : (uint64) store_max_bloat * 1024;
	uint64		existing;

	if (bloat_sleep_ms() != 0)
		return;
	checked_ms = monotonic_ms();
	table_writer_share_dead_bytes();
	checked_bytes = table_writer_dead_bytes();
	worker_begin("looking for long transactions");
	SPI_connect();
	existing = measure_dead_bytes(limit);
	query_holders();
	charge_holders(limit, existing);
	SPI_finish();
	worker_commit();
}
