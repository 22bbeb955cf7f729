/*-------------------------------------------------------------------------
 *
 * history_check.c
 *	  Whether a member's history is fit to be inherited by a new cluster.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "storage/history_check.h"

#include "access/table.h"
#include "common/compat.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/retention.h"
#include "storage/segment_ring.h"
#include "storage/table_writer.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

/* The tables and columns of a history. */
typedef struct Names
{
	const char *events;
	const char *revision;
	const char *previous;		/* the revision of the state that an event replaced */
	const char *current;		/* the table of current states */
	const char *modified;		/* their revision */
} Names;

static const Names histories[] = {
	{"events", "resource_version", "previous_version", "resources", "resource_version"},
	{"key_events", "revision", "previous_mod_revision", "keys", "mod_revision"}
};

static List *
history_tables(void)
{
	List	   *tables = retention_tables();

	for (int i = 0; i < lengthof(histories) * HISTORY_SEGMENTS; i++)
		tables = lappend_oid(tables, segment_oid(histories[i / HISTORY_SEGMENTS].events,
												 i % HISTORY_SEGMENTS));
	return tables;
}

/* ------------------------------------------------------------------------
 * Indexes
 * ------------------------------------------------------------------------
 */

/* Reading a page verifies its header and checksum. */
static void
read_index(Oid oid, const RequestId *request)
{
	Relation	index = index_open(oid, AccessShareLock);
	BlockNumber n_pages = RelationGetNumberOfBlocks(index);

	if (n_pages == 0)
		ereport(ERROR,
				(errcode(ERRCODE_INDEX_CORRUPTED),
				 errmsg("index \"%s\" has no pages", RelationGetRelationName(index))));
	for (BlockNumber page = 0; page < n_pages; page++)
	{
		CHECK_FOR_INTERRUPTS();
		ReleaseBuffer(ReadBuffer(index, page));
		request_note_progress(request);
	}
	index_close(index, AccessShareLock);
}

static int64
count_rows(TableReader *reader, const RequestId *request)
{
	int64		n_rows = 0;

	for (; table_reader_next(reader, ForwardScanDirection); n_rows++)
	{
		CHECK_FOR_INTERRUPTS();
		request_note_progress(request);
	}
	table_reader_close(reader);
	return n_rows;
}

void
history_check_indexes(const RequestId *request)
{
	List	   *tables = history_tables();
	ListCell   *cell;

	foreach(cell, tables)
	{
		Relation	table = table_open_existing(lfirst_oid(cell), AccessShareLock);
		List	   *indexes = RelationGetIndexList(table);
		TableReader by_key;
		TableReader by_page;

		for (int i = 0; i < list_length(indexes); i++)
			read_index(list_nth_oid(indexes, i), request);
		table_reader_open_at(&by_key, lfirst_oid(cell), GetActiveSnapshot(), 0);
		table_reader_open(&by_page, lfirst_oid(cell), GetActiveSnapshot());
		if (count_rows(&by_key, request) != count_rows(&by_page, request))
			ereport(ERROR,
					(errcode(ERRCODE_INDEX_CORRUPTED),
					 errmsg("table \"store.%s\" does not match its primary key",
							RelationGetRelationName(table))));
		table_close(table, AccessShareLock);
	}
}

void
history_rebuild_indexes(const RequestId *request)
{
	List	   *tables = history_tables();
	ListCell   *cell;

	SPI_connect();
	foreach(cell, tables)
	{
		const char *name = get_rel_name(lfirst_oid(cell));

		/* Users' indexes that cannot be built go out of service first. */
		table_inspect(lfirst_oid(cell));
		if (SPI_execute(psprintf("REINDEX TABLE " STORE_SCHEMA ".%s", name), false, 0) < 0)
			elog(ERROR, "could not reindex table \"%s\"", name);
		request_note_progress(request);
	}
	SPI_finish();
}

/* ------------------------------------------------------------------------
 * Rows
 * ------------------------------------------------------------------------
 */

/* Fetch and decompress every value of a table, none of whose events may be after the index. */
static void
read_values(Oid table, uint64 index, const RequestId *request)
{
	TableReader reader;

	table_reader_open(&reader, table, GetActiveSnapshot());
	while (table_reader_next(&reader, ForwardScanDirection))
	{
		const TupleTableSlot *row = reader.slot;
		MemoryContext caller = MemoryContextSwitchTo(reader.row_context);

		CHECK_FOR_INTERRUPTS();
		if ((uint64) DatumGetInt64(row->tts_values[0]) > index)
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg("the history goes beyond the applied index")));
		for (int i = 0; i < row->tts_tupleDescriptor->natts; i++)
		{
			if (!row->tts_isnull[i] && TupleDescAttr(row->tts_tupleDescriptor, i)->attlen == -1)
				(void) PG_DETOAST_DATUM_PACKED(row->tts_values[i]);
		}
		MemoryContextSwitchTo(caller);
		request_note_progress(request);
	}
	table_reader_close(&reader);
}

/* Each state that was written above the floor, be it current or replaced, must have an event. */
static void
check_states(const Names *names, int64 floor)
{
	char	   *query = psprintf("SELECT written FROM (SELECT %s FROM store.%s"
								 " UNION ALL SELECT %s FROM store.%s) AS states (written)"
								 " WHERE written > " INT64_FORMAT
								 " EXCEPT SELECT %s FROM store.%s",
								 names->modified, names->current, names->previous, names->events,
								 floor, names->revision, names->events);
	int64		missing = table_query_number(query);

	if (missing != 0)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("table \"store.%s\" lacks revision " INT64_FORMAT,
						names->events, missing)));
}

void
history_check_rows(const AppliedPosition *position, const RequestId *request)
{
	List	   *tables = history_tables();
	ListCell   *cell;

	foreach(cell, tables)
		read_values(lfirst_oid(cell), position->index, request);
	for (int i = 0; i < lengthof(histories); i++)
	{
		check_states(&histories[i], (int64) position->floor);
		request_note_progress(request);
	}
	if (!retention_is_complete(GetActiveSnapshot()))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the history that is retained by kind has lost rows")));
}
