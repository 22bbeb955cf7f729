/*-------------------------------------------------------------------------
 *
 * listen_rights.c
 *	  Who may listen to the store's channels.
 *
 * A session may listen to a channel if the role with which it said so may read all
 * that the channel may tell of, and if its user may still take that role.
 * PostgreSQL has no way to pass one listener by, and rights end: by REVOKE, by DROP
 * POLICY, with a membership, with the extension.  So the notify worker asks again
 * before it tells anything, and a session that has lost the right has to go first.
 *
 * An answer holds until a catalog changes (row_policy.h), so this costs next to nothing
 * while none does.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/listen_rights.h"

#include "access/xact.h"
#include "base/compat.h"
#include "ipc/end_session.h"
#include "miscadmin.h"
#include "state/keys/key_objects.h"
#include "state/access/row_policy.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

typedef struct Caller
{
	Oid			user;
	int			context;
} Caller;

/*
 * Ask the policies as the role, whose functions run with its rights and cannot
 * get back to ours.
 */
static Caller
become(Oid role)
{
	Caller		caller;

	GetUserIdAndSecContext(&caller.user, &caller.context);
	SetUserIdAndSecContext(role, caller.context | SECURITY_LOCAL_USERID_CHANGE |
						   SECURITY_RESTRICTED_OPERATION);
	PushActiveSnapshot(GetTransactionSnapshot());
	return caller;
}

static void
return_to(Caller caller)
{
	PopActiveSnapshot();
	SetUserIdAndSecContext(caller.user, caller.context);
}

/* Tell whether a role may read all events of a channel. */
static bool
may_listen(const Listening *which)
{
	Caller		caller;
	List	   *granted;
	Scope		scope;
	Access		access;

	if (!member_can_set_role(which->login, which->role))
		return false;
	caller = become(which->role);
	granted = which->shape < CHANNEL_SCOPED_SHAPES ? policy_named_scopes() : NIL;
	(void) channel_parse(which->channel, granted, &scope);
	access = policy_event_access(&scope);

	/* Losing access to API servers' objects does not matter while there are none. */
	if (access == ACCESS_SOME && which->shape == CHANNEL_PLAIN && !key_store_has_objects())
	{
		scope.sources = SOURCE_SQL;
		access = policy_event_access(&scope);
	}
	return_to(caller);

	/* A bookmark shows only a revision, as store.barrier() does to every reader. */
	if (which->shape == CHANNEL_BOOKMARKS)
		return access != ACCESS_NONE;
	return access == ACCESS_ALL;
}

bool
listen_rights_include_api(const Listening *which)
{
	Caller		caller = become(which->role);
	Scope		scope;
	Access		access;

	Assert(which->shape == CHANNEL_PLAIN);
	(void) channel_parse(which->channel, NIL, &scope);
	scope.sources = SOURCE_API;
	access = policy_event_access(&scope);
	scope.sources = SOURCE_SQL;
	if (access == ACCESS_SOME && policy_event_access(&scope) == ACCESS_ALL)
		ereport(NOTICE,
				(errmsg("channel \"%s\" will deliver only SQL resources to this session",
						which->channel),
				 errdetail("Role \"%s\" may read only some of its events from API servers.",
						   GetUserNameFromId(which->role, false)),
				 errhint("For those, also listen to store.channel() of the grant's arguments.")));
	return_to(caller);
	return access == ACCESS_ALL;
}

/* Restrict a field to what a second one allows; false if they exclude each other. */
static bool
intersect_field(const char **field, const char *other)
{
	if (*field == NULL)
		*field = other;
	return other == NULL || strcmp(*field, other) == 0;
}

/* Restrict a granted scope to what was asked for; false if nothing is left. */
static bool
intersect(Scope *scope, const Scope *wanted)
{
	return (scope->sources & wanted->sources) != 0 &&
		intersect_field(&scope->origin, wanted->origin) &&
		intersect_field(&scope->api_group, wanted->api_group) &&
		intersect_field(&scope->kind, wanted->kind) &&
		intersect_field(&scope->namespace, wanted->namespace);
}

/* Find a readable part of a scope among the current role's grants, in all origins if possible. */
static bool
find_readable(const List *granted, const Scope *wanted, Scope *found)
{
	ListCell   *lc;

	foreach(lc, granted)
	{
		Scope		wider;

		*found = *(Scope *) lfirst(lc);
		if (!intersect(found, wanted) || policy_event_access(found) != ACCESS_ALL)
			continue;
		wider = *found;
		wider.sources = wanted->sources;
		if (wider.origin == NULL && policy_event_access(&wider) == ACCESS_ALL)
			*found = wider;
		return true;
	}
	return false;
}

/* Name a channel that the role may use instead, a related one if possible; NULL if none. */
static char *
suggest_channel(const Listening *which)
{
	const Scope everything = {.sources = SOURCE_ALL};
	const char *suffix = strrchr(which->channel, '/');
	Caller		caller;
	List	   *granted;
	Scope		wanted;
	Scope		found;
	bool		has_one;
	char		name[NAMEDATALEN];

	if (!member_can_set_role(which->login, which->role))
		return NULL;
	caller = become(which->role);
	granted = policy_named_scopes();
	(void) channel_parse(which->channel, granted, &wanted);
	if (which->shape == CHANNEL_PLAIN_SQL)
		wanted.sources = SOURCE_ALL;
	has_one = find_readable(granted, &wanted, &found) ||
		find_readable(granted, &everything, &found);
	return_to(caller);
	if (!has_one)
		return NULL;
	channel_name(&found, name);
	if (suffix != NULL && strcmp(suffix, CHANNEL_KEY_SUFFIX) == 0)
		strlcat(name, suffix, sizeof(name));
	return pstrdup(name);
}

void
listen_rights_check(const Listening *which)
{
	const char *suggestion;

	if (may_listen(which))
		return;
	suggestion = suggest_channel(which);
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("permission denied to listen to channel \"" CHANNEL_PREFIX "%s\"",
					which->channel + CHANNEL_PREFIX_LENGTH),
			 errdetail("Role \"%s\" may not read all events on this channel.",
					   GetUserNameFromId(which->role, false)),
			 suggestion != NULL ?
			 errhint("The role may listen to \"%s\". store.channel() returns the channel of each grant.",
					 suggestion) :
			 errhint("Use store.watch(), which returns what the role may read.")));
}

/* Do the same for another session, where a policy that fails must not end the worker. */
static bool
may_still_listen(const Listening *which)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	volatile bool result = false;

	BeginInternalSubTransaction(NULL);
	PG_TRY();
	{
		result = may_listen(which);
		ReleaseCurrentSubTransaction();
	}
	PG_CATCH();
	{
		FlushErrorState();
		RollbackAndReleaseCurrentSubTransaction();
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	return result;
}

static bool
may_still_listen_to_all(const ListeningSession *session)
{
	for (int i = 0; i < session->n_channels; i++)
	{
		if (!may_still_listen(&session->channels[i]))
			return false;
	}
	return true;
}

bool
listen_rights_enforce(void)
{
	/* For each process, the change of what it listens to that was found right. */
	static uint64 *approved = NULL;
	static uint64 as_of_catalogs = 0;
	static uint64 as_of_sessions = 0;
	static bool with_keys = false;
	uint64		changes;
	ListeningSession *session;
	bool		all_may = true;

	AcceptInvalidationMessages();
	if (with_keys != key_store_has_objects())
	{
		with_keys = !with_keys;
		as_of_catalogs = 0;
	}
	changes = listeners_changes();
	if (as_of_catalogs == policy_catalog_changes() && as_of_sessions == changes)
		return true;
	if (approved == NULL)
		approved = MemoryContextAlloc(TopMemoryContext, MaxBackends * sizeof(uint64));
	if (as_of_catalogs != policy_catalog_changes())
		memset(approved, 0, MaxBackends * sizeof(uint64));
	as_of_catalogs = policy_catalog_changes();

	session = palloc(sizeof(ListeningSession));
	for (int i = 0; i < MaxBackends; i++)
	{
		if (!listeners_read(i, approved[i], session))
			continue;
		if (may_still_listen_to_all(session))
			approved[i] = session->change;
		else
		{
			end_session(session->pid, END_MAY_NOT_LISTEN);
			all_may = false;
		}
	}
	as_of_sessions = all_may ? changes : 0;
	return all_may;
}
