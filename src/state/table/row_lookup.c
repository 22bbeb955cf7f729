/*-------------------------------------------------------------------------
 *
 * row_lookup.c
 *	  Finding one row without visiting all of its old versions.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/table/row_lookup.h"

#include "access/heapam.h"
#include "access/tableam.h"
#include "base/compat.h"
#include "storage/bufmgr.h"
#include "state/table/checked_scan.h"
#include "storage/smgr.h"
#include "utils/rel.h"

/* How much longer a row's next version may be and still find room in its page. */
#define SPACE_TO_GROW		128

/*
 * Tell whether the table has this block.  It shrinks only under a lock that keeps us out, and
 * then the known size is forgotten.
 */
static bool
has_block(Relation rel, BlockNumber block)
{
	BlockNumber n_blocks = RelationGetSmgr(rel)->smgr_cached_nblocks[MAIN_FORKNUM];

	if (n_blocks == InvalidBlockNumber || block >= n_blocks)
		n_blocks = RelationGetNumberOfBlocks(rel);
	return block < n_blocks;
}

static bool
search_page(Relation table, Buffer buffer, ItemPointerData root, Snapshot snapshot,
			HeapTuple tuple, bool *is_full)
{
	bool		found;

	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	found = heap_hot_search_buffer(&root, table, buffer, snapshot, tuple, NULL, true);
	*is_full = found &&
		PageGetHeapFreeSpace(BufferGetPage(buffer)) < MAXALIGN(tuple->t_len) + SPACE_TO_GROW;
	LockBuffer(buffer, BUFFER_LOCK_UNLOCK);
	return found;
}

/* The access method's own fetch would prune the page at every update, for one dead row. */
bool
row_fetch(Relation table, ItemPointerData root, Snapshot snapshot, bool for_update,
		  TupleTableSlot *slot)
{
	HeapTuple	tuple;
	Buffer		buffer;
	bool		is_full;
	bool		found;

	/* A second pin on the page would prevent pruning. */
	ExecClearTuple(slot);
	if (table->rd_tableam != GetHeapamTableAmRoutine() ||
		!has_block(table, ItemPointerGetBlockNumber(&root)))
		return false;

	tuple = &((BufferHeapTupleTableSlot *) slot)->base.tupdata;
	buffer = ReadBuffer(table, ItemPointerGetBlockNumber(&root));
	found = search_page(table, buffer, root, snapshot, tuple, &is_full);
	if (for_update && is_full)
	{
		Buffer		map = InvalidBuffer;

		store_prune_for_update(table, buffer, &map);
		if (BufferIsValid(map))
			ReleaseBuffer(map);

		/* Pruning can move the row within the page. */
		found = search_page(table, buffer, root, snapshot, tuple, &is_full);
	}
	if (found)
		ExecStorePinnedBufferHeapTuple(tuple, slot, buffer);
	else
		ReleaseBuffer(buffer);
	return found;
}

/* Equal keys are in TID order, and a table that cannot be vacuumed grows at its end. */
bool
row_find(IndexScanDesc scan, TupleTableSlot *slot, ItemPointer root)
{
	ItemPointer tid;

	ExecClearTuple(slot);
	while ((tid = index_getnext_tid(scan, BackwardScanDirection)) != NULL)
	{
		*root = *tid;			/* the fetch overwrites it */
		if (checked_scan_fetch(scan, slot))
			return true;
	}
	return false;
}
