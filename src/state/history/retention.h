/*-------------------------------------------------------------------------
 *
 * retention.h
 *	  History that is retained beyond the compaction revision.
 *
 * When a compaction passes events that a rule covers (retention_rule.h), the state machine
 * copies them to store.retained_events_all or store.retained_key_events, and deletes the oldest
 * rows there that exceed the rules.  Writes and watches never touch these tables.
 *
 * Invariant: the tables have exactly the events that an account holds (retention_ledger.h),
 * and none above the history's floor.  Accounts are in store.cluster_data, so all members agree
 * on them.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RETENTION_H
#define STORE_RETENTION_H

#include "protocol/command.h"

#include "state/history/event_cursor.h"
#include "state/history/retention_ledger.h"

/* Deleted by a compaction, beyond what it adds.  Part of the rules. */
#define RETENTION_TRIM_BYTES	(INT64CONST(8) << 20)

/* Return the highest revision given to a purge; its floor is 0 if there is none. */
extern HistoryStart retention_purged(Snapshot snapshot);

/* Tell whether discarded rows at or below a revision may still exist. */
extern bool retention_awaits_deletion(Snapshot snapshot, uint64 revision);

/* Tell whether a compaction at this time would delete something. */
extern bool retention_is_due(List *rules, List *ledgers, TimestampTz now);

/* Return how far one compaction should go towards "wanted", so that copying is brief. */
extern uint64 retention_step(List *rules, uint64 floor, uint64 wanted);

/*
 * Apply a compaction, before the floor moves, and return how far it goes.  Resources must have
 * been flushed.  A command that names a kind retains events as the leader's do, for one step.
 * Once the floor has reached its revision, it discards the retained events of that kind.
 */
extern uint64 retention_compact(const Command *command, uint64 floor);

/* Lets the caller of a long scan report progress. */
typedef void (*RowCallback) (void *arg);

/* Tell whether the rows add up to the sizes in the accounts. */
extern bool retention_is_complete(Snapshot snapshot, RowCallback on_row, void *arg);

/* Return the OIDs of the tables, or truncate them. */
extern List *retention_tables(void);
extern void retention_truncate(void);

#endif							/* STORE_RETENTION_H */
