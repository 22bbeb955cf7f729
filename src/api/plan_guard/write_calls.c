/*-------------------------------------------------------------------------
 *
 * write_calls.c
 *	  Recognizes calls of functions whose effect ROLLBACK does not undo.
 *
 * A user's function may or may not write, even if it is declared STABLE.  Where a plan would
 * discard its result, the call is marked, and it is refused only if it does try to write.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/plan_guard/write_calls.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/namespace.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "base/hook_flags.h"
#include "base/release.h"
#include "nodes/nodeFuncs.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

/* The mark is in the place of the call's position in the text, which copies of a plan keep. */
#define MARKED_LOCATION	(-2)

#define MARKED_CACHE	(-2)

/* The functions of which this session has marked a call. */
static List *marked_functions = NIL;

/* The outermost marked call that is running, and how many are. */
static Oid	running_function = InvalidOid;
static int	n_running = 0;

/* Those that do not return store.result, and whose arguments can come from rows. */
static const char *const other_writers[] = {
	"compact", "etcd_call", "lead", "promote", "purge", "remove_member", "resign", "retain",
	"take_lease", "transfer_leadership", "txn"
};

bool
write_call_is(Oid function)
{
	Oid			schema;
	Oid			own_schema;
	const char *name;

	if (function < FirstNormalObjectId || func_parallel(function) != PROPARALLEL_UNSAFE)
		return false;
	schema = get_namespace_oid(STORE_SCHEMA, true);
	if (!release_owns_schema(schema))
		return false;
	if (get_func_rettype(function) ==
		GetSysCacheOid2(TYPENAMENSP, Anum_pg_type_oid, CStringGetDatum("result"),
						ObjectIdGetDatum(schema)))
		return true;

	own_schema = get_func_namespace(function);
	if (own_schema != schema && own_schema != get_namespace_oid(STORE_INTERNAL_SCHEMA, true))
		return false;
	name = get_func_name(function);
	for (size_t i = 0; i < lengthof(other_writers); i++)
	{
		if (strcmp(name, other_writers[i]) == 0)
			return true;
	}
	return false;
}

static bool
find_call(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, Query))
		return query_tree_walker((Query *) node, find_call, context, QTW_IGNORE_JOINALIASES);
	if (IsA(node, FuncExpr) && write_call_is(((FuncExpr *) node)->funcid))
		return true;
	return expression_tree_walker(node, find_call, context);
}

bool
write_call_exists(Node *node)
{
	return find_call(node, NULL);
}

/* Functions in C are many and cheap, and their authors declare them correctly. */
static bool
can_write(Oid function)
{
	HeapTuple	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	Form_pg_proc form;
	bool		result;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for function %u", function);
	form = (Form_pg_proc) GETSTRUCT(tuple);
	result = form->provolatile == PROVOLATILE_VOLATILE ||
		(form->prolang != ClanguageId && form->prolang != INTERNALlanguageId);
	ReleaseSysCache(tuple);
	return result;
}

bool
write_call_is_possible(Oid function)
{
	Oid			schema;

	if (function < FirstNormalObjectId || release_installed() == RELEASE_NONE ||
		!can_write(function) || write_call_is(function))
		return false;
	schema = get_func_namespace(function);
	return !release_owns_schema(schema) && schema != get_namespace_oid(STORE_INTERNAL_SCHEMA, true);
}

void
write_call_mark(FuncExpr *call)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	marked_functions = list_append_unique_oid(marked_functions, call->funcid);
	MemoryContextSwitchTo(caller);
	hook_flags.has_marked_calls = true;
	call->location = MARKED_LOCATION;
}

/* The mark is a dependency on no cache, which copies of a plan keep and nothing invalidates. */
void
write_call_mark_plan(PlannedStmt *plan)
{
	PlanInvalItem *mark = makeNode(PlanInvalItem);

	mark->cacheId = MARKED_CACHE;
	plan->invalItems = lcons(mark, plan->invalItems);
}

bool
write_call_plan_is_marked(const PlannedStmt *plan)
{
	return plan->invalItems != NIL &&
		linitial_node(PlanInvalItem, plan->invalItems)->cacheId == MARKED_CACHE;
}

void
write_call_refuse(Oid function, const char *cause)
{
	const char *name = psprintf("%s.%s", get_namespace_name(get_func_namespace(function)),
								get_func_name(function));

	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("%s() would write for rows that the statement then discards", name),
			 errdetail("The plan calls it before %s. Nothing was written.", cause),
			 errhint("Select the rows first, as in SELECT %s(...) FROM (SELECT ... OFFSET 0) AS s. To filter only the output, save it first with CREATE TEMP TABLE AS.",
					 name)));
}

void
write_call_check(void)
{
	if (n_running > 0)
		write_call_refuse(running_function, "LIMIT, OFFSET, a join or a condition");
}

bool
write_call_was_marked(Oid function)
{
	return list_member_oid(marked_functions, function);
}

void
write_call_follow(FmgrHookEventType event, const FmgrInfo *function)
{
	const FuncExpr *call = (const FuncExpr *) function->fn_expr;

	if (call != NULL && IsA(call, FuncExpr) && call->location == MARKED_LOCATION)
	{
		if (n_running == 0)
			running_function = call->funcid;
		n_running += event == FHET_START ? 1 : -1;
	}
}
