/*-------------------------------------------------------------------------
 *
 * node_status.h
 *	  What the processes of this node know of each other.
 *
 * Progress is published in atomics, most with one writer.  The rest is a copy
 * of what the raft worker knows, for display and for error messages, under a
 * lock that is not held for longer than it takes to copy it.
 *
 * Nothing here is durable, and nothing consensus needs is only here.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_NODE_STATUS_H
#define STORE_NODE_STATUS_H

#include "base/problem.h"
#include "base/shared_memory.h"
#include "base/stats.h"
#include "protocol/member_list.h"
#include "port/atomics.h"
#include "utils/timestamp.h"
#include "utils/uuid.h"

typedef enum WorkerKind
{
	WORKER_LAUNCHER,
	WORKER_RAFT,
	WORKER_APPLY,
	WORKER_NOTIFY,
	WORKER_COPY,
	WORKER_RESOLVER,
	WORKER_ETCD,
	WORKER_CLUSTER,
	WORKER_FLUSH,
	WORKER_DELETION,
	WORKER_CHECK,
	WORKER_ACCESS,
	N_WORKERS
} WorkerKind;

/* What may be wrong with this node: a WorkerKind for what a worker has, and besides: */
enum
{
	PROBLEM_QUEUE = N_WORKERS,	/* of the notification queue; notify worker */
	PROBLEM_DISK,				/* raft worker */
	PROBLEM_DIVERGENCE,			/* members whose state differs; raft worker */
	PROBLEM_BLOAT,				/* what holds back VACUUM; apply worker */
	PROBLEM_MEMBER_CHECK,		/* all findings of api/membership/member_check.c */
	PROBLEM_FORK,				/* members whose log has forked; api/membership/rivals.c */
	PROBLEM_DAMAGE,				/* valid only while damage is reported; see damage.h */
	PROBLEM_REPAIR,				/* what a repair does or waits for; api/membership/repair.c */
	N_PROBLEMS
};

/* What is known of a connection to another member (transport.h). */
typedef struct ConnectionStatus
{
	uint64		peer_id;
	char		conninfo[STORE_CONNINFO_SIZE];	/* where it goes; empty: there is none */
	bool		connected;
	bool		shut_out;		/* the peer refuses this incarnation for good */
	bool		expelled;		/* the peer says that this node is no member any more */
	uint64		sent_messages;
	uint64		sent_bytes;
	uint64		dropped_messages;
	uint64		failures;		/* failed attempts, lost connections, refusals */
	int64		round_trip_us;	/* of the newest message timed; -1: none yet */
	uint64		round_trips[N_STAT_BUCKETS];	/* of all that were timed */
	uint64		round_trips_us;
	Size		queued_bytes;	/* handed over, not yet acknowledged by the peer */
	char		last_error[256];	/* empty when there is none */
} ConnectionStatus;

typedef struct MemberStatus
{
	Member		member;
	uint64		match_index;	/* leader only, else 0 */
	uint64		next_index;		/* leader only, else 0 */
	int64		lag_bytes;		/* leader only; -1: not known */
	ConnectionStatus connection;	/* of this node to it */
	uint64		received_bytes; /* of its messages to this node */
	uint64		behind_since_ms;	/* leader only, by monotonic_ms(); 0: it has
									 * what it can have */
	bool		copying;		/* leader only: it fetches a copy */
	uint8		understands;	/* version of commands; 0: not heard yet */
	bool		low_on_disk;	/* as far as it was heard; see disk_health.h */
	TimestampTz last_contact;	/* leader only; 0: none */
} MemberStatus;

typedef struct NodeStatus
{
	char		problems[N_PROBLEMS][PROBLEM_MESSAGE_SIZE];	/* the messages; empty: none */

	/* the raft worker publishes what follows */
	bool		running;		/* the raft worker has its state loaded */
	pg_uuid_t	cluster_id;
	uint64		node_id;
	char		name[STORE_NAME_SIZE];
	enum raft_state state;
	bool		learner;
	bool		detached;		/* takes no part in consensus; see recovery.h */
	bool		unjoined;		/* detached, and cluster_id is a token; see standing.h */
	bool		removed;		/* for good: this node is no member any more */
	uint64		term;
	uint64		leader;			/* 0: none known */
	char		last_leader[STORE_NAME_SIZE];	/* the last one known */
	uint64		first_index;	/* of the log */
	uint64		start_index;	/* the end of the log when this node started */
	uint64		next_id;		/* of the membership; 0: not committed */
	uint32		n_members;
	MemberStatus members[RAFT_MAX_MEMBERS];
} NodeStatus;

/* The status and the published problems at one moment. */
typedef struct StatusReading
{
	NodeStatus	node;
	List	   *problems[N_PROBLEMS];	/* of Problem */
} StatusReading;

/* See disk_health.h. */
typedef enum SpaceVerdict
{
	SPACE_ENOUGH,
	SPACE_LOW,					/* this node is short of disk space */
	SPACE_CLOSED					/* the leader says that too few have some */
} SpaceVerdict;

/*
 * Does the state of this node differ from that of a majority of the members?
 * UNKNOWN: not looked at yet, the tables know (recovery.h).
 */
typedef enum Divergence
{
	DIVERGENCE_UNKNOWN,
	DIVERGENCE_NONE,
	DIVERGENCE_FOUND
} Divergence;

/* See membership/standing.h.  Only a node that has JOINED serves clients. */
typedef enum Standing
{
	STANDING_UNKNOWN,			/* not read from the tables yet */
	STANDING_UNJOINED,
	STANDING_CATCHING_UP,
	STANDING_JOINED,
	STANDING_RESETTING			/* store.rejoin() is about to empty the tables */
} Standing;

/*
 * How long entries that were applied ahead wait to be committed.  Who wants to lock a table of
 * the store waits as long.
 */
#define AHEAD_MAX_MS	500

typedef struct SharedProgress
{
	/* the beginning of the cluster's id, enough to tell it from others; raft worker */
	pg_atomic_uint64 cluster;

	/* what the log tables have, and the committed part of it; raft worker */
	pg_atomic_uint64 last_index;
	pg_atomic_uint64 commit_index;

	/* the WAL position up to which the flush worker is to flush; raft worker */
	pg_atomic_uint64 flush_wanted;

	/*
	 * Up to where the log is expected to be committed soon, so that the apply worker can go
	 * ahead; 0 after a change of leader, and when the apply worker has given up.  And how
	 * often written entries may have been taken back, which changes after that has become 0;
	 * raft worker.
	 */
	pg_atomic_uint64 expected_index;
	pg_atomic_uint64 truncations;

	/*
	 * When the raft worker comes round again, at the latest, unless it hangs;
	 * by monotonic_ms(), PG_UINT64_MAX: when it is asked; raft worker.
	 */
	pg_atomic_uint64 raft_due_ms;

	/* 1 while raft_is_quiet(): replies to heartbeats need not wake the raft worker. */
	pg_atomic_uint32 leader_is_quiet;

	/*
	 * Since when committed entries have been waiting to be applied, by
	 * monotonic_ms(); 0: they are not; launcher.
	 */
	pg_atomic_uint64 unapplied_since_ms;

	/*
	 * The leader's lease, by monotonic_ms(), and the commit index that covers
	 * every write acknowledged before it ends; raft worker.  See
	 * status_read_lease().
	 */
	pg_atomic_uint64 lease_until_ms;	/* 0: none */
	pg_atomic_uint64 lease_index;

	/* what the state machine has made of it; apply worker */
	pg_atomic_uint64 applied_index;
	pg_atomic_uint64 applied_term;	/* of that entry */
	pg_atomic_uint64 last_event;	/* newest index with an event */

	/* see deletion_status.h */
	pg_atomic_uint64 deletion;

	/* size of the dead rows that the workers have shared; see table_writer_dead_bytes() */
	pg_atomic_uint64 dead_bytes;

	/*
	 * Up to where what is registered for kinds (admission.h) may have changed last, 0 if nothing
	 * ever was; apply worker.  Sessions that know it from before look again.
	 */
	pg_atomic_uint64 registered_index;

	/*
	 * The history; apply worker.  The past can be read from the floor on.
	 * Events up to history_gone may not be there any more, never above the
	 * floor.
	 */
	pg_atomic_uint64 floor;
	pg_atomic_uint64 resume_floor;	/* the floor, or a later jump (history_jump.h) */
	pg_atomic_uint64 history_gone;
	pg_atomic_uint64 purged;	/* highest revision given to store.compact() */

	/* By HistoryKind: all events from this index on are present; 0: unknown. */
	pg_atomic_uint64 history_complete[2];

	/*
	 * All that waited for an entry up to answered_index have been told; apply
	 * worker.  One that ended between applying and answering leaves writes
	 * unanswered that are not lost; apply_runs counts how often that was so,
	 * the start of the server included.
	 */
	pg_atomic_uint64 answered_index;
	pg_atomic_uint64 apply_runs;

	/*
	 * The version of commands that the cluster uses, as the committed
	 * membership says; 0 until this node knows; raft worker.  See
	 * status_version().
	 */
	pg_atomic_uint32 version;

	/* may backends let the store grow?  SpaceVerdict; raft worker */
	pg_atomic_uint32 disk_space;

	/* whether this node may serve, a Divergence; raft worker */
	pg_atomic_uint32 divergence;

	/* a Standing; raft worker, and store.rejoin() */
	pg_atomic_uint32 standing;

	/*
	 * The member check, by monotonic_ms(): when it runs next, which any process may set
	 * to 0; and since when it has had findings (0: it has none).
	 */
	pg_atomic_uint64 check_due_ms;
	pg_atomic_uint64 findings_since_ms;

	/* the kinds of Damage that were reported; see damage.h */
	pg_atomic_uint32 damage;

	/*
	 * Is this member detached for a reason that damage can have?  Raft worker.  And when the
	 * cluster worker attends to that next, by monotonic_ms(); any process may set it to 0.
	 */
	pg_atomic_uint32 may_need_repair;
	pg_atomic_uint64 repair_due_ms;

	/*
	 * What users attached to the tables; the worker that deals with it.  The
	 * index into which it inserts, and the next entry to apply when something
	 * last failed that may succeed the second time (user_code.h).
	 */
	pg_atomic_uint32 busy_index[2];
	pg_atomic_uint64 user_code_failed_at;

	/* Is it certain that no key is an object of an API server?  Apply worker. */
	pg_atomic_uint32 no_key_objects;

	/* how often the configuration was reloaded; launcher.  See worker_check(). */
	pg_atomic_uint32 reloads;

	/* when a watch last found this node current, by monotonic_ms(); any backend */
	pg_atomic_uint64 confirmed_ms;

	/* how far events were published; notify worker */
	pg_atomic_uint64 notified_index;

	/*
	 * Counts how often this node's tables were replaced: founding, dropping,
	 * joining.  A worker that sees it change starts anew.
	 */
	pg_atomic_uint64 epoch;
} SharedProgress;

extern SharedProgress *progress;

extern const SharedMemory progress_memory;
extern const SharedMemory status_memory;

/* Reset all, for a new epoch, in which nothing is in the log and nothing was applied. */
extern void status_reset_progress(void);

/*
 * Make the calling process reachable as this worker, until it exits.  False if
 * there is one already: of each kind there is never more than one.
 */
extern bool status_register(WorkerKind kind);

/* Set a worker's latch, if it is there. */
extern void status_wake(WorkerKind kind);

/*
 * Tell whether this worker was woken since the last call.  The latch alone does not tell,
 * because waiting for a lock resets it.
 */
extern bool status_take_wake(void);

/* Tell whether this process is that worker. */
extern bool status_is_worker(WorkerKind kind);

/* Return its process id, or 0. */
extern int	status_worker_pid(WorkerKind kind);

/* Return since when it has been waiting for a lock of another process; 0: it does not. */
extern TimestampTz status_worker_waits_since(WorkerKind kind);

/*
 * Publish the leader's lease (raft/lease.c): as long as it lasts, this node's backends
 * read linearizably without asking the raft worker, even while that hangs.
 *
 * The raft worker publishes after every step, before any message of that step
 * leaves.  A backend takes both numbers, and then looks at the clock:
 *
 *		raft worker					backend
 *		step						load until
 *		store index					read barrier
 *		write barrier				load index
 *		store until					look at the clock
 *		full barrier
 *		send messages
 *
 * Let x be the time of "load until", which is after the read was requested.  If
 * the clock afterwards is still before until, it was at x.
 *
 * - The lease had not been revoked at x; so this node had sent nothing that
 *	 helps another member to lead, and by the lease none did.
 *	 Everything acknowledged before x was thus committed by this leader, or by
 *	 earlier ones, which is covered by every index that comes with a lease.
 *
 * - What this leader commits is acknowledged only after it says so: to other
 *	 members in a message, to its own apply worker by commit_index.  A message
 *	 that lets a follower commit more revokes the lease.  All of them come
 *	 after the full barrier, so the acknowledgement, the request that followed
 *	 it, and "load index" come after "store index".  If a backend sees an until
 *	 at all, the pair of the other two barriers lets it see the index that goes
 *	 with it or a later one, and indexes only grow.
 *
 * lease_index is what the core calls committed.  It may be ahead of
 * commit_index, which also waits for this node's log tables.
 */
extern void status_publish_lease(uint64 until_ms, uint64 index);
extern uint64 status_read_lease(uint64 *index);

/*
 * Since when, by monotonic_ms(), something has not got as far as it should
 * have; 0: it has.  The mark is how far that was at some moment, and stays
 * until it is reached.  So the time is never too long, and too short by what it
 * took to reach the mark before.
 */
typedef struct LagMark
{
	uint64		index;
	uint64		since_ms;
} LagMark;

extern uint64 status_lag_since(LagMark *mark, uint64 done, uint64 goal);

/* Measure unapplied_since_ms; for the launcher, now and then. */
extern void status_measure_lag(void);

/* Publish what the raft worker knows; problems are left alone. */
extern void status_publish(const NodeStatus *node);
extern void status_set_stopped(void);

/* Replace the problems of one source: by a list, by one or NULL, by a plain one, or by none. */
extern void status_publish_problems(int which, const List *problems);
extern void status_publish_problem(int which, Problem *problem);
extern void status_set_problem(int which, ProblemCode code, const char *message);
extern void status_clear_problem(int which);

/*
 * Indexes of users that are out of service: the newest that this server knows
 * of, each with a sentence about it.  Whether they still are, the catalog
 * knows.
 */
#define MAX_STOPPED_INDEXES 16

typedef struct StoppedIndex
{
	Oid			oid;			/* InvalidOid: none */
	char		problem[256];
} StoppedIndex;

extern void status_add_stopped_index(Oid index, const char *problem);
extern bool status_knows_stopped_index(Oid index);
extern void status_read_stopped_indexes(StoppedIndex *indexes);

/*
 * Return the version of commands in which this node may propose, 0 if it does
 * not know yet. status_await_version() sleeps until it does, at most
 * timeout_ms.
 */
extern uint8 status_version(void);
extern uint8 status_await_version(long timeout_ms);
extern void status_set_version(uint8 version);

/* Copy the status; n_members entries of members are filled. status_copy() returns a new one. */
extern void status_read(NodeStatus *node);
extern NodeStatus *status_copy(void);
extern StatusReading *status_copy_with_problems(void);

extern uint32 status_count_voters(const NodeStatus *node);

/* Tell whether this node is the leader, as far as it knows. */
extern bool status_is_leader(void);

/* Return the term in which it leads, or 0. */
extern uint64 status_leader_term(void);

/* Tell whether this node is that member of that cluster. */
extern bool status_is_addressee(const pg_uuid_t *cluster_id, uint64 node_id);

/* Tell whether the cluster of this node has replaced that one, and if so return its ID. */
extern bool status_has_replaced(const pg_uuid_t *cluster_id, pg_uuid_t *successor);

/* Tell whether that was a member that has been removed, as a committed membership says. */
extern bool status_is_former(uint64 node_id);

/* Tell whether this node itself was removed from its cluster. */
extern bool status_is_removed(void);

/* Tell whether it is detached, for now.  See recovery.h. */
extern bool status_is_detached(void);

/* Tell whether the raft worker has its state loaded, and is not detached. */
extern bool status_is_active(void);

/* Read just what a waiting backend needs for an error message. */
extern void status_read_leader(char *last_leader, bool *known, uint64 *node_id);

extern const char *status_state_name(const NodeStatus *node);

#endif							/* STORE_NODE_STATUS_H */
