/*-------------------------------------------------------------------------
 *
 * repeated_call.c
 *	  Statements in which PostgreSQL would repeat a write.
 *
 * The parser copies an expression where the language calls for it once and the
 * executor needs it several times: "(f(x)).*" becomes one call for each column,
 * and "f(x) BETWEEN a AND b" one for each comparison.  A function that writes
 * then writes as often.  Such copies come from the same place in the text, which
 * tells them from calls that were written one by one.
 *
 * The body of a function in BEGIN ATOMIC, and the actions of a rule, are analyzed
 * where no hook sees them, and are stored without their places in the text.  So
 * they are looked at before that, for "(f(x)).*".
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include "api/plan_guard/plan_guard.h"
#include "api/plan_guard/write_calls.h"

#include "catalog/namespace.h"
#include "base/compat.h"
#include "base/release.h"
#include "nodes/nodeFuncs.h"
#include "parser/parse_node.h"
#include "tcop/utility.h"
#include "utils/lsyscache.h"

typedef struct Walk
{
	ParseState *pstate;
	List	   *writes;			/* of FuncExpr: those met so far */
} Walk;

static void
refuse(ParseState *pstate, Oid function, int location)
{
	const char *name = psprintf("%s.%s", get_namespace_name(get_func_namespace(function)),
								get_func_name(function));

	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("%s() would write more than once", name),
			 errdetail("PostgreSQL repeats the call for each column of \"(...).*\", and for each comparison of BETWEEN and IN."),
			 errhint("Use SELECT * FROM %s(...).", name),
			 parser_errposition(pstate, location)));
}

static pg_attribute_hot bool
find_repeated(Node *node, void *context)
{
	Walk	   *walk = (Walk *) context;

	if (node == NULL)
		return false;
	if (IsA(node, Query))
		return query_tree_walker((Query *) node, find_repeated, context,
								 QTW_IGNORE_JOINALIASES);
	if (IsA(node, FuncExpr) && write_call_is(((FuncExpr *) node)->funcid))
	{
		FuncExpr   *call = (FuncExpr *) node;
		ListCell   *lc;

		foreach(lc, walk->writes)
		{
			FuncExpr   *other = (FuncExpr *) lfirst(lc);

			if (other != call && other->funcid == call->funcid &&
				other->location == call->location && call->location >= 0)
				refuse(walk->pstate, call->funcid, call->location);
		}
		walk->writes = lappend(walk->writes, call);
	}
	return expression_tree_walker(node, find_repeated, context);
}

/* Refuse a write below "(...).*", where names of functions are not resolved yet. */
static bool
find_write(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, FuncCall))
	{
		FuncCall   *call = (FuncCall *) node;
		FuncCandidateList candidate = FuncnameGetCandidates(call->funcname, -1, NIL, false,
															false, false, true);

		for (; candidate != NULL; candidate = candidate->next)
			if (write_call_is(candidate->oid))
				refuse((ParseState *) context, candidate->oid, call->location);
	}
	return raw_expression_tree_walker(node, find_write, context);
}

static bool
find_star(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, A_Indirection) && IsA(llast(((A_Indirection *) node)->indirection), A_Star))
		return find_write(((A_Indirection *) node)->arg, context);
	return raw_expression_tree_walker(node, find_star, context);
}

/* Check the body of a function in BEGIN ATOMIC, or of a rule: statements, or lists of them. */
static void
check_unanalyzed(ParseState *pstate, Node *body)
{
	ListCell   *lc;

	if (body == NULL)
		return;
	if (IsA(body, List))
	{
		foreach(lc, (List *) body)
			check_unanalyzed(pstate, (Node *) lfirst(lc));
		return;
	}
	switch (nodeTag(body))
	{
		case T_ReturnStmt:
			(void) find_star(((ReturnStmt *) body)->returnval, pstate);
			break;
		case T_SelectStmt:
		case T_InsertStmt:
		case T_UpdateStmt:
		case T_DeleteStmt:
		case T_MergeStmt:
			(void) find_star(body, pstate);
			break;
		default:
			break;				/* no expressions, or not allowed there */
	}
}

pg_attribute_hot void
repeated_call_check_query(ParseState *pstate, Query *query)
{
	Walk		walk = {.pstate = pstate};

	(void) find_repeated((Node *) query, &walk);
}

void
repeated_call_check_utility(ParseState *pstate, Node *utility)
{
	Query	   *query = UtilityContainsQuery(utility);

	if (IsA(utility, CreateFunctionStmt))
		check_unanalyzed(pstate, ((CreateFunctionStmt *) utility)->sql_body);
	else if (IsA(utility, RuleStmt))
		check_unanalyzed(pstate, (Node *) ((RuleStmt *) utility)->actions);
	else if (query != NULL && release_installed() != RELEASE_NONE)
		repeated_call_check_query(pstate, query);
}
