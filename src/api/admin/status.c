/*-------------------------------------------------------------------------
 *
 * status.c
 *	  What store.status and store.members show.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include "access/htup_details.h"
#include "api/row_builder.h"
#include "api/admin/status.h"
#include "membership/lock_conflict.h"
#include "catalog/pg_index.h"
#include "membership/standing.h"
#include "base/clock.h"
#include "base/compat.h"
#include "base/release.h"
#include "funcapi.h"
#include "ipc/damage.h"
#include "ipc/endpoint_status.h"
#include "ipc/node_status.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"
#include "utils/uuid.h"

STORE_FUNCTION(store_node_status);
STORE_FUNCTION(store_member_status);

/* Put a version of the protocol.  One that is not known is shown as null. */
static void
put_version(Row *row, uint8 version)
{
	row_put(row, Int32GetDatum(version), version == 0);
}

/*
 * Say if library and objects are of different releases, as while a member is
 * upgraded: that works, but is not to last.
 */
static const char *
release_problem(void)
{
	char	   *objects = release_installed_name();

	if (objects == NULL || strcmp(objects, STORE_RELEASE) == 0)
		return "";
	return psprintf("the extension's objects are of release %s and its library is of release %s:"
					" once all members have this library, run ALTER EXTENSION store UPDATE",
					objects, STORE_RELEASE);
}

/* Name the indexes of users that are out of service; REINDEX ends that. */
static List *
index_problems(void)
{
	StoppedIndex *indexes = palloc(MAX_STOPPED_INDEXES * sizeof(StoppedIndex));
	List	   *problems = NIL;

	status_read_stopped_indexes(indexes);
	for (int i = 0; i < MAX_STOPPED_INDEXES; i++)
	{
		HeapTuple	index = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(indexes[i].oid));
		const char *name;

		if (!HeapTupleIsValid(index))
			continue;
		name = get_rel_name(indexes[i].oid);
		if (name != NULL && !((Form_pg_index) GETSTRUCT(index))->indislive)
			problem_list_add(&problems,
							 problem_of_object(HEALTH_INDEX_STOPPED, name, indexes[i].problem));
		ReleaseSysCache(index);
	}
	pfree(indexes);
	return problems;
}

/*
 * Return what has come to a stand, or NULL: a worker that is silent for as long
 * again as it said.
 */
static Problem *
stall_problem(const NodeStatus *node)
{
	uint64		now = monotonic_ms();
	uint64		due = pg_atomic_read_u64(&progress->raft_due_ms);
	uint64		unapplied = pg_atomic_read_u64(&progress->unapplied_since_ms);

	if (node->running && now > due &&
		now - due > 2 * Max(store_election_timeout, store_heartbeat_interval))
		return problem_make(HEALTH_RAFT_STALLED,
							psprintf("the raft worker has made no progress for " UINT64_FORMAT " s",
									 (now - due) / 1000));
	if (unapplied != 0 && now > unapplied && now - unapplied > API_MAX_LAG_MS)
		return problem_make(HEALTH_APPLY_STALLED,
							psprintf("committed entries have been waiting to be applied for " UINT64_FORMAT " s",
									 (now - unapplied) / 1000));
	return NULL;
}

/* Say what a node that does not serve yet is waiting for. */
static Problem *
standing_problem(void)
{
	switch (standing_published())
	{
		case STANDING_UNJOINED:
			return problem_make(HEALTH_JOIN_REQUIRED,
								"call store.rejoin(), or store.restore_as_new_cluster() to create a new cluster");
		case STANDING_CATCHING_UP:
			return problem_make(HEALTH_CATCHING_UP,
								"this node has not caught up with its cluster yet");
		case STANDING_RESETTING:
			return problem_make(HEALTH_REJOIN_UNFINISHED, "store.rejoin() has not finished");
		default:
			return NULL;
	}
}

static Problem *
repair_problem(const StatusReading *reading)
{
	if (!pg_atomic_read_u32(&progress->may_need_repair))
		return standing_published() == STANDING_JOINED || !damage_log_is_repairing() ? NULL :
			problem_make(HEALTH_REPAIRING, "this node is being repaired from the other members");
	if (reading->problems[PROBLEM_REPAIR] != NIL)
		return linitial(reading->problems[PROBLEM_REPAIR]);
	return store_auto_repair ? problem_make(HEALTH_REPAIR_WAITING, "its repair is being prepared") :
		NULL;
}

/* Return the problems there are, the most basic first: none of them may hide another. */
List *
api_problems(const StatusReading *reading)
{
	static const int later_sources[] = {
		PROBLEM_DISK, WORKER_APPLY, WORKER_NOTIFY, PROBLEM_QUEUE, WORKER_COPY, PROBLEM_DIVERGENCE,
		PROBLEM_BLOAT, WORKER_ETCD, WORKER_ACCESS
	};
	List	   *const *published = reading->problems;
	List	   *problems = list_concat_copy(published[PROBLEM_FORK], published[WORKER_RAFT]);

	if (damage_is_reported(DAMAGE_DATA) && !problem_list_include(problems, HEALTH_DATA_DAMAGED))
		problems = list_concat(problems, published[PROBLEM_DAMAGE]);
	problem_list_add(&problems, repair_problem(reading));
	if (standing_joins_by_itself())
		problems = list_concat(problems, published[WORKER_CLUSTER]);
	else
		problem_list_add(&problems, standing_problem());
	problems = list_concat(problems, published[WORKER_LAUNCHER]);
	if (!reading->node.running)
		problem_list_add_message(&problems, HEALTH_RAFT_NOT_RUNNING, "the raft worker is not running");
	problem_list_add(&problems, stall_problem(&reading->node));
	problem_list_add_message(&problems, HEALTH_WORKER_BLOCKED, lock_conflict_problem());
	for (int i = 0; i < lengthof(later_sources); i++)
		problems = list_concat(problems, published[later_sources[i]]);
	if (endpoint_is_missing())
		problem_list_add_message(&problems, HEALTH_ETCD_DOWN,
								 "etcd clients are not served: store-etcd is not responding; see the server log");
	problem_list_add_message(&problems, HEALTH_ETCD_ROLE_REFUSED, endpoint_refusal());
	problem_list_add_message(&problems, HEALTH_UPDATE_PENDING, release_problem());
	return list_concat(problems, index_problems());
}

const char *
api_leader_name(const NodeStatus *node)
{
	for (uint32 i = 0; i < node->n_members && node->leader != 0; i++)
	{
		if (node->members[i].member.id == node->leader)
			return node->members[i].member.name;
	}
	return "";
}

Datum
store_node_status(PG_FUNCTION_ARGS)
{
	StatusReading *reading = status_copy_with_problems();
	NodeStatus *node = &reading->node;
	Row			row = {0};
	uint64		committed = pg_atomic_read_u64(&progress->commit_index);
	uint64		applied = pg_atomic_read_u64(&progress->applied_index);
	bool		known = api_identity_is_known(node);

	row_put(&row, UUIDPGetDatum(&node->cluster_id), !known);
	row_put(&row, Int64GetDatum((int64) node->node_id), !known);
	row_put_text(&row, node->name);
	row_put_text(&row, status_state_name(node));
	row_put_bigint(&row, node->term);
	row_put_text(&row, api_leader_name(node));
	row_put_bigint(&row, node->first_index);
	row_put_bigint(&row, pg_atomic_read_u64(&progress->last_index));
	row_put_bigint(&row, committed);
	row_put_bigint(&row, applied);
	row_put_bigint(&row, pg_atomic_read_u64(&progress->resume_floor));
	row_put_bigint(&row, committed > applied ? committed - applied : 0);
	row_put_text(&row, problem_list_message(api_problems(reading)));
	row_put_bigint(&row, pg_atomic_read_u64(&progress->notified_index));
	put_version(&row, status_version());
	row_put_bool(&row, node->problems[PROBLEM_DIVERGENCE][0] != '\0' ||
				 pg_atomic_read_u32(&progress->divergence) == DIVERGENCE_FOUND);
	return row_return(fcinfo, &row);
}

Datum
store_member_status(PG_FUNCTION_ARGS)
{
	NodeStatus *node = status_copy();
	bool		leader;

	InitMaterializedSRF(fcinfo, 0);
	leader = (node->state == RAFT_LEADER);

	for (uint32 i = 0; i < node->n_members && !node->unjoined; i++)
	{
		const MemberStatus *member = &node->members[i];
		Row			row = {0};
		uint64		last = pg_atomic_read_u64(&progress->last_index);
		uint64		match = (member->member.id == node->node_id) ? last : member->match_index;

		row_put_bigint(&row, member->member.id);
		row_put_text(&row, member->member.name);
		row_put_text(&row, member->member.conninfo);
		row_put_text(&row, member->member.role == RAFT_VOTER ? "voter" : "learner");
		row_put_bool(&row, member->member.id == node->leader);
		row_put(&row, Int64GetDatum((int64) match), !leader);
		row_put(&row, Int64GetDatum(last > match ? (int64) (last - match) : 0), !leader);
		row_put_time(&row, member->last_contact);
		row_put_bool(&row, member->connection.connected);
		row_put_bigint(&row, member->connection.queued_bytes);
		row_put_text(&row, member->connection.last_error);
		put_version(&row, member->understands);
		row_put(&row, BoolGetDatum(member->low_on_disk), !leader);
		row_store(fcinfo, &row);
	}
	return (Datum) 0;
}
