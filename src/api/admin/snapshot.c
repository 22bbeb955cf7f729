/*-------------------------------------------------------------------------
 *
 * snapshot.c
 *	  store.snapshot() and the Snapshot RPC: a backup as a stream.
 *
 * Each call returns one chunk of the file (state/snapshot/backup_file.h), so memory does not
 * grow with the store, and a slow client slows the reading down.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include "api/admin/export.h"
#include "base/compat.h"
#include "api/etcd/auth.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "state/access/access_cache.h"
#include "state/access/auth_store.h"
#include "state/snapshot/backup_file.h"
#include "state/cluster_data.h"
#include "state/access/restricted_grants.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_snapshot);
STORE_FUNCTION(store_snapshot_with_history);
STORE_FUNCTION(store_etcd_snapshot);

/* Fields of a SnapshotResponse. */
#define PB_SNAPSHOT_BLOB	3
#define PB_SNAPSHOT_VERSION	4

/* Unlike quotas, etcd users and roles are hidden from a reader of all keys. */
static bool
may_list_etcd_accounts(const EtcdClient *client, Snapshot snapshot, int secrets)
{
	return (secrets & SECRETS_OF_ETCD_USERS) || authorize_monitor(client, NULL) == NULL ||
		access_count(snapshot, AUTH_USER_SECTION) + access_count(snapshot, AUTH_ROLE_SECTION) == 0;
}

/* Return the BackupSecrets that a client may read. */
static int
readable_secrets(const EtcdClient *client)
{
	if (!client->is_user &&
		(superuser_arg(client->role) || access_includes(client->role, GRANT_BACKUP)))
		return SECRETS_OF_ETCD_USERS | SECRETS_OF_ROLES;
	return authorize_admin(client, NULL) == NULL ? SECRETS_OF_ETCD_USERS : 0;
}

static bool
omits_passwords(Snapshot snapshot, int secrets)
{
	List	   *roles = (secrets & SECRETS_OF_ROLES) ? NIL : access_list_roles(snapshot);

	foreach_ptr(const RoleRecord, role, roles)
	{
		if (role->verifier != NULL)
			return true;
	}
	return !(secrets & SECRETS_OF_ETCD_USERS) && access_count(snapshot, AUTH_USER_SECTION) > 0;
}

static void
warn_of_omitted_grants(Snapshot snapshot, List *restrictions)
{
	List	   *roles = restrictions != NIL ? access_list_roles(snapshot) : NIL;
	StringInfoData names;

	initStringInfo(&names);
	foreach_ptr(const RoleRecord, role, roles)
	{
		if (list_length(unrestricted_grants(role, restrictions)) < list_length(role->grants))
			appendStringInfo(&names, "%s%s", names.len > 0 ? ", " : "",
							 quote_identifier(role->name));
	}
	if (names.len > 0)
		ereport(WARNING,
				(errmsg("the snapshot omits grants that a restrictive policy limits"),
				 errdetail("They belong to these roles: %s.", names.data),
				 errhint("After a restore on other servers, create the policies and then repeat the grants.")));
}

/* Tell whether a client may read everything else that is in the file. */
static bool
may_read_all(const EtcdClient *client, Snapshot snapshot)
{
	OwnerScope	scope;
	bool		allowed;

	PushActiveSnapshot(snapshot);
	owner_enter(&scope);
	if (client->is_user)
	{
		/* A role with store.grant_admin() can create this user, and cannot read Secrets. */
		allowed = client->is_root &&
			table_query_number("SELECT 1::pg_catalog.int8 FROM store.resources"
							   " WHERE kind OPERATOR(pg_catalog.=) 'Secret' LIMIT 1") == 0;
	}
	else if (superuser_arg(client->role))
		allowed = true;
	else
	{
		/* Lease ids are confidential, too. */
		allowed = authorize_read_all(client, NULL) == NULL;

		/* Policies are evaluated as the client's role. */
		SetUserIdAndSecContext(client->role, scope.context | SECURITY_LOCAL_USERID_CHANGE |
							   SECURITY_RESTRICTED_OPERATION);
		allowed = allowed && export_sees_all("resources", snapshot);
	}
	owner_leave(&scope);
	PopActiveSnapshot();
	return allowed;
}

/* Tell whether the current role may read both states of every event in the file. */
static bool
may_read_history(Snapshot snapshot)
{
	bool		allowed;

	PushActiveSnapshot(snapshot);
	allowed = export_sees_all("event_history", snapshot) &&
		export_sees_all("state_history", snapshot) && export_sees_all("key_history", snapshot);
	PopActiveSnapshot();
	return allowed;
}

static void
end_stream(Datum writer)
{
	backup_writer_close((BackupWriter *) DatumGetPointer(writer));
}

/* Authorize a client and begin the file.  Returns NULL, or why it is refused. */
static const EtcdError *
begin_stream(FunctionCallInfo fcinfo, const EtcdClient *client, bool with_history)
{
	FuncCallContext *stream = SRF_FIRSTCALL_INIT();
	const EtcdError *error = client->error;
	int			secrets = error == NULL ? readable_secrets(client) : 0;
	Snapshot	snapshot;

	/* Segments that are locked before the snapshot is taken keep all events above its floor. */
	if (with_history)
		(void) history_hold(0);
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	if (error == NULL &&
		!(may_read_all(client, snapshot) && may_list_etcd_accounts(client, snapshot, secrets)))
		error = &ETCD_DENIED;
	if (error == NULL && with_history && !may_read_history(snapshot))
		error = &ETCD_DENIED;
	if (error == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(stream->multi_call_memory_ctx);
		List	   *restrictions = restrictions_read();

		stream->user_fctx = backup_writer_open(snapshot, with_history, secrets, restrictions);
		MemoryContextSwitchTo(caller);
		RegisterExprContextCallback(castNode(ReturnSetInfo, fcinfo->resultinfo)->econtext,
									end_stream, PointerGetDatum(stream->user_fctx));
		if (omits_passwords(snapshot, secrets))
			ereport(WARNING,
					(errmsg("the snapshot omits the passwords that \"%s\" may not read",
							client->name),
					 errdetail("After a restore, they must be set again."),
					 errhint("Save it as a role with the backup grant.")));
		warn_of_omitted_grants(snapshot, restrictions);
	}
	UnregisterSnapshot(snapshot);
	return error;
}

/* Get the next chunk, or end the stream and return false. */
static bool
next_chunk(FunctionCallInfo fcinfo, BackupWriter *writer, Bytes *chunk)
{
	StringInfoData buf;

	initStringInfo(&buf);
	if (backup_writer_next(writer, &buf))
	{
		*chunk = (Bytes) {buf.data, buf.len};
		return true;
	}
	UnregisterExprContextCallback(castNode(ReturnSetInfo, fcinfo->resultinfo)->econtext,
								  end_stream, PointerGetDatum(writer));
	backup_writer_close(writer);
	return false;
}

static Datum
return_chunk(FunctionCallInfo fcinfo, bool with_history)
{
	FuncCallContext *stream;
	Bytes		chunk;

	if (SRF_IS_FIRSTCALL())
	{
		EtcdClient	client = {.role = GetUserId(), .name = GetUserNameFromId(GetUserId(), false)};
		AppliedPosition position;

		/* Wait as store.read_consistency requires. */
		UnregisterSnapshot(api_snapshot_at(0, &position));
		if (begin_stream(fcinfo, &client, with_history) != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					 errmsg("permission denied to save a snapshot"),
					 with_history ?
					 errdetail("The role must be able to read all resources and keys and their history, and to monitor the cluster if there are etcd users.") :
					 errdetail("The role must be able to read all resources and keys, and to monitor the cluster if there are etcd users."),
					 errhint("Give it the backup grant, with store.grant_access() or \"storectl grant\".")));
	}
	stream = SRF_PERCALL_SETUP();
	if (!next_chunk(fcinfo, stream->user_fctx, &chunk))
		SRF_RETURN_DONE(stream);
	SRF_RETURN_NEXT(stream, bytes_to_datum(chunk));
}

Datum
store_snapshot(PG_FUNCTION_ARGS)
{
	return return_chunk(fcinfo, false);
}

Datum
store_snapshot_with_history(PG_FUNCTION_ARGS)
{
	return return_chunk(fcinfo, true);
}

Datum
store_etcd_snapshot(PG_FUNCTION_ARGS)
{
	const EtcdError *error = NULL;
	FuncCallContext *stream;
	StringInfoData answer;
	Bytes		chunk = {"", 0};

	if (SRF_IS_FIRSTCALL())
	{
		EtcdView	view = {0};

		api_check_argument(fcinfo, 0, "role");
		(void) etcd_open_view(&view, true);
		error = begin_stream(fcinfo, client_identify(&view, text_to_cstring(PG_GETARG_TEXT_PP(0))),
							 false);
		etcd_close_view(&view);
	}
	stream = SRF_PERCALL_SETUP();
	if (error != NULL)
		SRF_RETURN_NEXT(stream, etcd_make_answer(error, 0, chunk));
	if (stream->user_fctx == NULL || !next_chunk(fcinfo, stream->user_fctx, &chunk))
		SRF_RETURN_DONE(stream);
	etcd_begin_answer(&answer, ETCD_OK);
	response_bytes(&answer, PB_SNAPSHOT_BLOB, chunk);
	response_bytes(&answer, PB_SNAPSHOT_VERSION, bytes_from_string(ETCD_VERSION));
	SRF_RETURN_NEXT(stream, etcd_end_answer(&answer));
}
