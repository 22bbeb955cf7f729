/*-------------------------------------------------------------------------
 *
 * lease.c
 *	  etcd's Lease service.
 *
 * Grants and revocations go through the log.  KeepAlive and TimeToLive use the leader's
 * clock (ipc/lease_clock.h); those of a batch share one request and one read barrier.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/etcd/client.h"
#include "api/etcd/methods.h"

#include "base/clock.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "ipc/deletion_status.h"
#include "ipc/lease_clock.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "state/keys/large_deletion.h"
#include "storage/latch.h"
#include "state/keys/lease_store.h"
#include "state/access/row_policy.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_raft_lease);

/* Fields of LeaseKeepAliveResponse and LeaseTimeToLiveResponse. */
#define PB_LEASE_ID				2
#define PB_LEASE_TTL			3
#define PB_LEASE_GRANTED_TTL	4
#define PB_LEASE_KEYS			5

/* Between two attempts to reach a leader. */
#define RETRY_MS	100

/* How long renewals wait for the leader's apply worker. */
#define APPLY_WAIT_MS	500

typedef struct Leadership
{
	uint64		term;			/* 0: this node does not lead */
	bool		is_applied;		/* all writes before the confirmation are visible */
} Leadership;

typedef struct LeaseQuery
{
	int64		id;
	bool		renew;
	int64		ttl;			/* as granted; <= 0: there is no such lease */
	int64		left;			/* in seconds, according to the leader */
} LeaseQuery;

/*
 * Grant a lease.  Its id is chosen here, for the members must agree on it.  It must not be
 * guessed: all clients that know it can use a lease without keys.  With it goes the role, which
 * may have a limited number of leases.
 */
const EtcdError *
etcd_lease_grant(EtcdCall *call, StringInfo buf)
{
	int64	   *numbers = call->decoded.numbers;
	const char *role = client_lease_owner(call->client);

	if (numbers[1] == 0)
	{
		if (!pg_strong_random(&numbers[1], sizeof(numbers[1])))
			elog(ERROR, "could not generate a random ID");
		numbers[1] = (numbers[1] & PG_INT64_MAX) | 1;
	}
	response_number(buf, 1, numbers[0]);
	response_number(buf, 2, numbers[1]);
	response_bytes(buf, 3, (Bytes) {role, strlen(role)});
	return call_write(call, KEY_LEASE_GRANT, (Bytes) {buf->data, buf->len});
}

/* A lease with fewer keys, and fewer bytes, is revoked together with others. */
#define FEW_KEYS	100
#define KEY_BYTES	16384		/* count as one more */

static bool
count_down(void *arg, const KeyValue *kv)
{
	return (*(int *) arg -= 1 + (int) (kv->value_size / KEY_BYTES)) > 0;
}

const EtcdError *
etcd_lease_revoke(EtcdCall *call, StringInfo buf)
{
	int			n_left = FEW_KEYS;

	key_store_scan_lease(etcd_open_view(call->view, false), call->decoded.numbers[0], count_down,
						 &n_left);
	call->may_take_long = n_left <= 0;
	return call_delete(call, KEY_LEASE_REVOKE);
}

/*
 * Have a quorum confirm that this node leads, and catch up with the log.
 *
 * One entry can take longer to apply than a lease lasts.  Renewals then go ahead, provided that
 * all earlier terms are applied: the clock knows every expiry of this term.  They can only miss
 * a client's own revocation that a faster member has already acknowledged.
 */
static Leadership
confirm_leadership(void)
{
	static uint64 stalled_at = 0;
	Leadership	leadership = {status_leader_term(), true};

	if (leadership.term == 0)
		return leadership;
	api_check_serving();
	if (pg_atomic_read_u64(&progress->applied_term) != leadership.term)
		(void) api_barrier();
	else
	{
		bool		is_stalled = pg_atomic_read_u64(&progress->applied_index) == stalled_at;

		leadership.is_applied = request_wait_applied(api_read_index(),
													 is_stalled ? 0 : APPLY_WAIT_MS);
		if (!leadership.is_applied)
			stalled_at = pg_atomic_read_u64(&progress->applied_index);
	}
	return leadership;
}

static int64
seconds_left(uint64 term, const LeaseQuery *query)
{
	/* In this order: once the expiry is no longer pending, the lease is gone. */
	bool		is_ending = deletion_status().index != 0 && large_deletion_expires_lease(query->id);
	int64		ttl = is_ending ? 0 : lease_store_ttl(SnapshotSelf, query->id);
	int64		left = ttl > 0 ? lease_clock_extend(term, query->id, query->renew ? ttl : 0) : 0;

	/* Either the lease has just been revoked, or its time has yet to start. */
	if (left == LEASE_NOT_TIMED)
		left = lease_store_ttl(SnapshotSelf, query->id);
	return Max(Min(left, ttl), 0);
}

/* Answer a query.  False if this node no longer leads in the confirmed term. */
static bool
read_clock(Leadership *leadership, LeaseQuery *query)
{
	query->left = seconds_left(leadership->term, query);

	/* The grant may still be waiting to be applied. */
	if (query->left == 0 && !leadership->is_applied)
	{
		(void) api_barrier();
		leadership->is_applied = true;
		query->left = seconds_left(leadership->term, query);
	}
	return status_leader_term() == leadership->term;
}

/*
 * Answer another member; null unless this node leads.  The calls of a statement share one
 * barrier.  The argument "ttl" is ignored, because the caller may know an earlier grant.
 */
Datum
store_raft_lease(PG_FUNCTION_ARGS)
{
	LeaseQuery	query = {.id = PG_GETARG_INT64(0), .renew = PG_GETARG_BOOL(2)};
	Leadership *leadership = fcinfo->flinfo->fn_extra;

	if (leadership == NULL)
	{
		policy_check_peer();
		leadership = MemoryContextAlloc(fcinfo->flinfo->fn_mcxt, sizeof(Leadership));
		*leadership = confirm_leadership();
		fcinfo->flinfo->fn_extra = leadership;
	}
	if (leadership->term == 0 || !read_clock(leadership, &query))
		PG_RETURN_NULL();
	PG_RETURN_INT64(query.left);
}

/* Have another member answer the queries. */
static bool
forward_queries(List *queries)
{
	StringInfoData arrays[3];
	const char *params[lengthof(arrays)];
	PeerRows   *rows;
	ListCell   *lc;

	for (int i = 0; i < lengthof(arrays); i++)
		initStringInfo(&arrays[i]);
	foreach(lc, queries)
	{
		const LeaseQuery *query = lfirst(lc);

		appendStringInfo(&arrays[0], "," INT64_FORMAT, query->id);
		appendStringInfo(&arrays[1], "," INT64_FORMAT, query->ttl);
		appendStringInfoString(&arrays[2], query->renew ? ",t" : ",f");
	}
	for (int i = 0; i < lengthof(arrays); i++)
		params[i] = psprintf("{%s}", arrays[i].data + 1);
	rows = etcd_try_leader("SELECT store_internal.raft_lease("
						   "pg_catalog.unnest($1::pg_catalog.int8[]),"
						   " pg_catalog.unnest($2::pg_catalog.int8[]),"
						   " pg_catalog.unnest($3::pg_catalog.bool[]))", lengthof(params), params);
	if (rows == NULL || rows->n_rows != list_length(queries) || rows->n_columns != 1)
		return false;
	for (int i = 0; i < rows->n_rows; i++)
	{
		if (rows->values[i] == NULL)
			return false;
		((LeaseQuery *) list_nth(queries, i))->left = strtoi64(rows->values[i], NULL, 10);
	}
	return true;
}

static bool
try_queries(List *queries)
{
	Leadership	leadership = confirm_leadership();
	ListCell   *lc;

	if (leadership.term == 0)
		return forward_queries(queries);
	foreach(lc, queries)
	{
		if (!read_clock(&leadership, lfirst(lc)))
			return false;
	}
	return true;
}

static bool
append_key_name(void *arg, const KeyValue *kv)
{
	response_bytes((StringInfo) arg, PB_LEASE_KEYS, kv->key);
	return true;
}

static void
answer_query(EtcdCall *call)
{
	const LeaseQuery *query = call->lease;
	StringInfoData buf;

	etcd_begin_answer(&buf, ETCD_OK);
	etcd_append_header(&buf, (int64) call->view->position.key_revision);
	response_number(&buf, PB_LEASE_ID, query->id);
	response_number(&buf, PB_LEASE_TTL, query->renew || query->ttl > 0 ? query->left : -1);
	if (!query->renew && query->ttl > 0)
	{
		response_number(&buf, PB_LEASE_GRANTED_TTL, query->ttl);
		if (call->decoded.numbers[1] != 0)
			key_store_scan_lease(etcd_open_view(call->view, true), query->id, append_key_name,
								 &buf);
	}
	call->answer = etcd_end_answer(&buf);
}

void
etcd_lease_finish(EtcdCall *calls, int n)
{
	uint64		deadline = monotonic_ms() + store_request_timeout;
	List	   *queries = NIL;

	for (int i = 0; i < n; i++)
	{
		if (calls[i].lease != NULL && calls[i].lease->ttl > 0)
			queries = lappend(queries, calls[i].lease);
	}
	while (queries != NIL && !try_queries(queries))
	{
		if (monotonic_ms() >= deadline)
			request_raise_unavailable("could not reach the leader");
		(void) latch_sleep(monotonic_ms() + RETRY_MS);
		ResetLatch(MyLatch);
	}
	for (int i = 0; i < n; i++)
	{
		if (calls[i].lease != NULL)
			answer_query(&calls[i]);
	}
}

/* Leave a query for etcd_lease_finish().  Returns whether this member knows the lease. */
static bool
begin_query(EtcdCall *call, bool renew, bool linearizable)
{
	int64		id = call->decoded.numbers[0];

	(void) etcd_open_view(call->view, linearizable);
	call->lease = palloc(sizeof(LeaseQuery));
	*call->lease = (LeaseQuery) {id, renew, lease_store_ttl(call->view->snapshot, id), 0};
	return call->lease->ttl > 0;
}

/*
 * Renew a lease.  The leader checks that it exists, so a member that lags needs to catch up only
 * for a lease that it does not know.
 */
const EtcdError *
etcd_lease_keep_alive(EtcdCall *call, StringInfo buf)
{
	if (!begin_query(call, true, false))
		(void) begin_query(call, true, true);
	return NULL;
}

const EtcdError *
etcd_lease_time_to_live(EtcdCall *call, StringInfo buf)
{
	(void) begin_query(call, false, true);
	return NULL;
}

const EtcdError *
etcd_lease_list(EtcdCall *call, StringInfo buf)
{
	int			level;

	/* The statement's own snapshot precedes the barrier. */
	(void) api_barrier();
	PushActiveSnapshot(GetLatestSnapshot());
	level = api_open_queries();
	if (SPI_execute("SELECT id FROM store.leases WHERE ttl OPERATOR(pg_catalog.>) 0 ORDER BY id",
					true, 0) != SPI_OK_SELECT)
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
	PopActiveSnapshot();
	return NULL;
}
