/*-------------------------------------------------------------------------
 *
 * log_store.h
 *	  The Raft log, term and vote as tables.
 *
 * store.raft_log_0 .. _3 have the entries, as a ring (segment_ring.h).  The one DELETE
 * is for a conflicting suffix.
 *
 * store.raft_state is one row: identity, term and vote, and the base of the
 * log, which is the entry before the first one kept.  Besides, where this row
 * was last at home, so that a copy of it is told from the row itself.
 *
 * Only the raft worker writes, or the copy worker to which it lends the log
 * (copy_status.h).  The apply worker reads through a reader of its own.  All
 * functions run inside a transaction of the caller, whose commit makes it
 * durable: for the raft worker that is in consensus/ready.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LOG_STORE_H
#define STORE_LOG_STORE_H

#include "base/store.h"
#include "protocol/peer_message.h"
#include "state/log/member_stage.h"
#include "utils/uuid.h"

#define RAFT_LOG_SEGMENTS 4

/* The server that a member's state belongs to; see server_identity.h. */
typedef struct ServerIdentity
{
	uint64		system_identifier;
	uint32		timeline;
	Oid			database;
	char		place[64];		/* of the data folder on its disk */
} ServerIdentity;

/* store.raft_state, the durable state of a member. */
typedef struct RaftState
{
	pg_uuid_t	cluster_id;
	uint64		node_id;
	uint64		term;
	uint64		vote;
	uint64		base_index;
	uint64		base_term;
	Membership	base_membership;

	ServerIdentity home;
	uint64		start;			/* number of the newest start; see incarnation.h */
	MemberStage stage;
	DetachReason reason;		/* valid in STAGE_DETACHED */
} RaftState;

/*
 * Everything raft_init() needs, and the membership in force; palloc'd arrays
 * in the current memory context.
 */
typedef struct RaftLogContents
{
	RaftState	state;
	uint64		last_index;		/* base_index if empty */
	uint32		n_runs;
	struct raft_run *runs;
	uint64		membership_index;	/* 0: at the base */
	Membership	membership;		/* the newest in the log, else at the base */
	uint64		previous_membership_index;
	Membership	previous_membership;	/* the one before it, else the same */
} RaftLogContents;

/*
 * Read the state and the whole log's structure, and note which segment holds what.  ERROR
 * (data corrupted) if the segments leave a gap.
 */
extern void log_store_open(RaftLogContents *contents);

/* Replace home and the number of the newest start. */
extern void log_store_save_start(const ServerIdentity *home, uint64 start);

/* Replace the stage.  STAGE_DETACHED has a reason, and the others have NULL. */
extern void log_store_save_stage(MemberStage stage, const DetachReason *reason);

/* Replace term and vote. */
extern void log_store_save_vote(uint64 term, uint64 vote);

/*
 * Append entries, consecutive and following the last one, as COPY does: multi-insert, then
 * the index.  Moves on to the next segment when the current one has reached
 * store.log_segment_size and the next is empty; otherwise goes on in the current one.
 */
extern void log_store_append(const LogEntry *entries, uint32 n_entries);

/* Delete every entry from index on. */
extern void log_store_truncate(uint64 from);

/* Forget what an aborted or replaced state left in memory; open again. */
extern void log_store_close(void);

/* Tell whether the last empty segment is in use.  Then it is time to compact. */
extern bool log_store_is_crowded(void);

/*
 * Empty the segments that hold nothing above "up_to" (never the current one) and move the
 * base of the log there, with the membership in force at the new base.  Does
 * nothing if a lock is not to be had at once.  Returns the new base index, and its term in
 * *base_term, or 0 if nothing was done.
 */
extern uint64 log_store_compact(uint64 up_to, uint64 *base_term);

/*
 * Return the last entry of the oldest segment, if there is no room left in the rotation:
 * all segments are in use, and the current one has "times" the size it should have.  0
 * otherwise.
 */
extern uint64 log_store_overflow(int times);

/*
 * Stop appending to the segment that holds an entry, if another one is clean, and return that
 * segment's last index.  Returns 0 if the entry is gone.
 */
extern uint64 log_store_seal(uint64 index);

/* Return the segment that is to be emptied next. */
extern Oid	log_store_oldest(void);

/*
 * Make the log an empty one that begins after an entry which came with a copy
 * of the state; term and vote stay.  Run in another process than the raft
 * worker's, which has to open the log anew.
 */
extern void log_store_replace(uint64 base_index, uint64 base_term,
							  const char *membership, uint32 length);

/* Write the only row of raft_state, which CREATE EXTENSION does first. */
extern void log_store_write_state(const RaftState *state);

/*
 * Become another member with an empty log (join, recovery), whatever the tables have
 * and whether or not it can be read.  Waits for those who use them.
 */
extern void log_store_reset(const RaftState *state);

/* Read just store.raft_state; for processes other than the raft worker. */
extern void log_store_read_state(RaftState *state);

/* Change the base of the log there; membership NULL: leave it. */
extern void log_store_save_base(uint64 index, uint64 term, const LogEntry *membership);

/*
 * Encode a membership as the log and raft_state have it, palloc'd; and back, with an
 * ERROR (data corrupted) if it is damaged.
 */
extern bytea *log_store_encode_membership(const Membership *membership);
extern void log_store_decode_membership(const LogEntry *entry, Membership *membership);

/* Reading; the raft worker and the apply worker each have readers. */
typedef struct RaftLogReader RaftLogReader;

/*
 * Create a reader in the current memory context; holds no locks between calls.  One that
 * is ahead reads rows whose transaction has not ended, too; others use the active snapshot.
 */
extern RaftLogReader *log_store_reader_create(bool ahead);

/*
 * Read up to max_entries entries from "from" on, stopping after max_bytes of
 * payload (but at least one entry), or at index "to".  Entries and their MAXALIGNed data are
 * palloc'd in the current memory context.  Returns how many were read; fewer
 * than wanted when the log ends.
 */
extern uint32 log_store_read(RaftLogReader *reader, uint64 from, uint64 to,
							uint32 max_entries, Size max_bytes,
							LogEntry *entries);

/*
 * Raise an ERROR (data corrupted): an entry that must be in the log is not.  That, and
 * one that cannot be read, is the end of this member: see progress->lost.
 */
extern void log_store_report_missing(uint64 index);

#endif							/* STORE_LOG_STORE_H */
