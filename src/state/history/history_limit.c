/*-------------------------------------------------------------------------
 *
 * history_limit.c
 *	  How much history to keep.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/history/history_limit.h"

#include "state/history/event_history.h"
#include "state/history/history_jump.h"

/* Return the segment of any history that begins next after an index, or NULL. */
static Segment *
segment_after(uint64 index)
{
	Segment    *next = NULL;

	for (int i = 0; i < N_HISTORIES; i++)
	{
		Segment    *segment = segment_ring_after(history_ring((HistoryKind) i), index);

		if (segment != NULL && (next == NULL || segment->first < next->first))
			next = segment;
	}
	return next;
}

/*
 * Return up to where history must go to fit into the limit, if a segment's
 * bytes are spread evenly.
 */
static uint64
floor_by_size(void)
{
	Size		limit = (Size) store_history_size * 1024;
	Size		total = history_total_size();
	Size		excess = total > limit ? total - limit : 0;
	uint64		floor = 0;
	Segment    *segment;

	while (excess > 0 && (segment = segment_after(floor)) != NULL)
	{
		if (segment->n_bytes > excess)
			return history_interpolate(segment->first, segment->last,
									   (double) excess / (double) segment->n_bytes);
		excess -= segment->n_bytes;
		floor = segment->last;
	}
	return floor;
}

/*
 * Return the newest index above "floor" whose event is older than the cutoff,
 * or one near it: times are of the proposers' clocks and only about in order.
 */
static uint64
floor_by_time(HistoryKind kind, uint64 floor, TimestampTz cutoff)
{
	const SegmentRing *ring = history_ring(kind);
	uint64		low = floor;	/* the answer is here or above */
	uint64		high = ring->segments[ring->current].last;	/* or here, or below */
	uint64		middle = floor;

	while (low < high)
	{
		TimestampTz time = 0;
		uint64		found = history_event_after(kind, middle, &time);

		if (found != 0 && found <= high && time <= cutoff)
			low = found;
		else
			high = middle;
		middle = low + (high - low) / 2;
	}
	return low;
}

uint64
history_wanted_floor(uint64 floor, TimestampTz now)
{
	uint64		wanted = Max(floor, floor_by_size());

	for (int i = 0; i < N_HISTORIES && store_history_retention >= 0; i++)
		wanted = floor_by_time((HistoryKind) i, wanted,
							   now - (int64) store_history_retention * USECS_PER_SEC);
	return wanted;
}
