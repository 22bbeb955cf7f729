/*-------------------------------------------------------------------------
 *
 * rejoin.c
 *	  store.rejoin(): rebuild this member from the rest of its cluster.
 *
 * The order of the steps protects the data.  The leader first commits the removal
 * of this member, which proves that a quorum has every acknowledged write without
 * it.  Only then are the local tables emptied, and the node enters like any
 * unjoined one (bootstrap.c).  If the cluster has no quorum, nothing is discarded:
 * this node may hold the last copy.
 *
 * Every step is durable, and the next one follows from the state of the node, so
 * a call that was interrupted is resumed by calling again.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/membership/rejoin.h"

#include "api/membership/bootstrap.h"
#include "api/membership/join.h"
#include "api/own_node.h"
#include "api/membership/probe.h"
#include "api/membership/rivals.h"
#include "api/api.h"
#include "membership/standing.h"
#include "base/clock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "state/access/row_policy.h"

STORE_FUNCTION(store_rejoin);

/* Time between attempts, each of which connects to every member. */
#define RETRY_MS	300

static bool
takes_part(const NodeStatus *node)
{
	return !node->detached && !node->removed;
}

/* Another cluster need not have this node's data, so only an operator can choose it. */
static void
check_other_cluster(const NodeStatus *node, const Probe *contact, bool was_named)
{
	if (takes_part(node) && node->leader != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot rejoin: this node is an active member of another cluster"),
				 errhint("Call store.leave() first.")));
	if (!was_named)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot rejoin: node \"%s\" belongs to a different cluster",
						contact->conninfo),
				 errhint("To discard the data of this node and join that cluster, pass its address to store.rejoin().")));
}

/*
 * Refuse new requests, and give running ones time to finish: a read that has
 * passed api_check_serving() should not go on to find the tables empty.
 */
static void
drain_requests(void)
{
	uint64		deadline = monotonic_ms() + store_max_apply_delay;
	VirtualTransactionId *running;
	int			n_running;

	(void) pg_atomic_exchange_u32(&progress->standing, STANDING_RESETTING);
	running = GetCurrentVirtualXIDs(InvalidTransactionId, true, false,
									PROC_IS_AUTOVACUUM | PROC_IN_VACUUM, &n_running);
	for (int i = 0; i < n_running; i++)
	{
		while (!VirtualXactLock(running[i], false) && monotonic_ms() < deadline)
			cluster_pause();
	}
}

void
rejoin_discard(const NodeStatus *node, const char *name, const Probe *contact)
{
	bootstrap_evict_self(node, name, contact);
	ereport(NOTICE, (errmsg("the cluster has a quorum without this node; discarding local data")));
	drain_requests();
	(void) recover_decide(RECOVER_RESET, NULL);
}

static void
leave_and_reset(const NodeStatus *node, const char *conninfo)
{
	const Probe *contact = bootstrap_find_leader(bootstrap_probe(node, conninfo));

	if (strcmp(contact->cluster_id, cluster_id_text(&node->cluster_id)) != 0)
		check_other_cluster(node, contact, conninfo != NULL);
	else if (conninfo == NULL)
		rivals_check_discarding(node, contact->leader);

	/* A detached node with a new name is a clone, which must leave its original alone. */
	rejoin_discard(node, takes_part(node) ? node->name : settings_node_name(), contact);
}

/* Take the next step.  Returns NULL, or an error after which to try again. */
static ErrorData *
try_step(const NodeStatus *node, const char *conninfo)
{
	MemoryContext caller = CurrentMemoryContext;
	ErrorData  *volatile error = NULL;

	PG_TRY();
	{
		if (node->unjoined)
			bootstrap_enter(node, conninfo);
		else
			leave_and_reset(node, conninfo);
	}
	PG_CATCH();
	{
		error = take_error(caller);

		/* An unknown outcome (RS500) is not retried: it is also how a cancel is reported. */
		if (error->sqlerrcode != ERRCODE_STORE_UNAVAILABLE &&
			ERRCODE_TO_CATEGORY(error->sqlerrcode) != ERRCODE_CONNECTION_EXCEPTION)
			ReThrowError(error);
	}
	PG_END_TRY();
	return error;
}

/* Reset the node, or give it an identity if it is unjoined, retrying for a while. */
static void
step(const NodeStatus *node, const char *conninfo)
{
	uint64		deadline = cluster_patience_from(monotonic_ms());
	bool		was_unjoined = node->unjoined;
	const char *reported = "";
	ErrorData  *error;

	while (node->unjoined == was_unjoined && (error = try_step(node, conninfo)) != NULL)
	{
		uint64		retry_at = monotonic_ms() + RETRY_MS;

		if (retry_at >= deadline)
			ReThrowError(error);
		if (strcmp(reported, error->message) != 0)
			ereport(NOTICE, (errmsg("waiting: %s", error->message)));
		reported = error->message;
		while (monotonic_ms() < retry_at)
			cluster_pause();
		node = cluster_await_running();
	}
}

void
rejoin(const char *conninfo)
{
	NodeStatus *node = cluster_await_running();
	bool		is_resumed = node->unjoined ||
		(takes_part(node) && node->leader != 0 && standing_published() == STANDING_CATCHING_UP);

	if (takes_part(node) && node->n_members == 1 && node->members[0].member.id == node->node_id)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot rejoin: this node is the only member of its cluster"),
				 errhint("Use store.join() to add a new, empty node to a cluster.")));

	(void) bootstrap_lock(true);
	node = cluster_await_running();
	if (!is_resumed && !node->unjoined)
	{
		step(node, conninfo);
		node = cluster_await_running();
	}
	if (node->unjoined)
		step(node, conninfo);
	join_finish();
}

Datum
store_rejoin(PG_FUNCTION_ARGS)
{
	char	   *conninfo = api_optional_text(fcinfo, 0);

	policy_check_superuser("store.rejoin()");
	if (conninfo != NULL)
		join_check_address(conninfo);
	api_check_rebuild("store.rejoin()");
	rejoin(conninfo);
	PG_RETURN_VOID();
}
