/*-------------------------------------------------------------------------
 *
 * group_commit.c
 *	  Group commit: when the leader proposes what has gathered.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "replication/group_commit.h"

#include "ipc/listeners.h"
#include "protocol/command.h"
#include "replication/configuration.h"
#include "replication/proposals.h"
#include "ipc/read_index.h"
#include "ipc/request.h"
#include "ipc/watchers.h"

/* The batch on its way, or the last one that was, of this term. */
static struct
{
	uint64		term;
	uint64		last_index;
	uint64		proposed_ms;
	uint64		committed_ms;	/* 0: not yet */
	uint64		took_ms;		/* the batch before, until it was committed */
	uint32		n_writes;
	uint32		n_clients;		/* how many writes the next batch waits for */
	bool		was_gathered;	/* see is_gathered() */
	bool		was_near;		/* it followed the batch before closely */
}			batch;

/* When the apply worker was last woken, and whether it was not, since then. */
static uint64 apply_woken_ms;
static bool apply_waits;

void
group_commit_note(uint64 now_ms, uint64 term, uint64 commit_index)
{
	if (batch.term != term)
	{
		memset(&batch, 0, sizeof(batch));
		batch.term = term;
		batch.proposed_ms = now_ms;
	}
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

static uint64
wait_until(void)
{
	uint64		took_ms = batch.committed_ms - batch.proposed_ms;

	return batch.committed_ms + Min(took_ms + 1, GROUP_COMMIT_WAIT_MS);
}

bool
group_commit_is_due(uint64 now_ms)
{
	if (proposals.n_waiting == 0)
		return false;
	if (is_full())
		return true;
	return batch.committed_ms != 0 &&
		(proposals.n_waiting >= batch.n_clients || now_ms >= wait_until());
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
	batch.was_gathered = is_gathered(entries, n);
	batch.was_near = batch.committed_ms == 0 ||
		now_ms < batch.committed_ms + GROUP_COMMIT_NEAR_MS;
	if (batch.committed_ms != 0)
		batch.took_ms = batch.committed_ms - batch.proposed_ms;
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
	return batch.committed_ms != 0 ? now_ms + GROUP_COMMIT_SPARE_MS :
		batch.proposed_ms + 2 * batch.took_ms + GROUP_COMMIT_NEAR_MS;
}

uint64
group_commit_deadline(uint64 now_ms)
{
	uint64		deadline = wait_until();

	if (batch.committed_ms == 0)
		return 0;
	if (proposals.n_waiting == 0)
		deadline = batch.was_near ? batch.committed_ms + GROUP_COMMIT_NEAR_MS : 0;
	return deadline > now_ms ? deadline : 0;
}

uint32
group_commit_wants(uint64 now_ms)
{
	uint32		n = proposals.n_waiting;

	if (batch.committed_ms == 0)
		return GROUP_COMMIT_WRITES - Min(n, GROUP_COMMIT_WRITES - 1);
	if (now_ms < wait_until() && n + 1 < batch.n_clients)
		return batch.n_clients - n;
	return 0;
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
