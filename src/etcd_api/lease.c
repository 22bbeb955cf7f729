/*-------------------------------------------------------------------------
 *
 * lease.c
 *	  etcd's Lease service.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "etcd_api/methods.h"

#include "common/clock.h"
#include "common/compat.h"
#include "executor/spi.h"
#include "ipc/lease_clock.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "storage/row_policy.h"

STORE_FUNCTION(store_raft_lease);

/*
 * Grant a lease.  Its id is chosen here, for the members must agree on it.  It must not be
 * guessed: all clients that know it can use a lease without keys.  With it goes the role, which
 * may have a limited number of leases.
 */
const EtcdError *
etcd_lease_grant(EtcdCall *call, StringInfo buf)
{
	int64	   *numbers = call->decoded.numbers;
	const char *role = GetUserNameFromId(call->judged, false);

	if (numbers[1] == 0)
	{
		if (!pg_strong_random(&numbers[1], sizeof(numbers[1])))
			elog(ERROR, "could not make a random id");
		numbers[1] = (numbers[1] & PG_INT64_MAX) | 1;
	}
	response_number(buf, 1, numbers[0]);
	response_number(buf, 2, numbers[1]);
	response_bytes(buf, 3, (Bytes) {role, strlen(role)});
	return call_write(call, KEY_LEASE_GRANT, (Bytes) {buf->data, buf->len});
}

/* A lease with fewer keys is revoked together with others. */
#define FEW_KEYS	100

static bool
count_down(void *arg, const KeyValue *kv)
{
	return --*(int *) arg > 0;
}

const EtcdError *
etcd_lease_revoke(EtcdCall *call, StringInfo buf)
{
	int			n_left = FEW_KEYS;

	key_store_scan_lease(etcd_open_view(call->view, false), call->decoded.numbers[0], count_down,
						 &n_left);
	call->may_take_long = n_left == 0;
	return call_write(call, KEY_LEASE_REVOKE, call->request);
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
	KeyStore   *store = etcd_open_view(view, true);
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
	return etcd_make_answer(NULL, view->position.key_revision, (Bytes) {buf.data, buf.len});
}

const EtcdError *
etcd_lease_keep_alive(EtcdCall *call, StringInfo buf)
{
	call->answer = answer_lease(call->view, call->decoded.numbers, true);
	return NULL;
}

const EtcdError *
etcd_lease_time_to_live(EtcdCall *call, StringInfo buf)
{
	call->answer = answer_lease(call->view, call->decoded.numbers, false);
	return NULL;
}

const EtcdError *
etcd_lease_list(EtcdCall *call, StringInfo buf)
{
	int			level;

	(void) api_barrier();
	level = api_open_queries();
	if (SPI_execute("SELECT id FROM store.leases WHERE ttl > 0 ORDER BY id", true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the leases");
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		bool		isnull;
		int			start = response_begin(buf, 2);

		response_number(buf, 1, DatumGetInt64(SPI_getbinval(SPI_tuptable->vals[i],
															 SPI_tuptable->tupdesc, 1, &isnull)));
		response_end(buf, start);
	}
	api_close_queries(level);
	return NULL;
}
