/*-------------------------------------------------------------------------
 *
 * hash.h
 *	  64-bit digests, by which members compare what they have.
 *
 * They guard against errors of this code and of hardware, not against an
 * attacker who means to deceive.  Two inputs of one length that differ in no
 * more than one aligned word of 8 bytes have different digests, for sure; any
 * other two with the probability that 64 bits give.
 *
 * Words are read in native byte order, in which jsonb and the log are, too:
 * members are of one byte order (peer_message.h).  The values are stored and
 * compared between members, so they are for ever.
 *
 * Pure: no I/O, no clock.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HASH_H
#define STORE_HASH_H

#include "base/store.h"
#include "kube/rules.h"

/* Return the digest of bytes, after whatever has led to "seed". */
extern uint64 digest_bytes(uint64 seed, const void *data, Size length);

/* Digest a resource: its object, which has its key, and its stamps. */
extern uint64 digest_resource(const StoredObject *stored);

#endif							/* STORE_HASH_H */
