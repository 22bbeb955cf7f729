/*-------------------------------------------------------------------------
 *
 * repair.c
 *	  How a damaged member rebuilds itself from the others.
 *
 * A repair is a store.rejoin() that has to prove more, because no operator has decided on it.
 * doc/design.md has the safety argument.
 *
 *   1. The detached member records the case in its damage log.
 *   2. It makes sure that the cluster is its own, and lacks none of its writes.
 *   3. The leader verifies a majority of the voters, and approves.
 *   4. The member records that.  The leader removes it, and it empties its tables.
 *   5. It joins as a new member (bootstrap.c), and closes the case once it serves.
 *
 * Each step follows from durable state, and steps 2 to 4 are repeated after an interruption.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/membership/repair.h"

#include "access/xact.h"
#include "api/own_node.h"
#include "api/membership/probe.h"
#include "api/membership/rejoin.h"
#include "api/membership/rivals.h"
#include "api/admin/verify.h"
#include "api/api.h"
#include "membership/damage_log.h"
#include "membership/standing.h"
#include "base/clock.h"
#include "base/compat.h"
#include "ipc/callers.h"
#include "ipc/damage.h"
#include "ipc/worker.h"
#include "state/access/row_policy.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"

STORE_FUNCTION(store_raft_approve_repair);

/* The leader and the others read all of their rows before they answer. */
#define APPROVAL_TIMEOUT_MS (30 * 60 * 1000)

/* After a refused approval, pause so many times as long as it took, within these bounds. */
#define PAUSE_FACTOR	5
#define MIN_PAUSE_MS	1000
#define MAX_PAUSE_MS	60000

/* Between attempts, while it takes an operator to remove the obstacle. */
#define REFUSED_PAUSE_MS	3000

#define REBUILD_ADVICE	"rebuild this member with \"storectl member replace\" or store.rejoin()"

/* ------------------------------------------------------------------------
 * The leader's side
 * ------------------------------------------------------------------------
 */

pg_noreturn static void
postpone(const char *reason)
{
	ereport(ERROR, (errcode(ERRCODE_STORE_UNAVAILABLE), errmsg_internal("%s", reason)));
}

static void
check_is_only_repair(NodeStatus *node, const char *name)
{
	const char *approved = damage_log_approved_member();

	if (approved != NULL && strcmp(approved, name) != 0 && cluster_find(node, 0, approved) == NULL)
		postpone(psprintf("member \"%s\" is being repaired", approved));
	for (uint32 i = 0; i < node->n_members; i++)
	{
		const Member *member = &node->members[i].member;

		if (member->role != RAFT_VOTER && strcmp(member->name, name) != 0)
			postpone(psprintf("learner \"%s\" has to catch up or be removed first", member->name));
	}
}

/* Returns false for a node that is not a member, unless it is resuming a repair. */
Datum
store_raft_approve_repair(PG_FUNCTION_ARGS)
{
	char	   *name = api_text_argument(fcinfo, 1, "name");
	bool		is_resumed = PG_GETARG_BOOL(2);
	StringInfoData problems;
	NodeStatus *node;
	uint32		n_sound;

	policy_check_peer();
	api_check_write("store_internal.raft_approve_repair()");
	if (store_peer_member != 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the role of this member is bound to its ID, which a rebuild changes")));
	if (!bootstrap_lock(false))
		postpone("the leader is preparing another repair");
	node = cluster_status();
	if (node->state != RAFT_LEADER || node->next_id == 0 ||
		!cluster_id_equals(&node->cluster_id, PG_GETARG_UUID_P(0)))
		postpone("the leader or the membership of the cluster is changing");
	if (cluster_find(node, 0, name) == NULL && !is_resumed)
		PG_RETURN_BOOL(false);
	check_is_only_repair(node, name);

	initStringInfo(&problems);
	n_sound = verify_count_sound_voters(name, &problems);
	node = cluster_status();
	if (2 * n_sound <= status_count_voters(node))
		postpone(psprintf("only %u of %u voters are verified%s", n_sound, status_count_voters(node),
						  problems.data));
	check_is_only_repair(node, name);
	damage_log_note_approval(name);
	PG_RETURN_BOOL(true);
}

/* ------------------------------------------------------------------------
 * The damage log
 * ------------------------------------------------------------------------
 */

/* Return the case that the current tables belong to, which is added if it is new. */
static DamageCase *
open_case(DamageLog *log, const NodeStatus *node, const char *evidence)
{
	uint64		state_file = DatumGetObjectId(DirectFunctionCall1(pg_relation_filenode,
																  table_oid("raft_state")));
	DamageCase *latest = damage_log_case(log, 0);

	if (latest != NULL && latest->resolved_at == 0 && latest->state_file == state_file)
		return latest;
	log->n_cases++;
	latest = damage_log_case(log, 0);
	*latest = (DamageCase) {
		.found_at = GetCurrentTimestamp(),
		.node_id = node->node_id,
		.applied_index = pg_atomic_read_u64(&progress->applied_index),
		.state_file = state_file
	};
	strlcpy(latest->evidence, evidence, sizeof(latest->evidence));
	damage_log_write(log);
	return latest;
}

static void
close_cases(DamageLog *log)
{
	DamageCase *open;

	status_clear_problem(PROBLEM_REPAIR);
	if (damage_log_is_repairing())
		ereport(LOG, (errmsg("this node was repaired, and serves again")));
	for (int age = 0; (open = damage_log_case(log, age)) && open->resolved_at == 0; age++)
		open->resolved_at = GetCurrentTimestamp();
	damage_log_write(log);
}

static int
count_recent_repairs(DamageLog *log)
{
	TimestampTz since = GetCurrentTimestamp() - USECS_PER_DAY;
	const DamageCase *earlier;
	int			n = 0;

	for (int age = 0; (earlier = damage_log_case(log, age)) != NULL; age++)
		n += earlier->repair_at > since;
	return n;
}

static void
note_approval(DamageLog *log, DamageCase *current, const char *leader)
{
	if (current->repair_at == 0)
	{
		current->repair_at = GetCurrentTimestamp();
		log->n_repairs++;
	}
	if (leader != NULL)
		strlcpy(log->contact, leader, sizeof(log->contact));
	damage_log_write(log);
	ereport(LOG,
			(errmsg("repairing this node from the other members"),
			 errdetail("Reason: %s.", current->evidence),
			 errhint("Check the disk and the memory of this machine.")));
}

/* ------------------------------------------------------------------------
 * The damaged member's side
 * ------------------------------------------------------------------------
 */

static Problem *
refuse(const char *reason, const char *advice)
{
	return problem_make(HEALTH_REPAIR_REFUSED,
						psprintf("it is not repaired automatically, because %s: %s", reason, advice));
}

const char *
repair_contact(const NodeStatus *node)
{
	const char *claimant;

	if (store_initial_cluster[0] != '\0' || node->n_members > 1)
		return NULL;
	claimant = callers_claimant();
	if (claimant != NULL)
		return claimant;
	return damage_log_is_repairing() ? damage_log_read()->contact : NULL;
}

/* Return why no repair may start, whatever the other members say; or NULL. */
static Problem *
find_obstacle(DamageLog *log, const DamageCase *current, const NodeStatus *node)
{
	int			n_recent = count_recent_repairs(log);

	if (standing_published() != STANDING_UNJOINED &&
		(node->n_members == 1 ||
		 (node->n_members == 0 && store_initial_cluster[0] == '\0' && !repair_contact(node))))
		return refuse("it knows of no other member",
					  "restore a backup, or run \"storectl recover\" to see what is left");
	if (!store_auto_repair)
		return refuse("store.auto_repair is off", REBUILD_ADVICE);
	if (current->repair_at == 0 && store_auto_repair_limit >= 0 &&
		n_recent >= store_auto_repair_limit)
		return problem_make(HEALTH_DAMAGE_RECURS,
							psprintf("it has reached store.auto_repair_limit, with %d repairs in 24 hours:"
									 " replace its disk or machine, and then " REBUILD_ADVICE,
									 n_recent));
	return NULL;
}

static bool
is_fenced(void)
{
	return problem_list_include(status_copy_with_problems()->problems[WORKER_RAFT], HEALTH_FENCED);
}

static bool
is_approved(const Probe *contact, bool is_resumed)
{
	const char *params[] = {contact->cluster_id, settings_node_name(), is_resumed ? "t" : "f"};
	uint64		start_ms = monotonic_ms();
	PeerRows   *volatile rows = NULL;

	PG_TRY();
	{
		rows = peer_call(contact->leader, APPROVAL_TIMEOUT_MS,
						 "SELECT store_internal.raft_approve_repair($1, $2, $3)",
						 lengthof(params), params);
	}
	PG_FINALLY();
	{
		uint64		pause_ms = (monotonic_ms() - start_ms) * PAUSE_FACTOR;

		pg_atomic_write_u64(&progress->repair_due_ms,
							monotonic_ms() + Min(Max(pause_ms, MIN_PAUSE_MS), MAX_PAUSE_MS));
	}
	PG_END_TRY();
	return peer_text(rows, 0)[0] == 't';
}

/* Take steps 1 to 4.  Returns what keeps the member from being repaired, or raises it. */
static Problem *
repair(const NodeStatus *node)
{
	DamageLog  *log = damage_log_read();
	bool		is_damaged = damage_is_reported(DAMAGE_ANY);
	DamageCase *current = open_case(log, node,
									is_damaged ? damage_evidence() : node->problems[WORKER_RAFT]);
	Problem    *obstacle = find_obstacle(log, current, node);
	bool		knows_identity = node->node_id != 0;
	const Probe *contact;

	if (obstacle != NULL)
		return obstacle;
	if (standing_published() == STANDING_UNJOINED)
	{
		/* It has no data and no vote. */
		note_approval(log, current, NULL);
		(void) recover_decide(RECOVER_RESET, NULL);
		return NULL;
	}

	contact = bootstrap_find_leader(bootstrap_probe(node, repair_contact(node)));
	if (knows_identity && strcmp(contact->cluster_id, cluster_id_text(&node->cluster_id)) != 0)
		return refuse("the other members belong to another cluster", "run \"storectl recover\"");

	/* A sound member that was fenced or outvoted may be one side of a fork. */
	if (is_damaged ? rivals_leader_lacks_write(node, contact->leader) :
		!is_fenced() || !rivals_leader_has_all_writes(node, contact->leader))
		return refuse("it may have writes that the cluster lacks",
					  "compare them with \"storectl recover --dry-run\", or " REBUILD_ADVICE);
	if (!is_approved(contact,
					 current->repair_at != 0 || (!knows_identity && damage_log_is_repairing())))
		return refuse("it is not a member of the cluster", "to add it, call store.rejoin()");
	note_approval(log, current, contact->leader);
	rejoin_discard(node, settings_node_name(), contact);
	return NULL;
}

/* Describe an error that interrupted a repair. */
static Problem *
describe_failure(const ErrorData *error)
{
	if (error->sqlerrcode == ERRCODE_FEATURE_NOT_SUPPORTED ||
		error->sqlerrcode == ERRCODE_DUPLICATE_OBJECT)
		return refuse(error->message, REBUILD_ADVICE);
	return problem_make(HEALTH_REPAIR_WAITING,
						psprintf("its repair waits for a verified majority; if there will be none,"
								 " run \"storectl recover\": %s", bootstrap_describe(error)));
}

/* Show a problem, and log it unless it is the same as last time. */
static void
publish(Problem *problem)
{
	const NodeStatus *before = status_copy();

	if (problem != NULL && problem->code != HEALTH_REPAIR_WAITING)
		pg_atomic_write_u64(&progress->repair_due_ms, monotonic_ms() + REFUSED_PAUSE_MS);
	status_publish_problem(PROBLEM_REPAIR, problem);
	if (problem != NULL &&
		strcmp(before->problems[PROBLEM_REPAIR], status_copy()->problems[PROBLEM_REPAIR]) != 0)
		ereport(LOG, (errmsg("this node is out of service, and %s", problem->message)));
}

static void
try_repair(void)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		const NodeStatus *node;

		worker_begin("repairing this member");

		/* An operator's store.rejoin() has the lock, and will do the same. */
		if (bootstrap_lock(false) && (node = status_copy())->running && node->detached &&
			pg_atomic_read_u32(&progress->may_need_repair))
			publish(repair(node));
		worker_commit();
	}
	PG_CATCH();
	{
		ErrorData  *error = take_error(context);

		AbortCurrentTransaction();
		MemoryContextSwitchTo(context);
		publish(describe_failure(error));
	}
	PG_END_TRY();
}

void
repair_tend(void)
{
	if (monotonic_ms() < pg_atomic_read_u64(&progress->repair_due_ms))
		return;
	pg_atomic_write_u64(&progress->repair_due_ms, monotonic_ms() + MIN_PAUSE_MS);
	if (pg_atomic_read_u32(&progress->may_need_repair))
		try_repair();
	else if (damage_log_is_open() && status_is_active() && !damage_is_reported(DAMAGE_ANY) &&
			 standing_published() == STANDING_JOINED)
		close_cases(damage_log_read());
}
