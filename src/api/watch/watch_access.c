/*-------------------------------------------------------------------------
 *
 * watch_access.c
 *	  Whether a watcher may be given an event without a query.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/watch/watch_access.h"

#include "access/xact.h"
#include "base/compat.h"
#include "miscadmin.h"
#include "state/access/row_policy.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/rls.h"

#define MAX_SCOPES	32

/* The answers for one role, which hold until a catalog or a grant changes. */
static struct
{
	Oid			role;
	uint64		as_of;
	bool		reads_all;
	bool		reads_some;
	MemoryContext context;
	List	   *readable;		/* of Scope */
}			known;

static void
forget_scopes(void)
{
	if (known.context == NULL)
		known.context = AllocSetContextCreate(TopMemoryContext, "store watch access",
											  ALLOCSET_SMALL_SIZES);
	known.readable = NIL;
	MemoryContextReset(known.context);
}

bool
watch_access_begin(void)
{
	uint64		changes;

	/* The memory is that of the store's database.  A serializable read must take its locks. */
	if (!settings_in_store_database() || IsolationIsSerializable())
		return false;
	AcceptInvalidationMessages();
	changes = policy_catalog_changes();
	if (known.role != GetUserId() || known.as_of != changes)
	{
		known.role = InvalidOid;
		forget_scopes();
		known.reads_all = policy_may_read_all_events(true);
		known.reads_some = policy_states_follow_events();
		known.as_of = changes;
		known.role = GetUserId();
	}

	/* Without row_security, a query that has policies fails. */
	return known.reads_all || (known.reads_some && row_security);
}

bool
watch_access_allows(const ResourceKey *key)
{
	Scope		scope = {
		.sources = SOURCE_SQL, .api_group = key->api_group, .kind = key->kind,
		.namespace = key->namespace ? key->namespace : ""
	};
	MemoryContext caller;

	Assert(known.role == GetUserId());
	if (known.reads_all)
		return true;
	foreach_ptr(const Scope, readable, known.readable)
	{
		if (strcmp(readable->kind, scope.kind) == 0 &&
			strcmp(readable->namespace, scope.namespace) == 0 &&
			strcmp(readable->api_group, scope.api_group) == 0)
			return true;
	}
	if (policy_event_access(&scope) != ACCESS_ALL)
		return false;

	if (list_length(known.readable) == MAX_SCOPES)
		forget_scopes();
	caller = MemoryContextSwitchTo(known.context);
	scope.api_group = pstrdup(scope.api_group);
	scope.kind = pstrdup(scope.kind);
	scope.namespace = pstrdup(scope.namespace);
	known.readable = lappend(known.readable, memcpy(palloc(sizeof(Scope)), &scope, sizeof(Scope)));
	MemoryContextSwitchTo(caller);
	return true;
}
