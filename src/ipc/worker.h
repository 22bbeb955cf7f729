/*-------------------------------------------------------------------------
 *
 * worker.h
 *	  What the background workers have in common.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_WORKER_H
#define STORE_WORKER_H

#include "base/store.h"
#include "ipc/node_status.h"

/*
 * Prepare this process: signals, database connection, session settings, its place
 * among the workers.  synchronous_commit is the value to run with.
 */
extern void worker_connect(WorkerKind kind, const char *synchronous_commit);

/*
 * Tables are created, dropped, or replaced by a copy.  Each time a new epoch begins: every
 * worker starts anew from the tables, and what was remembered of the former ones is gone.
 * epoch_begin_at_commit(): begin one when the current transaction commits, in any process.
 * worker_enter_epoch(): the tables that this worker is about to look at are the current ones.
 */
extern void epoch_begin_at_commit(void);
extern void worker_enter_epoch(void);
extern uint64 worker_epoch(void);

/*
 * Serve interrupts, reload the configuration, and end the process if the tables it was
 * started for are gone or have been replaced.
 */
extern void worker_check(void);

/*
 * Tell whether the extension is there, in a transaction.  This and each later one holds a lock
 * on it, against which DROP EXTENSION waits.
 */
extern bool worker_find_extension(void);

/*
 * Begin and end a transaction of a worker, with an active snapshot.  The first calls
 * worker_check(), which may end the process.  In between, the
 * current memory context is the transaction's; after that it is the caller's again.
 */
extern void worker_begin(const char *activity);
extern void worker_commit(void);

/*
 * Call a function when the current transaction has committed and its invalidations are
 * out; one for each transaction.
 */
extern void worker_call_after_commit(void (*function) (void));

/*
 * Run a function in a transaction of its own.  Returns NULL; or, if something
 * stored is damaged, and will be the next time, the words of the error
 * (palloc'd in the current context).
 */
extern char *worker_try(const char *activity, void (*function) (void *arg), void *arg);

/* Sleep until the latch is set or timeout_ms have passed (-1: no limit). */
extern void worker_sleep(long timeout_ms);

/* Tell whether the calling process is one of the store's workers. */
extern bool worker_is_me(void);

#endif							/* STORE_WORKER_H */
