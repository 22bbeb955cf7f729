/*-------------------------------------------------------------------------
 *
 * garbage_collector.c
 *	  The leader deletes what depended on objects that are gone.
 *
 * What is to be done is a question to the tables, store_internal.find_garbage(): it compares
 * uids, so another object of the same name is another owner, and wants to see the deletion in
 * the history, so an owner that this store never had is no reason to delete anything.
 *
 * The leader asks about the objects that the last batches concern (suspects.h), and proposes
 * the answer.  Each proposal names the resourceVersion that it means, so a dependent that
 * was adopted in the meantime stays.  It asks again until there is nothing to do: what gets
 * lost is proposed anew.  A new leader knows of no suspects, and goes through the table once.
 *
 * The leader keeps the history that it may still need for this; see garbage_settled_upto().
 *
 * Only so much is looked at and proposed at once, so others' writes do not wait for long.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/worker.h"

#include "access/xact.h"
#include "catalog/pg_type.h"
#include "base/clock.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "storage/itemptr.h"
#include "state/resources/suspects.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "workers/garbage_collector.h"
#include "workers/housekeeping.h"

/* Proposed at once. */
#define BATCH_ROWS	200

/* Pages of the table that a new leader reads at once, and about how many bytes of references. */
#define BATCH_PAGES	64
#define BATCH_BYTES	"65536"

/*
 * Suspects that are looked at together, at most.  There are fewer if the last look took longer
 * than LOOK_MS, in which nothing is applied.
 */
#define MAX_TOGETHER	1024
#define LOOK_MS			10

/*
 * Between two looks; if there was something to propose, until it has happened.  And so many
 * times as long as the look took.
 */
#define PAUSE_MS	10
#define AGAIN_MS	50
#define PAUSES		4

/* A collector that gets nowhere for so long no longer holds the history back. */
#define MAX_HOLD_MS	600000

static Datum suspects = (Datum) 0;	/* text[]; 0: none */
static int	first_suspect = 1;	/* that has not been looked at */
static int	n_together = 64;	/* are looked at next */
static int64 next_page = 0;		/* all before it has been looked at; -1: all */
static int	next_row = 0;		/* in it */
static uint64 not_before_ms = 0;

static uint64 taken_index = 0;	/* was applied when suspects were last taken */
static uint64 settled_index = 0;	/* no deletion up to it is needed any more */
static uint64 behind_since_ms = 0;	/* when work on later ones began; 0: it has not */

/*
 * The applied index when this process first knew the protocol version; -1 until then.
 * Earlier imports may look like ordinary writes, so only dependents created after this index
 * are collected for a deletion that preceded them.
 */
static int64 imports_marked_since = -1;

static void
forget_suspects(void)
{
	if (suspects != (Datum) 0)
		pfree(DatumGetPointer(suspects));
	suspects = (Datum) 0;
}

static void
keep_suspects(Datum array)
{
	forget_suspects();
	first_suspect = 1;
	suspects = PointerGetDatum(MemoryContextAlloc(TopMemoryContext,
												  VARSIZE_ANY(DatumGetPointer(array))));
	memcpy(DatumGetPointer(suspects), DatumGetPointer(array),
		   VARSIZE_ANY(DatumGetPointer(array)));
}

static bool
is_idle(void)
{
	return suspects == (Datum) 0 && !suspects_any() && next_page < 0;
}

static void
settle(uint64 index)
{
	settled_index = index;
	behind_since_ms = 0;
}

/* Begin with the first page of the table. */
static void
read_all_pages(void)
{
	next_page = next_row = 0;
}

/* Suspect the owners, named in the next rows of the table, that are not simply there. */
static void
read_pages(void)
{
	int64		end = next_page + BATCH_PAGES;
	char	   *query = psprintf(
		"WITH dependents AS (SELECT ctid, owners,"
		" sum(pg_column_size(owners)) OVER (ORDER BY ctid) - pg_column_size(owners) AS size_before"
		" FROM store.resources WHERE owners IS NOT NULL"
		" AND ctid >= '(" INT64_FORMAT ",%d)'::tid AND ctid < '(" INT64_FORMAT ",0)'::tid)"
		" SELECT (SELECT array_agg(DISTINCT owner)"
		" FROM dependents, jsonb_array_elements_text(owners) AS owner"
		" WHERE size_before < " BATCH_BYTES
		" AND (SELECT o.owners ? owner IS NOT TRUE FROM store.resources AS o"
		" WHERE o.uid = owner::uuid) IS NOT TRUE),"
		" (SELECT ctid FROM dependents WHERE size_before >= " BATCH_BYTES
		" ORDER BY size_before LIMIT 1),"
		" " INT64_FORMAT " >= pg_relation_size('store.resources') / current_setting('block_size')::int",
		next_page, next_row, end, end);
	HeapTuple	row;
	TupleDesc	desc;
	bool		isnull;
	Datum		found;

	if (SPI_execute(query, true, 1) != SPI_OK_SELECT || SPI_processed != 1)
		elog(ERROR, "could not look for owners");
	row = SPI_tuptable->vals[0];
	desc = SPI_tuptable->tupdesc;
	found = SPI_getbinval(row, desc, 1, &isnull);
	if (!isnull)
		keep_suspects(PointerGetDatum(PG_DETOAST_DATUM(found)));
	found = SPI_getbinval(row, desc, 2, &isnull);
	if (!isnull)
	{
		next_page = ItemPointerGetBlockNumber((ItemPointer) DatumGetPointer(found));
		next_row = ItemPointerGetOffsetNumber((ItemPointer) DatumGetPointer(found));
		return;
	}
	next_page = DatumGetBool(SPI_getbinval(row, desc, 3, &isnull)) ? -1 : end;
	next_row = 0;
}

/* Propose what is to be done because of the next suspects; false if that is nothing. */
static bool
propose_garbage(void)
{
	static SPIPlanPtr plan = NULL;
	Oid			types[] = {TEXTARRAYOID, INT4OID, INT4OID, INT4OID, INT8OID};
	Datum		args[] = {
		suspects, Int32GetDatum(first_suspect), Int32GetDatum(first_suspect + n_together - 1),
		Int32GetDatum(BATCH_ROWS), Int64GetDatum(imports_marked_since)
	};

	Assert(IsTransactionState() && imports_marked_since >= 0);
	if (plan == NULL)
	{
		plan = SPI_prepare("SELECT * FROM store_internal.find_garbage($1[$2:$3], $4, $5)",
						   lengthof(types), types);
		if (plan == NULL || SPI_keepplan(plan) != 0)
			elog(ERROR, "could not prepare a query on the store");
	}
	if (SPI_execute_plan(plan, args, NULL, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not look for garbage");
	(void) housekeeping_propose_rows();
	return SPI_processed > 0;
}

static int
count_suspects(void)
{
	return ArrayGetNItems(1, ARR_DIMS(DatumGetArrayTypeP(suspects)));
}

/* Look at the next suspects, or at the same ones until there is nothing to do. */
static void
look_at_suspects(void)
{
	uint64		start_ms = monotonic_ms();

	if (!propose_garbage())
		first_suspect += n_together;
	n_together = monotonic_ms() - start_ms > LOOK_MS ? Max(n_together / 4, 1) :
		Min(n_together * 2, MAX_TOGETHER);
	if (first_suspect > count_suspects())
		forget_suspects();
}

/* Take new suspects, or go on through the table.  If both wait, they take turns. */
static void
find_suspects(void)
{
	static bool took_suspects = false;
	bool		complete;

	took_suspects = suspects_any() && !(took_suspects && next_page >= 0);
	if (took_suspects)
	{
		keep_suspects(PointerGetDatum(suspects_take(&complete)));
		taken_index = pg_atomic_read_u64(&progress->applied_index);
		if (!complete)
			read_all_pages();
	}
	else
		read_pages();
}

void
garbage_tend(void)
{
	uint64		now_ms = monotonic_ms();
	bool		knows_version = status_version() != 0;

	if (imports_marked_since < 0 && knows_version)
		imports_marked_since = (int64) pg_atomic_read_u64(&progress->applied_index);
	if (!status_is_leader() || !knows_version)
	{
		suspects_forget();
		forget_suspects();
		read_all_pages();
		settle(0);
		return;
	}
	if (is_idle())
		settle(pg_atomic_read_u64(&progress->applied_index));
	if (now_ms < not_before_ms || is_idle())
		return;
	if (behind_since_ms == 0)
		behind_since_ms = now_ms;

	worker_begin("looking for what depended on objects that are gone");
	SPI_connect();
	if (suspects == (Datum) 0)
		find_suspects();
	if (suspects != (Datum) 0)
		look_at_suspects();
	SPI_finish();
	worker_commit();
	if (suspects == (Datum) 0 && next_page < 0)
		settle(Max(settled_index, taken_index));

	not_before_ms = monotonic_ms() + Max(PAUSES * (monotonic_ms() - now_ms),
										 suspects != (Datum) 0 ? AGAIN_MS : PAUSE_MS);
}

long
garbage_sleep_ms(void)
{
	uint64		now_ms = monotonic_ms();

	if (!status_is_leader() || is_idle())
		return -1;
	return not_before_ms > now_ms ? (long) (not_before_ms - now_ms) : 1;
}

uint64
garbage_settled_upto(uint64 index)
{
	if (!status_is_leader() || is_idle() ||
		(behind_since_ms != 0 && monotonic_ms() - behind_since_ms > MAX_HOLD_MS))
		return index;
	return Min(index, settled_index);
}
