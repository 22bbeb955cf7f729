/*-------------------------------------------------------------------------
 *
 * view_snapshot.h
 *	  A statement that writes the view sees all that committed before it, or fails.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_VIEW_SNAPSHOT_H
#define STORE_VIEW_SNAPSHOT_H

#include "base/store.h"
#include "base/compat.h"
#include "executor/execdesc.h"
#include "protocol/command.h"

/*
 * Under READ COMMITTED, give a query a new snapshot before the executor starts.  The active
 * snapshot stays, because it can be that of an outer query.  Push the new one to run the query.
 */
extern void view_snapshot_renew(QueryDesc *query);

/*
 * Under REPEATABLE READ, raise 40001 if a started query could select a row that its snapshot lacks.
 * "confirmed" is the result of a barrier after the snapshot was taken.
 */
extern void view_snapshot_check(QueryDesc *query, uint64 confirmed);

/* Raise that error. */
pg_noreturn extern void view_raise_unseen(const ResourceKey *key);

#endif							/* STORE_VIEW_SNAPSHOT_H */
