/*-------------------------------------------------------------------------
 *
 * event_cursor.c
 *	  The events of resources and keys together, in the order of their revisions.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/history/event_cursor.h"

#include "access/detoast.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "base/bytes.h"
#include "base/compat.h"
#include "miscadmin.h"
#include "kube/scope.h"
#include "state/table/checked_scan.h"
#include "state/keys/key_columns.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

static const struct
{
	const char *segments;
	const char *table;
	int			kind_column;
	int			at_column;
	int			ordinal_column;
}			histories[N_HISTORIES] = {
	[HISTORY_OF_RESOURCES] = {
		"events", "retained_events_all", EVENTS_KEY + 2, EVENTS_AT, EVENTS_ORDINAL
	},
	[HISTORY_OF_KEYS] = {
		"key_events", "retained_key_events", KEY_EVENTS_OBJECT + KEYS_KIND - KEYS_ORIGIN,
		KEY_EVENTS_AT, KEY_EVENTS_ORDINAL
	}
};

const char *
retention_table(HistoryKind history)
{
	return histories[history].table;
}

void
table_reader_open_by(TableReader *reader, const char *table, const char *suffix,
					 Snapshot snapshot, int n_conditions)
{
	Relation	rel = table_open_existing(table_oid(table), AccessShareLock);
	Oid			index = get_relname_relid(psprintf("%s_%s", table, suffix),
										  RelationGetNamespace(rel));

	*reader = (TableReader) {.table = rel, .slot = table_slot_create(rel, NULL)};
	reader->snapshot = IsMVCCSnapshot(snapshot) ? RegisterSnapshot(snapshot) : snapshot;
	reader->primary_key = index_open(index, AccessShareLock);
	reader->ordered = checked_scan_begin(rel, reader->primary_key, reader->snapshot, n_conditions);
}

static uint64
revision_of(const TableReader *reader)
{
	return DatumGetInt64(reader->slot->tts_values[0]);
}

static TimestampTz
time_of(const TableReader *reader, int history)
{
	return DatumGetTimestampTz(reader->slot->tts_values[histories[history].at_column]);
}

/* ------------------------------------------------------------------------
 * Opening
 * ------------------------------------------------------------------------
 */

static void
begin(EventCursor *cursor)
{
	memset(cursor, 0, sizeof(*cursor));
	initStringInfo(&cursor->kind_buffer);
	initStringInfo(&cursor->origin_buffer);
}

static EventSource *
add_source(EventCursor *cursor, int history)
{
	EventSource *source = &cursor->sources[cursor->n_sources++];

	Assert(cursor->n_sources <= lengthof(cursor->sources));
	source->history = (HistoryKind) history;
	return source;
}

static void
advance(EventSource *source)
{
	source->has_row = table_reader_next(&source->reader, ForwardScanDirection);
}

void
event_cursor_open_recent(EventCursor *cursor, Snapshot snapshot, uint64 from)
{
	begin(cursor);
	for (int i = 0; i < N_HISTORIES * HISTORY_SEGMENTS; i++)
	{
		int			history = i / HISTORY_SEGMENTS;
		EventSource *source = add_source(cursor, history);

		table_reader_open_at(&source->reader,
							 segment_oid(histories[history].segments, i % HISTORY_SEGMENTS),
							 snapshot, from);
		advance(source);
	}
}

/* Each combination of conditions has an index that continues with the revision. */
static void
open_retained(EventSource *source, Snapshot snapshot, uint64 from, const char *kind,
			  const char *origin)
{
	const char *table = histories[source->history].table;
	const char *texts[] = {kind, origin};
	ScanKeyData conditions[lengthof(texts) + 1];
	int			n = 0;

	for (int i = 0; i < lengthof(texts); i++)
	{
		if (texts[i] == NULL)
			continue;
		ScanKeyInit(&conditions[n], n + 1, BTEqualStrategyNumber, F_TEXTEQ,
					CStringGetTextDatum(texts[i]));
		n++;
	}
	ScanKeyInit(&conditions[n], n + 1, BTGreaterEqualStrategyNumber, F_INT8GE,
				Int64GetDatum((int64) from));
	if (n == 0)
		table_reader_open_at(&source->reader, table_oid(table), snapshot, from);
	else
	{
		table_reader_open_by(&source->reader, table,
							 origin == NULL ? "expiry" : kind == NULL ? "origin" : "kind_origin",
							 snapshot, n + 1);
		index_rescan(source->reader.ordered, conditions, n + 1, NULL, 0);
	}
	advance(source);
}

void
event_cursor_open_retained(EventCursor *cursor, Snapshot snapshot, uint64 from,
						   const char *kind, const char *origin)
{
	bool		is_sql = origin != NULL && strcmp(origin, SQL_ORIGIN) == 0;

	begin(cursor);
	if (origin == NULL || is_sql)
		open_retained(add_source(cursor, HISTORY_OF_RESOURCES), snapshot, from, kind, NULL);
	if (!is_sql)
		open_retained(add_source(cursor, HISTORY_OF_KEYS), snapshot, from, kind, origin);
}

void
event_cursor_close(EventCursor *cursor)
{
	for (int i = 0; i < cursor->n_sources; i++)
		table_reader_close(&cursor->sources[i].reader);
	pfree(cursor->kind_buffer.data);
	pfree(cursor->origin_buffer.data);
}

/* ------------------------------------------------------------------------
 * Events
 * ------------------------------------------------------------------------
 */

static bool
precedes(const EventSource *a, const EventSource *b)
{
	int			column = histories[a->history].ordinal_column;

	if (revision_of(&a->reader) != revision_of(&b->reader))
		return revision_of(&a->reader) < revision_of(&b->reader);
	if (a->history != b->history)
		return a->history < b->history;
	return DatumGetInt32(a->reader.slot->tts_values[column]) <
		DatumGetInt32(b->reader.slot->tts_values[column]);
}

static const char *
read_text(const TupleTableSlot *row, int column, StringInfo buffer)
{
	Bytes		value;

	if (row->tts_isnull[column])
		return NULL;
	value = bytes_from_datum(row->tts_values[column]);
	resetStringInfo(buffer);
	appendBinaryStringInfo(buffer, value.data, (int) value.length);
	return buffer->data;
}

bool
event_cursor_next(EventCursor *cursor)
{
	EventSource *first = NULL;

	CHECK_FOR_INTERRUPTS();
	if (cursor->source != NULL)
		advance(cursor->source);
	for (int i = 0; i < cursor->n_sources; i++)
	{
		if (cursor->sources[i].has_row && (first == NULL || precedes(&cursor->sources[i], first)))
			first = &cursor->sources[i];
	}
	cursor->source = first;
	if (first == NULL)
		return false;
	cursor->revision = revision_of(&first->reader);
	cursor->at = time_of(&first->reader, first->history);
	cursor->kind = read_text(first->reader.slot, histories[first->history].kind_column,
							 &cursor->kind_buffer);
	cursor->origin = first->history == HISTORY_OF_RESOURCES ? SQL_ORIGIN :
		read_text(first->reader.slot, KEY_EVENTS_OBJECT, &cursor->origin_buffer);
	return true;
}

int64
event_cursor_size(const EventCursor *cursor)
{
	const TupleTableSlot *row = cursor->source->reader.slot;
	int64		n_bytes = EVENT_ROW_BYTES;

	for (int i = 0; i < row->tts_tupleDescriptor->natts; i++)
	{
		if (!row->tts_isnull[i] && TupleDescAttr(row->tts_tupleDescriptor, i)->attlen == -1)
			n_bytes += (int64) toast_raw_datum_size(row->tts_values[i]);
	}
	return n_bytes;
}

void
event_cursor_retain(const EventCursor *cursor, TableWriter *writers[N_HISTORIES])
{
	HistoryKind history = cursor->source->history;
	TupleTableSlot *row = cursor->source->reader.slot;

	if (writers[history] == NULL)
		writers[history] = table_writer_open(table_oid(histories[history].table),
											 RowExclusiveLock);
	table_writer_insert(writers[history], row->tts_values, row->tts_isnull);
}

void
event_cursor_end_retaining(TableWriter *writers[N_HISTORIES])
{
	for (int i = 0; i < N_HISTORIES; i++)
	{
		if (writers[i] != NULL)
			table_writer_close(writers[i]);
	}
	CommandCounterIncrement();
}

void
event_cursor_delete(const EventCursor *cursor)
{
	const TableReader *reader = &cursor->source->reader;

	LockRelationOid(RelationGetRelid(reader->table), RowExclusiveLock);
	simple_table_tuple_delete(reader->table, &reader->slot->tts_tid, GetActiveSnapshot());
}

/* ------------------------------------------------------------------------
 * Times
 * ------------------------------------------------------------------------
 */

TimestampTz
retention_event_time(Snapshot snapshot, uint64 from, uint64 floor)
{
	uint64		first = PG_UINT64_MAX;
	TimestampTz at = DT_NOEND;

	for (int history = 0; history < N_HISTORIES; history++)
	{
		for (int i = 0; i <= HISTORY_SEGMENTS && first > from; i++)
		{
			TableReader reader;

			if (i == HISTORY_SEGMENTS)
				table_reader_open_at(&reader, table_oid(histories[history].table), snapshot, from);
			else
				table_reader_open_at(&reader, segment_oid(histories[history].segments, i),
									 snapshot, Max(from, floor + 1));
			if (table_reader_next(&reader, ForwardScanDirection) && revision_of(&reader) < first)
			{
				first = revision_of(&reader);
				at = time_of(&reader, history);
			}
			table_reader_close(&reader);
		}
	}
	return at;
}

TimestampTz
retention_time_before(Snapshot snapshot, uint64 limit, uint64 floor)
{
	uint64		last = floor;
	TimestampTz at = DT_NOBEGIN;

	for (int i = 0; i < N_HISTORIES * (HISTORY_SEGMENTS + 1) && last + 1 < limit; i++)
	{
		int			history = i % N_HISTORIES;
		int			segment = i / N_HISTORIES;
		TableReader reader;

		table_reader_open_below(&reader, segment == HISTORY_SEGMENTS ?
								table_oid(histories[history].table) :
								segment_oid(histories[history].segments, segment), snapshot, limit);
		if (table_reader_next(&reader, BackwardScanDirection) && revision_of(&reader) > last)
		{
			last = revision_of(&reader);
			at = time_of(&reader, history);
		}
		table_reader_close(&reader);
	}
	return at;
}

TimestampTz
retention_revision_time(Snapshot snapshot, uint64 revision, uint64 floor)
{
	TimestampTz written = retention_event_time(snapshot, revision, floor);
	TimestampTz replaced = retention_event_time(snapshot, revision + 1, floor);

	return Min(written, replaced - 1);
}
