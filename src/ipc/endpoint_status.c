/*-------------------------------------------------------------------------
 *
 * endpoint_status.c
 *	  What the programs that serve clients of etcd say of themselves.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/endpoint_status.h"

#include "base/clock.h"
#include "common/hashfn.h"

/* More programs than that take turns. */
#define MAX_PROGRAMS	8

/* One that has not reported for so long is gone. */
#define PATIENCE_MS		5000

/* How long a client that was refused is a problem of this node, unless it comes again. */
#define REMEMBER_MS		60000

/* Reasons that are logged at the most. */
#define MAX_LOGGED		32

typedef struct Report
{
	uint64		program;
	uint64		at_ms;			/* monotonic_ms(); 0: none */
	int64		numbers[N_ENDPOINT_NUMBERS];
} Report;

typedef struct Endpoint
{
	uint64		expected_ms;	/* since when there should be one; 0: none was started */
	Report		reports[MAX_PROGRAMS];
	char		refusal[256];	/* why clients cannot be served */
	uint64		refused_ms;		/* when the last one was not; 0: none was */
	int			n_logged;
	uint32		logged[MAX_LOGGED]; /* hashes of reasons */
} Endpoint;

static Endpoint *endpoint = NULL;
static LWLock *endpoint_lock = NULL;

const SharedMemory endpoint_memory = {
	.name = "store endpoint",
	.address = (void **) &endpoint,
	.size = sizeof(Endpoint),
	.lock = &endpoint_lock
};

void
endpoint_report(uint64 program, const int64 *numbers)
{
	Report	   *report = &endpoint->reports[0];

	LWLockAcquire(endpoint_lock, LW_EXCLUSIVE);
	for (int i = 0; i < MAX_PROGRAMS && report->program != program; i++)
	{
		if (endpoint->reports[i].program == program ||
			endpoint->reports[i].at_ms < report->at_ms)
			report = &endpoint->reports[i];
	}
	report->program = program;
	report->at_ms = monotonic_ms();
	memcpy(report->numbers, numbers, sizeof(report->numbers));
	LWLockRelease(endpoint_lock);
}

int
endpoint_sum(int64 *numbers)
{
	uint64		now_ms = monotonic_ms();
	int			n_programs = 0;

	memset(numbers, 0, N_ENDPOINT_NUMBERS * sizeof(int64));
	LWLockAcquire(endpoint_lock, LW_SHARED);
	for (int i = 0; i < MAX_PROGRAMS; i++)
	{
		const Report *report = &endpoint->reports[i];

		if (report->at_ms == 0 || now_ms > report->at_ms + PATIENCE_MS)
			continue;
		n_programs++;
		for (int number = 0; number < N_ENDPOINT_NUMBERS; number++)
			numbers[number] += report->numbers[number];
	}
	LWLockRelease(endpoint_lock);
	return n_programs;
}

void
endpoint_expect(void)
{
	LWLockAcquire(endpoint_lock, LW_EXCLUSIVE);
	endpoint->expected_ms = monotonic_ms();
	LWLockRelease(endpoint_lock);
}

bool
endpoint_is_missing(void)
{
	int64		numbers[N_ENDPOINT_NUMBERS];
	uint64		expected_ms;

	LWLockAcquire(endpoint_lock, LW_SHARED);
	expected_ms = endpoint->expected_ms;
	LWLockRelease(endpoint_lock);
	return store_etcd_listen[0] != '\0' && monotonic_ms() > expected_ms + PATIENCE_MS &&
		endpoint_sum(numbers) == 0;
}

bool
endpoint_note_refusal(const char *reason)
{
	uint32		hash = hash_bytes((const unsigned char *) reason, strlen(reason));
	int			i = 0;
	bool		is_new;

	LWLockAcquire(endpoint_lock, LW_EXCLUSIVE);
	strlcpy(endpoint->refusal, reason, sizeof(endpoint->refusal));
	endpoint->refused_ms = monotonic_ms();
	while (i < endpoint->n_logged && endpoint->logged[i] != hash)
		i++;
	is_new = (i == endpoint->n_logged && i < MAX_LOGGED);
	if (is_new)
		endpoint->logged[endpoint->n_logged++] = hash;
	LWLockRelease(endpoint_lock);
	return is_new;
}

char *
endpoint_refusal(void)
{
	char	   *reason = palloc0(sizeof(endpoint->refusal));

	LWLockAcquire(endpoint_lock, LW_SHARED);
	if (endpoint->refused_ms != 0 && monotonic_ms() <= endpoint->refused_ms + REMEMBER_MS)
		memcpy(reason, endpoint->refusal, sizeof(endpoint->refusal));
	LWLockRelease(endpoint_lock);
	return reason;
}

void
endpoint_forget_refusal(void)
{
	LWLockAcquire(endpoint_lock, LW_EXCLUSIVE);
	endpoint->refused_ms = 0;
	LWLockRelease(endpoint_lock);
}
