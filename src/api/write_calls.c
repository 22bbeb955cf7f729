/*-------------------------------------------------------------------------
 *
 * write_calls.c
 *	  Recognizes calls of functions whose effect ROLLBACK does not undo.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/write_calls.h"

#include "access/transam.h"
#include "catalog/namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "common/release.h"
#include "nodes/nodeFuncs.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

/* Those that do not return store.result, and whose arguments can come from rows. */
static const char *const other_writers[] = {
	"compact", "etcd_call", "lead", "promote", "remove_member", "resign", "retain", "take_lease",
	"transfer_leadership", "txn"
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
