/*-------------------------------------------------------------------------
 *
 * lease_expiry.h
 *	  Revocation of expired etcd leases; a part of housekeeping.h.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LEASE_EXPIRY_H
#define STORE_LEASE_EXPIRY_H

/* Do what is due.  Call it outside of a transaction. */
extern void lease_expiry_tend(void);

/* Return how long the worker may sleep, in ms; -1: until it is woken. */
extern long lease_expiry_sleep_ms(void);

#endif							/* STORE_LEASE_EXPIRY_H */
