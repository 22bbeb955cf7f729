/*-------------------------------------------------------------------------
 *
 * proposals.h
 *	  Requests that the raft worker has taken on and not yet got rid of.
 *
 * A write waits until there is a leader, is then proposed (by the leader
 * itself) or forwarded (to the leader), and is done when the apply worker has
 * answered it.  The leader may die in between.  Then this holds:
 *
 *		A proposal made or forwarded in term T can enter the log only in term
 *		T (see u.proposed.term in raft.h).  Log entries of term T come before
 *		those of any later term.  So once this node has applied an entry of a
 *		later term, and the write has not been answered, it is in no committed
 *		log and never will be.
 *
 * Such a write goes back to waiting and is proposed again, under the same
 * request id.  So it is applied exactly once, however often leaders die.
 *
 * The proof needs an apply worker that answers whatever it applies.  One that
 * dies between the two breaks it, and the next one notices (apply_runs); what
 * was proposed before is then left alone: its outcome is unknown.
 *
 * A raft worker that dies forgets all this, but its backends do not: the next
 * one lets them ask again, by the same proof (request_ask_again()).  For that, a
 * term is on disk before anything is proposed or forwarded in it.
 *
 * Reads change nothing and leave nothing here; see read_index.h.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_PROPOSALS_H
#define STORE_PROPOSALS_H

#include "base/store.h"
#include "ipc/raft_queue.h"
#include "protocol/peer_message.h"

/* Bytes of writes that one node keeps pending; past it they are refused. */
#define PENDING_LIMIT	(64 * 1024 * 1024)

/* Begin; "term" is the highest that an earlier raft worker can have proposed in. */
extern void proposals_init(uint64 term);

/*
 * Take on a write of a backend of this node.  Its bytes are copied, and get
 * this node's id as the origin.
 */
extern void proposals_add_write(const QueuedRecord *record, uint64 node_id);

/*
 * Take on a command that another member forwarded to us as the leader of
 * "term", if there is space: it may wait, but not for another term.
 */
extern void proposals_add_forwarded(const LogEntry *entry, uint64 term);
extern bool proposals_has_space(Size length);

/* What was taken on; written by proposals.c alone. */
typedef struct ProposalCounts
{
	uint32		n_waiting;
	uint32		n_proposed;		/* proposed or forwarded, and maybe unanswered */
	Size		bytes_waiting;
	Size		bytes;			/* of both */
} ProposalCounts;

extern ProposalCounts proposals;

/*
 * Return the writes to propose now: those that wait, in order, claimed, and cut to
 * max_entries and max_bytes (but at least one).  Forwarded writes of another term than
 * "term" are dropped.  Borrowed until the next call.
 */
extern uint32 proposals_writes(uint64 term, uint32 max_entries, Size max_bytes,
							   LogEntry *entries);

/*
 * Note that the first n of them were proposed in "term", forwarded to its leader, or
 * neither.
 */
extern void proposals_proposed(uint32 n, uint64 term);
extern void proposals_forwarded(uint32 n, uint64 term, uint64 now_ms);
extern void proposals_refused(uint32 n);

/* Tell whether anything is to be forwarded, for the first time or again. */
extern bool proposals_is_due(uint64 now_ms);

/*
 * Return the writes that were forwarded in "term" and are not answered, to be sent
 * again, cut like proposals_writes(): first after an election timeout, then after twice
 * as long, and so on.
 */
extern uint32 proposals_repeat(uint64 term, uint64 now_ms, uint32 max_entries,
							   Size max_bytes, LogEntry *entries);

/*
 * Put back what is in no log.  An entry of applied_term has been applied: what was
 * proposed in an earlier term and not answered waits again.  Forgets what was answered
 * or given up.
 */
extern void proposals_sweep(uint64 applied_term);

#endif							/* STORE_PROPOSALS_H */
