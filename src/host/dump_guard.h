/*-------------------------------------------------------------------------
 *
 * dump_guard.h
 *	  Keeps pg_dump working for roles that have no privileges on the store.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_DUMP_GUARD_H
#define STORE_DUMP_GUARD_H

#include "base/store.h"
#include "nodes/plannodes.h"

/* Return the utility statement to execute in place of this one. */
extern PlannedStmt *dump_guard_prepare(PlannedStmt *statement, const char *text);

#endif							/* STORE_DUMP_GUARD_H */
