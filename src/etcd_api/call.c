/*-------------------------------------------------------------------------
 *
 * call.c
 *	  What calls of etcd's API do, and what they are answered.
 *
 * What changes something becomes a command in the log, and its answer comes from the apply
 * worker (etcd_calls.c).  What only reads is executed here, by the same code
 * (key_request.h), after a barrier unless the client does without.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "etcd_api/call.h"
#include "api/write.h"

#include "common/clock.h"
#include "common/compat.h"
#include "executor/spi.h"
#include "ipc/lease_clock.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "storage/key_request.h"
#include "storage/row_policy.h"
#include "transport/peer_query.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_raft_lease);

KeyStore *
etcd_open_reader(Snapshot snapshot, AppliedPosition *position)
{
	*position = state_machine_position(snapshot);
	return key_store_open(snapshot, Max(position->key_revision, 1), position->key_floor);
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
static KeyStore *
open_view(EtcdView *view, bool linearizable)
{
	if (view->keys != NULL && (view->is_linearizable || !linearizable))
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

static Bytes
bytes_of_string(const char *string)
{
	return (Bytes) {string, strlen(string)};
}

static uint64
cluster_number(const pg_uuid_t *id)
{
	uint64		number;

	memcpy(&number, id->data, sizeof(number));
	return number;
}

static void
append_header(StringInfo buf, int64 revision)
{
	static uint64 epoch = 0;
	static uint64 cluster_id = 0;
	static uint64 member_id = 0;
	uint64		now = pg_atomic_read_u64(&progress->epoch);
	int			start;

	if (member_id == 0 || epoch != now)
	{
		NodeStatus *node = palloc0(sizeof(NodeStatus));

		status_read(node);
		epoch = now;
		cluster_id = cluster_number(&node->cluster_id);
		member_id = node->node_id;
		pfree(node);
	}
	start = response_begin(buf, 1);
	response_number(buf, 1, (int64) cluster_id);
	response_number(buf, 2, (int64) member_id);
	response_number(buf, 3, Max(revision, 1));
	response_number(buf, 4, (int64) pg_atomic_read_u64(&progress->applied_term));
	response_end(buf, start);
}

/* Begin an answer: a code; then come header and message, or the text of the error. */
static void
begin_answer(StringInfo buf, EtcdCode code)
{
	initStringInfo(buf);
	appendStringInfoSpaces(buf, VARHDRSZ);
	appendStringInfoChar(buf, code);
}

static Datum
end_answer(StringInfo buf)
{
	SET_VARSIZE(buf->data, buf->len);
	return PointerGetDatum(buf->data);
}

static Datum
make_answer(const EtcdError *error, int64 revision, Bytes message)
{
	StringInfoData buf;

	begin_answer(&buf, error ? error->code : ETCD_OK);
	if (error != NULL)
		appendStringInfoString(&buf, error->message);
	else
	{
		append_header(&buf, revision);
		appendBinaryStringInfo(&buf, message.data, message.length);
	}
	return end_answer(&buf);
}

/* ------------------------------------------------------------------------
 * Keys
 * ------------------------------------------------------------------------
 */

/* Make the command; the answer comes when it is applied. */
static Datum
call_write(EtcdCall *call, KeyMethod method, Bytes request)
{
	Command		command = {.op = COMMAND_KEYS, .key_method = method};

	api_check_write("store_internal.etcd_call()");
	if (request.length > ETCD_MAX_REQUEST)
		return make_answer(&ETCD_TOO_LARGE, 0, request);
	command.body = (Jsonb *) cstring_to_text_with_len(request.data, request.length);
	initStringInfo(&call->command);
	api_encode(&command, &call->command);
	return (Datum) 0;
}

static Datum
call_read(EtcdCall *call, KeyMethod method, Bytes request, bool serializable)
{
	KeyStore   *keys = open_view(call->view, !serializable);
	StringInfoData buf;
	const EtcdError *error;
	int64		revision = key_store_revision(keys);

	begin_answer(&buf, ETCD_OK);
	append_header(&buf, revision);
	error = key_request_execute(keys, method, request, &buf, &revision,
								call->in_parts ? &call->rest : NULL);

	/* another member may have told of that revision, which this one has not applied yet */
	if (error == &ETCD_FUTURE_REVISION && serializable)
		return call_read(call, method, request, false);
	return error ? make_answer(error, revision, request) : end_answer(&buf);
}

static Datum
call_range(Bytes request, EtcdCall *call)
{
	RangeRequest range;
	const EtcdError *error = etcd_decode_range(request, &range);

	if (error != NULL)
		return make_answer(error, 0, request);
	return call_read(call, KEY_RANGE, request, range.serializable);
}

void
etcd_continue(EtcdCall *call)
{
	StringInfoData buf;

	pfree(DatumGetPointer(call->answer));
	begin_answer(&buf, ETCD_OK);
	key_range_continue(call->view->keys, &call->rest, &buf);
	call->answer = end_answer(&buf);
}

/*
 * Tell whether a transaction only reads, as the keys are now: then it costs no flush and no
 * revision.  Most that fail a comparison do.  The keys of this node say whether that is worth
 * a barrier.
 */
static bool
has_become_read(EtcdView *view, KeyTxn *txn)
{
	if (txn->n_compares == 0 ||
		!(txn_branch_only_reads(txn, true) || txn_branch_only_reads(txn, false)))
		return false;
	return key_txn_only_reads(open_view(view, false), txn) &&
		key_txn_only_reads(open_view(view, true), txn);
}

static Datum
call_txn(Bytes request, EtcdCall *call)
{
	KeyTxn		txn;
	const EtcdError *error = etcd_decode_txn(request, &txn);

	if (error != NULL)
		return make_answer(error, 0, request);
	if (txn_is_read_only(&txn))
		return call_read(call, KEY_TXN, request, txn_is_serializable(&txn));
	if (request.length <= ETCD_MAX_REQUEST && has_become_read(call->view, &txn))
		return call_read(call, KEY_TXN, request, false);
	call->may_take_long = txn_may_take_long(&txn);
	return call_write(call, KEY_TXN, request);
}

/* Put a key; a request that is wrong in itself never reaches the log. */
static Datum
call_put(Bytes request, EtcdCall *call)
{
	PutRequest	put;
	const EtcdError *error = etcd_decode_put(request, &put);

	if (error != NULL)
		return make_answer(error, 0, request);
	call->may_take_long = put.ignore_value;
	return call_write(call, KEY_PUT, request);
}

static Datum
call_delete(Bytes request, EtcdCall *call)
{
	DeleteRequest delete;
	const EtcdError *error = etcd_decode_delete(request, &delete);

	if (error != NULL)
		return make_answer(error, 0, request);
	call->may_take_long = delete.range.end.length > 0;
	return call_write(call, KEY_DELETE_RANGE, request);
}

static Datum
call_compact(Bytes request, EtcdCall *call)
{
	return call_write(call, KEY_COMPACT, request);
}

/* ------------------------------------------------------------------------
 * Leases
 * ------------------------------------------------------------------------
 */

/*
 * Grant a lease.  Its id is chosen here, for the members must agree on it.  It must not be
 * guessed: all clients that know it can use a lease without keys.  With it goes the role, which
 * may have a limited number of leases.
 */
static Datum
call_grant(Bytes request, EtcdCall *call)
{
	int64		numbers[2];
	StringInfoData buf;

	if (etcd_decode_numbers(request, numbers, 2) != NULL)
		return make_answer(&ETCD_MALFORMED, 0, request);
	if (numbers[1] == 0)
	{
		if (!pg_strong_random(&numbers[1], sizeof(numbers[1])))
			elog(ERROR, "could not make a random id");
		numbers[1] = (numbers[1] & PG_INT64_MAX) | 1;
	}
	initStringInfo(&buf);
	response_number(&buf, 1, numbers[0]);
	response_number(&buf, 2, numbers[1]);
	response_bytes(&buf, 3, bytes_of_string(GetUserNameFromId(call->judged, false)));
	return call_write(call, KEY_LEASE_GRANT, (Bytes) {buf.data, buf.len});
}

/* A lease with fewer keys is revoked together with others. */
#define FEW_KEYS	100

static bool
count_down(void *arg, const KeyValue *kv)
{
	return --*(int *) arg > 0;
}

static Datum
call_revoke(Bytes request, EtcdCall *call)
{
	int64		id;
	int			n_left = FEW_KEYS;

	if (etcd_decode_numbers(request, &id, 1) == NULL)
		key_store_scan_lease(open_view(call->view, false), id, count_down, &n_left);
	call->may_take_long = n_left == 0;
	return call_write(call, KEY_LEASE_REVOKE, request);
}

/* Return the seconds that a lease has left, on the leader. */
static int64
time_left(int64 id, int64 ttl, bool renew)
{
	uint64		now_ms;
	uint64		end_ms;

	if (renew)
		lease_clock_renew(id);
	end_ms = lease_clock_renewed_at(id) + (uint64) ttl * 1000;
	now_ms = monotonic_ms();
	return end_ms > now_ms ? (int64) ((end_ms - now_ms + 999) / 1000) : 0;
}

/* Answer other members, as the leader; null if this node is none: the caller asks again. */
Datum
store_raft_lease(PG_FUNCTION_ARGS)
{
	policy_check_peer();
	if (!status_is_leader())
		PG_RETURN_NULL();
	PG_RETURN_INT64(time_left(PG_GETARG_INT64(0), PG_GETARG_INT64(1), PG_GETARG_BOOL(2)));
}

char *
etcd_ask_leader(const char *query, int n_params, const char *const *params)
{
	NodeStatus *node = palloc0(sizeof(NodeStatus));
	char	   *answer = NULL;

	status_read(node);
	for (uint32 i = 0; i < node->n_members; i++)
	{
		if (node->leader == node->members[i].member.id)
			answer = peer_value(peer_call(node->members[i].member.conninfo,
										  store_request_timeout, query, n_params, params), 0);
	}
	if (answer == NULL)
		request_raise_unavailable("the leader is not known");
	return answer;
}

static int64
ask_time_left(int64 id, int64 ttl, bool renew)
{
	const char *params[] = {
		psprintf(INT64_FORMAT, id), psprintf(INT64_FORMAT, ttl), renew ? "true" : "false"
	};

	return strtoi64(etcd_ask_leader("SELECT store_internal.raft_lease($1, $2, $3)", lengthof(params),
									params), NULL, 10);
}

static int64
seconds_left(int64 id, int64 ttl, bool renew)
{
	return status_is_leader() ? time_left(id, ttl, renew) : ask_time_left(id, ttl, renew);
}

static bool
append_key_name(void *arg, const KeyValue *kv)
{
	response_bytes((StringInfo) arg, 5, kv->key);
	return true;
}

/* Describe a lease; numbers: its id, and whether to list its keys. */
static Datum
answer_lease(EtcdView *view, const int64 *numbers, bool keep_alive)
{
	KeyStore   *store = open_view(view, true);
	StringInfoData buf;
	int64		ttl;

	initStringInfo(&buf);
	ttl = key_store_lease_ttl(store, numbers[0]);

	response_number(&buf, 2, numbers[0]);
	if (ttl <= 0)
		response_number(&buf, 3, keep_alive ? 0 : -1);
	else if (keep_alive)
		response_number(&buf, 3, Min(seconds_left(numbers[0], ttl, true), ttl));
	else
	{
		response_number(&buf, 3, seconds_left(numbers[0], ttl, false));
		response_number(&buf, 4, ttl);
		if (numbers[1] != 0)
			key_store_scan_lease(store, numbers[0], append_key_name, &buf);
	}
	return make_answer(NULL, view->position.key_revision, (Bytes) {buf.data, buf.len});
}

static Datum
call_keep_alive(Bytes request, EtcdCall *call)
{
	int64		numbers[1];

	if (etcd_decode_numbers(request, numbers, 1) != NULL)
		return make_answer(&ETCD_MALFORMED, 0, request);
	return answer_lease(call->view, numbers, true);
}

static Datum
call_time_to_live(Bytes request, EtcdCall *call)
{
	int64		numbers[2];

	if (etcd_decode_numbers(request, numbers, 2) != NULL)
		return make_answer(&ETCD_MALFORMED, 0, request);
	return answer_lease(call->view, numbers, false);
}

static Datum
call_leases(Bytes request, EtcdCall *call)
{
	StringInfoData buf;
	int			level;

	(void) api_barrier();
	initStringInfo(&buf);
	level = api_open_queries();
	if (SPI_execute("SELECT id FROM store.leases WHERE ttl > 0 ORDER BY id", true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the leases");
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		bool		isnull;
		int			start = response_begin(&buf, 2);

		response_number(&buf, 1, DatumGetInt64(SPI_getbinval(SPI_tuptable->vals[i],
															 SPI_tuptable->tupdesc, 1, &isnull)));
		response_end(&buf, start);
	}
	api_close_queries(level);
	return make_answer(NULL, etcd_revision(), (Bytes) {buf.data, buf.len});
}

/* ------------------------------------------------------------------------
 * Others
 * ------------------------------------------------------------------------
 */

int64
etcd_revision(void)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	AppliedPosition position = state_machine_position(snapshot);

	UnregisterSnapshot(snapshot);
	return Max(position.key_revision, 1);
}

/* Let a watcher begin, which was judged; the endpoint makes it. */
static Datum
call_watch(Bytes request, EtcdCall *call)
{
	return make_answer(NULL, etcd_revision(), (Bytes) {"", 0});
}

/* Make a token for the named role; the right to it was judged. */
static Datum
call_authenticate(Bytes request, EtcdCall *call)
{
	StringInfoData buf;

	initStringInfo(&buf);
	response_bytes(&buf, 2, bytes_of_string(etcd_token_make(etcd_decode_name(request))));
	return make_answer(NULL, etcd_revision(), (Bytes) {buf.data, buf.len});
}

/* Say that rights count; they have no revision here. */
static Datum
call_auth_status(Bytes request, EtcdCall *call)
{
	StringInfoData buf;

	initStringInfo(&buf);
	response_number(&buf, 2, 1);
	return make_answer(NULL, etcd_revision(), (Bytes) {buf.data, buf.len});
}

/* ------------------------------------------------------------------------
 * Dispatch
 * ------------------------------------------------------------------------
 */

static const struct
{
	const char *method;
	Datum		(*function) (Bytes request, EtcdCall *call);
}			methods[] =
{
	{"KV/Range", call_range},
	{"KV/Put", call_put},
	{"KV/Txn", call_txn},
	{"KV/DeleteRange", call_delete},
	{"KV/Compact", call_compact},
	{"Watch/Watch", call_watch},
	{"Lease/LeaseGrant", call_grant},
	{"Lease/LeaseRevoke", call_revoke},
	{"Lease/LeaseKeepAlive", call_keep_alive},
	{"Lease/LeaseTimeToLive", call_time_to_live},
	{"Lease/LeaseLeases", call_leases},
	{"Auth/Authenticate", call_authenticate},
	{"Auth/AuthStatus", call_auth_status},
};

static Datum
dispatch(EtcdCall *call)
{
	EtcdError	unknown = {ETCD_UNIMPLEMENTED, NULL};
	const EtcdError *error;
	StringInfoData buf;

	for (int i = 0; i < lengthof(methods); i++)
	{
		if (strcmp(methods[i].method, call->method) == 0)
			return methods[i].function(call->request, call);
	}
	initStringInfo(&buf);
	if (etcd_maintain(call->method, call->request, &buf, &error))
		return make_answer(error, etcd_revision(), (Bytes) {buf.data, buf.len});
	unknown.message = psprintf("unknown method %s", call->method);
	return make_answer(&unknown, 0, call->request);
}

void
etcd_perform(EtcdCall *call)
{
	const EtcdError *error = etcd_judge(call);
	OwnerScope	scope;

	if (error != NULL)
	{
		call->answer = make_answer(error, 0, call->request);
		return;
	}
	owner_enter(&scope);
	call->answer = dispatch(call);
	owner_leave(&scope);
}

void
etcd_finish_write(EtcdCall *call, const Answer *answer)
{
	EtcdError	error;
	Bytes		message;
	int64		revision;
	const char *data;

	if (answer->data == NULL || answer->length < VARHDRSZ + KEY_ANSWER_MESSAGE)
		elog(ERROR, "answer of the apply worker is too short");

	data = answer->data + VARHDRSZ;
	memcpy(&revision, data + KEY_ANSWER_REVISION, sizeof(revision));
	message.data = data + KEY_ANSWER_MESSAGE;
	message.length = answer->length - VARHDRSZ - KEY_ANSWER_MESSAGE;
	error.code = (EtcdCode) data[KEY_ANSWER_CODE];
	error.message = error.code == ETCD_OK ? NULL : pnstrdup(message.data, message.length);
	call->answer = make_answer(error.code == ETCD_OK ? NULL : &error, revision, message);
}
