/*-------------------------------------------------------------------------
 *
 * group_commit.c
 *	  Group commit: when the leader proposes what has gathered.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/group_commit.h"

#include "ipc/listeners.h"
#include "protocol/command.h"
#include "consensus/configuration.h"
#include "consensus/proposals.h"
#include "ipc/read_index.h"
#include "ipc/request.h"
#include "ipc/watchers.h"

/* The fastest commit is remembered for one to two such periods. */
#define PERIOD_MS	5000

/* The clock counts milliseconds, so this is at least one. */
#define MIN_GATHERING_MS	2

/* The last batch of this term. */
static struct
{
	uint64		term;
	uint64		last_index;
	uint64		proposed_ms;
	uint64		committed_ms;	/* 0: not yet */
	uint32		n_writes;
	uint32		n_clients;		/* how many writes the next batch waits for */
	bool		was_gathered;	/* see is_gathered() */
	bool		was_near;		/* it followed the batch before closely */
}			batch;

/* How long batches take to commit.  One is timed at a time. */
static struct
{
	uint64		index;			/* its last entry; 0: none is timed */
	uint64		since_ms;
	uint64		took_ms[2];		/* the last two, newest first */
	uint64		fastest_ms[2];	/* in this period and the one before */
	uint64		period;
}			timing;

/* When the apply worker was last woken, and whether it was not, since then. */
static uint64 apply_woken_ms;
static bool apply_waits;

static void
note_time(uint64 now_ms)
{
	uint64		took_ms = now_ms - timing.since_ms;
	uint64		period = now_ms / PERIOD_MS;

	Assert(timing.index != 0 && now_ms >= timing.since_ms);
	if (timing.period != period)
	{
		timing.fastest_ms[1] = timing.period + 1 == period ? timing.fastest_ms[0] : took_ms;
		timing.period = period;
		timing.fastest_ms[0] = took_ms;
	}
	timing.fastest_ms[0] = Min(timing.fastest_ms[0], took_ms);
	timing.took_ms[1] = timing.took_ms[0];
	timing.took_ms[0] = took_ms;
	timing.index = 0;
}

static uint64
usual_ms(void)
{
	return Min(timing.took_ms[0], timing.took_ms[1]);
}

static uint64
fastest_ms(void)
{
	return Min(usual_ms(), Min(timing.fastest_ms[0], timing.fastest_ms[1]));
}

/*
 * Return the factor by which a saturated cluster of more than three members waits longer.  Waiting
 * for the flush in progress cannot double the time of a commit, so only saturation does.
 */
static uint64
saturation_factor(void)
{
	if (usual_ms() < 2 * fastest_ms() || usual_ms() <= GROUP_COMMIT_WAIT_MS)
		return 1;
	return Max(configuration_current()->n_members, 3) - 2;
}

/* Return how long writes gather: the time spent queueing, times the slowdown that it causes. */
static uint64
gathering_ms(void)
{
	uint64		queueing_ms = usual_ms() - fastest_ms();

	return MIN_GATHERING_MS + saturation_factor() * queueing_ms * usual_ms() / Max(fastest_ms(), 1);
}

void
group_commit_note(uint64 now_ms, uint64 term, uint64 commit_index)
{
	Assert(term >= batch.term);
	if (batch.term != term)
	{
		memset(&batch, 0, sizeof(batch));
		batch.term = term;
		batch.proposed_ms = now_ms;
		timing.index = 0;
	}
	if (timing.index != 0 && timing.index <= commit_index)
		note_time(now_ms);
	if (batch.committed_ms == 0 && batch.last_index <= commit_index)
	{
		batch.committed_ms = now_ms;
		batch.n_clients = batch.was_gathered ? 0 : batch.n_writes + proposals.n_waiting;
	}
}

static bool
is_full(void)
{
	return proposals.n_waiting >= GROUP_COMMIT_WRITES ||
		proposals.bytes_waiting >= GROUP_COMMIT_BYTES;
}

/* Return until when writes gather for the next batch. */
static uint64
wait_until(void)
{
	if (batch.committed_ms == 0)
		return batch.proposed_ms + gathering_ms();
	return batch.committed_ms + Min(gathering_ms(), saturation_factor() * GROUP_COMMIT_WAIT_MS);
}

bool
group_commit_is_due(uint64 now_ms)
{
	if (proposals.n_waiting == 0)
		return false;
	if (is_full())
		return true;
	return now_ms >= wait_until() ||
		(batch.committed_ms != 0 && proposals.n_waiting >= batch.n_clients);
}

/*
 * Tell whether all writes come from this member's etcd endpoint.  That batches them itself, and
 * is one process: waiting for it would only keep it from working during a commit.
 */
static bool
is_gathered(const LogEntry *entries, uint32 n)
{
	for (uint32 i = 0; i < n; i++)
	{
		RequestId	request;

		if (command_op(entries[i].data, entries[i].length) != COMMAND_KEYS ||
			!command_request(entries[i].data, entries[i].length, &request) ||
			request.origin != this_node.id)
			return false;
	}
	return true;
}

void
group_commit_proposed(uint64 now_ms, const LogEntry *entries, uint32 n, uint64 last_index)
{
	Assert(n > 0 && n <= GROUP_COMMIT_WRITES);
	Assert(last_index >= batch.last_index + n);
	batch.was_gathered = is_gathered(entries, n);
	batch.was_near = batch.committed_ms == 0 ||
		now_ms < batch.committed_ms + GROUP_COMMIT_NEAR_MS;
	if (timing.index == 0)
	{
		timing.index = last_index;
		timing.since_ms = now_ms;
	}
	batch.n_writes = n;
	batch.last_index = last_index;
	batch.proposed_ms = now_ms;
	batch.committed_ms = 0;
}

bool
group_commit_next_is_near(uint64 now_ms)
{
	return batch.was_near && batch.committed_ms != 0 &&
		(now_ms < batch.committed_ms + GROUP_COMMIT_NEAR_MS ||
		 (proposals.n_waiting > 0 && now_ms < wait_until()));
}

uint64
group_commit_patience(uint64 now_ms)
{
	if (!batch.was_near)
		return 0;
	return timing.index == 0 ? now_ms + GROUP_COMMIT_SPARE_MS :
		timing.since_ms + 2 * timing.took_ms[0] + GROUP_COMMIT_NEAR_MS;
}

uint64
group_commit_deadline(uint64 now_ms)
{
	uint64		near_until = batch.committed_ms + GROUP_COMMIT_NEAR_MS;
	uint64		deadline = 0;

	/* Writes that are dozed through are not counted yet. */
	if (now_ms < wait_until() && (proposals.n_waiting > 0 || group_commit_wants(now_ms) > 0))
		deadline = wait_until();
	if (batch.was_near && batch.committed_ms != 0 && proposals.n_waiting == 0 &&
		now_ms < near_until && (deadline == 0 || near_until < deadline))
		deadline = near_until;
	return deadline;
}

uint32
group_commit_wants(uint64 now_ms)
{
	uint32		n = proposals.n_waiting;

	if (now_ms >= wait_until())
		return 0;
	if (batch.committed_ms == 0)
		return GROUP_COMMIT_WRITES - Min(n, GROUP_COMMIT_WRITES - 1);
	return n + 1 < batch.n_clients ? batch.n_clients - n : 0;
}

bool
group_commit_is_awaited(void)
{
	return proposals.n_proposed > 0 || read_index_any() || request_any_sleeper() ||
		watchers_count() > 0 || listeners_any();
}

bool
group_commit_wakes_apply(uint64 now_ms, bool leader)
{
	apply_waits = !leader && now_ms < apply_woken_ms + GROUP_COMMIT_APPLY_MS &&
		!group_commit_is_awaited();
	if (!apply_waits)
		apply_woken_ms = now_ms;
	return !apply_waits;
}

uint64
group_commit_apply_deadline(void)
{
	return apply_waits ? apply_woken_ms + GROUP_COMMIT_APPLY_MS : 0;
}
