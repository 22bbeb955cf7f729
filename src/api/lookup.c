/*-------------------------------------------------------------------------
 *
 * lookup.c
 *	  One resource by its key, or all of a kind, without a query.
 *
 * To start an executor, even with a plan that was kept, takes longer than to
 * find a row; and of a list it would make two copies and sort them, though the
 * index has them in order.  So the most frequent reads of all go straight to the
 * index.  They do what the query would do: the caller's right to read the table
 * is checked, locks are kept until the end of the transaction, and the index and
 * the table access method see to it that serializable transactions notice.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "api/lookup.h"

#include "access/genam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "base/compat.h"
#include "executor/tuptable.h"
#include "miscadmin.h"
#include "state/resources/resource_store.h"
#include "state/table/checked_scan.h"
#include "state/resources/tid_cache.h"
#include "state/table/row_lookup.h"
#include "state/state_machine.h"
#include "state/table/table_writer.h"
#include "utils/acl.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/rls.h"
#include "utils/snapmgr.h"

#define N_KEYS			5
#define N_KIND_KEYS		3		/* group, version and kind */
#define OBJECT_COLUMN	6		/* counted from 1 */

/* Open the table, locked.  After DROP EXTENSION it may be another one than before. */
static Relation
open_resources(void)
{
	static Oid	resources = InvalidOid;
	Relation	rel = OidIsValid(resources) ? try_table_open(resources, AccessShareLock) : NULL;

	if (rel == NULL)
	{
		rel = table_open_existing(table_oid("resources"), AccessShareLock);
		resources = RelationGetRelid(rel);
	}
	checked_scan_attach_toast(rel);
	return rel;
}

/* Tell whether this user may read the rows, past all policies. */
static bool
is_plain(Relation rel)
{
	return !rel->rd_rel->relhassubclass &&
		pg_class_aclcheck(RelationGetRelid(rel), GetUserId(), ACL_SELECT) == ACLCHECK_OK &&
		check_enable_rls(RelationGetRelid(rel), InvalidOid, true) != RLS_ENABLED;
}

/* Open its unique index, locked; NULL if it cannot be read.  It may have been built anew. */
static Relation
open_key(Relation rel)
{
	Oid			oid = get_relname_relid("resources_key", RelationGetNamespace(rel));
	Relation	index = OidIsValid(oid) ? index_open(oid, AccessShareLock) : NULL;

	if (index == NULL || index->rd_index->indisvalid)
		return index;
	index_close(index, NoLock);
	return NULL;
}

/* Scan in order what has the first parts of a key, in a snapshot that this pushes. */
static IndexScanDesc
begin_scan(Relation rel, Relation index, const ResourceKey *key, int n_keys)
{
	ScanKeyData keys[N_KEYS];
	Datum		values[N_KEYS];
	bool		isnull[N_KEYS];
	IndexScanDesc scan;

	resource_store_key(key, values, isnull);
	table_equal_keys(index, n_keys, values, isnull, keys);
	PushActiveSnapshot(GetLatestSnapshot());
	scan = checked_scan_begin(rel, index, GetActiveSnapshot(), n_keys);
	index_rescan(scan, keys, n_keys, NULL, 0);
	return scan;
}

static void
end_scan(IndexScanDesc scan, TupleTableSlot *slot)
{
	index_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	PopActiveSnapshot();
}

/*
 * Find the object if its row is where it was.  That spares most reads the index: of the memory
 * that a lookup touches it has the most.
 */
static bool
find_by_place(Relation rel, const ResourceKey *key, uint64 hash, Datum *object)
{
	TupleTableSlot *slot = table_slot_create(rel, NULL);
	ItemPointerData place;
	bool		found = tid_cache_get(hash, &place) &&
		row_fetch(rel, place, GetActiveSnapshot(), false, slot);

	if (found)
	{
		slot_getsomeattrs(slot, OBJECT_COLUMN);
		found = tid_cache_is_row(key, slot->tts_values, slot->tts_isnull);
	}
	if (found)
		*object = datumCopy(slot->tts_values[OBJECT_COLUMN - 1], false, -1);
	ExecDropSingleTupleTableSlot(slot);
	return found;
}

static bool
find_by_index(Relation rel, Relation index, const ResourceKey *key, uint64 hash, Datum *object)
{
	TupleTableSlot *slot = table_slot_create(rel, NULL);
	IndexScanDesc scan = begin_scan(rel, index, key, N_KEYS);
	ItemPointerData place;
	bool		found = row_find(scan, slot, &place);

	if (found)
	{
		bool		isnull;

		*object = datumCopy(slot_getattr(slot, OBJECT_COLUMN, &isnull), false, -1);
		tid_cache_put(hash, place);
	}
	end_scan(scan, slot);
	return found;
}

LookupResult
api_lookup(const ResourceKey *key, Datum *object)
{
	uint64		hash = tid_cache_hash(key);
	Relation	rel = open_resources();
	Relation	index;
	LookupResult result = LOOKUP_NOT_SIMPLE;

	if (is_plain(rel))
	{
		PushActiveSnapshot(GetLatestSnapshot());
		if (find_by_place(rel, key, hash, object))
			result = LOOKUP_FOUND;
		PopActiveSnapshot();
		if (result != LOOKUP_FOUND && (index = open_key(rel)) != NULL)
		{
			result = find_by_index(rel, index, key, hash, object) ? LOOKUP_FOUND : LOOKUP_MISSING;
			index_close(index, NoLock);
		}
	}
	table_close(rel, NoLock);
	return result;
}

Jsonb *
api_stored(const ResourceKey *key)
{
	Relation	rel = open_resources();
	Relation	index = open_key(rel);
	Datum		object;
	bool		found = index != NULL &&
		find_by_index(rel, index, key, tid_cache_hash(key), &object);

	if (index != NULL)
		index_close(index, NoLock);
	table_close(rel, NoLock);
	return found ? DatumGetJsonbP(object) : NULL;
}

List *
api_stored_kind(const ResourceKey *key)
{
	Relation	rel = open_resources();
	Relation	index = open_key(rel);
	List	   *objects = NIL;

	if (index != NULL)
	{
		TupleTableSlot *slot = table_slot_create(rel, NULL);
		IndexScanDesc scan = begin_scan(rel, index, key, N_KIND_KEYS);
		bool		isnull;

		while (checked_scan_next(scan, ForwardScanDirection, slot))
			objects = lappend(objects,
							  DatumGetJsonbPCopy(slot_getattr(slot, OBJECT_COLUMN, &isnull)));
		end_scan(scan, slot);
		index_close(index, NoLock);
	}
	table_close(rel, NoLock);
	return objects;
}

bool
api_stored_row(const ResourceKey *key, Row *row)
{
	Relation	rel = open_resources();
	Relation	index = open_key(rel);
	bool		found = false;

	if (index != NULL)
	{
		TupleTableSlot *slot = table_slot_create(rel, NULL);
		IndexScanDesc scan = begin_scan(rel, index, key, N_KEYS);

		found = row_find(scan, slot, &(ItemPointerData) {0});
		row->n = RelationGetNumberOfAttributes(rel);
		Assert(row->n <= lengthof(row->values));
		if (found)
			heap_deform_tuple(ExecCopySlotHeapTuple(slot), RelationGetDescr(rel), row->values,
							  row->isnull);
		end_scan(scan, slot);
		index_close(index, NoLock);
	}
	table_close(rel, NoLock);
	return found;
}

bool
api_scan(const ResourceKey *key, Tuplestorestate *store, TupleDesc desc)
{
	Relation	rel = open_resources();
	Relation	index = is_plain(rel) ? open_key(rel) : NULL;

	if (index != NULL)
	{
		TupleTableSlot *slot = table_slot_create(rel, NULL);
		IndexScanDesc scan = begin_scan(rel, index, key, N_KIND_KEYS + (key->namespace != NULL));

		while (checked_scan_next(scan, ForwardScanDirection, slot))
		{
			bool		isnull;
			Datum		object = slot_getattr(slot, OBJECT_COLUMN, &isnull);

			CHECK_FOR_INTERRUPTS();
			tuplestore_putvalues(store, desc, &object, &isnull);
		}
		end_scan(scan, slot);
		index_close(index, NoLock);
	}
	table_close(rel, NoLock);
	return index != NULL;
}
