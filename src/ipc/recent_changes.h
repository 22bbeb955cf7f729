/*-------------------------------------------------------------------------
 *
 * recent_changes.h
 *	  The latest changes of keys, encoded for watchers.
 *
 * The apply worker holds both values of a change anyway.  Passing them through shared memory
 * spares the change feed a query, two lookups and two decompressions for each event.
 *
 * This is a cache of whole batches.  A reader that does not find the batch that follows its
 * revision reads the history tables, so the writer may forget anything at any time.  It records
 * nothing while there is no reader.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RECENT_CHANGES_H
#define STORE_RECENT_CHANGES_H

#include "common/shared_memory.h"
#include "nodes/pg_list.h"
#include "protocol/etcd_response.h"

extern const SharedMemory recent_changes_memory;

typedef struct RecentChange
{
	int64		revision;
	bool		deleted;
	bytea	   *kv;				/* KeyValue messages */
	bytea	   *previous;		/* NULL: the key did not exist */
} RecentChange;

/* For the apply worker: forget everything, including the rest of the current batch. */
extern void recent_changes_discard(void);

/* Record the change that follows a revision.  For a deletion, kv has version 0. */
extern void recent_changes_add(int64 after, const KeyValue *kv, const KeyValue *previous);

/* End a batch that has committed.  Watchers must be marked after this, not before. */
extern void recent_changes_publish(void);

/*
 * Copy the changes after a revision into a list of RecentChange, which is empty if there are
 * none yet.  Returns false if the cache cannot tell.
 */
extern bool recent_changes_read(int64 after, List **changes);

#endif							/* STORE_RECENT_CHANGES_H */
