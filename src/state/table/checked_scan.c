/*-------------------------------------------------------------------------
 *
 * checked_scan.c
 *	  Index scans that notice a hole in their table.
 *
 * PostgreSQL has no hook between a heap fetch and the marking of its index entry.  So the
 * relcache entry of the index gets a copy of the B-tree routines with another amgettuple.  That
 * is private to this process, and an invalidation undoes it, so it is repeated for each scan.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/table/checked_scan.h"

#include "access/amapi.h"
#include "access/htup_details.h"
#include "access/relscan.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/pg_am.h"
#include "base/compat.h"
#include "base/release.h"
#include "executor/executor.h"
#include "ipc/damage.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "nodes/pathnodes.h"
#include "storage/bufmgr.h"
#include "state/integrity/index_check.h"
#include "state/table/table_shape.h"
#include "utils/datum.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

static IndexAmRoutine checked_btree;
static amgettuple_function btree_get_tuple = NULL;

/* The tables whose TOAST indexes have those routines since the last invalidation. */
static List *attached_tables = NIL;
static uint64 n_invalidations = 0;

static ExecProcNodeMtd bitmap_heap_scan = NULL;

static bool
is_toast(IndexScanDesc scan)
{
	return scan->heapRelation->rd_rel->relkind == RELKIND_TOASTVALUE;
}

pg_noreturn static void
report_table(Relation table, const char *evidence)
{
	/* The check knows which table a TOAST value belongs to. */
	if (table->rd_rel->relkind == RELKIND_TOASTVALUE)
		damage_suspect();
	else if (shape_part(RelationGetRelationName(table)) == PART_LOG)
		damage_report(DAMAGE_LOG, evidence);
	else
		damage_report(DAMAGE_DATA, evidence);
	damage_raise(evidence);
}

pg_noreturn static void
report_hole(IndexScanDesc scan, const char *target)
{
	report_table(scan->heapRelation,
				 psprintf("index \"%s\" leads to %s in block %u of table \"%s.%s\"",
						  RelationGetRelationName(scan->indexRelation), target,
						  ItemPointerGetBlockNumber(&scan->xs_heaptid),
						  is_toast(scan) ? "pg_toast" : STORE_SCHEMA,
						  RelationGetRelationName(scan->heapRelation)));
}

/* Tell whether an item of a heap page is one that an index entry can lead to. */
static bool
is_root_item(Page page, OffsetNumber offset)
{
	ItemId		item;

	if (offset > PageGetMaxOffsetNumber(page))
		return false;
	item = PageGetItemId(page, offset);
	if (!ItemIdIsNormal(item))
		return ItemIdIsUsed(item);
	return !HeapTupleHeaderIsHeapOnly((HeapTupleHeader) PageGetItem(page, item));
}

/*
 * VACUUM never zeroes a page.  It does free items, but not while a scan that could still have
 * their entries keeps its index page pinned.
 */
static void
check_dead_entry(IndexScanDesc scan)
{
	bool		has_pin = scan->xs_want_itup || !IsMVCCSnapshot(scan->xs_snapshot);
	Buffer		buffer = ReadBuffer(scan->heapRelation,
									ItemPointerGetBlockNumber(&scan->xs_heaptid));
	Page		page = BufferGetPage(buffer);
	bool		is_zeroed;
	bool		has_item;

	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	is_zeroed = PageIsNew(page);
	has_item = is_root_item(page, ItemPointerGetOffsetNumber(&scan->xs_heaptid));
	UnlockReleaseBuffer(buffer);
	if (is_zeroed)
		report_hole(scan, "a zeroed page");
	if (!has_item && has_pin)
		report_hole(scan, "a missing row");
}

/* TOAST compares the number and the size of each chunk, but not which value it belongs to. */
static void
check_chunk(IndexScanDesc scan)
{
	OffsetNumber offset = ItemPointerGetOffsetNumber(&scan->xs_heaptid);
	Oid			wanted = DatumGetObjectId(scan->keyData[0].sk_argument);
	Oid			found = wanted;
	Buffer		buffer = ReadBuffer(scan->heapRelation,
									ItemPointerGetBlockNumber(&scan->xs_heaptid));
	Page		page = BufferGetPage(buffer);

	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	if (offset <= PageGetMaxOffsetNumber(page) && ItemIdIsNormal(PageGetItemId(page, offset)))
	{
		HeapTupleHeader chunk = (HeapTupleHeader) PageGetItem(page, PageGetItemId(page, offset));

		memcpy(&found, (char *) chunk + chunk->t_hoff, sizeof(Oid));
	}
	UnlockReleaseBuffer(buffer);
	if (found != wanted)
		report_hole(scan, "a chunk of another value");
}

static bool
is_for_one_value(IndexScanDesc scan)
{
	return scan->numberOfKeys > 0 && scan->keyData[0].sk_attno == 1 &&
		scan->keyData[0].sk_strategy == BTEqualStrategyNumber && scan->keyData[0].sk_flags == 0 &&
		!IsMVCCSnapshot(scan->xs_snapshot);
}

static bool
get_tuple(IndexScanDesc scan, ScanDirection direction)
{
	bool		is_heap = scan->heapRelation->rd_rel->relam == HEAP_TABLE_AM_OID;

	if (scan->kill_prior_tuple && is_heap)
		check_dead_entry(scan);
	if (!btree_get_tuple(scan, direction))
		return false;
	if (is_heap && is_toast(scan) && is_for_one_value(scan) && !scan->xactStartedInRecovery)
		check_chunk(scan);
	return true;
}

static void
attach(Relation index)
{
	if (index->rd_rel->relam != BTREE_AM_OID || index->rd_indam == &checked_btree)
		return;
	if (btree_get_tuple == NULL)
	{
		checked_btree = *index->rd_indam;
		btree_get_tuple = checked_btree.amgettuple;
		checked_btree.amgettuple = get_tuple;
	}
	index->rd_indam = &checked_btree;
}

static void
note_invalidation(Datum arg, Oid relation)
{
	n_invalidations++;
}

void
checked_scan_attach_toast(Relation table)
{
	static uint64 as_of = 0;
	MemoryContext caller;
	Relation	toast;
	List	   *indexes;

	if (as_of != n_invalidations)
	{
		list_free(attached_tables);
		attached_tables = NIL;
		as_of = n_invalidations;
	}
	if (!OidIsValid(table->rd_rel->reltoastrelid) ||
		list_member_oid(attached_tables, RelationGetRelid(table)))
		return;
	toast = table_open(table->rd_rel->reltoastrelid, AccessShareLock);
	indexes = RelationGetIndexList(toast);
	for (int i = 0; i < list_length(indexes); i++)
	{
		Relation	index = index_open(list_nth_oid(indexes, i), AccessShareLock);

		attach(index);
		index_close(index, AccessShareLock);
	}
	table_close(toast, AccessShareLock);
	caller = MemoryContextSwitchTo(TopMemoryContext);
	attached_tables = lappend_oid(attached_tables, RelationGetRelid(table));
	MemoryContextSwitchTo(caller);
}

/* ------------------------------------------------------------------------
 * The store's own scans
 * ------------------------------------------------------------------------
 */

IndexScanDesc
checked_scan_begin(Relation table, Relation index, Snapshot snapshot, int n_keys)
{
	IndexScanDesc scan;

	attach(index);
	scan = index_beginscan(table, index, snapshot, NULL, n_keys, 0, 0);
	scan->xs_want_itup = true;
	return scan;
}

static bool
matches_entry(IndexScanDesc scan, TupleTableSlot *slot)
{
	Relation	index = scan->indexRelation;
	Datum		keys[INDEX_MAX_KEYS];
	bool		key_isnull[INDEX_MAX_KEYS];

	index_deform_tuple(scan->xs_itup, scan->xs_itupdesc, keys, key_isnull);
	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
	{
		Form_pg_attribute key = TupleDescAttr(scan->xs_itupdesc, i);
		AttrNumber	column = index->rd_index->indkey.values[i];
		bool		isnull;
		Datum		value;

		Assert(column > 0);
		value = slot_getattr(slot, column, &isnull);
		if (isnull != key_isnull[i] ||
			(!isnull && !datum_image_eq(value, keys[i], key->attbyval, key->attlen)))
			return false;
	}
	return true;
}

/* A standby's replay of VACUUM does not wait for the pins of all index scans. */
static bool
check_row(IndexScanDesc scan, TupleTableSlot *slot)
{
	if (!matches_entry(scan, slot) && !scan->xactStartedInRecovery)
		report_hole(scan, "a row with another key");
	return true;
}

bool
checked_scan_next(IndexScanDesc scan, ScanDirection direction, TupleTableSlot *slot)
{
	return index_getnext_slot(scan, direction, slot) && check_row(scan, slot);
}

bool
checked_scan_fetch(IndexScanDesc scan, TupleTableSlot *slot)
{
	return index_fetch_heap(scan, slot) && check_row(scan, slot);
}

/* ------------------------------------------------------------------------
 * Queries
 * ------------------------------------------------------------------------
 */

void
checked_scan_avoid_seqscan(void)
{
	(void) set_config_option("enable_seqscan", "off", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
}

void
checked_scan_prefer(void)
{
	checked_scan_avoid_seqscan();
	(void) set_config_option("enable_bitmapscan", "off", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
}

/*
 * The planner can prefer a B-tree that a user has added, such as a field index.  Other kinds of
 * users' indexes prove nothing: BRIN also leads to pages that were never written.
 */
static bool
is_checked(Relation index)
{
	Relation	table = index != NULL && release_owns_schema(RelationGetNamespace(index)) ?
		RelationIdGetRelation(index->rd_index->indrelid) : NULL;
	bool		result = table != NULL && shape_is_installed(table) &&
		(index->rd_rel->relam == BTREE_AM_OID ||
		 shape_has_index(RelationGetRelationName(table), RelationGetRelationName(index)));

	if (table != NULL)
		RelationClose(table);
	return result;
}

static void
attach_if_checked(Relation index)
{
	if (index != NULL && index->rd_indam != &checked_btree && is_checked(index))
		attach(index);
}

/* A bitmap scan skips a zeroed page without a trace, so visit its pages again when it ends. */
static void
check_bitmap(BitmapHeapScanState *scan)
{
	Relation	table = scan->ss.ss_currentRelation;
	TBMPrivateIterator *pages = tbm_begin_private_iterate(scan->tbm);
	BlockNumber block;

	while (BlockNumberIsValid(block = tbm_next_block(pages)))
	{
		Buffer		buffer = ReadBuffer(table, block);
		bool		is_zeroed;

		LockBuffer(buffer, BUFFER_LOCK_SHARE);
		is_zeroed = PageIsNew(BufferGetPage(buffer));
		UnlockReleaseBuffer(buffer);
		if (is_zeroed)
			report_table(table, psprintf("an index leads to a zeroed page in block %u of table \"%s.%s\"",
										 block, STORE_SCHEMA, RelationGetRelationName(table)));
		CHECK_FOR_INTERRUPTS();
	}
	tbm_end_private_iterate(pages);
}

/* The bitmap of a parallel scan is shared, and cannot be read a second time. */
static TupleTableSlot *
checked_bitmap_heap_scan(PlanState *node)
{
	BitmapHeapScanState *scan = castNode(BitmapHeapScanState, node);
	TupleTableSlot *slot = bitmap_heap_scan(node);

	if (TupIsNull(slot) && scan->tbm != NULL && scan->pstate == NULL &&
		scan->ss.ss_currentRelation->rd_rel->relam == HEAP_TABLE_AM_OID)
		check_bitmap(scan);
	return slot;
}

static bool
has_unchecked_index(PlanState *node, void *context)
{
	if (IsA(node, BitmapIndexScanState))
		return !is_checked(((BitmapIndexScanState *) node)->biss_RelationDesc);
	return planstate_tree_walker(node, has_unchecked_index, context);
}

static bool
attach_to_plan(PlanState *node, void *context)
{
	if (IsA(node, IndexScanState) && is_checked(((IndexScanState *) node)->iss_RelationDesc))
	{
		attach(((IndexScanState *) node)->iss_RelationDesc);
		checked_scan_attach_toast(((ScanState *) node)->ss_currentRelation);
	}
	else if (IsA(node, IndexOnlyScanState))
		attach_if_checked(((IndexOnlyScanState *) node)->ioss_RelationDesc);
	else if (IsA(node, BitmapIndexScanState) &&
			 is_checked(((BitmapIndexScanState *) node)->biss_RelationDesc))
		index_check_gin_start(((BitmapIndexScanState *) node)->biss_RelationDesc);
	else if (IsA(node, BitmapHeapScanState) && node->ExecProcNodeReal != checked_bitmap_heap_scan &&
			 !has_unchecked_index(outerPlanState(node), NULL))
	{
		bitmap_heap_scan = node->ExecProcNodeReal;
		ExecSetExecProcNode(node, checked_bitmap_heap_scan);
	}
	return planstate_tree_walker(node, attach_to_plan, context);
}

void
checked_scan_attach_plan(PlanState *plan)
{
	(void) attach_to_plan(plan, NULL);
}

void
checked_scan_attach_indexes(Oid relation, List *indexes)
{
	Relation	table = RelationIdGetRelation(relation);

	foreach_ptr(IndexOptInfo, info, shape_is_installed(table) ? indexes : NIL)
	{
		Relation	index = RelationIdGetRelation(info->indexoid);

		attach_if_checked(index);
		if (index != NULL)
			RelationClose(index);
	}
	RelationClose(table);
}

void
checked_scan_init(void)
{
	CacheRegisterRelcacheCallback(note_invalidation, (Datum) 0);
}
