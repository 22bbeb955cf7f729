/*-------------------------------------------------------------------------
 *
 * key_objects.c
 *	  Finding the objects of API servers among the keys.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/keys/key_objects.h"

#include "access/genam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "ipc/node_status.h"
#include "kube/scope.h"
#include "storage/bufmgr.h"
#include "state/table/checked_scan.h"
#include "state/keys/key_columns.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

/* Open the index of objects, locked; NULL if it has never had an entry. */
static Relation
open_objects(Relation keys)
{
	Oid			oid = get_relname_relid("keys_object", RelationGetNamespace(keys));
	Relation	index = OidIsValid(oid) ? index_open(oid, AccessShareLock) : NULL;

	/* the first block of a btree is no part of the tree */
	if (index == NULL || RelationGetNumberOfBlocks(index) > 1)
		return index;
	index_close(index, AccessShareLock);
	return NULL;
}

bool
key_store_has_objects(void)
{
	Relation	keys;
	Relation	index;

	if (pg_atomic_read_u32(&progress->no_key_objects))
		return false;
	keys = table_open_existing(table_oid("keys"), AccessShareLock);
	index = open_objects(keys);
	if (index != NULL)
		index_close(index, AccessShareLock);
	table_close(keys, AccessShareLock);
	return index != NULL;
}

void
key_store_look_for_objects(void)
{
	pg_atomic_write_u32(&progress->no_key_objects, 0);
	pg_atomic_write_u32(&progress->no_key_objects, !key_store_has_objects());
}

char *
key_store_find_object(const ResourceKey *key)
{
	Relation	keys;
	Relation	index;
	Datum		values[] = {
		CStringGetTextDatum(key->kind),
		key->namespace ? CStringGetTextDatum(key->namespace) : (Datum) 0,
		CStringGetTextDatum(key->name)
	};
	bool		isnull[] = {false, key->namespace == NULL, false};
	ScanKeyData scan_keys[lengthof(values)];
	TupleTableSlot *slot;
	IndexScanDesc scan;
	char	   *origin = NULL;

	if (pg_atomic_read_u32(&progress->no_key_objects))
		return NULL;
	keys = table_open_existing(table_oid("keys"), AccessShareLock);
	index = open_objects(keys);
	if (index == NULL)
	{
		table_close(keys, AccessShareLock);
		return NULL;
	}
	slot = table_slot_create(keys, NULL);
	table_equal_keys(index, lengthof(values), values, isnull, scan_keys);
	PushActiveSnapshot(GetLatestSnapshot());
	scan = checked_scan_begin(keys, index, GetActiveSnapshot(), lengthof(values));
	index_rescan(scan, scan_keys, lengthof(values), NULL, 0);
	while (origin == NULL && checked_scan_next(scan, ForwardScanDirection, slot))
	{
		slot_getallattrs(slot);
		if (strcmp(TextDatumGetCString(slot->tts_values[KEYS_API_GROUP]), key->api_group) == 0 &&
			strcmp(TextDatumGetCString(slot->tts_values[KEYS_ORIGIN]), SQL_ORIGIN) != 0)
			origin = TextDatumGetCString(slot->tts_values[KEYS_ORIGIN]);
	}
	index_endscan(scan);
	PopActiveSnapshot();
	ExecDropSingleTupleTableSlot(slot);
	index_close(index, AccessShareLock);
	table_close(keys, AccessShareLock);
	return origin;
}
