/*-------------------------------------------------------------------------
 *
 * salvage.c
 *	  Keeping the readable rows of a damaged table, when no other copy is left.
 *
 * VACUUM FULL with zero_damaged_pages does the same for the table's own pages, but fails on a
 * row whose TOAST value is incomplete.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/integrity/salvage.h"

#include "access/heaptoast.h"
#include "access/xact.h"
#include "base/subtransaction.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "state/resources/resource_row.h"
#include "state/table/table_writer.h"
#include "utils/guc.h"
#include "utils/rel.h"
#include "utils/tuplestore.h"

typedef struct Salvage
{
	TableReader reader;
	bool		are_resources;
	HeapTuple	row;			/* with its TOAST values; NULL if it is not to be kept */
} Salvage;

void
salvage_skip_invalid_pages(void)
{
	(void) set_config_option("zero_damaged_pages", "on", PGC_SUSET, PGC_S_SESSION,
							 GUC_ACTION_LOCAL, true, 0, false);
}

static void
read_whole_row(void *arg)
{
	Salvage    *salvage = arg;
	TupleTableSlot *slot = salvage->reader.slot;

	MemoryContextSwitchTo(salvage->reader.row_context);
	if (!salvage->are_resources || resource_row_fits_object(slot->tts_values, slot->tts_isnull))
		salvage->row = toast_build_flattened_tuple(slot->tts_tupleDescriptor, slot->tts_values,
												   slot->tts_isnull);
}

/* Return how many of the rows that were found could not be copied. */
static uint64
copy_readable_rows(Salvage *salvage, Tuplestorestate *rows)
{
	uint64		n_unreadable = 0;

	while (table_reader_next(&salvage->reader, ForwardScanDirection))
	{
		ErrorData  *error;

		CHECK_FOR_INTERRUPTS();
		salvage->row = NULL;
		error = subtransaction_inspect(read_whole_row, salvage);
		if (error != NULL && !error_may_be_damage(error->sqlerrcode))
			ReThrowError(error);
		if (salvage->row != NULL)
			tuplestore_puttuple(rows, salvage->row);
		else
			n_unreadable++;
	}
	return n_unreadable;
}

void
salvage_table(const char *name)
{
	Oid			table = table_oid(name);
	Salvage		salvage = {.are_resources = strcmp(name, "resources") == 0};
	Tuplestorestate *rows = tuplestore_begin_heap(false, false, maintenance_work_mem);
	TupleTableSlot *slot;
	TableWriter *writer;
	uint64		n_unreadable;

	LockRelationOid(table, AccessExclusiveLock);
	salvage_skip_invalid_pages();
	table_reader_open(&salvage.reader, table, NULL);
	slot = MakeSingleTupleTableSlot(CreateTupleDescCopy(RelationGetDescr(salvage.reader.table)),
									&TTSOpsMinimalTuple);
	n_unreadable = copy_readable_rows(&salvage, rows);
	table_reader_close(&salvage.reader);

	table_truncate(name);
	CommandCounterIncrement();
	writer = table_writer_open(table, RowExclusiveLock);
	while (tuplestore_gettupleslot(rows, true, false, slot))
	{
		CHECK_FOR_INTERRUPTS();
		slot_getallattrs(slot);
		table_writer_insert(writer, slot->tts_values, slot->tts_isnull);
	}
	table_writer_close(writer);
	ereport(LOG,
			(errmsg("rewrote table \"store.%s\" with its " INT64_FORMAT " readable rows", name,
					(int64) tuplestore_tuple_count(rows)),
			 errdetail("The rows of invalid pages were discarded, and " UINT64_FORMAT " with unreadable values.",
					   n_unreadable)));
	ExecDropSingleTupleTableSlot(slot);
	tuplestore_end(rows);
}
