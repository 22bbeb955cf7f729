/*-------------------------------------------------------------------------
 *
 * postponed.c
 *	  Calls that wait for a large deletion.
 *
 * The request of a large deletion is answered once its reserved index is applied.
 * A write to its keys, and another large deletion, is repeated then.  That can take
 * a minute, for which store-etcd cannot spare a session.  So it gets a marker that
 * says what to ask when (etcd_wire.h).  Other sessions wait here.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/etcd/methods.h"

#include "api/write/write.h"
#include "base/clock.h"
#include "ipc/deletion_status.h"
#include "port/pg_bswap.h"
#include "state/keys/large_deletion.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

const EtcdError *
call_delete(EtcdCall *call, KeyMethod method)
{
	Bytes		request = call->request;
	const EtcdError *error;

	if (!call->may_take_long || etcd_is_too_large(request) ||
		!large_deletion_wrap(etcd_open_view(call->view, false), method, &request))
		return call_write(call, method, call->request);
	error = call_write(call, KEY_SCHEDULE, request);

	/* The checks that follow concern what it will do. */
	call->key_method = method;
	call->is_scheduled = true;
	return error;
}

/* Answer with the outcome of the deletion at an index that is applied. */
static void
answer_outcome(EtcdCall *call, int64 index)
{
	static const EtcdError unknown = {ETCD_UNAVAILABLE, ERROR_TIMED_OUT};
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	LargeDeletion deletion;

	if (large_deletion_after(snapshot, index - 1, &deletion) && deletion.index == index)
		etcd_take_answer(call, deletion.answer);
	else
		call->answer = etcd_make_answer(&unknown, 0, call->request);
	UnregisterSnapshot(snapshot);
}

const EtcdError *
etcd_deletion_outcome(EtcdCall *call, StringInfo buf)
{
	answer_outcome(call, call->decoded.numbers[0]);
	return NULL;
}

/* Reads return keys until their deletion commits, so storectl calls this before it compares. */
const EtcdError *
etcd_await_deletion(EtcdCall *call, StringInfo buf)
{
	KeyStore   *keys = etcd_open_view(call->view, true);

	call->awaited_index = large_deletion_threatens(keys, call->view->snapshot,
												   &call->decoded.range.range);
	return NULL;
}

static void
answer_with_marker(EtcdCall *call)
{
	const char *method = call->is_scheduled ? ETCD_OUTCOME_METHOD : call->method;
	uint64		index = pg_hton64(call->awaited_index);
	StringInfoData buf;

	etcd_begin_answer(&buf, (EtcdCode) ETCD_MARKER_LATER);
	appendBinaryStringInfo(&buf, (char *) &index, sizeof(index));
	appendBinaryStringInfo(&buf, method, (int) strlen(method) + 1);
	if (call->is_scheduled)
		response_number(&buf, 1, (int64) call->awaited_index);
	else
		appendBinaryStringInfo(&buf, call->request.data, (int) call->request.length);
	call->answer = etcd_end_answer(&buf);
}

/* Wait while the deletion is pending here and there is a leader, however long it takes. */
static void
await_index(const EtcdCall *call)
{
	while (!api_sleep_until_applied(call->awaited_index, monotonic_ms() + store_request_timeout))
	{
		if (deletion_status().index == call->awaited_index && status_copy()->leader != 0)
			continue;
		if (!call->is_scheduled)
			request_raise_unavailable("a large deletion of its keys is pending");
		ereport(ERROR,
				(errcode(ERRCODE_STORE_UNKNOWN),
				 errmsg("the outcome of the request is unknown"),
				 errdetail("The deletion was scheduled for revision " UINT64_FORMAT ", which this node has not reached.",
						   call->awaited_index)));
	}
}

bool
etcd_postpone(EtcdCall *call)
{
	Assert(call->awaited_index != 0);
	if (strcmp(application_name, ETCD_PROGRAM) == 0)
	{
		answer_with_marker(call);
		return false;
	}
	await_index(call);
	if (!call->is_scheduled)
		return true;
	answer_outcome(call, (int64) call->awaited_index);
	return false;
}
