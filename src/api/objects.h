/*-------------------------------------------------------------------------
 *
 * objects.h
 *	  Objects of API servers beside those that SQL has written.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_OBJECTS_H
#define STORE_OBJECTS_H

#include "base/store.h"
#include "protocol/command.h"
#include "utils/snapshot.h"

/*
 * Tell whether a read has to look at objects of API servers: it has if it asks for their
 * origin, and not if it asks for "sql".  If it does not say (NULL), it has unless there are
 * none, or the current role may not read keys.
 */
extern bool objects_are_wanted(const char *origin);

/*
 * Return the object with this key, as it was at an index (0: now), in the current memory
 * context; *isnull if there is none.  Origin NULL: any, and an ERROR if several have it.
 */
extern Datum objects_get(const ResourceKey *key, const char *origin, int64 index,
						 Snapshot snapshot, bool *isnull);

/*
 * Return the etcd key of the API server's object that the current role reads under a key, or
 * NULL for the SQL resource, which is preferred unless an origin is given.  An origin without
 * the object gives a key that never holds one.  Passes a barrier if it needs one, unless
 * *is_current, which it then sets.
 */
extern char *objects_find_key(const ResourceKey *key, const char *origin, bool *is_current);

/*
 * Raise an ERROR if a write would create an object that an API server has, past its admission,
 * defaults and quota.
 */
extern void objects_check_write(const ResourceKey *key);

/*
 * Do the same for a dry run that found no SQL resource.  A role that may not write the key is
 * told only of objects that it reads.
 */
extern void objects_check_dry_run(const ResourceKey *key);

#endif							/* STORE_OBJECTS_H */
