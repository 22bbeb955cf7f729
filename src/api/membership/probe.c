/*-------------------------------------------------------------------------
 *
 * probe.c
 *	  Asking the declared and the known members who they are.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/membership/probe.h"

#include "access/xlog.h"
#include "api/own_node.h"
#include "api/row_builder.h"
#include "base/clock.h"
#include "base/compat.h"
#include "base/initial_cluster.h"
#include "ipc/callers.h"
#include "miscadmin.h"
#include "state/access/row_policy.h"
#include "utils/guc.h"

STORE_FUNCTION(store_raft_probe);

StaticAssertDecl(MAX_DECLARED_MEMBERS == RAFT_MAX_MEMBERS, "every cluster can be declared");

Membership *
bootstrap_declared_membership(void)
{
	Membership *membership = palloc0(sizeof(Membership));
	InitialCluster cluster;

	(void) initial_cluster_parse(store_initial_cluster, &cluster);
	membership->version = OLDEST_COMMAND_VERSION;	/* the leader raises it */
	membership->next_id = 1;
	for (int i = 0; i < cluster.n_members; i++)
	{
		Member		member = {.id = membership->next_id++, .role = RAFT_VOTER};

		strlcpy(member.name, cluster.members[i].name, sizeof(member.name));
		strlcpy(member.conninfo, initial_cluster_conninfo(&cluster.members[i]),
				sizeof(member.conninfo));
		(void) membership_add(membership, &member);
	}
	return membership;
}

char *
own_instance(const NodeStatus *node)
{
	return psprintf("%s/" UINT64_FORMAT "/" UINT64_FORMAT "/" INT64_FORMAT,
					cluster_id_text(&node->cluster_id), node->node_id,
					GetSystemIdentifier(), PgStartTime);
}

bool
bootstrap_is_self(const NodeStatus *node, const Probe *probe)
{
	return probe->problem == NULL && strcmp(probe->instance, own_instance(node)) == 0;
}

bool
bootstrap_is_twin(const NodeStatus *node, const Probe *probe)
{
	char	   *identity = psprintf("%s/" UINT64_FORMAT "/", cluster_id_text(&node->cluster_id),
									node->node_id);

	return probe->problem == NULL && !bootstrap_is_self(node, probe) &&
		strncmp(probe->instance, identity, strlen(identity)) == 0;
}

NodeStatus *
bootstrap_probed_status(void)
{
	NodeStatus *node = status_copy();
	int			log_level = MY_LOG_MIN_MESSAGES;

	if (node->running)
		return node;
	MY_LOG_MIN_MESSAGES = PANIC;
	ereport(ERROR,
			(MY_LOG_MIN_MESSAGES = log_level,
			 errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the store is not running on this server"),
			 errhint("See store.status and the server log.")));
}

Datum
store_raft_probe(PG_FUNCTION_ARGS)
{
	NodeStatus *node;
	MemberStatus *leader;
	Row			row = {0};

	policy_check_peer();
	node = bootstrap_probed_status();
	leader = cluster_find(node, node->leader, NULL);
	row_put_text(&row, own_instance(node));
	row_put(&row, UUIDPGetDatum(&node->cluster_id), false);
	row_put_bool(&row, node->unjoined);
	row_put_text(&row, leader ? leader->member.conninfo : NULL);
	row_put_bool(&row, !node->detached && !node->removed);
	return row_return(fcinfo, &row);
}

PeerRows *
bootstrap_ask_with(const char *conninfo, int timeout_ms, const char *query,
				   int n_params, const char *const *params, ErrorData **error)
{
	MemoryContext caller = CurrentMemoryContext;
	PeerRows   *volatile rows = NULL;

	PG_TRY();
	{
		rows = peer_call(conninfo, Min(store_request_timeout, timeout_ms), query, n_params, params);
	}
	PG_CATCH();
	{
		*error = take_error(caller);
		if ((*error)->sqlerrcode == ERRCODE_QUERY_CANCELED)
			ReThrowError(*error);
	}
	PG_END_TRY();
	return rows;
}

PeerRows *
bootstrap_ask(const char *conninfo, const char *query, ErrorData **error)
{
	return bootstrap_ask_with(conninfo, ASK_TIMEOUT_MS, query, 0, NULL, error);
}

char *
bootstrap_describe(const ErrorData *error)
{
	const char *detail = error->detail ? error->detail : "";

	return psprintf("%s%s%.*s", error->message, error->detail ? ": " : "",
					(int) strcspn(detail, "\n"), detail);
}

Probe *
probe_node(const char *conninfo)
{
	Probe	   *probe = palloc0(sizeof(Probe));
	ErrorData  *error = NULL;
	PeerRows   *rows = bootstrap_ask(conninfo,
									 "SELECT instance, cluster_id, unjoined, leader, ready"
									 " FROM store_internal.raft_probe()", &error);

	probe->conninfo = conninfo;
	if (error != NULL)
	{
		probe->problem = bootstrap_describe(error);
		return probe;
	}
	probe->instance = peer_text(rows, 0);
	probe->cluster_id = peer_text(rows, 1);
	probe->unjoined = strcmp(peer_text(rows, 2), "t") == 0;
	probe->leader = peer_value(rows, 3);
	probe->is_ready = strcmp(peer_text(rows, 4), "t") == 0;
	return probe;
}

/* The declared members come first, in their order. */
List *
bootstrap_probe(const NodeStatus *node, const char *conninfo)
{
	Membership *declared = bootstrap_declared_membership();
	List	   *probes = NIL;

	if (conninfo != NULL)
		return list_make1(probe_node(conninfo));
	for (uint32 i = 0; i < declared->n_members; i++)
		probes = lappend(probes, probe_node(declared->members[i].conninfo));
	for (uint32 i = 0; i < node->n_members; i++)
	{
		const Member *member = &node->members[i].member;

		if (strcmp(member->name, node->name) != 0 &&
			membership_find_name(declared, member->name) == NULL)
			probes = lappend(probes, probe_node(member->conninfo));
	}
	if (probes == NIL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node does not know any other member"),
				 errhint("Pass the address of a member to store.rejoin().")));
	return probes;
}

const Probe *
bootstrap_find_leader(List *probes)
{
	const Probe *found = NULL;
	StringInfoData detail;
	ListCell   *cell;

	initStringInfo(&detail);
	foreach(cell, probes)
	{
		const Probe *probe = lfirst(cell);

		if (probe->problem != NULL)
			appendStringInfo(&detail, " Node \"%s\" did not respond (%s).",
							 probe->conninfo, probe->problem);
		else if (probe->leader == NULL)
			appendStringInfo(&detail, " Node \"%s\" %s.", probe->conninfo,
							 probe->unjoined ? "is empty" : "knows no leader");
		else if (found == NULL)
			found = probe;
		else if (strcmp(found->cluster_id, probe->cluster_id) != 0)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("nodes \"%s\" and \"%s\" belong to different clusters",
							found->conninfo, probe->conninfo),
					 errhint("Pass the address of a member of the right cluster to store.rejoin().")));
	}
	if (found == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_UNAVAILABLE),
				 errmsg("could not find a cluster with a leader"),
				 errdetail_internal("%s", detail.data + 1),
				 errhint("A new cluster needs all nodes of store.initial_cluster, and an existing one needs a quorum. After permanent quorum loss, call store.recover_without_quorum() on a surviving member.")));
	return found;
}

bool
bootstrap_await_call(void)
{
	uint64		deadline = monotonic_ms() + CALL_INTERVAL_MS;

	while (!callers_called_recently() && monotonic_ms() < deadline)
		cluster_pause();
	return callers_called_recently();
}
