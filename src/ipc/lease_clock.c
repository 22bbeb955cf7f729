/*-------------------------------------------------------------------------
 *
 * lease_clock.c
 *	  The deadlines of etcd leases, kept by the leader in shared memory.
 *
 * A hash table of a fixed size with linear probing.  A removal moves later entries up, so
 * that no search has to pass an empty slot (Knuth, The Art of Computer Programming,
 * volume 3, 6.4, algorithm R).
 *
 * Each block of slots has a lower bound for its deadlines, and expiry visits only the
 * blocks whose bound has passed.  A renewal can only postpone a deadline, so it need not
 * maintain any order.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/lease_clock.h"

#include "access/xact.h"
#include "base/clock.h"
#include "common/hashfn.h"
#include "ipc/node_status.h"
#include "nodes/pg_list.h"
#include "storage/lwlock.h"
#include "utils/memutils.h"

/* A power of two, of which a quarter stays empty. */
#define N_SLOTS		(LEASE_CLOCK_SIZE / 3 * 4)
#define BLOCK_SLOTS	1024
#define N_BLOCKS	(N_SLOTS / BLOCK_SLOTS)

/* After an overflow, the table is loaded again once there are fewer entries than this. */
#define RELOAD_SIZE	(LEASE_CLOCK_SIZE / 16 * 15)

/* The deadline of a lease that is set aside. */
#define SET_ASIDE_MS	((UINT64CONST(1) << 62) - 1)

typedef struct LeaseEntry
{
	int64		id;				/* 0: empty */
	uint64		deadline_ms:62; /* once expired: when to propose the revocation again */
	uint64		expired:1;
	uint64		is_proposed:1;	/* counted in n_proposed */
} LeaseEntry;

typedef struct LeaseClock
{
	/* Used by the apply worker only. */
	bool		is_complete;	/* every lease has an entry */
	bool		has_set_aside;
	uint32		n_leases;
	uint32		n_proposed;
	uint64		next_ms;		/* <= all of block_next_ms */
	uint64		block_next_ms[N_BLOCKS];	/* <= all deadlines in the block */

	/* Protected by the lock. */
	uint64		epoch;
	uint64		term;			/* 0: stopped */
	LeaseEntry	slots[N_SLOTS];
} LeaseClock;

typedef struct LeaseChange
{
	int64		id;
	int64		ttl;			/* or LEASE_NOT_TIMED */
} LeaseChange;

static LeaseClock *leases = NULL;
static LWLock *lock = NULL;

/* The LeaseChanges of the current transaction. */
static List *changes = NIL;

const SharedMemory lease_clock_memory = {
	.name = "store leases",
	.address = (void **) &leases,
	.size = sizeof(LeaseClock),
	.lock = &lock
};

static uint32
home_of(int64 id)
{
	return hash_bytes((const unsigned char *) &id, sizeof(id)) % N_SLOTS;
}

/* Return where a lease is, or would be. */
static uint32
find_slot(int64 id)
{
	uint32		i = home_of(id);

	while (leases->slots[i].id != 0 && leases->slots[i].id != id)
		i = (i + 1) % N_SLOTS;
	return i;
}

static void
note_deadline(uint32 slot)
{
	uint64		deadline_ms = leases->slots[slot].deadline_ms;
	uint64	   *bound = &leases->block_next_ms[slot / BLOCK_SLOTS];

	if (deadline_ms == SET_ASIDE_MS)
		return;
	*bound = Min(*bound, deadline_ms);
	leases->next_ms = Min(leases->next_ms, deadline_ms);
}

static bool
add_entry(int64 id, uint64 deadline_ms)
{
	uint32		slot = find_slot(id);

	if (leases->slots[slot].id == id)
		return true;
	if (leases->n_leases == LEASE_CLOCK_SIZE)
	{
		leases->is_complete = false;
		return false;
	}
	leases->n_leases++;
	leases->slots[slot] = (LeaseEntry) {.id = id, .deadline_ms = deadline_ms};
	note_deadline(slot);
	return true;
}

static void
remove_entry(int64 id)
{
	uint32		gap = find_slot(id);

	if (leases->slots[gap].id == 0)
		return;
	leases->n_leases--;
	leases->n_proposed -= leases->slots[gap].is_proposed;
	for (uint32 i = (gap + 1) % N_SLOTS; leases->slots[i].id != 0; i = (i + 1) % N_SLOTS)
	{
		uint32		home = home_of(leases->slots[i].id);

		/* It may move if its home is not between the gap and itself. */
		if ((i - home) % N_SLOTS < (i - gap) % N_SLOTS)
			continue;
		leases->slots[gap] = leases->slots[i];
		note_deadline(gap);
		gap = i;
	}
	leases->slots[gap].id = 0;
}

static bool
belongs_to(uint64 term)
{
	return leases->term == term && leases->epoch == pg_atomic_read_u64(&progress->epoch);
}

int64
lease_clock_extend(uint64 term, int64 id, int64 ttl)
{
	uint64		now_ms = monotonic_ms();
	LeaseEntry *entry;
	int64		left;

	LWLockAcquire(lock, LW_EXCLUSIVE);
	entry = &leases->slots[find_slot(id)];
	if (!belongs_to(term) || entry->id == 0)
		left = LEASE_NOT_TIMED;
	else if (entry->expired)
		left = 0;
	else
	{
		uint64		deadline_ms = Max(entry->deadline_ms, now_ms + (uint64) ttl * 1000);

		if (ttl > 0)
			entry->deadline_ms = deadline_ms;
		left = (int64) ((deadline_ms - now_ms + 999) / 1000);
	}
	LWLockRelease(lock);
	return left;
}

/*
 * Carry out the changes of a transaction once it has committed, before any session is answered.
 * Earlier would be unsafe: a speculative batch that is rolled back would erase expiry marks.
 */
static void
finish_changes(XactEvent event, void *arg)
{
	ListCell   *lc;

	if (event == XACT_EVENT_COMMIT && changes != NIL)
	{
		LWLockAcquire(lock, LW_EXCLUSIVE);
		foreach(lc, changes)
		{
			const LeaseChange *change = lfirst(lc);

			remove_entry(change->id);
			if (change->ttl != LEASE_NOT_TIMED)
				(void) add_entry(change->id, monotonic_ms() + (uint64) change->ttl * 1000);
		}
		LWLockRelease(lock);
	}
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT)
		changes = NIL;
}

void
lease_clock_start(int64 id, int64 ttl)
{
	static bool registered = false;
	MemoryContext caller;
	LeaseChange *change;

	if (leases->term == 0)
		return;
	if (!registered)
		RegisterXactCallback(finish_changes, NULL);
	registered = true;
	caller = MemoryContextSwitchTo(TopTransactionContext);
	change = palloc(sizeof(LeaseChange));
	*change = (LeaseChange) {id, ttl};
	changes = lappend(changes, change);
	MemoryContextSwitchTo(caller);
}

void
lease_clock_forget(int64 id)
{
	lease_clock_start(id, LEASE_NOT_TIMED);
}

void
lease_clock_set_term(uint64 term)
{
	if (belongs_to(term))
		return;
	LWLockAcquire(lock, LW_EXCLUSIVE);
	if (leases->n_leases > 0)
		memset(leases->slots, 0, sizeof(leases->slots));
	leases->epoch = pg_atomic_read_u64(&progress->epoch);
	leases->term = term;
	leases->is_complete = false;
	leases->n_leases = leases->n_proposed = 0;
	leases->next_ms = NO_DEADLINE;
	for (int i = 0; i < N_BLOCKS; i++)
		leases->block_next_ms[i] = NO_DEADLINE;
	LWLockRelease(lock);
}

bool
lease_clock_needs_load(void)
{
	return leases->term != 0 && !leases->is_complete && leases->n_leases < RELOAD_SIZE;
}

bool
lease_clock_add(int64 id, uint64 deadline_ms)
{
	bool		added;

	LWLockAcquire(lock, LW_EXCLUSIVE);
	added = add_entry(id, deadline_ms);
	LWLockRelease(lock);
	return added;
}

void
lease_clock_set_complete(void)
{
	leases->is_complete = true;
}

uint64
lease_clock_next_ms(void)
{
	return leases->n_leases == 0 ? NO_DEADLINE : leases->next_ms;
}

static int
expire_block(uint32 block, uint64 now_ms, uint64 retry_ms, int64 *ids)
{
	int			n = 0;

	LWLockAcquire(lock, LW_EXCLUSIVE);
	leases->block_next_ms[block] = NO_DEADLINE;
	for (uint32 i = block * BLOCK_SLOTS; i < (block + 1) * BLOCK_SLOTS; i++)
	{
		LeaseEntry *entry = &leases->slots[i];

		if (entry->id == 0)
			continue;
		if (entry->deadline_ms < now_ms &&
			(entry->is_proposed || leases->n_proposed < LEASE_CLOCK_MAX_EXPIRED))
		{
			leases->n_proposed += !entry->is_proposed;
			entry->expired = entry->is_proposed = true;
			entry->deadline_ms = retry_ms;
			ids[n++] = entry->id;
		}
		note_deadline(i);
	}
	LWLockRelease(lock);
	return n;
}

int
lease_clock_expire(uint64 now_ms, uint64 retry_ms, int64 *ids)
{
	int			n = 0;

	leases->next_ms = NO_DEADLINE;
	for (uint32 block = 0; block < N_BLOCKS; block++)
	{
		if (leases->block_next_ms[block] < now_ms && n < LEASE_CLOCK_MAX_EXPIRED)
			n += expire_block(block, now_ms, retry_ms, ids + n);
		leases->next_ms = Min(leases->next_ms, leases->block_next_ms[block]);
	}
	return n;
}

void
lease_clock_set_aside(int64 id)
{
	LeaseEntry *entry;

	LWLockAcquire(lock, LW_EXCLUSIVE);
	entry = &leases->slots[find_slot(id)];
	Assert(entry->id == id && entry->is_proposed);
	entry->is_proposed = false;
	entry->deadline_ms = SET_ASIDE_MS;
	leases->n_proposed--;
	leases->has_set_aside = true;
	LWLockRelease(lock);
}

void
lease_clock_take_back(void)
{
	if (!leases->has_set_aside)
		return;
	LWLockAcquire(lock, LW_EXCLUSIVE);
	for (uint32 i = 0; i < N_SLOTS; i++)
	{
		if (leases->slots[i].id == 0 || leases->slots[i].deadline_ms != SET_ASIDE_MS)
			continue;
		leases->slots[i].deadline_ms = 0;
		note_deadline(i);
	}
	leases->has_set_aside = false;
	LWLockRelease(lock);
}
