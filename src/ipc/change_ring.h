/*-------------------------------------------------------------------------
 *
 * change_ring.h
 *	  The changes of the latest batches, in shared memory.
 *
 * The apply worker holds both states of a change anyway.  Passing them through shared memory
 * spares a watcher that is up to date its query, lookups and decompression.
 *
 * A ring is a cache of whole batches, in a format of its user's choice.  A reader that does not
 * find what follows its revision reads the history tables, so the writer may forget anything at
 * any time.  It records nothing while there is no reader.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CHANGE_RING_H
#define STORE_CHANGE_RING_H

#include "base/bytes.h"
#include "base/shared_memory.h"
#include "lib/stringinfo.h"

#define CHANGE_RING_BYTES	((Size) 2 * 1024 * 1024)
#define CHANGE_RING_BATCHES	256

typedef struct ChangeRingShared
{
	pg_atomic_uint64 wanted_until_ms;

	/* protected by the lock */
	uint64		epoch;
	uint64		n_batches;		/* published without a gap */
	int64		revision;		/* after the last of them */
	uint64		end;			/* positions never wrap */
	struct
	{
		int64		after;		/* the revision before the batch */
		uint64		position;
	}			batches[CHANGE_RING_BATCHES];
	char		bytes[CHANGE_RING_BYTES];
} ChangeRingShared;

typedef struct ChangeRing
{
	ChangeRingShared *shared;
	LWLock	   *lock;

	/* the batch that is being applied */
	bool		is_discarded;
	StringInfoData batch;
} ChangeRing;

/* For the apply worker: forget everything, including the rest of the current batch. */
extern void change_ring_discard(ChangeRing *ring);

/* Return the buffer to append a change of about this size to; NULL if it is not to be recorded. */
extern StringInfo change_ring_add(ChangeRing *ring, Size size);

/*
 * End a batch that has committed in this epoch, and led from one revision to another.  Watchers
 * must be marked after this, not before.
 */
extern void change_ring_publish(ChangeRing *ring, uint64 epoch, int64 after, int64 revision);

/*
 * Copy the batches with the changes after a revision, and return the revision that they reach;
 * -1 if the ring cannot tell.  The first batch can begin with earlier changes.
 */
extern int64 change_ring_read(ChangeRing *ring, int64 after, Bytes *batches);

#endif							/* STORE_CHANGE_RING_H */
