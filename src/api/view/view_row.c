/*-------------------------------------------------------------------------
 *
 * view_row.c
 *	  The rows of store.writable_resources, which has the columns of store.resources.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/view/view_row.h"

#include "access/htup_details.h"
#include "catalog/namespace.h"
#include "base/compat.h"
#include "kube/owners.h"
#include "kube/resource.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

Row
view_row_make(const ResourceKey *key, const StoredObject *stored)
{
	Jsonb	   *object = stored->object;
	bool		is_new = stored->resource_version == 0;
	Row			row = {0};

	row_put(&row, CStringGetTextDatum(key->api_group), false);
	row_put_text(&row, key->version);
	row_put_text(&row, key->kind);
	row_put_text(&row, key->namespace);
	row_put_text(&row, key->name);
	row_put_jsonb(&row, object);
	row_put(&row, UUIDPGetDatum(&stored->uid), is_new);
	row_put(&row, Int64GetDatum(stored->create_revision), is_new);
	row_put(&row, Int64GetDatum(stored->resource_version), is_new);
	row_put_bigint(&row, stored->generation);
	row_put_jsonb(&row, object != NULL ? object_labels(object) : NULL);
	row_put(&row, TimestampTzGetDatum(stored->expires_at), !stored->expires);
	row_put_jsonb(&row, object != NULL ? object_owners(object) : NULL);
	Assert(row.n == N_COLUMNS);
	return row;
}

Row
view_row_read(HeapTuple tuple, TupleDesc desc)
{
	Row			row = {.n = N_COLUMNS};

	heap_deform_tuple(tuple, desc, row.values, row.isnull);
	return row;
}

Row
view_row_of_slot(TupleTableSlot *slot)
{
	return view_row_read(ExecCopySlotHeapTuple(slot), slot->tts_tupleDescriptor);
}

void
view_row_store(Row *row, TupleTableSlot *slot)
{
	ExecForceStoreHeapTuple(heap_form_tuple(slot->tts_tupleDescriptor, row->values, row->isnull),
							slot, false);
}

static char *
text_of(const Row *row, int column)
{
	return row->isnull[column] ? NULL : TextDatumGetCString(row->values[column]);
}

ResourceKey
view_row_key(const Row *row)
{
	return (ResourceKey) {
		.api_group = text_of(row, COLUMN_API_GROUP),
		.version = text_of(row, COLUMN_VERSION),
		.kind = text_of(row, COLUMN_KIND),
		.namespace = text_of(row, COLUMN_NAMESPACE),
		.name = text_of(row, COLUMN_NAME)
	};
}

StoredObject
view_row_stored(const Row *row)
{
	bool		expires = !row->isnull[COLUMN_EXPIRES_AT];

	Assert(!row->isnull[COLUMN_UID]);
	return (StoredObject) {
		.object = DatumGetJsonbP(row->values[COLUMN_OBJECT]),
		.uid = *DatumGetUUIDP(row->values[COLUMN_UID]),
		.create_revision = DatumGetInt64(row->values[COLUMN_CREATE_REVISION]),
		.resource_version = DatumGetInt64(row->values[COLUMN_RESOURCE_VERSION]),
		.generation = DatumGetInt64(row->values[COLUMN_GENERATION]),
		.expires = expires,
		.expires_at = expires ? DatumGetTimestampTz(row->values[COLUMN_EXPIRES_AT]) : 0
	};
}

bool
view_is_function(Oid function, const char *name)
{
	return get_func_namespace(function) == get_namespace_oid(STORE_INTERNAL_SCHEMA, true) &&
		strcmp(get_func_name(function), name) == 0;
}
