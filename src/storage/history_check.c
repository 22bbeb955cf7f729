/*-------------------------------------------------------------------------
 *
 * history_check.c
 *	  Whether a member's history is fit to be saved, or inherited by a new cluster.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "storage/history_check.h"

#include "access/table.h"
#include "common/compat.h"
#include "lib/integerset.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/retention.h"
#include "storage/segment_ring.h"
#include "storage/table_writer.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

/* The tables and columns of a history. */
typedef struct Names
{
	const char *events;
	const char *previous;		/* the revision of the state that an event replaced */
	const char *current;		/* the table of current states */
	const char *modified;		/* their revision */
} Names;

static const Names histories[N_HISTORIES] = {
	[HISTORY_OF_RESOURCES] = {"events", "previous_version", "resources", "resource_version"},
	[HISTORY_OF_KEYS] = {"key_events", "previous_mod_revision", "keys", "mod_revision"}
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

	foreach(cell, tables)
	{
		table_reindex(lfirst_oid(cell));
		request_note_progress(request);
	}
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

/* The search for states that were written above the floor, and have no event. */
typedef struct GapSearch
{
	uint64		floor;
	IntegerSet *revisions[N_HISTORIES]; /* of the events so far */
	uint64		missing;		/* 0: none */
	HistoryKind missing_in;
} GapSearch;

static int
column_of(const char *table, const char *name)
{
	AttrNumber	number = get_attnum(table_oid(table), name);

	if (number == InvalidAttrNumber)
		elog(ERROR, "table \"%s\" has no column \"%s\"", table, name);
	return number - 1;
}

static void
expect_event(GapSearch *search, HistoryKind history, const TupleTableSlot *row, int column)
{
	uint64		written = row->tts_isnull[column] ? 0 : DatumGetInt64(row->tts_values[column]);

	if (written > search->floor && !intset_is_member(search->revisions[history], written))
	{
		search->missing = written;
		search->missing_in = history;
	}
}

/* The events come in order, so the one that wrote a replaced state has been seen. */
static void
search_replaced(GapSearch *search, Snapshot snapshot, RowCallback on_row, void *arg)
{
	uint64		last[N_HISTORIES] = {0};
	int			previous[N_HISTORIES];
	EventCursor event;

	for (int i = 0; i < N_HISTORIES; i++)
		previous[i] = column_of(histories[i].events, histories[i].previous);
	event_cursor_open_recent(&event, snapshot, search->floor + 1);
	while (search->missing == 0 && event_cursor_next(&event))
	{
		HistoryKind history = event.source->history;

		if (event.revision > last[history])
		{
			intset_add_member(search->revisions[history], event.revision);
			last[history] = event.revision;
		}
		expect_event(search, history, event.source->reader.slot, previous[history]);
		on_row(arg);
	}
	event_cursor_close(&event);
}

static void
search_current(GapSearch *search, HistoryKind history, Snapshot snapshot, RowCallback on_row,
			   void *arg)
{
	int			modified = column_of(histories[history].current, histories[history].modified);
	TableReader reader;

	table_reader_open(&reader, table_oid(histories[history].current), snapshot);
	while (search->missing == 0 && table_reader_next(&reader, ForwardScanDirection))
	{
		CHECK_FOR_INTERRUPTS();
		expect_event(search, history, reader.slot, modified);
		on_row(arg);
	}
	table_reader_close(&reader);
}

static void
ignore_row(void *arg)
{
}

const char *
history_find_gap(Snapshot snapshot, uint64 floor, RowCallback on_row, void *arg)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "store history check",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(context);
	GapSearch	search = {.floor = floor};

	if (on_row == NULL)
		on_row = ignore_row;
	for (int i = 0; i < N_HISTORIES; i++)
		search.revisions[i] = intset_create();
	search_replaced(&search, snapshot, on_row, arg);
	for (int i = 0; i < N_HISTORIES; i++)
		search_current(&search, (HistoryKind) i, snapshot, on_row, arg);
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(context);

	if (search.missing != 0)
		return psprintf("table \"store.%s\" lacks revision " UINT64_FORMAT,
						histories[search.missing_in].events, search.missing);
	if (!retention_is_complete(snapshot, on_row, arg))
		return "the history that is retained by kind has lost rows";
	return NULL;
}

static void
note_progress(void *request)
{
	request_note_progress(request);
}

void
history_check_rows(const AppliedPosition *position, const RequestId *request)
{
	List	   *tables = history_tables();
	ListCell   *cell;
	const char *gap;

	foreach(cell, tables)
		read_values(lfirst_oid(cell), position->index, request);
	gap = history_find_gap(GetActiveSnapshot(), position->floor, note_progress,
						   unconstify(RequestId *, request));
	if (gap != NULL)
		ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg_internal("%s", gap)));
}
