/*-------------------------------------------------------------------------
 *
 * log_flush.h
 *	  Entries that are in the log tables, on their way to the disk.
 *
 * The raft worker commits appended entries without waiting, and the flush
 * worker flushes the WAL up to that commit.  Whatever is committed during one
 * flush goes into the next.
 *
 * Until then the entries are visible, but not durable.  Whatever is made of them
 * on this server follows them in the same WAL, so no crash, base backup or
 * standby can have the effect without the entry.  Other members are told only
 * of what is durable.  A failed flush is a PANIC, as for any other commit.
 *
 * A flush rewrites a page of WAL, however little it adds.  So a member that the
 * quorum is not expected to need lets a later flush take its entries along.  It
 * flushes them after all if the others do not commit them in the usual time.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LOG_FLUSH_H
#define STORE_LOG_FLUSH_H

#include "base/store.h"

typedef enum FlushMode
{
	FLUSH_LATER,				/* other members are expected to commit the entries */
	FLUSH_NOW,
	FLUSH_AND_WAIT
} FlushMode;

/* Start with a log that is durable up to its last index. */
extern void log_flush_init(uint64 last_index);

/*
 * Commit the current transaction, after which the log ends at last_index.  Waits
 * for the disk if told to, or if there is no flush worker.
 */
extern void log_flush_commit(uint64 last_index, FlushMode mode);

/*
 * Forget the entries from this index on.  The transaction that deletes them must
 * wait for the disk.
 */
extern void log_flush_truncate(uint64 from);

/* Note the commit index of the log, which decides how long FLUSH_LATER can wait. */
extern void log_flush_note_committed(uint64 index);

/*
 * Find out what has become durable.  Returns true if a flush has ended since the
 * last call, and how long it took.
 *
 * After an election timeout this waits for the flush, so that a member whose disk
 * hangs falls silent, and is replaced as the leader.
 */
extern bool log_flush_poll(uint64 *flush_ms);

/* Return when log_flush_poll() must be called without being woken; 0: never. */
extern uint64 log_flush_deadline(void);

/* Return the last entry that is known to be durable. */
extern uint64 log_flush_durable(void);

#endif							/* STORE_LOG_FLUSH_H */
