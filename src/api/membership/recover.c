/*-------------------------------------------------------------------------
 *
 * recover.c
 *	  What an operator says when a member cannot go on by itself.
 *
 * The raft worker does it (recovery.c); here are the questions, and the
 * warnings.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/own_node.h"
#include "api/membership/rivals.h"
#include "api/api.h"

#include "base/clock.h"
#include "base/compat.h"
#include "base/subtransaction.h"
#include "ipc/damage.h"
#include "ipc/raft_queue.h"
#include "ipc/request.h"
#include "ipc/node_status.h"
#include "state/snapshot/backup_file.h"
#include "state/integrity/integrity.h"
#include "state/access/row_policy.h"
#include "utils/builtins.h"
#include "utils/uuid.h"

STORE_FUNCTION(store_advance_revisions);
STORE_FUNCTION(store_detach);
STORE_FUNCTION(store_force_new_cluster);
STORE_FUNCTION(store_keep_identity);
STORE_FUNCTION(store_restore_as_new_cluster);
STORE_FUNCTION(store_restore_snapshot);
STORE_FUNCTION(store_recover_without_quorum);

Datum
store_detach(PG_FUNCTION_ARGS)
{
	policy_check_superuser("store.detach()");
	api_check_argument(fcinfo, 0, "cluster_id");
	api_check_write("store.detach()");
	recover_stop(RECOVER_DETACH, PG_GETARG_UUID_P(0), HEALTH_DETACHED_BY_OPERATOR, NULL,
				 "an administrator has detached it");
	(void) cluster_await_running();
	PG_RETURN_VOID();
}

/*
 * Wait until this node takes part again.  Running out of time is no error: the
 * decision stays.
 */
static void
wait_until_attached(void)
{
	NodeStatus *node = palloc0(sizeof(NodeStatus));
	uint64		deadline = monotonic_ms() + store_request_timeout;

	for (;;)
	{
		status_read(node);
		if (node->running && !node->detached)
			return;
		if (monotonic_ms() >= deadline)
			break;
		cluster_pause();
	}
	ereport(NOTICE,
			(errmsg("the store is still starting"),
			 errhint("See store.status.")));
}

Datum
store_keep_identity(PG_FUNCTION_ARGS)
{
	policy_check_superuser("store.keep_identity()");
	api_check_write("store.keep_identity()");
	if (damage_is_reported(DAMAGE_DATA))
		integrity_require(ALL_PARTS, NULL, "keep the identity of",
						  "If only indexes are corrupt, REINDEX them. Otherwise, call store.rejoin() to rebuild this member.");
	(void) recover_decide(RECOVER_KEEP_IDENTITY, NULL);
	ereport(WARNING,
			(errmsg("this node resumes with its previous identity"),
			 errdetail("Acknowledged writes might be lost if another copy of it is running, or if this copy is outdated.")));
	wait_until_attached();
	PG_RETURN_VOID();
}

static Datum
new_cluster(RecoverVerb verb, const pg_uuid_t *cluster_id)
{
	Answer		answer = recover_decide(verb, cluster_id);

	ereport(WARNING,
			(errmsg("this node is now the only member of a new cluster"),
			 errdetail("Writes that its former cluster acknowledged and that had not reached this node are lost."),
			 errhint("Keep clients away from the former members, and call store.rejoin() on each with the address of this node.")));
	if (answer.data != NULL)
		ereport(WARNING,
				(errmsg("could not recover all data on this node"),
				 errdetail_internal("%s", answer.data)));
	wait_until_attached();
	PG_RETURN_INT64((int64) answer.index);
}

/* All members of the new cluster will get their data from this one. */
static void
check_founder(void)
{
	rivals_check_recovery();
	integrity_require(PART_STATE | PART_HISTORY, NULL, "create a new cluster from",
					  "Use another member, or restore a backup. To continue with what is left of this one, call store.detach() and store.force_new_cluster().");
}

Datum
store_restore_as_new_cluster(PG_FUNCTION_ARGS)
{
	policy_check_superuser("store.restore_as_new_cluster()");
	api_check_write("store.restore_as_new_cluster()");
	check_founder();
	return new_cluster(RECOVER_AS_NEW_CLUSTER, NULL);
}

Datum
store_force_new_cluster(PG_FUNCTION_ARGS)
{
	policy_check_superuser("store.force_new_cluster()");
	api_check_write("store.force_new_cluster()");
	return new_cluster(RECOVER_AS_NEW_CLUSTER, NULL);
}

static uint64
revision_argument(FunctionCallInfo fcinfo, int argno)
{
	api_check_argument(fcinfo, argno, "after_revision");
	if (PG_GETARG_INT64(argno) < 0 || PG_GETARG_INT64(argno) > MAX_BASE_REVISION)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the revision must be between 0 and " INT64_FORMAT, MAX_BASE_REVISION)));
	return (uint64) PG_GETARG_INT64(argno);
}

/* Found a cluster, and return its first revision. */
static Datum
request_founding(const RecoverRequest *request, const char *loss)
{
	RequestId	id;
	Answer		answer;

	request_begin(&id);
	request_call(QUEUED_RECOVER, &id, (const char *) request, sizeof(*request), &answer);
	if (answer.data != NULL)
		ereport(WARNING, (errmsg_internal("%s", loss), errdetail_internal("%s", answer.data)));
	wait_until_attached();
	PG_RETURN_INT64((int64) answer.index);
}

Datum
store_advance_revisions(PG_FUNCTION_ARGS)
{
	RecoverRequest request = {.verb = RECOVER_AS_NEW_CLUSTER, .only_advances = true};

	policy_check_superuser("store_internal.advance_revisions()");
	request.after_revision = revision_argument(fcinfo, 0);
	api_check_write("store_internal.advance_revisions()");
	check_founder();
	return request_founding(&request, "could not keep all data on this node");
}

typedef struct RestoreCheck
{
	const char *path;
	uint64		revision;		/* of the file, if it can be restored */
} RestoreCheck;

static void
check_restore(void *argument)
{
	RestoreCheck *check = argument;

	if (!state_machine_is_empty())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot restore a snapshot on a node that has data"),
				 errhint("Restore it into a new cluster.  To reuse these machines, initialize all members with empty data directories.")));
	check->revision = backup_file_check(check->path).revision;
}

Datum
store_restore_snapshot(PG_FUNCTION_ARGS)
{
	RecoverRequest request = {.verb = RECOVER_AS_NEW_CLUSTER};
	NodeStatus *node = status_copy();
	bool		dry_run;
	RestoreCheck check = {.path = request.snapshot};
	ErrorData  *error;

	policy_check_superuser("store.restore_snapshot()");
	api_check_argument(fcinfo, 0, "path");
	api_check_argument(fcinfo, 1, "dry_run");
	api_check_write("store.restore_snapshot()");
	text_to_cstring_buffer(PG_GETARG_TEXT_PP(0), request.snapshot, sizeof(request.snapshot));
	dry_run = PG_GETARG_BOOL(1);
	if (PG_NARGS() > 2)
		request.after_revision = revision_argument(fcinfo, 2);
	if (!dry_run && node->n_members > 1 && !node->detached)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot restore a snapshot while the cluster has other members"),
				 errhint("Restore it before the others join, or use \"storectl snapshot restore\".")));

	/* The raft worker would wait for the table locks of the check. */
	error = subtransaction_inspect(check_restore, &check);
	if (error != NULL)
		ReThrowError(error);
	if (dry_run)
		PG_RETURN_INT64((int64) check.revision);
	return request_founding(&request, "could not restore all of the snapshot");
}

Datum
store_recover_without_quorum(PG_FUNCTION_ARGS)
{
	policy_check_superuser("store.recover_without_quorum()");
	if (PG_ARGISNULL(0))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("argument \"cluster_id\" must not be null"),
				 errhint("Pass cluster_id of store.status to confirm which cluster is abandoned.")));
	api_check_write("store.recover_without_quorum()");
	check_founder();
	return new_cluster(RECOVER_WITHOUT_QUORUM, PG_GETARG_UUID_P(0));
}
