/*-------------------------------------------------------------------------
 *
 * join.c
 *	  Founding and joining, and what members call on each other.
 *
 * Joining takes two sides.  The session that calls store.join() asks the
 * cluster's leader, over libpq, to admit this node (store_internal.raft_admit()
 * there), has this node's raft worker take on the identity it was given, and
 * waits until the leader has brought it up to date and made it a voter.
 *
 * Every step can be repeated: a join that was interrupted is finished by
 * calling it again.  One that fails before this node has taken on its identity
 * asks the leader to take the learner out of the membership again; after that
 * the learner is there and goes on by itself.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/membership/join.h"

#include "api/membership/member_check.h"
#include "api/membership/members.h"
#include "api/own_node.h"
#include "api/row_builder.h"
#include "base/clock.h"
#include "base/compat.h"
#include "base/conninfo.h"
#include "membership/founding.h"
#include "membership/marker.h"
#include "membership/standing.h"
#include "ipc/worker.h"
#include "miscadmin.h"
#include "consensus/configuration.h"
#include "transport/libpq_options.h"
#include "transport/peer_query.h"
#include "state/log/log_store.h"
#include "state/access/row_policy.h"
#include "ipc/request.h"
#include "ipc/node_status.h"
#include "utils/builtins.h"
#include "utils/uuid.h"

STORE_FUNCTION(store_found);
STORE_FUNCTION(store_raft_admit);
STORE_FUNCTION(store_raft_identity);

/* ------------------------------------------------------------------------
 * Founding
 * ------------------------------------------------------------------------
 */

/*
 * Found a cluster of this node alone, unless clients may take it for a member of
 * another one; called once, by the installation script.
 */
Datum
store_found(PG_FUNCTION_ARGS)
{
	RaftState	state;

	founding_describe_cluster(&state);
	if (store_initial_cluster[0] != '\0')
		state.stage = STAGE_UNJOINED;
	else if (marker_is_set(MARKER_MEMBER))
	{
		state.stage = STAGE_UNJOINED;
		ereport(WARNING,
				(errmsg("this node will not serve requests until it has joined a cluster"),
				 errdetail("The data directory has belonged to a cluster with other members."),
				 errhint("Call store.rejoin() with the address of a member, or store.restore_as_new_cluster() to create a new cluster.")));
	}
	member_check_forget();
	log_store_write_state(&state);
	epoch_begin_at_commit();
	PG_RETURN_VOID();
}

/* ------------------------------------------------------------------------
 * What members call on each other
 * ------------------------------------------------------------------------
 */

/* Return which cluster this is, for a node that asks whether it has reached the right one. */
Datum
store_raft_identity(PG_FUNCTION_ARGS)
{
	PG_RETURN_UUID_P(&cluster_status()->cluster_id);
}

char *
join_ask_identity(const char *conninfo)
{
	PeerRows   *rows = peer_call(conninfo, store_request_timeout,
								 "SELECT store_internal.raft_identity()", 0, NULL);

	if (rows->n_rows != 1 || peer_value(rows, 0) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION),
				 errmsg("the server at \"%s\" did not return a cluster ID",
						conninfo)));
	return peer_value(rows, 0);
}

/* Check that a node that wants to join can be called back, and is the one that asked. */
static void
check_reachable(const char *conninfo, const char *identity)
{
	if (strcmp(join_ask_identity(conninfo), identity) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("\"%s\" is not the address of the joining node",
						conninfo),
				 errhint("Set store.advertise of the joining node to an address under which the members reach it.")));
}

bytea *
cluster_encode_members(const NodeStatus *node)
{
	Membership	membership;

	memset(&membership, 0, sizeof(membership));
	membership.version = status_version();
	for (uint32 i = 0; i < node->n_members; i++)
	{
		(void) membership_add(&membership, &node->members[i].member);
		membership.next_id = Max(membership.next_id, node->members[i].member.id + 1);
	}
	return log_store_encode_membership(&membership);
}

/* Send a request to the raft worker, and repeat it for a while if that is put off. */
static void
call_patiently(QueuedKind kind, const char *data, Size length)
{
	uint64		deadline = monotonic_ms() + store_request_timeout;
	RequestId	id;
	Answer		answer;

	for (;;)
	{
		request_begin(&id);
		request_call(kind, &id, data, length, &answer);
		if (answer.kind != ANSWER_LATER)
			return;
		if (monotonic_ms() >= deadline)
			request_raise(&answer);
		cluster_pause();
	}
}

/* Let a node in as a learner, after any change of the membership that is under way. */
static void
admit(const char *name, const char *conninfo, uint8 understands)
{
	AdmitRequest request;

	memset(&request, 0, sizeof(request));
	strlcpy(request.name, name, sizeof(request.name));
	strlcpy(request.conninfo, conninfo, sizeof(request.conninfo));
	request.understands = understands;
	call_patiently(QUEUED_ADMIT, (char *) &request, sizeof(request));
}

/*
 * Do the leader's side of a join.  Returns this cluster's id, the new member's
 * number, the membership, and the leader's address; elsewhere only the last.
 */
Datum
store_raft_admit(PG_FUNCTION_ARGS)
{
	char	   *name = api_text_argument(fcinfo, 0, "name");
	char	   *conninfo = api_text_argument(fcinfo, 1, "conninfo");
	char	   *identity = api_text_argument(fcinfo, 2, "identity");
	int32		understands = PG_ARGISNULL(3) ? 0 : PG_GETARG_INT32(3);
	NodeStatus *node = palloc0(sizeof(NodeStatus));
	MemberStatus *leader;
	MemberStatus *found = NULL;
	Row			row = {0};

	policy_check_peer();
	api_check_write("store_internal.raft_admit()");
	if (name[0] == '\0' || strlen(name) >= STORE_NAME_SIZE ||
		conninfo[0] == '\0' || strlen(conninfo) >= STORE_CONNINFO_SIZE)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("name or address of the new member is empty or too long")));
	if (understands < 1 || understands > PG_UINT8_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("protocol version is out of range")));

	status_read(node);
	if (node->state == RAFT_LEADER && node->running)
	{
		check_reachable(conninfo, identity);
		admit(name, conninfo, understands);
		status_read(node);
		found = cluster_find(node, 0, name);
		if (found == NULL)
			ereport(ERROR,
					(errcode(ERRCODE_STORE_UNAVAILABLE),
					 errmsg("this node is no longer the leader"),
					 errhint("Call store.join() again.")));
	}

	leader = node->leader == 0 ? NULL : cluster_find(node, node->leader, NULL);
	row_put(&row, UUIDPGetDatum(&node->cluster_id), found == NULL);
	row_put(&row, Int64GetDatum(found ? (int64) found->member.id : 0), found == NULL);
	row_put(&row, found ? PointerGetDatum(cluster_encode_members(node)) : (Datum) 0,
			found == NULL);
	row_put_text(&row, leader ? leader->member.conninfo : NULL);
	return row_return(fcinfo, &row);
}

/* ------------------------------------------------------------------------
 * Joining
 * ------------------------------------------------------------------------
 */

/* What the leader has granted. */
typedef struct Admission
{
	const char *address;		/* where it was asked */
	pg_uuid_t	cluster_id;
	char	   *cluster;		/* the same as text */
	uint64		node_id;
	bytea	   *membership;
	char	   *leader;			/* where the members reach it */
} Admission;

static void
read_admission(PeerRows *rows, const char *address, Admission *admission)
{
	Datum		datum;

	admission->address = address;
	admission->cluster = peer_text(rows, 0);
	datum = DirectFunctionCall1(uuid_in, CStringGetDatum(admission->cluster));
	admission->cluster_id = *DatumGetUUIDP(datum);
	admission->node_id = strtou64(peer_text(rows, 1), NULL, 10);
	datum = DirectFunctionCall1(byteain, CStringGetDatum(peer_text(rows, 2)));
	admission->membership = DatumGetByteaP(datum);
	admission->leader = peer_text(rows, 3);
}

/* Ask at one address.  NULL if no leader answers there, with what was said. */
static PeerRows *
try_admission(const char *address, const char *const *params, ErrorData **error)
{
	MemoryContext caller = CurrentMemoryContext;
	PeerRows   *volatile rows = NULL;

	PG_TRY();
	{
		rows = peer_call(address, store_request_timeout,
						 "SELECT cluster_id, node_id, membership, leader"
						 " FROM store_internal.raft_admit($1, $2, $3, $4)", 4, params);
	}
	PG_CATCH();
	{
		*error = cluster_catch_passing(caller);
	}
	PG_END_TRY();

	return rows;
}

/* Ask the cluster, following pointers to the leader, until it admits us. */
static void
ask_to_be_admitted(const char *conninfo, const char *identity, Admission *admission)
{
	uint64		deadline = monotonic_ms() + store_request_timeout;
	const char *address = conninfo;
	const char *params[4];

	params[0] = settings_node_name();
	params[1] = settings_advertise();
	params[2] = identity;
	params[3] = psprintf("%d", configuration_supported_version());
	for (;;)
	{
		ErrorData  *error = NULL;
		PeerRows   *rows = try_admission(address, params, &error);

		if (rows != NULL && peer_value(rows, 0) != NULL)
		{
			read_admission(rows, address, admission);
			return;
		}
		if (monotonic_ms() >= deadline)
		{
			if (error != NULL)
				ReThrowError(error);
			ereport(ERROR,
					(errcode(ERRCODE_STORE_UNAVAILABLE),
					 errmsg("the cluster at \"%s\" has no leader", conninfo),
					 errhint("Try again when it has one; see store.status there.")));
		}

		/* Go where the leader is, or back to where it may be known. */
		address = conninfo;
		if (rows != NULL && peer_value(rows, 3) != NULL)
			address = peer_value(rows, 3);
		else
			cluster_pause();
	}
}

/* Check that this node reaches the leader where the membership says that it is. */
static void
check_leader_is_reached(const Admission *admission)
{
	char	   *problem;
	PeerRows   *rows = peer_try(admission->leader, store_request_timeout,
								"SELECT store_internal.raft_identity()", 0, NULL, &problem);

	if (rows != NULL &&
		(rows->n_rows != 1 || peer_value(rows, 0) == NULL ||
		 strcmp(peer_value(rows, 0), admission->cluster) != 0))
		problem = "Another cluster answers there.";
	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION),
				 errmsg("cannot join: could not reach the leader at its advertised address \"%s\"",
						admission->leader),
				 errdetail_internal("%s", problem),
				 errhint("Correct store.advertise of the leader, or store.peer_options of this node.")));
}

void
join_adopt(AdoptRequest header, const bytea *membership)
{
	StringInfoData request;

	header.length = VARSIZE(membership) - VARHDRSZ;
	initStringInfo(&request);
	appendBinaryStringInfo(&request, (char *) &header, sizeof(header));
	appendBinaryStringInfo(&request, VARDATA(membership), header.length);
	call_patiently(QUEUED_ADOPT, request.data, request.len);
}

/* Ask the leader, which may be busy with another change, to forget us. */
static void
ask_to_be_forgotten(const Admission *admission)
{
	uint64		deadline = monotonic_ms() + store_request_timeout;
	const char *params[1] = {psprintf(UINT64_FORMAT, admission->node_id)};

	for (;;)
	{
		PeerRows   *rows = peer_call(admission->address, store_request_timeout,
									 "SELECT done, message"
									 " FROM store_internal.raft_steer('withdraw', $1)", 1, params);

		if (strcmp(peer_text(rows, 0), "t") == 0)
			return;
		if (monotonic_ms() >= deadline)
			ereport(ERROR,
					(errcode(ERRCODE_STORE_UNAVAILABLE),
					 errmsg_internal("%s", peer_text(rows, 1))));
		cluster_pause();
	}
}

/*
 * Ask the leader to take the learner out again, without hiding the error on its
 * way to the user.
 */
static void
withdraw(const Admission *admission)
{
	MemoryContext caller = CurrentMemoryContext;

	PG_TRY();
	{
		ask_to_be_forgotten(admission);
	}
	PG_CATCH();
	{
		ErrorData  *error = take_error(caller);

		ereport(WARNING,
				(errmsg("could not withdraw this node from the cluster, where it remains a learner"),
				 errdetail_internal("%s", error->message),
				 errhint("Call store.join() again, or store.remove_member('%s') on a member.",
						 settings_node_name())));
	}
	PG_END_TRY();
}

/* Take on the identity.  If that fails for certain, the leader is asked to take it back. */
static void
enter(const Admission *admission, const pg_uuid_t *token)
{
	AdoptRequest request = {
		.token = *token, .cluster_id = admission->cluster_id, .node_id = admission->node_id
	};
	MemoryContext caller = CurrentMemoryContext;

	PG_TRY();
	{
		check_leader_is_reached(admission);
		member_check_forget();
		join_adopt(request, admission->membership);
	}
	PG_CATCH();
	{
		ErrorData  *error = take_error(caller);

		if (error->sqlerrcode != ERRCODE_STORE_UNKNOWN)
			withdraw(admission);
		ReThrowError(error);
	}
	PG_END_TRY();
}

/* Check the address, without a statement in the server log that shows its password. */
void
join_check_address(const char *conninfo)
{
	const char *problem = conninfo_problem(conninfo, false);

	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("cannot join: the connection string is not the address of a member"),
				 errdetail("%s", problem),
				 errhint(CONNINFO_HINT),
				 errhidestmt(true),
				 errhidecontext(true)));
	libpq_trust_address(conninfo);
}

void
join_as_learner(const char *conninfo, const pg_uuid_t *token)
{
	Admission	admission;

	ask_to_be_admitted(conninfo, cluster_id_text(token), &admission);
	enter(&admission, token);
}

void
join_finish(void)
{
	NodeStatus *node = cluster_await_running();
	List	   *findings;

	cluster_await_own_vote(&node->cluster_id, node->node_id);
	member_check_run();
	findings = status_copy_with_problems()->problems[PROBLEM_MEMBER_CHECK];
	if (problem_list_include(findings, HEALTH_GRANTS_DIFFER))
		ereport(WARNING,
				(errmsg("this node has joined, but its local grants differ from those of other members"),
				 errhint("Create the roles and grants that store.problems lists.")));
}
