/*-------------------------------------------------------------------------
 *
 * cluster_worker.c
 *	  The cluster worker, which joins a cluster, repairs this member, and checks the others.
 *
 * The launcher starts it on demand.  It waits for other servers, which the raft
 * worker must not do.  For that reason it also does not lock the extension as the
 * other workers do: they would queue up behind a DROP EXTENSION that waits for it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include "access/xact.h"
#include "api/membership/bootstrap.h"
#include "api/membership/member_check.h"
#include "api/own_node.h"
#include "api/membership/probe.h"
#include "api/membership/repair.h"
#include "api/membership/rivals.h"
#include "membership/reserved_connections.h"
#include "membership/standing.h"
#include "base/clock.h"
#include "ipc/worker.h"
#include "storage/ipc.h"
#include "utils/memutils.h"

/* The pause between attempts to join grows by the first, up to the second. */
#define RETRY_STEP_MS	100
#define MAX_RETRY_MS	2000

extern PGDLLEXPORT void store_cluster_main(Datum arg);

/* Show an error in store.status, and log it unless it is the same as last time. */
static void
report_waiting(const ErrorData *error)
{
	const NodeStatus *before = status_copy();

	status_set_problem(WORKER_CLUSTER, HEALTH_JOIN_WAITING, bootstrap_describe(error));
	if (strcmp(before->problems[WORKER_CLUSTER], status_copy()->problems[WORKER_CLUSTER]) != 0)
		ereport(LOG,
				(errmsg("waiting to join the cluster: %s", error->message),
				 error->detail ? errdetail_internal("%s", error->detail) : 0,
				 error->hint ? errhint("%s", error->hint) : 0));
}

static void
try_joining(MemoryContext context)
{
	PG_TRY();
	{
		const NodeStatus *node;

		worker_begin("joining the declared cluster");
		(void) bootstrap_lock(true);
		worker_check();
		node = cluster_await_running();
		if (node->unjoined)
			bootstrap_enter(node, repair_contact(node));
		worker_commit();
		status_clear_problem(WORKER_CLUSTER);
	}
	PG_CATCH();
	{
		report_waiting(take_error(context));
		AbortCurrentTransaction();
	}
	PG_END_TRY();
	MemoryContextSwitchTo(TopMemoryContext);
	MemoryContextReset(context);
}

static void
check_cluster(void)
{
	long		again_ms;

	worker_begin("meeting members");

	/* On a full server, a newly granted role cannot connect to make itself known. */
	reserved_connections_read_roles();
	again_ms = rivals_check();
	worker_commit();
	if (standing_published() == STANDING_JOINED)
	{
		worker_begin("checking the members");
		member_check_run();
		worker_commit();
	}
	if (again_ms >= 0 && pg_atomic_read_u64(&progress->check_due_ms) > monotonic_ms() + again_ms)
		pg_atomic_write_u64(&progress->check_due_ms, monotonic_ms() + again_ms);
}

void
store_cluster_main(Datum arg)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "store cluster worker",
												  ALLOCSET_DEFAULT_SIZES);
	long		pause_ms = 0;

	worker_connect(WORKER_CLUSTER, "local");
	worker_enter_epoch();
	repair_tend();
	worker_check();
	while (standing_joins_by_itself())
	{
		try_joining(context);
		pause_ms = Min(pause_ms + RETRY_STEP_MS, MAX_RETRY_MS);
		worker_sleep(pause_ms);
		worker_check();
		repair_tend();
	}
	check_cluster();
	proc_exit(0);
}
