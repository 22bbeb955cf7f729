/*-------------------------------------------------------------------------
 *
 * lease_sightings.c
 *	  When this node first saw the current version of each contested Lease object.
 *
 * store.lead() takes over a Lease that has not changed for its duration.  The
 * start of that wait is kept in shared memory so that it survives statement
 * timeouts, reconnects and connection pools.
 *
 * Evicting an entry only restarts a wait.  A hash collision is safe, too: Leases
 * with the same resource version were written by the same log entry.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/lease_sightings.h"

#include "base/clock.h"
#include "common/hashfn.h"

#define MAX_SIGHTINGS	4096

typedef struct Sighting
{
	uint64		lease;			/* hash of namespace and name */
	uint64		epoch;
	int64		version;		/* 0: this entry and all later ones are unused */
	uint64		first_ms;
	uint64		last_ms;		/* the least recently used entry is evicted */
} Sighting;

static Sighting *sightings = NULL;
static LWLock *lock = NULL;

const SharedMemory lease_sightings_memory = {
	.name = "store lease sightings",
	.address = (void **) &sightings,
	.size = MAX_SIGHTINGS * sizeof(Sighting),
	.lock = &lock
};

static Sighting *
find_entry(uint64 lease)
{
	Sighting   *oldest = sightings;

	for (Sighting *entry = sightings; entry < sightings + MAX_SIGHTINGS; entry++)
	{
		if (entry->lease == lease || entry->version == 0)
			return entry;
		if (entry->last_ms < oldest->last_ms)
			oldest = entry;
	}
	return oldest;
}

uint64
lease_sighting(const char *namespace, const char *name, uint64 epoch, int64 version)
{
	char	   *key = psprintf("%s/%s", namespace, name);
	uint64		lease = hash_bytes_extended((unsigned char *) key, (int) strlen(key), 0);
	uint64		now_ms = monotonic_ms();
	uint64		first_ms;
	Sighting   *entry;

	LWLockAcquire(lock, LW_EXCLUSIVE);
	entry = find_entry(lease);
	if (entry->lease != lease || entry->epoch != epoch || entry->version != version)
		*entry = (Sighting) {lease, epoch, version, now_ms};
	entry->last_ms = now_ms;
	first_ms = entry->first_ms;
	LWLockRelease(lock);
	pfree(key);
	return first_ms;
}
