/*-------------------------------------------------------------------------
 *
 * leader.c
 *	  Queries to the leader, over a connection that the session keeps.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/etcd/call.h"

#include "base/compat.h"
#include "ipc/node_status.h"
#include "storage/ipc.h"
#include "transport/peer_query.h"
#include "utils/memutils.h"

/* A leader that is silent for an election timeout, or this long, has probably been replaced. */
#define MIN_TIMEOUT_MS	2000

static MemoryContext session_context = NULL;
static PeerSession *session = NULL;
static char session_conninfo[STORE_CONNINFO_SIZE];

static void
disconnect(void)
{
	if (session != NULL)
		peer_close(session);
	session = NULL;
}

static void
disconnect_at_exit(int code, Datum arg)
{
	disconnect();
}

static void
connect_to(const char *conninfo)
{
	int			timeout_ms = Max(store_election_timeout, MIN_TIMEOUT_MS);
	MemoryContext caller;

	if (session_context == NULL)
	{
		session_context = AllocSetContextCreate(TopMemoryContext, "store leader connection",
												ALLOCSET_SMALL_SIZES);
		on_proc_exit(disconnect_at_exit, (Datum) 0);
	}
	MemoryContextReset(session_context);
	caller = MemoryContextSwitchTo(session_context);
	session = peer_open(conninfo, Min(timeout_ms, store_request_timeout), "requests from");
	MemoryContextSwitchTo(caller);
	strlcpy(session_conninfo, conninfo, sizeof(session_conninfo));
}

/* Return the address of the leader, or NULL if none is known. */
static const char *
leader_conninfo(void)
{
	NodeStatus *node = status_copy();

	for (uint32 i = 0; i < node->n_members; i++)
	{
		if (node->leader == node->members[i].member.id)
			return node->members[i].member.conninfo;
	}
	return NULL;
}

/* Run a query.  No subtransaction is needed: the connection is all there is to release. */
static PeerRows *
try_query(const char *conninfo, const char *query, int n_params, const char *const *params)
{
	MemoryContext caller = CurrentMemoryContext;
	PeerRows   *volatile rows = NULL;

	PG_TRY();
	{
		if (session == NULL)
			connect_to(conninfo);
		rows = peer_query(session, query, n_params, params);
	}
	PG_CATCH();
	{
		ErrorData  *error = take_error(caller);

		disconnect();
		if (!peer_error_is_passing(error->sqlerrcode) &&
			error->sqlerrcode != ERRCODE_IDLE_SESSION_TIMEOUT)
			ReThrowError(error);
	}
	PG_END_TRY();
	return rows;
}

PeerRows *
etcd_try_leader(const char *query, int n_params, const char *const *params)
{
	const char *conninfo = leader_conninfo();

	if (conninfo == NULL || strcmp(conninfo, session_conninfo) != 0)
		disconnect();
	return conninfo == NULL ? NULL : try_query(conninfo, query, n_params, params);
}

char *
etcd_ask_leader(const char *query, int n_params, const char *const *params)
{
	const char *conninfo = leader_conninfo();
	char	   *value = NULL;

	if (conninfo != NULL)
		value = peer_value(peer_call(conninfo, store_request_timeout, query, n_params, params), 0);
	if (value == NULL)
		request_raise_unavailable("the leader is not known");
	return value;
}
