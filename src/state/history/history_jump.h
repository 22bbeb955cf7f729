/*-------------------------------------------------------------------------
 *
 * history_jump.h
 *	  The history across the jumps in revisions at which clusters were founded.
 *
 * A cluster that is founded from the state of another continues at a much higher revision.
 * The events and the floor stay as they were, so compaction and retention work as before.
 * The old cluster may have used the skipped revisions for writes that are lost, so:
 *
 * - A client cannot resume from any revision before the jump.  Watches, lists and store.get()
 *	 therefore have a floor of their own, which is never below the last jump.
 * - History queries refuse only the skipped revisions.
 *
 * Each jump has a record in store.cluster_data.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HISTORY_JUMP_H
#define STORE_HISTORY_JUMP_H

#include "state/applied_position.h"
#include "state/history/retention.h"

/* The highest revision that a jump can be asked to pass.  It leaves room to continue. */
#define MAX_BASE_REVISION	(PG_INT64_MAX / 2)

/* The history that a new cluster inherits. */
typedef struct KeptHistory
{
	uint64		last;			/* applied index of the old cluster; 0: no history */
	HistoryStart start;
} KeptHistory;

/* The replicated record; in native byte order, like commands. */
typedef struct HistoryJump
{
	KeptHistory before;
	uint64		base;			/* the first revision of the new cluster */
} HistoryJump;

/* Describe the history that a snapshot sees.  This reads the Raft log, too. */
extern KeptHistory history_jump_describe(Snapshot snapshot);

/* Return the earliest time at which the state at the floor is known to have been current. */
extern TimestampTz history_start_time(Snapshot snapshot, const AppliedPosition *position);

/*
 * Record a jump to a base, drop what cannot be kept, and return the floor from there on.
 * A jump is lossy if the tables were corrupt.  For state_machine_jump().
 */
extern uint64 history_jump_add(uint64 base, const KeptHistory *kept, bool is_lossy);

/* Return the base of the last jump, or 0. */
extern uint64 history_jump_base(Snapshot snapshot);

/* Return the base of the last lossy jump, or 0. */
extern uint64 history_jump_lossy_base(Snapshot snapshot);

/* Return the lowest revision from which a client may resume. */
extern uint64 history_resume_floor(Snapshot snapshot, const AppliedPosition *position);

/* Return the jump that skipped a revision, or NULL. */
extern const HistoryJump *history_jump_over(Snapshot snapshot, uint64 revision);

/* Return the revision at a fraction of the way from first to last, not counting jumps. */
extern uint64 history_interpolate(uint64 first, uint64 last, double fraction);

#endif							/* STORE_HISTORY_JUMP_H */
