/*-------------------------------------------------------------------------
 *
 * row_security_gaps.h
 *	  The ways in which PostgreSQL lets a role read a table's data despite row security.
 *
 * pg_read_all_data can select from TOAST tables, which have no policies.  A planner hook
 * closes that way.  Two others remain: pg_statistic, which keeps samples of keys, names,
 * labels and the expressions of users' indexes, and the server's files.  store.health()
 * names the roles that have them.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ROW_SECURITY_GAPS_H
#define STORE_ROW_SECURITY_GAPS_H

#include "base/store.h"
#include "base/problem.h"
#include "nodes/pathnodes.h"

/* Call this when the planner has made the paths of a TOAST table. */
extern void row_security_gaps_hide_toast(PlannerInfo *root, RelOptInfo *rel, Oid toast);

/* Return a problem that names those roles, or NULL.  Requires a transaction. */
extern Problem *row_security_gaps_report(void);

#endif							/* STORE_ROW_SECURITY_GAPS_H */
