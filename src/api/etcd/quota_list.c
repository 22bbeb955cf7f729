/*-------------------------------------------------------------------------
 *
 * quota_list.c
 *	  The quotas that a client may know of.
 *
 * A tenant's restore has to know that it fits before it deletes anything, but
 * store.quotas names all tenants.  A client that may read all keys of a prefix could
 * count them itself, so it is shown that prefix's quota.  Of a quota that encloses the
 * requested range, a writer of that range is shown only the room that is left.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/etcd/auth.h"
#include "api/etcd/methods.h"

#include "state/keys/key_quota.h"

/* The response, and each of its quotas. */
#define PB_QUOTAS	2
enum
{
	PB_PREFIX = 1,
	PB_KEYS,
	PB_MAX_KEYS,
	PB_BYTES,
	PB_MAX_BYTES
};

/* Keep only the difference between a usage and its limit. */
static void
reduce_to_room(int64 *used, int64 *limit)
{
	if (*limit == NO_LIMIT)
		*used = 0;
	else
	{
		int64		hidden = Min(*used, *limit);

		*used -= hidden;
		*limit -= hidden;
	}
}

const EtcdError *
etcd_quota_list(EtcdCall *call, StringInfo buf)
{
	bool		sees_all = authorize_quotas(call->client, &call->decoded) == NULL;
	const KeyRange *own = &call->decoded.range.range;
	bool		is_writer = key_range_contains(own, own->key) &&
		client_may(call->client, KEY_USE_PUT, own);
	ListCell   *lc;

	(void) etcd_open_view(call->view, true);
	foreach(lc, key_quota_read(call->view->snapshot))
	{
		KeyQuota   *quota = lfirst(lc);
		KeyRange	range = key_range_of_prefix(quota->prefix);
		int			start;

		if (!sees_all && !client_may(call->client, KEY_USE_READ, &range))
		{
			if (!is_writer || !key_range_contains(&range, own->key))
				continue;
			reduce_to_room(&quota->used.keys, &quota->limit.keys);
			reduce_to_room(&quota->used.bytes, &quota->limit.bytes);
		}
		start = response_begin(buf, PB_QUOTAS);
		response_bytes(buf, PB_PREFIX, quota->prefix);
		response_number(buf, PB_KEYS, quota->used.keys);
		response_number(buf, PB_MAX_KEYS, quota->limit.keys);
		response_number(buf, PB_BYTES, quota->used.bytes);
		response_number(buf, PB_MAX_BYTES, quota->limit.bytes);
		response_end(buf, start);
	}
	return NULL;
}
