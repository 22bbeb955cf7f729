/*-------------------------------------------------------------------------
 *
 * retention.c
 *	  History that is retained by kind beyond the compaction revision.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "storage/retention.h"

#include "access/detoast.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "common/compat.h"
#include "common/release.h"
#include "miscadmin.h"
#include "resource/jsonb_object.h"
#include "resource/schema.h"
#include "storage/cluster_data.h"
#include "storage/key_store.h"
#include "storage/lmgr.h"
#include "storage/segment_ring.h"
#include "storage/table_writer.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#define RANGE_SECTION	"history.retained"
#define PURGE_SECTION	"history.purged"

/* These constants are part of the rules of command version 2. */
#define ROW_BYTES		256		/* charged for a row's header and index entries */
#define TRIM_BYTES		(INT64CONST(8) << 20)	/* deleted by a command, beyond what it adds */
#define DEFAULT_BYTES	(INT64CONST(1) << 30)
#define MAX_BYTES		(INT64CONST(1) << 50)
#define MAX_SECONDS		(INT64CONST(36500) * SECS_PER_DAY)

/* What a compaction should copy from one segment; a revision is never split. */
#define STEP_BYTES		(INT64CONST(4) << 20)

static const struct
{
	const char *segments;
	const char *table;
	int			kind_column;
	int			at_column;
}			histories[] = {
	[HISTORY_OF_RESOURCES] = {"events", "retained_events_all", EVENTS_KEY + 2, EVENTS_AT},
	[HISTORY_OF_KEYS] = {
		"key_events", "retained_key_events", KEY_EVENTS_OBJECT + KEYS_KIND - KEYS_ORIGIN,
		KEY_EVENTS_AT
	}
};

#define N_HISTORIES		((int) lengthof(histories))

const char *
retention_table(HistoryKind history)
{
	return histories[history].table;
}

List *
retention_tables(void)
{
	List	   *tables = NIL;

	for (int i = 0; i < N_HISTORIES && release_installed() >= RELEASE_0_2; i++)
		tables = lappend_oid(tables, table_oid(histories[i].table));
	return tables;
}

void
retention_truncate(void)
{
	for (int i = 0; i < N_HISTORIES && release_installed() >= RELEASE_0_2; i++)
		table_truncate(histories[i].table);
}

/* Open a reader on the secondary index TABLE_SUFFIX.  The caller supplies the scan keys. */
static void
open_by_index(TableReader *reader, const char *table, const char *suffix, Snapshot snapshot,
			  int n_keys)
{
	Relation	rel = table_open_existing(table_oid(table), AccessShareLock);
	Oid			index = get_relname_relid(psprintf("%s_%s", table, suffix),
										  RelationGetNamespace(rel));

	*reader = (TableReader) {.table = rel, .slot = table_slot_create(rel, NULL)};
	reader->snapshot = IsMVCCSnapshot(snapshot) ? RegisterSnapshot(snapshot) : snapshot;
	reader->primary_key = index_open(index, AccessShareLock);
	reader->ordered = index_beginscan(rel, reader->primary_key, reader->snapshot, NULL, n_keys, 0);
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

/* Return the size of a row, which must not depend on this member's compression. */
static int64
size_of(const TableReader *reader)
{
	const TupleTableSlot *row = reader->slot;
	int64		n_bytes = ROW_BYTES;

	for (int i = 0; i < row->tts_tupleDescriptor->natts; i++)
	{
		if (!row->tts_isnull[i] && TupleDescAttr(row->tts_tupleDescriptor, i)->attlen == -1)
			n_bytes += (int64) toast_raw_datum_size(row->tts_values[i]);
	}
	return n_bytes;
}

/* ------------------------------------------------------------------------
 * Rules and records
 * ------------------------------------------------------------------------
 */

static void
decode_record(Bytes value, void *record, Size size)
{
	if (value.length != size)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("invalid history record in table \"store.cluster_data\"")));
	memcpy(record, value.data, size);
}

static RetainedKind *
find_kind(List *kinds, Bytes name)
{
	ListCell   *cell;

	foreach(cell, kinds)
	{
		RetainedKind *kind = lfirst(cell);

		if (bytes_compare(kind->name, name) == 0)
			return kind;
	}
	return NULL;
}

static RetainedKind *
enter_kind(List **kinds, Bytes name)
{
	RetainedKind *kind = find_kind(*kinds, name);

	if (kind == NULL)
	{
		kind = palloc0(sizeof(RetainedKind));
		kind->name = bytes_copy(name, CurrentMemoryContext);
		*kinds = lappend(*kinds, kind);
	}
	return kind;
}

static bool
enter_range(void *kinds, Bytes name, Bytes value)
{
	RetainedKind *kind = enter_kind(kinds, name);

	decode_record(value, &kind->stored, sizeof(RetainedRange));
	kind->range = kind->stored;
	kind->has_range = true;
	return true;
}

/* A rule can be written without store.retain(), so any JSON must have a meaning. */
static int64
read_limit(Jsonb *rule, const char *name, int64 fallback, int64 most)
{
	JsonbValue	value;
	double		limit;

	if (!member_value(member_object(&rule->root, "spec"), name, &value) || value.type != jbvNumeric)
		return fallback;
	limit = DatumGetFloat8(DirectFunctionCall1(numeric_float8_no_overflow,
											   NumericGetDatum(value.val.numeric)));
	return limit < 1 ? fallback : (int64) Min(limit, (double) most);
}

List *
retention_kinds(Snapshot snapshot)
{
	/* The leading columns of store.resources; the name and the object follow. */
	Datum		key[] = {
		CStringGetTextDatum(SCHEMA_API_GROUP), CStringGetTextDatum(SCHEMA_VERSION),
		CStringGetTextDatum(RETENTION_KIND), (Datum) 0
	};
	bool		isnull[] = {false, false, false, true};
	ScanKeyData conditions[lengthof(key)];
	TableReader reader;
	List	   *kinds = NIL;

	open_by_index(&reader, "resources", "key", snapshot, lengthof(key));
	table_equal_keys(reader.primary_key, lengthof(key), key, isnull, conditions);
	index_rescan(reader.ordered, conditions, lengthof(key), NULL, 0);
	while (table_reader_next(&reader, ForwardScanDirection))
	{
		const Datum *rest = &reader.slot->tts_values[lengthof(key)];
		RetainedKind *kind = enter_kind(&kinds, bytes_from_datum(rest[0]));
		Jsonb	   *rule = DatumGetJsonbP(rest[1]);

		kind->has_rule = true;
		kind->seconds = read_limit(rule, "seconds", MAX_SECONDS, MAX_SECONDS);
		kind->max_bytes = read_limit(rule, "maxBytes", DEFAULT_BYTES, MAX_BYTES);
	}
	table_reader_close(&reader);
	cluster_data_scan(snapshot, RANGE_SECTION, enter_range, &kinds);
	return kinds;
}

bool
retention_start(Snapshot snapshot, Bytes kind, HistoryStart *start)
{
	RetainedRange range;
	Bytes		value;

	if (!cluster_data_get(snapshot, RANGE_SECTION, kind, &value))
		return false;
	decode_record(value, &range, sizeof(range));
	*start = range.start;
	return true;
}

HistoryStart
retention_purged(Snapshot snapshot)
{
	HistoryStart purged = {0, DT_NOEND};
	Bytes		value;

	if (cluster_data_get(snapshot, PURGE_SECTION, bytes_from_string(""), &value))
		decode_record(value, &purged, sizeof(purged));
	return purged;
}

bool
retention_is_complete(Snapshot snapshot)
{
	List	   *tables = retention_tables();
	List	   *kinds = NIL;
	int64		n_bytes = 0;
	ListCell   *cell;

	cluster_data_scan(snapshot, RANGE_SECTION, enter_range, &kinds);
	foreach(cell, kinds)
		n_bytes += ((RetainedKind *) lfirst(cell))->range.n_bytes;
	foreach(cell, tables)
	{
		TableReader reader;

		table_reader_open(&reader, lfirst_oid(cell), snapshot);
		while (table_reader_next(&reader, ForwardScanDirection))
			n_bytes -= size_of(&reader);
		table_reader_close(&reader);
	}
	return n_bytes == 0;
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
retention_revision_time(Snapshot snapshot, uint64 revision, uint64 floor)
{
	TimestampTz written = retention_event_time(snapshot, revision, floor);
	TimestampTz replaced = retention_event_time(snapshot, revision + 1, floor);

	return Min(written, replaced - 1);
}

static HistoryStart
start_at(uint64 revision, uint64 floor, TimestampTz now)
{
	TimestampTz at = retention_revision_time(SnapshotSelf, revision, floor);

	return (HistoryStart) {revision, Min(at, now)};
}

/* ------------------------------------------------------------------------
 * Compaction
 * ------------------------------------------------------------------------
 */

static RetainedKind *
kind_of(const TableReader *reader, int history, List *kinds)
{
	int			column = histories[history].kind_column;

	return reader->slot->tts_isnull[column] ? NULL :
		find_kind(kinds, bytes_from_datum(reader->slot->tts_values[column]));
}

uint64
retention_step(List *kinds, uint64 floor, uint64 wanted)
{
	for (int i = 0; i < N_HISTORIES * HISTORY_SEGMENTS && kinds != NIL; i++)
	{
		int			history = i / HISTORY_SEGMENTS;
		Oid			segment = segment_oid(histories[history].segments, i % HISTORY_SEGMENTS);
		int64		n_bytes = 0;
		TableReader reader;

		table_reader_open_at(&reader, segment, SnapshotSelf, floor + 1);
		while (table_reader_next(&reader, ForwardScanDirection) && revision_of(&reader) < wanted)
		{
			n_bytes += kind_of(&reader, history, kinds) ? size_of(&reader) : ROW_BYTES;
			if (n_bytes >= STEP_BYTES)
				wanted = revision_of(&reader);
		}
		table_reader_close(&reader);
	}
	return wanted;
}

/* Copy the events in (after, upto] that are above their kind's floor.  Returns their size. */
static int64
copy_events(List *kinds, int history, uint64 after, uint64 upto)
{
	TableWriter *writer = table_writer_open(table_oid(histories[history].table), RowExclusiveLock);
	int64		total = 0;

	for (int i = 0; i < HISTORY_SEGMENTS; i++)
	{
		TableReader reader;

		table_reader_open_at(&reader, segment_oid(histories[history].segments, i), SnapshotSelf,
							 after + 1);
		while (table_reader_next(&reader, ForwardScanDirection) && revision_of(&reader) <= upto)
		{
			TupleTableSlot *row = reader.slot;
			RetainedKind *kind = kind_of(&reader, history, kinds);
			int64		n_bytes;

			CHECK_FOR_INTERRUPTS();
			if (kind == NULL || revision_of(&reader) <= kind->range.start.floor)
				continue;
			if (kind->range.n_bytes == 0 || revision_of(&reader) < kind->range.oldest)
			{
				kind->range.oldest = revision_of(&reader);
				kind->range.oldest_at = time_of(&reader, history);
			}
			n_bytes = size_of(&reader);
			kind->range.n_bytes += n_bytes;
			total += n_bytes;
			table_writer_insert(writer, row->tts_values, row->tts_isnull);
		}
		table_reader_close(&reader);
	}
	table_writer_close(writer);
	CommandCounterIncrement();
	return total;
}

/* Tell whether the oldest row of a kind has to go. */
static bool
exceeds_rule(const RetainedKind *kind, TimestampTz now)
{
	const RetainedRange *range = &kind->range;

	return range->n_bytes > 0 &&
		(range->oldest <= range->start.floor || range->n_bytes > kind->max_bytes ||
		 range->oldest_at < now - kind->seconds * USECS_PER_SEC);
}

bool
retention_is_due(List *kinds, TimestampTz now)
{
	ListCell   *cell;

	foreach(cell, kinds)
	{
		const RetainedKind *kind = lfirst(cell);

		if (!kind->has_rule || exceeds_rule(kind, now))
			return true;
	}
	return false;
}

/* Delete a kind's oldest rows from both tables, until its rule holds or the budget is spent. */
static void
trim(RetainedKind *kind, TimestampTz now, int64 *budget)
{
	RetainedRange *range = &kind->range;
	TableReader readers[N_HISTORIES];
	bool		has_row[N_HISTORIES];
	ScanKeyData conditions[2];

	ScanKeyInit(&conditions[0], 1, BTEqualStrategyNumber, F_TEXTEQ, bytes_to_datum(kind->name));
	ScanKeyInit(&conditions[1], 2, BTGreaterEqualStrategyNumber, F_INT8GE,
				Int64GetDatum((int64) range->oldest));
	for (int i = 0; i < N_HISTORIES; i++)
	{
		LockRelationOid(table_oid(histories[i].table), RowExclusiveLock);
		open_by_index(&readers[i], histories[i].table, "expiry", SnapshotSelf, 2);
		index_rescan(readers[i].ordered, conditions, 2, NULL, 0);
		has_row[i] = table_reader_next(&readers[i], ForwardScanDirection);
	}
	while (has_row[0] || has_row[1])
	{
		int			i = !has_row[0] ||
			(has_row[1] && revision_of(&readers[1]) < revision_of(&readers[0]));
		TableReader *reader = &readers[i];
		int64		n_bytes = size_of(reader);

		CHECK_FOR_INTERRUPTS();
		range->oldest = revision_of(reader);
		range->oldest_at = time_of(reader, i);
		if (*budget <= 0 || !exceeds_rule(kind, now))
			break;
		if (range->oldest > range->start.floor)
			range->start = (HistoryStart) {range->oldest, range->oldest_at};
		range->n_bytes -= n_bytes;
		*budget -= n_bytes;
		simple_table_tuple_delete(reader->table, &reader->slot->tts_tid, GetActiveSnapshot());
		has_row[i] = table_reader_next(reader, ForwardScanDirection);
	}
	for (int i = 0; i < N_HISTORIES; i++)
		table_reader_close(&readers[i]);
}

void
retention_compact(const Command *command, uint64 floor)
{
	uint64		revision = (uint64) command->revision;
	bool		purges = command->version >= 2 && command->reason != REASON_GARBAGE_COLLECTOR;
	List	   *kinds = retention_kinds(SnapshotSelf);
	int64		budget = TRIM_BYTES;
	ListCell   *cell;

	history_flush(HISTORY_OF_RESOURCES);
	history_flush(HISTORY_OF_KEYS);
	if (purges && revision > retention_purged(SnapshotSelf).floor)
	{
		HistoryStart purged = start_at(revision, floor, command->time);

		cluster_data_put(PURGE_SECTION, bytes_from_string(""),
						 (Bytes) {(char *) &purged, sizeof(purged)});
	}
	foreach(cell, kinds)
	{
		RetainedKind *kind = lfirst(cell);
		uint64		lowest = kind->has_range && kind->has_rule ? kind->range.start.floor : floor;

		if (purges || !kind->has_rule)
			lowest = Max(lowest, revision);

		/* Version 1 starts no range.  A delayed command of that version must not leave a gap. */
		if (!kind->has_range && command->version < 2)
			kinds = foreach_delete_current(kinds, cell);
		else if (!kind->has_range || lowest > kind->range.start.floor)
			kind->range.start = start_at(lowest, floor, command->time);
	}
	for (int i = 0; i < N_HISTORIES && kinds != NIL && !purges; i++)
		budget += copy_events(kinds, i, floor, revision);
	foreach(cell, kinds)
	{
		RetainedKind *kind = lfirst(cell);

		if (exceeds_rule(kind, command->time))
			trim(kind, command->time, &budget);
		if (!kind->has_rule && kind->range.n_bytes == 0)
			(void) cluster_data_delete(RANGE_SECTION, kind->name);
		else if (memcmp(&kind->range, &kind->stored, sizeof(RetainedRange)) != 0)
			cluster_data_put(RANGE_SECTION, kind->name,
							 (Bytes) {(char *) &kind->range, sizeof(RetainedRange)});
	}
}
