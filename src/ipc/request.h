/*-------------------------------------------------------------------------
 *
 * request.h
 *	  A backend asks, the workers answer.
 *
 * Each backend has a slot, and one request at a time, or several writes, for which
 * it borrows more slots.  A request goes to the raft worker through its queue; the
 * worker that has the answer (the apply worker for a write, the raft worker for the
 * rest) puts it in the slot, and sets the backend's latch with the last one that it
 * waits for.  Every request has a sequence number, so that the answer to one that was
 * canceled never reaches the next.
 *
 * A slot also knows how certain a failure would be.  While a request is
 * QUEUED it is in no log, and a backend that gives up can say so for certain.
 * Once the raft worker has claimed it, it may commit at any time.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_REQUEST_H
#define STORE_REQUEST_H

#include "base/shared_memory.h"
#include "protocol/command.h"
#include "base/compat.h"
#include "base/problem.h"
#include "ipc/raft_queue.h"
#include "protocol/member_list.h"
#include "utils/uuid.h"

typedef enum AnswerKind
{
	ANSWER_OUTCOME,				/* a write was applied: op, index, data */
	ANSWER_REFUSED,				/* error: sqlstate, data holds its texts */
	ANSWER_LATER,				/* the same, but asking again may help */
	ANSWER_INDEX,				/* a read index, or the index of a change */
	ANSWER_NOT_DONE,			/* there was none in time, and nothing will happen */
	ANSWER_UNKNOWN				/* there was none in time, but it may happen */
} AnswerKind;

/*
 * data is the jsonb of an OUTCOME (may be absent); of REFUSED and LATER message, detail
 * and hint, each with its NUL, detail and hint empty if absent; of NOT_DONE and UNKNOWN
 * the reason.
 */
typedef struct Answer
{
	AnswerKind	kind;
	int			op;				/* OutcomeOp */
	int			sqlstate;
	uint64		index;
	uint32		length;
	char	   *data;			/* palloc'd for the receiver; NULL if none */
} Answer;

/* One of several writes that a backend hands over together. */
typedef struct WriteRequest
{
	RequestId	id;
	const char *data;			/* the encoded command */
	Size		length;
	Answer		answer;
} WriteRequest;

/* QUEUED_ADMIT: let a node into the cluster. */
typedef struct AdmitRequest
{
	char		name[STORE_NAME_SIZE];
	char		conninfo[STORE_CONNINFO_SIZE];
	uint8		understands;	/* version of commands; see membership_change.h */
} AdmitRequest;

/* QUEUED_REMOVE, QUEUED_TRANSFER: which member; TRANSFER: empty for any. */
typedef struct MemberRequest
{
	uint64		since_ms;		/* when it was first put off, by monotonic_ms() */
	uint64		id;				/* REMOVE: if not 0, used instead of the name */
	bool		only_learner;	/* REMOVE: do nothing if it is a voter */
	char		name[STORE_NAME_SIZE];
} MemberRequest;

/* QUEUED_ADOPT: take on a new identity, as a member of another cluster. */
typedef struct AdoptRequest
{
	pg_uuid_t	token;			/* refuse unless this is still the node's cluster_id */
	bool		is_pledge;		/* record the identity, but remain unjoined */
	pg_uuid_t	cluster_id;
	uint64		node_id;
	uint32		length;			/* of the encoded membership that follows */
} AdoptRequest;

/* QUEUED_RECOVER: what an operator decides when a member cannot go on. */
typedef enum RecoverVerb
{
	RECOVER_KEEP_IDENTITY,		/* this copy is the member */
	RECOVER_AS_NEW_CLUSTER,		/* a detached node founds another cluster */
	RECOVER_WITHOUT_QUORUM,		/* a survivor does */
	RECOVER_RESET,				/* discard all data and become unjoined */
	RECOVER_DETACH,				/* stop taking part, and keep the tables */
	RECOVER_YIELD				/* the same for a lone member; reset it if it is empty */
} RecoverVerb;

typedef struct RecoverRequest
{
	RecoverVerb verb;
	pg_uuid_t	cluster_id;		/* what is given up; WITHOUT_QUORUM, DETACH, YIELD */
	ProblemCode cause;			/* DETACH, YIELD */
	pg_uuid_t	successor;		/* if the cause is HEALTH_CLUSTER_REPLACED */
	char		message[256];	/* to follow "this node is detached: "; DETACH, YIELD */
	char		snapshot[MAXPGPATH];	/* file to load, or empty; AS_NEW_CLUSTER only */
	bool		discards_unreadable;	/* rows that cannot be read; AS_NEW_CLUSTER only */
	uint64		after_revision; /* the new revisions exceed this too; AS_NEW_CLUSTER only */
	bool		only_advances;	/* they need no clock, because no write is lost */
} RecoverRequest;

extern const SharedMemory request_memory;

/*
 * For backends.
 *
 * request_begin() makes the id under which the next request_call() will be
 * known, for commands that carry it.  request_call() sends it and sleeps for
 * the answer, at most store.request_timeout.  Raises RS503, or the error of a
 * cancel, if the request certainly did not happen, RS500 if it may have (only for
 * changes: of an object or of the membership), the refusal if it was refused.  An
 * answer of kind LATER is returned, and request_raise() makes an error of it.
 */
extern void request_begin(RequestId *id);
extern void request_call(QueuedKind kind, const RequestId *id,
						 const char *data, Size length, Answer *answer);
pg_noreturn extern void request_raise(const Answer *answer);

/*
 * Tell whether an error of this session, such as a cancel, has ended its latest request.  That
 * can be reported as RS500, but unlike a lost leader it is no reason to repeat the request.
 */
extern bool request_was_interrupted(void);

/*
 * The same for several writes, which reach the raft worker together.  request_begin_writes()
 * makes ids for as many of them as there are slots for, at least one, and returns how many.
 * request_call_writes() returns when each has its answer, of any kind; request_check_write()
 * raises the error of an answer that is one.
 */
extern int	request_begin_writes(WriteRequest *writes, int n);
extern void request_call_writes(WriteRequest *writes, int n);
extern void request_check_write(const Answer *answer);

/*
 * Raise RS503 with what is known of the leader; "why" completes the message.
 * request_timed_out() is such a reason.
 */
pg_noreturn extern void request_raise_unavailable(const char *why);
extern char *request_timed_out(void);

/* Tell whether a process awaits a request that may take effect even if it is canceled. */
extern bool request_is_in_flight(int pid);

/* Count the slots in use, and those that hold an answer; for display. */
extern void request_count(uint32 *n_waiting, uint32 *n_answers);

/* Count a write that was refused before it was asked for. */
extern void request_count_refusal(CommandOp op, int sqlstate);

/*
 * Sleep until this node has applied index.  timeout_ms < 0: no limit.  False
 * if the time ran out.
 */
extern bool request_wait_applied(uint64 index, long timeout_ms);

/*
 * For workers.  All are no-ops for a request that is no longer waited for.
 *
 * request_claim(): from now on it may commit; false if it was withdrawn.
 * request_requeue(): it certainly did not, and waits again.
 * request_answer(): the answer's data is copied.
 */
extern bool request_claim(const RequestId *id);
extern void request_requeue(const RequestId *id);
extern bool request_is_waiting(const RequestId *id);
extern void request_answer(const RequestId *id, const Answer *answer);

/*
 * Answer with an error: for good, or (put_off) such that asking again may help.  detail
 * and hint may be NULL.  They return false, for functions that do if they have answered.
 */
extern bool request_refuse(const RequestId *id, int sqlstate,
						   const char *message, const char *detail, const char *hint);
extern bool request_put_off(const RequestId *id, int sqlstate,
							const char *message, const char *detail, const char *hint);

/*
 * Ask again: a new raft worker knows nothing of what its predecessor took on.
 * request_ask_again(): backends whose write or read is certainly in no log submit it
 * once more, under the same id.  request_ask_orphans(): so do those whose write was
 * claimed by the predecessor, once it is proved that it is in no log (proposals.h): an
 * entry was applied of a term after all that the predecessor can have proposed in.
 */
extern void request_ask_again(void);
extern void request_ask_orphans(void);

/* Tell whether a session sleeps in request_wait_applied(). */
extern bool request_any_sleeper(void);

/* Wake those who sleep in request_wait_applied(). */
extern void request_wake_applied(uint64 applied);

/* Extend the timeout of a request that takes long to apply, such as a large deletion. */
extern void request_note_progress(const RequestId *id);

#endif							/* STORE_REQUEST_H */
