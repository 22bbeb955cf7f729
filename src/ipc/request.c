/*-------------------------------------------------------------------------
 *
 * request.c
 *	  Request slots: how a backend waits, and how the workers answer.
 *
 * One slot for every possible backend, found by its process number, and spare ones
 * behind them, which backends borrow to ask for several writes at once.  So each slot has
 * one request, and what is said of a request holds for each of these.  The slot's mutex
 * protects sequence, phase and answer.  A backend that was canceled or terminated just
 * forgets its sequence number; the worker that answers later sees that no session waits
 * and drops the answer.  An answer that was
 * delivered but never fetched is freed then, too.
 *
 * Answers are of any size.  Most are small, and lie in the slot itself; for the
 * others there is answer_data.c.  If shared memory has no space for one, as in
 * a container whose /dev/shm is full, its client gets an error instead.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/request.h"

#include "ipc/answer_data.h"
#include "base/clock.h"
#include "base/compat.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "base/stats.h"
#include "ipc/node_status.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/spin.h"
#include "utils/timestamp.h"

/* What is copied under the slot's mutex. */
#define SMALL_ANSWER		1024

/* Slots beyond those that backends have. */
#define SPARE_SLOTS			1024

typedef enum RequestPhase
{
	REQUEST_IDLE,
	REQUEST_QUEUED,				/* certainly in no log */
	REQUEST_CLAIMED,			/* may commit */
	REQUEST_ANSWERED
} RequestPhase;

typedef struct RequestSlot
{
	slock_t		mutex;
	uint64		sequence;		/* 0: no session waits */
	int			owner;			/* process number of the backend that uses it */
	RequestPhase phase;
	AnswerKind	kind;
	int			op;
	int			sqlstate;
	uint64		index;
	uint32		length;
	AnswerData	data;			/* of an answer not yet taken, if it is not in
								 * small_data */

	/*
	 * For a raft worker that starts: may this be asked again, of which cluster
	 * was it asked, and in which run of the apply worker claimed?  orphan: the
	 * one who claimed it is no more.  again: the backend shall submit it.
	 */
	bool		repeatable;
	bool		orphan;
	bool		again;
	uint64		cluster;
	uint64		apply_run;

	/*
	 * For the backend whose own slot this is.  How many of its requests have no answer
	 * yet; changed with the mutex of the slot that gets it.  And the index that it sleeps
	 * for until that is applied; 0: it does not.
	 */
	pg_atomic_uint32 n_open;
	pg_atomic_uint64 wait_index;

	/* written once, with the answer; the owner takes it from there */
	char		small_data[SMALL_ANSWER];
} RequestSlot;

typedef struct RequestShared
{
	pg_atomic_uint64 next_sequence;
	pg_atomic_uint64 progressing;	/* see request_note_progress() */
	pg_atomic_uint32 n_sleepers;	/* slots with a wait_index */

	/* spare slots that are free: the first n_spare of these numbers */
	slock_t		spare_mutex;
	uint32		n_spare;
	uint32		spare[SPARE_SLOTS];

	RequestSlot slots[FLEXIBLE_ARRAY_MEMBER];
} RequestShared;

static RequestShared *shared = NULL;
static bool was_interrupted = false;

/* Spare slots that this backend has borrowed. */
static uint32 borrowed[SPARE_SLOTS];
static uint32 n_borrowed = 0;

static int
n_slots(void)
{
	return MaxBackends + SPARE_SLOTS;
}

/*
 * Begin the sequence numbers at the clock (microseconds), above those of
 * earlier starts in the log.
 */
static void
init_memory(void)
{
	pg_atomic_write_u64(&shared->next_sequence, (uint64) GetCurrentTimestamp());
	for (int i = 0; i < n_slots(); i++)
	{
		SpinLockInit(&shared->slots[i].mutex);
		shared->slots[i].owner = i;
	}
	SpinLockInit(&shared->spare_mutex);
	shared->n_spare = SPARE_SLOTS;
	for (int i = 0; i < SPARE_SLOTS; i++)
		shared->spare[i] = MaxBackends + i;
}

const SharedMemory request_memory = {
	.name = "store requests",
	.address = (void **) &shared,
	.size = offsetof(RequestShared, slots) + SPARE_SLOTS * sizeof(RequestSlot),
	.per_backend = sizeof(RequestSlot),
	.init = init_memory
};

static RequestSlot *
my_slot(void)
{
	return &shared->slots[MyProcNumber];
}

/*
 * Leave the slot empty.  Returns how far the request was: only a QUEUED one
 * certainly does not happen.
 */
static RequestPhase
withdraw(RequestSlot *slot)
{
	RequestPhase phase;
	AnswerData	data;

	SpinLockAcquire(&slot->mutex);
	phase = slot->phase;
	data = slot->data;
	slot->sequence = 0;
	slot->phase = REQUEST_IDLE;
	slot->data = NO_ANSWER_DATA;
	SpinLockRelease(&slot->mutex);

	answer_data_free(&data);
	return phase;
}

/* Borrow up to n spare slots; returns how many there were. */
static uint32
borrow_slots(uint32 n)
{
	SpinLockAcquire(&shared->spare_mutex);
	n = Min(n, shared->n_spare);
	shared->n_spare -= n;
	memcpy(borrowed, &shared->spare[shared->n_spare], n * sizeof(uint32));
	SpinLockRelease(&shared->spare_mutex);
	n_borrowed = n;
	return n;
}

/* Withdraw all that this backend asks for, and give back what it has borrowed. */
static void
withdraw_all(void)
{
	(void) withdraw(my_slot());
	if (n_borrowed == 0)
		return;
	for (uint32 i = 0; i < n_borrowed; i++)
		(void) withdraw(&shared->slots[borrowed[i]]);
	SpinLockAcquire(&shared->spare_mutex);
	memcpy(&shared->spare[shared->n_spare], borrowed, n_borrowed * sizeof(uint32));
	shared->n_spare += n_borrowed;
	SpinLockRelease(&shared->spare_mutex);
	n_borrowed = 0;
}

/* Clear the slots.  A session that is terminated takes its requests and answers with it. */
static void
withdraw_at_exit(int code, Datum arg)
{
	withdraw_all();
}

/* Make an id for a request in a slot that this backend has. */
static void
begin_in_slot(RequestId *id, uint32 number, uint64 node_id)
{
	RequestSlot *slot = &shared->slots[number];

	id->origin = node_id;
	id->slot = number;
	id->sequence = pg_atomic_fetch_add_u64(&shared->next_sequence, 1);

	SpinLockAcquire(&slot->mutex);
	slot->sequence = id->sequence;
	slot->owner = MyProcNumber;
	slot->phase = REQUEST_QUEUED;
	slot->repeatable = false;	/* call() says so */
	slot->orphan = false;
	slot->again = false;
	slot->cluster = pg_atomic_read_u64(&progress->cluster);
	SpinLockRelease(&slot->mutex);
}

/* Get ready to ask; returns the id of this node. */
static uint64
begin(void)
{
	static bool registered = false;
	char		leader[STORE_NAME_SIZE];
	uint64		node_id;
	bool		known;

	answer_data_attach();
	if (!registered)
		before_shmem_exit(withdraw_at_exit, (Datum) 0);
	registered = true;
	withdraw_all();				/* what a crashed predecessor left */
	status_read_leader(leader, &known, &node_id);
	return node_id;
}

void
request_begin(RequestId *id)
{
	begin_in_slot(id, MyProcNumber, begin());
}

int
request_begin_writes(WriteRequest *writes, int n)
{
	uint64		node_id = begin();
	int			n_begun = 1 + borrow_slots(n - 1);

	begin_in_slot(&writes[0].id, MyProcNumber, node_id);
	for (int i = 1; i < n_begun; i++)
		begin_in_slot(&writes[i].id, borrowed[i - 1], node_id);
	return n_begun;
}

/* Return a sentence on the leader, and whether there is one now. */
static char *
last_leader(bool *known)
{
	char		leader[STORE_NAME_SIZE];
	uint64		node_id;

	status_read_leader(leader, known, &node_id);
	return leader[0] == '\0' ? pstrdup("No leader has been known since this server started.") :
		psprintf("The last known leader is \"%s\".", leader);
}

void
request_raise_unavailable(const char *why)
{
	bool		known;
	char	   *leader = last_leader(&known);

	ereport(ERROR,
			(errcode(ERRCODE_STORE_UNAVAILABLE),
			 known ? errmsg("the store did not answer: %s", why) :
			 errmsg("the store has no leader: %s", why),
			 errdetail("Nothing was written. %s", leader),
			 errhint("A majority of the voters must be running and reach each other; see store.status and store.members.")));
}

char *
request_timed_out(void)
{
	return psprintf("no answer within %d ms (store.request_timeout)", store_request_timeout);
}

pg_noreturn static void
raise_unknown(QueuedKind kind, const char *why)
{
	bool		known;

	ereport(ERROR,
			(errcode(ERRCODE_STORE_UNKNOWN),
			 errmsg("the outcome of the request is unknown: %s", why),
			 errdetail("It was submitted, and may still happen. %s", last_leader(&known)),
			 kind == QUEUED_WRITE ?
			 errhint("Read the object to see whether it did.") :
			 errhint("Call the function again; completed steps are not repeated.")));
}

/* Copy the answer if it is there.  It stays in the slot. */
static bool
fetch(RequestSlot *slot, Answer *answer)
{
	AnswerData	data;

	SpinLockAcquire(&slot->mutex);
	if (slot->phase != REQUEST_ANSWERED)
	{
		SpinLockRelease(&slot->mutex);
		return false;
	}
	answer->kind = slot->kind;
	answer->op = slot->op;
	answer->sqlstate = slot->sqlstate;
	answer->index = slot->index;
	answer->length = slot->length;
	data = slot->data;
	SpinLockRelease(&slot->mutex);

	answer->data = answer->length > 0 ? palloc(answer->length) : NULL;
	if (answer->length > SMALL_ANSWER)
		answer_data_read(&data, answer->data, answer->length);
	else if (answer->length > 0)
		memcpy(answer->data, slot->small_data, answer->length);
	return true;
}

/* Tell whether a new raft worker wants this request once more. */
static bool
is_asked_again(RequestSlot *slot)
{
	bool		again;

	SpinLockAcquire(&slot->mutex);
	again = slot->again;
	slot->again = false;
	SpinLockRelease(&slot->mutex);
	return again;
}

/*
 * Hand over those that are to be: all at first, then what a new raft worker asks for
 * again.  False if there were none.
 */
static bool
submit(QueuedKind kind, const WriteRequest *requests, int n, bool again, uint64 deadline)
{
	const WriteRequest *last = NULL;

	for (int i = 0; i < n; i++)
	{
		const WriteRequest *request = &requests[i];

		if (again && !is_asked_again(&shared->slots[request->id.slot]))
			continue;
		if (last != NULL)
			(void) raft_queue_put_by(deadline, kind, &last->id, last->data, last->length, true);
		last = request;
	}
	if (last != NULL)
		(void) raft_queue_put_by(deadline, kind, &last->id, last->data, last->length, false);
	return last != NULL;
}

void
request_note_progress(const RequestId *id)
{
	pg_atomic_write_u64(&shared->progressing, id->sequence);
}

/* Tell whether one of these requests has made progress since the last call. */
static bool
has_progressed(const WriteRequest *requests, int n)
{
	for (int i = 0; i < n; i++)
	{
		uint64		sequence = requests[i].id.sequence;

		if (pg_atomic_compare_exchange_u64(&shared->progressing, &sequence, 0))
			return true;
	}
	return false;
}

static void
wait_for_answers(QueuedKind kind, const WriteRequest *requests, int n, uint64 deadline)
{
	for (;;)
	{
		bool		answered;

		ResetLatch(MyLatch);
		answered = (pg_atomic_read_u32(&my_slot()->n_open) == 0);
		CHECK_FOR_INTERRUPTS();
		if (answered ||
			(!submit(kind, requests, n, true, deadline) && !latch_sleep(deadline)))
			return;
	}
}

/* Take what there is in the slot, or say what is known without an answer. */
static void
take_answer(const RequestId *id, Answer *answer)
{
	RequestSlot *slot = &shared->slots[id->slot];

	if (fetch(slot, answer))
		return;
	answer->kind = withdraw(slot) == REQUEST_QUEUED ? ANSWER_NOT_DONE : ANSWER_UNKNOWN;
	answer->data = request_timed_out();
	answer->length = strlen(answer->data) + 1;
}

void
request_raise(const Answer *answer)
{
	const char *message = answer->data ? answer->data : "refused";
	const char *detail = answer->data ? message + strlen(message) + 1 : "";
	const char *hint = answer->data ? detail + strlen(detail) + 1 : "";

	ereport(ERROR,
			(errcode(answer->sqlstate),
			 errmsg_internal("%s", message),
			 detail[0] ? errdetail_internal("%s", detail) : 0,
			 hint[0] ? errhint("%s", hint) : 0));
}

/* Return under which name a write is counted; one of keys is a put. */
static StatRequest
stat_of_op(CommandOp op)
{
	static const StatRequest stats[] = {
		[COMMAND_CREATE] = STAT_CREATE,
		[COMMAND_PUT] = STAT_PUT,
		[COMMAND_UPDATE] = STAT_UPDATE,
		[COMMAND_PATCH] = STAT_PATCH,
		[COMMAND_DELETE] = STAT_DELETE,
		[COMMAND_TXN] = STAT_TXN,
		[COMMAND_COMPACT] = STAT_COMPACT
	};

	return op < lengthof(stats) ? stats[op] : STAT_PUT;
}

static StatRequest
stat_of(QueuedKind kind, const char *data, Size length)
{
	if (kind != QUEUED_WRITE)
		return STAT_MEMBERSHIP;
	return stat_of_op(command_op(data, length));
}

void
request_count_refusal(CommandOp op, int sqlstate)
{
	stats_count_request(stat_of_op(op), sqlstate, 0);
}

/*
 * Say what became of requests that an ERROR ended, most often a cancel: unless withdrawn
 * in time, they may have happened.
 */
static void
end_by_error(QueuedKind kind, const WriteRequest *requests, int n, instr_time *start,
			 MemoryContext caller)
{
	bool		certain = true;
	uint64		elapsed = stats_lap(start);

	was_interrupted = true;
	for (int i = 0; i < n; i++)
	{
		RequestPhase phase = withdraw(&shared->slots[requests[i].id.slot]);
		bool		withdrawn = (phase != REQUEST_CLAIMED && phase != REQUEST_ANSWERED);

		stats_count_request(stat_of(kind, requests[i].data, requests[i].length),
							withdrawn ? geterrcode() : ERRCODE_STORE_UNKNOWN, elapsed);
		certain = certain && withdrawn;
	}
	withdraw_all();
	if (!certain)
		raise_unknown(kind, take_error(caller)->message);
}

bool
request_was_interrupted(void)
{
	return was_interrupted;
}

static int
sqlstate_of(const Answer *answer)
{
	switch (answer->kind)
	{
		case ANSWER_REFUSED:
			return answer->sqlstate;
		case ANSWER_NOT_DONE:
			return ERRCODE_STORE_UNAVAILABLE;
		case ANSWER_UNKNOWN:
			return ERRCODE_STORE_UNKNOWN;
		default:
			return 0;
	}
}

/* Ask, and wait until everything is answered or store.request_timeout is over. */
static void
call(QueuedKind kind, WriteRequest *requests, int n)
{
	MemoryContext caller = CurrentMemoryContext;
	uint64		deadline = monotonic_ms() + store_request_timeout;
	instr_time	start;
	uint64		elapsed;

	was_interrupted = false;
	INSTR_TIME_SET_CURRENT(start);
	pg_atomic_write_u32(&my_slot()->n_open, n);
	for (int i = 0; i < n; i++)
	{
		RequestSlot *slot = &shared->slots[requests[i].id.slot];

		SpinLockAcquire(&slot->mutex);
		slot->repeatable = (kind == QUEUED_WRITE);
		SpinLockRelease(&slot->mutex);
	}
	PG_TRY();
	{
		(void) submit(kind, requests, n, false, deadline);
		wait_for_answers(kind, requests, n, deadline);
		while (has_progressed(requests, n))
			wait_for_answers(kind, requests, n, monotonic_ms() + store_request_timeout);
		for (int i = 0; i < n; i++)
			take_answer(&requests[i].id, &requests[i].answer);
	}
	PG_CATCH();
	{
		end_by_error(kind, requests, n, &start, caller);
		PG_RE_THROW();
	}
	PG_END_TRY();
	withdraw_all();

	elapsed = stats_lap(&start);
	for (int i = 0; i < n; i++)
		stats_count_request(stat_of(kind, requests[i].data, requests[i].length),
							sqlstate_of(&requests[i].answer), elapsed);
}

static void
check_answer(QueuedKind kind, const Answer *answer)
{
	if (answer->kind == ANSWER_REFUSED)
		request_raise(answer);
	if (answer->kind == ANSWER_NOT_DONE)
		request_raise_unavailable(answer->data);
	if (answer->kind == ANSWER_UNKNOWN)
		raise_unknown(kind, answer->data);
}

void
request_call(QueuedKind kind, const RequestId *id,
			 const char *data, Size length, Answer *answer)
{
	WriteRequest request = {.id = *id, .data = data, .length = length};

	call(kind, &request, 1);
	*answer = request.answer;
	check_answer(kind, answer);
}

void
request_call_writes(WriteRequest *writes, int n)
{
	call(QUEUED_WRITE, writes, n);
}

void
request_check_write(const Answer *answer)
{
	check_answer(QUEUED_WRITE, answer);
}

/*
 * Sleep until an index is applied.  We say which before we look, and the apply
 * worker does it the other way round.
 */
bool
request_wait_applied(uint64 index, long timeout_ms)
{
	RequestSlot *slot = my_slot();
	uint64		deadline = timeout_ms < 0 ? NO_DEADLINE : monotonic_ms() + timeout_ms;
	volatile bool reached = false;

	if (pg_atomic_read_u64(&progress->applied_index) >= index)
		return true;

	/* A terminated predecessor may have left its index behind, and its count. */
	if (pg_atomic_exchange_u64(&slot->wait_index, index) == 0)
		pg_atomic_fetch_add_u32(&shared->n_sleepers, 1);

	/* The raft worker of a follower may have let it sleep: no session waited. */
	if (pg_atomic_read_u64(&progress->commit_index) >= index)
		status_wake(WORKER_APPLY);
	PG_TRY();
	{
		do
		{
			ResetLatch(MyLatch);
			reached = pg_atomic_read_u64(&progress->applied_index) >= index;
		} while (!reached && latch_sleep(deadline));
	}
	PG_FINALLY();
	{
		pg_atomic_write_u64(&slot->wait_index, 0);
		pg_atomic_fetch_sub_u32(&shared->n_sleepers, 1);
	}
	PG_END_TRY();
	return reached;
}

bool
request_claim(const RequestId *id)
{
	RequestSlot *slot;
	bool		claimed = false;

	if (id->slot >= n_slots())
		return false;
	slot = &shared->slots[id->slot];
	SpinLockAcquire(&slot->mutex);
	if (slot->sequence == id->sequence && slot->phase == REQUEST_QUEUED)
	{
		slot->phase = REQUEST_CLAIMED;
		slot->apply_run = pg_atomic_read_u64(&progress->apply_runs);
		claimed = true;
	}
	SpinLockRelease(&slot->mutex);
	return claimed;
}

void
request_requeue(const RequestId *id)
{
	RequestSlot *slot = &shared->slots[id->slot];

	SpinLockAcquire(&slot->mutex);
	if (slot->sequence == id->sequence && slot->phase == REQUEST_CLAIMED)
		slot->phase = REQUEST_QUEUED;
	SpinLockRelease(&slot->mutex);
}

/* Wake the owner of a slot; it may be another one by now, which then wakes for nothing. */
static void
wake_owner(const RequestSlot *slot)
{
	SetLatch(&ProcGlobal->allProcs[slot->owner].procLatch);
}

/*
 * Let sessions whose request no worker has claimed ask again.  If one still
 * lies in the queue, one of the two is claimed.
 */
void
request_ask_again(void)
{
	uint64		cluster = pg_atomic_read_u64(&progress->cluster);

	for (int i = 0; i < n_slots(); i++)
	{
		RequestSlot *slot = &shared->slots[i];
		bool		again = false;

		SpinLockAcquire(&slot->mutex);
		slot->orphan = false;
		if (slot->sequence != 0 && slot->repeatable && slot->cluster == cluster)
		{
			again = (slot->phase == REQUEST_QUEUED);
			slot->orphan = (slot->phase == REQUEST_CLAIMED);
		}
		slot->again = again;
		SpinLockRelease(&slot->mutex);
		if (again)
			wake_owner(slot);
	}
}

void
request_ask_orphans(void)
{
	uint64		apply_run = pg_atomic_read_u64(&progress->apply_runs);

	for (int i = 0; i < n_slots(); i++)
	{
		RequestSlot *slot = &shared->slots[i];
		bool		again;

		SpinLockAcquire(&slot->mutex);
		again = slot->sequence != 0 && slot->orphan && slot->phase == REQUEST_CLAIMED &&
			slot->apply_run == apply_run;
		slot->orphan = false;
		if (again)
		{
			slot->phase = REQUEST_QUEUED;
			slot->again = true;
		}
		SpinLockRelease(&slot->mutex);
		if (again)
			wake_owner(slot);
	}
}

void
request_count(uint32 *n_waiting, uint32 *n_answers)
{
	*n_waiting = *n_answers = 0;
	for (int i = 0; i < n_slots(); i++)
	{
		RequestSlot *slot = &shared->slots[i];

		SpinLockAcquire(&slot->mutex);
		*n_waiting += (slot->sequence != 0);
		*n_answers += (slot->phase == REQUEST_ANSWERED);
		SpinLockRelease(&slot->mutex);
	}
}

bool
request_is_in_flight(int pid)
{
	PGPROC	   *proc = BackendPidGetProc(pid);
	RequestSlot *slot;
	bool		is_claimed;

	if (proc == NULL || GetNumberFromPGProc(proc) >= MaxBackends)
		return false;
	slot = &shared->slots[GetNumberFromPGProc(proc)];
	SpinLockAcquire(&slot->mutex);
	is_claimed = (slot->sequence != 0 && slot->phase == REQUEST_CLAIMED);
	SpinLockRelease(&slot->mutex);
	return is_claimed;
}

bool
request_is_waiting(const RequestId *id)
{
	RequestSlot *slot;
	bool		waiting;

	if (id->slot >= n_slots() || id->sequence == 0)
		return false;
	slot = &shared->slots[id->slot];
	SpinLockAcquire(&slot->mutex);
	waiting = (slot->sequence == id->sequence && slot->phase != REQUEST_ANSWERED);
	SpinLockRelease(&slot->mutex);
	return waiting;
}

/* Answer without the data, or the texts of a refusal, for which there is no space. */
static void
answer_without_data(const RequestId *id, const Answer *answer, const char *problem)
{
	Answer		rest = *answer;

	rest.data = NULL;
	if (answer->kind != ANSWER_OUTCOME)
		request_answer(id, &rest);
	else
		request_refuse(id, ERRCODE_STORE_UNKNOWN,
					   "the write was committed, but its response does not fit into shared memory",
					   psprintf("It was committed at index " UINT64_FORMAT ". The response has %u "
								"bytes: %s.",
								answer->index, answer->length, problem),
					   "Read the object. Give dynamic shared memory (/dev/shm) more space.");
}

void
request_answer(const RequestId *id, const Answer *answer)
{
	RequestSlot *slot;
	uint32		length = (answer->data != NULL) ? answer->length : 0;
	AnswerData	data = NO_ANSWER_DATA;
	char	   *problem = NULL;
	bool		delivered = false;
	bool		is_last = false;

	if (!request_is_waiting(id))
		return;
	answer_data_attach();
	slot = &shared->slots[id->slot];

	if (length > SMALL_ANSWER)
		problem = answer_data_put(answer->data, length, &data);
	if (problem != NULL)
	{
		answer_without_data(id, answer, problem);
		return;
	}

	SpinLockAcquire(&slot->mutex);
	if (slot->sequence == id->sequence && slot->phase != REQUEST_ANSWERED)
	{
		slot->phase = REQUEST_ANSWERED;
		slot->kind = answer->kind;
		slot->op = answer->op;
		slot->sqlstate = answer->sqlstate;
		slot->index = answer->index;
		slot->length = length;
		slot->data = data;
		if (length > 0 && length <= SMALL_ANSWER)
			memcpy(slot->small_data, answer->data, length);
		delivered = true;
		is_last = pg_atomic_sub_fetch_u32(&shared->slots[slot->owner].n_open, 1) == 0;
	}
	SpinLockRelease(&slot->mutex);

	if (is_last)
		wake_owner(slot);
	if (!delivered)
		answer_data_free(&data);
}

static bool
answer_with_texts(const RequestId *id, AnswerKind kind, int sqlstate,
				  const char *message, const char *detail, const char *hint)
{
	Answer		answer = {.kind = kind, .sqlstate = sqlstate};
	StringInfoData texts;

	if (!request_is_waiting(id))
		return false;
	initStringInfo(&texts);
	appendStringInfo(&texts, "%s%c%s%c%s%c", message, '\0', detail ? detail : "", '\0',
					 hint ? hint : "", '\0');
	answer.length = texts.len;
	answer.data = texts.data;
	request_answer(id, &answer);
	pfree(texts.data);
	return false;
}

bool
request_refuse(const RequestId *id, int sqlstate,
			   const char *message, const char *detail, const char *hint)
{
	return answer_with_texts(id, ANSWER_REFUSED, sqlstate, message, detail, hint);
}

bool
request_put_off(const RequestId *id, int sqlstate,
				const char *message, const char *detail, const char *hint)
{
	return answer_with_texts(id, ANSWER_LATER, sqlstate, message, detail, hint);
}

bool
request_any_sleeper(void)
{
	return pg_atomic_read_u32(&shared->n_sleepers) > 0;
}

void
request_wake_applied(uint64 applied)
{
	pg_memory_barrier();
	if (pg_atomic_read_u32(&shared->n_sleepers) == 0)
		return;
	for (int i = 0; i < MaxBackends; i++)
	{
		uint64		index = pg_atomic_read_u64(&shared->slots[i].wait_index);

		if (index != 0 && index <= applied)
			SetLatch(&ProcGlobal->allProcs[i].procLatch);
	}
}
