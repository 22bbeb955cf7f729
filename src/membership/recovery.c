/*-------------------------------------------------------------------------
 *
 * recovery.c
 *	  A member that must not go on by itself, and an operator's word.
 *
 * A node with a damaged log has no more to go by than its tables, so it takes
 * part in nothing, but it must be there to be asked: founding.c can do without
 * the log.  As the damage may pass, or be mended, it looks again from time to
 * time.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/recovery.h"

#include "access/xact.h"
#include "base/clock.h"
#include "membership/founding.h"
#include "membership/marker.h"
#include "membership/membership_change.h"
#include "membership/server_identity.h"
#include "membership/standing.h"
#include "ipc/check_status.h"
#include "ipc/damage.h"
#include "ipc/copy_status.h"
#include "ipc/read_index.h"
#include "ipc/request.h"
#include "consensus/configuration.h"
#include "consensus/detach_reason.h"
#include "consensus/incarnation.h"
#include "protocol/cluster_id.h"
#include "storage/ipc.h"
#include "utils/memutils.h"
#include "ipc/worker.h"

/* How often a node with a damaged log looks whether it still is. */
#define DAMAGE_LOOK_MS	60000

#define VERBS_HINT \
	"If this is the only and latest copy of the member, call store.keep_identity()." \
	" To create a new cluster from its data, call store.restore_as_new_cluster()." \
	" Otherwise, call store.rejoin() to rebuild it."

#define REBUILD_HINT \
	"Call store.rejoin() to rebuild this member," \
	" or store.restore_as_new_cluster() to create a new cluster from its data." \
	" If no member is serving, run \"storectl recover\"."

static struct
{
	FormerMember former;
	Membership	membership;
	Problem		reason;
}			detached;

/* The latest request of an operator.  It may have been answered. */
static RequestId served;

static bool
is_detached_for(const RaftState *state, ProblemCode cause)
{
	return state->stage == STAGE_DETACHED && state->reason.cause == cause;
}

static bool
has_diverged(const RaftState *state)
{
	return is_detached_for(state, HEALTH_STATE_DIVERGED) ||
		is_detached_for(state, HEALTH_DATA_DAMAGED);
}

static bool
is_damaged(const RaftState *state)
{
	return is_detached_for(state, HEALTH_LOG_DAMAGED);
}

static const char *
stored_evidence(const RaftState *state)
{
	return state->reason.evidence[0] != '\0' ? state->reason.evidence :
		"entries are missing or cannot be read";
}

/* Tell whether the stored stage lets this member vote and acknowledge. */
static bool
may_take_part(const RaftState *state)
{
	return state->stage == STAGE_JOINED || state->stage == STAGE_CATCHING_UP;
}

static bool
is_resumable(const RaftState *state)
{
	return state->stage == STAGE_DETACHED && state->reason.may_resume;
}

static bool
is_unjoined(void)
{
	return detached.former.damage == NULL && detached.former.state.stage == STAGE_UNJOINED;
}

/* Return words that follow "this node is detached: ". */
static const char *
describe_stage(const RaftState *state)
{
	static const char *const words[] = {
		[STAGE_UNJOINED] = "it has not joined a cluster",
		[STAGE_CATCHING_UP] = "it has not caught up with its cluster",
		[STAGE_REMOVED] = "it was removed from its cluster"
	};

	Assert(state->stage != STAGE_JOINED);
	return state->stage == STAGE_DETACHED ? state->reason.message : words[state->stage];
}

static void publish_detached(void);

static void
read_log(void *arg)
{
	RaftLogContents *contents = palloc0(sizeof(RaftLogContents));

	log_store_open(contents);
	detached.former.state = contents->state;
	detached.former.last_index = contents->last_index;
	detached.membership = contents->membership;
}

static void
read_state(void *arg)
{
	log_store_read_state(&detached.former.state);
	detached.membership = detached.former.state.base_membership;
}

/* Read what can be read of the state and the log; damage: why it cannot be all, or NULL. */
static void
look_at_former(const char *damage)
{
	FormerMember *former = &detached.former;

	memset(&detached, 0, sizeof(detached));
	if (damage == NULL)
		damage = worker_try("opening the log", read_log, NULL);
	if (damage == NULL)
	{
		if (is_damaged(&former->state))
			former->damage = stored_evidence(&former->state);
		return;
	}
	former->damage = damage;
	memset(&former->state, 0, sizeof(RaftState));
	(void) worker_try("opening the state of this member", read_state, NULL);
	former->last_index = founding_find_last_entry();
}

/* ------------------------------------------------------------------------
 * A detached node
 * ------------------------------------------------------------------------
 */

static void
keep_identity(const QueuedRecord *record)
{
	const RaftState *state = &detached.former.state;
	Answer		answer = {.kind = ANSWER_INDEX};
	ServerIdentity here;

	if (detached.former.damage != NULL || damage_is_reported(DAMAGE_LOG))
	{
		request_refuse(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "cannot keep the identity of a member whose Raft log is corrupt",
					   psprintf("Reason: %s.", detached.reason.message), REBUILD_HINT);
		return;
	}
	if (!may_take_part(state) && !is_resumable(state))
	{
		request_refuse(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "cannot keep the identity of a fenced member",
					   psprintf("Reason: %s.", detached.reason.message), REBUILD_HINT);
		return;
	}
	if (!request_claim(&record->request))
		return;

	Assert(state->stage != STAGE_UNJOINED && state->stage != STAGE_REMOVED);
	worker_begin("keeping the identity of the member");
	server_identity_here(&here);
	log_store_save_start(&here, server_identity_next_start(state->start));
	if (is_resumable(state))
		log_store_save_stage(STAGE_JOINED, NULL);

	/* The session has checked the tables.  A new epoch withdraws the report. */
	if (damage_is_reported(DAMAGE_ANY))
		epoch_begin_at_commit();
	worker_commit();
	ereport(LOG, (errmsg("keeping the identity of this node at the administrator's request")));
	request_answer(&record->request, &answer);
	proc_exit(1);
}

/* Tell whether this is the cluster that the operator means.  Answers if not. */
static bool
is_cluster(const QueuedRecord *record, const pg_uuid_t *cluster_id, const RaftState *state)
{
	if (memcmp(cluster_id, &state->cluster_id, sizeof(pg_uuid_t)) == 0)
		return true;
	request_refuse(&record->request, ERRCODE_INVALID_PARAMETER_VALUE,
				   "cluster ID does not match the cluster of this node",
				   "The ID confirms which cluster is abandoned.",
				   "Pass cluster_id of store.status.");
	return false;
}

/*
 * Go on as a detached node that can found a cluster, if the others go on
 * without it or what it knows of the cluster does not contradict.
 */
static void
give_up_cluster(const QueuedRecord *record, const pg_uuid_t *cluster_id)
{
	const RaftState *state = &detached.former.state;

	if (detached.former.damage == NULL)
		request_refuse(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "cannot recover from a detached node",
					   psprintf("Reason: %s.", detached.reason.message),
					   "\"storectl recover\" compares the members, and shows what each choice loses.");
	else if (state->node_id != 0 && !is_cluster(record, cluster_id, state))
		return;
	else
		founding_begin(record);
}

static void
serve_verb(const QueuedRecord *record)
{
	const RecoverRequest *request = (const RecoverRequest *) record->data;

	if (record->length != sizeof(RecoverRequest))
		return;
	served = record->request;
	switch (request->verb)
	{
		case RECOVER_KEEP_IDENTITY:
			keep_identity(record);
			break;
		case RECOVER_AS_NEW_CLUSTER:
			/* The cluster may have gone on without this member. */
			if (request->only_advances)
				request_refuse(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
							   "this node is not an active member", NULL, NULL);
			else
				founding_begin(record);
			break;
		case RECOVER_WITHOUT_QUORUM:
			give_up_cluster(record, &request->cluster_id);
			break;
		case RECOVER_RESET:
			if (request_claim(&record->request))
				standing_reset(&detached.membership, &record->request);
			break;
		case RECOVER_DETACH:
		case RECOVER_YIELD:
			if (is_cluster(record, &request->cluster_id, &detached.former.state) &&
				request_claim(&record->request))
				request_answer(&record->request, &(Answer) {.kind = ANSWER_INDEX});
			break;
	}
}

static void
serve_detached(const QueuedRecord *record)
{
	if (record->kind == QUEUED_ADOPT && is_unjoined())
	{
		membership_change_adopt(record);
		worker_begin("reading the state of this member");
		read_state(NULL);
		worker_commit();
		publish_detached();
		return;
	}
	switch (record->kind)
	{
		case QUEUED_NOTHING:
		case QUEUED_FILLER:
		case QUEUED_MESSAGE:
			break;
		case QUEUED_RECOVER:
			serve_verb(record);
			break;
		case QUEUED_WRITE:
		case QUEUED_ADMIT:
		case QUEUED_ADOPT:
		case QUEUED_REMOVE:
		case QUEUED_TRANSFER:
			if (record->request.sequence != 0)
				request_refuse(&record->request, ERRCODE_STORE_UNAVAILABLE,
							   "this node is detached from its cluster",
							   psprintf("Nothing was written. Reason: %s.", detached.reason.message),
							   "See store.status and the server log; store.rejoin() rebuilds this member. Set store.read_consistency to local to read its stale data.");
			break;
	}
}

/* Call this before status_publish(), so that no reader sees a detached node without a reason. */
static void
publish_reason(void)
{
	Problem		problem = detached.reason;

	problem.message = psprintf("this node is detached: %s", problem.message);
	if (is_unjoined())
		status_set_problem(WORKER_RAFT, HEALTH_UNJOINED, "this node has not joined a cluster");
	else
		status_publish_problem(WORKER_RAFT, &problem);
}

static void
publish_detached(void)
{
	NodeStatus *status = palloc0(sizeof(NodeStatus));
	const Membership *membership = &detached.membership;
	const RaftState *state = &detached.former.state;
	Member	   *self = is_unjoined() ? NULL : membership_find(&detached.membership, state->node_id);

	status->cluster_id = state->cluster_id;
	status->node_id = state->node_id;
	strlcpy(status->name, self != NULL ? self->name : settings_node_name(), sizeof(status->name));
	status->state = RAFT_DETACHED;
	status->detached = true;
	status->unjoined = is_unjoined();
	status->term = state->term;
	status->first_index = state->base_index + 1;
	status->n_members = membership->n_members;
	for (uint32 i = 0; i < membership->n_members; i++)
		status->members[i].member = membership->members[i];
	publish_reason();
	status_publish(status);
	status_clear_problem(PROBLEM_DIVERGENCE);
	status_set_version(membership->version);
	pg_atomic_write_u64(&progress->last_index, detached.former.last_index);
	pfree(status);
}

/* Look whether the damage has been mended, and if so start all workers anew. */
static void
look_again(void)
{
	if (is_damaged(&detached.former.state) ||
		worker_try("opening the log", read_log, NULL) != NULL)
		return;
	worker_begin("starting anew");
	epoch_begin_at_commit();
	worker_commit();
	worker_check();
}

/*
 * Rethrow an error that ends this worker, such as a full disk.  The operator who waits for an
 * answer gets it too, instead of a timeout.
 */
static void
forward_error(void)
{
	ErrorData  *error;

	if (!request_is_waiting(&served))
		PG_RE_THROW();
	error = take_error(TopMemoryContext);
	AbortOutOfAnyTransaction();
	status_set_stopped();
	request_refuse(&served, error->sqlerrcode, error->message,
				   "The raft worker failed while it served this request; see the server log.",
				   "Remove the cause, and call the function again; completed steps are not repeated.");
	ReThrowError(error);
}

static void
serve_requests(void)
{
	PG_TRY();
	{
		QueuedRecord *record;

		while ((record = raft_queue_next()) != NULL)
			serve_detached(record);
		raft_queue_release();
		founding_tend(&detached.former);
	}
	PG_CATCH();
	{
		forward_error();
	}
	PG_END_TRY();
}

pg_noreturn static void serve_until_decided(void);

static void
serve_until_decided(void)
{
	MemoryContext turn_context = AllocSetContextCreate(CurrentMemoryContext,
													   "store detached loop",
													   ALLOCSET_DEFAULT_SIZES);
	uint64		looked_ms = monotonic_ms();

	Assert(status_is_worker(WORKER_RAFT) && !IsTransactionState());
	Assert(detached.reason.message != NULL);
	copy_cancel();
	publish_detached();
	read_index_wake_all();
	status_wake(WORKER_LAUNCHER);
	MemoryContextSwitchTo(turn_context);
	for (;;)
	{
		worker_check();
		if (is_unjoined() && damage_is_reported(DAMAGE_ANY) &&
			!pg_atomic_exchange_u32(&progress->may_need_repair, true))
			status_wake(WORKER_LAUNCHER);
		serve_requests();
		if (detached.former.damage != NULL && !founding_is_asked() &&
			monotonic_ms() - looked_ms > DAMAGE_LOOK_MS)
		{
			look_again();
			looked_ms = monotonic_ms();
		}
		MemoryContextReset(turn_context);
		/* Answer the liveness probe of store.health(). */
		pg_atomic_write_u64(&progress->raft_due_ms, PG_UINT64_MAX);
		worker_sleep(founding_is_asked() ? FOUNDING_LOOK_MS :
					 detached.former.damage != NULL ? DAMAGE_LOOK_MS : -1);
	}
}

/* Tell the other processes what the reason for detaching means for them. */
static void
publish_damage(void)
{
	const FormerMember *former = &detached.former;
	ProblemCode code = detached.reason.code;

	/* A stale page can have these effects. */
	bool		is_symptom = code == HEALTH_STATE_DIVERGED ||
		(code == HEALTH_FENCED && !is_unjoined());

	if (former->damage != NULL)
		damage_report(DAMAGE_LOG, former->damage);
	else if (is_detached_for(&former->state, HEALTH_DATA_DAMAGED))
		damage_report(DAMAGE_DATA, stored_evidence(&former->state));
	pg_atomic_write_u32(&progress->divergence,
						has_diverged(&former->state) ? DIVERGENCE_FOUND : DIVERGENCE_NONE);

	if (is_symptom)
		check_status_request();
	pg_atomic_write_u32(&progress->may_need_repair,
						code == HEALTH_LOG_DAMAGED || code == HEALTH_DATA_DAMAGED || is_symptom);
	pg_atomic_write_u64(&progress->repair_due_ms, 0);
}

void
recovery_run_detached(const Problem *reason, const char *damage)
{
	const FormerMember *former = &detached.former;

	Assert(reason != NULL || damage != NULL);
	look_at_former(damage);
	if (former->damage != NULL)
		reason = problem_make(HEALTH_LOG_DAMAGED,
							  psprintf("its Raft log is damaged: %s", former->damage));
	detached.reason = *reason;
	publish_damage();
	pg_atomic_write_u32(&progress->standing, standing_of(&former->state));
	pg_atomic_write_u64(&progress->check_due_ms, 0);
	raft_queue_begin();
	if (is_unjoined())
	{
		/* A clone must not share the token, or the pledge, of its original. */
		if (server_identity_difference(&former->state.home) != NULL)
			standing_reset(&detached.membership, NULL);
		serve_until_decided();
	}
	if (detached.membership.n_members > 1)
		marker_set(MARKER_MEMBER, true);
	ereport(WARNING,
			(errmsg("this node is detached from its cluster: %s", detached.reason.message),
			 errdetail("A member with outdated or missing data could cause the loss of acknowledged writes."),
			 errhint("%s", former->damage != NULL || !may_take_part(&former->state) ?
					 REBUILD_HINT : VERBS_HINT)));
	serve_until_decided();
}

/* ------------------------------------------------------------------------
 * A member that runs
 * ------------------------------------------------------------------------
 */

static DetachReason
make_reason(ProblemCode cause, const char *message)
{
	DetachReason reason = {.cause = cause};

	Assert(detach_cause_rank(cause) != 0);
	detach_text_set(reason.message, message);
	return reason;
}

/* Describe the reported damage.  Tables can be mended, but a log may have lost entries. */
static DetachReason
damage_reason(Standing standing)
{
	bool		is_joined = standing == STANDING_JOINED;
	bool		is_log = damage_is_reported(DAMAGE_LOG);
	const char *evidence = damage_evidence();
	DetachReason reason = make_reason(is_log ? HEALTH_LOG_DAMAGED : HEALTH_DATA_DAMAGED,
									  psprintf("its %s is damaged%s: %s",
											   is_log ? "Raft log" : "data",
											   is_joined ? "" : ", and it had not caught up",
											   evidence));

	Assert(standing != STANDING_UNJOINED);
	reason.may_resume = is_joined && !is_log;
	detach_text_set(reason.evidence, evidence);
	return reason;
}

/* Return why a member of that stage does not run. */
static const Problem *
stage_problem(const RaftState *state)
{
	const DetachReason *reason = &state->reason;

	Assert(state->stage == STAGE_UNJOINED || state->stage == STAGE_DETACHED);
	if (is_detached_for(state, HEALTH_CLUSTER_REPLACED))
		return problem_of_object(reason->cause, cluster_id_text(&reason->successor),
								 reason->message);
	return problem_make(state->stage == STAGE_DETACHED ? reason->cause : HEALTH_FENCED,
						describe_stage(state));
}

const Problem *
recovery_begin_start(RaftState *state)
{
	const Problem *problem;

	Assert(status_is_worker(WORKER_RAFT) && IsTransactionState());

	/* The last worker may have failed before it could store the report. */
	if (may_take_part(state) && damage_is_reported(DAMAGE_ANY))
	{
		state->reason = damage_reason(standing_of(state));
		state->stage = STAGE_DETACHED;
		log_store_save_stage(state->stage, &state->reason);
	}
	if (state->stage == STAGE_UNJOINED || state->stage == STAGE_DETACHED)
		return stage_problem(state);
	problem = server_identity_difference(&state->home);
	if (problem != NULL)
		return problem;
	state->start = server_identity_next_start(state->start);
	log_store_save_start(&state->home, state->start);
	incarnation_load();
	return NULL;
}

/* Note durably why this member must not take part when it starts again. */
static void
save_reason(const char *activity, const DetachReason *reason)
{
	Assert(status_is_worker(WORKER_RAFT) && !IsTransactionState());
	Assert(!reason->may_resume || reason->cause == HEALTH_DETACHED_BY_OPERATOR ||
		   reason->cause == HEALTH_CLONE || reason->cause == HEALTH_DATA_DAMAGED);
	worker_begin(activity);
	log_store_save_stage(STAGE_DETACHED, reason);
	worker_commit();
}

void
recovery_stop_fenced(uint64 by)
{
	const char *error = transport_status(this_node.transport, by)->last_error;
	DetachReason reason = make_reason(HEALTH_FENCED,
									  psprintf("member \"%s\" refuses it (%s)",
											   configuration_name(by), error));

	Assert(by != this_node.id && membership_find(configuration_current(), by) != NULL);
	if (cluster_id_find(error, REPLACED_MARK, &reason.successor))
		reason.cause = HEALTH_CLUSTER_REPLACED;
	save_reason("noting that this member is fenced", &reason);
	ereport(LOG, (errmsg("this node was fenced by its cluster: %s", reason.message)));
	proc_exit(1);
}

void
recovery_stop_forked(uint64 leader)
{
	DetachReason reason =
		make_reason(HEALTH_LOG_FORKED,
					psprintf("its Raft log has forked from that of the leader \"%s\"",
							 configuration_name(leader)));

	save_reason("noting that the log has forked", &reason);
	proc_exit(1);
}

void
recovery_note_removal(void)
{
	Assert(status_is_worker(WORKER_RAFT) && !IsTransactionState());
	worker_begin("noting that this member was removed");
	log_store_save_stage(STAGE_REMOVED, NULL);
	worker_commit();
}

static DetachReason
divergence_reason(uint64 index)
{
	DetachReason reason =
		make_reason(HEALTH_STATE_DIVERGED,
					psprintf("its state differs from that of a majority of the members since index "
							 UINT64_FORMAT " or before, and it had started at index " UINT64_FORMAT,
							 index, this_node.origin.log_end));

	reason.has_start_index = true;
	reason.start_index = this_node.origin.log_end;
	return reason;
}

void
recovery_note_divergence(uint64 index)
{
	DetachReason reason = index != 0 ? divergence_reason(index) :
		damage_reason(standing_published());

	save_reason("noting that the state of this member differs", &reason);
	if (index != 0 || damage_is_reported(DAMAGE_DATA))
		pg_atomic_write_u32(&progress->divergence, DIVERGENCE_FOUND);
	ereport(WARNING,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("this node stops serving: %s", reason.message),
			 index == 0 ? 0 :
			 errdetail("A majority of the voters agree on a different state digest at that index."),
			 errhint("store.problems shows whether it is repaired automatically.")));
}

bool
recovery_has_diverged(void)
{
	RaftState  *state = palloc0(sizeof(RaftState));
	bool		diverged;

	log_store_read_state(state);
	diverged = has_diverged(state);
	pfree(state);
	return diverged;
}

/* Shut a member out.  Its disk went back.  It is told with the next message it sends. */
void
recovery_lost_data(raft_id member)
{
	Assert(member != 0 && member != this_node.id);
	worker_begin("noting that a member has lost data");
	incarnation_note_loss(member);
	worker_commit();
	ereport(LOG,
			(errmsg("member \"%s\" was fenced because it has lost acknowledged log entries",
					configuration_name(member)),
			 errdetail("Its disk was restored to an earlier state or replaced."),
			 errhint("Call store.rejoin() on that member.")));
}

/*
 * Look once more whether a message is of the newest start: it may have been
 * overtaken in the queue.  What incarnation_note() writes is durable when we go
 * on.
 */
bool
recovery_is_newest_start(const MessageHeader *header)
{
	switch (incarnation_check(header->from, header->origin.incarnation, header->origin.log_end))
	{
		case INCARNATION_KNOWN:
			return true;
		case INCARNATION_NEWER:
			break;
		default:
			return false;
	}
	if (membership_find(configuration_current(), header->from) != NULL)
	{
		worker_begin("noting the start of a member");
		incarnation_note(header->from, header->origin.incarnation, configuration_current());
		worker_commit();
	}
	return true;
}

/* Count voters that take our messages, ourselves included, and voters in all. */
static void
count_voters(uint32 *n_reached, uint32 *n_voters)
{
	const Membership *membership = configuration_current();

	*n_reached = *n_voters = 0;
	for (uint32 i = 0; i < membership->n_members; i++)
	{
		const Member *member = &membership->members[i];
		const ConnectionStatus *status = transport_status(this_node.transport, member->id);

		if (member->role != RAFT_VOTER)
			continue;
		(*n_voters)++;
		if (member->id == this_node.id || (status->connected && status->last_error[0] == '\0'))
			(*n_reached)++;
	}
}

/* Return whether to give up the others; answers if not. */
static bool
may_abandon(const QueuedRecord *record, const RecoverRequest *request,
			const struct raft_update *update)
{
	const RaftState *state = &detached.former.state;
	uint32		n_reached;
	uint32		n_voters;

	Assert(request->verb == RECOVER_WITHOUT_QUORUM);
	if (!is_cluster(record, &request->cluster_id, state))
		return false;
	count_voters(&n_reached, &n_voters);
	if (update->leader == 0 && update->state != RAFT_LEADER && 2 * n_reached <= n_voters)
		return true;
	request_refuse(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
				   "the cluster has not lost quorum",
				   update->leader != 0 ? psprintf("Member \"%s\" is the leader.", configuration_name(update->leader)) :
				   psprintf("%u of %u voters are reachable.", n_reached, n_voters),
				   "A cluster that reaches a majority of its voters recovers automatically.  If health reports other clusters at their addresses, use storectl recover.");
	return false;
}

/* Combine the reason of a request with what is stored already. */
static DetachReason
requested_reason(const RecoverRequest *request, const RaftState *state)
{
	DetachReason reason = make_reason(request->cause, request->message);

	reason.successor = request->successor;
	if (state->stage == STAGE_JOINED)
	{
		reason.may_resume = reason.cause == HEALTH_DETACHED_BY_OPERATOR ||
			reason.cause == HEALTH_CLONE;
		return reason;
	}
	if (state->stage == STAGE_DETACHED &&
		detach_cause_rank(state->reason.cause) > detach_cause_rank(reason.cause))
		reason = state->reason;

	/* DETACHED replaces the stage, so a member of any other could not return to it. */
	reason.may_resume = false;
	detach_text_set(reason.message,
					psprintf("%s, and %s", request->message, describe_stage(state)));
	return reason;
}

/* Serve RECOVER_DETACH and RECOVER_YIELD. */
static void
detach(const QueuedRecord *record, const RecoverRequest *request)
{
	RaftState  *state = palloc(sizeof(RaftState));
	DetachReason reason;

	Assert(request->verb == RECOVER_DETACH || request->verb == RECOVER_YIELD);
	worker_begin("reading the state of this member");
	log_store_read_state(state);
	worker_commit();
	if (!is_cluster(record, &request->cluster_id, state) || !request_claim(&record->request))
		return;
	if (request->verb == RECOVER_YIELD && membership_change_is_idle_and_empty())
	{
		ereport(LOG, (errmsg("this empty node leaves its cluster: %s", request->message)));
		standing_reset(configuration_current(), &record->request);
	}

	reason = requested_reason(request, state);
	save_reason("detaching this member", &reason);
	status_set_stopped();
	request_answer(&record->request, &(Answer) {.kind = ANSWER_INDEX});
	proc_exit(1);
}

static void
serve_active(const QueuedRecord *record, const struct raft_update *update)
{
	const RecoverRequest *request = (const RecoverRequest *) record->data;
	bool		is_alone;

	if (record->length != sizeof(RecoverRequest))
		return;
	served = record->request;
	if (request->verb == RECOVER_RESET)
	{
		if (request_claim(&record->request))
			standing_reset(configuration_current(), &record->request);
		return;
	}
	if (request->verb == RECOVER_DETACH || request->verb == RECOVER_YIELD)
	{
		detach(record, request);
		return;
	}
	is_alone = request->verb == RECOVER_AS_NEW_CLUSTER && configuration_current()->n_members == 1;
	if (request->verb != RECOVER_WITHOUT_QUORUM && !is_alone)
	{
		request_refuse(&record->request, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "this node is not detached",
					   "It is an active member of its cluster.",
					   request->verb == RECOVER_AS_NEW_CLUSTER ?
					   "After permanent quorum loss, use store.recover_without_quorum()." : NULL);
		return;
	}

	worker_begin("reading the state of this member");
	log_store_read_state(&detached.former.state);
	worker_commit();
	if (!is_alone && !may_abandon(record, request, update))
		return;

	/*
	 * From here on this process only reads what it has written: duties of this
	 * iteration that are not durable were not promised.
	 */
	MemoryContextSwitchTo(TopMemoryContext);
	look_at_former(NULL);
	detached.reason.code = HEALTH_FOUNDING;
	detached.reason.message = is_alone ? "a new cluster is being created from its data" :
		"recovery from quorum loss was requested";
	founding_begin(record);
	raft_queue_release();
	serve_until_decided();
}

void
recovery_serve(const QueuedRecord *record, const struct raft_update *update)
{
	PG_TRY();
	{
		serve_active(record, update);
	}
	PG_CATCH();
	{
		forward_error();
	}
	PG_END_TRY();
}
