/*-------------------------------------------------------------------------
 *
 * key_range.h
 *	  Range requests of the etcd API.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KEY_RANGE_H
#define STORE_KEY_RANGE_H

#include "state/keys/key_store.h"

/* A long answer to a range is made in parts of about so many bytes. */
#define KEY_PART_BYTES	(1024 * 1024)

/* What comes behind the parts that were made. */
typedef struct RangeRest
{
	RangeRequest request;		/* for the keys that are left, and as many */
	StringInfoData end;			/* of the message */
	Size		length;			/* of all that is left; 0: nothing */
} RangeRest;

/* Return the revision as clients see it after what was done so far: that of no change is 1. */
static inline int64
current_revision(const KeyStore *store)
{
	return Max(key_store_revision(store), 1);
}

/* Return how many bytes it counts to look at a key, whether or not it gets into the answer. */
static inline Size
cost_of_look(const KeyValue *kv)
{
	return KEY_VISIT_BYTES + kv->key.length + kv->value.length;
}

/* Return -1, 0 or 1. */
static inline int
compare_numbers(int64 a, int64 b)
{
	return a < b ? -1 : a > b;
}

/* Return why a revision cannot be read, or NULL. */
extern const EtcdError *key_range_check_revision(const KeyStore *store, int64 revision);

/* Append the response to buf.  With a rest, which must be zeroed, that may be a first part. */
extern void key_range_execute(KeyStore *store, const RangeRequest *request, StringInfo buf,
							  RangeRest *rest);

/* Append the next part; the keys must be open with the same snapshot. */
extern void key_range_continue(KeyStore *store, RangeRest *rest, StringInfo buf);

#endif							/* STORE_KEY_RANGE_H */
