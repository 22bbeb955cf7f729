/*-------------------------------------------------------------------------
 *
 * view_key.c
 *	  Recognizes a write to store.writable_resources that depends on one object only.
 *
 * A write commits only if its object still has the version that was read.  If the statement can
 * have read nothing else, that proves its snapshot current, and it needs no barrier.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/view/view_key.h"

#include "access/transam.h"
#include "api/view/view_row.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_proc.h"
#include "base/compat.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parsetree.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

/* The mark is an invalidation item of no cache, which copies of a plan keep. */
#define KEYED_CACHE		(-3)

/* The built-in functions that read tables, such as table_to_xml(), are not parallel safe. */
static bool
function_may_read(Oid function, void *context)
{
	char		volatility = func_volatile(function);

	return volatility != PROVOLATILE_IMMUTABLE &&
		(volatility != PROVOLATILE_STABLE || function >= FirstNormalObjectId ||
		 func_parallel(function) != PROPARALLEL_SAFE);
}

static bool
may_read(Node *node, void *context)
{
	if (node == NULL)
		return false;
	return IsA(node, SubLink) || IsA(node, CoerceToDomain) ||
		check_functions_in_node(node, function_may_read, context) ||
		expression_tree_walker(node, may_read, context);
}

static AttrNumber
column_number(const Node *node)
{
	return IsA(node, Var) ? Max(((const Var *) node)->varattno, 0) : 0;
}

/* Add the columns that a condition limits to one value. */
static Bitmapset *
add_fixed_columns(Bitmapset *columns, Node *condition)
{
	const OpExpr *equality = (const OpExpr *) condition;
	const NullTest *test = (const NullTest *) condition;

	if (is_andclause(condition))
	{
		foreach_ptr(Node, part, ((BoolExpr *) condition)->args)
			columns = add_fixed_columns(columns, part);
	}
	else if (IsA(test, NullTest) && test->nulltesttype == IS_NULL)
		columns = bms_add_member(columns, column_number((Node *) test->arg));
	else if (IsA(equality, OpExpr) && get_opcode(equality->opno) == F_TEXTEQ &&
			 equality->inputcollid == C_COLLATION_OID)
	{
		for (int side = 0; side < 2; side++)
		{
			if (!contain_var_clause(list_nth(equality->args, 1 - side)))
				columns = bms_add_member(columns, column_number(list_nth(equality->args, side)));
		}
	}
	return columns;
}

bool
view_key_is_named(Query *query, Oid view)
{
	const FromExpr *from = query->jointree;

	return (query->commandType == CMD_UPDATE || query->commandType == CMD_DELETE) &&
		rt_fetch(query->resultRelation, query->rtable)->relid == view &&
		query->cteList == NIL && list_length(from->fromlist) == 1 && from->quals != NULL &&
		bms_is_subset(bms_add_range(NULL, 1, N_KEY_COLUMNS),
					  add_fixed_columns(NULL, from->quals)) &&
		!may_read((Node *) list_make3(from->quals, query->targetList, query->returningList), NULL);
}

void
view_key_mark_plan(PlannedStmt *plan)
{
	PlanInvalItem *mark = makeNode(PlanInvalItem);

	mark->cacheId = KEYED_CACHE;
	plan->invalItems = lappend(plan->invalItems, mark);
}

bool
view_key_plan_is_marked(const PlannedStmt *plan)
{
	return plan->invalItems != NIL &&
		llast_node(PlanInvalItem, plan->invalItems)->cacheId == KEYED_CACHE;
}
