/*-------------------------------------------------------------------------
 *
 * members.c
 *	  store.leave(), remove_member(), promote() and transfer_leadership().
 *
 * Any node can be asked.  The session takes the question to the leader, over
 * libpq if that is another node (store_internal.raft_steer() there), as often
 * as it takes: a step that cannot be done now is asked for again, of the next
 * leader if there is one.  Every step finds out by itself what is done already,
 * so a call that was cut off is finished by repeating it.
 *
 * How long:  A call gives up when it has not come to its end within its
 * patience, which is store.request_timeout or ten election timeouts, whichever
 * is longer.  Catching up may take as long as it likes, as long as it goes
 * on: there the patience counts from the last progress.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/membership/members.h"

#include "api/own_node.h"
#include "api/row_builder.h"
#include "membership/standing.h"
#include "base/clock.h"
#include "base/compat.h"
#include "ipc/copy_status.h"
#include "ipc/raft_queue.h"
#include "miscadmin.h"
#include "transport/peer_query.h"
#include "state/access/row_policy.h"
#include "ipc/request.h"
#include "utils/builtins.h"
#include "ipc/worker.h"

STORE_FUNCTION(store_leave);
STORE_FUNCTION(store_promote);
STORE_FUNCTION(store_raft_steer);
STORE_FUNCTION(store_remove_member);
STORE_FUNCTION(store_transfer_leadership);

/* How often a waiting session asks the leader. */
#define ASK_MS		500

/* How often it tells how far a member is. */
#define TELL_MS		1000

/* What can be asked of a leader. */
#define VERB_REMOVE		"remove"
#define VERB_WITHDRAW	"withdraw"	/* a learner, by its number */
#define VERB_EVICT		"evict"		/* any member, by its number; local only */
#define VERB_TRANSFER	"transfer"
#define VERB_LOOK		"look"

/* The leader's answer.  If it is not done: why, as an error would say it. */
typedef struct Reply
{
	bool		done;
	int			sqlstate;
	const char *message;
	const char *detail;			/* or NULL, like hint */
	const char *hint;

	/* VERB_LOOK: how far the member is */
	int64		held;			/* entries of the log */
	int64		total;
	bool		copying;
} Reply;

/* ------------------------------------------------------------------------
 * The leader's side
 * ------------------------------------------------------------------------
 */

static void
later(Reply *reply, int sqlstate, const char *message, const char *detail,
	  const char *hint)
{
	reply->done = false;
	reply->sqlstate = sqlstate;
	reply->message = message;
	reply->detail = detail;
	reply->hint = hint;
}

static void
raise_reply(const Reply *reply)
{
	ereport(ERROR,
			(errcode(reply->sqlstate),
			 errmsg_internal("%s", reply->message),
			 reply->detail ? errdetail_internal("%s", reply->detail) : 0,
			 reply->hint ? errhint("%s", reply->hint) : 0));
}

static void
raise_unknown(const char *name)
{
	ereport(ERROR,
			(errcode(ERRCODE_UNDEFINED_OBJECT),
			 errmsg("there is no member named \"%s\"", name),
			 errhint("See store.members.")));
}

/* Look how far a member is.  It is done when it is a voter. */
static void
look_at(const char *name, Reply *reply)
{
	NodeStatus *node = status_copy();
	MemberStatus *member;
	TimestampTz silent_since;

	if (!node->running || node->state != RAFT_LEADER)
	{
		later(reply, ERRCODE_STORE_UNAVAILABLE, "this node is not the leader", NULL, NULL);
		return;
	}
	member = cluster_find(node, 0, name);
	if (member == NULL)
		raise_unknown(name);
	if (member->member.role == RAFT_VOTER)
	{
		reply->done = true;
		return;
	}

	reply->held = (int64) member->match_index;
	reply->total = (int64) pg_atomic_read_u64(&progress->last_index);
	silent_since = TimestampTzPlusMilliseconds(GetCurrentTimestamp(),
											   -2 * store_election_timeout);
	if (member->last_contact < silent_since)
		later(reply, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
			  psprintf("member \"%s\" cannot be reached", name),
			  member->connection.last_error[0] ? pstrdup(member->connection.last_error) :
			  "It does not respond to the leader.",
			  "It is promoted automatically once it is reachable and has caught up.");
	else
	{
		reply->copying = member->copying;
		later(reply, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
			  psprintf("member \"%s\" has not caught up", name),
			  psprintf("It has the log up to index " INT64_FORMAT " of " INT64_FORMAT ", and makes no progress.",
					   reply->held, reply->total),
			  "It is promoted automatically once it has caught up.");
	}
	pfree(node);
}

/*
 * Tell the raft worker what to do.  That members cannot be reached is believed
 * after two timeouts.
 */
static void
steer(const char *verb, const char *name, Reply *reply)
{
	QueuedKind	kind = strcmp(verb, VERB_TRANSFER) == 0 ? QUEUED_TRANSFER : QUEUED_REMOVE;
	MemberRequest request;
	RequestId	id;
	Answer		answer;

	if (strcmp(verb, VERB_LOOK) == 0)
	{
		look_at(name, reply);
		return;
	}
	memset(&request, 0, sizeof(request));
	request.since_ms = PG_UINT64_MAX;
	request.only_learner = strcmp(verb, VERB_WITHDRAW) == 0;
	if (request.only_learner || strcmp(verb, VERB_EVICT) == 0)
		request.id = strtou64(name, NULL, 10);
	else
		strlcpy(request.name, name, sizeof(request.name));
	for (;;)
	{
		request_begin(&id);
		request_call(kind, &id, (char *) &request, sizeof(request), &answer);
		if (answer.kind != ANSWER_LATER)
		{
			reply->done = true;
			return;
		}
		if (answer.sqlstate != ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE)
			break;

		/* The worker has now taken the replies that were queued before, and dated them. */
		request.since_ms = Min(request.since_ms, monotonic_ms());
		if (monotonic_ms() >= request.since_ms + 2 * store_election_timeout)
			request_raise(&answer);
		cluster_pause();
	}
	later(reply, answer.sqlstate, answer.data, answer.data + strlen(answer.data) + 1, NULL);
	reply->hint = reply->detail + strlen(reply->detail) + 1;
}

void
cluster_evict(uint64 id)
{
	Reply		reply = {0};

	steer(VERB_EVICT, psprintf(UINT64_FORMAT, id), &reply);
	if (reply.done)
		return;
	reply.sqlstate = ERRCODE_STORE_UNAVAILABLE;
	raise_reply(&reply);
}

/* Ask this node, as the leader, for one step. */
Datum
store_raft_steer(PG_FUNCTION_ARGS)
{
	char	   *verb = text_to_cstring(PG_GETARG_TEXT_PP(0));
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(1));
	Reply		reply = {0};
	Row			row = {0};

	policy_check_peer();
	api_check_write("store_internal.raft_steer()");
	if (strcmp(verb, VERB_REMOVE) != 0 && strcmp(verb, VERB_WITHDRAW) != 0 &&
		strcmp(verb, VERB_TRANSFER) != 0 && strcmp(verb, VERB_LOOK) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("unknown verb \"%s\"", verb)));
	if (strlen(name) >= STORE_NAME_SIZE ||
		(strcmp(verb, VERB_WITHDRAW) == 0 && strtou64(name, NULL, 10) == 0))
		raise_unknown(name);

	steer(verb, name, &reply);
	row_put_bool(&row, reply.done);
	row_put_text(&row, reply.done ? NULL : unpack_sql_state(reply.sqlstate));
	row_put_text(&row, reply.message);
	row_put_text(&row, reply.detail);
	row_put_text(&row, reply.hint);
	row_put_bigint(&row, reply.held);
	row_put_bigint(&row, reply.total);
	row_put_bool(&row, reply.copying);
	return row_return(fcinfo, &row);
}

/* ------------------------------------------------------------------------
 * The side that asks
 * ------------------------------------------------------------------------
 */

static void
ask_peer(MemberStatus *leader, const char *verb, const char *name, Reply *reply)
{
	const char *params[2] = {verb, name};
	char	   *problem;
	PeerRows   *rows = peer_try(leader->member.conninfo, store_request_timeout,
								"SELECT done, state, message, detail, hint, held, total, copying"
								" FROM store_internal.raft_steer($1, $2)", 2, params, &problem);
	const char *state;

	if (rows == NULL)
	{
		later(reply, ERRCODE_CONNECTION_FAILURE,
			  psprintf("no response from leader \"%s\"", leader->member.name), problem, NULL);
		return;
	}
	state = peer_value(rows, 1);
	if (strcmp(peer_text(rows, 0), "t") == 0)
		reply->done = true;
	else if (state == NULL || strlen(state) != 5)
		later(reply, ERRCODE_PROTOCOL_VIOLATION, "malformed response from the leader", NULL, NULL);
	else
		later(reply, MAKE_SQLSTATE(state[0], state[1], state[2], state[3], state[4]),
			  peer_text(rows, 2), peer_value(rows, 3), peer_value(rows, 4));
	reply->held = strtoll(peer_text(rows, 5), NULL, 10);
	reply->total = strtoll(peer_text(rows, 6), NULL, 10);
	reply->copying = strcmp(peer_text(rows, 7), "t") == 0;
}

/* Ask this node, which leads.  If it loses its office meanwhile, the next leader is asked. */
static void
ask_self(const char *verb, const char *name, Reply *reply)
{
	MemoryContext caller = CurrentMemoryContext;

	PG_TRY();
	{
		steer(verb, name, reply);
	}
	PG_CATCH();
	{
		ErrorData  *error = cluster_catch_passing(caller);

		if (error->sqlerrcode == ERRCODE_STORE_UNKNOWN && request_was_interrupted())
			ReThrowError(error);
		later(reply, error->sqlerrcode, error->message, error->detail, error->hint);
	}
	PG_END_TRY();
}

/* Ask the leader for one step. */
static void
ask(const char *verb, const char *name, Reply *reply)
{
	NodeStatus *node = status_copy();
	MemberStatus *leader;

	memset(reply, 0, sizeof(*reply));
	leader = node->leader == 0 ? NULL : cluster_find(node, node->leader, NULL);
	if (!node->running)
		later(reply, ERRCODE_STORE_UNAVAILABLE, "the store is not running on this server",
			  NULL, "See store.status.");
	else if (leader == NULL)
		later(reply, ERRCODE_STORE_UNAVAILABLE, "the store has no leader",
			  "The membership cannot be changed.",
			  "A majority of the voters must be running and reach each other; see store.status and store.members.");
	else if (leader->member.id == node->node_id)
		ask_self(verb, name, reply);
	else
		ask_peer(leader, verb, name, reply);
	pfree(node);
}

/* Ask until it is done, and tell when the reason for waiting changes. */
static void
insist(const char *verb, const char *name)
{
	uint64		deadline = cluster_patience_from(monotonic_ms());
	char	   *told = pstrdup("");
	Reply		reply;

	for (;;)
	{
		ask(verb, name, &reply);
		if (reply.done)
			return;
		if (monotonic_ms() >= deadline)
			raise_reply(&reply);
		if (strcmp(told, reply.message) != 0)
			ereport(NOTICE, (errmsg("waiting: %s", reply.message)));
		told = pstrdup(reply.message);
		cluster_pause();
	}
}

/* What a session that waits for a voter remembers. */
typedef struct Vigil
{
	const char *name;
	uint64		last_progress;	/* monotonic_ms(), as are the next two */
	uint64		next_ask;
	uint64		next_tell;
	int64		mark;			/* grows with progress */
	const char *told;			/* the progress last reported */
} Vigil;

static void
begin_vigil(Vigil *vigil, const char *name)
{
	memset(vigil, 0, sizeof(*vigil));
	vigil->name = name;
	vigil->last_progress = monotonic_ms();
	vigil->told = "";
}

/* Describe a member's progress.  An index is no count: a restored cluster's log starts high. */
static const char *
describe_progress(const char *name, const Reply *reply)
{
	CopyReceived copy = {.phase = COPY_IDLE};
	NodeStatus *node = status_copy();

	if (strcmp(node->name, name) == 0)
		copy_received(&copy);
	pfree(node);
	if (copy.bytes_done > 0)
	{
		Datum		size = DirectFunctionCall1(pg_size_pretty, UInt64GetDatum(copy.bytes_done));

		return psprintf("received %s of a Raft snapshot, " UINT64_FORMAT " of " UINT64_FORMAT " rows",
						TextDatumGetCString(size), copy.resources_done + copy.events_done,
						copy.resources_total + copy.events_total);
	}
	if (reply->copying)
		return "receiving a Raft snapshot";
	if (reply->held == 0)
		return "no log entries received yet";
	return psprintf(INT64_FORMAT " log entries left", reply->total - reply->held);
}

/*
 * Ask, tell, and give up if nothing has moved; extra: progress that only the
 * caller sees.  Returns whether the leader has made the member a voter.
 */
static bool
keep_vigil(Vigil *vigil, int64 extra)
{
	uint64		now = monotonic_ms();
	Reply		reply;

	if (now < vigil->next_ask)
		return false;
	vigil->next_ask = now + ASK_MS;

	ask(VERB_LOOK, vigil->name, &reply);
	if (reply.done)
		return true;
	if (reply.held + extra > vigil->mark || reply.copying)
	{
		vigil->mark = Max(vigil->mark, reply.held + extra);
		vigil->last_progress = monotonic_ms();
	}
	if (now >= vigil->next_tell && reply.total > 0)
	{
		const char *before = vigil->told;

		vigil->told = describe_progress(vigil->name, &reply);
		vigil->next_tell = now + TELL_MS;
		if (strcmp(vigil->told, before) != 0)
			ereport(NOTICE,
					(errmsg("waiting for \"%s\" to catch up: %s", vigil->name, vigil->told)));
	}
	if (now >= cluster_patience_from(vigil->last_progress))
		raise_reply(&reply);
	return false;
}

void
cluster_await_own_vote(const pg_uuid_t *cluster_id, uint64 node_id)
{
	NodeStatus *node = palloc0(sizeof(NodeStatus));
	MemberStatus *self;
	Vigil		vigil;
	uint64		applied = 0;
	bool		granted = false;

	begin_vigil(&vigil, NULL);
	for (;;)
	{
		status_read(node);
		self = cluster_find(node, node_id, NULL);
		if (node->running && node->node_id == node_id && self != NULL &&
			memcmp(&node->cluster_id, cluster_id, sizeof(pg_uuid_t)) == 0)
		{
			uint64		now_applied = pg_atomic_read_u64(&progress->applied_index);

			if (self->member.role == RAFT_VOTER && standing_published() == STANDING_JOINED)
				return;
			if (now_applied != applied)
				vigil.last_progress = monotonic_ms();
			applied = now_applied;
			if (vigil.name == NULL)
			{
				vigil.name = pstrdup(self->member.name);
				ereport(NOTICE,
						(errmsg("joined as learner \"%s\"; catching up", vigil.name)));
			}
		}
		if (vigil.name != NULL && !granted)
			granted = keep_vigil(&vigil,
								 (int64) pg_atomic_read_u64(&progress->last_index));
		else if (monotonic_ms() >= cluster_patience_from(vigil.last_progress))
			ereport(ERROR,
					(errcode(ERRCODE_STORE_UNAVAILABLE),
					 errmsg("this node was admitted, but receives no messages from the cluster"),
					 errhint("Call store.join() again; see store.status and the server log.")));
		cluster_pause();
	}
}

/* Return the name of a member, as an argument. */
static char *
name_argument(FunctionCallInfo fcinfo)
{
	char	   *name = api_text_argument(fcinfo, 0, "name");

	if (name[0] == '\0' || strlen(name) >= STORE_NAME_SIZE)
		raise_unknown(name);
	return name;
}

/* Wait until this node has heard that it is no member any more. */
static void
await_own_removal(void)
{
	uint64		deadline = cluster_patience_from(monotonic_ms());

	while (!status_is_removed())
	{
		if (monotonic_ms() >= deadline)
		{
			ereport(NOTICE,
					(errmsg("this node was removed, but has not received the confirmation yet")));
			return;
		}
		cluster_pause();
	}
}

Datum
store_remove_member(PG_FUNCTION_ARGS)
{
	NodeStatus *node = status_copy();
	char	   *name;
	bool		own;

	policy_check_admin("store.remove_member()");
	api_check_write("store.remove_member()");
	name = name_argument(fcinfo);
	own = node->running && strcmp(node->name, name) == 0;
	insist(VERB_REMOVE, name);
	if (own)
		await_own_removal();
	PG_RETURN_VOID();
}

Datum
store_leave(PG_FUNCTION_ARGS)
{
	NodeStatus *node;

	policy_check_admin("store.leave()");
	if (status_is_removed())
	{
		ereport(NOTICE, (errmsg("this node has already left its cluster")));
		PG_RETURN_VOID();
	}
	api_check_write("store.leave()");
	node = cluster_await_running();
	if (node->n_members == 1)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot leave: this node is the only member of its cluster"),
				 errhint("To remove its store, drop the extension.")));
	insist(VERB_REMOVE, node->name);
	await_own_removal();
	PG_RETURN_VOID();
}

Datum
store_promote(PG_FUNCTION_ARGS)
{
	Vigil		vigil;
	char	   *name;

	policy_check_admin("store.promote()");
	api_check_write("store.promote()");
	name = name_argument(fcinfo);
	begin_vigil(&vigil, name);
	while (!keep_vigil(&vigil, 0))
		cluster_pause();
	PG_RETURN_VOID();
}

/* Let another member lead: the one named, or any.  Returns who leads. */
Datum
store_transfer_leadership(PG_FUNCTION_ARGS)
{
	NodeStatus *node = palloc0(sizeof(NodeStatus));
	uint64		deadline = cluster_patience_from(monotonic_ms());
	char	   *name = "";
	uint64		first = 0;
	bool		told = false;
	Reply		reply = {0};

	policy_check_admin("store.transfer_leadership()");
	api_check_write("store.transfer_leadership()");
	if (!PG_ARGISNULL(0))
		name = name_argument(fcinfo);
	for (;;)
	{
		MemberStatus *leader;

		status_read(node);
		leader = node->leader == 0 ? NULL : cluster_find(node, node->leader, NULL);
		if (leader != NULL)
		{
			if (first == 0)
				first = leader->member.id;
			if (name[0] != '\0' ? strcmp(leader->member.name, name) == 0 :
				leader->member.id != first)
				PG_RETURN_TEXT_P(cstring_to_text(leader->member.name));
		}
		ask(VERB_TRANSFER, name, &reply);
		if (!reply.done && monotonic_ms() >= deadline)
			raise_reply(&reply);
		if (!reply.done && !told)
			ereport(NOTICE, (errmsg("waiting: %s", reply.message)));
		told = true;
		cluster_pause();
	}
}
