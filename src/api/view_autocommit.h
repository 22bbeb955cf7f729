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

#include "common/store.h"
#include "executor/executor.h"

/* Tell whether a started query is the client's statement, outside of a transaction block. */
extern bool view_autocommit_applies(const QueryDesc *query);

/*
 * Run such a query, which must have no side effects, and commit its writes.
 * The caller pushes the query's snapshot, and pops one afterwards.
 */
extern void view_autocommit_run(QueryDesc *query, ExecutorRun_hook_type run);

/* Tell whether a query is a repetition that view_autocommit_run() has begun. */
extern bool view_autocommit_is_repeating(const QueryDesc *query);

#endif							/* STORE_VIEW_AUTOCOMMIT_H */
