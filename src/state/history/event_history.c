/*-------------------------------------------------------------------------
 *
 * event_history.c
 *	  The retained history: store.events, in segments used in rotation.
 *
 * An event carries the object as it was before ("previous") and since when it
 * was so ("previous_version").  So the state of a key at index X is found
 * without looking below X: it is the previous object of the key's first event
 * after X, or, if there is none, the current row.  That is why a segment can go
 * as soon as its last event is at or below the floor, and why no session that
 * reads at the floor or above can miss it.
 *
 * TRUNCATE is not kept from older snapshots.  A reader of the past therefore
 * looks at progress->history_gone after it has read: the sweep writes it
 * before it empties anything.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "state/history/event_history.h"

#include "ipc/node_status.h"
#include "storage/lmgr.h"
#include "state/table/table_writer.h"
#include "utils/memutils.h"

/*
 * A segment is full at this part of store.history_size, or when its first
 * event is this part of store.history_retention old.  With fewer parts than
 * segments there is always one being emptied and one to move on to.
 */
#define PARTS	(HISTORY_SEGMENTS - 2)

/* Sessions that use a segment are left alone until the history is so large. */
#define HELD_TIMES	4

/* The size of the current segment is looked up once in so many batches. */
#define BATCHES_PER_LOOK	16

/* Rows that one call of history_purge() deletes. */
#define PURGE_ROWS	1000

typedef struct History
{
	const char *table;
	int			at_column;		/* the time of an event; its index is the first column */
	SegmentRing ring;
	TimestampTz begun_at;		/* time of the current segment's first event */
	uint32		n_batches;		/* since the size of its files was looked up */
	TableWriter *writer;		/* during a batch; NULL until needed */
} History;

static History histories[] = {
	[HISTORY_OF_RESOURCES] = {.table = "events", .at_column = EVENTS_AT},
	[HISTORY_OF_KEYS] = {.table = "key_events", .at_column = KEY_EVENTS_AT}
};

static bool is_pinned = false;

static Segment *
current_segment(History *history)
{
	return &history->ring.segments[history->ring.current];
}

SegmentRing *
history_ring(HistoryKind kind)
{
	return &histories[kind].ring;
}

uint64
history_event_after(HistoryKind kind, uint64 index, TimestampTz *time)
{
	const History *history = &histories[kind];
	const Segment *segment = NULL;
	TableReader reader;
	uint64		found = 0;

	for (int i = 0; i < HISTORY_SEGMENTS; i++)
	{
		const Segment *other = &history->ring.segments[i];

		if (other->last > index && (segment == NULL || other->last < segment->last))
			segment = other;
	}
	if (segment == NULL)
		return 0;
	table_reader_open_at(&reader, segment->table, NULL, index + 1);
	if (table_reader_next(&reader, ForwardScanDirection))
	{
		found = DatumGetInt64(reader.slot->tts_values[0]);
		*time = DatumGetTimestampTz(reader.slot->tts_values[history->at_column]);
	}
	table_reader_close(&reader);
	return found;
}

void
history_open(void)
{
	for (int i = 0; i < lengthof(histories); i++)
	{
		History    *history = &histories[i];
		Segment    *segment;

		segment_ring_open(&history->ring, history->table, HISTORY_SEGMENTS);
		segment = current_segment(history);
		history->writer = NULL;
		history->begun_at = 0;
		if (segment->first != 0)
			(void) history_event_after((HistoryKind) i, segment->first - 1, &history->begun_at);
	}
}

bool
history_hold(uint64 floor)
{
	for (int i = 0; i < lengthof(histories) * HISTORY_SEGMENTS; i++)
		LockRelationOid(segment_oid(histories[i / HISTORY_SEGMENTS].table, i % HISTORY_SEGMENTS),
						AccessShareLock);
	return pg_atomic_read_u64(&progress->history_gone) <= floor;
}

bool
history_is_complete(HistoryKind kind, uint64 after)
{
	uint64		from = pg_atomic_read_u64(&progress->history_complete[kind]);

	return from != 0 && from <= after + 1;
}

void
history_note_gap(HistoryKind kind, uint64 upto)
{
	pg_atomic_uint64 *complete = &progress->history_complete[kind];
	uint64		from = pg_atomic_read_u64(complete);

	while (from <= upto && !pg_atomic_compare_exchange_u64(complete, &from, upto + 1))
		continue;
}

/* ------------------------------------------------------------------------
 * Adding events
 * ------------------------------------------------------------------------
 */

void
history_pin(bool pinned)
{
	is_pinned = pinned;
}

static bool
is_full(History *history, TimestampTz time)
{
	const Segment *segment = current_segment(history);

	if (segment->first == 0)
		return false;
	if (segment->n_bytes >= (Size) store_history_size * 1024 / PARTS)
		return true;
	return store_history_retention >= 0 &&
		time - history->begun_at >= (int64) store_history_retention * USECS_PER_SEC / PARTS;
}

void
history_add(HistoryKind kind, Datum *values, bool *isnull)
{
	History    *history = &histories[kind];
	uint64		index = DatumGetInt64(values[0]);
	TimestampTz time = DatumGetTimestampTz(values[history->at_column]);
	Segment    *segment;

	if (history->writer == NULL)
	{
		/* The caller's context may last for one row only. */
		MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);

		if (is_full(history, time) && !(is_pinned && kind == HISTORY_OF_KEYS))
			(void) segment_ring_move_on(&history->ring);
		history->writer = table_writer_open_segment(current_segment(history)->table);
		MemoryContextSwitchTo(caller);
	}
	segment = current_segment(history);
	if (segment->first == 0)
	{
		segment->first = index;
		history->begun_at = time;
	}
	segment->last = index;
	table_writer_insert(history->writer, values, isnull);
}

void
history_flush(HistoryKind kind)
{
	if (histories[kind].writer != NULL)
		table_writer_flush(histories[kind].writer);
}

void
history_end(void)
{
	for (int i = 0; i < lengthof(histories); i++)
	{
		History    *history = &histories[i];
		Segment    *segment = current_segment(history);

		if (history->writer == NULL)
			continue;
		table_writer_close(history->writer);
		history->writer = NULL;
		if (segment->n_bytes == 0 || ++history->n_batches >= BATCHES_PER_LOOK)
		{
			segment->n_bytes = Max(segment_size(segment->table), BLCKSZ);
			history->n_batches = 0;
		}
	}
}

/* ------------------------------------------------------------------------
 * Emptying segments
 * ------------------------------------------------------------------------
 */

/*
 * Tell whether a segment can be emptied: it is not clean, and nothing in it is
 * above the floor.
 */
static bool
is_waste(History *history, const Segment *segment, uint64 floor)
{
	return segment != current_segment(history) && segment->n_bytes > 0 && segment->last <= floor;
}

static Segment *
find_waste(uint64 floor)
{
	for (int i = 0; i < lengthof(histories) * HISTORY_SEGMENTS; i++)
	{
		History    *history = &histories[i / HISTORY_SEGMENTS];
		Segment    *segment = &history->ring.segments[i % HISTORY_SEGMENTS];

		if (is_waste(history, segment, floor))
			return segment;
	}
	return NULL;
}

bool
history_is_waste(uint64 floor)
{
	return find_waste(floor) != NULL;
}

static void
note_gone(HistoryKind kind, uint64 upto)
{
	if (upto > pg_atomic_read_u64(&progress->history_gone))
		pg_atomic_write_u64(&progress->history_gone, upto);
	history_note_gap(kind, upto);
}

void
history_sweep(uint64 floor)
{
	for (int i = 0; i < lengthof(histories) * HISTORY_SEGMENTS; i++)
	{
		History    *history = &histories[i / HISTORY_SEGMENTS];
		Segment    *segment = &history->ring.segments[i % HISTORY_SEGMENTS];

		if (!is_waste(history, segment, floor) || !segment_lock(segment))
			continue;
		note_gone((HistoryKind) (i / HISTORY_SEGMENTS), segment->last);
		segment_empty(&history->ring, segment);
	}
}

static void
delete_oldest(Segment *segment, uint64 upto)
{
	TableWriter *writer = table_writer_open(segment->table, RowExclusiveLock);
	TableReader reader;

	table_reader_open_at(&reader, segment->table, NULL, segment->first);
	for (int n = 0;; n++)
	{
		if (!table_reader_next(&reader, ForwardScanDirection))
		{
			segment->first = segment->last = 0;
			break;
		}
		segment->first = DatumGetInt64(reader.slot->tts_values[0]);
		if (segment->first > upto || n == PURGE_ROWS)
			break;
		table_writer_delete(writer, &reader.slot->tts_tid);
	}
	table_reader_close(&reader);
	table_writer_close(writer);
}

bool
history_purge(uint64 revision)
{
	for (int i = 0; i < lengthof(histories); i++)
	{
		Segment    *segment = segment_ring_after(&histories[i].ring, 0);

		if (segment == NULL || segment->first > revision)
			continue;
		note_gone((HistoryKind) i, Min(segment->last, revision));
		if (segment->last <= revision && segment_lock(segment))
			segment_empty(&histories[i].ring, segment);
		else
			delete_oldest(segment, revision);
		return true;
	}
	return false;
}

Size
history_total_size(void)
{
	Size		total = 0;

	for (int i = 0; i < lengthof(histories) * HISTORY_SEGMENTS; i++)
		total += histories[i / HISTORY_SEGMENTS].ring.segments[i % HISTORY_SEGMENTS].n_bytes;
	return total;
}

Oid
history_held_segment(uint64 floor)
{
	const Segment *held = find_waste(floor);

	return held != NULL && history_total_size() >= HELD_TIMES * (Size) store_history_size * 1024 ?
		held->table : InvalidOid;
}
