/*-------------------------------------------------------------------------
 *
 * row_lookup.h
 *	  Finding one row without visiting all of its old versions.
 *
 * While any old snapshot is open, every version of a row stays in the table and its indexes.
 * A Lease gains thousands during one pg_dump.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ROW_LOOKUP_H
#define STORE_ROW_LOOKUP_H

#include "base/store.h"

#include "access/genam.h"
#include "executor/tuptable.h"

/*
 * Fetch the visible row of the HOT chain that once began at root.  Any row may be there by
 * now, so the caller checks its key.  for_update makes room for the next version if possible.
 */
extern bool row_fetch(Relation table, ItemPointerData root, Snapshot snapshot, bool for_update,
					  TupleTableSlot *slot);

/* Fetch the visible row of a scan for one key of a unique index, and the root of its chain. */
extern bool row_find(IndexScanDesc scan, TupleTableSlot *slot, ItemPointer root);

#endif							/* STORE_ROW_LOOKUP_H */
