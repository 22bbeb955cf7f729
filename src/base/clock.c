/*-------------------------------------------------------------------------
 *
 * clock.c
 *	  The clock for everything that waits.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/clock.h"

#include <limits.h>
#include <time.h>

#include "miscadmin.h"
#include "storage/latch.h"
#include "utils/wait_event.h"

uint64
monotonic_ms(void)
{
	struct timespec now;

	/* A sleeping machine must not lengthen a lease: where the clock can tell. */
#ifdef CLOCK_BOOTTIME
	clock_gettime(CLOCK_BOOTTIME, &now);
#else
	clock_gettime(CLOCK_MONOTONIC, &now);
#endif
	return (uint64) now.tv_sec * 1000 + (uint64) now.tv_nsec / 1000000;
}

uint64
processor_us(void)
{
	struct timespec used;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
	return (uint64) used.tv_sec * 1000000 + (uint64) used.tv_nsec / 1000;
}

long
deadline_left_ms(uint64 deadline)
{
	uint64		now = monotonic_ms();

	return now >= deadline ? 0 : (long) Min(deadline - now, INT_MAX);
}

bool
latch_sleep(uint64 deadline)
{
	long		left = deadline_left_ms(deadline);

	CHECK_FOR_INTERRUPTS();
	if (left > 0)
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, left,
						 PG_WAIT_EXTENSION);
	return left > 0;
}

bool
condition_sleep(ConditionVariable *condition, uint64 deadline)
{
	long		left = deadline_left_ms(deadline);

	if (left > 0)
		(void) ConditionVariableTimedSleep(condition, left, PG_WAIT_EXTENSION);
	return left > 0;
}
