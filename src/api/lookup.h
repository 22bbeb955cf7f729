/*-------------------------------------------------------------------------
 *
 * lookup.h
 *	  One resource by its key, or all of a kind, without a query.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LOOKUP_H
#define STORE_LOOKUP_H

#include "base/store.h"
#include "api/row_builder.h"
#include "protocol/command.h"
#include "access/tupdesc.h"
#include "utils/jsonb.h"
#include "utils/tuplestore.h"

typedef enum LookupResult
{
	LOOKUP_FOUND,
	LOOKUP_MISSING,
	LOOKUP_NOT_SIMPLE			/* only a query can tell */
} LookupResult;

/*
 * Find the object with this key, as a snapshot taken now has it, and copy it into the current
 * memory context.  What a query would do is left to it: row security, rights to some columns
 * only, an index that is not there; then nothing was read.
 */
extern LookupResult api_lookup(const ResourceKey *key, Datum *object);

/* Return the object with this key, past all policies; NULL if there is none. */
extern Jsonb *api_stored(const ResourceKey *key);

/* The same with all columns of store.resources; false if there is none. */
extern bool api_stored_row(const ResourceKey *key, Row *row);

/* Return all objects of the key's group, version and kind, past all policies. */
extern List *api_stored_kind(const ResourceKey *key);

/*
 * Do as api_lookup() for all objects of the key's group, version and kind, and of its
 * namespace if it has one, in the order of namespace and name: added to a store of rows that
 * have just the object.  False: only a query can tell.
 */
extern bool api_scan(const ResourceKey *key, Tuplestorestate *store, TupleDesc desc);

#endif							/* STORE_LOOKUP_H */
