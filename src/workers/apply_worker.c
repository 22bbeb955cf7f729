/*-------------------------------------------------------------------------
 *
 * apply_worker.c
 *	  The apply worker: committed entries become rows, events and answers.
 *
 * It takes whatever is committed and not applied, up to a batch, applies it in
 * one transaction, says how far it is, answers the backends of this node that
 * wait for one of these entries, and only then says of which term the last one
 * was.  That order is what lets the raft worker conclude that an unanswered
 * write of an earlier term is lost (proposals.h).
 *
 * On a leader, and on a follower that has forwarded a write, it goes ahead: if
 * nothing else is left to do, it applies what the raft worker is just writing to
 * the log, and waits with the commit of its transaction until a majority has it.
 *
 * Its commits are asynchronous: what they wrote can be made again from the
 * log, which precedes them in the WAL.
 *
 * The apply worker may wait for a user's lock or a slow disk.  That delays
 * what users see, and nothing else.  Trouble ends it, and it starts again with
 * the first entry that is not applied: nothing is ever skipped.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/worker_start.h"

#include <sched.h>

#include "access/xact.h"
#include "base/clock.h"
#include "ipc/damage.h"
#include "ipc/logins.h"
#include "protocol/command.h"
#include "state/access/access_store.h"
#include "workers/access_worker.h"
#include "workers/deletion_worker.h"
#include "workers/housekeeping.h"
#include "state/history/event_history.h"
#include "ipc/listeners.h"
#include "state/history/history_jump.h"
#include "state/keys/key_quota.h"
#include "state/keys/key_objects.h"
#include "state/keys/large_deletion.h"
#include "state/log/log_store.h"
#include "state/state_machine.h"
#include "state/table/table_writer.h"
#include "protocol/member_list.h"
#include "protocol/peer_message.h"
#include "miscadmin.h"
#include "ipc/recent_changes.h"
#include "ipc/recent_events.h"
#include "ipc/request.h"
#include "base/stats.h"
#include "storage/lmgr.h"
#include "storage/ipc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "ipc/watchers.h"
#include "kube/schema.h"
#include "kube/work.h"

#define BATCH_ENTRIES	1024
#define BATCH_BYTES		(2 * 1024 * 1024)

StaticAssertDecl(BATCH_ENTRIES < MIN_DELETION_GAP, "no batch may reach an index that it reserves");

/*
 * A batch ends early when what it made takes more memory than this, or when it
 * has taken so many steps (work.h): a small patch can make a large object, and
 * those in front of it wait for their answers.
 */
#define BATCH_MEMORY	(16 * 1024 * 1024)
#define BATCH_STEPS		(50 * 1000 * 1000)

/*
 * A batch can take milliseconds.  Who was woken on this processor meanwhile, such as
 * a raft worker whose disk has answered, would wait for the end of the time slice, even
 * if another one is idle.  So we yield after so many entries.
 */
#define YIELD_ENTRIES	8

/* What to tell a backend once the batch has committed. */
typedef struct ProposalAnswer
{
	RequestId	request;
	Outcome		outcome;		/* of a command */
	bool		membership;
	uint64		index;
} ProposalAnswer;

static struct
{
	pg_uuid_t	cluster_id;
	uint64		node_id;
	uint64		applied;
	uint64		published;		/* unlike the shared index, a new epoch does not reset it */
	uint64		applied_term;
	RaftLogReader *reader;
	MemoryContext batch_context;
	LogEntry	entries[BATCH_ENTRIES];
	ProposalAnswer answers[BATCH_ENTRIES];
	uint32		n_answers;
	uint32		n_changes;		/* entries of the batch with an event */
	uint64		last_event;		/* of the batch; 0: none */
	uint64		jump_base;		/* of the last jump in revisions; 0: none */
	uint64		foreign;		/* the entry we were seen to stop at; 0: none */
	WatchSet	registrations;	/* the kinds by which others are registered */
}			worker;

static void
keep_answer(const RequestId *request, const Outcome *outcome, uint64 index)
{
	ProposalAnswer *answer = &worker.answers[worker.n_answers];

	Assert(worker.n_answers < lengthof(worker.answers) && index > worker.applied);
	if (request->origin != worker.node_id ||
		!request_is_waiting(request))
		return;
	answer->request = *request;
	answer->membership = (outcome == NULL);
	if (outcome != NULL)
		answer->outcome = *outcome;
	answer->index = index;
	worker.n_answers++;
}

static void
apply_command(const LogEntry *entry)
{
	Command		command;
	Outcome		outcome;
	const char *problem = command_decode(entry->data, entry->length, &command);

	if (problem != NULL)
	{
		/* The bytes are the same on every member, and so is this verdict. */
		ereport(WARNING,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("log entry " UINT64_FORMAT " is malformed and changes nothing: %s",
						entry->index, problem)));
		return;
	}
	state_machine_apply(&command, entry->index, &outcome);
	if (outcome.event != EVENT_NONE)
	{
		worker.last_event = entry->index;
		worker.n_changes++;
	}
	keep_answer(&command.request, &outcome, entry->index);
}

/*
 * Return how many of the entries are of versions this server knows.  It stops
 * before others.
 */
static uint32
count_understood(const LogEntry *entries, uint32 n)
{
	for (uint32 i = 0; i < n; i++)
	{
		if (entries[i].kind == ENTRY_COMMAND &&
			command_is_foreign(entries[i].data, entries[i].length))
			return i;
	}
	return n;
}

static void
report_foreign(const LogEntry *entry)
{
	uint8		version = command_version(entry->data, entry->length);
	bool		is_newer = version > COMMAND_VERSION;
	char		problem[256];

	snprintf(problem, sizeof(problem),
			 "log entry " UINT64_FORMAT " is of version %d, and this server applies versions %d to %d: %s",
			 entry->index, version, OLDEST_COMMAND_VERSION, COMMAND_VERSION,
			 is_newer ? "upgrade the extension's library and restart the server" :
			 "upgrade the other members, and then rebuild this one");
	status_set_problem(WORKER_APPLY, is_newer ? HEALTH_LIBRARY_TOO_OLD : HEALTH_APPLY_FAILED,
					   problem);
	if (worker.foreign == entry->index)
		return;
	worker.foreign = entry->index;
	ereport(WARNING,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("store stops applying: %s", problem)));
}

static void
apply_entry(const LogEntry *entry)
{
	Assert(status_is_worker(WORKER_APPLY) && IsTransactionState());
	state_machine_begin_entry(entry);
	switch (entry->kind)
	{
		case ENTRY_NOOP:
			break;
		case ENTRY_COMMAND:
			apply_command(entry);
			break;
		case ENTRY_MEMBERSHIP:
			{
				Membership	membership;

				/* The raft worker has put it into force; a session may wait. */
				if (membership_decode(entry->data, entry->length, &membership) != NULL)
					break;
				state_machine_apply_membership();

				keep_answer(&membership.request, NULL, entry->index);
				break;
			}
	}
	state_machine_end_entry(entry);
}

static void
send_answer(const ProposalAnswer *pending)
{
	const RequestId *request = &pending->request;
	const Outcome *outcome = &pending->outcome;
	Answer		answer = {.kind = ANSWER_OUTCOME, .index = pending->index};

	Assert(pending->index <= worker.published);
	if (pending->membership)
		answer.kind = ANSWER_INDEX;
	else if (outcome->op == OUTCOME_REFUSED)
	{
		request_refuse(request, outcome->sqlstate,
					   outcome->message, outcome->detail, outcome->hint);
		return;
	}
	else
	{
		answer.op = outcome->op;
		if (outcome->key_response.data != NULL)
		{
			answer.data = unconstify(char *, outcome->key_response.data);
			answer.length = outcome->key_response.length;
		}
		else if (outcome->results != NULL)
		{
			answer.data = (char *) outcome->results;
			answer.length = VARSIZE(outcome->results);
		}
		else if (outcome->after.object != NULL)
		{
			answer.index = outcome->after.resource_version;
			answer.data = (char *) outcome->after.object;
			answer.length = VARSIZE(outcome->after.object);
		}
	}
	request_answer(request, &answer);
}

static void
publish_floor(uint64 floor)
{
	pg_atomic_write_u64(&progress->floor, floor);
	pg_atomic_write_u64(&progress->resume_floor, Max(floor, worker.jump_base));
}

static void
publish(const WatchSet *changes)
{
	AccessScope changed_roles;
	bool		new_term = (pg_atomic_read_u64(&progress->applied_term) != worker.applied_term);

	/* No client hears of a change before its commit. */
	Assert(!IsTransactionState());
	Assert(worker.applied > worker.published && worker.last_event <= worker.applied);
	deletion_publish();
	recent_changes_publish(worker_epoch());
	recent_events_publish(worker_epoch(), worker.published, worker.applied);
	if (worker.last_event != 0)
		watchers_mark_all(changes, worker.published, worker.applied);
	worker.published = worker.applied;

	/*
	 * A client that is answered must find its change counted, too.  That goes
	 * for last_event as well: a LISTEN that follows the answer begins behind
	 * it.
	 */
	publish_floor(state_machine_floor());
	if (worker.last_event != 0)
		pg_atomic_write_u64(&progress->last_event, worker.last_event);
	if (worker.last_event != 0 && watch_sets_meet(changes, &worker.registrations))
		pg_atomic_write_u64(&progress->registered_index, worker.applied);
	pg_write_barrier();			/* bookmarks rely on last_event moving first */
	pg_atomic_write_u64(&progress->applied_index, worker.applied);
	for (uint32 i = 0; i < worker.n_answers; i++)
		send_answer(&worker.answers[i]);
	pg_atomic_write_u64(&progress->answered_index, worker.applied);
	request_wake_applied(worker.applied);

	/* From here on, who of an earlier term is not answered never will be. */
	pg_write_barrier();
	pg_atomic_write_u64(&progress->applied_term, worker.applied_term);
	if (worker.last_event != 0)
	{
		watchers_wake_marked(worker.applied);
		if (listeners_any())
			status_wake(WORKER_NOTIFY);
	}
	if (new_term)
		status_wake(WORKER_RAFT);
	if (access_take_change(&changed_roles))
		(void) access_worker_request(changed_roles);
}

/* Return how many entries make a batch: one, if one could not be read, to take none with it. */
static uint32
batch_entries(void)
{
	return damage_is_reported(DAMAGE_ANY) ? 1 : BATCH_ENTRIES;
}

/*
 * Wait until what was applied ahead is committed.  If other entries are, or it takes long, it
 * is as after an error: the transaction is given up, with the locks for which others may wait,
 * even the raft worker, and a new worker begins with the tables.
 */
static void
await_commit(uint64 index, uint64 truncations)
{
	uint64		until_ms = monotonic_ms() + AHEAD_MAX_MS;

	Assert(IsTransactionState() && index > worker.applied);
	for (;;)
	{
		bool		committed = pg_atomic_read_u64(&progress->commit_index) >= index;
		uint64		now_ms = monotonic_ms();

		pg_read_barrier();
		if (pg_atomic_read_u64(&progress->truncations) != truncations)
			break;
		if (committed)
			return;
		if (now_ms >= until_ms)
			break;
		worker_sleep((long) (until_ms - now_ms));
		worker_check();
	}
	pg_atomic_write_u64(&progress->expected_index, 0);
	ereport(LOG,
			(errmsg("store apply worker is restarting because entry " UINT64_FORMAT " was not "
					"committed in time", index),
			 errdetail("The worker applies the entry again if it is committed later.")));
	proc_exit(0);
}

/*
 * Apply the entry at the reserved index of a large deletion.  Leaders leave it empty, but a new
 * one may not have known.  A command there is refused, and a membership only needs its answer:
 * the next command brings about whatever its version requires.
 */
static void
apply_reserved_entry(void)
{
	WatchSet	everything = watch_set_of(NULL, NULL);
	LogEntry   *entry = &worker.entries[0];
	Membership	membership;
	RequestId	request;

	Assert(large_deletion_index() == worker.applied + 1);
	worker_begin("applying committed entries");
	MemoryContextSwitchTo(worker.batch_context);
	if (log_store_read(worker.reader, worker.applied + 1, worker.applied + 1, 1, BATCH_BYTES,
					   entry) == 0)
		log_store_report_missing(worker.applied + 1);
	worker_commit();
	deletion_apply(entry);

	worker.n_answers = 0;
	if (entry->kind == ENTRY_MEMBERSHIP &&
		membership_decode(entry->data, entry->length, &membership) == NULL)
		keep_answer(&membership.request, NULL, entry->index);
	if (entry->kind == ENTRY_COMMAND && command_request(entry->data, entry->length, &request))
		keep_answer(&request, &(Outcome) {
			.op = OUTCOME_REFUSED,
			.sqlstate = ERRCODE_STORE_UNAVAILABLE,
			.message = "the write was given the revision of a large deletion",
			.hint = "Retry the request."
		}, entry->index);
	worker.applied = worker.last_event = entry->index;
	worker.applied_term = entry->term;
	recent_changes_discard();
	recent_events_discard();
	publish(&everything);
	MemoryContextReset(worker.batch_context);
}

/*
 * Apply one batch of what is committed, or else of what the raft worker expects to be.
 * Returns false if there is nothing.
 */
static bool
apply_batch(void)
{
	uint64		truncations = pg_atomic_read_u64(&progress->truncations);
	uint64		last = pg_atomic_read_u64(&progress->commit_index);
	bool		ahead = last <= worker.applied;
	uint32		n_read;
	uint32		n;
	int64		steps = 0;
	instr_time	start;
	uint64		apply_time = 0;

	if (ahead)
	{
		pg_read_barrier();
		last = pg_atomic_read_u64(&progress->expected_index);
		if (last <= worker.applied)
			return false;
	}
	if (large_deletion_index() == worker.applied + 1)
	{
		if (!ahead)
			apply_reserved_entry();
		return !ahead;
	}
	if (large_deletion_index() != 0)
		last = Min(last, large_deletion_index() - 1);
	worker.n_answers = 0;
	worker.n_changes = 0;
	worker.last_event = 0;
	INSTR_TIME_SET_CURRENT(start);

	worker_begin("applying committed entries");
	MemoryContextSwitchTo(worker.batch_context);
	n_read = log_store_read(worker.reader, worker.applied + 1, last,
							batch_entries(), BATCH_BYTES, worker.entries);
	if (n_read == 0 && !ahead)
	{
		/* Unless a copy has just replaced the log: we wait for it, as below. */
		state_machine_begin(&worker.cluster_id);
		worker_check();
		log_store_report_missing(worker.applied + 1);
	}
	n = count_understood(worker.entries, n_read);
	if (n > 0)
	{
		state_machine_begin(&worker.cluster_id);

		/* We may have waited until a copy had replaced the tables. */
		worker_check();
		for (uint32 i = 0; i < n; i++)
		{
			Assert(worker.entries[i].index == worker.applied + 1 + i);
			Assert(worker.entries[i].index <= last);
			apply_entry(&worker.entries[i]);

			if (i % YIELD_ENTRIES == YIELD_ENTRIES - 1)
				sched_yield();
			steps += work.steps;
			if (steps > BATCH_STEPS ||
				MemoryContextMemAllocated(worker.batch_context, true) > BATCH_MEMORY)
				n = i + 1;
		}
		state_machine_end(worker.entries[n - 1].index);
		apply_time = stats_lap(&start);
		if (ahead)
			await_commit(worker.entries[n - 1].index, truncations);
		(void) stats_lap(&start);
	}
	worker_commit();
	if (n == 0)
	{
		if (n_read > 0)
			report_foreign(&worker.entries[0]);
		MemoryContextReset(worker.batch_context);
		return false;
	}

	stats_add(STAT_APPLY_BATCHES, 1);
	stats_add(STAT_APPLY_ENTRIES, n);
	stats_add(STAT_APPLY_CHANGES, worker.n_changes);
	apply_time += stats_lap(&start);
	stats_add(STAT_APPLY_TIME, apply_time);
	stats_add_time(STAT_TIME_APPLY, apply_time);
	worker.applied = worker.entries[n - 1].index;
	worker.applied_term = worker.entries[n - 1].term;
	status_clear_problem(WORKER_APPLY);
	publish(state_machine_changes());
	MemoryContextReset(worker.batch_context);
	return true;
}

/* What the tables say when this worker starts. */
typedef struct Opening
{
	RaftState	state;
	AppliedPosition position;
	uint64		last_event;
	uint64		jump_base;
	const char *loss;			/* static; NULL: none */
	bool		registered;		/* something is, for a kind */
} Opening;

static void
read_tables(void *arg)
{
	Opening    *opening = (Opening *) arg;

	log_store_read_state(&opening->state);

	/* No Raft snapshot may replace the tables while they are read. */
	LockRelationOid(table_oid("resources"), RowExclusiveLock);
	worker_check();
	table_check_writable(table_oid("resources"));
	table_check_writable(table_oid("keys"));
	large_deletion_open();
	opening->position = state_machine_open();
	key_quota_load(NULL);
	opening->jump_base = history_jump_base(SnapshotSelf);
	key_store_look_for_objects();
	history_open();
	housekeeping_open();
	if (access_worker_has_work())
		(void) access_worker_request(ALL_ROLES);
	opening->last_event = state_machine_last_event();
	opening->loss = state_machine_loss(&opening->position, opening->last_event);
	opening->registered = table_query_number("SELECT 1::pg_catalog.int8 FROM store.resources"
											 " WHERE api_group = '" SCHEMA_API_GROUP "' LIMIT 1") != 0;
}

static void
start_from(const Opening *opening)
{
	const AppliedPosition *position = &opening->position;
	AppliedDigest applied = {position->index, position->chain, position->digest};
	WatchSet	everything = watch_set_of(NULL, NULL);

	Assert(worker.applied == 0 && !IsTransactionState());

	/* The digests of an earlier epoch are those of other tables. */
	applied_digests_forget();
	applied_digests_publish(&applied);

	worker.cluster_id = opening->state.cluster_id;
	worker.node_id = opening->state.node_id;
	worker.applied = worker.published = position->index;
	worker.applied_term = 0;
	worker.last_event = opening->last_event;
	worker.registrations = (WatchSet) {0, 0};
	watch_set_add(&worker.registrations, SCHEMA_KIND, NULL);
	watch_set_add(&worker.registrations, ADMISSION_KIND, NULL);
	watch_set_add(&worker.registrations, DEFINITION_KIND, NULL);
	pg_atomic_write_u64(&progress->registered_index, opening->registered ? worker.applied : 0);

	/* The last one may have ended between its commit and its answers. */
	deletion_publish();
	recent_changes_discard();
	recent_events_discard();
	watchers_mark_all(&everything, 0, worker.applied);

	/* Did our predecessor get from its last commit to the answers? */
	if (pg_atomic_read_u64(&progress->answered_index) != worker.applied)
		pg_atomic_fetch_add_u64(&progress->apply_runs, 1);
	pg_atomic_write_u64(&progress->answered_index, worker.applied);
	worker.jump_base = opening->jump_base;
	publish_floor(position->floor);
	pg_atomic_write_u64(&progress->last_event, worker.last_event);
	pg_write_barrier();
	pg_atomic_write_u64(&progress->applied_index, worker.applied);
	watchers_wake_marked(worker.applied);
	request_wake_applied(worker.applied);
}

/* Stop until the member is repaired or replaced, which begins a new epoch. */
static void
stay_out(const char *loss)
{
	ereport(WARNING, (errcode(ERRCODE_DATA_CORRUPTED), errmsg_internal("%s", loss)));
	damage_report(DAMAGE_DATA, loss);
	for (;;)
	{
		worker_sleep(-1);
		worker_check();
	}
}

static void
open_machine(void)
{
	Opening    *opening = palloc0(sizeof(Opening));
	const char *damage;

	deletion_await_commit();
	worker_begin("looking what is attached to the tables");
	state_machine_inspect();
	worker_commit();
	damage = worker_try("opening the state machine", read_tables, opening);
	if (damage != NULL)
		stay_out(damage);
	start_from(opening);
	if (opening->loss != NULL)
		stay_out(opening->loss);
	pfree(opening);
}

static void
report_failure(int code, Datum arg)
{
	char		problem[256];

	if (code == 0 || ProcDiePending)
		return;
	snprintf(problem, sizeof(problem),
			 "the apply worker failed after index " UINT64_FORMAT " and is retrying; see the "
			 "server log",
			 worker.applied);
	status_set_problem(WORKER_APPLY, HEALTH_APPLY_FAILED, problem);
}

void
store_apply_main(Datum arg)
{
	worker_start(WORKER_APPLY, "off");
	before_shmem_exit(report_failure, (Datum) 0);

	MemoryContextSwitchTo(AllocSetContextCreate(TopMemoryContext, "store apply worker",
												ALLOCSET_DEFAULT_SIZES));
	open_machine();
	worker.reader = log_store_reader_create(true);
	worker.batch_context = AllocSetContextCreate(CurrentMemoryContext, "store apply batch",
												 ALLOCSET_DEFAULT_SIZES);
	for (;;)
	{
		bool		active;

		worker_check();
		active = apply_batch();
		housekeeping_tend(active);
		if (!active)
			worker_sleep(housekeeping_sleep_ms());
	}
}
