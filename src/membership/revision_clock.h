/*-------------------------------------------------------------------------
 *
 * revision_clock.h
 *	  The first revision of a cluster that is founded from the data of another.
 *
 * No revision may name two states, and whatever would tell of an earlier restore may be lost.  So
 * the first revision comes from a clock that runs faster than any cluster writes on average.
 *
 * Many JSON libraries keep 14 digits.  At 50,000 ticks a second from the year 2026, the clock
 * stays below 10^14 for 63 years.  Releases before 0.4 used the Unix time in microseconds
 * instead.  A store whose revisions are that high stays with that clock, because its revisions
 * must not decrease.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_REVISION_CLOCK_H
#define STORE_REVISION_CLOCK_H

#include "base/store.h"
#include "datatype/timestamp.h"

#define HIGH_REVISION	UINT64CONST(100000000000000)

/* Choose a revision above all that a cluster can have used, if it was at "last" at some time. */
extern uint64 revision_clock_choose(uint64 last, TimestampTz at);

/* Let this server remember a high revision, beyond the life of its extension. */
extern void revision_clock_note(uint64 revision);

#endif							/* STORE_REVISION_CLOCK_H */
