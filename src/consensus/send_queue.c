/*-------------------------------------------------------------------------
 *
 * send_queue.c
 *	  Messages of the consensus core on their way to the transport.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/send_queue.h"

#include "access/xact.h"
#include "base/clock.h"
#include "consensus/configuration.h"
#include "consensus/group_commit.h"
#include "consensus/log_cache.h"
#include "utils/memutils.h"
#include "ipc/worker.h"

/* Messages waiting for one member; more than it ever takes while it is well. */
#define QUEUE_LENGTH		128

/* For how long a member counts as one where sessions wait, once it said so. */
#define AWAITED_MS			1000

/* Payload after which an APPEND is cut. */
#define CHUNK_BYTES			(512 * 1024)
#define CHUNK_ENTRIES		RAFT_MAX_BATCH

typedef struct MemberQueue
{
	uint64		peer;			/* 0: unused */
	bool		dropped;		/* since the core was last told */
	uint64		sent_term;		/* of the last APPEND sent, and its round; 0: */
	uint64		sent_round;		/* none since the connection was last up */
	uint64		sent_commit;	/* up to where it said or announced commits */
	uint64		forwarded;		/* end of the last batch with a write of this member */
	uint64		held_ms;		/* since when what is here waits; 0: it does not */
	uint32		head;			/* oldest message */
	uint32		count;
	struct raft_message messages[QUEUE_LENGTH];
} MemberQueue;

static struct
{
	uint64		deadline;		/* of what waits; 0: nothing does */
	StringInfoData buffer;		/* one encoded message */
	MemoryContext chunk_context;	/* entries read from the log tables */
	RaftLogReader *reader;
	MemberQueue *queues[RAFT_MAX_MEMBERS];	/* allocated on first use */
	LogEntry	chunk[CHUNK_ENTRIES];
}			sender;

void
send_queue_init(void)
{
	memset(&sender, 0, sizeof(sender));
	sender.chunk_context = AllocSetContextCreate(CurrentMemoryContext,
												 "store sender chunk",
												 ALLOCSET_DEFAULT_SIZES);
	sender.reader = log_store_reader_create(false);
	initStringInfo(&sender.buffer);
}

/* Return the queue of a member, or an idle one for it; NULL if there is none. */
static MemberQueue *
find_queue(uint64 peer)
{
	MemberQueue **free_place = NULL;

	for (int i = 0; i < RAFT_MAX_MEMBERS; i++)
	{
		MemberQueue *queue = sender.queues[i];

		if (queue != NULL && queue->peer == peer)
			return queue;
		if (free_place == NULL && (queue == NULL || queue->count == 0))
			free_place = &sender.queues[i];
	}
	if (free_place == NULL)
		return NULL;
	if (*free_place == NULL)
		*free_place = MemoryContextAllocZero(TopMemoryContext, sizeof(MemberQueue));
	memset(*free_place, 0, offsetof(MemberQueue, messages));
	(*free_place)->peer = peer;
	return *free_place;
}

static void
remove_oldest(MemberQueue *queue)
{
	Assert(queue->count > 0);
	queue->head = (queue->head + 1) % QUEUE_LENGTH;
	queue->count--;
}

/* Let one APPEND carry what two would, if the second begins where the first ends. */
static bool
merge_appends(struct raft_message *first, const struct raft_message *second)
{
	uint32		n_runs = first->n_runs;

	Assert(first->to == second->to && first->term == second->term);
	if (second->prev_index != first->prev_index + first->n_entries ||
		first->n_entries + second->n_entries > RAFT_MAX_BATCH)
		return false;
	for (uint32 i = 0; i < second->n_runs; i++)
	{
		if (n_runs > 0 && first->runs[n_runs - 1].term == second->runs[i].term)
			continue;
		if (n_runs == RAFT_MAX_MESSAGE_RUNS)
			return false;
		first->runs[n_runs++] = second->runs[i];
	}
	first->n_runs = n_runs;
	first->n_entries += second->n_entries;
	first->commit = second->commit;
	first->context = second->context;
	first->match = Max(first->match, second->match);
	return true;
}

/* Let one acceptance replace another.  It says all that an earlier one said, and more. */
static bool
merge_acceptances(struct raft_message *first, const struct raft_message *second)
{
	if (!first->accepted || !second->accepted || second->match < first->match ||
		second->context < first->context)
		return false;
	*first = *second;
	return true;
}

/*
 * Let a message carry what two would, such as a commit index and the next
 * batch: each costs its receiver a wake-up, a transaction and an answer.
 */
static bool
merge(MemberQueue *queue, const struct raft_message *message)
{
	struct raft_message *last;

	if (queue->count == 0)
		return false;
	last = &queue->messages[(queue->head + queue->count - 1) % QUEUE_LENGTH];
	if (last->type != message->type || last->term != message->term)
		return false;
	if (message->type == RAFT_MSG_APPEND)
		return merge_appends(last, message);
	if (message->type == RAFT_MSG_APPEND_REPLY)
		return merge_acceptances(last, message);
	return false;
}

void
send_queue_add(const struct raft_message *message)
{
	MemberQueue *queue = find_queue(message->to);

	if (queue == NULL || merge(queue, message))
		return;
	if (queue->count == QUEUE_LENGTH)
	{
		remove_oldest(queue);
		queue->dropped = true;
	}
	Assert(queue->count < QUEUE_LENGTH && queue->peer == message->to);
	queue->messages[(queue->head + queue->count) % QUEUE_LENGTH] = *message;
	queue->count++;
}

/*
 * Collect entries from "from" to at most "to" into sender.chunk: CHUNK_BYTES of
 * them, or one.  Returns how many.
 */
static uint32
collect(uint64 from, uint64 to)
{
	uint32		n = 0;
	Size		bytes = 0;

	Assert(from > 0 && from <= to);
	if (log_cache_get(from) == NULL)
	{
		MemoryContext oldcontext;

		worker_begin("reading the log for a follower");
		oldcontext = MemoryContextSwitchTo(sender.chunk_context);
		n = log_store_read(sender.reader, from, to, CHUNK_ENTRIES, CHUNK_BYTES,
						   sender.chunk);
		MemoryContextSwitchTo(oldcontext);
		worker_commit();
		return n;
	}

	while (from + n <= to && n < CHUNK_ENTRIES)
	{
		const LogEntry *entry = log_cache_get(from + n);

		if (entry == NULL || (n > 0 && bytes + entry->length > CHUNK_BYTES))
			break;
		bytes += entry->length;
		sender.chunk[n++] = *entry;
	}
	return n;
}

/* Cut the first n entries off an APPEND: *head gets them, *message keeps the rest. */
static void
split(const struct raft *node, struct raft_message *message,
	  struct raft_message *head, uint32 n)
{
	Assert(message->type == RAFT_MSG_APPEND);
	Assert(n > 0 && n < message->n_entries);
	*head = *message;
	head->n_entries = n;
	head->n_runs = 0;
	for (uint32 i = 0; i < message->n_runs; i++)
	{
		if (message->runs[i].first <= message->prev_index + n)
			head->runs[head->n_runs++] = message->runs[i];
	}

	message->prev_index += n;
	message->prev_term = raft_term_at(node, message->prev_index);
	message->n_entries -= n;
	while (message->n_runs > 1 && message->runs[1].first <= message->prev_index + 1)
	{
		memmove(&message->runs[0], &message->runs[1],
				(message->n_runs - 1) * sizeof(struct raft_run));
		message->n_runs--;
	}
	if (message->n_runs > 0 && message->runs[0].first < message->prev_index + 1)
		message->runs[0].first = message->prev_index + 1;
}

/* Send as much of the message as one chunk holds.  Returns whether it is done with. */
static bool
send_chunk(const struct raft *node, MemberQueue *queue, struct raft_message *message)
{
	struct raft_message head = *message;
	bool		whole = true;

	if (message->type == RAFT_MSG_APPEND && message->n_entries > 0)
	{
		uint32		n = collect(message->prev_index + 1,
								message->prev_index + message->n_entries);

		/* A leader never shortens its log, and messages of other terms were dropped. */
		Assert(message->prev_index + message->n_entries <= raft_last_index(node));
		Assert(n <= message->n_entries);
		if (n == 0)
		{
			if (message->prev_index >= raft_first_index(node) - 1)
				log_store_report_missing(message->prev_index + 1);
			queue->dropped = true;	/* compacted meanwhile */
			return true;
		}
		whole = (n == message->n_entries);
		if (!whole)
			split(node, message, &head, n);
	}

	resetStringInfo(&sender.buffer);
	message_encode_raft(&sender.buffer, &this_node.origin, &head, sender.chunk);
	if (!transport_send(this_node.transport, queue->peer,
						sender.buffer.data, sender.buffer.len))
		queue->dropped = true;
	if (message->type == RAFT_MSG_APPEND)
	{
		queue->sent_term = message->term;
		queue->sent_round = message->context;
		queue->sent_commit = Max(message->commit, message->match);
	}
	return whole;
}

/* Tell whether a message is out of date: an APPEND is only for the leader of its term. */
static bool
is_stale(const struct raft_message *message, uint64 term, bool leader)
{
	return message->type == RAFT_MSG_APPEND && (!leader || message->term != term);
}

void
send_queue_note_origin(uint64 member, uint64 last_index)
{
	MemberQueue *queue = find_queue(member);

	if (queue != NULL)
		queue->forwarded = last_index;
}

/* Tell whether an APPEND only has a commit index, for which no writer on that member waits. */
static bool
is_notice(const MemberQueue *queue)
{
	const struct raft_message *message = &queue->messages[queue->head];

	return queue->count == 1 && message->type == RAFT_MSG_APPEND &&
		message->n_entries == 0 && message->term == queue->sent_term &&
		message->context == queue->sent_round && queue->forwarded <= queue->sent_commit;
}

static void
pump_queue(const struct raft *node, MemberQueue *queue, uint64 term, bool leader)
{
	while (queue->count > 0)
	{
		struct raft_message *message = &queue->messages[queue->head];

		if (is_stale(message, term, leader))
		{
			remove_oldest(queue);
			continue;
		}
		if (transport_space(this_node.transport, queue->peer) == 0)
			break;
		if (send_chunk(node, queue, message))
			remove_oldest(queue);
	}
	MemoryContextReset(sender.chunk_context);
}

/*
 * Tell whether more than half of the voters hold as much as this one; of equals
 * the first count.
 */
static bool
others_suffice(const struct raft *node, uint64 member)
{
	const struct raft_config *config = &raft_config(node)->config;
	struct raft_peer_progress own;
	uint32		n_voters = 0;
	uint32		n_ahead = 0;

	if (!raft_progress(node, member, &own) || own.snapshotting ||
		raft_last_index(node) - own.match_index > RAFT_MAX_BATCH)
		return false;			/* or it is to catch up */
	for (uint32 i = 0; i < config->n_members; i++)
	{
		struct raft_peer_progress other;

		if (config->members[i].role != RAFT_VOTER ||
			!raft_progress(node, config->members[i].id, &other))
			continue;
		n_voters++;
		n_ahead += other.id == this_node.id || other.match_index > own.match_index ||
			(other.match_index == own.match_index && other.id < member);
	}
	return 2 * n_ahead > n_voters;
}

/*
 * Tell whether a member may wait.  While batches follow each other closely,
 * only those of a majority are waited for, and the others get what has gathered
 * every few milliseconds; but at once where sessions wait, or if the majority
 * takes longer than usual.
 */
static bool
may_wait(const struct raft *node, MemberQueue *queue, uint64 now_ms)
{
	uint64		until = group_commit_patience(now_ms);
	const MemberNotes *notes = configuration_notes(queue->peer);
	uint64		awaited_ms = notes ? notes->awaited_ms : 0;

	Assert(queue->count > 0);
	if (until <= now_ms || queue->count > 1 ||
		queue->messages[queue->head].type != RAFT_MSG_APPEND ||
		now_ms < awaited_ms + AWAITED_MS || !others_suffice(node, queue->peer))
		return false;
	if (queue->held_ms == 0)
		queue->held_ms = now_ms;
	until = Min(until, queue->held_ms + GROUP_COMMIT_SPARE_MS);
	if (until <= now_ms)
		return false;
	sender.deadline = sender.deadline == 0 ? until : Min(sender.deadline, until);
	return true;
}

uint64
send_queue_deadline(void)
{
	return sender.deadline;
}

void
send_queue_pump(const struct raft *node, uint64 term, bool leader)
{
	uint64		now_ms = monotonic_ms();
	bool		near = leader && group_commit_next_is_near(now_ms);

	Assert(status_is_worker(WORKER_RAFT) && !IsTransactionState());
	sender.deadline = 0;

	for (int i = 0; i < RAFT_MAX_MEMBERS; i++)
	{
		MemberQueue *queue = sender.queues[i];

		if (queue == NULL || queue->count == 0 || (near && is_notice(queue)) ||
			(leader && may_wait(node, queue, now_ms)))
			continue;
		queue->held_ms = 0;
		pump_queue(node, queue, term, leader);
	}
	transport_flush(this_node.transport);
}

void
send_queue_clear(uint64 peer)
{
	MemberQueue *queue = find_queue(peer);

	if (queue != NULL)
	{
		queue->count = 0;
		queue->sent_term = 0;
		queue->held_ms = 0;
	}
}

uint64
send_queue_next_dropped(void)
{
	for (int i = 0; i < RAFT_MAX_MEMBERS; i++)
	{
		MemberQueue *queue = sender.queues[i];

		if (queue != NULL && queue->dropped)
		{
			queue->dropped = false;
			return queue->peer;
		}
	}
	return 0;
}
