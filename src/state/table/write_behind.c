/*-------------------------------------------------------------------------
 *
 * write_behind.c
 *	  Writing each new page of a growing table to the disk once.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/table/write_behind.h"

#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/tableam.h"
#include "access/xlog.h"
#include "base/compat.h"
#include "storage/buf_internals.h"
#include "storage/bufmgr.h"
#include "storage/smgr.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

/* More tables than one process extends at a time. */
#define N_TRAILS		8

/* For each new page, so many are written at most.  That catches up without a pause. */
#define PAGES_PER_CALL	2

/* So far behind the newest page, a page is written even if its transaction is still open. */
#define BULK_PAGES		256

/* So many written pages of a segment stay in the buffer pool, for readers that keep up. */
#define KEPT_PAGES		256

/* If the WAL holds up so many pages, they are left to PostgreSQL. */
#define MAX_TRAIL_PAGES	8192

/* The pages of a table that this process has not written yet. */
typedef struct Trail
{
	Oid			table;
	BlockNumber first;			/* first <= written_back <= written <= the newest page */
	BlockNumber written_back;
	BlockNumber written;		/* the first page that is not */
} Trail;

static Trail trails[N_TRAILS];

/* Return the trail that leads to a page.  It starts again if the table was emptied. */
static Trail *
find_trail(Oid table, BlockNumber newest)
{
	static int	next_victim;
	Trail	   *trail = trails;

	while (trail < trails + N_TRAILS && trail->table != table)
		trail++;
	if (trail == trails + N_TRAILS)
	{
		trail = &trails[next_victim];
		next_victim = (next_victim + 1) % N_TRAILS;
	}
	if (trail->table != table || newest < trail->written ||
		newest - trail->written > MAX_TRAIL_PAGES)
		*trail = (Trail) {table, newest, newest, newest};
	return trail;
}

/* Set the hint bits of a locked page, and tell whether the fate of every row is known. */
static bool
set_hint_bits(Relation table, Buffer buffer)
{
	Page		page = BufferGetPage(buffer);
	OffsetNumber last = PageGetMaxOffsetNumber(page);

	for (OffsetNumber offset = FirstOffsetNumber; offset <= last; offset++)
	{
		ItemId		item = PageGetItemId(page, offset);
		HeapTupleData row = {.t_len = ItemIdGetLength(item), .t_tableOid = RelationGetRelid(table)};

		if (!ItemIdIsNormal(item))
			continue;
		row.t_data = (HeapTupleHeader) PageGetItem(page, item);
		ItemPointerSet(&row.t_self, BufferGetBlockNumber(buffer), offset);
		(void) HeapTupleSatisfiesVisibility(&row, SnapshotSelf, buffer);
		if (!HeapTupleHeaderXminCommitted(row.t_data) && !HeapTupleHeaderXminInvalid(row.t_data))
			return false;
	}
	return true;
}

/* Write a page; false if that is to be tried again later. */
static bool
write_page(Relation table, BlockNumber block, bool is_overdue)
{
	Buffer		buffer = ReadBuffer(table, block);
	bool		is_ready;

	LockBuffer(buffer, BUFFER_LOCK_SHARE_EXCLUSIVE);
	is_ready = set_hint_bits(table, buffer) || is_overdue;
	if (is_ready && XLogNeedsFlush(BufferGetLSNAtomic(buffer)))
	{
		/* In a long transaction, nothing else would wake the WAL writer. */
		if (is_overdue)
			XLogSetAsyncXactLSN(XactLastRecEnd);
		is_ready = false;
	}
	if (is_ready)
		FlushOneBuffer(buffer);
	UnlockReleaseBuffer(buffer);
	return is_ready;
}

/*
 * Make a page's buffer the next one to be reused, unless it is used again first.  A ring
 * (BufferAccessStrategy) would not do that for a page that another process has read.
 * PostgreSQL 19 takes the buffer only when its clock sweep next comes by.
 */
static void
give_up_buffer(Relation table, BlockNumber block)
{
	Buffer		buffer = ReadBuffer(table, block);
	BufferDesc *descriptor = GetBufferDescriptor(buffer - 1);

	UnlockBufHdrExt(descriptor, LockBufHdr(descriptor), 0, BUF_USAGECOUNT_MASK, 0);
	ReleaseBuffer(buffer);
	StrategyFreeBuffer(descriptor);
}

void
write_behind(Relation table, BlockNumber newest, bool is_segment)
{
	Trail	   *trail;

	if (backend_flush_after == 0 || table->rd_tableam != GetHeapamTableAmRoutine())
		return;
	trail = find_trail(RelationGetRelid(table), newest);
	for (int i = 0; i < PAGES_PER_CALL && trail->written < newest; i++)
	{
		if (!write_page(table, trail->written, newest - trail->written >= BULK_PAGES))
			break;
		if (is_segment && trail->written >= trail->first + KEPT_PAGES)
			give_up_buffer(table, trail->written - KEPT_PAGES);
		trail->written++;
	}

	Assert(trail->written_back <= trail->written && trail->written <= newest);
	if (trail->written - trail->written_back >= (BlockNumber) backend_flush_after)
	{
		smgrwriteback(RelationGetSmgr(table), MAIN_FORKNUM, trail->written_back,
					  trail->written - trail->written_back);
		trail->written_back = trail->written;
	}
}
