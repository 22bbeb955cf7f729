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
#include "miscadmin.h"
#include "resource/hash.h"
#include "storage/bufmgr.h"
#include "storage/history_jump.h"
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
	const char *previous;		/* the revision of the state that an event replaced */
	const char *current;		/* the table of current states */
	const char *modified;		/* their revision */
	int			ordinal_column;
} Names;

static const Names histories[N_HISTORIES] = {
	[HISTORY_OF_RESOURCES] = {
		"events", "previous_version", "resources", "resource_version", EVENTS_ORDINAL
	},
	[HISTORY_OF_KEYS] = {
		"key_events", "previous_mod_revision", "keys", "mod_revision", KEY_EVENTS_ORDINAL
	}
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

/*
 * Each event but a deletion writes one state, which is either current or replaced by one later
 * event.  So the hashed revisions of the events and of the states above a floor have equal sums.
 */
typedef struct Balance
{
	Snapshot	snapshot;
	uint64		floor;
	RowCallback on_row;
	void	   *arg;
	uint64		events[N_HISTORIES];
	uint64		states[N_HISTORIES];

	/* The last event of each history, and whether any did not follow its predecessor. */
	uint64		revision[N_HISTORIES];
	int32		ordinal[N_HISTORIES];
	bool		is_out_of_sequence[N_HISTORIES];
} Balance;

static int
column_of(const char *table, const char *name)
{
	AttrNumber	number = get_attnum(table_oid(table), name);

	if (number == InvalidAttrNumber)
		elog(ERROR, "table \"%s\" has no column \"%s\"", table, name);
	return number - 1;
}

static uint64
hash_revision(const Balance *balance, const TupleTableSlot *row, int column)
{
	uint64		revision = row->tts_isnull[column] ? 0 : DatumGetInt64(row->tts_values[column]);

	return revision > balance->floor ? digest_bytes(0, &revision, sizeof(revision)) : 0;
}

static bool
is_deletion(HistoryKind history, const TupleTableSlot *event)
{
	if (history == HISTORY_OF_KEYS)
		return DatumGetBool(event->tts_values[KEY_EVENTS_DELETED]);
	return bytes_compare(bytes_from_datum(event->tts_values[EVENTS_TYPE]),
						 bytes_from_string(event_type_name(EVENT_DELETED))) == 0;
}

/*
 * The sums miss the deletion of a state from before the floor.  But the index entry of a lost row
 * leads to whichever row has taken its place, and the events of keys are numbered without gaps.
 * Those of resources have the number of their operation, and some operations change nothing.
 */
static void
check_sequence(Balance *balance, HistoryKind history, const TupleTableSlot *row)
{
	bool		of_keys = history == HISTORY_OF_KEYS;
	uint64		revision = DatumGetInt64(row->tts_values[0]);
	int32		ordinal = DatumGetInt32(row->tts_values[histories[history].ordinal_column]);
	int32		next = revision == balance->revision[history] ? balance->ordinal[history] + 1 : 0;

	if (revision < balance->revision[history] || ordinal < next || (of_keys && ordinal > next))
		balance->is_out_of_sequence[history] = true;
	balance->revision[history] = revision;
	balance->ordinal[history] = ordinal;
}

/* This reads by the primary keys, as a backup does, so it notices what they lack. */
static void
add_events(Balance *balance)
{
	int			previous[N_HISTORIES];
	EventCursor event;

	for (int i = 0; i < N_HISTORIES; i++)
		previous[i] = column_of(histories[i].events, histories[i].previous);
	event_cursor_open_recent(&event, balance->snapshot, balance->floor + 1);
	while (event_cursor_next(&event))
	{
		HistoryKind history = event.source->history;
		const TupleTableSlot *row = event.source->reader.slot;

		check_sequence(balance, history, row);
		if (!is_deletion(history, row))
			balance->events[history] += hash_revision(balance, row, 0);
		balance->states[history] += hash_revision(balance, row, previous[history]);
		balance->on_row(balance->arg);
	}
	event_cursor_close(&event);
}

static void
add_current_states(Balance *balance, HistoryKind history)
{
	int			modified = column_of(histories[history].current, histories[history].modified);
	TableReader reader;

	table_reader_open(&reader, table_oid(histories[history].current), balance->snapshot);
	while (table_reader_next(&reader, ForwardScanDirection))
	{
		CHECK_FOR_INTERRUPTS();
		balance->states[history] += hash_revision(balance, reader.slot, modified);
		balance->on_row(balance->arg);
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
	Balance		balance = {snapshot, floor, on_row ? on_row : ignore_row, arg};
	uint64		lossy_base = history_jump_lossy_base(snapshot);

	/* States from before a lossy jump may be gone, while their events are kept. */
	balance.floor = Max(floor, lossy_base);
	add_events(&balance);
	for (int i = 0; i < N_HISTORIES; i++)
	{
		add_current_states(&balance, (HistoryKind) i);
		if (balance.events[i] != balance.states[i] || balance.is_out_of_sequence[i])
			return psprintf("table \"store.%s\" has lost rows", histories[i].events);
	}
	if (!retention_is_complete(snapshot, balance.on_row, arg))
		return "the history that is retained by kind has lost rows";
	return NULL;
}

static void
note_progress(void *request)
{
	request_note_progress(request);
}

void
history_check_rows(uint64 floor, uint64 index, const RequestId *request)
{
	List	   *tables = history_tables();
	ListCell   *cell;
	const char *gap;

	foreach(cell, tables)
		read_values(lfirst_oid(cell), index, request);
	gap = history_find_gap(GetActiveSnapshot(), floor, note_progress,
						   unconstify(RequestId *, request));
	if (gap != NULL)
		ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg_internal("%s", gap)));
}
