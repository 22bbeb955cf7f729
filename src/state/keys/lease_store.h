/*-------------------------------------------------------------------------
 *
 * lease_store.h
 *	  The etcd leases: store.leases.
 *
 * A row holds what was granted.  The remaining time is not replicated; see
 * ipc/lease_clock.h.
 *
 * Leases enter the state digest with a cluster's first command, which leaves a
 * record of that in store.cluster_data.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LEASE_STORE_H
#define STORE_LEASE_STORE_H

#include "protocol/etcd_request.h"
#include "utils/snapshot.h"
#include "utils/timestamp.h"

/* Columns, counted from 0. */
enum
{
	LEASES_ID,
	LEASES_TTL,
	LEASES_GRANTED_AT,
	LEASES_ROLE,
	LEASES_COLUMNS
};

/* Return the granted TTL in seconds; 0 if it is to be revoked; -1 if there is no such lease. */
extern int64 lease_store_ttl(Snapshot snapshot, int64 id);

/* Tell whether leases count in the state digest. */
extern bool lease_store_is_digested(Snapshot snapshot);

/* Hash a row as it counts there. */
extern uint64 lease_store_row_digest(const Datum *values, const bool *isnull);

/* The remaining functions are for the state machine only. */

/* Add the leases to the state digest, unless they are in it already. */
extern void lease_store_begin_digest(void);

/* Return when a lease was granted, which tells grants of one ID apart; or DT_NOBEGIN. */
extern TimestampTz lease_store_granted_at(int64 id);

/* Count the leases of a role. */
extern int64 lease_store_count(Bytes role);

/* Tell whether there are as many leases as a leader can expire. */
extern bool lease_store_is_full(void);

/* Count anew from now on, because another process may have removed a lease. */
extern void lease_store_forget_counts(void);

/* Insert or delete a lease. */
extern void lease_store_add(const GrantRequest *grant, TimestampTz time);
extern void lease_store_remove(int64 id);

#endif							/* STORE_LEASE_STORE_H */
