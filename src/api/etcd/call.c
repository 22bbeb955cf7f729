/*-------------------------------------------------------------------------
 *
 * call.c
 *	  Services for the etcd methods: read views, responses, commands.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/etcd/call.h"

#include "access/htup_details.h"
#include "api/write/write.h"
#include "catalog/pg_class.h"
#include "ipc/deletion_status.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

void
owner_enter(OwnerScope *scope)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(table_oid("keys")));

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "could not find the keys of the store");
	GetUserIdAndSecContext(&scope->caller, &scope->context);
	SetUserIdAndSecContext(((Form_pg_class) GETSTRUCT(tuple))->relowner,
						   scope->context | SECURITY_LOCAL_USERID_CHANGE);
	ReleaseSysCache(tuple);
}

void
owner_leave(const OwnerScope *scope)
{
	SetUserIdAndSecContext(scope->caller, scope->context);
}

int64
etcd_revision(void)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	AppliedPosition position = state_machine_position(snapshot);

	UnregisterSnapshot(snapshot);
	return Max(position.key_revision, 1);
}

KeyStore *
etcd_open_reader(Snapshot snapshot, AppliedPosition *position)
{
	*position = state_machine_position(snapshot);
	return key_store_open(snapshot, Max(position->key_revision, 1), position->key_floor);
}

KeyStore *
etcd_peek(EtcdView *view)
{
	if (view->keys == NULL)
	{
		api_check_serving();
		view->snapshot = RegisterSnapshot(GetLatestSnapshot());
		view->keys = key_store_open(view->snapshot, 0, 0);
	}
	return view->keys;
}

void
etcd_close_view(EtcdView *view)
{
	if (view->keys == NULL)
		return;
	key_store_close(view->keys);
	UnregisterSnapshot(view->snapshot);
	view->keys = NULL;
}

/* Look at the keys as they are now, or as an earlier call saw them if that is new enough. */
KeyStore *
etcd_open_view(EtcdView *view, bool linearizable)
{
	if (view->keys != NULL && key_store_revision(view->keys) != 0 &&
		(view->is_linearizable || !linearizable))
		return view->keys;
	etcd_close_view(view);
	if (linearizable)
		(void) api_barrier();
	else
		api_check_serving();
	view->snapshot = RegisterSnapshot(GetLatestSnapshot());
	view->keys = etcd_open_reader(view->snapshot, &view->position);
	view->is_linearizable = linearizable;
	return view->keys;
}

/* ------------------------------------------------------------------------
 * Answers
 * ------------------------------------------------------------------------
 */

static uint64
cluster_number(const pg_uuid_t *id)
{
	uint64		number;

	memcpy(&number, id->data, sizeof(number));
	return number;
}

void
etcd_append_header(StringInfo buf, int64 revision)
{
	static uint64 epoch = 0;
	static uint64 known_term = 0;
	static uint64 cluster_id = 0;
	static uint64 member_id = 0;
	uint64		now = pg_atomic_read_u64(&progress->epoch);
	uint64		term = pg_atomic_read_u64(&progress->applied_term);
	int			start;

	/* Early in an epoch, the status still has the identity of the previous one. */
	if (member_id == 0 || epoch != now || known_term != term ||
		cluster_id != pg_atomic_read_u64(&progress->cluster))
	{
		NodeStatus *node = palloc0(sizeof(NodeStatus));

		status_read(node);
		epoch = now;
		known_term = term;
		cluster_id = cluster_number(&node->cluster_id);
		member_id = node->node_id;
		pfree(node);
	}
	start = response_begin(buf, 1);
	response_number(buf, 1, (int64) cluster_id);
	response_number(buf, 2, (int64) member_id);
	response_number(buf, 3, Max(revision, 1));
	response_number(buf, 4, (int64) term);
	response_end(buf, start);
}

/* Begin an answer: a code; then come header and message, or the text of the error. */
void
etcd_begin_answer(StringInfo buf, EtcdCode code)
{
	initStringInfo(buf);
	appendStringInfoSpaces(buf, VARHDRSZ);
	appendStringInfoChar(buf, code);
}

Datum
etcd_end_answer(StringInfo buf)
{
	SET_VARSIZE(buf->data, buf->len);
	return PointerGetDatum(buf->data);
}

Datum
etcd_make_answer(const EtcdError *error, int64 revision, Bytes message)
{
	StringInfoData buf;

	etcd_begin_answer(&buf, error ? error->code : ETCD_OK);
	if (error != NULL)
		appendStringInfoString(&buf, error->message);
	else
	{
		etcd_append_header(&buf, revision);
		appendBinaryStringInfo(&buf, message.data, message.length);
	}
	return etcd_end_answer(&buf);
}

/* ------------------------------------------------------------------------
 * Writes
 * ------------------------------------------------------------------------
 */

StaticAssertDecl(ETCD_LARGEST_REQUEST <= ETCD_REQUEST_BYTES_LIMIT,
				 "store-etcd must pass on every request that the setting can allow");

bool
etcd_is_too_large(Bytes request)
{
	return request.length > store_etcd_max_request_bytes;
}

const EtcdError *
call_write(EtcdCall *call, KeyMethod method, Bytes request)
{
	Command		command = {.op = COMMAND_KEYS, .key_method = method};

	api_check_write("store_internal.etcd_call()");
	if (etcd_is_too_large(request))
		return &ETCD_TOO_LARGE;
	call->key_method = method;
	command.key_request = request;
	command.has_expected = call->generation != 0;
	command.expected = call->generation;
	command.access_generation = call->access_generation;
	initStringInfo(&call->command);
	api_encode(&command, &call->command);
	return NULL;
}

const EtcdError *
call_write_record(EtcdCall *call, const char *section, Bytes name, Bytes value, Bytes response)
{
	return call_write(call, KEY_RECORD, key_request_of_record(section, name, value, response));
}

/* Take an answer apart.  The message of the error is NULL if there is none. */
static Bytes
read_answer(Bytes answer, EtcdError *error, int64 *revision)
{
	const char *data = answer.data + VARHDRSZ;
	Bytes		message;

	if (answer.data == NULL || answer.length < VARHDRSZ + KEY_ANSWER_MESSAGE)
		elog(ERROR, "answer of the apply worker is too short");

	memcpy(revision, data + KEY_ANSWER_REVISION, sizeof(*revision));
	message.data = data + KEY_ANSWER_MESSAGE;
	message.length = answer.length - VARHDRSZ - KEY_ANSWER_MESSAGE;
	error->code = (EtcdCode) data[KEY_ANSWER_CODE];
	error->message = error->code == ETCD_OK ? NULL : pnstrdup(message.data, message.length);
	return message;
}

void
etcd_take_answer(EtcdCall *call, Bytes answer)
{
	EtcdError	error;
	int64		revision;
	Bytes		message = read_answer(answer, &error, &revision);

	call->answer = etcd_make_answer(error.code == ETCD_OK ? NULL : &error, revision, message);
}

void
etcd_finish_write(EtcdCall *call, const Answer *answer)
{
	Bytes		bytes = {answer->data, answer->length};
	EtcdError	error;
	int64		revision;
	Bytes		message = read_answer(bytes, &error, &revision);
	int64		scheduled[PB_SCHEDULED_INDEX];

	call->is_stale = error.code != ETCD_OK && strcmp(error.message, ETCD_AUTH_CHANGED.message) == 0;
	call->is_scheduled = call->is_scheduled && error.code == ETCD_OK;
	if (call->is_scheduled && etcd_decode_numbers(message, scheduled, lengthof(scheduled)) == NULL)
		call->awaited_index = (uint64) scheduled[PB_SCHEDULED_INDEX - 1];

	/* If that deletion is over by now, any applied index will do. */
	if (error.code != ETCD_OK && strcmp(error.message, ETCD_FROZEN.message) == 0)
		call->awaited_index = Max(deletion_status().index, answer->index);
	etcd_take_answer(call, bytes);
}
