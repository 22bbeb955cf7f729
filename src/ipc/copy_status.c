/*-------------------------------------------------------------------------
 *
 * copy_status.c
 *	  What the processes of this node know of copies of the state machine.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/copy_status.h"

#include <signal.h>

#include "ipc/node_status.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "storage/spin.h"

/* From one failed attempt to the next; doubled with each up to the limit. */
#define FIRST_DELAY_MS	1000
#define LAST_DELAY_MS	30000

typedef struct CopyShared
{
	slock_t		mutex;			/* protects all but the membership */
	CopyRequest request;	/* leader 0: nothing was asked for */
	uint64		first_asked_ms;
	uint64		last_asked_ms;
	uint64		not_before_ms;
	bool		believed;		/* it was asked for long enough */

	CopyLoan loan;
	uint64		loan_index;
	uint64		loan_term;
	bool		loan_is_for_fork;	/* the copy does not continue this node's state */

	CopyReceived received;
	CopySent sent[COPY_MAX_SENDERS];

	uint64		membership_index;	/* under membership_lock */
	Membership	membership;
} CopyShared;

static CopyShared *shared = NULL;
static LWLock *membership_lock = NULL;

static void
init_memory(void)
{
	SpinLockInit(&shared->mutex);
}

const SharedMemory copy_memory = {
	.name = "store copy",
	.address = (void **) &shared,
	.size = sizeof(CopyShared),
	.lock = &membership_lock,
	.init = init_memory
};

/* ------------------------------------------------------------------------
 * Asking for a copy
 * ------------------------------------------------------------------------
 */

bool
copy_want(uint64 leader, uint64 at_least, uint64 now_ms, uint64 patience_ms)
{
	bool		due;

	SpinLockAcquire(&shared->mutex);
	if (shared->request.leader == 0 || now_ms > shared->last_asked_ms + patience_ms)
	{
		memset(&shared->request, 0, sizeof(shared->request));
		shared->first_asked_ms = now_ms;
		shared->not_before_ms = 0;
		shared->believed = false;
	}
	shared->last_asked_ms = now_ms;
	shared->request.leader = leader;
	shared->request.at_least = at_least;
	if (now_ms >= shared->first_asked_ms + patience_ms)
		shared->believed = true;
	due = shared->believed && shared->received.phase == COPY_IDLE &&
		now_ms >= shared->not_before_ms;
	SpinLockRelease(&shared->mutex);
	return due;
}

bool
copy_is_wanted(CopyRequest *request, uint64 now_ms, uint64 memory_ms,
			   uint64 *delay_ms)
{
	bool		wanted;

	SpinLockAcquire(&shared->mutex);
	*request = shared->request;
	wanted = shared->request.leader != 0 && shared->believed &&
		now_ms <= shared->last_asked_ms + memory_ms;
	*delay_ms = shared->not_before_ms > now_ms ? shared->not_before_ms - now_ms : 0;
	SpinLockRelease(&shared->mutex);
	return wanted;
}

void
copy_failed(uint64 now_ms)
{
	uint64		delay_ms = FIRST_DELAY_MS;

	SpinLockAcquire(&shared->mutex);
	for (uint32 i = 0; i < shared->request.n_failures && delay_ms < LAST_DELAY_MS; i++)
		delay_ms *= 2;
	shared->request.n_failures++;
	shared->not_before_ms = now_ms + Min(delay_ms, LAST_DELAY_MS);
	SpinLockRelease(&shared->mutex);
}

void
copy_fulfilled(void)
{
	SpinLockAcquire(&shared->mutex);
	memset(&shared->request, 0, sizeof(shared->request));
	shared->believed = false;
	SpinLockRelease(&shared->mutex);
}

void
copy_cancel(void)
{
	int			pid;

	/* A copy worker that has not published its pid yet will find no request. */
	copy_fulfilled();
	pid = status_worker_pid(WORKER_COPY);
	if (pid != 0)
		(void) kill(pid, SIGTERM);
}

/* ------------------------------------------------------------------------
 * Borrowing the log
 * ------------------------------------------------------------------------
 */

void
copy_ask_loan(uint64 index, uint64 term, bool is_fork)
{
	SpinLockAcquire(&shared->mutex);
	shared->loan = COPY_LOAN_ASKED;
	shared->loan_index = index;
	shared->loan_term = term;
	shared->loan_is_for_fork = is_fork;
	SpinLockRelease(&shared->mutex);
}

void
copy_end_loan(void)
{
	SpinLockAcquire(&shared->mutex);
	shared->loan = COPY_LOAN_NONE;
	SpinLockRelease(&shared->mutex);
}

CopyLoan
copy_loan(uint64 *index, uint64 *term)
{
	CopyLoan loan;

	SpinLockAcquire(&shared->mutex);
	loan = shared->loan;
	if (index != NULL)
		*index = shared->loan_index;
	if (term != NULL)
		*term = shared->loan_term;
	SpinLockRelease(&shared->mutex);
	return loan;
}

bool
copy_loan_is_for_fork(void)
{
	bool		is_fork;

	SpinLockAcquire(&shared->mutex);
	is_fork = shared->loan_is_for_fork;
	SpinLockRelease(&shared->mutex);
	return is_fork;
}

void
copy_answer_loan(bool grant)
{
	SpinLockAcquire(&shared->mutex);
	if (shared->loan == COPY_LOAN_ASKED)
		shared->loan = grant ? COPY_LOAN_GRANTED : COPY_LOAN_REFUSED;
	SpinLockRelease(&shared->mutex);
}

/* ------------------------------------------------------------------------
 * The membership that goes with a copy
 * ------------------------------------------------------------------------
 */

void
copy_publish_membership(uint64 index, const Membership *membership)
{
	LWLockAcquire(membership_lock, LW_EXCLUSIVE);
	shared->membership_index = index;
	shared->membership = *membership;
	LWLockRelease(membership_lock);
}

uint64
copy_membership(Membership *membership)
{
	uint64		index;

	LWLockAcquire(membership_lock, LW_SHARED);
	index = shared->membership_index;
	*membership = shared->membership;
	LWLockRelease(membership_lock);
	return index;
}

/* ------------------------------------------------------------------------
 * Progress
 * ------------------------------------------------------------------------
 */

void
copy_set_received(const CopyReceived *received)
{
	SpinLockAcquire(&shared->mutex);
	shared->received = *received;
	SpinLockRelease(&shared->mutex);
}

void
copy_received(CopyReceived *received)
{
	SpinLockAcquire(&shared->mutex);
	*received = shared->received;
	SpinLockRelease(&shared->mutex);
}

static void
forget_sent(int code, Datum arg)
{
	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < COPY_MAX_SENDERS; i++)
	{
		if (shared->sent[i].pid == MyProcPid)
			shared->sent[i].pid = 0;
	}
	SpinLockRelease(&shared->mutex);
}

bool
copy_set_sent(const CopySent *sent)
{
	static bool registered = false;
	CopySent *place = NULL;

	if (!registered)
		before_shmem_exit(forget_sent, (Datum) 0);
	registered = true;

	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < COPY_MAX_SENDERS; i++)
	{
		if (shared->sent[i].pid == sent->pid)
		{
			place = &shared->sent[i];
			break;
		}
		if (shared->sent[i].pid == 0 && place == NULL)
			place = &shared->sent[i];
	}
	if (place != NULL)
		*place = *sent;
	SpinLockRelease(&shared->mutex);
	return place != NULL;
}

void
copy_sent(CopySent *sent)
{
	SpinLockAcquire(&shared->mutex);
	memcpy(sent, shared->sent, sizeof(shared->sent));
	SpinLockRelease(&shared->mutex);
}

uint64
copy_held_index(void)
{
	uint64		held = 0;

	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < COPY_MAX_SENDERS; i++)
	{
		const CopySent *sent = &shared->sent[i];

		if (sent->pid != 0 && (held == 0 || sent->index < held))
			held = sent->index;
	}
	SpinLockRelease(&shared->mutex);
	return held;
}
