/*-------------------------------------------------------------------------
 *
 * history_limit.h
 *	  How much history to keep.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HISTORY_LIMIT_H
#define STORE_HISTORY_LIMIT_H

#include "base/store.h"
#include "utils/timestamp.h"

/*
 * Return the floor that store.history_retention and store.history_size would
 * have: nothing above it is older than the one, nor is there more of it than
 * the other.  Not lower than "floor".
 */
extern uint64 history_wanted_floor(uint64 floor, TimestampTz now);

#endif							/* STORE_HISTORY_LIMIT_H */
