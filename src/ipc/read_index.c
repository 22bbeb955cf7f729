/*-------------------------------------------------------------------------
 *
 * read_index.c
 *	  Sessions that want to read what is newest, and how they share a question.
 *
 * Why an answer covers what was acknowledged before the read: a reader that
 * finds n questions asked waits for question n + 1.  The raft worker counts
 * that one before it looks how far its log is committed, so it looks after the
 * read began.
 *
 * Why no reader is forgotten: a reader first says that it is there, and then
 * looks whether the raft worker will come by anyway, because a question is
 * under way.  The worker first says that this is over, and then looks whether a
 * reader is there.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/read_index.h"

#include "base/clock.h"
#include "port/atomics.h"
#include "ipc/node_status.h"
#include "storage/condition_variable.h"
#include "storage/proc.h"
#include "storage/proclist.h"
#include "storage/spin.h"

/*
 * Who waits for one question shall not be woken for another.  There are readers
 * of three at a time: the one just answered, the one under way, and the next.
 */
#define N_QUESTIONS	3

typedef struct ReadIndexShared
{
	/* written by the raft worker */
	pg_atomic_uint64 asked;		/* the last question */
	pg_atomic_uint64 answered;	/* the last one that was answered */
	pg_atomic_uint64 index;		/* by this, or since then by a later one */

	/* a reader came since the last question; the raft worker takes it back */
	pg_atomic_uint32 arrived;

	ConditionVariable answers[N_QUESTIONS]; /* by number, modulo theirs */
} ReadIndexShared;

static ReadIndexShared *shared = NULL;

/* The raft worker's own. */
static uint64 under_way = 0;	/* the question that it waits for; 0: none */
static uint64 asked_ms = 0;
static bool to_wake[N_QUESTIONS];

static void
init_memory(void)
{
	for (int i = 0; i < N_QUESTIONS; i++)
		ConditionVariableInit(&shared->answers[i]);
}

const SharedMemory read_index_memory = {
	.name = "store readers",
	.address = (void **) &shared,
	.size = sizeof(ReadIndexShared),
	.init = init_memory
};

/* Tell whether every question was answered. */
static bool
is_settled(void)
{
	return pg_atomic_read_u64(&shared->answered) == pg_atomic_read_u64(&shared->asked);
}

uint64
read_index_request(void)
{
	uint64		question = pg_atomic_read_u64(&shared->asked) + 1;

	pg_memory_barrier();
	pg_atomic_write_u32(&shared->arrived, 1);
	pg_memory_barrier();
	if (is_settled())
		status_wake(WORKER_RAFT);
	return question;
}

bool
read_index_sleep(uint64 deadline, uint64 *index)
{
	uint64		question = read_index_request();
	ConditionVariable *answer = &shared->answers[question % N_QUESTIONS];
	bool		answered;

	ConditionVariablePrepareToSleep(answer);
	while (!(answered = (pg_atomic_read_u64(&shared->answered) >= question)) &&
		   !status_is_detached() && condition_sleep(answer, deadline))
		continue;
	ConditionVariableCancelSleep();
	pg_read_barrier();
	*index = pg_atomic_read_u64(&shared->index);
	return answered;
}

uint64
read_index_poll(uint64 question)
{
	if (pg_atomic_read_u64(&shared->answered) < question)
		return 0;
	pg_read_barrier();
	return pg_atomic_read_u64(&shared->index);
}

/* Tell whether to ask now; one that got no answer is asked again at once. */
static bool
is_due(void)
{
	return under_way == 0 && (!is_settled() || pg_atomic_read_u32(&shared->arrived) != 0);
}

uint64
read_index_ask(uint64 now_ms, uint64 patience_ms)
{
	if (now_ms >= asked_ms + patience_ms)
		under_way = 0;
	if (!is_due())
		return 0;

	/* In this order: who finds the new number is there for the next one. */
	pg_atomic_write_u32(&shared->arrived, 0);
	pg_memory_barrier();
	under_way = pg_atomic_read_u64(&shared->asked) + 1;
	asked_ms = now_ms;
	pg_atomic_write_u64(&shared->asked, under_way);
	pg_memory_barrier();
	return under_way;
}

void
read_index_answer(uint64 question, uint64 index)
{
	uint64		first = pg_atomic_read_u64(&shared->answered) + 1;

	if (question != under_way)
		return;
	under_way = 0;
	if (index == 0)
		return;

	pg_atomic_write_u64(&shared->index, index);
	pg_write_barrier();
	pg_atomic_write_u64(&shared->answered, question);
	pg_memory_barrier();
	for (int i = 0; i < N_QUESTIONS && first + i <= question; i++)
		to_wake[(question - i) % N_QUESTIONS] = true;
}

void
read_index_wake(void)
{
	for (int i = 0; i < N_QUESTIONS; i++)
	{
		if (to_wake[i])
			ConditionVariableBroadcast(&shared->answers[i]);
		to_wake[i] = false;
	}
}

uint64
read_index_deadline(uint64 now_ms, uint64 patience_ms)
{
	if (under_way != 0)
		return asked_ms + patience_ms;
	return is_due() ? now_ms : 0;
}

bool
read_index_any(void)
{
	return under_way != 0 || pg_atomic_read_u32(&shared->arrived) != 0;
}

void
read_index_wake_all(void)
{
	for (int i = 0; i < N_QUESTIONS; i++)
		ConditionVariableBroadcast(&shared->answers[i]);
}

uint32
read_index_count(void)
{
	uint32		count = 0;

	for (int i = 0; i < N_QUESTIONS; i++)
	{
		ConditionVariable *answer = &shared->answers[i];
		proclist_mutable_iter iter;

		SpinLockAcquire(&answer->mutex);
		proclist_foreach_modify(iter, &answer->wakeup, cvWaitLink)
			count++;
		SpinLockRelease(&answer->mutex);
	}
	return count;
}
