/*-------------------------------------------------------------------------
 *
 * launcher.c
 *	  Starts the workers, and starts them again.
 *
 * The launcher is the one process the postmaster knows from the start.  It
 * connects to no database, so it can see that store.database does not exist and
 * wait for it, where a worker could only fail.  A worker that ends, for whatever
 * reason, is started again, at most once a second.  The resolver and the copy,
 * etcd, cluster, check and access workers are started only when they have something to do.
 * The flush worker only saves time, so it runs only while no other lacks a slot.
 *
 * As it waits for nothing, it also looks whether the others get on, and which
 * sessions block them, and starts checkpoints.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/worker_start.h"

#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "membership/lock_conflict.h"
#include "membership/standing.h"
#include "catalog/pg_database.h"
#include "base/clock.h"
#include "ipc/callers.h"
#include "ipc/member_sessions.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "postmaster/bgwriter.h"
#include "postmaster/interrupt.h"
#include "postmaster/postmaster.h"
#include "transport/resolver.h"
#include "ipc/deletion_status.h"
#include "ipc/copy_status.h"
#include "storage/ipc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "workers/access_worker.h"
#include "workers/check_worker.h"

#define RESTART_MS			1000
#define SLOT_RETRY_MS		5000

/* How often it looks at what goes on, if nothing wakes it. */
#define WATCH_MS			500
#define IDLE_WATCH_MS		2000

typedef struct WorkerEntry
{
	WorkerKind	kind;
	const char *type;
	const char *function;
	BackgroundWorkerHandle *handle; /* NULL: not running */
	uint64		start_at;		/* not before this time */
} WorkerEntry;

static WorkerEntry workers[] = {
	{WORKER_RAFT, "store raft worker", "store_raft_main", NULL, 0},
	{WORKER_APPLY, "store apply worker", "store_apply_main", NULL, 0},
	{WORKER_NOTIFY, "store notify worker", "store_notify_main", NULL, 0},
	{WORKER_COPY, "store copy worker", "store_copy_main", NULL, 0},
	{WORKER_RESOLVER, "store resolver", "store_resolver_main", NULL, 0},
	{WORKER_ETCD, "store etcd worker", "store_etcd_main", NULL, 0},
	{WORKER_CLUSTER, "store cluster worker", "store_cluster_main", NULL, 0},
	{WORKER_ACCESS, "store access worker", "store_access_main", NULL, 0},
	{WORKER_DELETION, "store deletion worker", "store_deletion_main", NULL, 0},
	{WORKER_CHECK, "store check worker", "store_check_main", NULL, 0},
	{WORKER_FLUSH, "store flush worker", "store_flush_main", NULL, 0}
};

static WorkerEntry *const flush_worker = &workers[lengthof(workers) - 1];

static void
describe_worker(BackgroundWorker *worker, const char *type, const char *function)
{
	memset(worker, 0, sizeof(*worker));
	strlcpy(worker->bgw_name, type, BGW_MAXLEN);
	strlcpy(worker->bgw_type, type, BGW_MAXLEN);
	strlcpy(worker->bgw_library_name, "store", sizeof(worker->bgw_library_name));
	strlcpy(worker->bgw_function_name, function, BGW_MAXLEN);
	worker->bgw_flags = BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION;
	worker->bgw_start_time = BgWorkerStart_RecoveryFinished;
}

void
launcher_register(void)
{
	BackgroundWorker worker;

	/* pg_upgrade drops and makes every database, and nothing may be written meanwhile. */
	if (IsBinaryUpgrade)
		return;
	describe_worker(&worker, "store launcher", "store_launcher_main");
	worker.bgw_restart_time = RESTART_MS / 1000;
	RegisterBackgroundWorker(&worker);
}

/* Scan pg_database as the autovacuum launcher does, without a database to read its indexes. */
static bool
database_exists(void)
{
	bool		exists = false;
	Relation	rel;
	TableScanDesc scan;
	HeapTuple	tuple;

	StartTransactionCommand();
	(void) GetTransactionSnapshot();
	rel = table_open(DatabaseRelationId, AccessShareLock);
	scan = table_beginscan_catalog(rel, 0, NULL);
	while (!exists && (tuple = heap_getnext(scan, ForwardScanDirection)) != NULL)
	{
		Form_pg_database database = (Form_pg_database) GETSTRUCT(tuple);

		exists = database->datallowconn &&
			strcmp(NameStr(database->datname), store_database) == 0;
	}
	table_endscan(scan);
	table_close(rel, AccessShareLock);
	CommitTransactionCommand();
	return exists;
}

static bool
start_worker(WorkerEntry *entry)
{
	BackgroundWorker worker;

	Assert(status_is_worker(WORKER_LAUNCHER) && entry->handle == NULL);
	describe_worker(&worker, entry->type, entry->function);
	worker.bgw_restart_time = BGW_NEVER_RESTART;
	worker.bgw_notify_pid = MyProcPid;
	worker.bgw_main_arg = UInt32GetDatum(pg_atomic_read_u32(&progress->reloads));
	return RegisterDynamicBackgroundWorker(&worker, &entry->handle);
}

/* Summarize who the members are and which of them are connected. */
static uint64
members_digest(const NodeStatus *node)
{
	uint64		digest = 0;

	for (uint32 i = 0; i < node->n_members; i++)
		digest = digest * 1000003 + 2 * node->members[i].member.id +
			node->members[i].connection.connected;
	return digest;
}

/*
 * Tell whether to run the member check: on schedule, and when a member comes or goes.  A single
 * node without TLS or a member list has nothing to check.
 */
static bool
is_check_due(uint64 now)
{
	static NodeStatus node;
	static uint64 last_digest;

	if (standing_published() != STANDING_JOINED)
		return standing_published() == STANDING_CATCHING_UP && !callers_address_is_confirmed() &&
			!status_is_detached();
	status_read(&node);
	if (members_digest(&node) != last_digest)
		pg_atomic_write_u64(&progress->check_due_ms, 0);
	last_digest = members_digest(&node);
	return node.running && now >= pg_atomic_read_u64(&progress->check_due_ms) &&
		(node.n_members > 1 || EnableSSL || store_initial_cluster[0] != '\0' ||
		 node.problems[PROBLEM_MEMBER_CHECK][0] != '\0');
}

static bool
is_repair_due(uint64 now)
{
	return (pg_atomic_read_u32(&progress->may_need_repair) || damage_log_is_open()) &&
		(status_is_active() || status_is_detached()) &&
		now >= pg_atomic_read_u64(&progress->repair_due_ms);
}

/* Tell whether there is something to do for this worker, not before *start_at. */
static bool
is_needed(WorkerEntry *entry, uint64 now)
{
	CopyRequest request;
	uint64		delay_ms;

	if (entry->kind == WORKER_RESOLVER)
		return resolver_is_wanted();
	if (entry->kind == WORKER_ETCD)
		return store_etcd_listen[0] != '\0';
	if (entry->kind == WORKER_CLUSTER)
		return standing_joins_by_itself() || is_repair_due(now) || is_check_due(now);
	if (entry->kind == WORKER_ACCESS)
		return access_worker_is_due();
	if (entry->kind == WORKER_CHECK)
		return check_worker_is_due(now);
	if (entry->kind == WORKER_DELETION)
		return deletion_status().phase == DELETION_WANTED;
	if (entry->kind != WORKER_COPY)
		return true;
	if (!copy_is_wanted(&request, now,
						COPY_REQUEST_BEATS * store_heartbeat_interval, &delay_ms))
		return false;
	entry->start_at = Max(entry->start_at, now + delay_ms);
	return true;
}

static void
forget_if_stopped(WorkerEntry *entry)
{
	pid_t		pid;

	if (entry->handle != NULL && GetBackgroundWorkerPid(entry->handle, &pid) == BGWH_STOPPED)
	{
		pfree(entry->handle);
		entry->handle = NULL;
	}
}

static void
do_without_flush_worker(uint64 now)
{
	static bool reported = false;

	if (flush_worker->handle != NULL)
		TerminateBackgroundWorker(flush_worker->handle);
	flush_worker->start_at = now + SLOT_RETRY_MS;
	if (!reported)
		ereport(LOG,
				(errmsg("no background worker slot is left for the %s", flush_worker->type),
				 errdetail("Writes are slower without it."),
				 errhint("You might need to increase max_worker_processes.")));
	reported = true;
}

/*
 * Forget workers that have ended, start those that are due.  Returns how long
 * to sleep at most.
 */
static long
tend_workers(long sleep_ms)
{
	uint64		now = monotonic_ms();

	forget_if_stopped(flush_worker);
	for (int i = 0; i < lengthof(workers); i++)
	{
		WorkerEntry *entry = &workers[i];

		forget_if_stopped(entry);
		if (entry->handle != NULL || !is_needed(entry, now))
			continue;

		/*
		 * A worker of an earlier launcher is still there.  When it ends, no
		 * process tells us.
		 */
		if (status_worker_pid(entry->kind) != 0)
			entry->start_at = now + RESTART_MS;
		if (now >= entry->start_at)
		{
			/* not again within a second, whenever it ends */
			entry->start_at = now + RESTART_MS;
			if (start_worker(entry))
				continue;
			if (entry == flush_worker || flush_worker->handle != NULL)
			{
				/* If it has the slot, its end wakes us. */
				entry->start_at = now;
				do_without_flush_worker(now);
				continue;
			}
			status_set_problem(WORKER_LAUNCHER, HEALTH_NO_WORKER_SLOT,
							   "no free background worker slot: increase max_worker_processes, first on any standbys");
			ereport(LOG,
					(errmsg("could not start the %s", entry->type),
					 errhint("You might need to increase max_worker_processes.")));
			entry->start_at = now + SLOT_RETRY_MS;
		}
		sleep_ms = Min(sleep_ms, (long) (entry->start_at - now));
	}
	return sleep_ms;
}

/* Tell whether every worker is there without which something stays undone. */
static bool
all_running(void)
{
	for (int i = 0; i < lengthof(workers); i++)
	{
		if (&workers[i] != flush_worker && workers[i].handle == NULL &&
			is_needed(&workers[i], monotonic_ms()))
			return false;
	}
	return true;
}

/*
 * Limit the WAL that a restart after a crash replays.  max_wal_size would do that too, but it is
 * also the limit for recycled segments: a busy server would create some during each checkpoint,
 * and commits wait for that.
 */
static void
tend_checkpoints(void)
{
	static XLogRecPtr requested_after = InvalidXLogRecPtr;
	XLogRecPtr	redo = GetRedoRecPtr();

	if (store_checkpoint_distance == 0 || redo == requested_after ||
		GetXLogInsertRecPtr() - redo < (uint64) store_checkpoint_distance * 1024 * 1024)
		return;
	requested_after = redo;
	RequestCheckpoint(0);
}

/* Return the time until the next look.  A lock wait is always seen before its limit has passed. */
static long
watch_interval_ms(void)
{
	static uint64 last_applied;
	uint64		applied = pg_atomic_read_u64(&progress->applied_index);
	bool		is_idle = applied == last_applied && standing_published() != STANDING_CATCHING_UP &&
		applied >= pg_atomic_read_u64(&progress->commit_index) && !server_is_stopping();

	last_applied = applied;
	for (int i = 0; i < lengthof(workers); i++)
		is_idle = is_idle && status_worker_waits_since(workers[i].kind) == 0;
	return is_idle ? Max(Min(store_max_apply_delay, IDLE_WATCH_MS), WATCH_MS) : WATCH_MS;
}

/* See that the other processes get on. */
static void
watch(MemoryContext context)
{
	MemoryContext caller = MemoryContextSwitchTo(context);

	status_measure_lag();
	lock_conflict_tend();
	member_sessions_tend_shutdown();
	tend_checkpoints();
	MemoryContextSwitchTo(caller);
	MemoryContextReset(context);
}

void
store_launcher_main(Datum arg)
{
	MemoryContext watch_context;
	bool		reported = false;

	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	BackgroundWorkerInitializeConnection(NULL, NULL, 0);
	if (!status_register(WORKER_LAUNCHER))
		proc_exit(1);
	MarkGUCPrefixReserved("store");	/* logs the misspelled settings */
	watch_context = AllocSetContextCreate(CurrentMemoryContext, "store launcher watch",
										  ALLOCSET_DEFAULT_SIZES);

	for (;;)
	{
		long		sleep_ms = WATCH_MS;

		CHECK_FOR_INTERRUPTS();
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			ProcessConfigFile(PGC_SIGHUP);
			pg_atomic_fetch_add_u32(&progress->reloads, 1);
			pg_atomic_write_u64(&progress->check_due_ms, 0);
			pg_atomic_write_u64(&progress->repair_due_ms, 0);
		}

		if (all_running() || database_exists())
		{
			reported = false;
			sleep_ms = tend_workers(watch_interval_ms());
			if (all_running())
				status_clear_problem(WORKER_LAUNCHER);
		}
		else
		{
			if (!reported)
				ereport(LOG,
						(errmsg("store is waiting for database \"%s\"", store_database),
						 errhint("Create the database, or set store.database to another one.")));
			reported = true;
		}
		watch(watch_context);
		worker_sleep(sleep_ms);
	}
}
