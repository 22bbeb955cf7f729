/*-------------------------------------------------------------------------
 *
 * write_calls.h
 *	  Recognizes calls of functions whose effect ROLLBACK does not undo.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_WRITE_CALLS_H
#define STORE_WRITE_CALLS_H

#include "base/store.h"
#include "base/compat.h"
#include "nodes/plannodes.h"

/*
 * Tell whether a function writes.  Besides the store's own, that is every PARALLEL UNSAFE function
 * that returns store.result, which is how a wrapper declares itself.
 */
extern bool write_call_is(Oid function);

/* Tell whether an expression or a Query calls such a function.  Plans are not searched. */
extern bool write_call_exists(Node *node);

/* Tell whether it is a user's function that is not known to write, but might. */
extern bool write_call_is_possible(Oid function);

/* Note that a plan can discard the rows for which it makes this call of such a function. */
extern void write_call_mark(FuncExpr *call);

/* Tell whether this session has marked a call of a function.  Each start and end is then needed. */
extern bool write_call_was_marked(Oid function);
extern void write_call_follow(FmgrHookEventType event, const FmgrInfo *function);

/* Note, and tell, that a plan selects rows of the store for functions that write. */
extern void write_call_mark_plan(PlannedStmt *plan);
extern bool write_call_plan_is_marked(const PlannedStmt *plan);

/* Before a write, raise the following error if a marked call is running. */
extern void write_call_check(void);

/* Raise 0A000, because a plan calls a function before the cause discards its rows. */
pg_noreturn extern void write_call_refuse(Oid function, const char *cause);

#endif							/* STORE_WRITE_CALLS_H */
