/*-------------------------------------------------------------------------
 *
 * ready.c
 *	  The duties of one iteration of the raft worker: here writes become durable.
 *
 * If a write fails, that is an ERROR, which ends the worker: the write is never
 * tried again.  The new worker starts from what the tables have, which its first
 * commit makes durable.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/ready.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "base/clock.h"
#include "common/pg_prng.h"
#include "ipc/copy_status.h"
#include "protocol/command.h"
#include "consensus/send_queue.h"
#include "ipc/node_status.h"
#include "ipc/read_index.h"
#include "consensus/configuration.h"
#include "consensus/incarnation.h"
#include "base/stats.h"
#include "consensus/log_cache.h"
#include "consensus/log_flush.h"
#include "consensus/proposals.h"
#include "utils/memutils.h"
#include "ipc/worker.h"

static struct
{
	/* what stays */
	uint64		written;		/* the last entry in the tables */
	uint64		commit;
	uint64		write_ms;		/* how long the last flush took */
	uint64		awaited;		/* the last entry that could be applied ahead, ... */
	uint64		awaited_since_ms;
	uint64		commit_ms;		/* ... and how long it took to be committed */

	/* duties of this ready */
	bool		save_vote;
	uint64		truncate_from;	/* in the tables; 0: nothing */

	/* as the last update had them */
	uint64		term;
	uint64		vote;
	enum raft_state state;
	uint64		leader;

	/* messages that wait for the flush */
	uint32		n_deferred;
	uint32		max_deferred;
	struct raft_message *deferred;
}			ready;

/*
 * Let the apply worker know that entries of the log are no more what it has read.  It looks
 * at these two the other way round.
 */
static void
note_taken_back(void)
{
	pg_atomic_write_u64(&progress->expected_index, 0);
	pg_write_barrier();
	pg_atomic_fetch_add_u64(&progress->truncations, 1);
}

void
ready_init(uint64 last_index)
{
	memset(&ready, 0, sizeof(ready));
	ready.written = last_index;
	ready.max_deferred = RAFT_MAX_MESSAGES;
	ready.deferred = palloc(ready.max_deferred * sizeof(struct raft_message));
	log_cache_init(last_index);
	log_flush_init(last_index);

	/* What the worker before us was writing is gone if it did not get to its end. */
	note_taken_back();
}

void
ready_restore(struct raft *node, const RaftLogContents *contents, uint64 applied_index,
			  const struct raft_options *options)
{
	struct raft_restored restored = {
		.id = contents->state.node_id,
		.term = contents->state.term,
		.vote = contents->state.vote,
		.base_index = contents->state.base_index,
		.base_term = contents->state.base_term,
		.last_index = contents->last_index,
		.applied_index = applied_index,
		.n_runs = contents->n_runs,
		.runs = contents->runs
	};
	struct raft_violation violation = {0};

	restored.config.index = contents->membership_index;
	membership_config(&contents->membership, &restored.config.config);
	restored.previous_config.index = contents->previous_membership_index;
	membership_config(&contents->previous_membership, &restored.previous_config.config);

	if (raft_init(node, &restored, options, monotonic_ms(),
				  pg_prng_uint64(&pg_global_prng_state), &violation) != RAFT_OK)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the stored Raft state is inconsistent: \"%s\" does not hold, "
						UINT64_FORMAT " was expected and " UINT64_FORMAT " found",
						violation.rule ? violation.rule : "unknown",
						violation.expected, violation.found)));
}

static void
truncate_log(uint64 from)
{
	log_cache_truncate(from);
	configuration_truncate(from);
	if (from <= ready.written)
	{
		note_taken_back();
		log_flush_truncate(from);
		ready.written = from - 1;
		if (ready.truncate_from == 0 || from < ready.truncate_from)
			ready.truncate_from = from;
	}
}

static void
append(const struct raft_update *update, const LogEntry *entries)
{
	uint64		count = update->append_last - update->append_first + 1;

	Assert(update->append_first <= update->append_last);
	Assert(update->append == RAFT_APPEND_NOOP || entries != NULL);
	Assert(update->append == RAFT_APPEND_RECEIVED || update->append_term == update->term);
	for (uint64 i = 0; i < count; i++)
	{
		LogEntry	entry = {.kind = ENTRY_NOOP};

		if (update->append != RAFT_APPEND_NOOP)
			entry = entries[i];
		entry.index = update->append_first + i;
		if (update->append != RAFT_APPEND_RECEIVED)
			entry.term = update->append_term;
		log_cache_append(&entry);
		stats_add(STAT_LOG_BYTES, entry.length);
		if (entry.kind == ENTRY_MEMBERSHIP)
			configuration_append(entry.index, entry.data, entry.length);
	}
}

static void
defer(const struct raft_message *message)
{
	if (ready.n_deferred == ready.max_deferred)
	{
		ready.max_deferred *= 2;
		ready.deferred = repalloc(ready.deferred,
								  ready.max_deferred * sizeof(struct raft_message));
	}
	ready.deferred[ready.n_deferred++] = *message;
}

void
ready_absorb(const struct raft_update *update, const LogEntry *entries)
{
	Assert(update->term >= ready.term && update->commit_index >= ready.commit);
	Assert(update->term > ready.term || ready.vote == 0 || update->vote == ready.vote);
	Assert(update->save_vote || ready.term == 0 ||
		   (update->term == ready.term && update->vote == ready.vote));
	Assert(update->truncate_from == 0 ||
		   (update->truncate_from > ready.commit && update->state != RAFT_LEADER));
	if (update->save_vote)
		ready.save_vote = true;
	ready.term = update->term;
	ready.vote = update->vote;
	ready.state = update->state;
	ready.leader = update->leader;
	if (ready.commit < ready.awaited && update->commit_index >= ready.awaited)
		ready.commit_ms = monotonic_ms() - ready.awaited_since_ms;
	ready.commit = update->commit_index;
	log_flush_note_committed(ready.commit);

	if (update->truncate_from != 0)
		truncate_log(update->truncate_from);
	if (update->append != RAFT_APPEND_NONE)
		append(update, entries);

	for (uint32 i = 0; i < update->n_messages; i++)
	{
		if (update->messages[i].after_flush)
			defer(&update->messages[i]);
		else
			send_queue_add(&update->messages[i]);
	}
	for (uint32 i = 0; i < update->n_reads; i++)
		read_index_answer(update->reads[i].id, update->reads[i].index);
	Assert(ready.commit <= log_cache_last() && ready.written <= log_cache_last());
}

/* Write what is not in the tables yet, a bounded number of entries at a time. */
static void
write_log(void)
{
	LogEntry	entries[256];
	uint64		last = log_cache_last();

	while (ready.written < last)
	{
		uint32		n = 0;

		while (n < lengthof(entries) && ready.written + n < last)
		{
			Assert(log_cache_get(ready.written + n + 1) != NULL);
			entries[n] = *log_cache_get(ready.written + n + 1);
			n++;
		}
		log_store_append(entries, n);
		ready.written += n;
	}
}

/*
 * Let the apply worker begin with what was just written, while disks and members are busy
 * with it; unless something before it has to be committed first, or what it replaces can
 * still be seen, or they were slow the last time.  A follower does so only for its own writers.
 */
static void
let_apply_go_ahead(uint64 written_before)
{
	Assert(IsTransactionState() && ready.written >= written_before);
	if (ready.state != RAFT_LEADER && proposals.n_proposed == 0)
		return;
	if (ready.written == written_before || ready.commit < written_before ||
		ready.truncate_from != 0)
		return;
	ready.awaited = ready.written;
	ready.awaited_since_ms = monotonic_ms();
	if (ready.commit_ms >= AHEAD_MAX_MS)
		return;
	pg_atomic_write_u64(&progress->expected_index, ready.written);
	status_wake(WORKER_APPLY);
}

/* Tell whether the third of three voters has forwarded an entry.  It commits with the leader. */
static bool
is_from_other_follower(const LogEntry *entry)
{
	Membership *membership = configuration_current();
	const Member *origin;
	RequestId	request;

	if (ready.state != RAFT_FOLLOWER || entry->kind != ENTRY_COMMAND ||
		membership_n_voters(membership) != 3 ||
		!command_request(entry->data, entry->length, &request) ||
		request.origin == this_node.id || request.origin == ready.leader)
		return false;
	origin = membership_find(membership, request.origin);
	return origin != NULL && origin->role == RAFT_VOTER;
}

static FlushMode
choose_flush(uint64 written_before)
{
	if (ready.save_vote || ready.truncate_from != 0)
		return FLUSH_AND_WAIT;
	for (uint64 index = written_before + 1; index <= ready.written; index++)
	{
		if (!is_from_other_follower(log_cache_get(index)))
			return FLUSH_NOW;
	}
	return FLUSH_LATER;
}

/*
 * Do duty 2 in one transaction.  Terms, votes and truncations are rare, and are waited for,
 * so that no later step or flush has to reckon with them.
 */
static void
write_duties(const struct raft *node)
{
	uint64		written = ready.written;
	instr_time	start;

	Assert(status_is_worker(WORKER_RAFT) && copy_loan(NULL, NULL) != COPY_LOAN_GRANTED);
	Assert(ready.truncate_from == 0 || ready.truncate_from == ready.written + 1);
	INSTR_TIME_SET_CURRENT(start);
	worker_begin("writing the log");
	if (ready.truncate_from != 0)
		log_store_truncate(ready.truncate_from);
	if (ready.save_vote)
		log_store_save_vote(ready.term, ready.vote);
	write_log();
	incarnation_save_applied();
	stats_add(STAT_LOG_APPEND_TIME, stats_lap(&start));
	stats_add(STAT_LOG_ENTRIES, ready.written - written);
	let_apply_go_ahead(written);
	log_flush_commit(ready.written, choose_flush(written));

	log_cache_trim(ready.written, raft_needed_index(node));
	ready.truncate_from = 0;
	ready.save_vote = false;
}

static bool
find_durable(const struct raft *node, raft_index *index, raft_term *term)
{
	if (!log_flush_poll(&ready.write_ms))
		return false;
	*index = log_flush_durable();
	Assert(*index <= ready.written);
	*term = raft_term_at(node, *index);
	return true;
}

bool
ready_flush(const struct raft *node, raft_index *index, raft_term *term)
{
	Assert(!IsTransactionState());
	Assert(log_cache_last() == raft_last_index(node));

	/* A flush that has ended is acknowledged before the next write takes its time. */
	if (find_durable(node, index, term))
		return true;

	send_queue_pump(node, ready.term, ready.state == RAFT_LEADER);
	read_index_wake();

	if (ready.written < log_cache_last() || ready.save_vote || ready.truncate_from != 0)
		write_duties(node);

	if (ready.n_deferred > 0)
	{
		/* These promise the term and the vote. */
		Assert(!ready.save_vote && ready.truncate_from == 0);
		for (uint32 i = 0; i < ready.n_deferred; i++)
			send_queue_add(&ready.deferred[i]);
		ready.n_deferred = 0;
		send_queue_pump(node, ready.term, ready.state == RAFT_LEADER);
	}
	return find_durable(node, index, term);
}

bool
ready_term_is_durable(void)
{
	return !ready.save_vote;
}

uint64
ready_write_ms(void)
{
	return ready.write_ms;
}

uint64
ready_committed(void)
{
	return Min(ready.commit, ready.written);
}

uint64
ready_written(void)
{
	return ready.written;
}
