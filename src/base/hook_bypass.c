/*-------------------------------------------------------------------------
 *
 * hook_bypass.c
 *	  Lets queries skip the store's hooks in a database without the extension.
 *
 * Several modules install each of these hooks.  Even when they have nothing to do, a short query
 * pays for the cache misses of the whole chain (bench/hooks).
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/hook_bypass.h"

#include "catalog/objectaccess.h"
#include "base/release.h"
#include "executor/executor.h"
#include "optimizer/planner.h"

typedef struct Hooks
{
	planner_hook_type planner;
	ExecutorStart_hook_type executor_start;
	object_access_hook_type object_access;
} Hooks;

static Hooks without_store;
static Hooks with_store;

static Hooks
installed_hooks(void)
{
	return (Hooks) {
		.planner = planner_hook ? planner_hook : standard_planner,
		.executor_start = ExecutorStart_hook ? ExecutorStart_hook : standard_ExecutorStart,
		.object_access = object_access_hook
	};
}

static const Hooks *
needed_hooks(void)
{
	return release_installed() == RELEASE_NONE ? &without_store : &with_store;
}

static PlannedStmt *
on_plan(Query *parse, const char *text, int options, ParamListInfo params)
{
	return needed_hooks()->planner(parse, text, options, params);
}

static void
on_executor_start(QueryDesc *query, int flags)
{
	needed_hooks()->executor_start(query, flags);
}

static void
on_object_access(ObjectAccessType access, Oid class, Oid object, int column, void *argument)
{
	const Hooks *hooks = access == OAT_FUNCTION_EXECUTE ? needed_hooks() : &with_store;

	if (hooks->object_access != NULL)
		hooks->object_access(access, class, object, column, argument);
}

void
hook_bypass_begin(void)
{
	without_store = installed_hooks();
}

void
hook_bypass_end(void)
{
	with_store = installed_hooks();
	planner_hook = on_plan;
	ExecutorStart_hook = on_executor_start;
	object_access_hook = on_object_access;
}
