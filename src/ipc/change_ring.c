/*-------------------------------------------------------------------------
 *
 * change_ring.c
 *	  The changes of the latest batches, in shared memory.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/change_ring.h"

#include "base/clock.h"
#include "ipc/node_status.h"
#include "utils/memutils.h"

/* Changes are recorded for so long after a read. */
#define READER_MS		10000

static bool
is_wanted(ChangeRing *ring)
{
	return monotonic_ms() <= pg_atomic_read_u64(&ring->shared->wanted_until_ms);
}

void
change_ring_discard(ChangeRing *ring)
{
	ring->is_discarded = true;
	ring->batch.len = 0;
	LWLockAcquire(ring->lock, LW_EXCLUSIVE);
	ring->shared->n_batches = 0;
	LWLockRelease(ring->lock);
}

StringInfo
change_ring_add(ChangeRing *ring, Size size)
{
	if (ring->is_discarded)
		return NULL;
	if (ring->batch.len + size > CHANGE_RING_BYTES / 2 ||
		(ring->batch.len == 0 && !is_wanted(ring)))
	{
		change_ring_discard(ring);
		return NULL;
	}
	if (ring->batch.data == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

		initStringInfo(&ring->batch);
		MemoryContextSwitchTo(caller);
	}
	return &ring->batch;
}

/* Return how many of the bytes at a position lie before the end of the ring. */
static Size
before_wrap(uint64 position, Size length)
{
	return Min(length, CHANGE_RING_BYTES - position % CHANGE_RING_BYTES);
}

void
change_ring_publish(ChangeRing *ring, uint64 epoch, int64 after, int64 revision)
{
	ChangeRingShared *shared = ring->shared;
	bool		is_skipped = ring->is_discarded || after == revision;
	Size		length = ring->batch.len;

	Assert(length <= CHANGE_RING_BYTES && (length == 0 || !is_skipped));
	ring->is_discarded = false;
	ring->batch.len = 0;
	if (is_skipped)
		return;

	LWLockAcquire(ring->lock, LW_EXCLUSIVE);
	if (shared->revision != after || shared->epoch != epoch)
		shared->n_batches = 0;
	if (length > 0 || shared->n_batches == 0)
	{
		uint64		slot = shared->n_batches++ % CHANGE_RING_BATCHES;

		shared->batches[slot].after = after;
		shared->batches[slot].position = shared->end;
	}
	if (length > 0)
	{
		Size		first = before_wrap(shared->end, length);

		memcpy(shared->bytes + shared->end % CHANGE_RING_BYTES, ring->batch.data, first);
		memcpy(shared->bytes, ring->batch.data + first, length - first);
	}
	shared->end += length;
	shared->revision = revision;
	shared->epoch = epoch;
	LWLockRelease(ring->lock);
}

/* Find where the changes after a revision begin, if they are all still there. */
static bool
find_position(const ChangeRingShared *shared, int64 after, uint64 *position)
{
	if (shared->n_batches == 0 || shared->epoch != pg_atomic_read_u64(&progress->epoch) ||
		after > shared->revision)
		return false;
	*position = shared->end;
	if (after == shared->revision)
		return true;
	for (uint64 age = 1; age <= Min(shared->n_batches, CHANGE_RING_BATCHES); age++)
	{
		uint64		slot = (shared->n_batches - age) % CHANGE_RING_BATCHES;

		*position = shared->batches[slot].position;
		if (shared->batches[slot].after <= after)
			return shared->end - *position <= CHANGE_RING_BYTES;
	}
	return false;
}

int64
change_ring_read(ChangeRing *ring, int64 after, Bytes *batches)
{
	ChangeRingShared *shared = ring->shared;
	int64		revision = -1;
	uint64		position;

	pg_atomic_write_u64(&shared->wanted_until_ms, monotonic_ms() + READER_MS);
	LWLockAcquire(ring->lock, LW_SHARED);
	if (find_position(shared, after, &position))
	{
		Size		length = shared->end - position;
		Size		first = before_wrap(position, length);
		char	   *copy = palloc(length);

		memcpy(copy, shared->bytes + position % CHANGE_RING_BYTES, first);
		memcpy(copy + first, shared->bytes, length - first);
		*batches = (Bytes) {copy, length};
		revision = shared->revision;
	}
	LWLockRelease(ring->lock);
	return revision;
}
