/*-------------------------------------------------------------------------
 *
 * proposals.c
 *	  Requests that the raft worker has taken on and not yet got rid of.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/proposals.h"

#include "lib/ilist.h"
#include "ipc/request.h"
#include "ipc/node_status.h"
#include "utils/memutils.h"

/* Writes that may wait before it is looked who of them has gone. */
#define MIN_SWEEP	1024

typedef struct Proposal
{
	dlist_node	node;
	RequestId	request;
	bool		forwarded;		/* from another member: no session waits here */
	bool		claimed;		/* see request_claim() */
	uint64		term;			/* proposed in; for a forwarded one, valid in */
	uint64		sent_ms;		/* to the leader; 0: we are the leader */
	uint64		again_ms;		/* it should have been answered by then */
	uint64		apply_run;		/* of the apply worker when it was proposed */
	uint32		length;
	char		data[FLEXIBLE_ARRAY_MEMBER];	/* MAXALIGNed */
} Proposal;

static MemoryContext context;
static dlist_head waiting;		/* Proposal, not proposed */
static dlist_head proposed;		/* Proposal, not answered */
ProposalCounts proposals;

/* Nothing has to be sent again before that. */
static uint64 repeat_ms;

/* What a predecessor took on was proposed up to this term; 0: it is settled. */
static uint64 orphan_term;

void
proposals_init(uint64 term)
{
	Assert(status_is_worker(WORKER_RAFT) && context == NULL);
	context = AllocSetContextCreate(CurrentMemoryContext,
									"store proposals", ALLOCSET_DEFAULT_SIZES);
	dlist_init(&waiting);
	dlist_init(&proposed);
	memset(&proposals, 0, sizeof(proposals));
	repeat_ms = PG_UINT64_MAX;
	orphan_term = term;
	request_ask_again();
}

static void
wait_for_turn(Proposal *write)
{
	dlist_push_tail(&waiting, &write->node);
	proposals.n_waiting++;
	proposals.bytes_waiting += write->length;
}

static bool
is_abandoned(const Proposal *write)
{
	return !write->forwarded &&
		!request_is_waiting(&write->request);
}

static void
end_wait(Proposal *write)
{
	Assert(proposals.n_waiting > 0 && proposals.bytes_waiting >= write->length);
	dlist_delete(&write->node);
	proposals.n_waiting--;
	proposals.bytes_waiting -= write->length;
}

static void
forget(Proposal *write)
{
	Assert(proposals.bytes >= proposals.bytes_waiting + write->length);
	proposals.bytes -= write->length;
	pfree(write);
}

/* Drop writes whose clients were canceled, or have waited long enough. */
static void
drop_abandoned(void)
{
	dlist_mutable_iter iter;

	dlist_foreach_modify(iter, &waiting)
	{
		Proposal *write = dlist_container(Proposal, node, iter.cur);

		if (is_abandoned(write))
		{
			end_wait(write);
			forget(write);
		}
	}
}

/*
 * Add a write, and sweep the queue whenever it has doubled: without a leader
 * nothing else empties it.
 */
static Proposal *
add_waiting(const char *data, uint32 length)
{
	static uint32 sweep_at = MIN_SWEEP;
	Proposal *write;

	Assert(proposals_has_space(length));
	if (proposals.n_waiting >= sweep_at)
	{
		drop_abandoned();
		sweep_at = Max(2 * proposals.n_waiting, MIN_SWEEP);
	}
	write = MemoryContextAllocZero(context, offsetof(Proposal, data) + length);
	write->length = length;
	memcpy(write->data, data, length);
	wait_for_turn(write);
	proposals.bytes += length;
	return write;
}

bool
proposals_has_space(Size length)
{
	return proposals.bytes + length <= PENDING_LIMIT;
}

void
proposals_add_write(const QueuedRecord *record, uint64 node_id)
{
	Proposal *write;

	Assert(record->kind == QUEUED_WRITE && record->request.sequence != 0);
	if (!proposals_has_space(record->length))
		drop_abandoned();
	if (!proposals_has_space(record->length))
	{
		request_refuse(&record->request, ERRCODE_STORE_UNAVAILABLE,
					   "too many writes are waiting on this node",
					   "Nothing was written.", "Try again later.");
		return;
	}
	write = add_waiting(record->data, record->length);
	write->request = record->request;
	write->request.origin = node_id;
	command_set_request(write->data, write->length, &write->request);
}

void
proposals_add_forwarded(const LogEntry *entry, uint64 term)
{
	Proposal *write;

	Assert(term != 0);
	if (!proposals_has_space(entry->length))
		return;
	write = add_waiting(entry->data, entry->length);
	write->forwarded = true;
	write->term = term;
}

/* Tell whether this write may be proposed in this term. */
static bool
is_wanted(Proposal *write, uint64 term)
{
	if (write->forwarded)
		return write->term == term;
	if (!write->claimed)
		write->claimed = request_claim(&write->request);
	return write->claimed;
}

static void
set_entry(LogEntry *entry, Proposal *write)
{
	entry->index = 0;
	entry->term = 0;
	entry->kind = ENTRY_COMMAND;
	entry->length = write->length;
	entry->data = write->data;
}

uint32
proposals_writes(uint64 term, uint32 max_entries, Size max_bytes, LogEntry *entries)
{
	dlist_mutable_iter iter;
	uint32		n = 0;
	Size		total = 0;

	Assert(max_entries > 0 && max_entries <= RAFT_MAX_BATCH);
	dlist_foreach_modify(iter, &waiting)
	{
		Proposal *write = dlist_container(Proposal, node, iter.cur);

		if (n == max_entries || (n > 0 && total + write->length > max_bytes))
			break;
		if (!is_wanted(write, term))
		{
			end_wait(write);
			forget(write);
			continue;
		}
		set_entry(&entries[n++], write);
		total += write->length;
	}
	return n;
}

static void
unclaim(Proposal *write)
{
	if (write->claimed)
		request_requeue(&write->request);
	write->claimed = false;
}

void
proposals_refused(uint32 n)
{
	dlist_iter	iter;

	Assert(n <= proposals.n_waiting);
	dlist_foreach(iter, &waiting)
	{
		if (n-- == 0)
			break;
		unclaim(dlist_container(Proposal, node, iter.cur));
	}
}

/* Move writes to those proposed; sent_ms: when to the leader; 0: they are in our own log. */
static void
move_to_proposed(uint32 n, uint64 term, uint64 sent_ms)
{
	Assert(n <= proposals.n_waiting);
	for (uint32 i = 0; i < n; i++)
	{
		Proposal *write = dlist_head_element(Proposal, node, &waiting);

		/* Its session must know that it may commit, and it is not passed on twice. */
		Assert(write->forwarded ? write->term == term && sent_ms == 0 : write->claimed);
		end_wait(write);
		if (write->forwarded)
		{
			forget(write);
			continue;
		}
		write->term = term;
		write->sent_ms = sent_ms;
		write->again_ms = sent_ms + store_election_timeout;
		write->apply_run = pg_atomic_read_u64(&progress->apply_runs);
		dlist_push_tail(&proposed, &write->node);
		proposals.n_proposed++;
		if (sent_ms != 0)
			repeat_ms = Min(repeat_ms, write->again_ms);
	}
}

void
proposals_proposed(uint32 n, uint64 term)
{
	move_to_proposed(n, term, 0);
}

void
proposals_forwarded(uint32 n, uint64 term, uint64 now_ms)
{
	move_to_proposed(n, term, now_ms);
}

bool
proposals_is_due(uint64 now_ms)
{
	return proposals.n_waiting > 0 || now_ms >= repeat_ms;
}

uint32
proposals_repeat(uint64 term, uint64 now_ms, uint32 max_entries, Size max_bytes,
				 LogEntry *entries)
{
	uint64		next_ms = PG_UINT64_MAX;
	dlist_iter	iter;
	uint32		n = 0;
	Size		total = 0;

	if (now_ms < repeat_ms)
		return 0;
	dlist_foreach(iter, &proposed)
	{
		Proposal *write = dlist_container(Proposal, node, iter.cur);

		if (write->sent_ms == 0 || write->term != term || is_abandoned(write))
			continue;
		if (now_ms >= write->again_ms &&
			n < max_entries && (n == 0 || total + write->length <= max_bytes))
		{
			uint64		pause_ms = write->again_ms - write->sent_ms;

			Assert(write->claimed && !write->forwarded);
			write->sent_ms = now_ms;
			write->again_ms = now_ms + 2 * pause_ms;
			set_entry(&entries[n++], write);
			total += write->length;
		}
		next_ms = Min(next_ms, write->again_ms);
	}
	repeat_ms = next_ms;
	return n;
}

void
proposals_sweep(uint64 applied_term)
{
	uint64		apply_run = pg_atomic_read_u64(&progress->apply_runs);
	dlist_mutable_iter iter;

	if (orphan_term != 0 && applied_term > orphan_term)
	{
		request_ask_orphans();
		orphan_term = 0;
	}

	drop_abandoned();
	dlist_foreach_modify(iter, &proposed)
	{
		Proposal *write = dlist_container(Proposal, node, iter.cur);

		if (is_abandoned(write) || write->apply_run != apply_run)
		{
			dlist_delete(&write->node);
			proposals.n_proposed--;
			forget(write);
		}
		else if (write->term < applied_term)
		{
			unclaim(write);
			dlist_delete(&write->node);
			proposals.n_proposed--;
			wait_for_turn(write);
		}
	}
	Assert(dlist_is_empty(&waiting) == (proposals.n_waiting == 0));
	Assert(dlist_is_empty(&proposed) == (proposals.n_proposed == 0));
	Assert(proposals.n_proposed > 0 || proposals.bytes == proposals.bytes_waiting);
}
