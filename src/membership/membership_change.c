/*-------------------------------------------------------------------------
 *
 * membership_change.c
 *	  Changes to the cluster itself, as the raft worker carries them out.
 *
 * What is safe is decided here and nowhere else, by the one process that knows
 * both the membership in force and which members are there.  Consensus would
 * let a leader remove any of them; this refuses what would leave a cluster that
 * cannot write: the removal of its only voter, and one after which the voters
 * that can be reached are no majority.
 *
 * Whatever may succeed a moment later (another change is under way, a member
 * was not heard yet in this term) is put off, not refused: the session that
 * asked asks again.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */

#include "membership/membership_change.h"

#include "access/xact.h"
#include "membership/marker.h"
#include "membership/standing.h"
#include "ipc/request.h"
#include "ipc/worker.h"
#include "consensus/configuration.h"
#include "consensus/incarnation.h"
#include "consensus/ready.h"
#include "storage/ipc.h"
#include "state/log/log_store.h"
#include "state/state_machine.h"

#define UPGRADE_RETRY_MS	100

/*
 * The request whose change was proposed last; sequence 0: none.  The apply
 * worker answers it when the change is applied.  If this leader is deposed
 * before that, the change may happen or not, and no process would say so.
 */
static RequestId proposed;

static void
propose(Membership *next, struct raft_event *event, LogEntry *entry)
{
	StringInfoData buffer;

	Assert(status_is_worker(WORKER_RAFT));
	Assert(next->version >= configuration_current()->version);
	Assert(next->next_id >= configuration_current()->next_id);
	Assert(abs((int) next->n_members - (int) configuration_current()->n_members) <= 1);
	initStringInfo(&buffer);
	membership_encode(&buffer, next);
	*entry = (LogEntry) {.kind = ENTRY_MEMBERSHIP, .data = buffer.data, .length = buffer.len};
	event->type = RAFT_CONFIG_PROPOSED;
	membership_config(next, &event->u.config);
}

void
membership_change_propose(Membership *next, struct raft_event *event, LogEntry *entry)
{
	memset(&next->request, 0, sizeof(next->request));
	propose(next, event, entry);
}

/* Do the same for a session of this node, which leads. */
static bool
propose_for(const QueuedRecord *record, Membership *next, const struct raft_update *update,
			struct raft_event *event, LogEntry *entry)
{
	Assert(update->state == RAFT_LEADER);
	next->request = record->request;
	next->request.origin = update->leader;
	propose(next, event, entry);
	return request_claim(&record->request);
}

/* Answer as with request_refuse(), for what needs no change. */
static bool
answer_done(const QueuedRecord *record)
{
	Answer		answer = {.kind = ANSWER_INDEX, .index = configuration_index()};

	request_answer(&record->request, &answer);
	return false;
}

/*
 * Return the entry of this node if it is the only member, and store.node_name gives it another
 * name.  With other members, the name is in their settings and certificates, and must stay.
 * A default name follows the server's address and cluster_name, so it renames nothing.
 */
static Member *
find_misnamed_self(Membership *membership)
{
	Member	   *self = membership_find(membership, this_node.id);

	if (membership->n_members > 1 || self == NULL || store_node_name[0] == '\0' ||
		strcmp(self->name, store_node_name) == 0)
		return NULL;
	return self;
}

static void
take_own_name(Membership *next)
{
	Member	   *self = find_misnamed_self(next);

	if (self == NULL)
		return;
	memset(self->name, 0, sizeof(self->name));
	strlcpy(self->name, store_node_name, sizeof(self->name));
}

/* ------------------------------------------------------------------------
 * Admission
 * ------------------------------------------------------------------------
 */

/*
 * Repeat the answer to a request that was granted, unless the learner has
 * acknowledged anything: then it has lost its data, and its name is taken.
 */
static bool
admit_again(const QueuedRecord *record, const struct raft *node, const Member *member,
			const AdmitRequest *request)
{
	struct raft_peer_progress peer;

	if (member->role == RAFT_LEARNER && strcmp(member->conninfo, request->conninfo) == 0 &&
		raft_progress(node, member->id, &peer) && peer.match_index == 0)
		return answer_done(record);
	return request_refuse(&record->request, ERRCODE_DUPLICATE_OBJECT,
						  psprintf("the cluster already has a member named \"%s\"", request->name),
						  psprintf("Its address is \"%s\".", member->conninfo),
						  psprintf("To replace it, use store.rejoin(), or call store.remove_member('%s') on a member first. Otherwise, change store.node_name on the joining node.",
								   request->name));
}

static bool
begin_admission(const QueuedRecord *record, const struct raft *node,
				const struct raft_update *update, struct raft_event *event,
				LogEntry *entry)
{
	const AdmitRequest *request = (const AdmitRequest *) record->data;
	Membership	next = *configuration_current();
	Member		learner = {.role = RAFT_LEARNER};
	Member	   *member;

	if (record->length != sizeof(AdmitRequest))
		return false;
	if (update->state != RAFT_LEADER)
		return request_refuse(&record->request, ERRCODE_STORE_UNAVAILABLE, "this node is not the leader",
							  NULL, "Try again.");
	if (request->understands < next.version)
		return request_refuse(&record->request, ERRCODE_FEATURE_NOT_SUPPORTED,
							  psprintf("the cluster uses version %d of the protocol, and the joining node understands versions up to %d",
									   next.version, request->understands),
							  NULL, "Upgrade the extension's library on the joining node, and run ALTER EXTENSION store UPDATE there.");
	take_own_name(&next);		/* this is the last chance */
	member = membership_find_name(&next, request->name);
	if (member != NULL)
		return admit_again(record, node, member, request);

	/* A node that was alone may have changed its address just now; see address_discovery.c. */
	member = membership_find(&next, update->leader);
	if (member != NULL && next.n_members == 1)
		strlcpy(member->conninfo, settings_advertise(), sizeof(member->conninfo));

	learner.id = next.next_id++;
	strlcpy(learner.name, request->name, sizeof(learner.name));
	strlcpy(learner.conninfo, request->conninfo, sizeof(learner.conninfo));
	if (!membership_add(&next, &learner))
		return request_refuse(&record->request, ERRCODE_PROGRAM_LIMIT_EXCEEDED,
							  psprintf("a cluster has at most %d members", RAFT_MAX_MEMBERS), NULL, NULL);
	return propose_for(record, &next, update, event, entry);
}

/* ------------------------------------------------------------------------
 * Removal
 * ------------------------------------------------------------------------
 */

static char *
list_names(const Membership *membership)
{
	StringInfoData names;

	initStringInfo(&names);
	for (uint32 i = 0; i < membership->n_members; i++)
		appendStringInfo(&names, "%s\"%s\"", i > 0 ? ", " : "",
						 membership->members[i].name);
	return names.data;
}

static bool
refuse_unknown(const QueuedRecord *record, const char *name)
{
	return request_refuse(&record->request, ERRCODE_UNDEFINED_OBJECT,
						  psprintf("there is no member named \"%s\"", name),
						  psprintf("The members are %s.", list_names(configuration_current())),
						  "See store.members.");
}

/* Return whether a member was heard since then: lately may be before its server was stopped. */
static bool
was_heard(const struct raft *node, uint64 id, uint64 self, uint64 since_ms)
{
	struct raft_peer_progress peer;

	if (id == self)
		return true;
	return raft_progress(node, id, &peer) && peer.last_contact_ms > since_ms;
}

/* Tell whether the other voters that can be reached are a majority; *missing lists the rest. */
static bool
rest_has_quorum(const struct raft *node, uint64 without, uint64 self, uint64 since_ms,
				StringInfo missing)
{
	const Membership *membership = configuration_current();
	uint32		n_voters = 0;
	uint32		n_reached = 0;

	for (uint32 i = 0; i < membership->n_members; i++)
	{
		const Member *member = &membership->members[i];

		if (member->role != RAFT_VOTER || member->id == without)
			continue;
		n_voters++;
		if (was_heard(node, member->id, self, since_ms))
			n_reached++;
		else
			appendStringInfo(missing, "%s\"%s\"", missing->len > 0 ? ", " : "",
							 member->name);
	}
	return n_reached >= n_voters / 2 + 1;
}

/* Answer that a member of this name or number is removed, unless there never was one. */
static bool
answer_gone(const QueuedRecord *record, const MemberRequest *request,
			const struct raft_update *update)
{
	if (request->id == 0 && !membership_was_removed(configuration_current(), request->name))
		return refuse_unknown(record, request->name);
	if (configuration_index() <= update->commit_index)
		return answer_done(record);
	return request_put_off(&record->request, ERRCODE_OBJECT_IN_USE, "the removal is not committed yet",
						   NULL, "Try again.");
}

static bool
begin_remove(const QueuedRecord *record, const struct raft *node,
			 const struct raft_update *update, struct raft_event *event, LogEntry *entry)
{
	const MemberRequest *request = (const MemberRequest *) record->data;
	const char *name = request->name;
	Membership	next = *configuration_current();
	Member	   *member;
	StringInfoData missing;

	Assert(update->state == RAFT_LEADER && record->length == sizeof(MemberRequest));
	member = request->id != 0 ? membership_find(&next, request->id) :
		membership_find_name(&next, name);
	if (member == NULL)
		return answer_gone(record, request, update);
	name = pstrdup(member->name);
	if (request->only_learner && member->role != RAFT_LEARNER)
		return answer_done(record);
	if (member->role == RAFT_VOTER && membership_n_voters(&next) == 1)
		return request_refuse(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
							  psprintf("cannot remove \"%s\": it is the only voter of the cluster", name),
							  NULL,
							  "To remove that node's store, drop the extension there.");
	initStringInfo(&missing);
	if (member->role == RAFT_VOTER &&
		!rest_has_quorum(node, member->id, update->leader, request->since_ms, &missing))
		return request_put_off(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
							   psprintf("removing \"%s\" would leave the cluster without a quorum", name),
							   psprintf("Unreachable voters: %s.", missing.data),
							   "Start these members first, or remove those that have failed permanently.");
	if (member->id == update->leader)
	{
		event->type = RAFT_TRANSFER_REQUESTED;
		event->u.peer.peer = 0;
		return true;
	}

	(void) membership_remove(&next, member->id);
	return propose_for(record, &next, update, event, entry);
}

/* ------------------------------------------------------------------------
 * What the leader is asked for
 * ------------------------------------------------------------------------
 */

static bool
begin_transfer(const QueuedRecord *record, const struct raft_update *update,
			   struct raft_event *event)
{
	const char *name = ((const MemberRequest *) record->data)->name;
	Membership *membership = configuration_current();
	Member	   *member = membership_find_name(membership, name);

	Assert(update->state == RAFT_LEADER && record->length == sizeof(MemberRequest));
	event->type = RAFT_TRANSFER_REQUESTED;
	event->u.peer.peer = 0;
	if (name[0] == '\0')
	{
		if (membership_n_voters(membership) > 1)
			return true;
		request_refuse(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "cannot transfer leadership: the leader is the only voter", NULL,
					   "Let another node join first.");
		return false;
	}
	if (member == NULL)
		return refuse_unknown(record, name);
	if (member->id == update->leader)
		return answer_done(record);
	if (member->role == RAFT_LEARNER)
		return request_refuse(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
							  psprintf("cannot transfer leadership to \"%s\": it is a learner", name),
							  "Only a voter can lead.",
							  psprintf("Call store.promote('%s') first.", name));
	event->u.peer.peer = member->id;
	return true;
}

bool
membership_change_begin(const QueuedRecord *record, const struct raft *node,
						const struct raft_update *update, struct raft_event *event, LogEntry *entry)
{
	Assert(record->kind == QUEUED_ADMIT || record->kind == QUEUED_REMOVE ||
		   record->kind == QUEUED_TRANSFER);
	if (record->kind == QUEUED_ADMIT)
		return begin_admission(record, node, update, event, entry);
	if (record->length != sizeof(MemberRequest))
		return false;
	if (update->state != RAFT_LEADER)
		return request_put_off(&record->request, ERRCODE_STORE_UNAVAILABLE, "this node is not the leader", NULL,
							   "Try again.");
	if (record->kind == QUEUED_REMOVE)
		return begin_remove(record, node, update, event, entry);
	return begin_transfer(record, update, event);
}

/* Answer a transfer: whether it worked is seen by who leads. */
static void
transfer_stepped(const QueuedRecord *record, const struct raft_event *event,
				 enum raft_status status)
{
	Member	   *target = membership_find(configuration_current(), event->u.peer.peer);

	if (status == RAFT_OK || status == RAFT_IN_PROGRESS)
		request_put_off(&record->request, ERRCODE_STORE_UNAVAILABLE, "a leadership transfer is in progress",
						"No other voter has taken it over yet.", "Try again.");
	else if (target != NULL)
		request_put_off(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						psprintf("member \"%s\" cannot take over leadership now", target->name),
						"It is unreachable, or is receiving a Raft snapshot.",
						"See store.members on the leader.");
	else
		request_put_off(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						"no other voter can take over leadership now",
						"All other voters are unreachable, or are receiving a Raft snapshot.",
						"See store.members on the leader.");
}

static void
change_stepped(const QueuedRecord *record, enum raft_status status)
{
	switch (status)
	{
		case RAFT_OK:
			proposed = record->request;
			break;
		case RAFT_IN_PROGRESS:
		case RAFT_NOT_READY:
		case RAFT_BUSY:
			request_put_off(&record->request, ERRCODE_OBJECT_IN_USE,
							"another membership change is in progress", NULL,
							"Try again.");
			break;
		default:
			request_put_off(&record->request, ERRCODE_STORE_UNAVAILABLE,
							"the membership cannot be changed now", NULL, "Try again.");
			break;
	}
}

void
membership_change_stepped(const QueuedRecord *record, const struct raft_event *event,
						  enum raft_status status)
{
	if (event->type == RAFT_TRANSFER_REQUESTED)
		transfer_stepped(record, event, status);
	else
		change_stepped(record, status);
}

void
membership_change_tend(const struct raft_update *update)
{
	if (proposed.sequence == 0 || update->state == RAFT_LEADER)
		return;
	request_put_off(&proposed, ERRCODE_STORE_UNAVAILABLE,
					"leadership was lost during the membership change",
					"The outcome is unknown until a new leader is elected.",
					"Try again.");
	proposed.sequence = 0;
}

/* ------------------------------------------------------------------------
 * What the leader does by itself
 * ------------------------------------------------------------------------
 */

bool
membership_change_promote(raft_id id, struct raft_event *event, LogEntry *entry)
{
	Membership	next = *configuration_current();
	Member	   *member = membership_find(&next, id);

	if (member == NULL || member->role == RAFT_VOTER)
		return false;
	member->role = RAFT_VOTER;
	membership_change_propose(&next, event, entry);
	return true;
}

bool
membership_change_move(uint64 id, const char *conninfo, struct raft_event *event, LogEntry *entry)
{
	Membership	next = *configuration_current();
	Member	   *member = membership_find(&next, id);

	if (member == NULL || strcmp(member->conninfo, conninfo) == 0)
		return false;
	memset(member->conninfo, 0, sizeof(member->conninfo));
	strlcpy(member->conninfo, conninfo, sizeof(member->conninfo));
	membership_change_propose(&next, event, entry);
	return true;
}

bool
membership_change_rename(struct raft_event *event, LogEntry *entry)
{
	Membership	next;

	if (find_misnamed_self(configuration_current()) == NULL)
		return false;
	next = *configuration_current();
	take_own_name(&next);
	membership_change_propose(&next, event, entry);
	return true;
}

bool
membership_change_upgrade(uint64 now_ms, struct raft_event *event, LogEntry *entry)
{
	static uint64 raised_ms = 0;	/* when it was last proposed */
	const Membership *current = configuration_current();
	uint8		common = this_node.origin.understands;
	Membership	next;

	if (current->version >= common || now_ms - raised_ms < UPGRADE_RETRY_MS)
		return false;
	for (uint32 i = 0; i < current->n_members; i++)
	{
		if (current->members[i].id != this_node.id)
			common = Min(common, configuration_notes(current->members[i].id)->understands);
	}
	if (common <= current->version)
		return false;

	raised_ms = now_ms;
	next = *current;
	next.version = common;
	membership_change_propose(&next, event, entry);
	return true;
}

/* ------------------------------------------------------------------------
 * Another cluster
 * ------------------------------------------------------------------------
 */

static bool
is_idle(void)
{
	return pg_atomic_read_u64(&progress->applied_index) == ready_written();
}

bool
membership_change_is_idle_and_empty(void)
{
	bool		empty;

	Assert(status_is_worker(WORKER_RAFT) && !IsTransactionState());
	if (!is_idle())
		return false;
	worker_begin("looking for resources");
	empty = state_machine_is_empty();
	worker_commit();
	return empty;
}

/* Tell whether this node can take on another identity.  Answers if not. */
static bool
may_adopt(const QueuedRecord *record, const RaftState *former)
{
	const AdoptRequest *request = (const AdoptRequest *) record->data;
	bool		unjoined = former->stage == STAGE_UNJOINED;

	if (!unjoined && (request->is_pledge || configuration_current()->n_members > 1))
		return request_refuse(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
							  "this node is already a member of a cluster", NULL, NULL);
	if (memcmp(&request->token, &former->cluster_id, sizeof(pg_uuid_t)) != 0)
		return request_refuse(&record->request, ERRCODE_STORE_UNAVAILABLE,
							  "the identity of this node was changed concurrently",
							  NULL, "Try again.");

	/* An empty node has entries too, such as the one that raises its protocol version. */
	if (!unjoined && !is_idle())
		return request_put_off(&record->request, ERRCODE_STORE_UNAVAILABLE,
							   "cannot join: this node has not applied its own log yet", NULL,
							   "Try again. If this lasts, see store.problems.");
	if (!unjoined && !membership_change_is_idle_and_empty())
		return request_refuse(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
							  "cannot join: the store of this node is not empty",
							  "Joining a cluster would replace its resources and history.",
							  "Drop and create the extension on this node to empty it.");
	return true;
}

void
membership_change_adopt(const QueuedRecord *record)
{
	const AdoptRequest *request = (const AdoptRequest *) record->data;
	RaftState	state;
	RaftState  *former = palloc(sizeof(RaftState));
	Answer		answer = {.kind = ANSWER_INDEX};
	const char *problem;

	Assert(status_is_worker(WORKER_RAFT) && record->kind == QUEUED_ADOPT);
	memset(&state, 0, sizeof(state));
	if (record->length < sizeof(AdoptRequest) ||
		record->length != sizeof(AdoptRequest) + request->length)
		return;
	problem = membership_decode(record->data + sizeof(AdoptRequest), request->length,
								&state.base_membership);
	if (problem != NULL)
	{
		request_refuse(&record->request, ERRCODE_PROTOCOL_VIOLATION,
					   psprintf("the membership of the cluster to join is malformed: %s", problem),
					   NULL, NULL);
		return;
	}
	worker_begin("reading the state of this member");
	log_store_read_state(former);
	worker_commit();
	if (!may_adopt(record, former) || !request_claim(&record->request))
		return;

	Assert(former->stage == STAGE_UNJOINED ||
		   (!request->is_pledge && configuration_current()->n_members <= 1));
	worker_begin("entering another cluster");
	state.home = former->home;
	state.start = former->start;
	state.cluster_id = request->cluster_id;
	state.node_id = request->node_id;
	state.stage = request->is_pledge ? STAGE_UNJOINED : STAGE_CATCHING_UP;
	if (request->is_pledge)
	{
		log_store_write_state(&state);
		worker_commit();
		request_answer(&record->request, &answer);
		return;
	}
	marker_set(MARKER_MEMBER, true);
	log_store_reset(&state);
	incarnation_forget();			/* numbers of members mean others there */
	state_machine_clear(false);
	epoch_begin_at_commit();
	worker_commit();
	status_set_stopped();
	request_answer(&record->request, &answer);

	/* What this process knows is of the former cluster; nothing may be written. */
	ereport(LOG, (errmsg("this node has joined a cluster as member " UINT64_FORMAT,
						 state.node_id)));
	proc_exit(1);
}
