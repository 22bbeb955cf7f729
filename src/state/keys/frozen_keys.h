/*-------------------------------------------------------------------------
 *
 * frozen_keys.h
 *	  The keys and the lease that must not change while a large deletion is pending.
 *
 * This keeps the apply worker away from the rows that the deletion worker reads and deletes.
 * See large_deletion.h.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_FROZEN_KEYS_H
#define STORE_FROZEN_KEYS_H

#include "base/store.h"
#include "nodes/pg_list.h"
#include "protocol/etcd_request.h"

/* The keys that a request depends on. */
typedef struct DeletionScope
{
	List	   *deleted;		/* KeyRange */
	List	   *compared;
	int64		lease;			/* 0: none */
	KeyTxn		txn;			/* if the request is one */
} DeletionScope;

/* Freeze a scope in this process, or nothing if it is NULL.  The scope is not copied. */
extern void frozen_keys_set(const DeletionScope *scope);
extern bool frozen_keys_exist(void);

/* Tell whether a key with this lease, or this lease itself, must not change. */
extern bool large_deletion_freezes_key(Bytes key, int64 lease);
extern bool large_deletion_freezes_lease(int64 lease);

#endif							/* STORE_FROZEN_KEYS_H */
