/*-------------------------------------------------------------------------
 *
 * write_checks.c
 *	  The authorization of the writes that a session is about to propose.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/access/write_checks.h"

#include "base/compat.h"
#include "miscadmin.h"
#include "state/access/access_cache.h"
#include "utils/memutils.h"

typedef struct WriteCheck
{
	Oid			role;
	int64		generation;
	Command		command;		/* only what the check depends on */
} WriteCheck;

/* A child of the transaction's context, or NULL. */
static MemoryContext context = NULL;
static List *checks = NIL;

static void
on_context_deleted(void *arg)
{
	context = NULL;
	checks = NIL;
}

static void
add_check(const WriteCheck *check)
{
	MemoryContext caller;
	WriteCheck *copy;
	ResourceKey *key;

	if (context == NULL)
	{
		MemoryContextCallback *callback;

		context = AllocSetContextCreate(TopTransactionContext, "store write checks",
										ALLOCSET_SMALL_SIZES);
		callback = MemoryContextAllocZero(context, sizeof(MemoryContextCallback));
		callback->func = on_context_deleted;
		MemoryContextRegisterResetCallback(context, callback);
	}
	caller = MemoryContextSwitchTo(context);
	copy = memcpy(palloc(sizeof(WriteCheck)), check, sizeof(WriteCheck));
	key = &copy->command.key;
	*key = (ResourceKey) {
		pstrdup(key->api_group), pstrdup(key->version), pstrdup(key->kind),
		key->namespace != NULL ? pstrdup(key->namespace) : NULL, pstrdup(key->name)
	};
	checks = lappend(checks, copy);
	MemoryContextSwitchTo(caller);
}

void
write_checks_note(const Command *command, int64 generation)
{
	add_check(&(WriteCheck) {
		GetUserId(), generation,
		{
			.op = command->op, .patch_type = command->patch_type, .has_ttl = command->has_ttl,
			.key = command->key
		}
	});
}

static void
repeat(WriteCheck *earlier, int64 generation, void (*check) (const Command *command))
{
	Oid			caller;
	int			flags;

	GetUserIdAndSecContext(&caller, &flags);
	SetUserIdAndSecContext(earlier->role, flags | SECURITY_LOCAL_USERID_CHANGE);
	check(&earlier->command);
	SetUserIdAndSecContext(caller, flags);
	earlier->generation = generation;
}

int64
write_checks_confirm(void (*check) (const Command *command))
{
	int64		generation;

	if (checks == NIL && login_own() == NULL)
		return 0;
	generation = access_generation();
	access_check_session();
	foreach_ptr(WriteCheck, earlier, checks)
	{
		if (earlier->generation != generation)
			repeat(earlier, generation, check);
	}
	return generation;
}

void
write_checks_forget(void)
{
	if (context != NULL)
		MemoryContextDelete(context);
}
