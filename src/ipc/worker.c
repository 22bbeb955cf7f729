/*-------------------------------------------------------------------------
 *
 * worker.c
 *	  What the background workers have in common.
 *
 * An ERROR in a worker ends the process with exit code 1, and the launcher
 * starts it again: recovery from an error is recovery from a crash, always.
 * No worker ever exits in a way that would make the postmaster restart the
 * other sessions.
 *
 * Whatever the server's configuration says, a worker runs with the settings
 * its correctness depends on: no timeouts, no user's search_path, no row
 * security, and the durability it asks for itself.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/worker.h"

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_extension.h"
#include "commands/extension.h"
#include "ipc/listeners.h"
#include "ipc/watchers.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

static bool is_worker = false;
static uint64 my_epoch;
static uint32 my_reloads = 0;
static Oid	extension = InvalidOid; /* locked by each transaction */
static bool is_pending = false;	/* a new epoch begins when this transaction commits */
static MemoryContext outer_context; /* of the caller of worker_begin() */
static void (*after_commit) (void) = NULL;

static void
override(const char *name, const char *value)
{
	SetConfigOption(name, value, PGC_SUSET, PGC_S_OVERRIDE);
}

static void
apply_session_settings(const char *synchronous_commit)
{
	override("synchronous_commit", synchronous_commit);
	override("search_path", "pg_catalog, pg_temp");
	override("session_replication_role", "replica");
	override("row_security", "off");
	override("jit", "off");
	/* needs dynamic shared memory, of which there may be none */
	override("max_parallel_workers_per_gather", "0");
	override("statement_timeout", "0");
	override("lock_timeout", "0");
	override("idle_in_transaction_session_timeout", "0");
#if PG_VERSION_NUM >= 170000
	override("transaction_timeout", "0");
#endif
	override("default_transaction_isolation", "read committed");
	override("default_transaction_read_only", "off");

	/* If the kernel writes gigabytes at once, a log flush can outlast the election timeout. */
	SetConfigOption("backend_flush_after", "1MB", PGC_SUSET, PGC_S_DYNAMIC_DEFAULT);
}

/*
 * Connect to the database of the store, but keep the settings of this process:
 * those of ALTER DATABASE and ALTER ROLE are for users.
 */
static void
connect_to_database(void)
{
	Size		size = EstimateGUCStateSpace();
	char	   *settings = palloc(size);

	SerializeGUCState(size, settings);
	BackgroundWorkerInitializeConnection(store_database, NULL, 0);

	StartTransactionCommand();
	RestoreGUCState(settings);
	override("session_authorization", GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false));
	override("role", "none");
	override("client_encoding", GetDatabaseEncodingName());
	CommitTransactionCommand();
	pfree(settings);
}

void
worker_connect(WorkerKind kind, const char *synchronous_commit)
{
	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();

	connect_to_database();
	is_worker = true;
	my_reloads = DatumGetUInt32(MyBgworkerEntry->bgw_main_arg);
	apply_session_settings(synchronous_commit);

	/* The access worker changes roles.  The others' statements tell an auditor nothing. */
	if (kind != WORKER_ACCESS)
		override("pgaudit.log", "none");
	if (!status_register(kind))
	{
		/* Two that write the same tables would be the end of consensus. */
		ereport(LOG, (errmsg("there is another %s already", MyBgworkerEntry->bgw_type)));
		proc_exit(1);
	}
}

static void
end_of_transaction(XactEvent event, void *arg)
{
	bool		pending = is_pending;

	if (event != XACT_EVENT_COMMIT && event != XACT_EVENT_ABORT)
		return;
	is_pending = false;
	if (!pending || event != XACT_EVENT_COMMIT)
		return;

	status_reset_progress();
	listeners_new_epoch();
	pg_atomic_fetch_add_u64(&progress->epoch, 1);
	for (int i = 0; i < N_WORKERS; i++)
		status_wake((WorkerKind) i);
	watchers_wake_all();
}

void
epoch_begin_at_commit(void)
{
	static bool registered = false;

	if (!registered)
		RegisterXactCallback(end_of_transaction, NULL);
	registered = true;
	is_pending = true;
}

void
worker_enter_epoch(void)
{
	my_epoch = pg_atomic_read_u64(&progress->epoch);
}

uint64
worker_epoch(void)
{
	return my_epoch;
}

void
worker_check(void)
{
	uint32		reloads = pg_atomic_read_u32(&progress->reloads);

	CHECK_FOR_INTERRUPTS();

	/* PostgreSQL discards a SIGHUP that reaches a worker before it has its handler. */
	if (ConfigReloadPending || reloads != my_reloads)
	{
		my_reloads = reloads;
		ConfigReloadPending = false;
		ProcessConfigFile(PGC_SIGHUP);
	}
	if (pg_atomic_read_u64(&progress->epoch) != my_epoch)
	{
		ereport(LOG,
				(errmsg("%s is restarting because its tables were created, dropped or replaced",
						MyBgworkerEntry->bgw_type)));
		proc_exit(0);
	}
}

/*
 * DROP EXTENSION locks the extension, and then one table after the other.  So it waits for the
 * end of our transaction before it has any, or we for its.  Otherwise either could have a
 * table that the other one wants.
 */
static void
lock_extension(void)
{
	if (OidIsValid(extension))
		LockDatabaseObject(ExtensionRelationId, extension, 0, AccessShareLock);
}

bool
worker_find_extension(void)
{
	extension = get_extension_oid("store", true);
	lock_extension();

	/* It may have been dropped meanwhile. */
	return OidIsValid(extension) && get_extension_oid("store", true) == extension;
}

void
worker_begin(const char *activity)
{
	outer_context = CurrentMemoryContext;
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	lock_extension();
	worker_check();
	PushActiveSnapshot(GetTransactionSnapshot());
	pgstat_report_activity(STATE_RUNNING, activity);
}

void
worker_commit(void)
{
	PopActiveSnapshot();
	CommitTransactionCommand();
	if (after_commit != NULL)
	{
		void		(*function) (void) = after_commit;

		after_commit = NULL;
		function();
	}
	pgstat_report_stat(false);
	pgstat_report_activity(STATE_IDLE, NULL);
	MemoryContextSwitchTo(outer_context);
}

void
worker_call_after_commit(void (*function) (void))
{
	after_commit = function;
}

char *
worker_try(const char *activity, void (*function) (void *arg), void *arg)
{
	MemoryContext context = CurrentMemoryContext;
	char	   *volatile damage = NULL;

	PG_TRY();
	{
		worker_begin(activity);
		MemoryContextSwitchTo(context);
		function(arg);
		worker_commit();
	}
	PG_CATCH();
	{
		ErrorData  *error = take_error(context);

		if (!error_may_be_damage(error->sqlerrcode))
			ReThrowError(error);
		AbortCurrentTransaction();
		MemoryContextSwitchTo(context);
		pgstat_report_activity(STATE_IDLE, NULL);
		damage = pstrdup(error->message);
		FreeErrorData(error);
	}
	PG_END_TRY();
	return damage;
}

void
worker_sleep(long timeout_ms)
{
	int			events = WL_LATCH_SET | WL_EXIT_ON_PM_DEATH;

	if (timeout_ms >= 0)
		events |= WL_TIMEOUT;
	if (!status_take_wake())
	{
		(void) WaitLatch(MyLatch, events, timeout_ms, PG_WAIT_EXTENSION);
		(void) status_take_wake();
	}
	ResetLatch(MyLatch);
}

bool
worker_is_me(void)
{
	return is_worker;
}
