/*-------------------------------------------------------------------------
 *
 * view_plan.c
 *	  Prepares ON CONFLICT and FOR UPDATE on store.writable_resources for the planner.
 *
 * A view has no index, so the planner would refuse a conflict target.  It is checked and
 * removed here, and the trigger carries out the action.
 *
 * PostgreSQL ignores FOR UPDATE on the union in the view.  A hidden output column takes its
 * place, which adds a comparison to the store transaction for each row.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/view/view_plan.h"

#include "access/htup_details.h"
#include "api/view/view_key.h"
#include "api/view/view_row.h"
#include "catalog/namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "parser/parsetree.h"
#include "utils/catcache.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

static void
remove_conflict_target(OnConflictExpr *conflict)
{
	Bitmapset  *columns = NULL;

	if (conflict->arbiterElems == NIL)
		return;
	foreach_ptr(InferenceElem, element, conflict->arbiterElems)
		columns = bms_add_member(columns, IsA(element->expr, Var) ?
								 Max(((Var *) element->expr)->varattno, 0) : 0);
	if (!bms_equal(columns, bms_add_range(NULL, 1, N_KEY_COLUMNS)))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_COLUMN_REFERENCE),
				 errmsg("the ON CONFLICT specification is not the key of store.%s", VIEW_NAME),
				 errhint("Use ON CONFLICT (api_group, version, kind, namespace, name).")));
	conflict->arbiterElems = NIL;
	conflict->arbiterWhere = NULL;
}

/* Unlike a name in a query, this needs no privilege on the schema. */
static Oid
find_lock_function(void)
{
	CatCList   *candidates = SearchSysCacheList1(PROCNAMEARGSNSP, CStringGetDatum("lock_row"));
	Oid			found = InvalidOid;

	for (int i = 0; i < candidates->n_members; i++)
	{
		Oid			function = ((Form_pg_proc) GETSTRUCT(&candidates->members[i]->tuple))->oid;

		if (view_is_function(function, "lock_row"))
			found = function;
	}
	ReleaseSysCacheList(candidates);
	return found;
}

static Var *
column_of(Query *query, Index entry, int column)
{
	List	   *columns = rt_fetch(entry, query->rtable)->subquery->targetList;

	return makeVarFromTargetEntry(entry, list_nth(columns, column));
}

static void
add_lock_column(Query *query, const RowMarkClause *mark)
{
	Oid			function = find_lock_function();
	List	   *arguments = NIL;
	FuncExpr   *call;

	if (mark->waitPolicy != LockWaitBlock || !OidIsValid(function))
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("cannot lock rows of \"store.%s\"", VIEW_NAME),
				 errdetail("Conflicts are detected at COMMIT instead."),
				 OidIsValid(function) ?
				 errhint("Omit NOWAIT and SKIP LOCKED. To claim a row, update it and commit.") :
				 errhint("Run ALTER EXTENSION store UPDATE.")));
	for (int i = 0; i < N_KEY_COLUMNS; i++)
		arguments = lappend(arguments, column_of(query, mark->rti, i));
	arguments = lappend(arguments, column_of(query, mark->rti, COLUMN_RESOURCE_VERSION));
	call = makeFuncExpr(function, VOIDOID, arguments, InvalidOid, InvalidOid, COERCE_EXPLICIT_CALL);
	query->targetList = lappend(query->targetList,
								makeTargetEntry((Expr *) call, list_length(query->targetList) + 1,
												NULL, true));
}

static bool
prepare_query(Node *node, void *context)
{
	Oid			view = *(Oid *) context;
	Query	   *query = (Query *) node;

	if (node == NULL)
		return false;
	if (!IsA(node, Query))
		return expression_tree_walker(node, prepare_query, context);
	if (query->onConflict != NULL && rt_fetch(query->resultRelation, query->rtable)->relid == view)
		remove_conflict_target(query->onConflict);
	foreach_ptr(RowMarkClause, mark, query->rowMarks)
	{
		if (expanded_view(rt_fetch(mark->rti, query->rtable)) == view)
			add_lock_column(query, mark);
	}
	return query_tree_walker(query, prepare_query, context, QTW_IGNORE_JOINALIASES);
}

/* The parser has locked the view for a write or FOR UPDATE, so other queries need no search. */
static Oid
find_locked_view(void)
{
	Oid			view = get_relname_relid(VIEW_NAME, get_namespace_oid(STORE_SCHEMA, true));
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, view);
	return LockHeldByMe(&tag, RowShareLock, false) || LockHeldByMe(&tag, RowExclusiveLock, false) ?
		view : InvalidOid;
}

bool
view_plan_prepare(Query *query)
{
	Oid			view = find_locked_view();
	bool		is_keyed = OidIsValid(view) && view_key_is_named(query, view);

	if (OidIsValid(view))
		(void) prepare_query((Node *) query, &view);
	return is_keyed;
}
