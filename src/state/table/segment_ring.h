/*-------------------------------------------------------------------------
 *
 * segment_ring.h
 *	  Tables that are filled in turn and emptied by TRUNCATE.
 *
 * NAME_0, NAME_1 and so on have the same columns, and a primary key that begins with an
 * index that grows.  Rows are inserted into the current one until it is full, then into
 * the next, which must be clean.  One that is not needed any more is emptied as a whole:
 * so there is neither vacuum nor bloat, whatever snapshots other sessions hold.
 *
 * One process writes, so what it once read of the segments stays true until it changes
 * it.  That runs ahead of its transaction, and need not be able to go back: a worker
 * whose transaction fails ends, and its successor looks at the tables anew.
 *
 * The deletion worker also inserts into a segment, whose lock keeps it from being
 * emptied.  It commits while the apply worker waits, which then reads the ring again.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_SEGMENT_RING_H
#define STORE_SEGMENT_RING_H

#include "base/store.h"

#define RING_MAX_SEGMENTS	8

typedef struct Segment
{
	Oid			table;
	uint64		first;			/* indexes of its rows; 0: it has none */
	uint64		last;
	Size		n_bytes;		/* of its files, about; 0: clean */
} Segment;

typedef struct SegmentRing
{
	const char *name;
	int			n_segments;
	int			current;		/* where rows are inserted */
	Segment		segments[RING_MAX_SEGMENTS];
} SegmentRing;

/* Return the OID of NAME_number, as table_oid() has it. */
extern Oid	segment_oid(const char *name, int number);

/* Look how large the segments are, and, unless they may be damaged, what they hold. */
extern void segment_ring_locate(SegmentRing *ring, const char *name, int n_segments);
extern void segment_ring_open(SegmentRing *ring, const char *name, int n_segments);

/*
 * Return the bytes of a segment's files, its indexes among them.  0 if it is clean,
 * which it is not if it has no rows but what a deletion or a failed transaction left
 * behind.
 */
extern Size segment_size(Oid table);

/* Make the segment with the newest row the current one; it stays if there is no row. */
extern void segment_ring_choose(SegmentRing *ring);

/* Tell whether there is a clean segment beside the current one. */
extern bool segment_ring_has_clean(const SegmentRing *ring);
extern bool segment_ring_move_on(SegmentRing *ring);

/* Return the segment whose rows begin next after an index, or NULL. */
extern Segment *segment_ring_after(SegmentRing *ring, uint64 index);

/*
 * Lock all that TRUNCATE would lock, without waiting: false if a session uses any of it.
 * What is locked by then stays so until the end of the transaction, which must be short.
 */
extern bool segment_lock(const Segment *segment);

/* Empty it; the caller has the lock. */
extern void segment_empty(SegmentRing *ring, Segment *segment);

#endif							/* STORE_SEGMENT_RING_H */
