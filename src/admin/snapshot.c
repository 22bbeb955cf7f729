/*-------------------------------------------------------------------------
 *
 * snapshot.c
 *	  store.snapshot() and the Snapshot RPC: a backup as a stream.
 *
 * Each call returns one chunk of the file (storage/backup_file.h), so memory does not
 * grow with the store, and a slow client slows the reading down.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include "admin/export.h"
#include "common/compat.h"
#include "etcd_api/auth.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/auth_store.h"
#include "storage/backup_file.h"
#include "storage/cluster_data.h"
#include "storage/table_writer.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_snapshot);
STORE_FUNCTION(store_snapshot_with_history);
STORE_FUNCTION(store_etcd_snapshot);

/* Fields of a SnapshotResponse. */
#define PB_SNAPSHOT_BLOB	3
#define PB_SNAPSHOT_VERSION	4

static bool
note_record(void *found, Bytes name, Bytes value)
{
	*(bool *) found = true;
	return false;
}

/* Unlike quotas, etcd users and roles are hidden from a reader of all keys. */
static bool
has_etcd_accounts(Snapshot snapshot)
{
	bool		found = false;

	cluster_data_scan(snapshot, AUTH_USER_SECTION, note_record, &found);
	cluster_data_scan(snapshot, AUTH_ROLE_SECTION, note_record, &found);
	return found;
}

/* Tell whether a client may read everything that is in the file. */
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
		/* Lease ids and password verifiers are confidential, too. */
		allowed = (!has_etcd_accounts(snapshot) || authorize_admin(client, NULL) == NULL) &&
			authorize_read_all(client, NULL) == NULL;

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
	Snapshot	snapshot;

	/* Segments that are locked before the snapshot is taken keep all events above its floor. */
	if (with_history)
		(void) history_hold(0);
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	if (error == NULL && !may_read_all(client, snapshot))
		error = &ETCD_DENIED;
	if (error == NULL && with_history && !may_read_history(snapshot))
		error = &ETCD_DENIED;
	if (error == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(stream->multi_call_memory_ctx);

		stream->user_fctx = backup_writer_open(snapshot, with_history);
		MemoryContextSwitchTo(caller);
		RegisterExprContextCallback(castNode(ReturnSetInfo, fcinfo->resultinfo)->econtext,
									end_stream, PointerGetDatum(stream->user_fctx));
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
		EtcdClient	client = {.role = GetUserId()};
		AppliedPosition position;

		/* Wait as store.read_consistency requires. */
		UnregisterSnapshot(api_snapshot_at(0, &position));
		if (begin_stream(fcinfo, &client, with_history) != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					 errmsg("permission denied to save a snapshot"),
					 with_history ?
					 errdetail("The role must be able to read all resources and keys and their history, and to manage etcd users if there are any.") :
					 errdetail("The role must be able to read all resources and keys, and to manage etcd users if there are any."),
					 errhint("Use store.grant_read(), also with kind => 'Secret', and store.grant_keys().")));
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
