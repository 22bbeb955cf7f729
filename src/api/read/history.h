/*-------------------------------------------------------------------------
 *
 * history.h
 *	  Plans that read the history.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HISTORY_H
#define STORE_HISTORY_H

#include "base/store.h"

#include "nodes/plannodes.h"

/* Switch JIT compilation off if the plan reads the history of keys. */
extern void history_avoid_jit(PlannedStmt *plan);

#endif							/* STORE_HISTORY_H */
