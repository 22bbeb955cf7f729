/*-------------------------------------------------------------------------
 *
 * lease_clock.h
 *	  The deadlines of etcd leases, kept by the leader in shared memory.
 *
 * A keep-alive is not logged.  Even so, a lease lasts for the acknowledged TTL, counted
 * from when the client sent the request, unless a client revokes it:
 *
 * - Renewal and expiry are decided under one lock.  An expired lease is never renewed,
 *   so no acknowledgement can overtake a revocation on its way through the log.
 *
 * - The clock belongs to one term, and each term gives every lease its full TTL.  A
 *   session renews only after a read barrier in that term (api/etcd/lease.c).  So the
 *   revocations of earlier terms have been applied, and the clock of any later term
 *   starts after the request was sent.  If applying one has only scheduled a large
 *   deletion, the session finds that, and does not renew.
 *
 * - A revocation enters the log only in the term that decided it, and names the grant
 *   that expired, in case the ID is granted again (workers/lease_expiry.c).
 *
 * Only the apply worker adds and removes entries, as its transactions commit, and the deletion
 * worker while that waits.  The clock survives their restarts.  Times are those of monotonic_ms().
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LEASE_CLOCK_H
#define STORE_LEASE_CLOCK_H

#include "base/shared_memory.h"
#include "base/store.h"

/*
 * Command version 2 grants no more leases than this, so the number is part of its rules.  Any
 * excess from version 1 keeps its full TTL until the clock has room.
 */
#define LEASE_CLOCK_SIZE		786432

/* Expired leases that may await revocation at a time.  Other writes queue behind them. */
#define LEASE_CLOCK_MAX_EXPIRED	1000

#define LEASE_NOT_TIMED			(-1)

extern const SharedMemory lease_clock_memory;

/*
 * Make a lease last for at least ttl more seconds; 0 only looks.  Returns the seconds left,
 * rounded up; 0 if it has expired; LEASE_NOT_TIMED if the clock of this term has no entry.
 */
extern int64 lease_clock_extend(uint64 term, int64 id, int64 ttl);

/* The remaining functions are for the apply worker only. */

/* Restart or remove the entry of a lease when the current transaction commits. */
extern void lease_clock_start(int64 id, int64 ttl);
extern void lease_clock_forget(int64 id);

/* Empty the clock unless it belongs to this term.  0 stops it. */
extern void lease_clock_set_term(uint64 term);

/*
 * Fill the clock from store.leases whenever lease_clock_needs_load(): add each lease, which
 * leaves existing entries alone and returns false if there is no room, and mark it as complete.
 */
extern bool lease_clock_needs_load(void);
extern bool lease_clock_add(int64 id, uint64 deadline_ms);
extern void lease_clock_set_complete(void);

/* Return a time before which nothing expires, or NO_DEADLINE. */
extern uint64 lease_clock_next_ms(void);

/*
 * Mark overdue leases as expired.  Stores up to LEASE_CLOCK_MAX_EXPIRED IDs and returns their
 * number.  Those that still exist at retry_ms are returned again.
 */
extern int	lease_clock_expire(uint64 now_ms, uint64 retry_ms, int64 *ids);

/* Keep such a lease expired, but neither count nor return it until all are taken back. */
extern void lease_clock_set_aside(int64 id);
extern void lease_clock_take_back(void);

#endif							/* STORE_LEASE_CLOCK_H */
