/*-------------------------------------------------------------------------
 *
 * kv.c
 *	  etcd's KV service: Range, Put, DeleteRange, Txn and Compact.
 *
 * A write becomes a command in the Raft log, and the apply worker produces its response.
 * A read runs in this session, through the same code (state/keys/key_request.h).
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/write/write.h"
#include "api/etcd/methods.h"
#include "state/keys/key_stamps.h"

/* Each is a row to rewrite, while other writes wait. */
#define MAX_RESTAMPED_KEYS	256

static const EtcdError *
call_read(EtcdCall *call, KeyMethod method, bool serializable)
{
	KeyStore   *keys = etcd_open_view(call->view, !serializable);
	StringInfoData buf;
	const EtcdError *error;
	int64		revision = key_store_revision(keys);

	etcd_begin_answer(&buf, ETCD_OK);
	etcd_append_header(&buf, revision);
	error = key_request_execute(keys, method, call->request, &buf, &revision,
								call->in_parts ? &call->rest : NULL);

	/* The client may know the revision from a member that is ahead of this one. */
	if (error == &ETCD_FUTURE_REVISION && serializable)
		return call_read(call, method, false);
	call->answer = etcd_end_answer(&buf);
	return error;
}

const EtcdError *
etcd_range(EtcdCall *call, StringInfo buf)
{
	return call_read(call, KEY_RANGE, call->decoded.range.serializable);
}

void
etcd_continue(EtcdCall *call)
{
	StringInfoData buf;

	pfree(DatumGetPointer(call->answer));
	etcd_begin_answer(&buf, ETCD_OK);
	key_range_continue(call->view->keys, &call->rest, &buf);
	call->answer = etcd_end_answer(&buf);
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
	return key_txn_only_reads(etcd_peek(view), txn) &&
		key_txn_only_reads(etcd_open_view(view, true), txn);
}

const EtcdError *
etcd_txn(EtcdCall *call, StringInfo buf)
{
	KeyTxn	   *txn = &call->decoded.txn;

	if (txn_is_read_only(txn))
		return call_read(call, KEY_TXN, txn_is_serializable(txn));
	if (!etcd_is_too_large(call->request) && has_become_read(call->view, txn))
		return call_read(call, KEY_TXN, false);
	call->may_take_long = txn_may_take_long(txn);
	return call_delete(call, KEY_TXN);
}

const EtcdError *
etcd_put(EtcdCall *call, StringInfo buf)
{
	call->may_take_long = call->decoded.put.ignore_value;
	return call_write(call, KEY_PUT, call->request);
}

const EtcdError *
etcd_delete_range(EtcdCall *call, StringInfo buf)
{
	call->may_take_long = call->decoded.delete.range.end.length > 0;
	return call_delete(call, KEY_DELETE_RANGE);
}

const EtcdError *
etcd_restamp(EtcdCall *call, StringInfo buf)
{
	if (list_length(call->decoded.stamps) > MAX_RESTAMPED_KEYS)
		return &ETCD_TOO_MANY_OPS;
	call->may_take_long = true;
	return call_write(call, KEY_STAMPS, call->request);
}

const EtcdError *
etcd_compact(EtcdCall *call, StringInfo buf)
{
	return call_write(call, KEY_COMPACT, call->request);
}
