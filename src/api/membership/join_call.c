/*-------------------------------------------------------------------------
 *
 * join_call.c
 *	  store.join(): check that this node may join, and choose how.
 *
 * A node with a declared cluster enters as in rejoin.c, and any other as in join.c.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include "api/membership/join.h"
#include "api/own_node.h"
#include "api/membership/rejoin.h"
#include "api/api.h"
#include "membership/standing.h"
#include "base/compat.h"
#include "state/access/row_policy.h"
#include "transport/peer_query.h"

STORE_FUNCTION(store_join);

/* Within one cluster, tell this node from a former member, which has another member ID. */
static bool
is_own_address(const char *conninfo, const NodeStatus *node)
{
	char	   *problem;
	PeerRows   *rows = peer_try(conninfo, store_request_timeout,
								"SELECT split_part(instance, '/', 2) FROM store_internal.raft_probe()",
								0, NULL, &problem);

	return rows == NULL || strtou64(peer_text(rows, 0), NULL, 10) == node->node_id;
}

/*
 * Check that this is a cluster of its own with nothing in it, before another
 * admits it.  The raft worker looks again, when nothing can come in between.
 */
static void
check_may_join(const char *conninfo, const NodeStatus *node, bool same_cluster)
{
	if (same_cluster && !node->unjoined && node->n_members == 1 &&
		!is_own_address(conninfo, node))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot join: \"%s\" is a former member of this node's cluster", conninfo),
				 errhint("To add it again, call store.rejoin() there with the address of this node.")));
	if (same_cluster)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("cannot join: \"%s\" is this node itself", conninfo),
				 errhint("Give the address of a member of the cluster to join.")));
	if (node->n_members > 1 && !node->unjoined)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot join: this node is already a member of another cluster"),
				 errhint("Call store.leave(), and then store.rejoin() with the address of the new cluster.")));
	if (pg_atomic_read_u64(&progress->last_event) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot join: the store of this node is not empty"),
				 errdetail("Joining a cluster would replace its resources and history."),
				 errhint("Drop and create the extension on this node to empty it.")));
}

Datum
store_join(PG_FUNCTION_ARGS)
{
	char	   *conninfo = api_text_argument(fcinfo, 0, "conninfo");
	NodeStatus *node;
	bool		same_cluster;

	policy_check_superuser("store.join()");
	join_check_address(conninfo);
	api_check_write("store.join()");
	(void) bootstrap_lock(true);
	node = cluster_await_running();
	if (standing_joins_by_itself())
	{
		/* It may have pledged, or have a former self to replace. */
		rejoin(conninfo);
		PG_RETURN_VOID();
	}
	same_cluster = strcmp(join_ask_identity(conninfo), cluster_id_text(&node->cluster_id)) == 0;

	/* A repeated call only waits. */
	if (!same_cluster || node->n_members == 1 || node->unjoined)
	{
		check_may_join(conninfo, node, same_cluster);
		join_as_learner(conninfo, &node->cluster_id);
	}
	join_finish();
	PG_RETURN_VOID();
}
