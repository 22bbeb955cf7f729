/*-------------------------------------------------------------------------
 *
 * view_row.h
 *	  The rows of store.writable_resources, which has the columns of store.resources.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_VIEW_ROW_H
#define STORE_VIEW_ROW_H

#include "api/row_builder.h"
#include "kube/rules.h"

#define VIEW_NAME	"writable_resources"

enum
{
	COLUMN_API_GROUP,
	COLUMN_VERSION,
	COLUMN_KIND,
	COLUMN_NAMESPACE,
	COLUMN_NAME,
	COLUMN_OBJECT,
	COLUMN_UID,
	COLUMN_CREATE_REVISION,
	COLUMN_RESOURCE_VERSION,
	COLUMN_GENERATION,
	COLUMN_LABELS,
	COLUMN_EXPIRES_AT,
	COLUMN_OWNERS,
	N_COLUMNS
};

/* The columns up to the name identify a row. */
#define N_KEY_COLUMNS	(COLUMN_NAME + 1)

/* Without a resource version, the object is new and has no uid either. */
extern Row	view_row_make(const ResourceKey *key, const StoredObject *stored);

extern Row	view_row_read(HeapTuple tuple, TupleDesc desc);
extern Row	view_row_of_slot(TupleTableSlot *slot);
extern void view_row_store(Row *row, TupleTableSlot *slot);

extern ResourceKey view_row_key(const Row *row);

/* Convert a row that comes from the table. */
extern StoredObject view_row_stored(const Row *row);

/* Tell whether a function is this one of the schema store_internal. */
extern bool view_is_function(Oid function, const char *name);

#endif							/* STORE_VIEW_ROW_H */
