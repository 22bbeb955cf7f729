/*-------------------------------------------------------------------------
 *
 * raft_worker.c
 *	  The raft worker: the one process that runs consensus.
 *
 * One loop.  An iteration gathers what has happened (messages and requests from
 * the queue, the clock, broken connections, the apply worker's progress), steps
 * the core through it, carries out the duties that follow (ready.c), and sleeps
 * until something happens or is due.
 *
 * The worker waits for no socket and no session, and for its disk only on rare occasions
 * such as elections (log_flush.h).  It does wait for a lock on the log's tables, until the
 * launcher has ended who holds it, and for a copy that is being installed, because the copy
 * worker then has the log.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/worker_start.h"

#include "access/xact.h"
#include "membership/apply_health.h"
#include "base/clock.h"
#include "common/pg_prng.h"
#include "membership/divergence.h"
#include "membership/disk_health.h"
#include "ipc/damage.h"
#include "consensus/forward.h"
#include "membership/address_discovery.h"
#include "ipc/raft_queue.h"
#include "consensus/peer_receiver.h"
#include "state/state_machine.h"
#include "miscadmin.h"
#include "consensus/send_queue.h"
#include "consensus/group_commit.h"
#include "consensus/leader_changes.h"
#include "consensus/log_flush.h"
#include "consensus/log_padding.h"
#include "consensus/proposals.h"
#include "membership/membership_change.h"
#include "ipc/read_index.h"
#include "consensus/event_recorder.h"
#include "membership/recovery.h"
#include "membership/standing.h"
#include "membership/status_report.h"
#include "state/log/log_store.h"
#include "ipc/request.h"
#include "membership/reserved_connections.h"
#include "consensus/configuration.h"
#include "ipc/callers.h"
#include "ipc/copy_status.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "transport/transport.h"
#include "consensus/ready.h"
#include "utils/memutils.h"
#include "workers/log_compaction.h"

/* What one iteration takes from the queue before it looks at the clock again. */
#define MAX_RECORDS	4096

/* How often the copy of our state for display is renewed, if nothing changes. */
#define PUBLISH_MS		100

/* A node that was removed has nothing to do; it is woken by its sessions. */
#define REMOVED_SLEEP_MS	60000

/* An only member sends no heartbeats.  After so long without an event, it sleeps so long. */
#define LONE_AFTER_MS		1500
#define LONE_SLEEP_MS		3500

/* The first requests to fetch a copy are ignored: one may be stale after an install. */
#define COPY_BEATS	3

static struct
{
	struct raft node;
	struct raft_update update;	/* of the last step */
	struct raft_event event;	/* being built */
	struct raft_options options;
	MemoryContext loop_context;

	uint64		now_ms;			/* at the start of the iteration */
	uint64		applied_index;	/* what the core was told */
	uint64		applied_term;	/* what proposals_sweep() was told */
	uint64		leader_commit;	/* the first commit index received from a leader */
	uint64		active_ms;		/* of the last event other than a timer */
	uint64		published_ms;
	uint64		membership_index;	/* of the published one */
	bool		membership_known;
	bool		state_changed;	/* worth publishing at once */
	bool		more_records;	/* the queue was not emptied */
	bool		refused;		/* the core took no proposal this time */
	bool		read_refused;	/* nor a question for a read index */
	bool		removed;		/* this node is no member any more, for good */
	uint64		diverged_ms;	/* when its state was found to differ; 0: never */
	raft_id		promotable;
	LogEntry	batch[RAFT_MAX_BATCH];
}			worker;

/* ------------------------------------------------------------------------
 * Stepping the core
 * ------------------------------------------------------------------------
 */

static struct raft_event *
new_event(enum raft_event_type type)
{
	worker.event.type = type;
	worker.event.now_ms = monotonic_ms();
	worker.event.random = pg_prng_uint64(&pg_global_prng_state);
	return &worker.event;
}

/* Ask for a copy: the leader says that it no longer has the log that we need. */
static void
request_copy(void)
{
	const struct raft_message *message = &worker.event.u.received.message;

	if (copy_want(worker.update.snapshot_from, message->prev_index,
				  worker.event.now_ms, COPY_BEATS * store_heartbeat_interval))
		status_wake(WORKER_LAUNCHER);
}

/*
 * Step the core through worker.event, which would append entries, and take on
 * the duties that follow.
 */
static enum raft_status
step(const LogEntry *entries)
{
	struct raft_update *update = &worker.update;
	enum raft_state old_state = update->state;
	raft_id		old_leader = update->leader;
	raft_term	old_term = update->term;
	enum raft_status status = raft_step(&worker.node, &worker.event, update);

	event_recorder_step(&worker.event, update);
	if (status == RAFT_BROKEN && update->violation.is_fork)
		recovery_stop_forked(worker.event.u.received.message.from);
	if (status == RAFT_BROKEN)
		ereport(FATAL,
				(errcode(ERRCODE_INTERNAL_ERROR),
				 errmsg("consensus invariant does not hold: %s", update->violation.rule),
				 errdetail("Expected " UINT64_FORMAT ", found " UINT64_FORMAT ".",
						   update->violation.expected, update->violation.found)));

	Assert(update->commit_index <= raft_last_index(&worker.node));
	Assert(update->append != RAFT_APPEND_RECEIVED || update->append_first >= entries[0].index);
	status_publish_lease(raft_lease_until(&worker.node), update->commit_index);
	if (raft_is_quiet(&worker.node) != pg_atomic_read_u32(&progress->leader_is_quiet))
		pg_atomic_exchange_u32(&progress->leader_is_quiet, raft_is_quiet(&worker.node));
	if (worker.event.type != RAFT_TIMER)
		worker.active_ms = worker.event.now_ms;
	if (update->append == RAFT_APPEND_RECEIVED)
		entries += update->append_first - entries[0].index;
	ready_absorb(update, entries);
	leader_changes_note(&worker.event, update);

	if (update->snapshot_from != 0)
		request_copy();
	if (update->promotable != 0)
		worker.promotable = update->promotable;
	if (update->lost_data != 0)
		recovery_lost_data(update->lost_data);
	if (update->config_changed || update->state != old_state ||
		update->leader != old_leader || update->term != old_term)
		worker.state_changed = true;
	return status;
}

/* Wait while the log is on loan: it is not ours to touch. */
static void
await_log(void)
{
	while (copy_loan(NULL, NULL) == COPY_LOAN_GRANTED)
	{
		pg_atomic_write_u64(&progress->raft_due_ms, PG_UINT64_MAX);
		worker_sleep(-1);
		worker_check();
	}
}

/* ------------------------------------------------------------------------
 * What has happened
 * ------------------------------------------------------------------------
 */

/* Write another address of a member into the membership, or wait for the next message. */
static void
member_moved(uint64 id, const char *conninfo)
{
	LogEntry	entry;

	if (membership_change_move(id, conninfo, new_event(RAFT_CONFIG_PROPOSED), &entry) &&
		step(&entry) == RAFT_OK)
		ereport(LOG,
				(errmsg("member \"%s\" has moved to \"%s\"", configuration_name(id), conninfo)));
}

static void
receive_address(const Message *message)
{
	if (message->header.kind == MESSAGE_REACHED)
		discovery_answered(message->header.from, message->conninfo);
	else if (discovery_received(message->header.from, message->conninfo) &&
			 worker.update.state == RAFT_LEADER)
		member_moved(message->header.from, message->conninfo);
}

static void
receive_message(QueuedRecord *record)
{
	Message		message;
	const char *problem = message_decode(record->data, record->length, &message);

	if (problem != NULL ||
		memcmp(&message.header.origin.cluster_id, &this_node.origin.cluster_id,
			   sizeof(pg_uuid_t)) != 0 ||
		message.header.to != this_node.id ||
		!recovery_is_newest_start(&message.header))
		return;					/* for a former incarnation; the sender was checked */
	transport_heard_from(this_node.transport, message.header.from);
	configuration_heard(&message.header, record->length, worker.now_ms);

	if (message.header.kind == MESSAGE_HELLO || message.header.kind == MESSAGE_REACHED)
	{
		receive_address(&message);
		return;
	}
	if (message.header.kind == MESSAGE_DIGEST)
	{
		divergence_received(&message, worker.update.leader);
		return;
	}
	if (message.header.kind == MESSAGE_FORWARD)
	{
		if (worker.update.state == RAFT_LEADER)
			forward_receive(&message, worker.update.term);
		return;
	}

	if (worker.leader_commit == 0 && message.raft.type == RAFT_MSG_APPEND)
		worker.leader_commit = message.raft.commit;
	new_event(RAFT_RECEIVED);
	worker.event.u.received.message = message.raft;
	worker.event.u.received.n_configs = message.n_configs;
	for (uint32 i = 0; i < message.n_configs; i++)
		worker.event.u.received.configs[i] = message.configs[i];
	step(message.entries);
}

/* Take a write of one of our own workers, which repeats it if it cannot be proposed now. */
static void
take_own_write(QueuedRecord *record)
{
	LogEntry	entry = {.data = record->data, .length = record->length};
	uint64		term = record->request.origin;

	if (worker.update.state == RAFT_LEADER)
		proposals_add_forwarded(&entry, term != 0 ? term : worker.update.term);
}

static void
receive_verb(const QueuedRecord *record)
{
	struct raft_event *event = new_event(RAFT_CONFIG_PROPOSED);
	LogEntry	entry;

	if (membership_change_begin(record, &worker.node, &worker.update, event, &entry))
		membership_change_stepped(record, event, step(&entry));
}

static void
receive_records(void)
{
	QueuedRecord *record = NULL;
	int			n = 0;

	while (n++ < MAX_RECORDS && (record = raft_queue_next()) != NULL)
	{
		switch (record->kind)
		{
			case QUEUED_WRITE:
				if (record->request.sequence == 0)
					take_own_write(record);
				else
					proposals_add_write(record, this_node.id);
				break;
			case QUEUED_MESSAGE:
				receive_message(record);
				break;
			case QUEUED_ADOPT:
				membership_change_adopt(record);
				break;
			case QUEUED_RECOVER:
				recovery_serve(record, &worker.update);
				break;
			case QUEUED_ADMIT:
			case QUEUED_REMOVE:
			case QUEUED_TRANSFER:
				receive_verb(record);
				break;
			case QUEUED_NOTHING:
			case QUEUED_FILLER:
				break;
		}
	}
	worker.more_records = (record != NULL);
	raft_queue_release();
}

static void
notice_connections(void)
{
	uint64		peer = transport_shut_out_by(this_node.transport);

	if (peer != 0 && membership_find(configuration_current(), peer) != NULL)
		recovery_stop_fenced(peer);
	while ((peer = transport_next_down(this_node.transport)) != 0)
	{
		send_queue_clear(peer);
		new_event(RAFT_LINK_DOWN)->u.peer.peer = peer;
		step(NULL);
	}
	while ((peer = send_queue_next_dropped()) != 0)
	{
		new_event(RAFT_LINK_DOWN)->u.peer.peer = peer;
		step(NULL);
	}
}

static void
notice_applied(void)
{
	uint64		term = pg_atomic_read_u64(&progress->applied_term);
	uint64		index = pg_atomic_read_u64(&progress->applied_index);

	if (index == worker.applied_index && term == worker.applied_term)
		return;
	worker.applied_term = term;
	worker.applied_index = index;
	new_event(RAFT_APPLIED)->u.position.index = index;
	step(NULL);
	proposals_sweep(term);
}

/*
 * Notice that this node is no member any more, by its own log or by another
 * member's answer to its address.  (In memberships from before it joined, its
 * number was not given yet.)
 */
static void
notice_removal(void)
{
	bool		expelled = transport_is_expelled(this_node.transport);
	bool		removed = expelled ||
		(worker.update.state == RAFT_DETACHED &&
		 configuration_index() <= worker.update.commit_index &&
		 membership_is_former(configuration_current(), this_node.id));

	if (worker.removed || !removed)
		return;
	if (expelled)
		recovery_note_removal();
	worker.removed = true;
	worker.state_changed = true;
	ereport(LOG,
			(errmsg("this node was removed from its cluster"),
			 errhint("Call store.rejoin() to join again, or drop the extension.")));
}

static void
notice_time(void)
{
	/* Who was removed stands for no election. */
	if (worker.removed || worker.now_ms < raft_deadline(&worker.node))
		return;
	new_event(RAFT_TIMER);
	step(NULL);
}

/* ------------------------------------------------------------------------
 * What the clients want
 * ------------------------------------------------------------------------
 */

static bool
writes_are_due(uint64 now)
{
	if (worker.update.state != RAFT_LEADER)
		return false;
	group_commit_note(now, worker.update.term, worker.update.commit_index);
	return !worker.refused && group_commit_is_due(now);
}

/* Tell the core and the send queue which other members wait for the batch just proposed. */
static void
note_origins(uint32 n)
{
	uint64		origin = 0;

	for (uint32 i = 0; i < n; i++)
	{
		RequestId	request;

		if (!command_request(worker.batch[i].data, worker.batch[i].length, &request) ||
			request.origin == 0 || request.origin == this_node.id || request.origin == origin)
			continue;
		origin = request.origin;
		send_queue_note_origin(origin, raft_last_index(&worker.node));
		new_event(RAFT_AWAITED)->u.peer.peer = origin;
		step(NULL);
	}
}

/* Propose the first entries of worker.batch; false if there are none, or they are refused. */
static bool
propose(uint32 n)
{
	if (n == 0)
		return false;
	Assert(worker.update.state == RAFT_LEADER && ready_term_is_durable());
	new_event(RAFT_PROPOSED);
	worker.event.u.proposed.count = n;
	worker.event.u.proposed.term = worker.update.term;
	worker.refused = (step(worker.batch) != RAFT_OK);
	return !worker.refused;
}

static void
propose_writes(void)
{
	(void) propose(log_padding_due(&worker.node, &worker.update, worker.now_ms, worker.batch));
	while (writes_are_due(worker.now_ms))
	{
		raft_term	term = worker.update.term;
		uint32		room = log_padding_room(&worker.node);
		uint32		n = room ? proposals_writes(term, room, GROUP_COMMIT_BYTES, worker.batch) : 0;

		if (n == 0)
			return;
		if (!propose(n))
			proposals_refused(n);
		else
		{
			group_commit_proposed(worker.now_ms, worker.batch, n, worker.update.append_last);
			note_origins(n);
			proposals_proposed(n, term);
		}
	}
}

static void
ask_for_reads(void)
{
	uint64		question = read_index_ask(worker.now_ms, store_election_timeout);

	if (question == 0)
		return;
	new_event(RAFT_READ_REQUESTED)->u.read.id = question;
	worker.read_refused = (step(NULL) != RAFT_OK);
	if (worker.read_refused)
		read_index_answer(question, 0);
}

static void
promote_learner(void)
{
	LogEntry	entry;

	if (worker.promotable == 0 || worker.update.state != RAFT_LEADER)
		return;
	if (membership_change_promote(worker.promotable, new_event(RAFT_CONFIG_PROPOSED), &entry))
		step(&entry);
	worker.promotable = 0;
}

/* Raise the version of commands when every member understands more than the cluster uses. */
static void
raise_version(void)
{
	LogEntry	entry;

	configuration_notice_update(worker.now_ms);
	if (worker.update.state == RAFT_LEADER &&
		membership_change_upgrade(worker.now_ms, new_event(RAFT_CONFIG_PROPOSED), &entry))
		step(&entry);
}

static void
tend_members(void)
{
	char	   *address;
	LogEntry	entry;

	if (worker.update.state == RAFT_LEADER &&
		membership_change_rename(new_event(RAFT_CONFIG_PROPOSED), &entry) &&
		step(&entry) == RAFT_OK)
		ereport(LOG, (errmsg("this member is now named \"%s\"", store_node_name)));
	if (!worker.removed &&
		discovery_tend(&worker.node, &worker.update, worker.now_ms,
					   worker.options.election_timeout_ms, &address))
		member_moved(this_node.id, address);
	discovery_close_connections(worker.removed, worker.update.commit_index, worker.now_ms);
	membership_change_tend(&worker.update);
	standing_tend(&worker.update, worker.leader_commit);
}

/*
 * Compare with the others.  A node that differs stops serving, and gives away
 * the leadership if it can.
 */
static void
compare_states(void)
{
	/* The others take it that no crash can shorten our log below what we tell them. */
	uint64		index = divergence_tend(worker.update.state == RAFT_LEADER,
										Min(worker.applied_index, log_flush_durable()),
										worker.now_ms);

	if ((index == 0 && !damage_is_reported(DAMAGE_ANY)) || worker.removed)
		return;
	if (worker.diverged_ms == 0)
	{
		recovery_note_divergence(index);
		worker.diverged_ms = worker.now_ms;
	}
	if (worker.update.state != RAFT_LEADER ||
		worker.now_ms - worker.diverged_ms > 2 * worker.options.election_timeout_ms)
	{
		/* By our value, which we may have told just now, the others know it, too. */
		transport_flush(this_node.transport);
		proc_exit(1);
	}
	new_event(RAFT_TRANSFER_REQUESTED)->u.peer.peer = 0;
	(void) step(NULL);
}

/* ------------------------------------------------------------------------
 * What others may know
 * ------------------------------------------------------------------------
 */

static void
publish(void)
{
	status_report(&worker.node, &worker.update, worker.removed, worker.now_ms);
	if ((worker.removed || worker.update.state != RAFT_LEADER) && worker.state_changed)
		pg_atomic_write_u64(&progress->expected_index, 0);

	worker.published_ms = worker.now_ms;
	worker.state_changed = false;
}

/* Publish the committed membership, for the copies that this node sends. */
static void
publish_membership(void)
{
	uint64		index = raft_committed_config(&worker.node)->index;
	const Membership *membership = configuration_at(index);

	if ((worker.membership_known && index == worker.membership_index) || membership == NULL)
		return;
	copy_publish_membership(index, membership);
	status_set_version(membership->version);
	worker.membership_index = index;
	worker.membership_known = true;
}

/*
 * Publish progress every time, but first the rest if it changed: a client told
 * that a membership is committed must find it in the status.
 */
static void
publish_progress(void)
{
	uint64		committed = ready_committed();

	if (worker.state_changed || worker.now_ms - worker.published_ms >= PUBLISH_MS)
		publish();
	publish_membership();
	pg_atomic_write_u64(&progress->last_index, ready_written());
	if (committed > pg_atomic_read_u64(&progress->commit_index))
		pg_atomic_write_u64(&progress->commit_index, committed);
	else if (group_commit_apply_deadline() == 0)
		return;
	if (group_commit_wakes_apply(worker.now_ms, worker.update.state == RAFT_LEADER))
		status_wake(WORKER_APPLY);
}

/* ------------------------------------------------------------------------
 * The loop
 * ------------------------------------------------------------------------
 */

/* Hand over if this leader's disk is slow. */
static void
watch_disk(void)
{
	raft_id		successor = disk_health_note_write(&worker.node, ready_write_ms(), worker.now_ms,
												   worker.options.election_timeout_ms,
												   worker.update.state == RAFT_LEADER);

	if (successor == 0)
		return;
	new_event(RAFT_TRANSFER_REQUESTED)->u.peer.peer = successor;
	if (step(NULL) == RAFT_OK)
		ereport(LOG,
				(errmsg("handing leadership over, because this node's disk is slow"),
				 errdetail("The last %d writes to the log each took longer than half of store.election_timeout, the last one " UINT64_FORMAT " ms.",
						   SLOW_DISK_WRITES, ready_write_ms())));
}

/* Hand over if this leader is short of disk space. */
static void
watch_space(void)
{
	raft_id		successor = disk_health_tend(&worker.node, &worker.update, worker.now_ms,
											 &worker.options);

	if (successor == 0)
		return;
	new_event(RAFT_TRANSFER_REQUESTED)->u.peer.peer = successor;
	step(NULL);
}

/* Hand over if this leader cannot apply. */
static void
watch_applying(void)
{
	if (!apply_health_should_hand_over(worker.update.state == RAFT_LEADER, worker.now_ms,
									   worker.options.election_timeout_ms))
		return;
	new_event(RAFT_TRANSFER_REQUESTED)->u.peer.peer = 0;
	if (step(NULL) == RAFT_OK)
		ereport(LOG, (errmsg("handing leadership over, because this node cannot apply entries")));
}

/* Carry out what was gathered, and what the core says to what became durable. */
static void
flush_duties(void)
{
	raft_index	index;
	raft_term	term;

	while (ready_flush(&worker.node, &index, &term))
	{
		new_event(RAFT_DURABLE);
		worker.event.u.position.index = index;
		worker.event.u.position.term = term;
		step(NULL);
		watch_disk();
	}
}

static void
compact_log(void)
{
	uint64		base_term;
	uint64		base_index = log_compaction_tend(&worker.node, worker.applied_index,
												 worker.now_ms, &base_term);

	if (base_index == 0)
		return;
	Assert(base_index <= worker.applied_index);
	new_event(RAFT_COMPACTED);
	worker.event.u.position.index = base_index;
	worker.event.u.position.term = base_term;
	step(NULL);
}

/*
 * Lend the log to the copy worker to replace log and state; all is in the tables
 * here.  If that succeeds, a new epoch begins and this process ends.
 */
static void
lend_log(void)
{
	uint64		index;
	uint64		term;
	bool		is_wanted;
	bool		is_fork;

	if (copy_loan(&index, &term) != COPY_LOAN_ASKED)
		return;
	Assert(ready_term_is_durable() && ready_written() == raft_last_index(&worker.node));
	is_wanted = worker.update.state != RAFT_LEADER &&
		raft_wants_snapshot(&worker.node, index, term);
	is_fork = is_wanted && copy_loan_is_for_fork();
	copy_answer_loan(is_wanted && !is_fork);
	status_wake(WORKER_COPY);
	if (is_fork)
		recovery_stop_forked(worker.update.leader);
	await_log();
}

/* Return the earlier of two times; 0 is none. */
static uint64
earlier(uint64 due, uint64 other)
{
	return other != 0 ? Min(due, other) : due;
}

static void
sleep_until_due(void)
{
	uint64		now = monotonic_ms();
	uint64		due = worker.removed ? now + REMOVED_SLEEP_MS :
		earlier(raft_deadline(&worker.node),
				discovery_deadline(&worker.update, worker.options.election_timeout_ms));
	uint32		n_wanted = 0;

	Assert(!IsTransactionState());
	Assert(ready_term_is_durable() && ready_written() == raft_last_index(&worker.node));
	if (configuration_current()->n_members == 1 && raft_is_quiet(&worker.node) &&
		now >= worker.active_ms + LONE_AFTER_MS)
		due = now + LONE_SLEEP_MS;
	if (worker.more_records || writes_are_due(now) ||
		(!worker.refused && log_padding_due(&worker.node, &worker.update, now, NULL) > 0))
		due = now;
	if (worker.update.leader != 0 && !worker.read_refused)
		due = earlier(due, read_index_deadline(now, store_election_timeout));
	due = earlier(due, group_commit_apply_deadline());
	due = earlier(due, log_flush_deadline());
	due = earlier(due, log_padding_deadline(now));
	if (standing_published() == STANDING_CATCHING_UP)
		due = earlier(due, now + PUBLISH_MS);
	if (worker.update.state == RAFT_LEADER)
	{
		due = earlier(due, group_commit_deadline(now));
		due = earlier(due, send_queue_deadline());
		n_wanted = due > now ? group_commit_wants(now) : 0;
	}
	pg_atomic_write_u64(&progress->raft_due_ms, Max(due, now));
	raft_queue_doze(n_wanted);
	transport_wait(this_node.transport, due > now ? (long) (due - now) : 0);
}

static struct raft_options
timing(void)
{
	return (struct raft_options) {
		.heartbeat_interval_ms = store_heartbeat_interval,
		.election_timeout_ms = Max(store_election_timeout, 3 * store_heartbeat_interval),
		.leader_lease = store_leader_lease
	};
}

static void
follow_settings(void)
{
	struct raft_options options = timing();

	if (options.heartbeat_interval_ms != worker.options.heartbeat_interval_ms ||
		options.election_timeout_ms != worker.options.election_timeout_ms ||
		options.leader_lease != worker.options.leader_lease)
	{
		worker.options = options;
		raft_set_options(&worker.node, &options);
		event_recorder_cut();
	}
	event_recorder_tend(&worker.node);
}

static void
run_once(void)
{
	ResetLatch(MyLatch);
	raft_queue_doze(0);
	worker.refused = false;
	worker.read_refused = false;
	worker_check();
	worker.now_ms = monotonic_ms();
	follow_settings();

	notice_connections();
	receive_records();
	notice_applied();
	notice_removal();
	notice_time();

	/* The next raft worker has to know of each term in which this one asked. */
	if (!ready_term_is_durable())
		flush_duties();
	publish_progress();
	if (worker.update.state == RAFT_LEADER)
		propose_writes();
	else if (worker.update.leader != 0)
		forward_send(worker.update.leader, worker.update.term, worker.now_ms, worker.batch);
	if (worker.update.leader != 0)
		ask_for_reads();
	promote_learner();
	raise_version();
	watch_space();
	watch_applying();
	tend_members();
	compare_states();

	if (group_commit_is_awaited())
		this_node.origin.flags |= MESSAGE_AWAITED;
	this_node.origin.flags |= log_padding_flags();

	flush_duties();
	publish_progress();
	compact_log();
	lend_log();
	sleep_until_due();
	MemoryContextReset(worker.loop_context);
}

/* What the tables say when this worker starts. */
typedef struct Opening
{
	RaftLogContents log;
	uint64		applied_index;
	const Problem *problem;		/* why this node must not take part; NULL: it may */
} Opening;

static void
read_tables(void *arg)
{
	Opening    *opening = (Opening *) arg;

	log_store_open(&opening->log);
	opening->applied_index = state_machine_open().index;
	worker.removed = opening->log.state.stage == STAGE_REMOVED;
	ready_restore(&worker.node, &opening->log, opening->applied_index, &worker.options);
	opening->problem = recovery_begin_start(&opening->log.state);
	reserved_connections_read_roles();

	/* A lone member can fence no other. */
	if (opening->log.membership.n_members == 1)
		callers_confirm_address();
}

static void
open_node(void)
{
	Opening    *opening = palloc0(sizeof(Opening));
	RaftLogContents *contents = &opening->log;
	uint64		cluster;
	const char *damage;

	await_log();
	worker.options = timing();
	damage = worker_try("opening the log", read_tables, opening);
	pg_atomic_write_u64(&progress->commit_index, opening->applied_index);
	if (damage != NULL || opening->problem != NULL)
		recovery_run_detached(opening->problem, damage);
	Assert(contents->state.stage != STAGE_UNJOINED && contents->state.stage != STAGE_DETACHED);
	Assert(contents->state.base_index <= opening->applied_index);
	Assert(opening->applied_index <= contents->last_index);
	pg_atomic_write_u32(&progress->divergence, DIVERGENCE_NONE);
	pg_atomic_write_u32(&progress->may_need_repair, false);
	pg_atomic_write_u32(&progress->standing, standing_of(&contents->state));

	memcpy(&cluster, &contents->state.cluster_id, sizeof(cluster));
	pg_atomic_write_u64(&progress->cluster, cluster);
	configuration_init(contents);
	ready_init(contents->last_index);
	proposals_init(contents->state.term);
	send_queue_init();
	raft_queue_begin();
	peer_receiver_init();

	worker.applied_index = opening->applied_index;
	worker.update.term = contents->state.term;
	worker.update.commit_index = opening->applied_index;
	worker.update.state = RAFT_FOLLOWER;
	worker.state_changed = true;
	ereport(LOG,
			(errmsg("store member %s is running: term " UINT64_FORMAT ", log up to " UINT64_FORMAT ", applied up to " UINT64_FORMAT,
					settings_node_name(), contents->state.term,
					contents->last_index, opening->applied_index)));
}

static void
stopped(int code, Datum arg)
{
	status_set_stopped();
}

void
store_raft_main(Datum arg)
{
	worker_start(WORKER_RAFT, "local");
	before_shmem_exit(stopped, (Datum) 0);

	MemoryContextSwitchTo(AllocSetContextCreate(TopMemoryContext, "store raft worker",
												ALLOCSET_DEFAULT_SIZES));
	open_node();
	worker.loop_context = AllocSetContextCreate(CurrentMemoryContext, "store raft loop",
												ALLOCSET_DEFAULT_SIZES);
	MemoryContextSwitchTo(worker.loop_context);
	for (;;)
		run_once();
}
