/*-------------------------------------------------------------------------
 *
 * key_tombstones.h
 *	  A bounded summary of the key deletions that have left the history.
 *
 * An etcd client resumes a watch at the last revision it saw, however long ago that was.
 * If that part of the history is gone, the watch can still continue provided that nothing
 * in its range changed there.  A put shows in the key's mod_revision, but a deletion
 * leaves no trace, so compaction records it here.
 *
 * The summary is part of the replicated state.  It may report deletions that never
 * happened, but it never misses one.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KEY_TOMBSTONES_H
#define STORE_KEY_TOMBSTONES_H

#include "protocol/etcd_request.h"
#include "utils/snapshot.h"

/*
 * Record the deletions in the revisions (after, upto], which a compaction is
 * discarding.  For the state machine only.
 */
extern void key_tombstones_add(int64 after, int64 upto);

/* Tell whether the discarded history certainly had no deletion in a range after a revision. */
extern bool key_tombstones_exclude(Snapshot snapshot, const KeyRange *range, int64 after);

#endif							/* STORE_KEY_TOMBSTONES_H */
