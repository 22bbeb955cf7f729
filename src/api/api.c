/*-------------------------------------------------------------------------
 *
 * api.c
 *	  What the SQL functions share.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "api/statement_snapshot.h"
#include "api/plan_guard/write_calls.h"
#include "base/clock.h"
#include "commands/dbcommands.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "executor/tstoreReceiver.h"
#include "ipc/damage.h"
#include "miscadmin.h"
#include "nodes/params.h"
#include "ipc/read_index.h"
#include "membership/recovery.h"
#include "membership/standing.h"
#include "ipc/request.h"
#include "base/stats.h"
#include "ipc/node_status.h"
#include "state/access/access_cache.h"
#include "state/table/checked_scan.h"
#include "state/history/history_jump.h"
#include "storage/latch.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "state/access/row_policy.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "ipc/worker.h"

/* Replay wakes no session, so one on a standby polls the tables. */
#define STANDBY_POLL_MS	20

/* Return the tables that the apply worker writes, looked up anew when a catalog has changed. */
static List *
written_tables(void)
{
	static List *tables = NIL;
	static uint64 as_of = 0;
	uint64		changes = policy_catalog_changes();

	if (as_of != changes)
	{
		List	   *found = state_machine_tables();
		MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

		list_free(tables);
		tables = list_copy(found);
		as_of = changes;
		MemoryContextSwitchTo(caller);
	}
	return tables;
}

/*
 * Look where a strong lock would be: in the server's lock table, and so in one
 * of these lists, where those of readers and writers usually are not.
 */
static bool
has_no_strong_lock(void)
{
	for (int i = 0; i < NUM_LOCK_PARTITIONS; i++)
	{
		if (!shared_list_is_empty(&MyProc->myProcLocks[i]))
			return false;
	}
	return true;
}

/*
 * Refuse to wait for the apply worker while a lock of ours against writers
 * makes it wait for us, which the deadlock detector cannot see.
 */
static void
check_own_locks(const char *function)
{
	static const LOCKMODE modes[] = {
		ShareLock, ShareRowExclusiveLock, ExclusiveLock, AccessExclusiveLock
	};
	ListCell   *lc;

	if (has_no_strong_lock())
		return;
	foreach(lc, written_tables())
	{
		LOCKTAG		tag;

		SET_LOCKTAG_RELATION(tag, MyDatabaseId, lfirst_oid(lc));
		for (int m = 0; m < lengthof(modes); m++)
		{
			if (LockHeldByMe(&tag, modes[m], false))
				ereport(ERROR,
						(errcode(ERRCODE_OBJECT_IN_USE),
						 errmsg("cannot call %s while this transaction holds a lock on store.%s",
								function, get_rel_name(lfirst_oid(lc))),
						 errdetail("The lock keeps the apply worker from making the change this call would wait for."),
						 errhint("End the transaction first.")));
		}
	}
}

/* Refuse a call in another database than the store's, and on a node that was removed. */
static void
check_place(const char *function)
{
	if (!settings_in_store_database())
	{
		const char *database = get_database_name(MyDatabaseId);

		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot call %s in database \"%s\"", function,
						database ? database : ""),
				 errdetail("This server's store is in database \"%s\".",
						   store_database),
				 errhint("Connect to that database; to make this one the store, set store.database and restart the server.")));
	}
	if (status_is_removed())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot call %s: this node was removed from its cluster", function),
				 errdetail("Its data has not been updated since."),
				 errhint("Use a member, or set store.read_consistency to local to read stale data. Call store.rejoin() to join again.")));
}

void
api_check_member(const char *function)
{
	if (RecoveryInProgress())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot call %s on a standby", function),
				 errdetail("A physical standby is not a member of the cluster; only its primary is."),
				 errhint("Call it on any member.")));
	check_place(function);
	check_own_locks(function);
}

void
api_check_write(const char *function)
{
	api_check_member(function);
	PreventCommandIfReadOnly(function);
	write_call_check();
}

void
api_check_rebuild(const char *function)
{
	ListCell   *lc;

	if (!status_is_removed() || !settings_in_store_database())
		api_check_member(function);
	PreventCommandIfReadOnly(function);
	foreach(lc, written_tables())
	{
		LOCKTAG		tag;

		SET_LOCKTAG_RELATION(tag, MyDatabaseId, lfirst_oid(lc));
		if (LockHeldByMe(&tag, AccessShareLock, false))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("cannot call %s in a transaction that has read store.%s",
							function, get_rel_name(lfirst_oid(lc))),
					 errhint("End the transaction first.")));
	}
}

void
api_check_can_wait(const char *function, const char *hint)
{
	if (IsolationUsesXactSnapshot())
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_TRANSACTION_STATE),
				 errmsg("%s cannot wait in a transaction of isolation level \"%s\"", function,
						GetConfigOption("transaction_isolation", false, false)),
				 errdetail("Its snapshot would prevent VACUUM from removing dead rows while the "
						   "call waits."),
				 errhint("%s", hint)));
}

/* Tell whether this node's state differs; by the tables until the raft worker has looked. */
static bool
has_diverged(void)
{
	switch ((Divergence) pg_atomic_read_u32(&progress->divergence))
	{
		case DIVERGENCE_NONE:
			return false;
		case DIVERGENCE_FOUND:
			return true;
		case DIVERGENCE_UNKNOWN:
			break;
	}
	return recovery_has_diverged();
}

void
api_check_serving(void)
{
	Standing	standing = standing_current();

	if (standing != STANDING_JOINED)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_UNAVAILABLE),
				 standing == STANDING_CATCHING_UP ?
				 errmsg("this node has not caught up with its cluster yet") :
				 errmsg("this node has not joined a cluster"),
				 errdetail("Nothing was read or written."),
				 errhint("Use another member. See store.status for what this node is waiting for.")));
	if (damage_is_reported(DAMAGE_DATA))
		ereport(ERROR,
				(errcode(ERRCODE_STORE_UNAVAILABLE),
				 errmsg("this node has stopped serving, because its data is corrupt"),
				 errdetail("Nothing was read or written."),
				 errhint("Use another member. store.problems shows how this one is repaired.")));
	if (has_diverged())
		ereport(ERROR,
				(errcode(ERRCODE_STORE_UNAVAILABLE),
				 errmsg("this node has stopped serving, because its state differs from that of the other members"),
				 errdetail("Nothing was written. The data on this node might be corrupt."),
				 errhint("Use another member. Call store.rejoin() to rebuild this one.")));
}

/* Say why there is no read index. */
pg_noreturn static void
raise_no_index(void)
{
	NodeStatus *node;

	if (!status_is_detached())
		request_raise_unavailable(request_timed_out());
	node = palloc(sizeof(NodeStatus));
	status_read(node);
	ereport(ERROR,
			(errcode(ERRCODE_STORE_UNAVAILABLE),
			 errmsg("cannot read linearizably: %s", node->problems[WORKER_RAFT]),
			 errhint("See store.status and the server log; store.rejoin() rebuilds this member. Set store.read_consistency to local to read its stale data.")));
}

uint64
api_read_index(void)
{
	uint64		index;
	uint64		until_ms = status_read_lease(&index);
	instr_time	start;

	if (until_ms != 0 && monotonic_ms() < until_ms)
	{
		stats_count_request(STAT_READ, 0, 0);
		return index;
	}

	INSTR_TIME_SET_CURRENT(start);
	PG_TRY();
	{
		if (!read_index_sleep(monotonic_ms() + store_request_timeout, &index))
			raise_no_index();
	}
	PG_CATCH();
	{
		stats_count_request(STAT_READ, geterrcode(), stats_lap(&start));
		PG_RE_THROW();
	}
	PG_END_TRY();
	stats_count_request(STAT_READ, 0, stats_lap(&start));
	return index;
}

uint64
api_barrier(void)
{
	uint64		index;

	api_check_serving();
	index = api_read_index();
	if (!request_wait_applied(index, store_request_timeout))
		ereport(ERROR,
				(errcode(ERRCODE_STORE_UNAVAILABLE),
				 errmsg("this node did not catch up in time"),
				 errdetail("The cluster is at index " UINT64_FORMAT ", this node has applied up to " UINT64_FORMAT ".",
						   index, pg_atomic_read_u64(&progress->applied_index)),
				 errhint("Try again, read from another node, or set store.read_consistency to local.")));

	/* What was applied may include a revocation. */
	AcceptInvalidationMessages();
	access_check_session();
	return index;
}

void
api_begin_read(void)
{
	if (store_read_consistency == READ_LOCAL)
	{
		api_check_serving();
		return;
	}
	if (RecoveryInProgress())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot read linearizably on a standby"),
				 errdetail("A physical standby is not a member of the cluster; only its primary is."),
				 errhint("Set store.read_consistency to local, or read on a member.")));
	check_place("a linearizable read");
	check_own_locks("a linearizable read");
	(void) api_barrier();
}

/* Read the tables, and keep no lock or snapshot with which replay could conflict. */
static uint64
replayed_index(void)
{
	StatementScope scope;
	Snapshot	snapshot;
	uint64		index;

	statement_enter(&scope);
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	index = state_machine_position(snapshot).index;
	UnregisterSnapshot(snapshot);
	statement_leave(&scope);
	InvalidateCatalogSnapshot();
	return index;
}

uint64
api_applied_index(void)
{
	return RecoveryInProgress() ? replayed_index() : pg_atomic_read_u64(&progress->applied_index);
}

bool
api_sleep_until_applied(uint64 index, uint64 deadline)
{
	while (RecoveryInProgress())
	{
		ResetLatch(MyLatch);
		if (replayed_index() >= index)
			return true;
		if (monotonic_ms() >= deadline)
			return false;
		(void) latch_sleep(Min(deadline, monotonic_ms() + STANDBY_POLL_MS));
	}
	return request_wait_applied(index, deadline_left_ms(deadline));
}

void
api_wait_applied(int64 index, long timeout_ms)
{
	if (!api_sleep_until_applied((uint64) index, monotonic_ms() + timeout_ms))
		ereport(ERROR,
				(errcode(ERRCODE_STORE_TOO_NEW),
				 errmsg("this node has not reached resource version " INT64_FORMAT, index),
				 errdetail("It has applied up to " UINT64_FORMAT ".", api_applied_index()),
				 errhint("Try again, or wait longer.")));
}

/* Ask the tables first: a standby has no progress of its own, but they say how far they are. */
Snapshot
api_snapshot_at(int64 index, AppliedPosition *position)
{
	Snapshot	snapshot;

	api_begin_read();
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	*position = state_machine_position(snapshot);
	if (position->index >= (uint64) index)
		return snapshot;

	UnregisterSnapshot(snapshot);
	if (RecoveryInProgress())
		ereport(ERROR,
				(errcode(ERRCODE_STORE_TOO_NEW),
				 errmsg("this standby has not reached resource version " INT64_FORMAT, index),
				 errdetail("It has replayed up to " UINT64_FORMAT ".", position->index),
				 errhint("Try again later.")));
	check_own_locks("a read at a later resource version");
	api_wait_applied(index, store_request_timeout);
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	*position = state_machine_position(snapshot);
	return snapshot;
}

uint64
api_floor(void)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	AppliedPosition position = state_machine_position(snapshot);
	uint64		floor = history_resume_floor(snapshot, &position);

	UnregisterSnapshot(snapshot);
	return floor;
}

void
api_check_floor(int64 index, uint64 floor)
{
	if ((uint64) index < floor)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_GONE),
				 errmsg("resource version " INT64_FORMAT " is too old", index),
				 errdetail("The history begins at " UINT64_FORMAT ".", floor),
				 errhint("Read the newest state.")));
}

void
api_check_argument(FunctionCallInfo fcinfo, int argno, const char *name)
{
	if (PG_ARGISNULL(argno))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("argument \"%s\" must not be null", name)));
}

int64
api_check_number(int64 value, const char *name)
{
	if (value < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("argument \"%s\" must not be negative", name)));
	return value;
}

char *
api_text_argument(FunctionCallInfo fcinfo, int argno, const char *name)
{
	api_check_argument(fcinfo, argno, name);
	return text_to_cstring(PG_GETARG_TEXT_PP(argno));
}

char *
api_optional_text(FunctionCallInfo fcinfo, int argno)
{
	return PG_ARGISNULL(argno) ? NULL : text_to_cstring(PG_GETARG_TEXT_PP(argno));
}

long
api_interval_ms(Interval *interval, const char *name)
{
	double		ms = interval->time / 1000.0 +
		((double) interval->day + 30.0 * interval->month) * (SECS_PER_DAY * 1000.0);

	if (ms < 0 || ms > INT_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("argument \"%s\" is out of range", name),
				 errdetail("It must be from 0 to %d milliseconds.", INT_MAX)));
	return (long) ms;
}

int
api_limit_locks(void)
{
	int			level = NewGUCNestLevel();
	int			limit = Max(store_request_timeout, 1);

	if (LockTimeout == 0 || LockTimeout > limit)
		(void) set_config_option("lock_timeout", psprintf("%d", limit), PGC_USERSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
	return level;
}

/* Clients try another member after RS503, and nothing has been submitted yet. */
static void
report_as_unavailable(void *arg)
{
	if (geterrcode() != ERRCODE_LOCK_NOT_AVAILABLE)
		return;
	errcode(ERRCODE_STORE_UNAVAILABLE);
	errdetail("A table of the store stayed locked for %d ms (store.request_timeout). Nothing was written.",
			  store_request_timeout);
	errhint("Try again, preferably on another member.");
}

void
api_begin_lookup(LimitedLookup *lookup)
{
	int			own_timeout = LockTimeout;

	lookup->level = api_limit_locks();
	lookup->callback = (ErrorContextCallback)
	{
		.previous = error_context_stack, .callback = report_as_unavailable
	};

	/* The caller's own lock_timeout has its usual effect. */
	if (LockTimeout != own_timeout)
		error_context_stack = &lookup->callback;
}

void
api_end_lookup(LimitedLookup *lookup)
{
	error_context_stack = lookup->callback.previous;
	AtEOXact_GUC(true, lookup->level);
}

int
api_open_queries(void)
{
	int			level;

	SPI_connect();
	level = NewGUCNestLevel();
	(void) set_config_option("jit", "off", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE,
							 true, 0, false);
	return level;
}

void
api_close_queries(int level)
{
	AtEOXact_GUC(true, level);
	SPI_finish();
}

void
api_return_query(FunctionCallInfo fcinfo, const char *query, const SqlArguments *arguments,
				 Snapshot snapshot, bool by_index)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	SPIExecuteOptions options = {
		.params = makeParamList(arguments->n),
		.read_only = true,
		.dest = CreateTuplestoreDestReceiver()
	};
	int			level = api_open_queries();

	if (by_index)
		checked_scan_avoid_seqscan();
	for (int i = 0; i < arguments->n; i++)
		options.params->params[i] = (ParamExternData)
	{
		.value = arguments->values[i], .ptype = arguments->types[i], .pflags = PARAM_FLAG_CONST
	};
	SetTuplestoreDestReceiverParams(options.dest, result->setResult, CurrentMemoryContext,
									false, NULL, NULL);
	PushActiveSnapshot(snapshot);
	if (SPI_execute_extended(query, &options) != SPI_OK_SELECT)
		elog(ERROR, "could not read the store");
	PopActiveSnapshot();
	api_close_queries(level);
}
