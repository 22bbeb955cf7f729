/*-------------------------------------------------------------------------
 *
 * log_flush.c
 *	  Entries that are in the log tables, on their way to the disk.
 *
 * The flush worker reports nothing but a wake-up.  What is durable follows from
 * the server's flush position, whichever process has moved it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/log_flush.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "base/clock.h"
#include "ipc/read_index.h"
#include "ipc/worker.h"

/* Further commits count as one with the last of these. */
#define MAX_COMMITS	64

/* FLUSH_LATER holds back so many entries at most, and committed ones for so long. */
#define MAX_LATER_ENTRIES	32
#define MAX_LATER_MS		20

StaticAssertDecl(MAX_LATER_ENTRIES < MAX_COMMITS, "a commit that is merged must be requested");

/* It waits for a commit for the time of two flushes, plus this for the messages. */
#define MESSAGES_MS			3

typedef struct PendingCommit
{
	XLogRecPtr	end;
	uint64		last_index;
	uint64		began_ms;
} PendingCommit;

static struct
{
	uint64		durable;
	instr_time	since;			/* when the disk can have begun with commits[0] */
	uint64		took_ms;		/* of the last flush */
	uint64		committed;
	uint32		n_commits;
	uint32		n_requested;	/* of those, the first; the others are FLUSH_LATER */
	PendingCommit commits[MAX_COMMITS]; /* oldest first */
}			flush;

void
log_flush_init(uint64 last_index)
{
	flush.durable = last_index;
	flush.n_commits = flush.n_requested = 0;
}

static void
request_flush(void)
{
	Assert(flush.n_commits > 0);
	flush.n_requested = flush.n_commits;
	pg_atomic_write_u64(&progress->flush_wanted, flush.commits[flush.n_commits - 1].end);
	status_wake(WORKER_FLUSH);
}

/* Return when to request a flush for FLUSH_LATER; 0: nothing waits. */
static uint64
request_time(void)
{
	uint64		due;

	if (flush.n_requested == flush.n_commits)
		return 0;
	due = flush.commits[flush.n_requested].began_ms + MAX_LATER_MS;
	for (uint32 i = flush.n_requested; i < flush.n_commits; i++)
	{
		if (flush.commits[i].last_index <= flush.committed)
			continue;

		/* A read can end as soon as our disk has an announced entry; see raft/announce.c. */
		if (read_index_any())
			return flush.commits[i].began_ms;
		return Min(due, flush.commits[i].began_ms + 2 * flush.took_ms + MESSAGES_MS);
	}
	return due;
}

static uint64
hang_time(void)
{
	Assert(flush.n_commits > 0);
	return flush.commits[0].began_ms + store_election_timeout;
}

void
log_flush_commit(uint64 last_index, FlushMode mode)
{
	int			commit_level = synchronous_commit;
	bool		waits = mode == FLUSH_AND_WAIT;
	PendingCommit *commit;

	Assert(status_is_worker(WORKER_RAFT) && IsTransactionState());
	Assert(flush.n_requested <= flush.n_commits && flush.n_commits <= MAX_COMMITS);
	Assert(last_index >= flush.durable);
	Assert(flush.n_commits == 0 || last_index >= flush.commits[flush.n_commits - 1].last_index);
	Assert(synchronous_commit != SYNCHRONOUS_COMMIT_OFF);
	if (flush.n_requested == 0)
		INSTR_TIME_SET_CURRENT(flush.since);
	if (flush.n_commits < MAX_COMMITS)
		flush.commits[flush.n_commits++].began_ms = monotonic_ms();
	commit = &flush.commits[flush.n_commits - 1];

	waits = waits || status_worker_pid(WORKER_FLUSH) == 0;

	/* Before PostgreSQL 16, SET LOCAL makes the commit visit every parameter. */
	if (!waits)
		synchronous_commit = SYNCHRONOUS_COMMIT_OFF;
	worker_commit();
	synchronous_commit = commit_level;
	commit->end = XactLastCommitEnd;
	commit->last_index = last_index;
	Assert(commit == flush.commits || commit->end >= commit[-1].end);
	Assert(mode != FLUSH_AND_WAIT || commit->end <= GetFlushRecPtr(NULL));
	if (waits)
		flush.n_requested = flush.n_commits;
	else if (mode == FLUSH_NOW || last_index > flush.durable + MAX_LATER_ENTRIES)
		request_flush();
}

void
log_flush_note_committed(uint64 index)
{
	Assert(index >= flush.committed);
	flush.committed = index;
}

void
log_flush_truncate(uint64 from)
{
	flush.durable = Min(flush.durable, from - 1);
	for (uint32 i = 0; i < flush.n_commits; i++)
		flush.commits[i].last_index = Min(flush.commits[i].last_index, from - 1);
}

bool
log_flush_poll(uint64 *flush_ms)
{
	XLogRecPtr	flushed;
	uint32		n = 0;

	if (flush.n_commits == 0)
		return false;
	if (request_time() != 0 && monotonic_ms() >= request_time())
	{
		if (flush.n_requested == 0)
			INSTR_TIME_SET_CURRENT(flush.since);
		request_flush();
	}

	/* Only what is overdue: waiting for two flushes would make a slow disk seem hung. */
	if (status_worker_pid(WORKER_FLUSH) == 0)
		XLogFlush(flush.commits[flush.n_commits - 1].end);
	else if (monotonic_ms() >= hang_time())
		XLogFlush(flush.commits[0].end);

	flushed = GetFlushRecPtr(NULL);
	while (n < flush.n_commits && flush.commits[n].end <= flushed)
		n++;
	if (n == 0)
		return false;
	Assert(flush.commits[n - 1].last_index >= flush.durable);
	flush.durable = flush.commits[n - 1].last_index;
	flush.n_commits -= n;
	memmove(flush.commits, flush.commits + n, flush.n_commits * sizeof(PendingCommit));

	/* A flush that another process has started says nothing about the disk. */
	if (flush.n_requested > 0)
	{
		uint64		time = stats_lap(&flush.since);

		stats_add(STAT_LOG_WRITES, 1);
		stats_add(STAT_LOG_FLUSH_TIME, time);
		stats_add_time(STAT_TIME_FLUSH, time);
		flush.took_ms = time / 1000;
	}
	flush.n_requested -= Min(n, flush.n_requested);
	*flush_ms = flush.took_ms;
	return true;
}

uint64
log_flush_deadline(void)
{
	if (flush.n_commits == 0)
		return 0;
	return request_time() != 0 ? Min(request_time(), hang_time()) : hang_time();
}

uint64
log_flush_durable(void)
{
	return flush.durable;
}
