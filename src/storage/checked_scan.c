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
#include "storage/checked_scan.h"

#include "access/amapi.h"
#include "access/htup_details.h"
#include "access/relscan.h"
#include "catalog/namespace.h"
#include "catalog/pg_am.h"
#include "common/compat.h"
#include "ipc/check_status.h"
#include "ipc/damage.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/plancat.h"
#include "storage/bufmgr.h"
#include "storage/index_check.h"
#include "storage/table_shape.h"
#include "utils/datum.h"
#include "utils/guc.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

static IndexAmRoutine checked_btree;
static amgettuple_function btree_get_tuple = NULL;

static ExecutorStart_hook_type prev_ExecutorStart = NULL;
static get_relation_info_hook_type prev_get_relation_info = NULL;

pg_noreturn static void
report_hole(IndexScanDesc scan, const char *target)
{
	const char *table = RelationGetRelationName(scan->heapRelation);
	char	   *evidence = psprintf("index \"%s\" leads to %s in block %u of table \"store.%s\"",
									RelationGetRelationName(scan->indexRelation), target,
									ItemPointerGetBlockNumber(&scan->xs_heaptid), table);

	damage_report(shape_part(table) == PART_LOG ? DAMAGE_LOG : DAMAGE_DATA, evidence);
	damage_raise(evidence);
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
	if (!has_item && has_pin && check_status_is_proven())
		report_hole(scan, "a missing row");
}

static bool
get_tuple(IndexScanDesc scan, ScanDirection direction)
{
	if (scan->kill_prior_tuple && scan->heapRelation->rd_rel->relam == HEAP_TABLE_AM_OID)
		check_dead_entry(scan);
	return btree_get_tuple(scan, direction);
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

/* ------------------------------------------------------------------------
 * The store's own scans
 * ------------------------------------------------------------------------
 */

IndexScanDesc
checked_scan_begin(Relation table, Relation index, Snapshot snapshot, int n_keys)
{
	IndexScanDesc scan;

	attach(index);
	scan = index_beginscan(table, index, snapshot, NULL, n_keys, 0);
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
	if (!matches_entry(scan, slot) && !scan->xactStartedInRecovery && check_status_is_proven())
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
checked_scan_prefer(void)
{
	(void) set_config_option("enable_seqscan", "off", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	(void) set_config_option("enable_bitmapscan", "off", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
}

/* Users' indexes and tables are not the store's business, whatever their names. */
static bool
is_own(Relation index)
{
	Relation	table = index != NULL ? RelationIdGetRelation(index->rd_index->indrelid) : NULL;
	bool		result = table != NULL &&
		shape_has_index(RelationGetRelationName(table), RelationGetRelationName(index)) &&
		shape_is_installed(table);

	if (table != NULL)
		RelationClose(table);
	return result;
}

static void
attach_if_own(Relation index)
{
	if (index != NULL && index->rd_indam != &checked_btree && is_own(index))
		attach(index);
}

static bool
attach_to_plan(PlanState *node, void *context)
{
	if (IsA(node, IndexScanState))
		attach_if_own(((IndexScanState *) node)->iss_RelationDesc);
	else if (IsA(node, IndexOnlyScanState))
		attach_if_own(((IndexOnlyScanState *) node)->ioss_RelationDesc);
	else if (IsA(node, BitmapIndexScanState) &&
			 is_own(((BitmapIndexScanState *) node)->biss_RelationDesc))
		index_check_gin_start(((BitmapIndexScanState *) node)->biss_RelationDesc);
	return planstate_tree_walker(node, attach_to_plan, context);
}

static void
on_executor_start(QueryDesc *query, int flags)
{
	(prev_ExecutorStart ? prev_ExecutorStart : standard_ExecutorStart) (query, flags);
	(void) attach_to_plan(query->planstate, NULL);
}

/* The planner scans an index for the smallest and the largest value. */
static void
on_relation_info(PlannerInfo *root, Oid oid, bool is_parent, RelOptInfo *rel)
{
	if (rel->indexlist != NIL)
	{
		Relation	table = RelationIdGetRelation(oid);

		foreach_ptr(IndexOptInfo, info, shape_is_installed(table) ? rel->indexlist : NIL)
		{
			Relation	index = RelationIdGetRelation(info->indexoid);

			attach_if_own(index);
			if (index != NULL)
				RelationClose(index);
		}
		RelationClose(table);
	}
	if (prev_get_relation_info)
		prev_get_relation_info(root, oid, is_parent, rel);
}

void
checked_scan_init(void)
{
	prev_ExecutorStart = ExecutorStart_hook;
	ExecutorStart_hook = on_executor_start;
	prev_get_relation_info = get_relation_info_hook;
	get_relation_info_hook = on_relation_info;
}
