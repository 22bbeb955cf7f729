/*-------------------------------------------------------------------------
 *
 * bootstrap.c
 *	  How an empty node founds or enters a cluster.
 *
 * An unjoined node (membership/standing.h) cannot tell a first start from a lost
 * disk.  It must neither found a second cluster, nor vote under an identity
 * whose votes and acknowledgements it has forgotten.  No timeout is part of the
 * arguments below: an unreachable node only causes waiting.
 *
 * Tokens.  A node draws a random token whenever it becomes unjoined, and so does
 * a clone of it.  Its raft worker changes its identity only by a durable
 * compare-and-swap on the token, so a decision based on an outdated observation
 * has no effect.
 *
 * Founding.  Only the first node in store.initial_cluster founds:
 *
 *   1. It reads the tokens of all listed nodes.  All must be unjoined.
 *   2. It draws a cluster id X and has every listed node, itself first, swap
 *      the token from step 1 for X.  This is the node's pledge.  A node refuses
 *      if its own list differs, or if it is not the node that the entry names.
 *   3. When all have pledged, it becomes a member of X, whose initial
 *      configuration has every listed node as a voter.
 *
 * Any other node with token X takes its seat when it sees a member of X.
 *
 * Tokens never recur, so every listed node was unjoined throughout the time
 * between its steps 1 and 2, and all were unjoined at once when step 2 began.
 * One round would not show that, because data can move between nodes while they
 * are asked.  Thus no earlier cluster has a member among them.  Nor can it gain
 * one: an admission or a seat that was offered before the pledge quotes the old
 * token.  X commits nothing without a majority of the list, so losing the
 * founder loses no write.  Each seat is taken at most once, because pledges
 * precede the founding and a node that is wiped later never has token X again.
 *
 * The argument covers the listed nodes only, and the list may be outdated.  So
 * the founder pauses before step 2, and a node refuses to pledge while members
 * call it.  If their cluster has a leader, the node enters that one instead.  This
 * does depend on time; rivals.c stops a cluster that was founded in a partition.
 *
 * Replacement.  Every other unjoined node enters as a learner with a new member
 * id, after the leader has removed the member of the same name.  Both are
 * ordinary membership changes: to Raft the former self is a member that crashed,
 * and the remaining voters must form a quorum without it.  If they cannot, the
 * node waits for an operator.  So that a duplicate name cannot evict a working
 * member, the leader first connects to the member's recorded address, and must
 * find there the very server that asks, with its identity unchanged.  It then
 * removes by id, so a delayed request cannot remove the successor.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/membership/bootstrap.h"

#include "api/membership/join.h"
#include "api/membership/members.h"
#include "api/own_node.h"
#include "api/membership/probe.h"
#include "api/api.h"
#include "membership/standing.h"
#include "base/compat.h"
#include "ipc/callers.h"
#include "state/log/log_store.h"
#include "state/access/row_policy.h"
#include "utils/builtins.h"

STORE_FUNCTION(store_raft_evict);
STORE_FUNCTION(store_raft_pledge);

/* ------------------------------------------------------------------------
 * Founding
 * ------------------------------------------------------------------------
 */

static void
bootstrap_refuse_founding(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_STORE_UNAVAILABLE),
			 errmsg("cannot found a cluster: members of an existing one call node \"%s\" as their member",
					settings_node_name()),
			 errhint("If they have lost quorum, run \"storectl recover\". If their cluster is obsolete, stop them.")));
}

Datum
store_raft_pledge(PG_FUNCTION_ARGS)
{
	char	   *name = api_text_argument(fcinfo, 0, "name");
	Membership *declared = bootstrap_declared_membership();
	bytea	   *membership = log_store_encode_membership(declared);
	const Member *self = membership_find_name(declared, name);
	AdoptRequest request = {
		.token = *PG_GETARG_UUID_P(1), .cluster_id = *PG_GETARG_UUID_P(2), .is_pledge = true
	};

	policy_check_peer();
	api_check_write("store_internal.raft_pledge()");
	if (self == NULL ||
		!DatumGetBool(DirectFunctionCall2(byteaeq, PointerGetDatum(membership),
										  PG_GETARG_DATUM(3))))
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("store.initial_cluster differs on node \"%s\"", name),
				 errdetail("Its value there is \"%s\".", store_initial_cluster),
				 errhint("List the same members in the same order on all nodes, and install the same release on them.")));
	if (strcmp(name, settings_node_name()) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("the node listed as \"%s\" in store.initial_cluster is named \"%s\"",
						name, settings_node_name()),
				 errhint("Correct store.node_name or store.initial_cluster.")));
	if (standing_published() == STANDING_UNJOINED && callers_called_recently())
		bootstrap_refuse_founding();
	request.node_id = self->id;
	join_adopt(request, membership);
	PG_RETURN_VOID();
}

/* Found the declared cluster if this node is its first member and all are unjoined. */
static bool
try_founding(const NodeStatus *node, List *probes)
{
	Membership *declared = bootstrap_declared_membership();
	AdoptRequest request = {.node_id = declared->members[0].id};
	bytea	   *membership;
	ListCell   *cell;

	foreach(cell, probes)
	{
		const Probe *probe = lfirst(cell);

		/* Former members that are no longer listed need not answer. */
		if (!probe->unjoined &&
			(foreach_current_index(cell) < declared->n_members || probe->problem == NULL))
			return false;
	}
	if (declared->n_members == 0 || !bootstrap_is_self(node, linitial(probes)))
		return false;

	/* All listed nodes accept peers now.  A call to any of them fails its pledge. */
	(void) bootstrap_await_call();

	request.cluster_id = cluster_id_draw(NULL, GetCurrentTimestamp());
	request.token = request.cluster_id;
	membership = log_store_encode_membership(declared);
	for (int i = 0; i < declared->n_members; i++)
	{
		const Probe *probe = list_nth(probes, i);
		const char *params[] = {
			declared->members[i].name, probe->cluster_id, cluster_id_text(&request.cluster_id),
			DatumGetCString(DirectFunctionCall1(byteaout, PointerGetDatum(membership)))
		};

		(void) peer_call(probe->conninfo, store_request_timeout,
						 "SELECT store_internal.raft_pledge($1, $2, $3, $4)",
						 lengthof(params), params);
	}
	join_adopt(request, membership);
	ereport(LOG,
			(errmsg("founded cluster %s from store.initial_cluster",
					cluster_id_text(&request.cluster_id))));
	return true;
}

/* Become the voter that this node has pledged to be, if that cluster was founded. */
static bool
try_taking_seat(const NodeStatus *node, List *probes)
{
	AdoptRequest request = {
		.token = node->cluster_id, .cluster_id = node->cluster_id, .node_id = node->node_id
	};
	ListCell   *cell;

	foreach(cell, probes)
	{
		const Probe *probe = lfirst(cell);

		if (probe->problem == NULL && !probe->unjoined &&
			strcmp(probe->cluster_id, cluster_id_text(&node->cluster_id)) == 0)
		{
			join_adopt(request, cluster_encode_members(node));
			return true;
		}
	}
	return false;
}

/* ------------------------------------------------------------------------
 * Replacement
 * ------------------------------------------------------------------------
 */

/* Return NULL if that instance answers at an address, else what happens there. */
static const char *
call_back(const char *conninfo, const char *instance)
{
	const Probe *probe = probe_node(conninfo);

	if (probe->problem != NULL)
		return probe->problem;
	return strcmp(probe->instance, instance) == 0 ? NULL : "another node responds";
}

/*
 * Succeeds only if the cluster has a quorum, can reach the caller, and has committed a
 * membership without its name.  The caller's data is dispensable from then on.
 */
Datum
store_raft_evict(PG_FUNCTION_ARGS)
{
	char	   *name = api_text_argument(fcinfo, 1, "name");
	char	   *conninfo = api_text_argument(fcinfo, 2, "conninfo");
	char	   *instance = api_text_argument(fcinfo, 3, "instance");
	const MemberStatus *former;
	const char *problem;
	NodeStatus *node;

	policy_check_peer();
	api_check_write("store_internal.raft_evict()");
	(void) api_barrier();
	node = cluster_status();
	if (node->state != RAFT_LEADER || node->next_id == 0 ||
		memcmp(&node->cluster_id, PG_GETARG_UUID_P(0), sizeof(pg_uuid_t)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_UNAVAILABLE),
				 errmsg("the leader or the membership of the cluster is changing"),
				 errhint("Try again.")));

	problem = call_back(conninfo, instance);
	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION),
				 errmsg("the leader could not reach node \"%s\" at \"%s\": %s",
						name, conninfo, problem),
				 errhint("Check store.advertise, pg_hba.conf and store.grant_peer() on the joining node.")));

	former = cluster_find(node, 0, name);
	if (former == NULL)
		PG_RETURN_VOID();
	if (strcmp(former->member.conninfo, conninfo) != 0)
		problem = call_back(former->member.conninfo, instance);
	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("the cluster already has a member named \"%s\" at another address", name),
				 errdetail("Its address is \"%s\" (%s).", former->member.conninfo, problem),
				 errhint("To replace it, call store.remove_member(%s) on a member. Otherwise, change store.node_name on the joining node.",
						 quote_literal_cstr(name))));
	cluster_evict(former->member.id);
	ereport(LOG, (errmsg("removed member \"%s\" so that it can rejoin", name)));
	PG_RETURN_VOID();
}

void
bootstrap_evict_self(const NodeStatus *node, const char *name, const Probe *contact)
{
	const char *params[] = {contact->cluster_id, name, settings_advertise(), own_instance(node)};

	/* Leave time for a callback that fails, in order to learn why. */
	(void) peer_call(contact->leader, Max(store_request_timeout, 2 * ASK_TIMEOUT_MS),
					 "SELECT store_internal.raft_evict($1, $2, $3, $4)", lengthof(params), params);
}

/* Add the cluster that claims this node, unless the list leads to a leader. */
static List *
add_claimant(List *probes)
{
	char	   *claimant = callers_claimant();
	Probe	   *probe;
	ListCell   *cell;

	foreach(cell, probes)
	{
		if (((Probe *) lfirst(cell))->leader != NULL)
			return probes;
	}
	if (claimant == NULL)
		return probes;
	probe = probe_node(claimant);
	return probe->leader != NULL ? lappend(probes, probe) : probes;
}

void
bootstrap_enter(const NodeStatus *node, const char *conninfo)
{
	List	   *probes = bootstrap_probe(node, conninfo);
	const Probe *contact;

	if (conninfo == NULL)
		probes = add_claimant(probes);
	if (try_taking_seat(node, probes) || (conninfo == NULL && try_founding(node, probes)))
		return;
	contact = bootstrap_find_leader(probes);
	bootstrap_evict_self(node, settings_node_name(), contact);
	join_as_learner(contact->leader, &node->cluster_id);
}
