/*-------------------------------------------------------------------------
 *
 * view_scan.c
 *	  The scans of the pending writes in a query on store.writable_resources.
 *
 * A function in FROM returns all of its rows before any condition applies.  A transaction that
 * updates its objects one by one would then form all earlier rows for each statement.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/view/view_scan.h"

#include "api/view/view_row.h"
#include "catalog/pg_collation.h"
#include "base/compat.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"

/* It lives as long as the executor's memory. */
typedef struct Narrowing
{
	const EState *estate;
	const char *name;
	MemoryContextCallback forget;
} Narrowing;

/* Of the query that was started last.  The others do without. */
static const Narrowing *narrowing = NULL;

static bool
add_scans(PlanState *state, void *context)
{
	const FunctionScan *plan = (const FunctionScan *) state->plan;
	List	  **scans = context;

	if (IsA(plan, FunctionScan) && list_length(plan->functions) == 1 && !plan->funcordinality)
	{
		const Node *call = linitial_node(RangeTblFunction, plan->functions)->funcexpr;

		if (IsA(call, FuncExpr) &&
			view_is_function(((const FuncExpr *) call)->funcid, "pending_resources"))
			*scans = list_append_unique_ptr(*scans, state);
	}
	return planstate_tree_walker(state, add_scans, context);
}

List *
view_scan_find(const QueryDesc *query)
{
	List	   *scans = NIL;

	(void) add_scans(query->planstate, &scans);
	return scans;
}

static bool
needs_other_rows(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, SubPlan) || (IsA(node, Param) && ((Param *) node)->paramkind != PARAM_EXTERN))
		return true;
	return expression_tree_walker(node, needs_other_rows, context);
}

List *
view_scan_conditions(const ScanState *scan)
{
	List	   *conditions = NIL;

	foreach_ptr(Node, condition, scan->ps.plan->qual)
	{
		if (!needs_other_rows(condition, NULL) && !contain_volatile_functions(condition))
			conditions = lappend(conditions, condition);
	}
	return conditions;
}

/* Return the other side of "name = ...", or NULL. */
static Expr *
find_name(const ScanState *scan)
{
	List	   *conditions = view_scan_conditions(scan);

	foreach_ptr(OpExpr, condition, conditions)
	{
		if (!IsA(condition, OpExpr) || condition->opfuncid != F_TEXTEQ ||
			condition->inputcollid != C_COLLATION_OID)
			continue;
		for (int side = 0; side < 2; side++)
		{
			const Var  *column = list_nth(condition->args, side);
			Node	   *value = list_nth(condition->args, 1 - side);

			if (IsA(column, Var) && column->varattno == COLUMN_NAME + 1 &&
				!contain_var_clause(value))
				return (Expr *) value;
		}
	}
	return NULL;
}

static void
forget_narrowing(void *ended)
{
	if (narrowing == ended)
		narrowing = NULL;
}

static void
narrow(const QueryDesc *query, ScanState *rows, const ScanState *replaced)
{
	Expr	   *name = replaced->ps.plan->qual == NIL ? find_name(rows) : NULL;
	Narrowing  *found;
	Datum		value;
	bool		isnull;

	if (name == NULL)
		return;
	value = ExecEvalExpr(ExecInitExpr(name, &rows->ps), rows->ps.ps_ExprContext, &isnull);
	if (isnull)
		return;
	found = palloc(sizeof(Narrowing));
	*found = (Narrowing) {query->estate, TextDatumGetCString(value), {forget_narrowing, found}};
	MemoryContextRegisterResetCallback(query->estate->es_query_cxt, &found->forget);
	narrowing = found;
}

void
view_scan_narrow(const QueryDesc *query)
{
	MemoryContext caller = MemoryContextSwitchTo(query->estate->es_query_cxt);
	List	   *scans = view_scan_find(query);

	if (list_length(scans) == 2)
	{
		narrow(query, linitial(scans), lsecond(scans));
		narrow(query, lsecond(scans), linitial(scans));
	}
	MemoryContextSwitchTo(caller);
}

const char *
view_scan_name(const ReturnSetInfo *call)
{
	return narrowing != NULL && narrowing->estate == call->econtext->ecxt_estate ?
		narrowing->name : NULL;
}
