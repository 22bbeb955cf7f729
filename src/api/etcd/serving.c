/*-------------------------------------------------------------------------
 *
 * serving.c
 *	  Whether this member should accept etcd clients.
 *
 * A refusal makes store-etcd close its listeners at once.  A stall means that a worker is behind,
 * and comes with a number that changes when the worker makes progress.  store-etcd closes its
 * listeners if that number stops changing (endpoint/member.c).
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/etcd/serving.h"

#include <time.h>

#include "access/xlog.h"
#include "api/api.h"
#include "base/clock.h"
#include "ipc/node_status.h"
#include "protocol/etcd_response.h"

/* The raft worker is behind once it is this late. */
#define RAFT_LATE_MS	1000

/* CPU time that counts as progress of the apply worker. */
#define CPU_STEP_MS		10

/* Return why this member cannot serve, or NULL. */
static const char *
refusal(const NodeStatus *node)
{
	MemoryContext caller = CurrentMemoryContext;
	const char *volatile reason = NULL;

	if (node->removed)
		return "this member was removed from its cluster";
	if (node->unjoined)
		return "this member has not joined a cluster yet";
	if (node->detached)
		return "this member is detached from its cluster";
	PG_TRY();
	{
		api_check_serving();
	}
	PG_CATCH();
	{
		if (geterrcode() != ERRCODE_STORE_UNAVAILABLE)
			PG_RE_THROW();
		reason = take_error(caller)->message;
	}
	PG_END_TRY();
	return reason;
}

/*
 * Measure the apply worker's progress within an entry.  A large delete keeps all members busy
 * at the same time, and must not make all of them drop their clients.
 */
static uint64
apply_cpu_steps(const NodeStatus *node)
{
	int			pid = status_worker_pid(WORKER_APPLY);
	clockid_t	clock;
	struct timespec used;

	if (pid == 0 || node->problems[WORKER_APPLY][0] != '\0' ||
		status_worker_waits_since(WORKER_APPLY) != 0 ||
		clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &used) != 0)
		return 0;
	return ((uint64) used.tv_sec * 1000 + used.tv_nsec / 1000000) / CPU_STEP_MS;
}

/* Describe the worker that is behind and set *position to its progress, or return NULL. */
static const char *
stall(const NodeStatus *node, uint64 *position)
{
	uint64		now_ms = monotonic_ms();
	uint64		due_ms = pg_atomic_read_u64(&progress->raft_due_ms);
	uint64		applied = pg_atomic_read_u64(&progress->applied_index);

	if (!node->running)
		return "the raft worker is not running";

	/* It may sleep for long, or without a deadline, so ask it to run now. */
	if (due_ms > now_ms && pg_atomic_compare_exchange_u64(&progress->raft_due_ms, &due_ms, now_ms))
		status_wake(WORKER_RAFT);
	if (due_ms < now_ms - RAFT_LATE_MS)
	{
		*position = due_ms;
		return "the raft worker makes no progress";
	}
	if (applied >= pg_atomic_read_u64(&progress->commit_index))
		return NULL;
	*position = applied + apply_cpu_steps(node);
	return "the apply worker makes no progress";
}

static void
append_reason(StringInfo buf, int field, const char *reason)
{
	if (reason != NULL)
		response_bytes(buf, field, (Bytes) {reason, strlen(reason)});
}

void
serving_report(StringInfo buf)
{
	NodeStatus *node = status_copy();
	uint64		position = 0;

	append_reason(buf, PB_REPORT_REFUSAL, refusal(node));

	/* A physical standby has no workers, but can serve serializable reads. */
	if (!RecoveryInProgress())
		append_reason(buf, PB_REPORT_STALL, stall(node, &position));
	response_number(buf, PB_REPORT_PROGRESS, (int64) position);
	response_number(buf, PB_REPORT_ELECTION_TIMEOUT_MS, store_election_timeout);
	response_number(buf, PB_REPORT_TAKES_KEYS, true);
}
