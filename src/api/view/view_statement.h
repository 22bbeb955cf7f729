/*-------------------------------------------------------------------------
 *
 * view_statement.h
 *	  The running statements that write or lock rows of store.writable_resources.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_VIEW_STATEMENT_H
#define STORE_VIEW_STATEMENT_H

#include "api/row_builder.h"
#include "base/compat.h"
#include "commands/trigger.h"

/* Return the plan node that has fired the view's trigger, or NULL for COPY. */
extern ModifyTableState *view_statement_of(const TriggerData *trigger);

/* Return the action of ON CONFLICT.  This refuses one that the trigger cannot carry out. */
extern OnConflictAction view_conflict_action(const ModifyTableState *insert);

/* Evaluate ON CONFLICT DO UPDATE.  Returns false if its condition does not hold. */
extern bool view_conflict_update(ModifyTableState *insert, Row *existing, Row *excluded,
								 Row *updated);

/* Take a step of any query, by calling the function that is passed. */
extern void view_statement_start(QueryDesc *query, int flags, ExecutorStart_hook_type start);
extern void view_statement_run(ExecutorRun_hook_type run, QueryDesc *query, ScanDirection direction,
							   uint64 count EXECUTE_ONCE_PARAMETER);
extern void view_statement_finish(QueryDesc *query, ExecutorFinish_hook_type finish);

/* Note a function that the executor announces while hook_flags.counts_functions is set. */
extern void view_statement_count_function(Oid function);

#endif							/* STORE_VIEW_STATEMENT_H */
