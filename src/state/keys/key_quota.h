/*-------------------------------------------------------------------------
 *
 * key_quota.h
 *	  Usage and quotas by key prefix.
 *
 * A quota is a record of user data in store.cluster_data, so backups and recovery
 * keep it.  Its usage is a second record, which follows from the keys.  The state
 * machine writes that once per batch, and counts the keys wherever it is missing.
 * Since batches differ between members, it is no part of the digests.
 *
 * A request is refused if it makes a prefix grow beyond a limit.  Whatever does
 * not grow goes on, so that a full tenant keeps its leader leases, and can remove
 * finalizers.  Without quotas, a change of a key costs one comparison.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KEY_QUOTA_H
#define STORE_KEY_QUOTA_H

#include "base/store.h"
#include "nodes/pg_list.h"
#include "state/cluster_data.h"
#include "state/keys/key_store.h"

#define QUOTA_SECTION	CLUSTER_DATA_USER_PREFIX "quota"
#define MAX_QUOTAS		10000
#define NO_LIMIT		(-1)

typedef struct KeyQuota
{
	Bytes		prefix;
	KeyUsage	limit;			/* each may be NO_LIMIT */
	KeyUsage	used;
	bool		is_counted;		/* false from a restore until the apply worker starts */
} KeyQuota;

/* Return the value of a quota's record. */
extern Bytes key_quota_encode(KeyUsage limit);

/* Return all quotas with their usage, as a list of KeyQuota ordered by prefix. */
extern List *key_quota_read(Snapshot snapshot);

/* Return the prefix in the escape format of bytea, as printable ASCII. */
extern char *key_quota_name(const KeyQuota *quota);

/* Tell whether all of either limit is used, or at least 90%. */
extern bool key_quota_is_full(const KeyQuota *quota);
extern bool key_quota_is_nearly_full(const KeyQuota *quota);

/* The remaining functions are for the state machine only. */

/*
 * Read the prefixes, and count the keys of those that have no usage, or that this process has
 * not followed since it first read them.  To be called again whenever a quota has changed.
 * "keys" is the store that this transaction has open for writing, or NULL.
 */
extern void key_quota_load(KeyStore *keys);

/* Only read the prefixes, beside an apply worker that keeps their usage. */
extern void key_quota_follow(void);

/* Tell whether that has yet to be called. */
extern bool key_quota_needs_load(void);

/* Add a change of a key to the usage, and write the sums at the end of a batch. */
extern void key_quota_note(Bytes key, KeyUsage growth);
extern void key_quota_flush(void);

/* Add up what a request would put, and then tell whether that fits, which forgets it. */
extern bool key_quota_applies(Bytes key);
extern void key_quota_plan(Bytes key, KeyUsage growth);
extern bool key_quota_admits_plan(void);

/*
 * An API server deletes a Pod or a namespace by first adding a deletionTimestamp, which a full
 * quota must not prevent.  Since command version 4, planned bytes that are excused may therefore
 * exceed a limit by a quarter of it, or by 1 MB if that is more.
 */
extern bool key_quota_is_exceeded(Bytes key);
extern void key_quota_excuse(Bytes key, int64 bytes);

#endif							/* STORE_KEY_QUOTA_H */
