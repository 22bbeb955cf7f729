/*-------------------------------------------------------------------------
 *
 * keep_alive.c
 *	  LeaseKeepAlive streams.
 *
 * A client renews all of its leases on one stream, so the requests of a stream are pipelined
 * and reach the member in batches.  All streams share one session of their own: responses
 * come in order, never wait for other requests, and take one connection to the leader.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/keep_alive.h"

#include <stdlib.h>
#include <string.h>

#include "endpoint/connection.h"
#include "endpoint/loop.h"
#include "endpoint/service.h"

/* Requests of a stream that may be under way, and bytes of responses that may be unread. */
#define MAX_RENEWALS	256
#define MAX_UNREAD		(64 * 1024 * 1024)

/* A request under way; those of a call are a queue. */
typedef struct Renewal
{
	struct Renewal *next;
	Call	   *call;
	Query	   *query;			/* NULL once it is answered */
} Renewal;

static SessionPool *pool;

void
keep_alive_init(const char *conninfo)
{
	pool = session_pool(conninfo, 1);
}

static void
drop_first(Call *call)
{
	Renewal    *first = call->renewals;

	call->renewals = first->next;
	if (first->query != NULL)
		query_forget(first->query);
	free(first);
}

static void
on_renewed(void *context, PGresult *result)
{
	Renewal    *renewal = context;
	Call	   *call = renewal->call;
	size_t		length;
	const uint8_t *response = service_answer(result, &length);
	EtcdCode	status;
	const char *error = service_take_answer(call, result, &status);

	renewal->query = NULL;
	if (error != NULL)
	{
		keep_alive_close(call);
		call_end(call, status, error);
	}
	else if (!call->is_ended)
	{
		drop_first(call);
		memcpy(call_answer(call, length), response, length);
		if (call->has_told_end)
			keep_alive_end_of_input(call);
		else
			call_continue(call);
	}
	PQclear(result);
}

void
keep_alive_message(Call *call, const uint8_t *message, size_t length)
{
	Renewal   **end = &call->renewals;
	int			n = 1;

	if (session_pool_is_full(pool, call->role) || call->unsent > MAX_UNREAD)
	{
		call_end(call, ETCD_RESOURCE_EXHAUSTED, ERROR_TOO_MANY_REQUESTS);
		return;
	}
	for (; *end != NULL; end = &(*end)->next)
		n++;
	*end = allocate(sizeof(Renewal));
	(*end)->call = call;
	(*end)->query = session_call(pool, SHARES_LEADER, call->role, call->method->name, message,
								 length, loop_now() + REQUEST_TIMEOUT_MS, on_renewed, *end);

	/* Take no more requests until the next response.  Only one counts toward memory limits. */
	if (n >= MAX_RENEWALS || !connection_is_authenticated(call->connection))
		call->query = (*end)->query;
}

void
keep_alive_end_of_input(Call *call)
{
	if (call->renewals == NULL)
		call_end(call, ETCD_OK, NULL);
}

void
keep_alive_close(Call *call)
{
	while (call->renewals != NULL)
		drop_first(call);
}
