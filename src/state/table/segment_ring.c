/*-------------------------------------------------------------------------
 *
 * segment_ring.c
 *	  Tables that are filled in turn and emptied by TRUNCATE.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "state/table/segment_ring.h"

#include "access/table.h"
#include "base/compat.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "state/table/table_writer.h"
#include "utils/rel.h"

static char *
segment_name(const char *name, int number)
{
	return psprintf("%s_%d", name, number);
}

Oid
segment_oid(const char *name, int number)
{
	return table_oid(segment_name(name, number));
}

/* Return the pages of a table, its indexes, and its TOAST table. */
static Size
count_pages(Relation table)
{
	Size		n_pages = RelationGetNumberOfBlocks(table);
	ListCell   *lc;

	foreach(lc, RelationGetIndexList(table))
	{
		Relation	index = index_open(lfirst_oid(lc), AccessShareLock);

		n_pages += RelationGetNumberOfBlocks(index);
		index_close(index, AccessShareLock);
	}
	if (OidIsValid(table->rd_rel->reltoastrelid))
	{
		Relation	toast = table_open(table->rd_rel->reltoastrelid, AccessShareLock);

		n_pages += count_pages(toast);
		table_close(toast, AccessShareLock);
	}
	return n_pages;
}

Size
segment_size(Oid table)
{
	Relation	rel = table_open_existing(table, AccessShareLock);
	Size		n_pages = RelationGetNumberOfBlocks(rel) > 0 ? count_pages(rel) : 0;

	table_close(rel, AccessShareLock);
	return n_pages * BLCKSZ;
}

void
segment_ring_locate(SegmentRing *ring, const char *name, int n_segments)
{
	memset(ring, 0, sizeof(SegmentRing));
	ring->name = name;
	ring->n_segments = n_segments;
	for (int i = 0; i < n_segments; i++)
	{
		ring->segments[i].table = segment_oid(name, i);
		ring->segments[i].n_bytes = segment_size(ring->segments[i].table);
	}
}

/* Return the index of the first or last row of a table; 0 if it has none. */
static uint64
end_of_table(Oid table, ScanDirection direction)
{
	TableReader reader;
	uint64		index = 0;

	table_reader_open_at(&reader, table, NULL, 0);
	if (table_reader_next(&reader, direction))
		index = DatumGetInt64(reader.slot->tts_values[0]);
	table_reader_close(&reader);
	return index;
}

void
segment_ring_open(SegmentRing *ring, const char *name, int n_segments)
{
	segment_ring_locate(ring, name, n_segments);
	for (int i = 0; i < n_segments; i++)
	{
		Segment    *segment = &ring->segments[i];

		segment->first = end_of_table(segment->table, ForwardScanDirection);
		segment->last = end_of_table(segment->table, BackwardScanDirection);
	}
	segment_ring_choose(ring);
}

void
segment_ring_choose(SegmentRing *ring)
{
	uint64		newest = 0;

	for (int i = 0; i < ring->n_segments; i++)
	{
		if (ring->segments[i].last > newest)
		{
			newest = ring->segments[i].last;
			ring->current = i;
		}
	}
}

/* Return the next clean segment, or the current one if there is none. */
static int
next_clean(const SegmentRing *ring)
{
	int			next = ring->current;

	do
		next = (next + 1) % ring->n_segments;
	while (next != ring->current && ring->segments[next].n_bytes > 0);
	return next;
}

bool
segment_ring_has_clean(const SegmentRing *ring)
{
	return next_clean(ring) != ring->current;
}

bool
segment_ring_move_on(SegmentRing *ring)
{
	int			before = ring->current;

	ring->current = next_clean(ring);
	return ring->current != before;
}

Segment *
segment_ring_after(SegmentRing *ring, uint64 index)
{
	Segment    *next = NULL;

	for (int i = 0; i < ring->n_segments; i++)
	{
		Segment    *segment = &ring->segments[i];

		if (segment->first > index && (next == NULL || segment->first < next->first))
			next = segment;
	}
	return next;
}

static bool
lock_with_indexes(Oid table)
{
	Relation	rel;
	List	   *indexes;
	ListCell   *lc;
	Oid			toast_table;

	if (!ConditionalLockRelationOid(table, AccessExclusiveLock))
		return false;
	rel = table_open_existing(table, NoLock);
	indexes = RelationGetIndexList(rel);
	toast_table = rel->rd_rel->reltoastrelid;
	table_close(rel, NoLock);
	foreach(lc, indexes)
	{
		if (!ConditionalLockRelationOid(lfirst_oid(lc), AccessExclusiveLock))
			return false;
	}
	return !OidIsValid(toast_table) || lock_with_indexes(toast_table);
}

bool
segment_lock(const Segment *segment)
{
	return lock_with_indexes(segment->table);
}

void
segment_empty(SegmentRing *ring, Segment *segment)
{
	table_truncate(segment_name(ring->name, segment - ring->segments));
	segment->first = segment->last = 0;
	segment->n_bytes = 0;
}
