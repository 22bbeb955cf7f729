/*-------------------------------------------------------------------------
 *
 * local_commits.h
 *	  Holds events back until the ordinary rows of their transaction are visible.
 *
 * The store commits the writes of store.writable_resources before PostgreSQL commits the rest of
 * the transaction.  A consumer on the same server must not get the event in between.
 *
 * A commit can stall, for example on a synchronous standby.  So each one delays events for at
 * most store.max_apply_delay, counted from the first time that somebody waits for it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LOCAL_COMMITS_H
#define STORE_LOCAL_COMMITS_H

#include "base/shared_memory.h"

extern const SharedMemory local_commits_memory;

/* Announce, before proposing, that this transaction has ordinary rows to commit afterwards. */
extern void local_commit_begin(void);

/* Tell the index of the store transaction, so that earlier events need not wait. */
extern void local_commit_set_index(uint64 index);

/* Call this once the transaction has committed or aborted.  It raises no error. */
extern void local_commit_end(void);

/* Wait for the transactions that can have events up to an applied index. */
extern void local_commits_await(uint64 index);

#endif							/* STORE_LOCAL_COMMITS_H */
