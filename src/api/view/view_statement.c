/*-------------------------------------------------------------------------
 *
 * view_statement.c
 *	  The running statements that write or lock rows of store.writable_resources.
 *
 * The view's trigger sees one row at a time.  This file does what concerns the whole statement:
 * it gives it a current snapshot (view_snapshot.c), lets the trigger find its ON CONFLICT
 * clause, and repeats it after a conflict (view_autocommit.c).
 *
 * A statement that selects rows for a write function gets a current snapshot too.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/view/view_statement.h"

#include "access/xact.h"
#include "api/api.h"
#include "api/view/pending_writes.h"
#include "api/view/view_autocommit.h"
#include "api/view/view_row.h"
#include "api/view/view_scan.h"
#include "api/view/view_snapshot.h"
#include "api/plan_guard/write_calls.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "base/compat.h"
#include "base/hook_flags.h"
#include "base/release.h"
#include "lib/ilist.h"
#include "state/access/grant_policy.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

/* It lives as long as the executor's memory. */
typedef struct ViewStatement
{
	dlist_node	link;
	EState	   *estate;
	PlanState  *top;
	bool		has_side_effects;	/* or might have: it calls a volatile function */
	bool		lacks_barrier;
	uint64		grants;			/* the digest of those in its plan */
	MemoryContextCallback unlink;
} ViewStatement;

/* The newest is first. */
static dlist_head statements = DLIST_STATIC_INIT(statements);

/* The executor announces each function of a plan when it starts. */
static uint64 n_volatile_calls = 0;

/* ------------------------------------------------------------------------
 * For the trigger
 * ------------------------------------------------------------------------
 */

/* Each plan node has its own copy of the relation's triggers. */
static bool
has_fired(const PlanState *state, const TriggerData *trigger)
{
	const TriggerDesc *triggers = state != NULL && IsA(state, ModifyTableState) ?
		((const ModifyTableState *) state)->resultRelInfo->ri_TrigDesc : NULL;

	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
	{
		if (&triggers->triggers[i] == trigger->tg_trigger)
			return true;
	}
	return false;
}

ModifyTableState *
view_statement_of(const TriggerData *trigger)
{
	dlist_iter	iterator;

	dlist_foreach(iterator, &statements)
	{
		const ViewStatement *statement = dlist_container(ViewStatement, link, iterator.cur);

		if (has_fired(statement->top, trigger))
			return (ModifyTableState *) statement->top;
		foreach_ptr(PlanState, state, statement->estate->es_auxmodifytables)
		{
			if (has_fired(state, trigger))
				return (ModifyTableState *) state;
		}
	}
	return NULL;
}

OnConflictAction
view_conflict_action(const ModifyTableState *insert)
{
	OnConflictAction action =
		insert != NULL ? ((ModifyTable *) insert->ps.plan)->onConflictAction : ONCONFLICT_NONE;

	/* PostgreSQL 19 has a fourth. */
	if (action != ONCONFLICT_NONE && action != ONCONFLICT_NOTHING && action != ONCONFLICT_UPDATE)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("ON CONFLICT DO SELECT is not supported on store.%s", VIEW_NAME),
				 errhint("Use DO UPDATE SET object = %s.object, which returns the row unchanged.",
						 VIEW_NAME)));
	return action;
}

/* The executor has prepared these expressions as for a table. */
bool
view_conflict_update(ModifyTableState *insert, Row *existing, Row *excluded, Row *updated)
{
	OnConflictActionState *clause = insert->resultRelInfo->ri_onConflict;
	ExprContext *context = insert->ps.ps_ExprContext;
	bool		holds;

	context->ecxt_scantuple = clause->oc_Existing;
	context->ecxt_innertuple = ExecGetReturningSlot(insert->ps.state, insert->resultRelInfo);
	context->ecxt_outertuple = NULL;
	view_row_store(existing, context->ecxt_scantuple);
	view_row_store(excluded, context->ecxt_innertuple);
	holds = ExecQual(clause->oc_WhereClause, context);
	if (holds)
		*updated = view_row_of_slot(ExecProject(clause->oc_ProjInfo));
	ExecClearTuple(context->ecxt_scantuple);
	ExecClearTuple(context->ecxt_innertuple);
	return holds;
}

/* ------------------------------------------------------------------------
 * For the executor's hooks
 * ------------------------------------------------------------------------
 */

static bool
may_have_side_effects(Oid function)
{
	static const char *const harmless[] = {
		"clock_timestamp", "gen_random_uuid", "random", "timeofday", "uuidv4", "uuidv7"
	};

	if (func_volatile(function) != PROVOLATILE_VOLATILE)
		return false;
	for (int i = 0; i < lengthof(harmless); i++)
	{
		if (get_func_namespace(function) == PG_CATALOG_NAMESPACE &&
			strcmp(get_func_name(function), harmless[i]) == 0)
			return false;
	}
	return !view_is_function(function, "lock_row");
}

void
view_statement_count_function(Oid function)
{
	Assert(hook_flags.counts_functions);
	if (may_have_side_effects(function))
		n_volatile_calls++;
}

static bool
locks_view(const PlannedStmt *plan, LOCKMODE weakest)
{
	foreach_ptr(RangeTblEntry, entry, plan->rtable)
	{
		if (entry->relkind == RELKIND_VIEW && entry->rellockmode >= weakest &&
			release_owns_relation(entry->relid, VIEW_NAME))
			return true;
	}
	return false;
}

static void
unlink_statement(void *argument)
{
	dlist_delete(&((ViewStatement *) argument)->link);
	hook_flags.has_view_statements = !dlist_is_empty(&statements);
}

static void
start_executor(QueryDesc *query, int flags, ExecutorStart_hook_type start)
{
	start(query, flags);
	if (pending_writes_exist() && (flags & EXEC_FLAG_EXPLAIN_ONLY) == 0 &&
		locks_view(query->plannedstmt, AccessShareLock))
		view_scan_narrow(query);
}

static void
start_statement(QueryDesc *query, int flags, ExecutorStart_hook_type start, bool lacks_barrier,
				uint64 grants)
{
	bool		was_counting = hook_flags.counts_functions;
	uint64		n_before = n_volatile_calls;
	ViewStatement *statement;

	hook_flags.counts_functions = true;
	PG_TRY();
	{
		start_executor(query, flags, start);
	}
	PG_CATCH();
	{
		hook_flags.counts_functions = was_counting;
		PG_RE_THROW();
	}
	PG_END_TRY();
	hook_flags.counts_functions = was_counting;

	statement = MemoryContextAlloc(query->estate->es_query_cxt, sizeof(ViewStatement));
	*statement = (ViewStatement) {
		.estate = query->estate,
		.top = query->planstate,
		.has_side_effects = n_volatile_calls != n_before,
		.lacks_barrier = lacks_barrier,
		.grants = grants,
		.unlink = {unlink_statement, statement}
	};
	dlist_push_head(&statements, &statement->link);
	hook_flags.has_view_statements = true;
	MemoryContextRegisterResetCallback(query->estate->es_query_cxt, &statement->unlink);
}

/* A repetition shares the plan of a statement that is still running. */
static uint64
planned_grants(const QueryDesc *repetition)
{
	dlist_iter	iterator;

	dlist_foreach(iterator, &statements)
	{
		const ViewStatement *statement = dlist_container(ViewStatement, link, iterator.cur);

		if (statement->estate->es_plannedstmt->planTree == repetition->plannedstmt->planTree)
			return statement->grants;
	}
	elog(ERROR, "could not find the statement that is repeated");
}

void
view_statement_start(QueryDesc *query, int flags, ExecutorStart_hook_type start)
{
	uint64		confirmed = 0;
	uint64		grants;
	bool		lacks_barrier = false;

	/* Writes and FOR UPDATE take at least this lock.  A read-only transaction cannot write. */
	if ((flags & EXEC_FLAG_EXPLAIN_ONLY) != 0 || XactReadOnly ||
		!(locks_view(query->plannedstmt, RowShareLock) ||
		  write_call_plan_is_marked(query->plannedstmt)))
	{
		start_executor(query, flags, start);
		return;
	}

	/* view_autocommit.c decides whether a repetition needs a barrier. */
	if (view_autocommit_is_repeating(query))
		grants = planned_grants(query);
	else
	{
		grants = grant_policy_digest();
		api_check_member("a write to the store");
		lacks_barrier = view_autocommit_defers_barrier(query);
		if (!lacks_barrier)
			confirmed = api_barrier();
	}
	if (!IsolationUsesXactSnapshot())
		view_snapshot_renew(query);
	grant_policy_check_plan(query->plannedstmt, grants);
	PushActiveSnapshot(query->snapshot);
	start_statement(query, flags, start, lacks_barrier, grants);
	if (IsolationUsesXactSnapshot() && locks_view(query->plannedstmt, AccessShareLock))
		view_snapshot_check(query, confirmed);
	PopActiveSnapshot();
}

static const ViewStatement *
find_statement(const QueryDesc *query)
{
	dlist_iter	iterator;

	dlist_foreach(iterator, &statements)
	{
		const ViewStatement *statement = dlist_container(ViewStatement, link, iterator.cur);

		if (statement->estate == query->estate)
			return statement;
	}
	return NULL;
}

void
view_statement_run(ExecutorRun_hook_type run, QueryDesc *query, ScanDirection direction,
				   uint64 count EXECUTE_ONCE_PARAMETER)
{
	const ViewStatement *statement = find_statement(query);
	bool		may_commit;

	if (statement == NULL)
	{
		run(query, direction, count EXECUTE_ONCE_ARGUMENT);
		return;
	}
	may_commit = !statement->has_side_effects && view_autocommit_applies(query);
	PushActiveSnapshot(query->snapshot);
	if (may_commit || statement->lacks_barrier)
		view_autocommit_run(query, run, may_commit, statement->lacks_barrier);
	else
		run(query, direction, count EXECUTE_ONCE_ARGUMENT);
	PopActiveSnapshot();
}

/* This completes the CTEs that write. */
void
view_statement_finish(QueryDesc *query, ExecutorFinish_hook_type finish)
{
	bool		is_ours = find_statement(query) != NULL;

	if (is_ours)
		PushActiveSnapshot(query->snapshot);
	finish(query);
	if (is_ours)
		PopActiveSnapshot();
}
