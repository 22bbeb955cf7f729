/*-------------------------------------------------------------------------
 *
 * user_statistics.c
 *	  Statistics objects that users add to the store's tables.
 *
 * Only ANALYZE computes them.  But the planner, for every query on the table, simplifies
 * their expressions first, and that can call their functions, or look for one that
 * is not in the search_path of a worker.  An error there is one of every query.
 * There is no way to put statistics out of service, so they go.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "state/table/user_index.h"

#include "access/htup_details.h"
#include "catalog/dependency.h"
#include "catalog/pg_statistic_ext.h"
#include "nodes/pg_list.h"
#include "optimizer/optimizer.h"
#include "state/table/user_code.h"
#include "utils/builtins.h"
#include "utils/rel.h"
#include "utils/ruleutils.h"
#include "utils/syscache.h"

#define PATIENCE_US		150000

/* Do as get_relation_statistics() in the planner does it. */
static void
simplify_expressions(void *argument)
{
	Oid			statistics = *(Oid *) argument;
	HeapTuple	tuple = SearchSysCache1(STATEXTOID, ObjectIdGetDatum(statistics));
	Datum		expressions;
	bool		isnull;

	if (!HeapTupleIsValid(tuple))
		return;
	expressions = SysCacheGetAttr(STATEXTOID, tuple, Anum_pg_statistic_ext_stxexprs, &isnull);
	if (!isnull)
	{
		Node	   *node = stringToNode(TextDatumGetCString(expressions));

		user_code_begin(PATIENCE_US);
		(void) eval_const_expressions(NULL, node);
		(void) user_code_end();
	}
	ReleaseSysCache(tuple);
}

void
user_statistics_check(Relation table)
{
	List	   *all = RelationGetStatExtList(table);
	ListCell   *lc;

	foreach(lc, all)
	{
		Oid			statistics = lfirst_oid(lc);
		ErrorData  *error = user_code_run(table, simplify_expressions, &statistics);
		ObjectAddress address;
		char	   *definition;

		if (error == NULL)
			continue;
		if (user_code_may_succeed(error))
			user_code_repeat(error);
		definition = pg_get_statisticsobjdef_string(statistics);
		ObjectAddressSet(address, StatisticExtRelationId, statistics);
		performDeletion(&address, DROP_CASCADE, PERFORM_DELETION_INTERNAL);
		ereport(WARNING,
				(errmsg("statistics were dropped because no query on table \"%s.%s\" could be planned with them",
						STORE_SCHEMA, RelationGetRelationName(table)),
				 errdetail("%s: %s", definition, error->message)));
	}
}
