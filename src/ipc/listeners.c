/*-------------------------------------------------------------------------
 *
 * listeners.c
 *	  Which channels the sessions of this server listen to.
 *
 * The counters are an array found by a hash of the channel's name.  It cannot
 * overflow and needs no lock; that two channels may share a counter costs now
 * and then a notification that is not heard.
 *
 * Who listens to what is written down for each process, for the right to do so
 * may end (listen_rights.c).
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/listeners.h"

#include "common/hashfn.h"
#include "base/compat.h"
#include "miscadmin.h"
#include "nodes/pg_list.h"
#include "port/atomics.h"
#include "ipc/node_status.h"
#include "storage/lwlock.h"
#include "storage/spin.h"

#define N_COUNTERS	4096
#define N_PUBLISHERS	16

typedef struct ListenersShared
{
	/* channels of the store that are listened to, all sessions together */
	slock_t		mutex;			/* for writing these two */
	pg_atomic_uint32 total;
	pg_atomic_uint64 since;

	pg_atomic_uint32 counters[N_COUNTERS];
	pg_atomic_uint32 shapes[CHANNEL_SHAPES];

	/* a ring of the process IDs of the latest notify workers */
	pg_atomic_uint32 n_publishers;
	pg_atomic_uint32 publishers[N_PUBLISHERS];

	/* changed under sessions_lock */
	pg_atomic_uint64 changes;
	ListeningSession sessions[FLEXIBLE_ARRAY_MEMBER];	/* by process number */
} ListenersShared;

static ListenersShared *shared = NULL;
static LWLock *sessions_lock = NULL;

/* ------------------------------------------------------------------------
 * Counting
 * ------------------------------------------------------------------------
 */

static void
init_memory(void)
{
	SpinLockInit(&shared->mutex);
}

const SharedMemory listeners_memory = {
	.name = "store listeners",
	.address = (void **) &shared,
	.size = offsetof(ListenersShared, sessions),
	.per_backend = sizeof(ListeningSession),
	.lock = &sessions_lock,
	.init = init_memory
};

static pg_atomic_uint32 *
counter_of(const char *channel)
{
	uint32		hash = hash_bytes((const unsigned char *) channel, strlen(channel));

	return &shared->counters[hash % N_COUNTERS];
}

bool
listeners_is_channel(const char *channel)
{
	return channel_is_reserved(channel) && settings_in_store_database();
}

void
listeners_add(const List *channels, bool up)
{
	ListCell   *lc;
	int			n = 0;

	foreach(lc, channels)
	{
		const Listening *which = lfirst(lc);

		if (!listeners_is_channel(which->channel))
			continue;
		Assert(which->shape >= 0 && which->shape < CHANNEL_SHAPES);
		n++;
		pg_atomic_fetch_add_u32(counter_of(which->channel), up ? 1 : -1);
		pg_atomic_fetch_add_u32(&shared->shapes[which->shape], up ? 1 : -1);
	}
	if (n == 0)
		return;

	SpinLockAcquire(&shared->mutex);
	if (up && pg_atomic_read_u32(&shared->total) == 0)
		pg_atomic_write_u64(&shared->since, pg_atomic_read_u64(&progress->last_event));
	if (up)
		pg_atomic_fetch_add_u32(&shared->total, n);
	else
		pg_atomic_fetch_sub_u32(&shared->total, n);
	SpinLockRelease(&shared->mutex);
}

void
listeners_publish(const ListeningSession *session)
{
	ListeningSession *mine = &shared->sessions[MyProcNumber];

	LWLockAcquire(sessions_lock, LW_EXCLUSIVE);
	*mine = *session;
	mine->change = pg_atomic_add_fetch_u64(&shared->changes, 1);
	LWLockRelease(sessions_lock);
}

/* ------------------------------------------------------------------------
 * Asking
 * ------------------------------------------------------------------------
 */

bool
listeners_any(void)
{
	pg_memory_barrier();
	return pg_atomic_read_u32(&shared->total) > 0;
}

uint64
listeners_since(void)
{
	return pg_atomic_read_u64(&shared->since);
}

bool
listeners_has(const char *channel)
{
	return pg_atomic_read_u32(counter_of(channel)) > 0;
}

uint64
listeners_shapes(void)
{
	uint64		shapes = 0;

	for (int shape = 0; shape < CHANNEL_SHAPES; shape++)
	{
		if (pg_atomic_read_u32(&shared->shapes[shape]) > 0)
			shapes |= UINT64CONST(1) << shape;
	}
	return shapes;
}

int *
listeners_pids(bool of_store, int *n)
{
	int		   *pids = palloc(sizeof(int) * MaxBackends);

	*n = 0;
	LWLockAcquire(sessions_lock, LW_SHARED);
	for (int i = 0; i < MaxBackends; i++)
	{
		if (shared->sessions[i].pid != 0 && (!of_store || shared->sessions[i].n_channels > 0))
			pids[(*n)++] = shared->sessions[i].pid;
	}
	LWLockRelease(sessions_lock);
	return pids;
}

uint64
listeners_changes(void)
{
	return pg_atomic_read_u64(&shared->changes);
}

bool
listeners_read(int process, uint64 change, ListeningSession *session)
{
	const ListeningSession *from = &shared->sessions[process];
	bool		found;

	LWLockAcquire(sessions_lock, LW_SHARED);
	found = from->n_channels > 0 && from->change != change;
	if (found)
		*session = *from;
	LWLockRelease(sessions_lock);
	return found;
}

void
listeners_add_publisher(void)
{
	uint32		slot = pg_atomic_fetch_add_u32(&shared->n_publishers, 1) % N_PUBLISHERS;

	(void) pg_atomic_exchange_u32(&shared->publishers[slot], MyProcPid);
}

bool
listeners_is_publisher(int pid)
{
	for (int i = 0; i < N_PUBLISHERS; i++)
	{
		if (pg_atomic_read_u32(&shared->publishers[i]) == (uint32) pid)
			return true;
	}
	return false;
}

void
listeners_exclude_client(void)
{
	for (int i = 0; i < N_PUBLISHERS; i++)
		(void) pg_atomic_compare_exchange_u32(&shared->publishers[i], &(uint32) {MyProcPid}, 0);
}

void
listeners_new_epoch(void)
{
	SpinLockAcquire(&shared->mutex);
	pg_atomic_write_u64(&shared->since, 0);
	SpinLockRelease(&shared->mutex);
}

uint32
listeners_count(void)
{
	return pg_atomic_read_u32(&shared->total);
}
