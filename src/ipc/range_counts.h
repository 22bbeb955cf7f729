/*-------------------------------------------------------------------------
 *
 * range_counts.h
 *	  Recently computed numbers of keys in ranges.
 *
 * Every page of a list reports how many keys remain.  Counting them for each page
 * would make the list quadratic, so a count is remembered, and the next page
 * subtracts the keys in between.  The state at a revision never changes, so entries
 * need no invalidation.  They are shared because pages reach different sessions.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RANGE_COUNTS_H
#define STORE_RANGE_COUNTS_H

#include "base/shared_memory.h"
#include "protocol/etcd_request.h"

extern const SharedMemory range_counts_memory;

/*
 * Find the smallest known range at this revision that has the same end and contains the given
 * one.  Returns its count and its first key (palloc'd), or -1.
 */
extern int64 range_counts_find(int64 revision, const KeyRange *range, Bytes *first);

/* Remember a count in place of the oldest one. */
extern void range_counts_add(int64 revision, const KeyRange *range, int64 count);

#endif							/* STORE_RANGE_COUNTS_H */
