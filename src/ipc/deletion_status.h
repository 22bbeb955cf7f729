/*-------------------------------------------------------------------------
 *
 * deletion_status.h
 *	  Which process works on the pending large deletion.
 *
 * The reserved index and the phase are one atomic word, so no process can act on
 * the phase of another deletion.  The phase only keeps two processes from doing the
 * same work.  Whether it is done is always read from the tables.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_DELETION_STATUS_H
#define STORE_DELETION_STATUS_H

#include "ipc/node_status.h"

/* A deletion slows down for so long after another write. */
#define DELETION_NEIGHBOR_MS	5000

typedef enum DeletionPhase
{
	DELETION_NONE,
	DELETION_WANTED,			/* the launcher starts a deletion worker */
	DELETION_PREPARING,			/* which is deleting, */
	DELETION_PREPARED,			/* waits for the reserved index, */
	DELETION_RELEASED,			/* and may now commit */
	DELETION_RETURNED			/* the apply worker does whatever is left */
} DeletionPhase;

#define DELETION_PHASES	8

typedef struct DeletionStatus
{
	uint64		index;			/* 0: none is pending */
	DeletionPhase phase;
} DeletionStatus;

static inline DeletionStatus
deletion_status(void)
{
	uint64		word = pg_atomic_read_u64(&progress->deletion);

	return (DeletionStatus) {word / DELETION_PHASES, (DeletionPhase) (word % DELETION_PHASES)};
}

/* Publish the index of the pending deletion, or 0; false if it is known already. */
static inline bool
deletion_status_publish(uint64 index)
{
	if (deletion_status().index == index)
		return false;
	pg_atomic_write_u64(&progress->deletion,
						index == 0 ? 0 : index * DELETION_PHASES + DELETION_WANTED);
	return true;
}

/* Go from one phase to another; false if this deletion is not in the first. */
static inline bool
deletion_status_move(uint64 index, DeletionPhase from, DeletionPhase to)
{
	uint64		expected = index * DELETION_PHASES + from;

	return pg_atomic_compare_exchange_u64(&progress->deletion, &expected,
										  index * DELETION_PHASES + to);
}

#endif							/* STORE_DELETION_STATUS_H */
