/*-------------------------------------------------------------------------
 *
 * rivals.c
 *	  Second clusters, clones and forked logs.
 *
 * Raft assumes that a member exists once and remembers everything.  Wiped, cloned
 * and restored disks break that, and only the other servers can tell.  So a node
 * meets every member with which it is not in good contact: it says who it is, and
 * learns who answers at that address (store_internal.raft_meet()).
 *
 * A node only ever stops itself, and it keeps its tables.  The evidence must be at
 * an address that its own cluster uses, so nothing at another address can stop it.
 *
 * Second founding.  A new one-member cluster stops when a cluster with a leader
 * claims its address.  A stray member has no leader, and a restored, grown or old
 * cluster does not yield.  bootstrap.c avoids most such foundings.  A recovered cluster
 * also claims the addresses of the declared members that it has not rebuilt yet.
 *
 * Second recovery.  A successor retires its predecessor by refusing its messages
 * (consensus/message_check.c).  Two successors of one cluster exchange none, but
 * have each other's addresses in store.initial_cluster.  One without a majority of
 * that list stops for one that has a majority, or is later.
 *
 * Revoked keys.  A successor that has revoked the keys of lost members does not let
 * them log in, so it names itself in the refusal.  No server whose own key we have
 * revoked gets that far (transport/revocation_list.h).
 *
 * Clones.  The first message of a new incarnation fences the earlier one, so a
 * member sends nothing until it has been called at its address (ipc/callers.h).  If
 * it has moved or was removed, no call will come: it then speaks unless a twin
 * answers at an address that is recorded for it.
 *
 * Forks.  Only an operator can choose between two histories.  Both sides report
 * the fork, and the functions that would discard a side refuse.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/membership/rivals.h"

#include "api/membership/log_position.h"
#include "api/own_node.h"
#include "api/membership/probe.h"
#include "api/api.h"
#include "api/row_builder.h"
#include "base/compat.h"
#include "base/conninfo.h"
#include "ipc/callers.h"
#include "consensus/detach_reason.h"
#include "state/access/row_policy.h"

STORE_FUNCTION(store_raft_meet);

/* After this time, a cluster that was founded empty counts as established. */
#define PROBATION_SECONDS	3600

#define MEET_TIMEOUT_MS		2000
#define MEET_AGAIN_MS		3000

/* The raft worker does not call a node that is only declared, so meetings must be as frequent. */
#define CALL_AGAIN_MS		(CALL_INTERVAL_MS / 2)

#define COMPARE_HINT	"\"storectl recover\" compares the members, and shows what each choice loses."

/* Who answers at an address, as seen from this node. */
typedef struct Meeting
{
	const Member *member;		/* who should */
	pg_uuid_t	cluster_id;		/* these two are also set by a refusal that names a cluster */
	bool		takes_part;
	bool		has_answered;	/* as a joined node; else the rest is unset */
	bool		has_leader;
	uint32		n_voters;
	const char *our_address;	/* in its membership; NULL: this node is not in it */
	bool		is_compared;	/* the same cluster, and both logs are readable */
	LogPosition ours;
	LogPosition theirs;
} Meeting;

static bool
takes_part(const NodeStatus *node)
{
	return !node->detached && !node->removed;
}

/* ------------------------------------------------------------------------
 * Being met
 * ------------------------------------------------------------------------
 */

static bool
is_on_probation(const NodeStatus *node)
{
	return takes_part(node) && node->n_members == 1 && node->node_id == 1 && node->next_id == 2 &&
		!cluster_id_is_recovered(&node->cluster_id) &&
		cluster_id_age_seconds(&node->cluster_id, GetCurrentTimestamp()) < PROBATION_SECONDS;
}

/* Another cluster has a leader, and has a member of that name at the address of this node. */
static void
accept_claim(const NodeStatus *node, const pg_uuid_t *cluster_id, const char *name,
			 const char *claimant)
{
	if (strcmp(name, settings_node_name()) == 0 && conninfo_problem(claimant, false) == NULL)
	{
		callers_note_claim(claimant);
		if (node->unjoined)
			callers_note_call();
	}

	/* The lock is busy while this node joins a cluster. */
	if (is_on_probation(node) && bootstrap_lock(false))
		recover_stop(RECOVER_YIELD, &node->cluster_id, HEALTH_FOUNDED_SECOND_CLUSTER, NULL,
					 psprintf("it founded a second cluster at the address of member \"%s\" of cluster %s",
							  name, cluster_id_text(cluster_id)));
}

static void
put_position(Row *row, uint64 asked_index)
{
	LogPosition position;

	if (!log_position_read(asked_index, &position))
		return;
	row_put_bigint(row, position.last_term);
	row_put_bigint(row, position.last_index);
	row_put_bigint(row, position.applied_index);
	row_put_bigint(row, position.write_index);
	row_put_text(row, position.write_digest);
	row_put_text(row, position.asked_digest);
}

Datum
store_raft_meet(PG_FUNCTION_ARGS)
{
	const pg_uuid_t *cluster_id = PG_GETARG_UUID_P(0);
	char	   *name = api_text_argument(fcinfo, 1, "name");
	char	   *conninfo = api_text_argument(fcinfo, 2, "conninfo");
	char	   *claimed = api_text_argument(fcinfo, 3, "claimed");
	NodeStatus *node;
	const MemberStatus *caller;
	bool		is_same;
	Row			row = {0};

	policy_check_peer();
	node = bootstrap_probed_status();
	is_same = cluster_id_equals(cluster_id, &node->cluster_id);
	caller = cluster_find(node, 0, name);
	if (!is_same && claimed[0] != '\0')
		accept_claim(node, cluster_id, claimed, conninfo);
	if (is_same && claimed[0] == '\0' && caller != NULL && node->state != RAFT_LEADER)
		callers_note_trouble();

	row_put(&row, UUIDPGetDatum(&node->cluster_id), node->unjoined);
	row_put_bool(&row, node->leader != 0);
	row_put_bool(&row, takes_part(node));
	row_put_bigint(&row, status_count_voters(node));
	row_put_text(&row, caller != NULL ? caller->member.conninfo : NULL);
	if (is_same)
		put_position(&row, PG_GETARG_INT64(4));
	return row_return(fcinfo, &row);
}

/* ------------------------------------------------------------------------
 * Meeting
 * ------------------------------------------------------------------------
 */

static uint64
peer_number(const PeerRows *rows, int column)
{
	return strtou64(peer_text(rows, column), NULL, 10);
}

static void
compare_logs(Meeting *meeting, const PeerRows *rows)
{
	LogPosition again;

	meeting->theirs = (LogPosition) {
		.last_term = peer_number(rows, 5),
		.last_index = peer_number(rows, 6),
		.applied_index = peer_number(rows, 7),
		.write_index = peer_number(rows, 8),
		.write_digest = peer_value(rows, 9),
		.asked_digest = peer_value(rows, 10)
	};

	/* Keep the earlier applied index: entries above it may have been replaced meanwhile. */
	meeting->is_compared = log_position_read(meeting->theirs.write_index, &again);
	if (meeting->is_compared)
	{
		meeting->ours.last_index = again.last_index;
		meeting->ours.asked_digest = again.asked_digest;
	}
}

/*
 * An interrupted join leaves a learner at the address of a sound cluster.  And if the leader's own
 * server was wiped, it is open whether this cluster still works.
 */
static bool
may_claim(const NodeStatus *node, const Member *member)
{
	return member->role == RAFT_VOTER && node->leader != 0 && node->leader != member->id;
}

static void
read_refusal(Meeting *meeting, const ErrorData *error)
{
	if (error->sqlerrcode == ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION && error->detail)
		meeting->takes_part = cluster_id_find(error->detail, RECOVERED_MARK, &meeting->cluster_id);
}

static Meeting
meet(const NodeStatus *node, const Member *member, bool claims)
{
	Meeting		meeting = {.member = member};
	bool		is_readable = log_position_read(0, &meeting.ours);
	const char *params[] = {
		cluster_id_text(&node->cluster_id), node->name, settings_advertise(),
		claims ? member->name : "",
		psprintf(UINT64_FORMAT, is_readable ? meeting.ours.write_index : 0)
	};
	ErrorData  *error = NULL;
	PeerRows   *rows = bootstrap_ask_with(member->conninfo, MEET_TIMEOUT_MS,
										  "SELECT * FROM store_internal.raft_meet($1, $2, $3, $4, $5)",
										  lengthof(params), params, &error);

	if (error != NULL)
		read_refusal(&meeting, error);
	if (error != NULL || peer_value(rows, 0) == NULL)
		return meeting;
	meeting.has_answered = true;
	meeting.cluster_id = cluster_id_parse(peer_text(rows, 0));
	meeting.has_leader = peer_text(rows, 1)[0] == 't';
	meeting.takes_part = peer_text(rows, 2)[0] == 't';
	meeting.n_voters = peer_number(rows, 3);
	meeting.our_address = peer_value(rows, 4);
	if (is_readable && peer_value(rows, 5) != NULL)
		compare_logs(&meeting, rows);
	return meeting;
}

static bool
is_same_cluster(const NodeStatus *node, const Meeting *meeting)
{
	return meeting->has_answered && cluster_id_equals(&node->cluster_id, &meeting->cluster_id);
}

/* ------------------------------------------------------------------------
 * The periodic check
 * ------------------------------------------------------------------------
 */

/* Detach this node if another server with its identity takes part at that address. */
static bool
stop_for_twin(const NodeStatus *node, const char *address)
{
	const Probe *probe = linitial(bootstrap_probe(node, address));

	if (!bootstrap_is_twin(node, probe) || !probe->is_ready)
		return false;
	recover_stop(RECOVER_DETACH, &node->cluster_id, HEALTH_CLONE, NULL,
				 "it is a clone: its original runs at the address of the member");
	return true;
}

/* Decide for a member that has not been called.  False: it is a clone, and has stopped. */
static bool
check_address(const NodeStatus *node, const char *recorded)
{
	if (callers_address_is_confirmed() || !takes_part(node))
		return true;
	if (recorded != NULL && stop_for_twin(node, recorded))
		return false;
	if (recorded == NULL || strcmp(recorded, settings_advertise()) != 0)
		callers_confirm_address();
	return true;
}

static void
retire(const NodeStatus *node, const Meeting *other)
{
	recover_stop(RECOVER_DETACH, &node->cluster_id, HEALTH_CLUSTER_REPLACED, &other->cluster_id,
				 psprintf(REPLACED_MARK "%s on \"%s\"",
						  cluster_id_text(&other->cluster_id), other->member->name));
}

/* A member that has not been called sends no message that its successor could refuse. */
static bool
stop_for_successor(const NodeStatus *node, const Meeting *other)
{
	if (!takes_part(node) || !other->takes_part ||
		!cluster_id_succeeds(&other->cluster_id, &node->cluster_id))
		return false;
	retire(node, other);
	return true;
}

static bool
must_yield_to_sibling(const NodeStatus *node, const Meeting *other, uint32 n_declared)
{
	if (!other->has_answered || !other->has_leader || other->our_address != NULL ||
		is_same_cluster(node, other) || !cluster_id_is_recovered(&other->cluster_id) ||
		!cluster_id_is_related(&other->cluster_id, &node->cluster_id))
		return false;
	return 2 * other->n_voters > n_declared ||
		cluster_id_succeeds(&other->cluster_id, &node->cluster_id);
}

/* Meet the declared members that a recovery has left out.  False: there are none. */
static bool
check_absent(NodeStatus *node)
{
	Membership *declared = bootstrap_declared_membership();
	const Member *self = membership_find_name(declared, node->name);
	bool		is_minority = 2 * status_count_voters(node) <= declared->n_members;
	bool		has_met = false;

	if (!takes_part(node) || !cluster_id_is_recovered(&node->cluster_id) ||
		(!is_minority && node->state != RAFT_LEADER) ||
		self == NULL || strcmp(self->conninfo, settings_advertise()) != 0)
		return false;
	for (uint32 i = 0; i < declared->n_members; i++)
	{
		const Member *member = &declared->members[i];
		Meeting		other;

		if (cluster_find(node, 0, member->name) != NULL)
			continue;
		has_met = true;
		other = meet(node, member, node->leader != 0);
		if (!is_minority || !must_yield_to_sibling(node, &other, declared->n_members))
			continue;
		retire(node, &other);
		break;
	}
	return has_met;
}

/* An idle connection between followers stays open when one of them detaches. */
static bool
is_in_good_contact(const NodeStatus *node, const MemberStatus *member)
{
	return node->leader != 0 && node->problems[PROBLEM_DIVERGENCE][0] == '\0' &&
		member->connection.connected && member->connection.last_error[0] == '\0' &&
		!callers_had_trouble();
}

static Problem *
fork_problem(List *members)
{
	if (members == NIL)
		return NULL;
	return problem_of_members(HEALTH_HISTORY_FORKED, members,
							  psprintf("the history of this member has forked from that of %s:"
									   " choose a side with \"storectl recover\"",
									   problem_quote_names(members)));
}

long
rivals_check(void)
{
	NodeStatus *node = status_copy();
	const MemberStatus *self = cluster_find(node, node->node_id, NULL);
	bool		has_met = false;
	List	   *forked = NIL;

	if (!node->running || node->unjoined || node->removed)
		return -1;
	if (!check_address(node, self != NULL ? self->member.conninfo : NULL))
		return MEET_AGAIN_MS;

	for (uint32 i = 0; i < node->n_members; i++)
	{
		const MemberStatus *member = &node->members[i];
		Meeting		other;

		if (member == self || is_in_good_contact(node, member))
			continue;
		has_met = true;
		other = meet(node, &member->member, may_claim(node, &member->member));
		if (stop_for_successor(node, &other))
			return MEET_AGAIN_MS;
		if (other.is_compared && log_position_has_forked(&other.ours, &other.theirs))
			forked = lappend(forked, pstrdup(member->member.name));
		if (is_same_cluster(node, &other) && other.takes_part &&
			!check_address(node, other.our_address))
			return MEET_AGAIN_MS;
	}
	status_publish_problem(PROBLEM_FORK, fork_problem(forked));
	if (check_absent(node))
		return CALL_AGAIN_MS;
	return has_met ? MEET_AGAIN_MS : -1;
}

/* ------------------------------------------------------------------------
 * Before an operator discards a history
 * ------------------------------------------------------------------------
 */

static bool
is_at_own_address(NodeStatus *node)
{
	const MemberStatus *self = cluster_find(node, node->node_id, NULL);

	return callers_ever_called() ||
		(self != NULL &&
		 bootstrap_is_self(node, linitial(bootstrap_probe(node, self->member.conninfo))));
}

/* An entry that is not applied yet may have been acknowledged, if its log is the more recent. */
static bool
has_later_writes(const NodeStatus *node, const Meeting *other)
{
	const LogPosition *ours = &other->ours;
	const LogPosition *theirs = &other->theirs;

	if (log_position_lacks_write(ours, theirs))
		return true;
	return takes_part(node) && other->takes_part &&
		(theirs->last_term != ours->last_term ? theirs->last_term > ours->last_term :
		 theirs->last_index > ours->last_index);
}

void
rivals_check_recovery(void)
{
	NodeStatus *node = cluster_await_running();

	/* The raft worker refuses a member that has a leader. */
	for (uint32 i = 0; i < node->n_members && !node->unjoined && node->leader == 0; i++)
	{
		const Member *member = &node->members[i].member;
		Meeting		other;

		if (member->id == node->node_id)
			continue;
		other = meet(node, member, false);
		if (!is_same_cluster(node, &other))
			continue;

		/* A copy at another address is not called, so it retires no member. */
		if (other.has_leader && other.our_address != NULL &&
			(takes_part(node) || bootstrap_await_call()))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the cluster has not lost quorum"),
					 errdetail("Member \"%s\" has a leader, and would stop serving when it reached a new cluster at the address of this node.",
							   member->name),
					 errhint("To rebuild this member, call store.rejoin(). To replace the cluster, stop its members first.")));
		if (other.is_compared && other.our_address != NULL && has_later_writes(node, &other) &&
			(takes_part(node) || is_at_own_address(node)))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("member \"%s\" has writes that this node lacks", member->name),
					 errdetail("A new cluster from the data of this node would lose them."),
					 errhint(COMPARE_HINT)));
	}
}

static Meeting
meet_leader(const NodeStatus *node, const char *leader)
{
	Member	   *member = palloc0(sizeof(Member));

	strlcpy(member->conninfo, leader, sizeof(member->conninfo));
	return meet(node, member, false);
}

bool
rivals_leader_has_all_writes(const NodeStatus *node, const char *leader)
{
	Meeting		other = meet_leader(node, leader);

	return other.is_compared && other.ours.write_digest != NULL &&
		other.theirs.asked_digest != NULL &&
		strcmp(other.ours.write_digest, other.theirs.asked_digest) == 0;
}

bool
rivals_leader_lacks_write(const NodeStatus *node, const char *leader)
{
	Meeting		other = meet_leader(node, leader);

	return other.is_compared && log_position_lacks_write(&other.theirs, &other.ours);
}

void
rivals_check_discarding(const NodeStatus *node, const char *leader)
{
	if (rivals_leader_lacks_write(node, leader))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot rejoin: the history of this node has forked from that of its cluster"),
				 errdetail("It has applied writes that the leader lacks."),
				 errhint(COMPARE_HINT " To discard these writes, pass the address of a member to store.rejoin().")));
}
