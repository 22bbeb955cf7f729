/*-------------------------------------------------------------------------
 *
 * own_node.c
 *	  How a session reads, waits for and instructs its own node.
 *
 * This is the base of the membership logic.  Each of these files uses only earlier ones:
 *
 * own_node.c, probe.c, member_check.c, rivals.c, members.c, join.c, bootstrap.c, rejoin.c
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/own_node.h"

#include "catalog/pg_extension.h"
#include "membership/standing.h"
#include "base/clock.h"
#include "base/compat.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/latch.h"
#include "storage/lock.h"
#include "utils/wait_event.h"

/* How often a waiting session looks at its own node. */
#define LOOK_MS		50

void
cluster_pause(void)
{
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
					 LOOK_MS, PG_WAIT_EXTENSION);
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
}

ErrorData *
cluster_catch_passing(MemoryContext caller)
{
	ErrorData  *error = take_error(caller);

	if (error->sqlerrcode != ERRCODE_STORE_UNAVAILABLE &&
		error->sqlerrcode != ERRCODE_STORE_UNKNOWN)
		ReThrowError(error);
	return error;
}

NodeStatus *
cluster_status(void)
{
	NodeStatus *node = status_copy();

	if (!node->running)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the store is not running on this server"),
				 errhint("See store.status and the server log.")));
	return node;
}

MemberStatus *
cluster_find(NodeStatus *node, uint64 id, const char *name)
{
	for (uint32 i = 0; i < node->n_members; i++)
	{
		Member	   *member = &node->members[i].member;

		if (name != NULL ? strcmp(member->name, name) == 0 : member->id == id)
			return &node->members[i];
	}
	return NULL;
}

uint64
cluster_patience_from(uint64 start)
{
	return start + Max((uint64) store_request_timeout, 10 * (uint64) store_election_timeout);
}

/* Wait until the workers are up.  CREATE EXTENSION has returned before the workers are up. */
NodeStatus *
cluster_await_running(void)
{
	uint64		deadline = cluster_patience_from(monotonic_ms());
	NodeStatus *node = status_copy();

	while ((!node->running || standing_published() == STANDING_UNKNOWN) &&
		   monotonic_ms() < deadline)
	{
		cluster_pause();
		status_read(node);
	}
	return node->running ? node : cluster_status();
}

/* Unlike an advisory lock, this one cannot be taken by users. */
bool
bootstrap_lock(bool wait)
{
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, MyDatabaseId, ExtensionRelationId, InvalidOid, 0);
	return LockAcquire(&tag, ExclusiveLock, false, !wait) != LOCKACQUIRE_NOT_AVAIL;
}

Answer
recover_decide(RecoverVerb verb, const pg_uuid_t *cluster_id)
{
	RecoverRequest request;
	RequestId	id;
	Answer		answer;

	memset(&request, 0, sizeof(request));
	request.verb = verb;
	request.discards_unreadable = zero_damaged_pages;
	if (cluster_id != NULL)
		request.cluster_id = *cluster_id;
	request_begin(&id);
	request_call(QUEUED_RECOVER, &id, (char *) &request, sizeof(request), &answer);
	return answer;
}

void
recover_stop(RecoverVerb verb, const pg_uuid_t *cluster_id, ProblemCode cause,
			 const pg_uuid_t *successor, const char *message)
{
	RecoverRequest request = {.verb = verb, .cluster_id = *cluster_id, .cause = cause};
	RequestId	id;
	Answer		answer;

	Assert((successor != NULL) == (cause == HEALTH_CLUSTER_REPLACED));
	if (successor != NULL)
		request.successor = *successor;
	memcpy(request.message, message,
		   pg_mbcliplen(message, strlen(message), sizeof(request.message) - 1));
	request_begin(&id);
	request_call(QUEUED_RECOVER, &id, (char *) &request, sizeof(request), &answer);
}
