/*-------------------------------------------------------------------------
 *
 * applied_position.h
 *	  How far the log is applied to the tables.
 *
 * The state machine adds a position, or mark, with each batch.  Any process may read it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_APPLIED_POSITION_H
#define STORE_APPLIED_POSITION_H

#include "base/store.h"
#include "utils/snapshot.h"

/*
 * Where the tables are as a snapshot sees them: the applied position of the
 * log, 0 if nothing was applied yet, and the floor of the history there; the
 * chain over all that was applied, and the digest of all resources and keys.
 *
 * The chain is a digest of the chain before an entry, the entry, and what it
 * did: the resources before and after each change, or the code of a refusal.  It
 * does not depend on how entries came together in batches.
 *
 * The digest is the sum, modulo 2^64, of those of the rows.  It is kept up by
 * what goes in and what comes out, so it says what store.resources should add up
 * to, without looking there.
 */
typedef struct AppliedPosition
{
	uint64		index;
	uint64		floor;
	uint64		chain;
	uint64		digest;
	uint64		key_revision;	/* of the newest change of a key; 0: none yet */
	uint64		key_floor;		/* the oldest that clients of keys may read */
} AppliedPosition;

extern AppliedPosition state_machine_position(Snapshot snapshot);

/* The two tables of positions, which are filled in turn. */
extern const char *const marks_tables[2];

/* Find the newest row of one of them that the snapshot sees. */
extern bool newest_mark(const char *name, Snapshot snapshot, AppliedPosition *position);

#endif							/* STORE_APPLIED_POSITION_H */
