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
#include "commands/trigger.h"

/* Return the plan node that has fired the view's trigger, or NULL for COPY. */
extern ModifyTableState *view_statement_of(const TriggerData *trigger);

extern OnConflictAction view_conflict_action(const ModifyTableState *insert);

/* Evaluate ON CONFLICT DO UPDATE.  Returns false if its condition does not hold. */
extern bool view_conflict_update(ModifyTableState *insert, Row *existing, Row *excluded,
								 Row *updated);

#endif							/* STORE_VIEW_STATEMENT_H */
