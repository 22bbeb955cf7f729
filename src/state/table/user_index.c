/*-------------------------------------------------------------------------
 *
 * user_index.c
 *	  Indexes that users add to the store's tables.
 *
 * Such an index can raise any error: a row is too long for it, equals another
 * one, or does not suit a function.  Members may have different indexes, so none
 * of this may decide whether a row is stored, nor stop the worker that stores it.
 *
 * So rows go to the table and to the store's own indexes first.  Then they go to
 * those of users, within a subtransaction.  It costs little, because entries of
 * an index need no transaction id.  An error rolls it back and takes the index
 * out of service, in the transaction that stores the rows, and in the state that
 * DROP INDEX CONCURRENTLY gives an index before it removes it: dead, so that no
 * session opens it any more.  One that is merely invalid would still be
 * maintained, and fail again.  What other indexes got stays in them: entries of
 * indexes are not rolled back.
 *
 * An index must be complete for every snapshot that reads it.  So it is locked
 * against readers, but they are not waited for longer than a moment, for they may
 * be waiting for us.  A transaction that goes on with its lock reads well as long
 * as its snapshot lasts; before its next statement it is made to look at the
 * catalog again, so that it leaves the index alone, too.
 *
 * What need not happen again, such as a lack of memory, is tried again first.  If it
 * was raised by a function, the entry was not made yet, and that is done at once.  In
 * the insertion itself it may be there or not, so the transaction is repeated.
 *
 * Functions have some time; those that take longer are canceled, and one that ends
 * the process is found by the next.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "state/table/user_index.h"

#include "access/genam.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "base/compat.h"
#include "executor/executor.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "ipc/node_status.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/procsignal.h"
#include "state/table/user_code.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/wait_event.h"
#include "ipc/worker.h"

/* What the functions of an index may take, and for each row more. */
#define PATIENCE_US		150000
#define ROW_US			5000

/* What the insertion itself may take, on a disk that is slow. */
#define INSERT_US		10000000

/* How long to wait for sessions that read an index. */
#define LOCK_MS			100

typedef struct UserIndex
{
	Oid			oid;
	Relation	rel;			/* NULL: not open */
	IndexInfo  *info;			/* NULL: not prepared */
	int64		left_us;		/* what its functions may still take */
	bool		retried;		/* its functions have had their second chance */
} UserIndex;

typedef void (*Action) (UserIndexes *all, UserIndex *index);

struct UserIndexes
{
	Relation	table;
	EState	   *estate;			/* for the functions */

	/* what is being done, and with which index */
	Action		action;
	int			current;

	/* the rows to insert, and the one at which we are */
	TupleTableSlot **rows;
	int			n_rows;
	int			row;
	bool		inserting;		/* its entry may be there or not */
	bool		update;
	bool		only_summarizing;

	int			n_indexes;
	UserIndex	indexes[FLEXIBLE_ARRAY_MEMBER];
};

/* Taken out of service in this transaction while sessions had them locked. */
static List *in_use = NIL;

/* ------------------------------------------------------------------------
 * Out of service
 * ------------------------------------------------------------------------
 */

/*
 * Tell whether no index of users is maintained on a table: the raft worker runs
 * nothing of others.
 */
static bool
is_private(Relation table)
{
	return strncmp(RelationGetRelationName(table), "raft_", 5) == 0;
}

static bool
lock_against_readers(Oid index, int patience_ms)
{
	for (int i = 0; !ConditionalLockRelationOid(index, AccessExclusiveLock); i++)
	{
		if (i >= patience_ms)
			return false;
		(void) WaitLatch(NULL, WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, 1, PG_WAIT_EXTENSION);
	}
	return true;
}

/* Note it for store.status.problem; reason may be NULL. */
static void
note_out_of_service(Relation table, Oid index, const char *reason)
{
	status_add_stopped_index(index,
							 psprintf("index \"%s\" of table \"%s.%s\" is out of service%s%s%s",
									  get_rel_name(index), STORE_SCHEMA,
									  RelationGetRelationName(table),
									  is_private(table) ? "" : " until REINDEX INDEX",
									  reason ? ": " : "", reason ? reason : ""));
}

/* Make sessions look at the catalog again, for an index that went out of service. */
static void
wake_users(void)
{
	LockData   *locks;

	locks = GetLockStatusData();
	for (int i = 0; i < locks->nelements; i++)
	{
		const LockInstanceData *lock = &locks->locks[i];

		if (lock->locktag.locktag_type == LOCKTAG_RELATION &&
			list_member_oid(in_use, lock->locktag.locktag_field2) &&
			lock->holdMask != 0)
			(void) SendProcSignal(lock->pid, PROCSIG_CATCHUP_INTERRUPT, INVALID_PROC_NUMBER);
	}
	pfree(locks->locks);
	pfree(locks);
	list_free(in_use);
	in_use = NIL;
}

static void
take_out_of_service(Relation table, Oid index, const char *reason)
{
	const char *name = get_rel_name(index);

	if (!lock_against_readers(index, is_private(table) ? 0 : LOCK_MS))
	{
		MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

		in_use = lappend_oid(in_use, index);
		MemoryContextSwitchTo(caller);
		worker_call_after_commit(wake_users);
	}
	index_set_state_flags(index, INDEX_DROP_CLEAR_VALID);
	CommandCounterIncrement();
	index_set_state_flags(index, INDEX_DROP_SET_DEAD);
	CacheInvalidateRelcache(table);
	CommandCounterIncrement();

	note_out_of_service(table, index, reason);
	ereport(WARNING,
			(errmsg("index \"%s\" of table \"%s.%s\" is out of service",
					name, STORE_SCHEMA, RelationGetRelationName(table)),
			 errdetail_internal("%s", reason),
			 is_private(table) ? errhint("Drop it.") :
			 errhint("Drop the index, or fix the cause and run REINDEX INDEX %s.",
					 quote_qualified_identifier(STORE_SCHEMA, name))));
}

/* Name what an earlier start of the server took out of service. */
void
user_indexes_recall(Relation table)
{
	Relation	catalog = table_open(IndexRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_index_indrelid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(RelationGetRelid(table)));
	scan = systable_beginscan(catalog, IndexIndrelidIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_index index = (Form_pg_index) GETSTRUCT(tuple);

		if (!index->indislive && !status_knows_stopped_index(index->indexrelid))
			note_out_of_service(table, index->indexrelid, NULL);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

/* ------------------------------------------------------------------------
 * Errors
 * ------------------------------------------------------------------------
 */

/* Return what the row is about, as in "ConfigMap default/web". */
static char *
resource_name(TupleTableSlot *row)
{
	static const char *const columns[] = {"kind", "namespace", "name"};
	char	   *parts[lengthof(columns)] = {NULL};

	for (int i = 0; i < lengthof(columns); i++)
	{
		int			column = SPI_fnumber(row->tts_tupleDescriptor, columns[i]);
		bool		isnull;
		Datum		value;

		if (column <= 0)
			continue;
		value = slot_getattr(row, column, &isnull);
		if (!isnull)
			parts[i] = TextDatumGetCString(value);
	}
	return psprintf("%s %s%s%s", parts[0] ? parts[0] : "a row",
					parts[1] ? parts[1] : "", parts[1] ? "/" : "", parts[2] ? parts[2] : "");
}

/* The deletion worker is the only one that writes beside another. */
static bool
is_deletion_worker(void)
{
	return status_worker_pid(WORKER_DELETION) == MyProcPid;
}

static pg_atomic_uint32 *
busy_index(void)
{
	return &progress->busy_index[is_deletion_worker()];
}

/* Forget them after an error, without ending them: what they left behind is gone. */
static void
forget_functions(UserIndexes *all)
{
	pg_atomic_write_u32(busy_index(), InvalidOid);
	if (all->estate->es_per_tuple_exprcontext != NULL)
		FreeExprContext(all->estate->es_per_tuple_exprcontext, false);
	all->estate->es_per_tuple_exprcontext = NULL;
}

/* Return whether to go on with the current index and row. */
static bool
try_again(UserIndexes *all, ErrorData *error)
{
	UserIndex  *index = &all->indexes[all->current];

	if (!user_code_may_succeed(error))
		return false;
	if (all->inserting)
	{
		error->context = psprintf("while inserting into index \"%s\"", get_rel_name(index->oid));
		user_code_repeat(error);
		return false;
	}
	if (index->retried)
		return false;
	index->retried = true;
	return true;
}

/*
 * Take an index out of service in a transaction of its own, and leave the deletion to the next
 * worker.  Within the deletion, the lock on the index would block the apply worker, which has to
 * reach the reserved index before the deletion can commit.
 */
pg_noreturn static void
restart_deletion_without(Oid table, Oid index, const char *reason)
{
	Relation	rel;

	reason = MemoryContextStrdup(TopMemoryContext, reason);
	AbortOutOfAnyTransaction();
	worker_begin("taking an index out of service");
	rel = table_open(table, RowExclusiveLock);
	if (list_member_oid(RelationGetIndexList(rel), index))
		take_out_of_service(rel, index, reason);
	table_close(rel, NoLock);
	worker_commit();
	proc_exit(0);
}

static void
give_up(UserIndexes *all, ErrorData *error)
{
	UserIndex  *index = &all->indexes[all->current];
	char	   *reason;

	if (all->n_rows == 0)
		reason = psprintf("it cannot be used: %s", error->message);
	else
		reason = psprintf("it could not index %s: %s", resource_name(all->rows[all->row]),
						  error->message);
	if (is_deletion_worker())
		restart_deletion_without(RelationGetRelid(all->table), index->oid, reason);
	if (index->rel != NULL)
		index_close(index->rel, NoLock);
	index->rel = NULL;
	index->info = NULL;
	take_out_of_service(all->table, index->oid, reason);
}

static void
act(void *argument)
{
	UserIndexes *all = (UserIndexes *) argument;

	for (; all->current < all->n_indexes; all->current++)
		all->action(all, &all->indexes[all->current]);
}

/* Do something with each index, in as few subtransactions as errors allow. */
static void
do_for_all(UserIndexes *all, Action action)
{
	ErrorData  *error;

	all->action = action;
	all->current = 0;
	all->row = 0;
	while ((error = user_code_run(all->table, act, all)) != NULL)
	{
		forget_functions(all);
		if (try_again(all, error))
			continue;
		give_up(all, error);
		all->inserting = false;
		all->current++;
		all->row = 0;
	}
}

/* ------------------------------------------------------------------------
 * Opening
 * ------------------------------------------------------------------------
 */

/* Do whatever can fail without a row. */
static void
prepare(UserIndexes *all, UserIndex *index)
{
	MemoryContext caller = MemoryContextSwitchTo(all->estate->es_query_cxt);
	Relation	rel;

	if (pg_atomic_read_u32(busy_index()) == index->oid)
		ereport(ERROR, (errmsg("its functions ended the last process that called them")));
	rel = index_open(index->oid, RowExclusiveLock);
	user_code_begin(PATIENCE_US);
	index->info = BuildIndexInfo(rel);
	index->info->ii_PredicateState = ExecPrepareQual(index->info->ii_Predicate, all->estate);
	index->info->ii_ExpressionsState = ExecPrepareExprList(index->info->ii_Expressions,
														   all->estate);
	(void) user_code_end();
	index_close(rel, NoLock);
	MemoryContextSwitchTo(caller);
}

UserIndexes *
user_indexes_open(Relation table, List *oids)
{
	UserIndexes *all;
	ListCell   *lc;

	if (is_private(table))
	{
		foreach(lc, oids)
			take_out_of_service(table, lfirst_oid(lc),
								"this table does not support additional indexes");
		return NULL;
	}

	all = palloc0(offsetof(UserIndexes, indexes) + list_length(oids) * sizeof(UserIndex));
	all->table = table;
	all->estate = CreateExecutorState();
	foreach(lc, oids)
	{
		all->indexes[all->n_indexes++] = (UserIndex)
		{
			.oid = lfirst_oid(lc), .left_us = PATIENCE_US
		};
	}
	do_for_all(all, prepare);
	for (int i = 0; i < all->n_indexes; i++)
	{
		if (all->indexes[i].info != NULL)
			all->indexes[i].rel = index_open(all->indexes[i].oid, RowExclusiveLock);
	}
	return all;
}

void
user_indexes_close(UserIndexes *all)
{
	for (int i = 0; i < all->n_indexes; i++)
	{
		if (all->indexes[i].rel != NULL)
			index_close(all->indexes[i].rel, NoLock);
	}
	FreeExecutorState(all->estate);
	pfree(all);
}

/* ------------------------------------------------------------------------
 * Inserting
 * ------------------------------------------------------------------------
 */

/* Form what the index has to hold for the current row; false: nothing. */
static bool
form_entry(UserIndexes *all, UserIndex *index, Datum *values, bool *isnull)
{
	IndexInfo  *info = index->info;
	bool		has_functions = info->ii_Predicate != NIL || info->ii_Expressions != NIL;
	bool		wanted;

	if (has_functions)
		user_code_begin(index->left_us);
	wanted = ExecQual(info->ii_PredicateState, GetPerTupleExprContext(all->estate));
	if (wanted)
		FormIndexDatum(info, all->rows[all->row], all->estate, values, isnull);
	if (has_functions)
		index->left_us += ROW_US - user_code_end();
	return wanted;
}

/* Insert an entry, with deferrable constraints checked at once: no trigger runs at commit. */
static void
insert_entry(UserIndexes *all, UserIndex *index)
{
	TupleTableSlot *row = all->rows[all->row];
	IndexInfo  *info = index->info;
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];

	GetPerTupleExprContext(all->estate)->ecxt_scantuple = row;
	if (!form_entry(all, index, values, isnull))
		return;
	all->inserting = true;
	user_code_begin(INSERT_US);
	index_insert(index->rel, values, isnull, &row->tts_tid, all->table,
				 info->ii_Unique ? UNIQUE_CHECK_YES : UNIQUE_CHECK_NO, all->update, info);
	if (info->ii_ExclusionOps != NULL)
		check_exclusion_constraint(all->table, index->rel, info, &row->tts_tid,
								   values, isnull, all->estate, false);
	(void) user_code_end();
	all->inserting = false;
}

static void
insert_entries(UserIndexes *all, UserIndex *index)
{
	MemoryContext caller;

	if (index->rel == NULL || !index->info->ii_ReadyForInserts ||
		(all->only_summarizing && !IS_SUMMARIZING(index->info)))
		return;
	pg_atomic_write_u32(busy_index(), index->oid);
	caller = MemoryContextSwitchTo(GetPerTupleMemoryContext(all->estate));
	for (; all->row < all->n_rows; all->row++)
	{
		insert_entry(all, index);
		ResetPerTupleExprContext(all->estate);
	}
	all->row = 0;
	MemoryContextSwitchTo(caller);
	index_insert_cleanup(index->rel, index->info);
}

void
user_indexes_insert(UserIndexes *all, TupleTableSlot **rows, int n_rows,
					bool update, bool only_summarizing)
{
	all->rows = rows;
	all->n_rows = n_rows;
	all->update = update;
	all->only_summarizing = only_summarizing;
	do_for_all(all, insert_entries);
	pg_atomic_write_u32(busy_index(), InvalidOid);
}
