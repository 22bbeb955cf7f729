/*-------------------------------------------------------------------------
 *
 * view_key.h
 *	  Recognizes a write to store.writable_resources that depends on one object only.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_VIEW_KEY_H
#define STORE_VIEW_KEY_H

#include "base/store.h"
#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

/*
 * Tell whether a rewritten query is an UPDATE or DELETE of the view that names the whole key of an
 * object, and reads nothing else.  Call this before the planner changes the query.
 */
extern bool view_key_is_named(Query *query, Oid view);

/* Note, and tell, that a plan is that of such a query. */
extern void view_key_mark_plan(PlannedStmt *plan);
extern bool view_key_plan_is_marked(const PlannedStmt *plan);

#endif							/* STORE_VIEW_KEY_H */
