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
#include "replication/log_flush.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "common/clock.h"
#include "ipc/worker.h"

/* Further commits count as one with the last of these. */
#define MAX_COMMITS	64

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
	uint32		n_commits;
	PendingCommit commits[MAX_COMMITS]; /* oldest first */
}			flush;

void
log_flush_init(uint64 last_index)
{
	flush.durable = last_index;
	flush.n_commits = 0;
}

void
log_flush_commit(uint64 last_index, bool waits)
{
	int			commit_level = synchronous_commit;
	PendingCommit *commit;

	if (flush.n_commits == 0)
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
	if (!waits)
	{
		pg_atomic_write_u64(&progress->flush_wanted, commit->end);
		status_wake(WORKER_FLUSH);
	}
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
	uint64		time;
	uint32		n = 0;

	if (flush.n_commits == 0)
		return false;

	/* Only what is overdue: waiting for two flushes would make a slow disk seem hung. */
	if (status_worker_pid(WORKER_FLUSH) == 0)
		XLogFlush(flush.commits[flush.n_commits - 1].end);
	else if (monotonic_ms() >= log_flush_deadline())
		XLogFlush(flush.commits[0].end);

	flushed = GetFlushRecPtr(NULL);
	while (n < flush.n_commits && flush.commits[n].end <= flushed)
		n++;
	if (n == 0)
		return false;
	flush.durable = flush.commits[n - 1].last_index;
	flush.n_commits -= n;
	memmove(flush.commits, flush.commits + n, flush.n_commits * sizeof(PendingCommit));

	time = stats_lap(&flush.since);
	stats_add(STAT_LOG_WRITES, 1);
	stats_add(STAT_LOG_FLUSH_TIME, time);
	stats_add_time(STAT_TIME_FLUSH, time);
	*flush_ms = time / 1000;
	return true;
}

uint64
log_flush_deadline(void)
{
	return flush.n_commits == 0 ? 0 : flush.commits[0].began_ms + store_election_timeout;
}

uint64
log_flush_durable(void)
{
	return flush.durable;
}
