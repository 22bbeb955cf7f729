/*-------------------------------------------------------------------------
 *
 * revision_clock.c
 *	  The first revision of a cluster that is founded from the data of another.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/revision_clock.h"

#include "membership/marker.h"
#include "utils/timestamp.h"

/* 2026-01-01 00:00 UTC */
#define CLOCK_START		((TimestampTz) 9497 * USECS_PER_DAY)
#define TICK_US			20

/* A cluster that is ahead of the clock skips at least this many revisions. */
#define MIN_JUMP		UINT64CONST(1000000000)

uint64
revision_clock_choose(uint64 last, TimestampTz at)
{
	bool		is_high = last >= HIGH_REVISION || marker_is_set(MARKER_HIGH_REVISIONS);
	TimestampTz start = is_high ? SetEpochTimestamp() : CLOCK_START;
	TimestampTz now = Max(GetCurrentTimestamp(), start);
	int			tick_us = is_high ? 1 : TICK_US;
	uint64		clock = (uint64) (now - start) / tick_us;
	uint64		elapsed = (uint64) (now - Min(Max(at, start), now)) / tick_us;

	/* Otherwise, the ticks since that time keep two restores of one backup apart. */
	return clock > last + elapsed ? clock : (last / MIN_JUMP + 2) * MIN_JUMP + elapsed;
}

void
revision_clock_note(uint64 revision)
{
	static bool is_noted = false;

	if (is_noted || revision < HIGH_REVISION)
		return;
	marker_set(MARKER_HIGH_REVISIONS, true);
	is_noted = true;
}
