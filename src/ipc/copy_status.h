/*-------------------------------------------------------------------------
 *
 * copy_status.h
 *	  What the processes of this node know of copies of the state machine.
 *
 * A member whose leader no longer has the log it needs is brought up to date
 * by a copy.  On the node that receives it three processes have a part: the
 * raft worker hears from its leader that a copy is wanted, the launcher starts
 * the copy worker, and that one, when it has the copy, borrows the log
 * from the raft worker for the moment in which both are replaced.  On the node
 * that sends it each copy is an ordinary session.
 *
 * Nothing here is durable.  If the server goes down, the leader asks again.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_COPY_STATUS_H
#define STORE_COPY_STATUS_H

#include "base/shared_memory.h"
#include "protocol/member_list.h"
#include "utils/timestamp.h"

/*
 * Of what a copy consists; raised when an older receiver could not digest it.  Release 0.4
 * announces 1 for the same content if store.cluster_data is empty.
 */
#define COPY_FORMAT		2

/* Copies that one node sends at the same time. */
#define COPY_MAX_SENDERS	4

/* How long the leader's word that a copy is needed holds, in heartbeats. */
#define COPY_REQUEST_BEATS	20

/* In the order in which a copy goes through them. */
typedef enum CopyPhase
{
	COPY_IDLE,
	COPY_CONNECTING,
	COPY_REPLACING_STATE,	/* in one transaction with the rest */
	COPY_COPYING_RESOURCES,
	COPY_COPYING_EVENTS,
	COPY_REPLACING_LOG		/* the raft worker waits */
} CopyPhase;

/* The copy that this node receives; written by the copy worker. */
typedef struct CopyReceived
{
	CopyPhase phase;
	int			pid;
	char		peer[STORE_NAME_SIZE];	/* where it comes from */
	uint64		index;			/* as of which; 0: not known yet */
	uint64		resources_total;
	uint64		resources_done;
	uint64		events_total;
	uint64		events_done;
	uint64		bytes_done;		/* from the network */
	TimestampTz started_at;
} CopyReceived;

/* A copy that this node sends; written by the session that does. */
typedef struct CopySent
{
	int			pid;			/* 0: none */
	uint64		member;			/* to whom */
	uint64		index;
	uint64		resources_total;
	uint64		events_total;
	TimestampTz started_at;
} CopySent;

extern const SharedMemory copy_memory;

/* ------------------------------------------------------------------------
 * Asking for a copy
 * ------------------------------------------------------------------------
 */

typedef struct CopyRequest
{
	uint64		leader;			/* who asked us to */
	uint64		at_least;		/* the copy is of no use below this index */
	uint32		n_failures;		/* since it was asked for first */
} CopyRequest;

/*
 * Note that the leader told us to pull a copy; for the raft worker.  The leader
 * repeats that with every heartbeat for as long as it holds.  A request may be stale
 * right after a copy was installed, so those of the first "patience_ms" are ignored.
 * Returns true when one counts and no worker fetches a copy.
 */
extern bool copy_want(uint64 leader, uint64 at_least, uint64 now_ms,
					  uint64 patience_ms);

/*
 * Tell whether a copy is wanted, that is, a request counted within the last
 * "memory_ms".  If so, *delay_ms is how long to wait before the next
 * attempt.
 */
extern bool copy_is_wanted(CopyRequest *request, uint64 now_ms,
						   uint64 memory_ms, uint64 *delay_ms);

/* Note that an attempt failed, or the request is fulfilled. */
extern void copy_failed(uint64 now_ms);
extern void copy_fulfilled(void);

/*
 * Withdraw the request, and end the copy worker.  The raft worker calls this when it stops
 * lending the log.  Otherwise the copy worker would wait for the log forever, with its locks and
 * unseen by the deadlock detector.
 */
extern void copy_cancel(void);

/* ------------------------------------------------------------------------
 * Borrowing the log
 * ------------------------------------------------------------------------
 */

typedef enum CopyLoan
{
	COPY_LOAN_NONE,
	COPY_LOAN_ASKED,		/* by the copy worker */
	COPY_LOAN_GRANTED,		/* by the raft worker, which waits */
	COPY_LOAN_REFUSED		/* the copy is not wanted any more */
} CopyLoan;

/*
 * Ask for the log, and give it back.  The raft worker alone writes the log
 * tables, except while the loan is GRANTED: then it is the copy worker, and no
 * raft worker touches them, not even one that is just starting.
 */
extern void copy_ask_loan(uint64 index, uint64 term, bool is_fork);
extern void copy_end_loan(void);	/* does nothing if there is none */
extern CopyLoan copy_loan(uint64 *index, uint64 *term);
extern bool copy_loan_is_for_fork(void);
extern void copy_answer_loan(bool grant);	/* if it is still asked for */

/* ------------------------------------------------------------------------
 * The membership that goes with a copy
 * ------------------------------------------------------------------------
 */

/*
 * Publish the newest membership that is committed, and its index.  The raft
 * worker publishes it before it lets the index be applied.  So a process that
 * sees index N applied, and then here a membership of index M <= N, knows that
 * it is the one in force at N.
 */
extern void copy_publish_membership(uint64 index, const Membership *membership);
extern uint64 copy_membership(Membership *membership);

/* ------------------------------------------------------------------------
 * Progress
 * ------------------------------------------------------------------------
 */

extern void copy_set_received(const CopyReceived *received);
extern void copy_received(CopyReceived *received);

/*
 * List the sending session; it is listed until it ends.  False if there are too
 * many of them already.
 */
extern bool copy_set_sent(const CopySent *sent);

/* Read all COPY_MAX_SENDERS places; pid 0: empty. */
extern void copy_sent(CopySent *sent);

/* Return the lowest index of a copy being sent, 0 if there is none. */
extern uint64 copy_held_index(void);

#endif							/* STORE_COPY_STATUS_H */
