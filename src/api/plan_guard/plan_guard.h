/*-------------------------------------------------------------------------
 *
 * plan_guard.h
 *	  The checks of statements that call write functions.  hooks.c calls them.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_PLAN_GUARD_H
#define STORE_PLAN_GUARD_H

#include "base/store.h"

#include "nodes/pathnodes.h"
#include "nodes/plannodes.h"
#include "parser/parse_node.h"

/* What a query has and its plan no longer shows.  Zeros for a flat query without DISTINCT ON. */
typedef struct QueryTraits
{
	List	   *fences;			/* names of the MATERIALIZED CTEs */
	bool		has_distinct_on;
} QueryTraits;

/* Refuse a statement in which the parser has copied a write, or will. */
extern void repeated_call_check_query(ParseState *pstate, Query *query);
extern void repeated_call_check_utility(ParseState *pstate, Node *utility);

/* Make the join search put each write after the relations that select its rows. */
extern void write_order_prepare(PlannerInfo *root, List *rels);

/* Call the first before the planner changes the query, and the second with the finished plan. */
extern QueryTraits filtered_write_inspect(Query *query);
extern void filtered_write_check(PlannedStmt *plan, const QueryTraits *traits);

/* Hooks see every query of the server.  This is much cheaper than a walk that finds nothing. */
static inline bool
query_has_subqueries(const Query *query)
{
	bool		found = query->hasSubLinks || query->cteList != NIL;

	for (int i = 0; !found && i < list_length(query->rtable); i++)
		found = list_nth_node(RangeTblEntry, query->rtable, i)->rtekind == RTE_SUBQUERY;
	return found;
}

#endif							/* STORE_PLAN_GUARD_H */
