/*-------------------------------------------------------------------------
 *
 * view_autocommit.c
 *	  Runs a write to store.writable_resources that is a transaction by itself.
 *
 * A table makes such a statement wait for a concurrent writer, and then evaluates it again.
 * The view has no locks, so the statement commits the store's writes at its own end, and is run
 * again after a conflict.  Its result rows are kept back meanwhile.  RETURNING is evaluated
 * again after the commit, so that it shows the uid and resource version that were assigned.
 *
 * This is only for statements that write nothing else.  There is then nothing to roll back,
 * and no deferred constraint can fail after the store has committed.
 *
 * A statement that depends on one object only (view_key.c) is first tried without a barrier, which
 * saves a round trip.  Only a commit proves that its row was current, so an attempt that finds no
 * row or raises an error is discarded.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/view/view_autocommit.h"

#include "access/xact.h"
#include "api/api.h"
#include "api/view/pending_writes.h"
#include "api/view/view_key.h"
#include "api/view/view_row.h"
#include "commands/prepare.h"
#include "base/clock.h"
#include "base/compat.h"
#include "base/release.h"
#include "executor/instrument.h"
#include "miscadmin.h"
#include "tcop/pquery.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"
#include "utils/tuplestore.h"

/* Nothing here needs Kerberos' headers. */
#undef ENABLE_GSS
#include "libpq/libpq.h"

typedef struct KeptRows
{
	DestReceiver pub;
	DestReceiver *client;
	Tuplestorestate *tuples;	/* the results, or the rows that RETURNING has read */
	ProjectionInfo *returning;	/* NULL: the results are final */
	List	   *inputs;			/* with "returning", the ReturningInputs of each row */
} KeptRows;

/* ------------------------------------------------------------------------
 * Which statements
 * ------------------------------------------------------------------------
 */

static PlannedStmt *
only_statement(Portal portal)
{
	return PortalIsValid(portal) && portal->status == PORTAL_ACTIVE &&
		list_length(portal->stmts) == 1 ? linitial(portal->stmts) : NULL;
}

/* A statement of the client runs in the unnamed portal, or in one that its EXECUTE has made. */
static bool
is_from_client(const QueryDesc *query)
{
	const PlannedStmt *sent = only_statement(GetPortalByName(""));
	const PreparedStatement *prepared;

	if (sent == query->plannedstmt)
		return true;
	if (sent == NULL || sent->utilityStmt == NULL || !IsA(sent->utilityStmt, ExecuteStmt) ||
		only_statement(ActivePortal) != query->plannedstmt || ActivePortal->visible)
		return false;
	prepared = FetchPreparedStatement(((ExecuteStmt *) sent->utilityStmt)->name, false);
	return prepared != NULL && strcmp(prepared->plansource->query_string, query->sourceText) == 0;
}

static bool
writes_only_view(const QueryDesc *query)
{
	foreach_ptr(ResultRelInfo, target, query->estate->es_opened_result_relations)
	{
		if (!release_owns_relation(RelationGetRelid(target->ri_RelationDesc), VIEW_NAME) ||
			target->ri_TrigDesc == NULL || target->ri_TrigDesc->numtriggers != 1)
			return false;
	}
	return query->estate->es_opened_result_relations != NIL;
}

bool
view_autocommit_applies(const QueryDesc *query)
{
	return !IsTransactionBlock() && !pending_writes_exist() && writes_only_view(query) &&
		is_from_client(query);
}

/*
 * In the extended protocol, only Sync ends the transaction; a pipeline sends more statements first.
 * A client cannot expect a result before it has sent another message, so waiting for one is safe.
 */
static bool
ends_transaction(void)
{
	int			next;

	if (TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return false;
	if (GetPortalByName("")->cplan == NULL)
		return true;
	pq_startmsgread();
	next = pq_peekbyte();
	pq_endmsgread();
	return next == 'S';
}

bool
view_autocommit_defers_barrier(const QueryDesc *query)
{
	return view_key_plan_is_marked(query->plannedstmt) && !IsTransactionBlock() &&
		!IsolationUsesXactSnapshot() && !pending_writes_exist() && is_from_client(query) &&
		ends_transaction();
}

/* ------------------------------------------------------------------------
 * Result rows
 * ------------------------------------------------------------------------
 */

static bool
keep_row(TupleTableSlot *result, DestReceiver *self)
{
	KeptRows   *kept = (KeptRows *) self;
	ReturningInputs *inputs;

	if (kept->returning == NULL)
	{
		tuplestore_puttupleslot(kept->tuples, result);
		return true;
	}
	inputs = palloc(sizeof(ReturningInputs));
	*inputs = get_returning_inputs(kept->returning);
	kept->inputs = lappend(kept->inputs, inputs);
	tuplestore_puttupleslot(kept->tuples, inputs->source);
	if (inputs->old_row != NULL)
		tuplestore_puttupleslot(kept->tuples, inputs->old_row);
	tuplestore_puttupleslot(kept->tuples, inputs->row);
	return true;
}

static void
start_keeping(DestReceiver *self, int operation, TupleDesc desc)
{
}

static void
stop_keeping(DestReceiver *self)
{
}

bool
view_autocommit_is_repeating(const QueryDesc *query)
{
	return query->dest != NULL && query->dest->receiveSlot == keep_row;
}

static void
restore_row(const KeptRows *kept, TupleTableSlot *slot)
{
	TupleTableSlot *reader = MakeSingleTupleTableSlot(slot->tts_tupleDescriptor,
													  &TTSOpsMinimalTuple);

	if (!tuplestore_gettupleslot(kept->tuples, true, false, reader))
		elog(ERROR, "a row of RETURNING was not kept");
	ExecCopySlot(slot, reader);
	ExecDropSingleTupleTableSlot(reader);
}

static TupleTableSlot *
return_committed(const KeptRows *kept, const ReturningInputs *inputs)
{
	ExprContext *context = kept->returning->pi_exprContext;

	ResetExprContext(context);

	/* Two of these can be the same slot, so the written row comes last. */
	restore_row(kept, inputs->source);
	if (inputs->old_row != NULL)
		restore_row(kept, inputs->old_row);
	restore_row(kept, inputs->row);

	if (inputs->action == NULL || inputs->action->mas_action->commandType != CMD_DELETE)
	{
		MemoryContext caller = MemoryContextSwitchTo(context->ecxt_per_tuple_memory);
		Row			row = view_row_of_slot(inputs->row);
		ResourceKey key = view_row_key(&row);
		const StoredObject *committed = pending_writes_committed(&key);

		if (committed != NULL)
		{
			row = view_row_make(&key, committed);
			view_row_store(&row, inputs->row);
		}
		MemoryContextSwitchTo(caller);
	}
	set_returning_inputs(kept->returning, inputs);
	return ExecProject(kept->returning);
}

static void
deliver(const KeptRows *kept, const QueryDesc *attempt, DestReceiver *client)
{
	client->rStartup(client, attempt->operation, attempt->tupDesc);
	if (kept->returning != NULL)
	{
		foreach_ptr(ReturningInputs, inputs, kept->inputs)
			(void) client->receiveSlot(return_committed(kept, inputs), client);
	}
	else
	{
		TupleTableSlot *result = ExecInitExtraTupleSlot(attempt->estate, attempt->tupDesc,
														&TTSOpsMinimalTuple);

		while (tuplestore_gettupleslot(kept->tuples, true, false, result))
			(void) client->receiveSlot(result, client);
	}
	client->rShutdown(client);
}

/* ------------------------------------------------------------------------
 * Running
 * ------------------------------------------------------------------------
 */

static void
run_attempt(QueryDesc *attempt, KeptRows *kept, ExecutorRun_hook_type run)
{
	bool		execute_once pg_attribute_unused() = true;

	tuplestore_clear(kept->tuples);
	kept->inputs = NIL;
	if (attempt->operation != CMD_SELECT && attempt->operation != CMD_DELETE)
		kept->returning =
			castNode(ModifyTableState, attempt->planstate)->resultRelInfo->ri_projectReturning;
	run(attempt, ForwardScanDirection, 0 EXECUTE_ONCE_ARGUMENT);

	/* ExecutorFinish() would complete the CTEs only after the commit. */
	foreach_ptr(PlanState, cte, attempt->estate->es_auxmodifytables)
	{
		TupleTableSlot *row;

		do
		{
			ResetPerTupleExprContext(attempt->estate);
			row = ExecProcNode(cte);
		} while (!TupIsNull(row));
	}
}

/* Modules such as pg_stat_statements count only the original query. */
static QueryDesc *
begin_repetition(const QueryDesc *query, KeptRows *kept)
{
	PlannedStmt *plan = memcpy(palloc(sizeof(PlannedStmt)), query->plannedstmt,
							   sizeof(PlannedStmt));
	QueryDesc  *attempt = CreateQueryDesc(plan, query->sourceText, GetActiveSnapshot(),
										  InvalidSnapshot, &kept->pub, query->params,
										  query->queryEnv, 0);

	plan->queryId = 0;
	ExecutorStart(attempt, 0);
	PushActiveSnapshot(attempt->snapshot);
	return attempt;
}

static void
end_repetition(QueryDesc *attempt)
{
	ExecutorFinish(attempt);
	ExecutorEnd(attempt);
	pfree(attempt->plannedstmt);
	FreeQueryDesc(attempt);
	PopActiveSnapshot();
}

static void
report(QueryDesc *query, const QueryDesc *attempt, const KeptRows *kept)
{
	/* From here on, a timeout would report a failure, but could not undo the writes. */
	if (pending_writes_are_committed())
	{
		disable_timeout(STATEMENT_TIMEOUT, false);
		QueryCancelPending = false;
	}
	set_rows_processed(query->estate, attempt->estate->es_processed);
	if (query->operation == CMD_SELECT || query->plannedstmt->hasReturning)
		deliver(kept, attempt, kept->client);
}

/* Try without a barrier.  If this returns false, the member is as current as after one. */
static bool
try_ahead(QueryDesc *query, KeptRows *kept, ExecutorRun_hook_type run)
{
	MemoryContext caller = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	ErrorData  *volatile error = NULL;
	volatile bool is_proposed = false;
	volatile bool is_committed = false;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(caller);
	PG_TRY();
	{
		QueryDesc  *attempt = begin_repetition(query, kept);

		run_attempt(attempt, kept, run);
		is_proposed = pending_writes_exist() && ends_transaction();
		is_committed = is_proposed && pending_writes_commit(true);
		if (is_committed)
			report(query, attempt, kept);
		end_repetition(attempt);
	}
	PG_CATCH();
	{
		error = take_error(caller);
	}
	PG_END_TRY();
	if (is_committed && error == NULL)
		ReleaseCurrentSubTransaction();
	else
		RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(caller);
	CurrentResourceOwner = owner;

	if (error != NULL && (is_proposed || error->sqlerrcode == ERRCODE_QUERY_CANCELED))
		ReThrowError(error);
	if (!is_proposed)
		(void) api_barrier();
	return is_committed;
}

static void
run_until_committed(QueryDesc *query, QueryDesc *attempt, KeptRows *kept,
					ExecutorRun_hook_type run, bool may_commit)
{
	uint64		deadline = monotonic_ms() + store_request_timeout;

	for (;;)
	{
		run_attempt(attempt, kept, run);
		if (!may_commit || !ends_transaction() ||
			pending_writes_commit(!IsolationUsesXactSnapshot()))
			break;
		if (monotonic_ms() >= deadline)
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("could not commit due to concurrent writes"),
					 errdetail("The statement was repeated for store.request_timeout, and one of its rows changed each time. Nothing was written."),
					 errhint("Write fewer rows in each statement, or write the busy rows separately.")));
		if (attempt != query)
			end_repetition(attempt);
		attempt = begin_repetition(query, kept);
	}
	report(query, attempt, kept);
	if (attempt != query)
		end_repetition(attempt);
}

void
view_autocommit_run(QueryDesc *query, ExecutorRun_hook_type run, bool may_commit,
					bool lacks_barrier)
{
	MemoryContext caller = MemoryContextSwitchTo(query->estate->es_query_cxt);
	KeptRows   *kept = palloc0(sizeof(KeptRows));
	Instrumentation *total = query->query_instr;

	kept->pub = (DestReceiver) {
		keep_row, start_keeping, stop_keeping, stop_keeping, DestTuplestore
	};
	kept->client = query->dest;
	kept->tuples = tuplestore_begin_heap(false, false, work_mem);
	query->dest = &kept->pub;
	query->query_instr = NULL;
	if (total != NULL)
		InstrStart(total);

	if (lacks_barrier && !may_commit)
		(void) api_barrier();
	if (!lacks_barrier || !may_commit || !try_ahead(query, kept, run))
		run_until_committed(query, lacks_barrier ? begin_repetition(query, kept) : query, kept,
							run, may_commit);

	if (total != NULL)
		store_instr_stop(total, query->estate->es_processed);
	query->query_instr = total;
	query->dest = kept->client;
	tuplestore_end(kept->tuples);
	MemoryContextSwitchTo(caller);
}
