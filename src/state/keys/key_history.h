/*-------------------------------------------------------------------------
 *
 * key_history.h
 *	  The changes to a range of keys after a revision, in key order.
 *
 * A key that existed at revision R either has a row with mod_revision <= R, or
 * exactly one event with previous_mod_revision <= R < revision.  This cursor merges
 * the history segments' indexes to find the latter, without sorting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KEY_HISTORY_H
#define STORE_KEY_HISTORY_H

#include "base/store.h"

#include "access/skey.h"
#include "protocol/etcd_request.h"
#include "utils/snapshot.h"

typedef struct KeyHistory KeyHistory;

/* Make up to two conditions on an index that begins with the key; returns how many. */
extern int	key_range_conditions(const KeyRange *range, ScanKeyData *conditions);

/*
 * Open a cursor; "current" is the newest revision that the snapshot sees.  ERROR if the history
 * was truncated after the snapshot was taken.
 */
extern KeyHistory *key_history_open(Snapshot snapshot, const KeyRange *range, int64 revision,
									int64 current);
extern void key_history_close(KeyHistory *history);

/*
 * Get the next key as it was at the revision, in the first KEYS_STORED columns of store.keys.
 * The values are valid until the next call.  Returns false at the end.
 */
extern bool key_history_next(KeyHistory *history, Datum *values);

/* Read all changes instead, and return the number of creations minus that of deletions. */
extern int64 key_history_growth(KeyHistory *history);

/*
 * Find the revisions after one, up to another, at which a range may have changed, in ascending
 * order.  This reads only the range's own index entries, so other keys' changes cost nothing.
 * Returns how many there are, or -1 if it is cheaper to read all events in order.  The caller
 * must have the segments locked.
 */
extern int	key_history_revisions(Snapshot snapshot, const KeyRange *range, int64 after,
								  int64 upto, int64 **revisions);

#endif							/* STORE_KEY_HISTORY_H */
