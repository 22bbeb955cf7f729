/*-------------------------------------------------------------------------
 *
 * checked_scan.h
 *	  Index scans that notice a hole in their table.
 *
 * A page of zeros passes PostgreSQL's checksum test, and counts as an empty page.  An index
 * scan takes an entry that leads there for one of a deleted row, skips it, and marks it dead,
 * which also destroys the evidence.  Once new rows have filled the page, the scan returns
 * them in place of the lost ones, because a B-tree's conditions are not rechecked.
 *
 * All B-tree scans of the store's tables, including the executor's and the planner's, check
 * an entry before they mark it dead.  That costs nothing for live rows.  The store's own scans
 * also compare each row with its index entry, and a bitmap scan checks its pages when it ends.
 * A hole is reported (ipc/damage.h), and fails the request.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CHECKED_SCAN_H
#define STORE_CHECKED_SCAN_H

#include "base/store.h"

#include "access/genam.h"
#include "executor/tuptable.h"
#include "nodes/execnodes.h"

/* Use these in place of index_beginscan(), index_getnext_slot() and index_fetch_heap(). */
extern IndexScanDesc checked_scan_begin(Relation table, Relation index, Snapshot snapshot,
										int n_keys);
extern bool checked_scan_next(IndexScanDesc scan, ScanDirection direction, TupleTableSlot *slot);
extern bool checked_scan_fetch(IndexScanDesc scan, TupleTableSlot *slot);

/* Check the scans that fetch this table's TOAST values, until the next invalidation. */
extern void checked_scan_attach_toast(Relation table);

/* Check the scans of a plan that the executor has started. */
extern void checked_scan_attach_plan(PlanState *plan);

/* Check the planner's scans of these IndexOptInfos for the smallest and the largest value. */
extern void checked_scan_attach_indexes(Oid relation, List *indexes);

/* Have queries use indexes wherever they can, until the GUC nest level ends. */
extern void checked_scan_avoid_seqscan(void);

/* Do so without bitmap scans, which cannot find a hole before they end. */
extern void checked_scan_prefer(void);

extern void checked_scan_init(void);

#endif							/* STORE_CHECKED_SCAN_H */
