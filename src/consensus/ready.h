/*-------------------------------------------------------------------------
 *
 * ready.h
 *	  The duties of one iteration of the raft worker: here writes become durable.
 *
 * However many events it steps through the core, it costs one write to the
 * log at the most.  The order of duties is the one that raft.h prescribes.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_READY_H
#define STORE_READY_H

#include "base/store.h"
#include "protocol/peer_message.h"
#include "raft/raft.h"
#include "state/log/log_store.h"

/* Start with a log that ends at last_index, all of it durable. */
extern void ready_init(uint64 last_index);

/* Start the core from what the tables have; ERROR if that contradicts itself. */
extern void ready_restore(struct raft *node, const RaftLogContents *contents,
						  uint64 applied_index, const struct raft_options *options);

/*
 * Take on the duties of an update.  entries are what it appends, from append_first on
 * (a NOOP has none): their index and term are filled in here; their data is copied.
 */
extern void ready_absorb(const struct raft_update *update, const LogEntry *entries);

/*
 * Carry the duties out, without waiting for appended entries to be flushed.
 * Returns true if a flush has ended: the core must be told that the log is durable
 * up to (*index, *term), and duties may be left for the next call.
 */
extern bool ready_flush(const struct raft *node, raft_index *index, raft_term *term);

/* Tell whether the disk knows the term, and the vote in it. */
extern bool ready_term_is_durable(void);

/* Return how long the last flush of the log took, in milliseconds. */
extern uint64 ready_write_ms(void);

/* Return what is committed and in the tables: the part that may be applied. */
extern uint64 ready_committed(void);

/* Return the last entry that is in the tables. */
extern uint64 ready_written(void);

#endif							/* STORE_READY_H */
