/*-------------------------------------------------------------------------
 *
 * view_autocommit.h
 *	  Runs a write to store.writable_resources that is a transaction by itself.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_VIEW_AUTOCOMMIT_H
#define STORE_VIEW_AUTOCOMMIT_H

#include "base/store.h"
#include "executor/executor.h"

/* Tell whether a started query is the client's statement, outside of a transaction block. */
extern bool view_autocommit_applies(const QueryDesc *query);

/* Tell whether a query may start without a barrier.  view_autocommit_run() must then run it. */
extern bool view_autocommit_defers_barrier(const QueryDesc *query);

/*
 * Run a query with its snapshot pushed.  If it "may_commit", which requires that this module
 * applies and that the query has no side effects, also commit its writes.
 */
extern void view_autocommit_run(QueryDesc *query, ExecutorRun_hook_type run, bool may_commit,
								bool lacks_barrier);

/* Tell whether a query is a repetition that view_autocommit_run() has begun. */
extern bool view_autocommit_is_repeating(const QueryDesc *query);

#endif							/* STORE_VIEW_AUTOCOMMIT_H */
