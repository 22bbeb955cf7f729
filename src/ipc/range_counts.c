/*-------------------------------------------------------------------------
 *
 * range_counts.c
 *	  Recently computed numbers of keys in ranges.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/range_counts.h"

#include "ipc/node_status.h"

#define N_COUNTS	256
#define BOUND_SIZE	(ETCD_MAX_KEY + 1)

typedef struct RangeCount
{
	uint64		epoch;			/* revisions of another epoch may be another cluster's */
	int64		revision;		/* 0: unused */
	int64		count;
	Size		key_length;
	Size		end_length;
	char		key[BOUND_SIZE];
	char		end[BOUND_SIZE];
} RangeCount;

static struct
{
	uint64		n_added;
	RangeCount	counts[N_COUNTS];
}		   *shared = NULL;
static LWLock *lock = NULL;

const SharedMemory range_counts_memory = {
	.name = "store range counts",
	.address = (void **) &shared,
	.size = sizeof(*shared),
	.lock = &lock
};

int64
range_counts_find(int64 revision, const KeyRange *range, Bytes *first)
{
	uint64		epoch = pg_atomic_read_u64(&progress->epoch);
	int64		count = -1;

	LWLockAcquire(lock, LW_SHARED);
	for (int i = 0; i < N_COUNTS; i++)
	{
		const RangeCount *entry = &shared->counts[i];
		Bytes		key = {entry->key, entry->key_length};

		if (entry->revision == revision && entry->epoch == epoch &&
			bytes_compare((Bytes) {entry->end, entry->end_length}, range->end) == 0 &&
			bytes_compare(key, range->key) <= 0 && (count < 0 || entry->count < count))
		{
			count = entry->count;
			*first = key;
		}
	}
	if (count >= 0)
		*first = bytes_copy(*first, CurrentMemoryContext);
	LWLockRelease(lock);
	return count;
}

void
range_counts_add(int64 revision, const KeyRange *range, int64 count)
{
	RangeCount *entry;

	if (range->key.length > BOUND_SIZE || range->end.length > BOUND_SIZE)
		return;
	LWLockAcquire(lock, LW_EXCLUSIVE);
	entry = &shared->counts[shared->n_added++ % N_COUNTS];
	entry->epoch = pg_atomic_read_u64(&progress->epoch);
	entry->revision = revision;
	entry->count = count;
	entry->key_length = range->key.length;
	entry->end_length = range->end.length;
	memcpy(entry->key, range->key.data, range->key.length);
	memcpy(entry->end, range->end.data, range->end.length);
	LWLockRelease(lock);
}
