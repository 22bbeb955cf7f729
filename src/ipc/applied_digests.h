/*-------------------------------------------------------------------------
 *
 * applied_digests.h
 *	  The newest digests of what this node has applied.
 *
 * With every entry that it applies, the state machine makes a digest (state_machine.h)
 * of the one before, the entry, and what it did.  Equal digests at one index mean that
 * all was equal up to there; once two members differ, they differ ever after.
 * The apply worker publishes them here, and the raft worker, which compares them with
 * those of other members, looks them up by their index.
 *
 * Nothing here is durable: an applied position in the tables has its applied.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_APPLIED_DIGESTS_H
#define STORE_APPLIED_DIGESTS_H

#include "base/shared_memory.h"

typedef struct AppliedDigest
{
	uint64		index;
	uint64		chain;			/* over all entries up to it, and what they did */
	uint64		digest;			/* of the resources there: a sum, see state_machine.h */
} AppliedDigest;

extern const SharedMemory applied_digests_memory;

/* Publish a digest, or forget all; for the apply worker. */
extern void applied_digests_publish(const AppliedDigest *applied);
extern void applied_digests_forget(void);

/*
 * Return what was applied up to an index; false if that is not there (any
 * more).  Ask only for what is applied: what is published is not committed yet.
 */
extern bool applied_digests_at(uint64 index, AppliedDigest *applied);

#endif							/* STORE_APPLIED_DIGESTS_H */
