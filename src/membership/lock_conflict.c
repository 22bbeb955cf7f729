/*-------------------------------------------------------------------------
 *
 * lock_conflict.c
 *	  Keep sessions from holding up the store's workers for ever.
 *
 * A worker waits for locks as any session does, and the sessions that hold them
 * may be slow or forgotten.  As recovery does on a hot standby, the store lets
 * them finish for a while (store.max_apply_delay), then cancels what they are
 * running, and if that does not help (a session that is idle in a transaction has
 * nothing to cancel), ends the session.
 *
 * The launcher does this, because it has no tables to wait for.
 *
 * The session that holds a lock is ended, and not one that waits for it in front
 * of our worker: an ALTER TABLE behind an idle reader is in the way, too, but will
 * be through as soon as the reader has gone.  The exception is a holder that awaits
 * its own write, which would take effect although the rest of its transaction fails,
 * or the copy worker, which cannot finish without the raft worker.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/lock_conflict.h"

#include "catalog/pg_extension.h"
#include "base/clock.h"
#include "ipc/end_session.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "nodes/pg_list.h"
#include "ipc/copy_status.h"
#include "base/stats.h"
#include "ipc/node_status.h"
#include "ipc/request.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/wait_event.h"

/* Shorter waits are not worth a word. */
#define NAMED_AFTER_MS	500

/* A session that is in the way again after that is canceled again first. */
#define FORGET_MS	10000

/*
 * Not the notify worker: the lock that it may wait for is held by sessions that are
 * committing.
 */
static const struct
{
	WorkerKind	kind;
	const char *name;
}			workers[] = {
	{WORKER_RAFT, "raft worker"},
	{WORKER_APPLY, "apply worker"},
	{WORKER_COPY, "copy worker"},
	{WORKER_DELETION, "deletion worker"}
};

/* The sessions whose statement was canceled last. */
static struct
{
	int			pid;
	uint64		at_ms;
}			canceled[16];
static uint32 n_canceled;

static bool
was_canceled(int pid, uint64 now_ms)
{
	for (int i = 0; i < lengthof(canceled); i++)
	{
		if (canceled[i].pid == pid && now_ms - canceled[i].at_ms < FORGET_MS)
			return true;
	}
	return false;
}

/* Tell whether a process is a worker, or sends a copy, which has to be.  A check can wait. */
static bool
is_of_store(int pid)
{
	CopySent sent[COPY_MAX_SENDERS];

	for (int kind = 0; kind < N_WORKERS; kind++)
	{
		if (kind != WORKER_CHECK && kind != WORKER_ACCESS &&
			pid == status_worker_pid((WorkerKind) kind))
			return true;
	}
	copy_sent(sent);
	for (int i = 0; i < COPY_MAX_SENDERS; i++)
	{
		if (pid == sent[i].pid)
			return true;
	}
	return false;
}

void
lock_conflict_stop(int pid, EndReason reason)
{
	uint64		now_ms = monotonic_ms();
	bool		again = was_canceled(pid, now_ms);

	/* Nothing but ROLLBACK PREPARED ends a prepared transaction. */
	if (pid == 0 || is_of_store(pid))
		return;
	ereport(LOG,
			(errmsg(again ? "terminating process %d" : "canceling statement of process %d", pid),
			 errdetail_internal("%s", end_session_detail(reason))));
	stats_add(again ? STAT_BLOCKERS_TERMINATED : STAT_BLOCKERS_CANCELED, 1);
	stats_set(STAT_LAST_BLOCKER_TIME, (uint64) GetCurrentTimestamp());
	stats_set(STAT_LAST_BLOCKER_PID, (uint64) pid);

	if (again)
		end_session(pid, reason);
	else
	{
		canceled[n_canceled % lengthof(canceled)].pid = pid;
		canceled[n_canceled++ % lengthof(canceled)].at_ms = now_ms;
		end_session_statement(pid, reason);
	}
}

/* ------------------------------------------------------------------------
 * Who holds what
 * ------------------------------------------------------------------------
 */

static List *find_blockers(const LockData *locks, int waiter, List *pids);

static bool
is_same_lock(const LOCKTAG *a, const LOCKTAG *b)
{
	return memcmp(a, b, sizeof(LOCKTAG)) == 0;
}

/* Add the processes that hold a lock against this mode; 0: a prepared transaction. */
static List *
find_holders(const LockData *locks, const LOCKTAG *tag, LOCKMODE wanted, int waiter, List *pids)
{
	for (int i = 0; i < locks->nelements; i++)
	{
		const LockInstanceData *lock = &locks->locks[i];
		bool		conflicts = false;

		if (lock->leaderPid == waiter || !is_same_lock(&lock->locktag, tag))
			continue;
		for (LOCKMODE mode = 1; mode <= MaxLockMode; mode++)
			conflicts = conflicts || ((lock->holdMask & LOCKBIT_ON(mode)) != 0 &&
									  DoLockModesConflict(mode, wanted));
		if (!conflicts)
			continue;

		/* The lock on a row is held by the first of those who wait for another's. */
		if (tag->locktag_type == LOCKTAG_TUPLE)
			pids = find_blockers(locks, lock->pid, pids);
		else
			pids = list_append_unique_int(pids, lock->leaderPid);
	}
	return pids;
}

/* Return the lock that a process waits for, or NULL. */
static const LockInstanceData *
find_wanted(const LockData *locks, int waiter)
{
	for (int i = 0; i < locks->nelements; i++)
	{
		if (locks->locks[i].pid == waiter && locks->locks[i].waitLockMode != NoLock)
			return &locks->locks[i];
	}
	return NULL;
}

/* Tell whether another process has requested the same lock in a conflicting mode. */
static bool
is_rival(const LockInstanceData *lock, const LockInstanceData *wanted)
{
	return lock->pid != wanted->pid && lock->waitLockMode != NoLock &&
		is_same_lock(&lock->locktag, &wanted->locktag) &&
		DoLockModesConflict(lock->waitLockMode, wanted->waitLockMode);
}

/*
 * Add who holds the lock a process waits for, or what a conflicting request
 * before it waits for.
 */
static List *
find_blockers(const LockData *locks, int waiter, List *pids)
{
	const LockInstanceData *wanted = find_wanted(locks, waiter);
	int			n_before = list_length(pids);

	if (wanted == NULL)
		return pids;
	pids = find_holders(locks, &wanted->locktag, wanted->waitLockMode, waiter, pids);
	if (list_length(pids) > n_before)
		return pids;
	for (int i = 0; i < locks->nelements; i++)
	{
		const LockInstanceData *lock = &locks->locks[i];

		if (is_rival(lock, wanted))
			pids = find_holders(locks, &lock->locktag, lock->waitLockMode, lock->pid, pids);
	}
	return pids;
}

/* ------------------------------------------------------------------------
 * What follows
 * ------------------------------------------------------------------------
 */

bool
lock_conflict_is_awaited(void)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "store locks",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(context);
	const LockData *locks = GetLockStatusData();
	bool		found = false;

	for (int i = 0; i < locks->nelements && !found; i++)
	{
		const LockInstanceData *lock = &locks->locks[i];

		/* CREATE INDEX CONCURRENTLY waits for virtual transactions, and blocks no process. */
		found = lock->waitLockMode != NoLock &&
			lock->locktag.locktag_type != LOCKTAG_VIRTUALTRANSACTION &&
			list_member_int(find_blockers(locks, lock->pid, NIL), MyProcPid);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(context);
	return found;
}

void
lock_conflict_spare_me(void)
{
	LockSharedObject(ExtensionRelationId, InvalidOid, 0, AccessShareLock);
}

static bool
is_spared(int pid)
{
	PGPROC	   *proc = BackendPidGetProc(pid);
	uint32		wait_class = proc ? proc->wait_event_info & 0xFF000000 : 0;
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, InvalidOid, ExtensionRelationId, InvalidOid, 0);
	return wait_class != PG_WAIT_CLIENT && wait_class != PG_WAIT_LOCK &&
		list_member_int(find_holders(GetLockStatusData(), &tag, AccessExclusiveLock, 0, NIL), pid);
}

static void
stop_all(const List *pids, EndReason reason)
{
	ListCell   *cell;

	foreach(cell, pids)
	{
		if (!is_spared(lfirst_int(cell)))
			lock_conflict_stop(lfirst_int(cell), reason);
	}
}

/* Tell whether this worker has been waiting for a lock for so long. */
static bool
has_waited(WorkerKind kind, int limit_ms)
{
	TimestampTz since = status_worker_waits_since(kind);

	return since != 0 && TimestampDifferenceExceeds(since, GetCurrentTimestamp(), limit_ms);
}

/* Return the sessions whose requests for a lock keep a worker from it. */
static List *
find_rivals(const LockData *locks, int worker)
{
	const LockInstanceData *wanted = find_wanted(locks, worker);
	List	   *pids = NIL;

	for (int i = 0; i < locks->nelements; i++)
	{
		const LockInstanceData *lock = &locks->locks[i];

		if (is_rival(lock, wanted) && !is_of_store(lock->pid))
			pids = list_append_unique_int(pids, lock->leaderPid);
	}
	return pids;
}

/* Tell whether a process keeps its locks until the worker has served it, and must not be ended. */
static bool
depends_on(int holder, int worker)
{
	return request_is_in_flight(holder) ||
		(worker == status_worker_pid(WORKER_RAFT) && holder != 0 &&
		 holder == status_worker_pid(WORKER_COPY));
}

static void
unblock(int worker)
{
	const LockData *locks = GetLockStatusData();
	List	   *holders = find_blockers(locks, worker, NIL);
	List	   *rivals = NIL;
	ListCell   *cell;

	foreach(cell, holders)
	{
		if (rivals == NIL && depends_on(lfirst_int(cell), worker))
			rivals = find_rivals(locks, worker);
	}
	if (rivals != NIL)
		stop_all(rivals, END_BLOCKS_WRITER);
	else
		stop_all(holders, END_BLOCKS_WORKER);
}

void
lock_conflict_tend(void)
{
	for (int i = 0; i < lengthof(workers); i++)
	{
		if (has_waited(workers[i].kind, store_max_apply_delay))
			unblock(status_worker_pid(workers[i].kind));
	}
}

void
lock_conflict_stop_users(Oid table)
{
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, table);
	stop_all(find_holders(GetLockStatusData(), &tag, AccessExclusiveLock, MyProcPid, NIL),
			 END_BLOCKS_CLEANING);
}

/* Say what a worker waits for; NULL if it does not wait any more. */
static const char *
describe_wait(int pid, const char *worker)
{
	const LockData *locks = GetLockStatusData();
	const LockInstanceData *wanted = find_wanted(locks, pid);
	List	   *holders = find_blockers(locks, pid, NIL);
	StringInfoData text;
	ListCell   *cell;

	if (holders == NIL)
		return NULL;
	initStringInfo(&text);
	appendStringInfo(&text, "the %s waits for a lock", worker);
	if (wanted->locktag.locktag_type == LOCKTAG_RELATION)
	{
		const char *table = get_rel_name(wanted->locktag.locktag_field2);

		appendStringInfo(&text, " on \"%s\"", table ? table : "");
	}
	foreach(cell, holders)
	{
		appendStringInfoString(&text, cell == list_head(holders) ? " held by " : ", ");
		if (lfirst_int(cell) == 0)
			appendStringInfoString(&text, "a prepared transaction");
		else
			appendStringInfo(&text, "process %d", lfirst_int(cell));
	}
	return text.data;
}

const char *
lock_conflict_problem(void)
{
	const char *problem = NULL;

	for (int i = 0; i < lengthof(workers) && problem == NULL; i++)
	{
		if (has_waited(workers[i].kind, NAMED_AFTER_MS))
			problem = describe_wait(status_worker_pid(workers[i].kind), workers[i].name);
	}
	return problem;
}
