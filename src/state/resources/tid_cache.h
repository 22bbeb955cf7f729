/*-------------------------------------------------------------------------
 *
 * tid_cache.h
 *	  Where in store.resources the rows lately used are.
 *
 * Descending a B-tree with five columns of text is a fifth of what applying a
 * write costs, and more than half of what a read costs beyond any statement.  So
 * a session that has found a row that way notes where it is, for all processes, in a
 * table of fixed size: 2 MB, whatever the store holds.  What it says is a guess
 * that the caller verifies: by then any row may be there, or none.  Forgetting, or
 * two keys that share a place, cost one descent.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_TID_CACHE_H
#define STORE_TID_CACHE_H

#include "base/shared_memory.h"
#include "kube/rules.h"
#include "storage/itemptr.h"

extern const SharedMemory tid_cache_memory;

/* Return a key's hash, by which the other functions know it. */
extern uint64 tid_cache_hash(const ResourceKey *key);

/*
 * Tell whether this is the row with that key.  The values are the first columns
 * of store.resources.
 */
extern bool tid_cache_is_row(const ResourceKey *key, const Datum *values,
							 const bool *isnull);

/* Find where a row was; false if nothing is remembered. */
extern bool tid_cache_get(uint64 hash, ItemPointer place);

extern void tid_cache_put(uint64 hash, ItemPointerData place);

#endif							/* STORE_TID_CACHE_H */
