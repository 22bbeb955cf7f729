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
#include "common/compat.h"
#include "ipc/end_session.h"
#include "miscadmin.h"
#include "storage/key_store.h"
#include "storage/row_policy.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

/*
 * Ask the policies as the role, whose functions run with its rights and cannot
 * get back to ours.
 */
static bool
may_hear_as(Oid role, const char *kind, const char *namespace)
{
	Oid			user;
	int			context;
	bool		result;

	GetUserIdAndSecContext(&user, &context);
	SetUserIdAndSecContext(role, context | SECURITY_LOCAL_USERID_CHANGE |
						   SECURITY_RESTRICTED_OPERATION);
	PushActiveSnapshot(GetTransactionSnapshot());
	result = policy_may_hear(kind, namespace);
	PopActiveSnapshot();
	SetUserIdAndSecContext(user, context);
	return result;
}

/* Tell whether a role may read all events of a channel. */
static bool
may_listen(const Listening *which)
{
	char	   *kind = pstrdup(which->channel + strlen(LISTENERS_PREFIX));
	char	   *namespace = NULL;
	char	   *suffix;

	suffix = strchr(kind, '/');
	if (suffix != NULL)
		*suffix = '\0';
	if (kind[0] == '.')
	{
		kind++;
		namespace = strchr(kind, '.');
		if (namespace != NULL)
			*namespace++ = '\0';
	}
	return member_can_set_role(which->login, which->role) &&
		may_hear_as(which->role, kind[0] != '\0' ? kind : NULL, namespace);
}

void
listen_rights_check(const Listening *which)
{
	if (!may_listen(which))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to listen to channel \"%s\"", which->channel),
				 errdetail("Role \"%s\" may not read all events on this channel.",
						   GetUserNameFromId(which->role, false)),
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
