/*-------------------------------------------------------------------------
 *
 * frozen_keys.c
 *	  The keys and the lease that must not change while a large deletion is pending.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/keys/frozen_keys.h"

static const DeletionScope *frozen = NULL;

void
frozen_keys_set(const DeletionScope *scope)
{
	frozen = scope;
}

bool
frozen_keys_exist(void)
{
	return frozen != NULL;
}

static bool
any_contains(List *ranges, Bytes key)
{
	ListCell   *lc;

	foreach(lc, ranges)
	{
		if (key_range_contains(lfirst(lc), key))
			return true;
	}
	return false;
}

bool
large_deletion_freezes_lease(int64 lease)
{
	return frozen != NULL && lease != 0 && lease == frozen->lease;
}

bool
large_deletion_freezes_key(Bytes key, int64 lease)
{
	return frozen != NULL &&
		(large_deletion_freezes_lease(lease) ||
		 any_contains(frozen->deleted, key) || any_contains(frozen->compared, key));
}
