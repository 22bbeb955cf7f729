/*-------------------------------------------------------------------------
 *
 * retention.h
 *	  History that is retained by kind beyond the compaction revision.
 *
 * A rule is a resource named after a kind.  When a compaction passes events of that kind,
 * the state machine copies them to store.retained_events_all or store.retained_key_events,
 * and deletes the oldest rows there that exceed the rule.  Writes and watches never touch
 * these tables.
 *
 * Invariant: the tables have every event of a kind above the kind's floor and up to the
 * history's floor, and no later one.  Rows at or below a kind's floor await deletion.
 * Floors and sizes are in store.cluster_data, so all members agree on them.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RETENTION_H
#define STORE_RETENTION_H

#include "protocol/command.h"

#include "nodes/pg_list.h"
#include "storage/event_history.h"
#include "utils/snapshot.h"

/* Where a history begins: a revision, and a time at which it was current. */
typedef struct HistoryStart
{
	uint64		floor;
	TimestampTz at;
} HistoryStart;

/* The replicated record of a kind; in native byte order, like commands. */
typedef struct RetainedRange
{
	HistoryStart start;
	int64		n_bytes;		/* of its rows, uncompressed */
	uint64		oldest;			/* revision of its first row, if n_bytes > 0 */
	TimestampTz oldest_at;
} RetainedRange;

typedef struct RetainedKind
{
	Bytes		name;
	bool		has_rule;		/* false while the rows of a removed rule are deleted */
	int64		seconds;
	int64		max_bytes;
	bool		has_range;		/* false until the first compaction under the rule */
	RetainedRange range;
	RetainedRange stored;		/* as it was read */
} RetainedKind;

/* List the kinds that have a rule or rows. */
extern List *retention_kinds(Snapshot snapshot);

/* Get the start of a kind's retained history; false if it has none. */
extern bool retention_start(Snapshot snapshot, Bytes kind, HistoryStart *start);

/* Return the highest revision given to store.compact(); its floor is 0 if there is none. */
extern HistoryStart retention_purged(Snapshot snapshot);

/*
 * Return the time of the first event at or after a revision, or infinity.  Rows that linger
 * in segments at or below "floor" are ignored; they differ between members.
 */
extern TimestampTz retention_event_time(Snapshot snapshot, uint64 from, uint64 floor);

/* Return the earliest time at which events show a revision to have been current, likewise. */
extern TimestampTz retention_revision_time(Snapshot snapshot, uint64 revision, uint64 floor);

/* Tell whether a compaction at this time would delete something of these kinds. */
extern bool retention_is_due(List *kinds, TimestampTz now);

/* Return how far one compaction should go towards "wanted", so that copying is brief. */
extern uint64 retention_step(List *kinds, uint64 floor, uint64 wanted);

/* Apply a compaction, before the floor moves.  Resources must have been flushed. */
extern void retention_compact(const Command *command, uint64 floor);

/* Tell whether the rows add up to the sizes in the records. */
extern bool retention_is_complete(Snapshot snapshot);

/* Return the name of the table for one history. */
extern const char *retention_table(HistoryKind history);

/* Return the OIDs of the tables, or truncate them.  Release 0.1 has none. */
extern List *retention_tables(void);
extern void retention_truncate(void);

#endif							/* STORE_RETENTION_H */
