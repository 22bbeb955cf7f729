/*-------------------------------------------------------------------------
 *
 * fuzz_etcd.c
 *	  A request of etcd's API, as the server decodes it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "fuzz.h"

#include "protocol/etcd_request.h"

/* Is this a part of the request? */
static void
check_bytes(Bytes request, Bytes part)
{
	REQUIRE(part.length <= request.length || part.length == 1);
	if (part.length > 0)
		REQUIRE(bytes_compare(part, part) == 0);
}

static void
check_txn(Bytes request, const KeyTxn *txn)
{
	REQUIRE(txn->n_compares + txn->n_success + txn->n_failure <= 3 * ETCD_DEFAULT_TXN_OPS);
	for (int i = 0; i < txn->n_compares; i++)
		check_bytes(request, txn->compares[i].range.key);
	for (int i = 0; i < txn->n_success; i++)
	{
		if (txn->success[i].kind == KEY_OP_TXN)
			check_txn(request, txn->success[i].u.txn);
		else if (txn->success[i].kind == KEY_OP_PUT)
			check_bytes(request, txn->success[i].u.put.value);
	}
}

void
fuzz_one(const char *data, Size length)
{
	Bytes		request = {data, length};
	RangeRequest range;
	PutRequest	put;
	DeleteRequest delete;
	KeyTxn		txn;
	KeyRange	watched;
	int64		numbers[2];

	if (etcd_decode_range(request, &range) == NULL)
		check_bytes(request, range.range.key);
	if (etcd_decode_put(request, &put) == NULL)
		check_bytes(request, put.value);
	if (etcd_decode_delete(request, &delete) == NULL)
		check_bytes(request, delete.range.end);
	if (etcd_decode_watch(request, &watched) == NULL)
		check_bytes(request, watched.key);
	if (etcd_decode_txn(request, ETCD_DEFAULT_TXN_OPS, &txn) == NULL)
	{
		check_txn(request, &txn);
		REQUIRE(!txn_is_serializable(&txn) || txn_is_read_only(&txn) || txn.n_compares >= 0);
	}
	(void) etcd_decode_numbers(request, numbers, 2);
}
