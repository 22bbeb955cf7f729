/*-------------------------------------------------------------------------
 *
 * flush_worker.c
 *	  The flush worker: waits for the disk on behalf of the raft worker.
 *
 * It has no state and no database.  Without it the raft worker flushes the WAL
 * itself; see consensus/log_flush.h.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/worker_start.h"

#include "access/xlog.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"

static void
stopped(int code, Datum arg)
{
	status_wake(WORKER_RAFT);
}

void
store_flush_main(Datum arg)
{
	XLogRecPtr	done = InvalidXLogRecPtr;

	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	BackgroundWorkerInitializeConnection(NULL, NULL, 0);

	/* Exit callbacks run in reverse order, so the raft worker finds this one gone. */
	before_shmem_exit(stopped, (Datum) 0);
	if (!status_register(WORKER_FLUSH))
		proc_exit(1);

	/* PostgreSQL discards a SIGHUP that comes before the handler, and fsync can change. */
	ConfigReloadPending = true;
	for (;;)
	{
		XLogRecPtr	wanted = pg_atomic_read_u64(&progress->flush_wanted);

		CHECK_FOR_INTERRUPTS();
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			ProcessConfigFile(PGC_SIGHUP);
		}
		if (wanted <= done)
		{
			worker_sleep(-1);
			continue;
		}
		XLogFlush(wanted);
		done = wanted;
		status_wake(WORKER_RAFT);
		pgstat_report_wal(false);
	}
}
