/*-------------------------------------------------------------------------
 *
 * hook_flags.h
 *	  What a session has done that concerns its later queries, whatever they read.
 *
 * The named module sets each flag, and hooks.c calls that module only while it is set.  The flags
 * are together because a short query would notice a cache miss for each of them.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HOOK_FLAGS_H
#define STORE_HOOK_FLAGS_H

#include "base/store.h"

typedef struct HookFlags
{
	bool		is_passed_by;	/* pass_by.c has made the session read-only */
	bool		has_grant_plans;	/* grant_policy.c has made policies for a plan */
	bool		has_marked_calls;	/* write_calls.c has marked a call of a user's function */
	bool		has_view_statements;	/* view_statement.c follows a running statement */
	bool		counts_functions;	/* view_statement.c is starting one */
} HookFlags;

extern HookFlags hook_flags;

#endif							/* STORE_HOOK_FLAGS_H */
