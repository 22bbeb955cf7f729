/*-------------------------------------------------------------------------
 *
 * session.h
 *	  Sessions at the member, and what is asked in them.
 *
 * A pool is some sessions with one queue.  Each session takes the next query of
 * the queue when it is idle, so that a long answer holds up nothing else; with a call
 * it takes others that wait and may share its way.  They connect by themselves, again
 * and again when the member is away; queries that wait too long for that are answered
 * as lost.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_SESSION_H
#define STORE_ETCD_SESSION_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "endpoint/loop.h"

typedef struct SessionPool SessionPool;

/* The statements that each session has prepared. */
typedef enum Statement
{
	STATEMENT_CALLS,			/* store_internal.etcd_calls() */
	STATEMENT_CHANGES			/* store_internal.etcd_changes() */
} Statement;

/* Which calls may go to the member together: those that wait there for the same. */
typedef enum Sharing
{
	SHARES_NOTHING,				/* may take long by itself */
	SHARES_NOTHING_LOCAL,		/* the same, but does not wait for consensus */
	SHARES_COMMIT,
	SHARES_BARRIER,
	SHARES_LEADER,				/* that tells of leases */
	SHARES_SNAPSHOT				/* waits for nothing */
} Sharing;

#define N_SHARINGS				(SHARES_SNAPSHOT + 1)

#define QUERY_MAX_PARAMETERS	5

/*
 * Gets the answer: rows, an error of the member, or NULL if there was none (no
 * session, or it was lost under way: a write may have happened).  The result is
 * the callee's, to clear with PQclear().  The query is gone when this is called,
 * but for parts of a long answer, of which each comes by itself.
 */
typedef void (*QueryDone) (void *context, PGresult *result);

typedef struct Query Query;

/* Connect the sessions of a pool, and have them connect again whenever they are lost. */
extern SessionPool *session_pool(const char *conninfo, int size);

/* PQconnectStart() and PQconnectPoll(); the latter watches the socket while it is pending. */
extern PGconn *session_connect_start(const char *conninfo);
extern PostgresPollingStatusType session_connect_poll(Source *source, PGconn *connection);

/* Say whether any session of the pool is connected. */
extern bool session_pool_is_connected(const SessionPool *pool);

/* Say whether so much of a role waits that another call of it should be refused. */
extern bool session_pool_is_full(const SessionPool *pool, const char *role);

/*
 * Ask store_internal.etcd_calls(), with the rights of a role: "" for a client without credentials,
 * NULL for the program's own.  The request is copied.  The deadline is as loop_now() counts.
 */
extern Query *session_call(SessionPool *pool, Sharing sharing, const char *role,
						   const char *method, const void *request, size_t length,
						   int64_t deadline, QueryDone done, void *context);

/*
 * Ask store_internal.etcd_changes(), with the program's own privileges; the role only says whose
 * turn it takes.  The key may be NULL: all keys.
 */
extern Query *session_changes(SessionPool *pool, const char *role, int64_t after, const void *key,
							  size_t key_length, const void *range_end, size_t range_end_length,
							  int max_bytes, int timeout_ms, QueryDone done, void *context);

/* Tell that the answer is no longer wanted: done() will not be called. */
extern void query_forget(Query *query);

/* Return how many bytes of an answer come after this part of it; 0 if it is whole. */
extern size_t result_rest(const PGresult *result);

/* Return a column of type bigint; 0 if it is null. */
extern int64_t result_bigint(const PGresult *result, int row, int column);

#endif							/* STORE_ETCD_SESSION_H */
