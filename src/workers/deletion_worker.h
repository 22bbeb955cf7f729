/*-------------------------------------------------------------------------
 *
 * deletion_worker.h
 *	  The entry at the reserved index of a large deletion.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_DELETION_WORKER_H
#define STORE_DELETION_WORKER_H

#include "base/store.h"
#include "protocol/peer_message.h"

/* Tell the other workers which deletion is pending, after the apply worker has committed. */
extern void deletion_publish(void);

/*
 * Wait for a deletion worker that an earlier apply worker has allowed to commit.  Afterwards no
 * deletion commits except within deletion_apply().
 */
extern void deletion_await_commit(void);

/*
 * Have the committed entry at that index applied, by the deletion worker or else by this one.
 * For the apply worker, outside a transaction.  Its state machine has caught up on return.
 */
extern void deletion_apply(const LogEntry *entry);

#endif							/* STORE_DELETION_WORKER_H */
