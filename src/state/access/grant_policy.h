/*-------------------------------------------------------------------------
 *
 * grant_policy.h
 *	  The replicated grants, as row-level security policies.
 *
 * A grant becomes the policies that store.grant_read() and its kin would create, but only in the
 * memory of a session that needs them, and only for its own role.  The planner sees the same
 * conditions on constants, so it uses the same indexes, and the number of other roles does not
 * matter.  Nothing is stored in the catalogs, so a change locks no table.
 *
 * That lock is what makes PostgreSQL replan after a change of its own policies.  Without it, a
 * transaction that has read a table before does not look for invalidations, so this module does:
 * whenever it makes policies, and before each statement of a session that has used them.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_GRANT_POLICY_H
#define STORE_GRANT_POLICY_H

#include "base/store.h"
#include "nodes/plannodes.h"
#include "protocol/role_record.h"
#include "utils/relcache.h"

/* What to do about a grant that hides the history before some revision. */
typedef enum HistoryLimit
{
	HISTORY_LIMIT_APPLY,		/* for queries */
	HISTORY_LIMIT_IGNORE,		/* for questions about the present and the future */
	HISTORY_LIMIT_EXCLUDE		/* leave such grants out */
} HistoryLimit;

/* Tell whether a grant shows rows of the tables of keys, or else of those of SQL resources. */
extern bool grant_concerns(const AccessGrant *grant, bool keys);

/* Return a role's RowSecurityPolicy list for a table.  The caller must not change it. */
extern List *grant_policies(Relation rel, Oid role, HistoryLimit limit);

/* Return those for a query that reads the table, or one that borrows its policies. */
extern List *grant_policies_for_query(Relation rel);

/*
 * A statement that takes a later snapshot could read rows under grants that have changed since.
 * Take the digest when it starts, and check it after each new snapshot; that can raise 40001.
 */
extern uint64 grant_policy_digest(void);
extern void grant_policy_check_plan(const PlannedStmt *plan, uint64 digest);

/* Call this before each statement once hook_flags.has_grant_plans is set.  It can raise 40001. */
extern void grant_policy_check_start(const PlannedStmt *plan);

#endif							/* STORE_GRANT_POLICY_H */
