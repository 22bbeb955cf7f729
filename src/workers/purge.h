/*-------------------------------------------------------------------------
 *
 * purge.h
 *	  Removal of the old values that store.compact() leaves in a member's tables.
 *
 * Automatic compaction lets rows linger until their whole segment can be truncated.  After
 * store.compact(), each member also removes them from the segments in use, the Raft log, the
 * staging tables and the planner's statistics.  The revision is replicated and each step can
 * be repeated, so a member that restarts or was down finishes the job later.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_PURGE_H
#define STORE_PURGE_H

#include "base/store.h"

/* Time for running watches to read the events, and for followers to receive the entries. */
#define PURGE_DELAY_MS	10000

/* Look for a new call of store.compact().  For the apply worker, in a transaction. */
extern void purge_look(void);

/*
 * Do a bounded part of the work that is due, unless it concerns events beyond a limit.  For the
 * apply worker, between transactions.
 */
extern void purge_tend(uint64 limit);

/* Return the time until more is due; -1 if nothing is. */
extern long purge_sleep_ms(void);

/*
 * Return up to where the log should be truncated now, or 0.  For the raft worker, which calls
 * this periodically.
 */
extern uint64 purge_log_index(uint64 now_ms);

#endif							/* STORE_PURGE_H */
