/*-------------------------------------------------------------------------
 *
 * large_deletion.h
 *	  Deletions of many keys, beside other writes.
 *
 * To move a million keys into the history takes most of a minute, and the state
 * machine applies one entry at a time.  So such a request is not executed by its
 * own entry.  That only schedules it for a later index, and freezes its keys: until
 * then, commands that would change them are refused, and their sessions repeat them
 * afterwards.  The outcome can therefore be computed at any time in between.
 *
 * The deletion worker does that in a transaction of its own, which it commits as
 * the entry at the reserved index.  No reader sees a part of the deletion, and
 * none waits for it.  If that worker does not run, the apply worker does the same
 * when it gets there, so the result depends on the log alone.
 *
 * The index is reserved in advance because it is the revision in every event.  The
 * request's proposer chooses a gap that other writes are unlikely to fill in the
 * meantime, and the leader fills the rest (consensus/log_padding.h).
 *
 * One deletion is pending at a time.  It and the latest outcomes are records in
 * store.cluster_data, so they survive restarts and travel in Raft snapshots.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LARGE_DELETION_H
#define STORE_LARGE_DELETION_H

#include "state/keys/key_request.h"

#define MIN_DELETION_GAP	2048
#define MAX_DELETION_GAP	(1024 * 1024)

/* The outcome of a deletion. */
typedef struct LargeDeletion
{
	int64		index;
	Bytes		answer;			/* as of any request; see KEY_ANSWER_CODE */
	Bytes		first_key;		/* the lowest and highest deleted; length 0: none */
	Bytes		last_key;
} LargeDeletion;

/*
 * Tell whether a request deletes many keys and can be scheduled.  If so, replace it by the
 * request of a KEY_SCHEDULE command.
 */
extern bool large_deletion_wrap(KeyStore *keys, KeyMethod method, Bytes *request);

/* Find the first outcome after an index, among the latest few. */
extern bool large_deletion_after(Snapshot snapshot, int64 index, LargeDeletion *deletion);

/* Tell whether the pending deletion is the expiry of this lease. */
extern bool large_deletion_expires_lease(int64 id);

/* Return the reserved index of the pending deletion if it may delete keys of a range, or 0. */
extern uint64 large_deletion_threatens(KeyStore *keys, Snapshot snapshot, const KeyRange *range);

/* The remaining functions are for the state machine only. */

/* Read which deletion is pending. */
extern void large_deletion_open(void);

/* Return its reserved index; 0 if none is pending. */
extern uint64 large_deletion_index(void);

/* Apply a KEY_SCHEDULE command.  The response has the reserved index. */
extern const EtcdError *large_deletion_schedule(KeyStore *keys, uint64 index, Bytes request,
												StringInfo buf);

/* Delete the keys, and call tend() now and then.  Nothing outside the transaction changes. */
extern void large_deletion_prepare(void (*tend) (void));

/*
 * Complete that, as the entry at the reserved index.  Returns whether any key was deleted, and
 * the sum of their digests.
 */
extern bool large_deletion_conclude(uint64 *digest);

#endif							/* STORE_LARGE_DELETION_H */
