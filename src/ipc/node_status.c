/*-------------------------------------------------------------------------
 *
 * node_status.c
 *	  Shared memory through which the processes of this node see each other.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/node_status.h"

#include "base/clock.h"
#include "protocol/cluster_id.h"
#include "base/compat.h"
#include "miscadmin.h"
#include "mb/pg_wchar.h"
#include "storage/condition_variable.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/lwlock.h"
#include "storage/proc.h"

/* The result of problem_list_pack().  It is not part of NodeStatus, which requests copy. */
typedef struct PackedProblems
{
	int			length;
	char		data[24 * 1024];
} PackedProblems;

typedef struct StatusShared
{
	/* procno + 1 of each worker; 0: not there */
	pg_atomic_uint32 workers[N_WORKERS];
	pg_atomic_uint32 woken[N_WORKERS];	/* see status_take_wake() */

	ConditionVariable version_known;

	/* under node_lock */
	NodeStatus	node;
	PackedProblems problems[N_PROBLEMS];
	StoppedIndex stopped_indexes[MAX_STOPPED_INDEXES];
	uint32		n_stopped_indexes;	/* ever; the newest replace the oldest */
} StatusShared;

SharedProgress *progress = NULL;

static StatusShared *shared = NULL;
static LWLock *node_lock = NULL;
static WorkerKind my_kind = N_WORKERS;

static void
init_progress(void)
{
	pg_atomic_write_u64(&progress->raft_due_ms, PG_UINT64_MAX);
	pg_atomic_write_u64(&progress->answered_index, PG_UINT64_MAX);
}

const SharedMemory progress_memory = {
	.name = "store progress",
	.address = (void **) &progress,
	.size = sizeof(SharedProgress),
	.init = init_progress
};

static void
init_memory(void)
{
	ConditionVariableInit(&shared->version_known);
}

const SharedMemory status_memory = {
	.name = "store status",
	.address = (void **) &shared,
	.size = sizeof(StatusShared),
	.lock = &node_lock,
	.init = init_memory
};

void
status_reset_progress(void)
{
	pg_atomic_write_u64(&progress->lease_until_ms, 0);
	pg_atomic_write_u64(&progress->last_index, 0);
	pg_atomic_write_u64(&progress->commit_index, 0);
	pg_atomic_write_u64(&progress->expected_index, 0);
	pg_atomic_write_u64(&progress->applied_index, 0);
	pg_atomic_write_u64(&progress->applied_term, 0);
	pg_atomic_write_u64(&progress->last_event, 0);
	pg_atomic_write_u64(&progress->deletion, 0);
	pg_atomic_write_u64(&progress->floor, 0);
	pg_atomic_write_u64(&progress->resume_floor, 0);
	pg_atomic_write_u64(&progress->history_gone, 0);
	pg_atomic_write_u64(&progress->purged, 0);
	for (int i = 0; i < lengthof(progress->history_complete); i++)
		pg_atomic_write_u64(&progress->history_complete[i], 0);
	pg_atomic_write_u64(&progress->answered_index, PG_UINT64_MAX);
	pg_atomic_write_u64(&progress->notified_index, 0);
	pg_atomic_write_u32(&progress->no_key_objects, 0);
	pg_atomic_write_u32(&progress->version, 0);
	pg_atomic_write_u32(&progress->divergence, DIVERGENCE_UNKNOWN);
	pg_atomic_write_u32(&progress->standing, STANDING_UNKNOWN);
	pg_atomic_write_u64(&progress->check_due_ms, 0);
	pg_atomic_write_u32(&progress->damage, 0);
	pg_atomic_write_u32(&progress->may_need_repair, false);
	pg_atomic_write_u64(&progress->repair_due_ms, 0);
}

static void
unregister(int code, Datum arg)
{
	pg_atomic_write_u32(&shared->workers[my_kind], 0);
}

bool
status_register(WorkerKind kind)
{
	uint32		unset = 0;

	if (!pg_atomic_compare_exchange_u32(&shared->workers[kind], &unset,
										MyProcNumber + 1))
		return false;
	my_kind = kind;
	before_shmem_exit(unregister, (Datum) 0);
	return true;
}

static PGPROC *
worker_proc(WorkerKind kind)
{
	uint32		procno = pg_atomic_read_u32(&shared->workers[kind]);

	return procno == 0 ? NULL : &ProcGlobal->allProcs[procno - 1];
}

void
status_wake(WorkerKind kind)
{
	PGPROC	   *proc = worker_proc(kind);

	pg_atomic_write_u32(&shared->woken[kind], 1);

	/* A latch set for a process that is just leaving does no harm. */
	if (proc != NULL)
		SetLatch(&proc->procLatch);
}

bool
status_take_wake(void)
{
	return my_kind != N_WORKERS && pg_atomic_exchange_u32(&shared->woken[my_kind], 0) != 0;
}

bool
status_is_worker(WorkerKind kind)
{
	return my_kind == kind;
}

int
status_worker_pid(WorkerKind kind)
{
	PGPROC	   *proc = worker_proc(kind);

	return proc == NULL ? 0 : proc->pid;
}

TimestampTz
status_worker_waits_since(WorkerKind kind)
{
	PGPROC	   *proc = worker_proc(kind);

	return proc == NULL ? 0 : (TimestampTz) pg_atomic_read_u64(&proc->waitStart);
}

uint64
status_lag_since(LagMark *mark, uint64 done, uint64 goal)
{
	if (done >= mark->index || goal < mark->index)
	{
		mark->index = goal;
		mark->since_ms = monotonic_ms();
	}
	return done < mark->index ? mark->since_ms : 0;
}

void
status_measure_lag(void)
{
	static LagMark mark;
	uint64		applied = pg_atomic_read_u64(&progress->applied_index);
	uint64		committed = pg_atomic_read_u64(&progress->commit_index);

	pg_atomic_write_u64(&progress->unapplied_since_ms,
						status_lag_since(&mark, applied, committed));
}

void
status_publish_lease(uint64 until_ms, uint64 index)
{
	bool		same_until = pg_atomic_read_u64(&progress->lease_until_ms) == until_ms;
	bool		same_index = pg_atomic_read_u64(&progress->lease_index) == index;

	/* A reader that has just seen the lease that ends needs its index. */
	if (until_ms == 0)
		same_index = true;
	if (same_until && same_index)
		return;
	if (!same_index)
		pg_atomic_write_u64(&progress->lease_index, index);
	pg_write_barrier();
	if (!same_until)
		pg_atomic_write_u64(&progress->lease_until_ms, until_ms);
	pg_memory_barrier();
}

uint64
status_read_lease(uint64 *index)
{
	uint64		until_ms = pg_atomic_read_u64(&progress->lease_until_ms);

	pg_read_barrier();
	*index = pg_atomic_read_u64(&progress->lease_index);
	return until_ms;
}

void
status_publish(const NodeStatus *node)
{
	NodeStatus *to = &shared->node;

	LWLockAcquire(node_lock, LW_EXCLUSIVE);
	memcpy(&to->running, &node->running, offsetof(NodeStatus, members) -
		   offsetof(NodeStatus, running) + node->n_members * sizeof(MemberStatus));
	to->running = true;
	LWLockRelease(node_lock);
}

void
status_set_stopped(void)
{
	status_publish_lease(0, 0);
	pg_atomic_write_u64(&progress->raft_due_ms, PG_UINT64_MAX);
	LWLockAcquire(node_lock, LW_EXCLUSIVE);
	shared->node.running = false;
	shared->node.removed = false;
	shared->node.next_id = 0;
	shared->node.n_members = 0;
	shared->node.leader = 0;
	LWLockRelease(node_lock);
}

void
status_publish_problems(int which, const List *problems)
{
	PackedProblems *to = &shared->problems[which];
	StringInfoData packed;

	/* Each has one writer, so a look without the lock is safe. */
	if (problems == NIL && to->length == 0)
		return;
	initStringInfo(&packed);
	problem_list_pack(problems, sizeof(to->data), &packed);
	if (packed.len != to->length || memcmp(packed.data, to->data, packed.len) != 0)
	{
		char	   *text = problem_list_message(problems);

		LWLockAcquire(node_lock, LW_EXCLUSIVE);
		memcpy(to->data, packed.data, packed.len);
		to->length = packed.len;
		strlcpy(shared->node.problems[which], text,
				pg_mbcliplen(text, strlen(text), PROBLEM_MESSAGE_SIZE - 1) + 1);
		LWLockRelease(node_lock);
		pfree(text);
	}
	pfree(packed.data);
}

void
status_publish_problem(int which, Problem *problem)
{
	List	   *problems = NIL;

	problem_list_add(&problems, problem);
	status_publish_problems(which, problems);
	list_free(problems);
}

void
status_set_problem(int which, ProblemCode code, const char *message)
{
	status_publish_problem(which, &(Problem) {.code = code, .message = message});
}

void
status_clear_problem(int which)
{
	status_publish_problems(which, NIL);
}

void
status_add_stopped_index(Oid index, const char *problem)
{
	StoppedIndex *to = NULL;

	LWLockAcquire(node_lock, LW_EXCLUSIVE);
	for (int i = 0; i < MAX_STOPPED_INDEXES; i++)
	{
		if (shared->stopped_indexes[i].oid == index)
			to = &shared->stopped_indexes[i];
	}
	if (to == NULL)
		to = &shared->stopped_indexes[shared->n_stopped_indexes++ % MAX_STOPPED_INDEXES];
	to->oid = index;
	strlcpy(to->problem, problem, pg_mbcliplen(problem, strlen(problem),
											   sizeof(to->problem) - 1) + 1);
	LWLockRelease(node_lock);
}

bool
status_knows_stopped_index(Oid index)
{
	bool		known = false;

	LWLockAcquire(node_lock, LW_SHARED);
	for (int i = 0; i < MAX_STOPPED_INDEXES; i++)
		known = known || shared->stopped_indexes[i].oid == index;
	LWLockRelease(node_lock);
	return known;
}

void
status_read_stopped_indexes(StoppedIndex *indexes)
{
	LWLockAcquire(node_lock, LW_SHARED);
	memcpy(indexes, shared->stopped_indexes, sizeof(shared->stopped_indexes));
	LWLockRelease(node_lock);
}

void
status_read(NodeStatus *node)
{
	const NodeStatus *from = &shared->node;

	LWLockAcquire(node_lock, LW_SHARED);
	memcpy(node, from, offsetof(NodeStatus, members) +
		   from->n_members * sizeof(MemberStatus));
	LWLockRelease(node_lock);
}

NodeStatus *
status_copy(void)
{
	NodeStatus *node = palloc0(sizeof(NodeStatus));

	status_read(node);
	return node;
}

StatusReading *
status_copy_with_problems(void)
{
	StatusReading *reading = palloc(sizeof(StatusReading));

	LWLockAcquire(node_lock, LW_SHARED);
	reading->node = shared->node;
	for (int i = 0; i < N_PROBLEMS; i++)
		reading->problems[i] = problem_list_unpack(shared->problems[i].data,
												   shared->problems[i].length);
	LWLockRelease(node_lock);
	return reading;
}

uint32
status_count_voters(const NodeStatus *node)
{
	uint32		n_voters = 0;

	for (uint32 i = 0; i < node->n_members; i++)
		n_voters += node->members[i].member.role == RAFT_VOTER;
	return n_voters;
}

uint8
status_version(void)
{
	return pg_atomic_read_u32(&progress->version);
}

void
status_set_version(uint8 version)
{
	bool		known = status_version() != 0;

	/* A new member can pass older memberships while it catches up. */
	pg_atomic_write_u32(&progress->version, Max(version, OLDEST_COMMAND_VERSION));
	if (!known)
		ConditionVariableBroadcast(&shared->version_known);
}

uint8
status_await_version(long timeout_ms)
{
	uint64		deadline;

	if (status_version() != 0)
		return status_version();
	deadline = monotonic_ms() + timeout_ms;
	while (status_version() == 0 && condition_sleep(&shared->version_known, deadline))
		continue;
	ConditionVariableCancelSleep();
	return status_version();
}

bool
status_is_addressee(const pg_uuid_t *cluster_id, uint64 node_id)
{
	bool		result;

	LWLockAcquire(node_lock, LW_SHARED);
	result = shared->node.running && !shared->node.detached &&
		shared->node.node_id == node_id &&
		memcmp(&shared->node.cluster_id, cluster_id, sizeof(pg_uuid_t)) == 0;
	LWLockRelease(node_lock);
	return result;
}

bool
status_has_replaced(const pg_uuid_t *cluster_id, pg_uuid_t *successor)
{
	bool		is_member;

	LWLockAcquire(node_lock, LW_SHARED);
	is_member = shared->node.running && !shared->node.detached && !shared->node.removed;
	*successor = shared->node.cluster_id;
	LWLockRelease(node_lock);
	return is_member && cluster_id_succeeds(successor, cluster_id);
}

bool
status_is_former(uint64 node_id)
{
	bool		former;

	LWLockAcquire(node_lock, LW_SHARED);
	former = shared->node.running && node_id < shared->node.next_id;
	for (uint32 i = 0; former && i < shared->node.n_members; i++)
		former = (shared->node.members[i].member.id != node_id);
	LWLockRelease(node_lock);
	return former;
}

bool
status_is_removed(void)
{
	volatile NodeStatus *node = &shared->node;

	/* Every read asks.  No lock: it is set once, for good. */
	return node->removed && node->running;
}

bool
status_is_detached(void)
{
	volatile NodeStatus *node = &shared->node;

	return node->detached && node->running;
}

bool
status_is_active(void)
{
	volatile NodeStatus *node = &shared->node;

	return !node->detached && node->running;
}

void
status_read_leader(char *last_leader, bool *known, uint64 *node_id)
{
	LWLockAcquire(node_lock, LW_SHARED);
	strlcpy(last_leader, shared->node.last_leader, STORE_NAME_SIZE);
	*known = shared->node.leader != 0;
	*node_id = shared->node.node_id;
	LWLockRelease(node_lock);
}

uint64
status_leader_term(void)
{
	uint64		term;

	LWLockAcquire(node_lock, LW_SHARED);
	term = shared->node.running && shared->node.state == RAFT_LEADER ? shared->node.term : 0;
	LWLockRelease(node_lock);
	return term;
}

bool
status_is_leader(void)
{
	return status_leader_term() != 0;
}

const char *
status_state_name(const NodeStatus *node)
{
	if (node->running && node->unjoined)
		return "unjoined";
	if (!node->running || node->detached)
		return "detached";
	switch (node->state)
	{
		case RAFT_DETACHED:
			return "detached";
		case RAFT_FOLLOWER:
			return node->learner ? "learner" : "follower";
		case RAFT_PRE_CANDIDATE:
		case RAFT_CANDIDATE:
			return "candidate";
		case RAFT_LEADER:
			return "leader";
	}
	return "unknown";
}
