/*-------------------------------------------------------------------------
 *
 * view_plan.h
 *	  Prepares ON CONFLICT and FOR UPDATE on store.writable_resources for the planner.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_VIEW_PLAN_H
#define STORE_VIEW_PLAN_H

#include "base/store.h"

#include "nodes/parsenodes.h"

/* Change the query in place.  Returns whether its plan is to get view_key_mark_plan(). */
extern bool view_plan_prepare(Query *query);

#endif							/* STORE_VIEW_PLAN_H */
