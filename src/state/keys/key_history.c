/*-------------------------------------------------------------------------
 *
 * key_history.c
 *	  The changes to a range of keys after a revision, in key order.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/keys/key_history.h"

#include "access/table.h"
#include "access/tableam.h"
#include "base/compat.h"
#include "ipc/node_status.h"
#include "lib/qunique.h"
#include "miscadmin.h"
#include "state/applied_position.h"
#include "state/table/checked_scan.h"
#include "state/history/event_history.h"
#include "state/keys/key_columns.h"
#include "state/table/segment_ring.h"
#include "state/table/table_writer.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#define PREVIOUS_MOD_REVISION	(KEY_EVENTS_PREVIOUS + KEYS_MOD_REVISION - KEYS_VALUE)

/* With fewer events after a revision, reading all of them is cheap. */
#define FEW_EVENTS		1000

/* With more of them in a range, reading all soon finds enough. */
#define MANY_EVENTS		20000

typedef struct SegmentCursor
{
	TableReader reader;			/* for its open table and its slot */
	Relation	index;			/* on (key, revision) */
	IndexScanDesc scan;
	bool		is_consumed;	/* the slot's row was returned, or none was read yet */
	bool		at_end;
	Bytes		key;			/* of the slot's row */
} SegmentCursor;

struct KeyHistory
{
	int64		revision;
	int			n_cursors;
	SegmentCursor cursors[HISTORY_SEGMENTS];
};

int
key_range_conditions(const KeyRange *range, ScanKeyData *conditions)
{
	Datum		key = bytes_to_datum(range->key);

	if (range->end.length == 0)
	{
		ScanKeyInit(&conditions[0], 1, BTEqualStrategyNumber, F_BYTEAEQ, key);
		return 1;
	}
	ScanKeyInit(&conditions[0], 1, BTGreaterEqualStrategyNumber, F_BYTEAGE, key);
	if (key_range_is_open(range))
		return 1;
	ScanKeyInit(&conditions[1], 1, BTLessStrategyNumber, F_BYTEALT, bytes_to_datum(range->end));
	return 2;
}

static KeyHistory *
open_cursors(Snapshot snapshot, const KeyRange *range, int64 revision, int64 upto)
{
	KeyHistory *history = palloc0(sizeof(KeyHistory));
	ScanKeyData conditions[4];
	int			n = key_range_conditions(range, conditions);

	ScanKeyInit(&conditions[n++], 2, BTGreaterStrategyNumber, F_INT8GT, Int64GetDatum(revision));
	ScanKeyInit(&conditions[n++], 2, BTLessEqualStrategyNumber, F_INT8LE, Int64GetDatum(upto));
	history->revision = revision;
	for (int i = 0; i < HISTORY_SEGMENTS; i++)
	{
		SegmentCursor *cursor = &history->cursors[history->n_cursors];
		Relation	table;

		/* Most segments end before the revision. */
		table_reader_open_between(&cursor->reader, segment_oid("key_events", i), snapshot,
								  revision, upto);
		if (!table_reader_next(&cursor->reader, ForwardScanDirection))
		{
			table_reader_close(&cursor->reader);
			continue;
		}
		table = cursor->reader.table;
		cursor->index = index_open(get_relname_relid(psprintf("key_events_%d_key", i),
													 RelationGetNamespace(table)),
								   AccessShareLock);
		cursor->scan = checked_scan_begin(table, cursor->index, snapshot, n);
		index_rescan(cursor->scan, conditions, n, NULL, 0);
		cursor->is_consumed = true;
		history->n_cursors++;
	}
	return history;
}

KeyHistory *
key_history_open(Snapshot snapshot, const KeyRange *range, int64 revision, int64 current)
{
	KeyHistory *history = open_cursors(snapshot, range, revision, current);
	uint64		gone = pg_atomic_read_u64(&progress->history_gone);

	/* TRUNCATE ignores snapshots; see event_history.c. */
	if (IsMVCCSnapshot(snapshot) && gone > (uint64) revision &&
		gone > state_machine_position(snapshot).floor)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_UNAVAILABLE),
				 errmsg("history was compacted while it was being read"),
				 errhint("Retry the request.")));
	return history;
}

void
key_history_close(KeyHistory *history)
{
	for (int i = 0; i < history->n_cursors; i++)
	{
		index_endscan(history->cursors[i].scan);
		index_close(history->cursors[i].index, AccessShareLock);
		table_reader_close(&history->cursors[i].reader);
	}
	pfree(history);
}

static TupleTableSlot *
next_change(SegmentCursor *cursor)
{
	CHECK_FOR_INTERRUPTS();
	if (!checked_scan_next(cursor->scan, ForwardScanDirection, cursor->reader.slot))
		return NULL;
	slot_getsomeattrs(cursor->reader.slot, KEY_EVENTS_OBJECT);
	return cursor->reader.slot;
}

/* Advance to the next change that replaced a state of the revision. */
static void
advance(SegmentCursor *cursor, int64 revision)
{
	TupleTableSlot *slot;

	cursor->is_consumed = false;
	while ((slot = next_change(cursor)) != NULL)
	{
		if (!slot->tts_isnull[PREVIOUS_MOD_REVISION] &&
			DatumGetInt64(slot->tts_values[PREVIOUS_MOD_REVISION]) <= revision)
		{
			cursor->key = bytes_from_datum(slot->tts_values[KEY_EVENTS_KEY]);
			return;
		}
	}
	cursor->at_end = true;
}

bool
key_history_next(KeyHistory *history, Datum *values)
{
	SegmentCursor *first = NULL;

	for (int i = 0; i < history->n_cursors; i++)
	{
		SegmentCursor *cursor = &history->cursors[i];

		if (cursor->is_consumed)
			advance(cursor, history->revision);
		if (!cursor->at_end && (first == NULL || bytes_compare(cursor->key, first->key) < 0))
			first = cursor;
	}
	if (first == NULL)
		return false;
	first->is_consumed = true;
	values[KEYS_KEY] = first->reader.slot->tts_values[KEY_EVENTS_KEY];
	memcpy(&values[KEYS_VALUE], &first->reader.slot->tts_values[KEY_EVENTS_PREVIOUS],
		   (KEYS_STORED - KEYS_VALUE) * sizeof(Datum));
	return true;
}

int64
key_history_growth(KeyHistory *history)
{
	int64		growth = 0;

	for (int i = 0; i < history->n_cursors; i++)
	{
		TupleTableSlot *slot;

		while ((slot = next_change(&history->cursors[i])) != NULL)
			growth += slot->tts_isnull[PREVIOUS_MOD_REVISION] -
				DatumGetBool(slot->tts_values[KEY_EVENTS_DELETED]);
	}
	return growth;
}

/* Tell whether few events follow the revision, in any range. */
static bool
has_few_events(KeyHistory *history)
{
	int			n = 0;

	for (int i = 0; i < history->n_cursors; i++)
	{
		while (n < FEW_EVENTS &&
			   index_getnext_tid(history->cursors[i].reader.ordered, ForwardScanDirection) != NULL)
			n++;
	}
	return n < FEW_EVENTS;
}

/* Collect the revisions of the range's index entries, and return how many; -1: too many. */
static int
collect_revisions(KeyHistory *history, int64 *revisions)
{
	int			n = 0;

	for (int i = 0; i < history->n_cursors; i++)
	{
		IndexScanDesc scan = history->cursors[i].scan;
		bool		isnull;

		while (index_getnext_tid(scan, ForwardScanDirection) != NULL)
		{
			CHECK_FOR_INTERRUPTS();
			if (n == MANY_EVENTS)
				return -1;
			revisions[n++] = DatumGetInt64(index_getattr(scan->xs_itup, 2, scan->xs_itupdesc,
														 &isnull));
		}
	}
	return n;
}

static int
compare_revisions(const void *a, const void *b)
{
	int64		left = *(const int64 *) a;
	int64		right = *(const int64 *) b;

	return left < right ? -1 : left > right;
}

int
key_history_revisions(Snapshot snapshot, const KeyRange *range, int64 after, int64 upto,
					  int64 **revisions)
{
	KeyHistory *history = open_cursors(snapshot, range, after, upto);
	int			n = -1;

	if (!has_few_events(history))
	{
		*revisions = palloc(MANY_EVENTS * sizeof(int64));
		n = collect_revisions(history, *revisions);
	}
	key_history_close(history);
	if (n <= 0)
		return n;
	qsort(*revisions, n, sizeof(int64), compare_revisions);
	return (int) qunique(*revisions, n, sizeof(int64), compare_revisions);
}
