/*-------------------------------------------------------------------------
 *
 * resource_store.h
 *	  The rows of store.resources and their events, as the state machine changes them.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RESOURCE_STORE_H
#define STORE_RESOURCE_STORE_H

#include "base/store.h"
#include "kube/event_filter.h"
#include "kube/transaction.h"

/* Write a key as the first columns of store.resources have it. */
extern void resource_store_key(const ResourceKey *key, Datum *values, bool *isnull);

/*
 * Return the digest of a row of store.resources, by which it counts in the sum.  The
 * values may be toasted; what is needed on the way is left in the current memory
 * context.
 */
extern uint64 resource_store_row_digest(const Datum *values, const bool *isnull);

/*
 * Return the earliest expires_at of all resources; not later than that, but it may be
 * earlier.  DT_NOEND if there is none.  The writer learns of what it writes; of the rest
 * it is told.
 */
extern TimestampTz resource_store_first_expiry(void);
extern void resource_store_set_first_expiry(TimestampTz time);

/* The remaining functions are for the state machine only. */

/* Enclose a batch, whose changes are added to a set.  A flush lets scans see its rows. */
extern void resource_store_begin(const pg_uuid_t *cluster_id, WatchSet *changes);
extern void resource_store_flush(void);
extern void resource_store_end(void);

/* Find a resource as it is in the table, and copy its object if that is wanted. */
extern bool resource_store_look_up(const ResourceKey *key, bool with_object, StoredObject *stored);

/* Apply a command for one resource, and digest its outcome with this floor of the history. */
extern void resource_store_apply(const Command *command, uint64 index, uint64 floor,
								 Outcome *outcome);

/* Apply a transaction.  The caller digests its outcome. */
extern void resource_store_apply_txn(const Command *txn, uint64 index, TxnLookup look_up,
									 Outcome *outcome);

#endif							/* STORE_RESOURCE_STORE_H */
