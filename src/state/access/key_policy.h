/*-------------------------------------------------------------------------
 *
 * key_policy.h
 *	  What row-level security lets a role do with a range of keys.
 *
 * SQL on store.keys is subject to its policies anyway.  A call of etcd's API is none,
 * and names a range of which the keys need not exist.  So the policies are read for the
 * ranges that they are about: a condition that only compares the key with constants, by
 * =, >= and <, joined by AND, as store.grant_keys() makes them.  Any other condition
 * permits no range as a permissive policy, and refuses every one as a restrictive one.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KEY_POLICY_H
#define STORE_KEY_POLICY_H

#include "base/store.h"
#include "nodes/pg_list.h"
#include "protocol/etcd_request.h"

typedef enum KeyUse
{
	KEY_USE_READ,
	KEY_USE_PUT,
	KEY_USE_DELETE
} KeyUse;

/* Tell whether a role may do everything with all keys. */
extern bool key_policy_is_unrestricted(Oid role);

/*
 * Tell whether it may do this with all that a range has, or could have; with
 * NULL for the range: with any key at all.  It also needs the table's
 * privilege: SELECT to read, INSERT to write.
 */
extern bool key_policy_admits(Oid role, KeyUse use, const KeyRange *range);

/* Return the earliest revision at which it may read a range that it can read; 0: any. */
extern int64 key_policy_history_start(Oid role, const KeyRange *range);

/* Return a counter of this process that grows whenever these answers may have changed. */
extern uint64 key_policy_changes(void);

/* Collect ranges, and tell whether together they include all of another. */
extern List *key_spans_add(List *spans, const KeyRange *range);
extern bool key_spans_cover(const List *spans, const KeyRange *range);

#endif							/* STORE_KEY_POLICY_H */
