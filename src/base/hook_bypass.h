/*-------------------------------------------------------------------------
 *
 * hook_bypass.h
 *	  Lets queries skip the store's hooks in a database without the extension.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HOOK_BYPASS_H
#define STORE_HOOK_BYPASS_H

#include "base/store.h"

/*
 * This applies to what _PG_init() installs between the two calls: planner_hook, ExecutorStart_hook,
 * and object_access_hook for OAT_FUNCTION_EXECUTE.
 */
extern void hook_bypass_begin(void);
extern void hook_bypass_end(void);

#endif							/* STORE_HOOK_BYPASS_H */
