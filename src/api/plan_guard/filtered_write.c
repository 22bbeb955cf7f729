/*-------------------------------------------------------------------------
 *
 * filtered_write.c
 *	  Refuses a plan that would write for a row and then discard the row.
 *
 * A replicated write cannot be taken back, so it must come after everything that
 * selects rows.  This file follows the rows from each write up to the top of the plan.
 * They may be filtered only by conditions on a write's result, which no plan could
 * evaluate earlier.
 *
 * The finished plan is checked, because only it shows which conditions were pushed into
 * views and subqueries, and whether a sort precedes the write.  write_order.c makes
 * joins pass.
 *
 * A CTE that is declared MATERIALIZED or modifies a table is a statement of its own: the
 * outer query selects among its results, and not among its writes.
 *
 * The check is repeated for each function of a user, as if that wrote.  If it then fails, the
 * function's calls are marked (write_calls.c).
 *
 * A plan that reads the store for its writes is marked too, and gets a current snapshot.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include "api/plan_guard/plan_guard.h"
#include "api/view/view_row.h"
#include "api/plan_guard/write_calls.h"
#include "catalog/pg_proc.h"
#include "base/compat.h"
#include "base/release.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "parser/parsetree.h"
#include "utils/lsyscache.h"

/* When the writes happen, relative to the rows that a node returns. */
typedef enum Pace
{
	PACE_ONCE,					/* a single call that depends on no row */
	PACE_ROW_BY_ROW,
	PACE_BY_RESULT,				/* ahead, because the order depends on their results */
	PACE_AHEAD
} Pace;

/* The rows that a node returns. */
typedef struct Flow
{
	Oid			write;			/* the function that ran for each of them, if any */
	Pace		pace;
	Bitmapset  *results;		/* the columns that depend on the result of a write */
} Flow;

typedef struct Statement
{
	const QueryTraits *traits;
	PlannedStmt *plan;
	Flow	   *subplans;		/* by plan_id */
	Bitmapset  *params;			/* executor parameters that depend on a result */
	bool		has_write;
	List	   *calls;			/* FuncExprs of functions that might write */
	Oid			suspect;		/* one of these functions, which counts as writing */
} Statement;

/* The state while one node is checked. */
typedef struct Step
{
	Statement  *statement;
	Flow		outer;
	Flow		inner;
	Flow		scanned;		/* the subquery, CTE or VALUES of a scan */
	bool		scans_result;	/* all scanned columns depend on a result */
	Flow		out;
	bool		uses_result;	/* set by inspect() */
} Step;

static Flow check_plan(Statement *statement, Plan *plan);

static void
refuse(Statement *statement, Oid function, const char *cause)
{
	if (!OidIsValid(statement->suspect))
		write_call_refuse(function, cause);
	foreach_ptr(FuncExpr, call, statement->calls)
	{
		if (call->funcid == statement->suspect)
			write_call_mark(call);
	}
}

/* ------------------------------------------------------------------------
 * Expressions
 * ------------------------------------------------------------------------
 */

static void
note_write(Step *step, Oid function, Pace pace)
{
	step->uses_result = true;
	if (OidIsValid(step->out.write))
		return;
	step->out.write = function;
	step->out.pace = pace;
}

static bool
is_result(const Step *step, const Var *var)
{
	const Flow *source = var->varno == OUTER_VAR ? &step->outer :
		var->varno == INNER_VAR ? &step->inner : &step->scanned;

	if (step->scans_result)
		return true;
	if (var->varattno == InvalidAttrNumber)
		return !bms_is_empty(source->results);
	return var->varattno > 0 && bms_is_member(var->varattno, source->results);
}

static bool
is_write(Statement *statement, FuncExpr *call)
{
	if (OidIsValid(statement->suspect))
		return call->funcid == statement->suspect || write_call_is(call->funcid);
	if (write_call_is_possible(call->funcid))
		statement->calls = lappend(statement->calls, call);
	if (!write_call_is(call->funcid))
		return false;
	statement->has_write = true;
	return true;
}

static bool
inspect(Node *node, void *context)
{
	Step	   *step = context;

	if (node == NULL)
		return false;
	if (IsA(node, FuncExpr) && is_write(step->statement, (FuncExpr *) node))
		note_write(step, ((FuncExpr *) node)->funcid, PACE_ROW_BY_ROW);
	else if (IsA(node, Var))
		step->uses_result |= is_result(step, (Var *) node);
	else if (IsA(node, Param) && ((Param *) node)->paramkind == PARAM_EXEC)
		step->uses_result |= bms_is_member(((Param *) node)->paramid, step->statement->params);
	else if (IsA(node, WindowFunc))
		step->uses_result |= step->outer.pace == PACE_BY_RESULT;
	else if (IsA(node, SubPlan))
	{
		SubPlan    *subplan = (SubPlan *) node;
		const Flow *flow = &step->statement->subplans[subplan->plan_id];

		step->uses_result |= !bms_is_empty(flow->results);
		if (OidIsValid(flow->write) && subplan->parParam != NIL)
			note_write(step, flow->write, PACE_ROW_BY_ROW);
	}
	return expression_tree_walker(node, inspect, context);
}

/* Tell whether an expression depends on the result of a write, and note the writes in it. */
static bool
uses_result(Step *step, void *expression)
{
	step->uses_result = false;
	(void) inspect(expression, step);
	return step->uses_result;
}

/* The executor evaluates conditions in the order of the list. */
static void
check_conditions(Step *step, List *conditions, const char *cause)
{
	foreach_ptr(Node, condition, conditions)
	{
		if (!uses_result(step, condition) && OidIsValid(step->out.write))
			refuse(step->statement, step->out.write, cause);
	}
}

/* There are no key columns if the planner has found them to be constant. */
static bool
are_results(const Flow *flow, const AttrNumber *columns, int n_columns)
{
	for (int i = 0; i < n_columns; i++)
	{
		if (!bms_is_member(columns[i], flow->results))
			return false;
	}
	return n_columns > 0;
}

/* ------------------------------------------------------------------------
 * Joins
 * ------------------------------------------------------------------------
 */

static bool
writes_per_row(const Flow *flow)
{
	return OidIsValid(flow->write) && flow->pace != PACE_ONCE;
}

/* Tell whether the inner side of a nested loop removes no outer row, or only by results. */
static bool
keeps_outer_rows(Step *step, NestLoop *join)
{
	Plan	   *inner = innerPlan(join);
	bool		is_matched = join->join.joinqual != NIL || join->nestParams != NIL;

	while (IsA(inner, Material) || IsA(inner, Memoize))
		inner = outerPlan(inner);
	if (IsA(inner, FunctionScan) || (IsA(inner, Result) && outerPlan(inner) == NULL))
	{
		if (inner->qual == NIL || OidIsValid(step->inner.write))
			return true;
	}
	foreach_ptr(NestLoopParam, param, join->nestParams)
	{
		if (!uses_result(step, param->paramval))
			return false;
	}
	return is_matched;
}

static void
check_join(Step *step, Join *join)
{
	const char *cause = "a join that can remove rows";
	JoinType	type = join->jointype;
	bool		outer_can_lose = type != JOIN_LEFT && type != JOIN_FULL;
	bool		inner_can_lose = type != JOIN_RIGHT && type != JOIN_FULL;
	Flow		out = {.pace = PACE_ROW_BY_ROW};
	List	   *keys = NIL;

	if (IsA(join, HashJoin))
		keys = ((HashJoin *) join)->hashclauses;
	else if (IsA(join, MergeJoin))
		keys = ((MergeJoin *) join)->mergeclauses;
	else
	{
		foreach_ptr(NestLoopParam, param, ((NestLoop *) join)->nestParams)
		{
			if (uses_result(step, param->paramval))
				step->statement->params = bms_add_member(step->statement->params, param->paramno);
		}
	}
	step->inner = check_plan(step->statement, innerPlan(join));

	step->out = (Flow) {0};
	if (writes_per_row(&step->outer) && outer_can_lose)
		step->out = step->outer;
	if (OidIsValid(step->out.write) && IsA(join, NestLoop) &&
		!keeps_outer_rows(step, (NestLoop *) join))
		refuse(step->statement, step->out.write, cause);
	if (writes_per_row(&step->inner) && inner_can_lose)
		step->out = step->inner;
	check_conditions(step, list_concat_copy(keys, join->joinqual), cause);

	out.write = writes_per_row(&step->outer) ? step->outer.write :
		writes_per_row(&step->inner) ? step->inner.write : step->out.write;
	if (keys != NIL || (writes_per_row(&step->outer) && step->outer.pace != PACE_ROW_BY_ROW) ||
		(writes_per_row(&step->inner) && step->inner.pace != PACE_ROW_BY_ROW))
		out.pace = PACE_AHEAD;
	step->out = out;
}

/* ------------------------------------------------------------------------
 * Other nodes
 * ------------------------------------------------------------------------
 */

static bool
is_zero(const Node *node)
{
	return node != NULL && IsA(node, Const) && !((const Const *) node)->constisnull &&
		DatumGetInt64(((const Const *) node)->constvalue) == 0;
}

static void
check_limit(Statement *statement, const Flow *flow, const Limit *limit)
{
	if (!OidIsValid(flow->write) || flow->pace == PACE_BY_RESULT || is_zero(limit->limitCount))
		return;
	if (limit->limitOffset != NULL && !is_zero(limit->limitOffset))
		refuse(statement, flow->write, "OFFSET");
	if (flow->pace == PACE_AHEAD || limit->limitOption == LIMIT_OPTION_WITH_TIES)
		refuse(statement, flow->write, "LIMIT");
}

static void
read_ahead(Flow *flow, Pace pace)
{
	if (flow->pace != PACE_ONCE)
		flow->pace = pace;
}

static void
check_branches(Step *step, List *branches, Pace pace)
{
	step->outer.pace = pace;
	foreach_ptr(Plan, branch, branches)
	{
		Flow		flow = check_plan(step->statement, branch);

		step->outer.results = bms_union(step->outer.results, flow.results);
		if (!OidIsValid(flow.write))
			continue;
		step->outer.write = flow.write;
		if (flow.pace > PACE_ROW_BY_ROW)
			step->outer.pace = PACE_AHEAD;
	}
	step->out = step->outer;
}

static void
check_values(Step *step, List *rows)
{
	foreach_ptr(List, row, rows)
	{
		for (int i = 0; i < list_length(row); i++)
		{
			if (uses_result(step, list_nth(row, i)))
				step->scanned.results = bms_add_member(step->scanned.results, i + 1);
		}
	}
}

static void
check_cte(Step *step, const CteScan *scan)
{
	const char *name = rt_fetch(scan->scan.scanrelid, step->statement->plan->rtable)->ctename;

	step->out = step->scanned = step->statement->subplans[scan->ctePlanId];
	foreach_ptr(char, fence, step->statement->traits->fences)
	{
		if (strcmp(fence, name) == 0)
			step->out.write = InvalidOid;
	}
}

static void
check_aggregate(Step *step, const Agg *agg)
{
	/* Groups of results summarize all the writes, whatever then happens to the groups. */
	if (are_results(&step->outer, agg->grpColIdx, agg->numCols))
		step->out.write = InvalidOid;
	read_ahead(&step->out, PACE_AHEAD);
}

static void
check_row_locks(Statement *statement, const Flow *flow, const LockRows *locks)
{
	foreach_ptr(PlanRowMark, mark, locks->rowMarks)
	{
		if (mark->waitPolicy == LockWaitSkip && OidIsValid(flow->write))
			refuse(statement, flow->write, "SKIP LOCKED");
	}
}

/* INTERSECT and EXCEPT compare whole rows.  Since PostgreSQL 18 they have two inputs. */
static void
check_set_operation(Step *step, Plan *plan)
{
	step->inner = check_plan(step->statement, innerPlan(plan));
	if (!OidIsValid(step->out.write))
		step->out = step->inner;
	if (OidIsValid(step->out.write) && bms_is_empty(step->out.results))
		refuse(step->statement, step->out.write, "INTERSECT or EXCEPT");
	read_ahead(&step->out, PACE_AHEAD);
}

/* Check what is particular to a type of node.  step->out begins as its outer input. */
static void
check_node(Step *step, Plan *plan)
{
	Flow	   *out = &step->out;

	switch (nodeTag(plan))
	{
		case T_NestLoop:
		case T_HashJoin:
		case T_MergeJoin:
			check_join(step, (Join *) plan);
			break;
		case T_FunctionScan:
			step->scans_result = uses_result(step, ((FunctionScan *) plan)->functions);
			break;
		case T_ValuesScan:
			check_values(step, ((ValuesScan *) plan)->values_lists);
			break;
		case T_SubqueryScan:
			*out = step->scanned = check_plan(step->statement, ((SubqueryScan *) plan)->subplan);
			break;
		case T_CteScan:
			check_cte(step, (CteScan *) plan);
			break;
		case T_Append:
			check_branches(step, ((Append *) plan)->appendplans, PACE_ROW_BY_ROW);
			break;
		case T_MergeAppend:
			check_branches(step, ((MergeAppend *) plan)->mergeplans, PACE_AHEAD);
			break;
		case T_RecursiveUnion:
			check_branches(step, list_make1(innerPlan(plan)), PACE_ROW_BY_ROW);
			break;
		case T_Sort:
		case T_IncrementalSort:
			read_ahead(out, are_results(out, ((Sort *) plan)->sortColIdx, 1) ?
					   PACE_BY_RESULT : PACE_AHEAD);
			break;
		case T_Agg:
			check_aggregate(step, (Agg *) plan);
			break;
		case T_Group:
			read_ahead(out, PACE_AHEAD);
			break;
		case T_WindowAgg:
			read_ahead(out, out->pace == PACE_BY_RESULT ? PACE_BY_RESULT : PACE_AHEAD);
			check_conditions(step, ((WindowAgg *) plan)->runCondition, "a window condition");
			break;
		case T_Unique:
			if (step->statement->traits->has_distinct_on && writes_per_row(out) &&
				!are_results(out, ((Unique *) plan)->uniqColIdx, ((Unique *) plan)->numCols))
				refuse(step->statement, out->write, "DISTINCT ON");
			break;
		case T_SetOp:
			check_set_operation(step, plan);
			break;
		case T_LockRows:
			check_row_locks(step->statement, out, (LockRows *) plan);
			break;
		case T_Limit:
			check_limit(step->statement, out, (Limit *) plan);
			break;
		default:
			break;
	}
}

static Flow
check_plan(Statement *statement, Plan *plan)
{
	Step		step = {.statement = statement};

	if (plan == NULL)
		return step.out;
	check_stack_depth();
	foreach_ptr(SubPlan, init, plan->initPlan)
	{
		ListCell   *cell;

		foreach(cell, init->setParam)
		{
			if (!bms_is_empty(statement->subplans[init->plan_id].results))
				statement->params = bms_add_member(statement->params, lfirst_int(cell));
		}
	}

	step.out = step.outer = check_plan(statement, outerPlan(plan));
	check_node(&step, plan);
	check_conditions(&step, plan->qual, "a condition that does not use its result");
	if (IsA(plan, Agg) && ((Agg *) plan)->numCols == 0)
		step.out.write = InvalidOid;	/* one row accounts for all the writes */

	step.out.results = NULL;
	foreach_ptr(TargetEntry, column, plan->targetlist)
	{
		if (uses_result(&step, column->expr))
			step.out.results = bms_add_member(step.out.results, column->resno);
	}
	if (IsA(plan, ModifyTable))
		step.out.write = InvalidOid;
	if ((IsA(plan, FunctionScan) || IsA(plan, Result)) && outerPlan(plan) == NULL &&
		bms_is_empty(plan->extParam))
		step.out.pace = PACE_ONCE;
	return step.out;
}

/* ------------------------------------------------------------------------
 * Statements
 * ------------------------------------------------------------------------
 */

static bool
inspect_query(Node *node, void *context)
{
	QueryTraits *traits = context;

	if (node == NULL)
		return false;
	if (IsA(node, CommonTableExpr) &&
		((CommonTableExpr *) node)->ctematerialized == CTEMaterializeAlways)
		traits->fences = lappend(traits->fences, ((CommonTableExpr *) node)->ctename);
	if (!IsA(node, Query))
		return expression_tree_walker(node, inspect_query, context);
	traits->has_distinct_on |= ((Query *) node)->hasDistinctOn;
	return query_has_subqueries((Query *) node) &&
		query_tree_walker((Query *) node, inspect_query, context, QTW_IGNORE_JOINALIASES);
}

QueryTraits
filtered_write_inspect(Query *query)
{
	QueryTraits traits = {0};

	(void) inspect_query((Node *) query, &traits);
	return traits;
}

/* A subplan is numbered after those that it uses. */
static void
check_statement(Statement *statement, Oid suspect)
{
	int			plan_id = 0;

	statement->suspect = suspect;
	statement->params = NULL;
	statement->subplans = palloc0(sizeof(Flow) * (list_length(statement->plan->subplans) + 1));
	foreach_ptr(Plan, subplan, statement->plan->subplans)
	{
		plan_id++;
		statement->subplans[plan_id] = check_plan(statement, subplan);
	}
	(void) check_plan(statement, statement->plan->planTree);
}

/*
 * A current snapshot needs a quorum.  Reports call volatile functions too, so those count as writes
 * only over the view that exists for writing.
 */
static bool
selects_for_write(const Statement *statement)
{
	bool		may_write = false;

	foreach_ptr(FuncExpr, call, statement->calls)
		may_write |= func_volatile(call->funcid) == PROVOLATILE_VOLATILE;
	foreach_ptr(RangeTblEntry, entry, statement->plan->rtable)
	{
		if (!OidIsValid(entry->relid))
			continue;
		if (statement->has_write ? release_owns_schema(get_rel_namespace(entry->relid)) :
			may_write && release_owns_relation(entry->relid, VIEW_NAME))
			return true;
	}
	return false;
}

void
filtered_write_check(PlannedStmt *plan, const QueryTraits *traits)
{
	Statement	statement = {.traits = traits,.plan = plan};
	List	   *checked = NIL;

	check_statement(&statement, InvalidOid);
	foreach_ptr(FuncExpr, call, statement.calls)
	{
		if (!list_member_oid(checked, call->funcid))
			check_statement(&statement, call->funcid);
		checked = lappend_oid(checked, call->funcid);
	}
	if (selects_for_write(&statement))
		write_call_mark_plan(plan);
}
