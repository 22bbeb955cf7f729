/*-------------------------------------------------------------------------
 *
 * raft_queue.h
 *	  What backends hand to the raft worker: requests and peers' messages.
 *
 * One ring of bytes in shared memory.  A producer reserves space for a record
 * under a spinlock, copies its bytes outside of it and marks the record ready;
 * the one consumer, the raft worker, reads records where they lie, in order,
 * and releases them.  So memory is fixed, order is kept, and nothing can leak:
 * there is nothing to free.
 *
 * When three quarters of the ring are full, a request waits for space (the store
 * pushes back); when all of it is, a message is dropped (Raft sends again).
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RAFT_QUEUE_H
#define STORE_RAFT_QUEUE_H

#include "base/shared_memory.h"
#include "protocol/command.h"

typedef enum QueuedKind
{
	QUEUED_NOTHING,				/* reserved, and not written yet */
	QUEUED_FILLER,				/* skip to the start of the ring */
	QUEUED_WRITE,				/* data: an encoded command */
	QUEUED_ADMIT,				/* data: AdmitRequest (request.h) */
	QUEUED_ADOPT,				/* data: AdoptRequest (request.h) */
	QUEUED_RECOVER,				/* data: RecoverRequest (request.h) */
	QUEUED_REMOVE,				/* data: MemberRequest (request.h) */
	QUEUED_TRANSFER,			/* data: MemberRequest (request.h) */
	QUEUED_MESSAGE				/* data: an encoded message of a peer */
} QueuedKind;

typedef struct QueuedRecord
{
	volatile QueuedKind kind;	/* written last */
	uint32		length;			/* of data */
	RequestId	request;		/* who waits, see request.h; sequence 0: no session,
								 * and origin is the only term to propose it in, or 0 */
	char		data[FLEXIBLE_ARRAY_MEMBER];	/* MAXALIGNed */
} QueuedRecord;

extern const SharedMemory raft_queue_memory;

/* Return the largest record the ring takes. */
extern Size raft_queue_max_length(void);

/*
 * Add a record and wake the raft worker, unless it dozes; request NULL: no session
 * waits for an answer.  Returns false if there is no space.  Never waits, never fails
 * otherwise; length must be at most raft_queue_max_length().
 */
extern bool raft_queue_put(QueuedKind kind, const RequestId *request,
						   const char *data, Size length);

/*
 * Do the same, but wait for space until the deadline.  Interruptible.  A record can wait if
 * the raft worker will be woken anyway: by another one that follows at once, or by a timer.
 */
extern bool raft_queue_put_by(uint64 deadline, QueuedKind kind, const RequestId *request,
							  const char *data, Size length, bool can_wait);

/*
 * Read the queue, as its consumer.  raft_queue_begin() drops what an earlier consumer had
 * already looked at; raft_queue_next() returns the next record or NULL;
 * raft_queue_release() gives back the space of all records returned so far, which
 * must not be touched any more.
 */
extern void raft_queue_begin(void);
extern QueuedRecord *raft_queue_next(void);
extern void raft_queue_release(void);

/*
 * Ask to be woken for fewer writes: not before so many have come (0: for each),
 * as long as the ring does not fill up and nothing else wakes the consumer.  It
 * must say when it is awake (0), before it looks for the next record, and may
 * doze only when it will wake up by itself, or by another record, in time.
 */
extern void raft_queue_doze(uint32 n_writes);

extern Size raft_queue_used(void);	/* bytes not released yet */
extern uint64 raft_queue_dropped(void);	/* messages, since server start */

#endif							/* STORE_RAFT_QUEUE_H */
