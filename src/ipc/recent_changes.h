/*-------------------------------------------------------------------------
 *
 * recent_changes.h
 *	  The latest changes of keys, encoded for watchers.
 *
 * This is a change ring (change_ring.h) for the change feed of store-etcd.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RECENT_CHANGES_H
#define STORE_RECENT_CHANGES_H

#include "base/shared_memory.h"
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
extern void recent_changes_publish(uint64 epoch);

/*
 * Copy the changes after a revision into a list of RecentChange, which is empty if there are
 * none yet.  Returns false if the cache cannot tell.
 */
extern bool recent_changes_read(int64 after, List **changes);

#endif							/* STORE_RECENT_CHANGES_H */
