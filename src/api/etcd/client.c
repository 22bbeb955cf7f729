/*-------------------------------------------------------------------------
 *
 * client.c
 *	  The identity and privileges of an etcd client.
 *
 * store-etcd serves many clients in one session, so credentials belong to the call.
 * Ordinary roles can make the same calls from SQL.  A session can therefore act as a
 * PostgreSQL role only if it could SET it, and as an etcd user only if it is the
 * endpoint's.
 *
 * etcd serves all clients while auth is disabled.  Here that takes an anonymous role
 * as well; without one, users keep their passwords and permissions either way.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/etcd/client.h"

#include "access/htup_details.h"
#include "catalog/pg_authid.h"
#include "base/compat.h"
#include "api/etcd/token.h"
#include "ipc/endpoint_status.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "state/access/access_cache.h"
#include "utils/acl.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

/* The client tries again, or uses another member. */
static const EtcdError ROLE_NOT_READY = {
	ETCD_UNAVAILABLE, "store: the role is not up to date on this member yet"
};

/*
 * Refuse a client whose role can never be served, and tell operators, who meant to let it in.
 * SQL can ask for any role, so only a session that may act for clients is believed.
 */
static const EtcdError *
refuse_role(const char *role, const char *reason)
{
	char	   *problem = psprintf("etcd clients cannot use role \"%.*s\": %s",
								   NAMEDATALEN, role, reason);

	if (has_bypassrls_privilege(GetUserId()) && endpoint_note_refusal(problem))
		ereport(WARNING,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("%s", problem)));
	return &ETCD_DENIED;
}

/* Check for LOGIN: a token or certificate is worth no more than a password. */
static bool
can_log_in(Oid role)
{
	HeapTuple	tuple = SearchSysCache1(AUTHOID, ObjectIdGetDatum(role));
	bool		can = HeapTupleIsValid(tuple) && ((Form_pg_authid) GETSTRUCT(tuple))->rolcanlogin;

	if (HeapTupleIsValid(tuple))
		ReleaseSysCache(tuple);
	return can;
}

Oid
client_find_role(const char *name)
{
	return strlen(name) < NAMEDATALEN ? get_role_oid(name, true) : InvalidOid;
}

const EtcdError *
client_check_can_act(const char *name, Oid role)
{
	if (member_can_set_role(GetUserId(), role))
		return NULL;

	/* The endpoint's role needs no membership in a role that the access worker has created. */
	if (client_is_endpoint_role(GetUserId()) && access_of(role)->is_marked)
		return NULL;
	return refuse_role(name, psprintf("it was not granted to \"%s\" (store.etcd_role)",
									  GetUserNameFromId(GetUserId(), false)));
}

/* Check VALID UNTIL, which a token that is kept in use would otherwise outlive. */
static bool
password_has_expired(Oid role)
{
	HeapTuple	tuple = SearchSysCache1(AUTHOID, ObjectIdGetDatum(role));
	Datum		until;
	bool		isnull;
	bool		expired;

	if (!HeapTupleIsValid(tuple))
		return true;
	until = SysCacheGetAttr(AUTHOID, tuple, Anum_pg_authid_rolvaliduntil, &isnull);
	expired = !isnull && DatumGetTimestampTz(until) < GetCurrentTimestamp();
	ReleaseSysCache(tuple);
	return expired;
}

bool
client_is_endpoint_role(Oid role)
{
	return superuser_arg(role) || has_privs_of_role(role, client_find_role(store_etcd_role));
}

bool
client_auth_is_required(Snapshot snapshot)
{
	return store_etcd_anonymous_role[0] == '\0' || auth_get_state(snapshot).enabled;
}

/* Check what the cluster has recorded for a role.  An unmarked one is this server's own. */
static const EtcdError *
check_cluster_role(const EtcdClient *client)
{
	const RoleAccess *access = OidIsValid(client->role) ? access_of(client->role) : NULL;
	const RoleRecord *record = access != NULL ? access->record : access_record(client->name);

	if (record == NULL || record->login == ROLE_OF_HOST || (access != NULL && !access->is_marked))
		return NULL;
	if (access == NULL || !access->is_bound)
		return &ROLE_NOT_READY;
	if (record->public_key != NULL && client->keys[0] != '\0' &&
		strncmp(client->keys, record->public_key, CERTIFICATE_KEY_LENGTH) != 0)
		return &ETCD_DENIED;
	return NULL;
}

/* A token is checked against this server's password, which follows the replicated one. */
static bool
has_outdated_password(const EtcdClient *client)
{
	const RoleAccess *access = access_of(client->role);

	return access->is_bound && access->is_marked &&
		login_password_of(client->name) != login_password_hash(access->record->verifier);
}

/* Note that a change to the access records can change who the client is, or what it may do. */
static void
depend_on_access(EtcdClient *client)
{
	if (client->access_generation == 0)
		client->access_generation = access_generation();
}

static const EtcdError *
identify_role(EtcdClient *client, const char *name, bool needs_login)
{
	const EtcdError *error;

	client->name = name;
	client->role = client_find_role(name);
	if (!OidIsValid(client->role) || !has_bypassrls_privilege(client->role) || login_own() != NULL)
		depend_on_access(client);
	if ((error = check_cluster_role(client)) != NULL)
		return error;
	if (!OidIsValid(client->role))
		return refuse_role(name, "there is no such role");
	if (needs_login && client->role != GetUserId() && !can_log_in(client->role))
		return refuse_role(name, "it may not log in (ALTER ROLE ... LOGIN)");
	return client_check_can_act(name, client->role);
}

/* Note that a change to etcd's users, roles or "enabled" can change who the client is. */
static void
depend_on_auth_state(EtcdClient *client, Snapshot snapshot)
{
	if (client->generation == 0)
		client->generation = auth_generation(auth_get_state(snapshot));
}

static const EtcdError *
identify_anonymous(EtcdClient *client, Snapshot snapshot)
{
	if (store_etcd_anonymous_role[0] != '\0')
		depend_on_auth_state(client, snapshot);
	if (!client_auth_is_required(snapshot))
		return identify_role(client, store_etcd_anonymous_role, false);
	client->is_doubtful |= store_etcd_anonymous_role[0] != '\0';
	return &ETCD_NO_USER;
}

static void
add_permissions(EtcdClient *client, const List *permissions)
{
	ListCell   *lc;

	foreach(lc, permissions)
	{
		const AuthPermission *permission = lfirst(lc);

		if (permission->access != AUTH_WRITE)
			client->readable = key_spans_add(client->readable, &permission->range);
		if (permission->access != AUTH_READ)
			client->writable = key_spans_add(client->writable, &permission->range);
	}
}

static const EtcdError *
identify_user(EtcdClient *client, Snapshot snapshot, const char *name)
{
	ListCell   *lc;

	client->is_doubtful = true;
	depend_on_auth_state(client, snapshot);
	if (!client_is_endpoint_role(GetUserId()) ||
		!auth_get_user(snapshot, bytes_from_string(name), &client->user))
		return &ETCD_DENIED;
	client->name = name;
	client->is_user = true;
	client->is_root = auth_user_has_role(&client->user, AUTH_ROOT);
	foreach(lc, client->user.roles)
	{
		List	   *permissions;

		if (auth_get_role(snapshot, *(Bytes *) lfirst(lc), &permissions))
			add_permissions(client, permissions);
	}
	return NULL;
}

static const EtcdError *
identify_token(EtcdClient *client, Snapshot snapshot, const char *token, bool was_accepted)
{
	const EtcdError *error;
	const char *name;

	/* etcd ignores tokens while auth is disabled.  Those of PostgreSQL's roles count even then. */
	if (!token_is_of_role(token) && !client_auth_is_required(snapshot))
	{
		client->is_doubtful = true;
		return identify_anonymous(client, snapshot);
	}
	name = token_verify(snapshot, token, was_accepted);
	if (name == NULL)
	{
		client->is_doubtful = true;
		return &ETCD_INVALID_TOKEN;
	}
	if (token[0] == ETCD_TOKEN_OF_USER)
		return identify_user(client, snapshot, name);
	error = identify_role(client, name, true);
	if (error == NULL && has_outdated_password(client))
		return &ROLE_NOT_READY;
	return error == NULL && password_has_expired(client->role) ? &ETCD_INVALID_TOKEN : error;
}

/* A common name stands for a PostgreSQL role only if no etcd user has that name. */
static const EtcdError *
identify_certificate(EtcdClient *client, Snapshot snapshot, const char *name)
{
	AuthUser	user;

	client->is_doubtful = true;
	depend_on_auth_state(client, snapshot);
	if ((OidIsValid(client_find_role(name)) || access_record(name) != NULL) &&
		!auth_get_user(snapshot, bytes_from_string(name), &user))
		return identify_role(client, name, true);
	if (name[0] == '\0' || !client_auth_is_required(snapshot))
		return identify_anonymous(client, snapshot);
	return identify_user(client, snapshot, name);
}

static bool
skip_prefix(const char **text, const char *prefix)
{
	if (strncmp(*text, prefix, strlen(prefix)) != 0)
		return false;
	*text += strlen(prefix);
	return true;
}

static const EtcdError *
identify(EtcdClient *client, Snapshot snapshot)
{
	const char *text = client->credentials;
	const char *separator = strrchr(text, ETCD_KEYS_SEPARATOR);

	client->keys = "";
	if (separator != NULL)
	{
		client->keys = separator + 1;
		text = pnstrdup(text, separator - text);
		depend_on_access(client);
		if (access_is_revoked(client->keys))
			return &ETCD_DENIED;
	}
	if (text[0] == '\0')
		return identify_anonymous(client, snapshot);
	if (skip_prefix(&text, ETCD_TOKEN_PREFIX))
		return identify_token(client, snapshot, text, false);
	if (skip_prefix(&text, ETCD_ACCEPTED_TOKEN_PREFIX))
		return identify_token(client, snapshot, text, true);
	if (skip_prefix(&text, ETCD_CERTIFICATE_PREFIX))
		return identify_certificate(client, snapshot, text);
	return identify_role(client, text, true);
}

const EtcdClient *
client_identify(EtcdView *view, const char *credentials)
{
	EtcdClient *client;
	Snapshot	snapshot;
	ListCell   *lc;

	foreach(lc, view->clients)
	{
		client = lfirst(lc);
		if (client->is_current == view->is_linearizable &&
			strcmp(client->credentials, credentials) == 0)
			return client;
	}
	client = palloc0(sizeof(EtcdClient));
	client->credentials = credentials;
	client->is_current = view->is_linearizable;
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	client->error = identify(client, snapshot);
	UnregisterSnapshot(snapshot);
	view->clients = lappend(view->clients, client);
	return client;
}

bool
client_may(const EtcdClient *client, KeyUse use, const KeyRange *range)
{
	if (!client->is_user)
		return key_policy_admits(client->role, use, range);

	/* In etcd, requests that name no key are open to all users. */
	return client->is_root || range == NULL ||
		key_spans_cover(use == KEY_USE_READ ? client->readable : client->writable, range);
}

bool
client_is_unrestricted(const EtcdClient *client)
{
	return client->is_user ? client->is_root : key_policy_is_unrestricted(client->role);
}

int64
client_history_start(const EtcdClient *client, const KeyRange *range)
{
	return client->is_user ? 0 : key_policy_history_start(client->role, range);
}

const char *
client_lease_owner(const EtcdClient *client)
{
	return client->is_user ? psprintf("etcd user %s", client->name) : client->name;
}
