/*-------------------------------------------------------------------------
 *
 * end_session.h
 *	  End a session, or what it runs, and tell its client why.
 *
 * PostgreSQL says "due to user request" or "due to administrator command"; the
 * detail and hint of the reason go with that, to the client and to the log.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_END_SESSION_H
#define STORE_END_SESSION_H

#include "base/shared_memory.h"

typedef enum EndReason
{
	END_NO_REASON,
	END_BLOCKS_WORKER,			/* holds a lock that a worker waits for */
	END_BLOCKS_WRITER,			/* waits for a lock whose holder awaits a write */
	END_BLOCKS_GRANT,			/* holds a lock that a grant or revocation waits for */
	END_BLOCKS_CLEANING,		/* reads what is to be emptied, for too long */
	END_RETAINS_DEAD_ROWS,		/* more than store.max_bloat */
	END_MAY_NOT_LISTEN,			/* lost the right to a channel of the store */
	END_LOGIN_REVOKED,			/* the cluster no longer accepts its credentials */
	END_FILLS_QUEUE,			/* listens, and does not read notifications */
	N_END_REASONS
} EndReason;

extern const SharedMemory end_session_memory;

/* Add the reason to an error with which this process reports such an interruption. */
extern void end_session_add_reason(ErrorData *edata);

/*
 * Cancel what a session runs, or end it.  Does nothing if the process has gone.
 * The same as pg_cancel_backend() and pg_terminate_backend(), for a worker that
 * may end any session.
 */
extern void end_session_statement(int pid, EndReason reason);
extern void end_session(int pid, EndReason reason);

/* Return what the client is told. */
extern const char *end_session_detail(EndReason reason);

#endif							/* STORE_END_SESSION_H */
