/*-------------------------------------------------------------------------
 *
 * end_session.c
 *	  End a session, or what it runs, and tell its client why.
 *
 * A signal carries no reason, so that waits in shared memory, in the place of
 * the process that is signaled.  The session adds it to the error when it reports
 * that it was interrupted.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/end_session.h"

#include <signal.h>

#include "base/clock.h"
#include "base/compat.h"
#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/procarray.h"

/*
 * A statement may end by itself just before it is canceled.  After this long the
 * reason is not believed any more to belong to an interrupt.
 */
#define VALID_MS	5000

typedef struct Ending
{
	pg_atomic_uint32 pid;
	pg_atomic_uint32 reason;
	pg_atomic_uint64 until_ms;	/* by monotonic_ms() */
} Ending;

static const struct
{
	const char *detail;
	const char *hint;
}			texts[N_END_REASONS] = {
	[END_BLOCKS_WORKER] = {
		"The session held a lock on the store's tables that a worker of the store had been waiting for longer than store.max_apply_delay.",
		"Keep read transactions short, and do not lock the store's tables."
	},
	[END_BLOCKS_WRITER] = {
		"The statement waited for a lock of a transaction that writes to the store, and blocked "
		"that write for longer than store.max_apply_delay.",
		"Repeat the statement."
	},
	[END_BLOCKS_GRANT] = {
		"The transaction had read the store's tables, and kept a grant or revocation waiting.",
		"Keep read transactions short."
	},
	[END_BLOCKS_CLEANING] = {
		"The session kept the store from emptying tables of its history or log, which had grown far beyond their limit.",
		"Read in short transactions, or raise store.history_size."
	},
	[END_RETAINS_DEAD_ROWS] = {
		"The transaction prevented the removal of more than store.max_bloat of dead rows from the store's tables.",
		"Use shorter transactions, run reports on a standby, or raise store.max_bloat."
	},
	[END_MAY_NOT_LISTEN] = {
		"The session listened to a channel of the store to which its role may not listen any more.",
		"Use store.watch(), which returns what the role may read."
	},
	[END_LOGIN_REVOKED] = {
		"The session's certificate was revoked, its role was dropped, or the role's credentials "
		"were changed.",
		"Connect with the current credentials."
	},
	[END_FILLS_QUEUE] = {
		"The session did not consume its notifications and blocked the server's queue for longer "
		"than store.max_apply_delay.",
		"Do not leave a transaction open in a listening session."
	}
};

static Ending *endings = NULL;	/* one for each process, by its number */

const SharedMemory end_session_memory = {
	.name = "store endings",
	.address = (void **) &endings,
	.size = 0,
	.per_backend = sizeof(Ending)
};

/* Take the reason why this process was interrupted. */
static EndReason
take_reason(void)
{
	Ending	   *ending;

	if (MyProc == NULL || MyProcNumber >= MaxBackends)
		return END_NO_REASON;
	ending = &endings[MyProcNumber];
	if (pg_atomic_read_u32(&ending->pid) != (uint32) MyProcPid ||
		pg_atomic_read_u64(&ending->until_ms) < monotonic_ms())
		return END_NO_REASON;
	return (EndReason) pg_atomic_exchange_u32(&ending->reason, END_NO_REASON);
}

void
end_session_add_reason(ErrorData *edata)
{
	if (edata->sqlerrcode == ERRCODE_QUERY_CANCELED ||
		edata->sqlerrcode == ERRCODE_ADMIN_SHUTDOWN)
	{
		EndReason	reason = take_reason();

		if (reason != END_NO_REASON)
		{
			edata->detail = pstrdup(texts[reason].detail);
			edata->hint = pstrdup(texts[reason].hint);
		}
	}
}

static void
interrupt(int pid, int signal, EndReason reason)
{
	PGPROC	   *proc = BackendPidGetProc(pid);
	Ending	   *ending;

	if (proc == NULL)
		return;
	ending = &endings[GetNumberFromPGProc(proc)];
	pg_atomic_write_u32(&ending->pid, (uint32) pid);
	pg_atomic_write_u64(&ending->until_ms, monotonic_ms() + VALID_MS);
	pg_atomic_write_u32(&ending->reason, reason);
	pg_write_barrier();
	(void) kill(pid, signal);
}

void
end_session_statement(int pid, EndReason reason)
{
	interrupt(pid, SIGINT, reason);
}

void
end_session(int pid, EndReason reason)
{
	interrupt(pid, SIGTERM, reason);
}

const char *
end_session_detail(EndReason reason)
{
	return texts[reason].detail;
}
