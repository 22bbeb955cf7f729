/*-------------------------------------------------------------------------
 *
 * clock.h
 *	  The clock for everything that waits.
 *
 * GetCurrentTimestamp() is for what people read: an operator or a time server
 * may set that clock, and a request must not wait an hour longer, or give up at
 * once, because of it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CLOCK_H
#define STORE_CLOCK_H

#include "base/store.h"
#include "storage/condition_variable.h"

/* Return monotonic milliseconds, the same for all processes of this machine. */
extern uint64 monotonic_ms(void);

/* Return the microseconds for which this process has had a processor. */
extern uint64 processor_us(void);

/*
 * A deadline is a time of that clock.  How long until then, for WaitLatch(); 0
 * if it has passed.
 */
#define NO_DEADLINE		PG_UINT64_MAX

extern long deadline_left_ms(uint64 deadline);

/*
 * Sleep until the latch of this process is set, or the condition is signaled;
 * false if the deadline has passed.  Both serve interrupts, and are called in a
 * loop: reset the latch before you look at what you wait for, and end a wait
 * for a condition with ConditionVariableCancelSleep().
 */
extern bool latch_sleep(uint64 deadline);
extern bool condition_sleep(ConditionVariable *condition, uint64 deadline);

#endif							/* STORE_CLOCK_H */
