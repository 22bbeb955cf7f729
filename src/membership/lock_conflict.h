/*-------------------------------------------------------------------------
 *
 * lock_conflict.h
 *	  Keep sessions from holding up the store's workers for ever.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LOCK_CONFLICT_H
#define STORE_LOCK_CONFLICT_H

#include "base/store.h"
#include "ipc/end_session.h"

/*
 * Cancel what has held up a worker for longer than store.max_apply_delay, and end it
 * the next time.  For the launcher, now and then.
 */
extern void lock_conflict_tend(void);

/*
 * Say which worker waits for whom, for display; NULL if none does.  Looks into the
 * catalog for the name of the table.
 */
extern const char *lock_conflict_problem(void);

/*
 * Cancel, and at the next call end, every session that uses a table which is to be
 * emptied and has been read for too long.
 */
extern void lock_conflict_stop_users(Oid table);

/* Cancel a session's statement, and at the next call end it, unless it works for the store. */
extern void lock_conflict_stop(int pid, EndReason reason);

/* Tell whether another process waits for a lock that this one holds. */
extern bool lock_conflict_is_awaited(void);

/* Let this transaction block the workers, except while it waits for a lock or its client. */
extern void lock_conflict_spare_me(void);

#endif							/* STORE_LOCK_CONFLICT_H */
