/*-------------------------------------------------------------------------
 *
 * callers.c
 *	  What this server has learned from being called by members.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/callers.h"

#include "base/clock.h"
#include "ipc/node_status.h"

/* Claims come with the member check, which may first wait for members that are down. */
#define CLAIM_LIFETIME_MS	30000
#define TROUBLE_LIFETIME_MS	10000

typedef struct Callers
{
	pg_atomic_uint64 called_ms; /* 0: never */
	pg_atomic_uint64 trouble_ms;	/* 0: never */
	pg_atomic_uint32 is_confirmed;

	/* Protected by the lock. */
	uint64		claimed_ms;		/* 0: never */
	char		claimant[STORE_CONNINFO_SIZE];
} Callers;

static Callers *callers = NULL;
static LWLock *lock = NULL;

static void
init_memory(void)
{
	pg_atomic_init_u64(&callers->called_ms, 0);
	pg_atomic_init_u64(&callers->trouble_ms, 0);
	pg_atomic_init_u32(&callers->is_confirmed, 0);
}

const SharedMemory callers_memory = {
	.name = "store callers",
	.address = (void **) &callers,
	.size = sizeof(Callers),
	.lock = &lock,
	.init = init_memory
};

static bool
is_within(uint64 then_ms, uint64 span_ms)
{
	return then_ms != 0 && monotonic_ms() <= then_ms + span_ms;
}

void
callers_note_call(void)
{
	pg_atomic_write_u64(&callers->called_ms, monotonic_ms());
	callers_confirm_address();
}

bool
callers_ever_called(void)
{
	return pg_atomic_read_u64(&callers->called_ms) != 0;
}

bool
callers_called_recently(void)
{
	return is_within(pg_atomic_read_u64(&callers->called_ms), CALL_INTERVAL_MS);
}

void
callers_confirm_address(void)
{
	if (!callers_address_is_confirmed() && pg_atomic_exchange_u32(&callers->is_confirmed, 1) == 0)
		status_wake(WORKER_RAFT);
}

bool
callers_address_is_confirmed(void)
{
	return pg_atomic_read_u32(&callers->is_confirmed) != 0;
}

void
callers_note_trouble(void)
{
	bool		is_new = !callers_had_trouble();

	pg_atomic_write_u64(&callers->trouble_ms, monotonic_ms());
	if (is_new)
		pg_atomic_write_u64(&progress->check_due_ms, 0);
}

bool
callers_had_trouble(void)
{
	return is_within(pg_atomic_read_u64(&callers->trouble_ms), TROUBLE_LIFETIME_MS);
}

void
callers_note_claim(const char *conninfo)
{
	LWLockAcquire(lock, LW_EXCLUSIVE);
	callers->claimed_ms = monotonic_ms();
	strlcpy(callers->claimant, conninfo, sizeof(callers->claimant));
	LWLockRelease(lock);
}

char *
callers_claimant(void)
{
	char	   *claimant = NULL;

	LWLockAcquire(lock, LW_SHARED);
	if (is_within(callers->claimed_ms, CLAIM_LIFETIME_MS))
		claimant = pstrdup(callers->claimant);
	LWLockRelease(lock);
	return claimant;
}
