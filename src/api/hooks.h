/*-------------------------------------------------------------------------
 *
 * hooks.h
 *	  Hooks that _PG_init() installs, each in the file that is named.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_API_HOOKS_H
#define STORE_API_HOOKS_H

#include "base/store.h"
#include "nodes/parsenodes.h"

extern void filtered_write_init(void);	/* filtered_write.c: no writes for discarded rows */
extern void history_hook_init(void);	/* history.c: no JIT for history queries */
extern void listen_hook_init(void); /* listen_hook.c: follows LISTEN and UNLISTEN */
extern void listen_filter_init(void);	/* listen_filter.c: only the store's notifications */
extern void pending_writes_init(void);	/* pending_writes.c: store.committed_version */
extern void repeated_call_init(void);	/* repeated_call.c: refuses writes that would be repeated */
extern void view_plan_init(void);	/* view_plan.c: ON CONFLICT and FOR UPDATE on the view */
extern void view_statement_init(void);	/* view_statement.c: statements that write the view */
extern void write_calls_init(void); /* write_calls.c: users' functions that write */
extern void write_order_init(void); /* write_order.c: joins write functions last */

/* Hooks see every query of the server.  This is much cheaper than a walk that finds nothing. */
static inline bool
query_has_subqueries(const Query *query)
{
	bool		found = query->hasSubLinks || query->cteList != NIL;

	for (int i = 0; !found && i < list_length(query->rtable); i++)
		found = list_nth_node(RangeTblEntry, query->rtable, i)->rtekind == RTE_SUBQUERY;
	return found;
}

#endif							/* STORE_API_HOOKS_H */
