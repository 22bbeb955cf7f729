/*-------------------------------------------------------------------------
 *
 * session.c
 *	  Sessions at the member.
 *
 * They are in libpq's pipeline mode, with a Sync behind each query: a query is a
 * transaction of its own, and preparing the statements is only the first use of it.
 * A session has one query under way.  A second one behind it would save a turn of
 * the loop, but wait for the first however long that takes.
 *
 * Calls that may share a way go as one statement whenever several wait: what costs most is to
 * wake a session, and to be woken by it.  Its rows come in single-row mode, so that each call
 * gets a result of its own.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/session.h"

#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "endpoint/buffer.h"
#include "endpoint/loop.h"
#include "protocol/etcd_wire.h"

#define FIRST_RETRY_MS		100
#define LAST_RETRY_MS		2000
#define CONNECT_TIMEOUT_MS	10000
#define CHECK_INTERVAL_MS	100

/* While no session is connected, clients should soon try another member. */
#define AWAY_TIMEOUT_MS		1000

/* The types of a call's parameters, as PostgreSQL numbers them. */
#define BYTEA_TYPE			17
#define TEXT_TYPE			25

#define COUNT(array)		((int) (sizeof(array) / sizeof((array)[0])))

/* What calls that share a query may come to.  The member submits no more writes together. */
#define MAX_SHARED_BYTES	(1024 * 1024)
static const int max_shared[N_SHARINGS] = {
	[SHARES_NOTHING] = 1,
	[SHARES_NOTHING_LOCAL] = 1,
	[SHARES_COMMIT] = 100,
	[SHARES_BARRIER] = 256,
	[SHARES_LEADER] = 256,
	[SHARES_SNAPSHOT] = 256
};

/* Calls gather behind those of their class for at most this long; see may_go(). */
#define GATHER_MS			50

/* Behind so few writes, a longer wait would add a round trip and save little. */
#define FEW_WRITES			3
#define FEW_WRITES_MS		3

/* What may wait in a line before session_pool_is_full(). */
#define MAX_WAITING			50000
#define MAX_WAITING_BYTES	(64 * 1024 * 1024)

/* Lines of roles: the program's own calls are in the first. */
#define N_LINES				64

typedef struct Parameter
{
	size_t		offset;			/* in the query's bytes */
	int			length;			/* -1: null */
} Parameter;

struct Query
{
	Query	   *next;			/* of those that wait, or are under way together */
	Statement	statement;
	Sharing		sharing;
	uint8_t		line;			/* of its role */
	int			n_parameters;
	Parameter	parameters[QUERY_MAX_PARAMETERS];
	Buffer		bytes;			/* of the parameters, in binary */
	int64_t		deadline;		/* to begin it */
	QueryDone	done;			/* NULL: forgotten */
	void	   *context;
};

typedef enum SessionState
{
	SESSION_AWAY,				/* connects again at retry_at */
	SESSION_CONNECTING,
	SESSION_PREPARING,
	SESSION_READY
} SessionState;

typedef struct Session
{
	Source		source;
	SessionPool *pool;
	PGconn	   *connection;
	SessionState state;
	int64_t		retry_at;		/* for CONNECTING: when to give it up */
	int			retry_ms;
	int			n_syncs;		/* that the member has not answered */
	Query	   *query;			/* under way, the first that has no answer */
	int			n_calls;		/* that were asked together with it */
	int64_t		asked_at;
} Session;

typedef struct Line
{
	Query	   *first;
	Query	   *last;
	int			length;
} Line;

/* Roles take turns, so that one that asks much delays itself. */
typedef struct Queue
{
	Line		lines[N_LINES];
	int			turn;			/* the line that was served last */
	int			length;			/* of all */
} Queue;

struct SessionPool
{
	SessionPool *next;
	char	   *conninfo;
	int			size;
	Session    *sessions;
	Queue		queues[N_SHARINGS];	/* what waits, by what it can share */
	int			turn;			/* the queue that was served last */
	int			n_waiting;
	bool		is_mixed;		/* it serves SHARES_SNAPSHOT calls besides slower ones */
	struct
	{
		int			n_queries;
		size_t		bytes;
	}			waiting[N_LINES];
};

static const struct
{
	const char *name;
	const char *text;
} statements[] = {
	[STATEMENT_CALLS] = {"calls", "SELECT store_internal.etcd_calls"
		"($1::text[], $2::bytea[], $3::text[])"},
	[STATEMENT_CHANGES] = {"changes", "SELECT revision, deleted, kv, prev_kv"
		" FROM store_internal.etcd_changes"
		"($1::bigint, $2::bytea, $3::bytea, $4::integer, $5::interval)"},
};

static SessionPool *pools;
static bool has_logged_loss;	/* and no session since */

/* ------------------------------------------------------------------ queries */

static void
query_finish(Query *query, PGresult *result)
{
	QueryDone	done = query->done;
	void	   *context = query->context;

	buffer_free(&query->bytes);
	free(query);
	if (done != NULL)
		done(context, result);
	else
		PQclear(result);
}

void
query_forget(Query *query)
{
	query->done = NULL;
}

static void
add_parameter(Query *query, const void *data, size_t length)
{
	Parameter  *parameter = &query->parameters[query->n_parameters++];

	parameter->offset = query->bytes.length;
	parameter->length = data == NULL ? -1 : (int) length;
	if (data != NULL)
		buffer_append(&query->bytes, data, length);
}

/* Add a number of 4 or 8 bytes, as PostgreSQL sends it. */
static void
add_number(Query *query, int64_t value, int size)
{
	uint8_t		bytes[8];

	for (int i = 0; i < size; i++)
		bytes[i] = (uint8_t) ((uint64_t) value >> (8 * (size - 1 - i)));
	add_parameter(query, bytes, (size_t) size);
}

static Query *
query_enqueue(SessionPool *pool, Query *query)
{
	Queue	   *queue = &pool->queues[query->sharing];
	Line	   *line = &queue->lines[query->line];

	if (!session_pool_is_connected(pool) && query->deadline > loop_now() + AWAY_TIMEOUT_MS)
		query->deadline = loop_now() + AWAY_TIMEOUT_MS;
	if (line->last != NULL)
		line->last->next = query;
	else
		line->first = query;
	line->last = query;
	line->length++;
	queue->length++;
	pool->n_waiting++;
	pool->waiting[query->line].n_queries++;
	pool->waiting[query->line].bytes += query->bytes.length;

	/* not at once: it may fail, and who asks does not have the query yet */
	loop_wake_at(loop_now());
	return query;
}

/* Find the line whose turn it is, among those that are not empty: there must be one. */
static Line *
next_line(Queue *queue)
{
	do
		queue->turn = (queue->turn + 1) % N_LINES;
	while (queue->lines[queue->turn].first == NULL);
	return &queue->lines[queue->turn];
}

static Query *
query_dequeue(SessionPool *pool, Queue *queue, Line *line)
{
	Query	   *query = line->first;

	line->first = query->next;
	if (line->first == NULL)
		line->last = NULL;
	query->next = NULL;
	line->length--;
	queue->length--;
	pool->n_waiting--;
	pool->waiting[query->line].n_queries--;
	pool->waiting[query->line].bytes -= query->bytes.length;
	return query;
}

static uint8_t
line_of(const char *role)
{
	return role == NULL ? 0 : (uint8_t) (1 + hash_role(role) % (N_LINES - 1));
}

Query *
session_call(SessionPool *pool, Sharing sharing, const char *role, const char *method,
			 const void *request, size_t length, int64_t deadline, QueryDone done, void *context)
{
	Query	   *query = allocate(sizeof(Query));

	pool->is_mixed |= sharing == SHARES_SNAPSHOT;
	query->statement = STATEMENT_CALLS;
	query->sharing = sharing;
	query->line = line_of(role);
	query->deadline = deadline;
	query->done = done;
	query->context = context;
	add_parameter(query, method, strlen(method));
	add_parameter(query, length == 0 ? "" : request, length);
	add_parameter(query, role, role == NULL ? 0 : strlen(role));
	return query_enqueue(pool, query);
}

Query *
session_changes(SessionPool *pool, const char *role, int64_t after, const void *key,
				size_t key_length, const void *range_end, size_t range_end_length, int max_bytes,
				int timeout_ms, QueryDone done, void *context)
{
	Query	   *query = allocate(sizeof(Query));
	uint8_t		interval[16] = {0};	/* microseconds, days, months */
	uint64_t	timeout_us = (uint64_t) timeout_ms * 1000;

	for (int i = 0; i < 8; i++)
		interval[i] = (uint8_t) (timeout_us >> (8 * (7 - i)));
	query->statement = STATEMENT_CHANGES;
	query->line = line_of(role);
	query->deadline = INT64_MAX;
	query->done = done;
	query->context = context;
	add_number(query, after, 8);
	add_parameter(query, key, key_length);
	add_parameter(query, range_end, range_end_length);
	add_number(query, max_bytes, 4);
	add_parameter(query, interval, sizeof(interval));
	return query_enqueue(pool, query);
}

size_t
result_rest(const PGresult *result)
{
	const uint8_t *bytes;

	if (PQresultStatus(result) != PGRES_SINGLE_TUPLE ||
		PQgetlength(result, 0, 0) < ETCD_PART_HEAD)
		return 0;
	bytes = (const uint8_t *) PQgetvalue(result, 0, 0);
	return bytes[0] != ETCD_MARKER_PART ? 0 :
		(size_t) bytes[1] << 24 | (size_t) bytes[2] << 16 | (size_t) bytes[3] << 8 | bytes[4];
}

int64_t
result_bigint(const PGresult *result, int row, int column)
{
	const uint8_t *bytes = (const uint8_t *) PQgetvalue(result, row, column);
	uint64_t	value = 0;

	for (int i = 0; i < PQgetlength(result, row, column) && i < 8; i++)
		value = value << 8 | bytes[i];
	return (int64_t) value;
}

/* ----------------------------------------------------------------- sessions */

bool
session_pool_is_connected(const SessionPool *pool)
{
	for (int i = 0; i < pool->size; i++)
		if (pool->sessions[i].state == SESSION_READY)
			return true;
	return false;
}

bool
session_pool_is_full(const SessionPool *pool, const char *role)
{
	int			line = line_of(role);

	return pool->waiting[line].n_queries >= MAX_WAITING ||
		pool->waiting[line].bytes >= MAX_WAITING_BYTES;
}

/* Answer as lost what is under way in a session and will have no answer. */
static void
lose_queries(Session *session)
{
	while (session->query != NULL)
	{
		Query	   *query = session->query;

		session->query = query->next;
		query_finish(query, NULL);
	}
}

/* Give a session up for now: its queries are answered as lost. */
static void
session_lose(Session *session, const char *why)
{
	if (!has_logged_loss)
		log_line("lost a connection to the member: %s", why);
	has_logged_loss = true;
	loop_forget(&session->source);
	PQfinish(session->connection);
	session->connection = NULL;
	session->state = SESSION_AWAY;
	session->retry_at = loop_now() + session->retry_ms;
	session->retry_ms *= session->retry_ms < LAST_RETRY_MS ? 2 : 1;
	session->n_syncs = 0;
	lose_queries(session);
}

static void
ignore_notice(void *context, const PGresult *result)
{
	(void) context;
	(void) result;
}

/* Hand what libpq has to the socket, as far as that takes it. */
static void
session_flush(Session *session)
{
	int			left = PQflush(session->connection);

	if (left < 0)
		session_lose(session, PQerrorMessage(session->connection));
	else
		loop_watch(&session->source, PQsocket(session->connection),
				   left > 0 ? EPOLLIN | EPOLLOUT : EPOLLIN);
}

/* Look for the extension first: preparing without it would fill the server log with errors. */
static void
session_find_extension(Session *session)
{
	static const char query[] = "SELECT FROM pg_catalog.pg_extension"
		" WHERE extname OPERATOR(pg_catalog.=) 'store'";
	PGconn	   *connection = session->connection;

	session->state = SESSION_PREPARING;
	session->n_syncs = 1;
	PQsetnonblocking(connection, 1);
	PQsetNoticeReceiver(connection, ignore_notice, NULL);
	if (PQenterPipelineMode(connection) &&
		PQsendQueryParams(connection, query, 0, NULL, NULL, NULL, NULL, 0) &&
		PQpipelineSync(connection))
		session_flush(session);
	else
		session_lose(session, PQerrorMessage(connection));
}

static void
session_prepare(Session *session)
{
	PGconn	   *connection = session->connection;

	for (int i = 0; i < COUNT(statements); i++)
		if (!PQsendPrepare(connection, statements[i].name, statements[i].text, 0, NULL))
		{
			session_lose(session, PQerrorMessage(connection));
			return;
		}
	if (!PQpipelineSync(connection))
	{
		session_lose(session, PQerrorMessage(connection));
		return;
	}
	session->n_syncs++;
	session_flush(session);
}

PGconn *
session_connect_start(const char *conninfo)
{
	/* The server recognizes these sessions by name; see ipc/member_sessions.c. */
	const char *keywords[] = {"dbname", "application_name", "client_encoding", NULL};
	const char *values[] = {conninfo, ETCD_PROGRAM, "UTF8", NULL};

	return PQconnectStartParams(keywords, values, 1);
}

PostgresPollingStatusType
session_connect_poll(Source *source, PGconn *connection)
{
	PostgresPollingStatusType polling = PQconnectPoll(connection);

	/* libpq may have gone on to the next address, with a new socket */
	loop_forget(source);
	if (polling == PGRES_POLLING_READING || polling == PGRES_POLLING_WRITING)
		loop_watch(source, PQsocket(connection),
				   polling == PGRES_POLLING_READING ? EPOLLIN : EPOLLOUT);
	return polling;
}

static void
session_continue_connecting(Session *session)
{
	PostgresPollingStatusType polling = session_connect_poll(&session->source, session->connection);

	if (polling == PGRES_POLLING_OK)
		session_find_extension(session);
	else if (polling == PGRES_POLLING_FAILED)
		session_lose(session, PQerrorMessage(session->connection));
}

static void
session_connect(Session *session)
{
	session->connection = session_connect_start(session->pool->conninfo);
	if (session->connection == NULL || PQstatus(session->connection) == CONNECTION_BAD)
	{
		session_lose(session, session->connection == NULL ? "out of memory" :
					 PQerrorMessage(session->connection));
		return;
	}
	session->state = SESSION_CONNECTING;
	session->retry_at = loop_now() + CONNECT_TIMEOUT_MS;
	loop_watch(&session->source, PQsocket(session->connection), EPOLLOUT);
}

/* Send a statement with its parameters to a session that is idle. */
static void
session_send(Session *session, Statement statement, int n_parameters,
			 const Parameter *parameters, const Buffer *bytes)
{
	const char *values[QUERY_MAX_PARAMETERS];
	int			lengths[QUERY_MAX_PARAMETERS];
	int			formats[QUERY_MAX_PARAMETERS];

	for (int i = 0; i < n_parameters; i++)
	{
		values[i] = parameters[i].length < 0 ? NULL :
			(const char *) bytes->data + parameters[i].offset;
		lengths[i] = parameters[i].length;
		formats[i] = 1;
	}
	if (!PQsendQueryPrepared(session->connection, statements[statement].name, n_parameters,
							 values, lengths, formats, 1) ||
		(statement == STATEMENT_CALLS && !PQsetSingleRowMode(session->connection)) ||
		!PQpipelineSync(session->connection))
	{
		session_lose(session, PQerrorMessage(session->connection));
		return;
	}
	session->n_syncs++;
	session_flush(session);
}

static void
append_int32(Buffer *buffer, int value)
{
	uint8_t		bytes[] = {
		(uint8_t) ((uint32_t) value >> 24), (uint8_t) (value >> 16), (uint8_t) (value >> 8),
		(uint8_t) value
	};

	buffer_append(buffer, bytes, sizeof(bytes));
}

/* Add an array of one parameter of each query, as PostgreSQL sends it. */
static Parameter
append_array(Buffer *buffer, const Query *queries, int n_queries, int parameter, int type)
{
	Parameter	array = {.offset = buffer->length};
	int			head[] = {1, 1, type, n_queries, 1};	/* dimensions, nulls, ..., from 1 on */

	for (int i = 0; i < 5; i++)
		append_int32(buffer, head[i]);
	for (const Query *query = queries; query != NULL; query = query->next)
	{
		const Parameter *element = &query->parameters[parameter];

		append_int32(buffer, element->length);
		if (element->length > 0)
			buffer_append(buffer, query->bytes.data + element->offset, (size_t) element->length);
	}
	array.length = (int) (buffer->length - array.offset);
	return array;
}

/* Send a query, or calls that go together: each parameter is an array of theirs. */
static void
session_ask(Session *session, Query *queries, int n_queries)
{
	static const int types[] = {TEXT_TYPE, BYTEA_TYPE, TEXT_TYPE};
	Parameter	arrays[COUNT(types)];
	Buffer		bytes = {0};

	session->query = queries;
	session->n_calls = n_queries;
	session->asked_at = loop_now();
	if (queries->statement != STATEMENT_CALLS)
	{
		session_send(session, queries->statement, queries->n_parameters, queries->parameters,
					 &queries->bytes);
		return;
	}
	for (int i = 0; i < COUNT(types); i++)
		arrays[i] = append_array(&bytes, queries, n_queries, i, types[i]);
	for (Query *query = queries; query != NULL; query = query->next)
		buffer_free(&query->bytes);
	session_send(session, STATEMENT_CALLS, COUNT(types), arrays, &bytes);
	buffer_free(&bytes);
}

static bool
session_is_idle(const Session *session)
{
	return session->state == SESSION_READY && session->query == NULL && session->n_syncs == 0;
}

/*
 * Take the first query of a queue, or several, and drop forgotten ones on the way.
 * Returns NULL if all were.
 */
static Query *
take_queries(SessionPool *pool, Queue *queue, int max, int *n_taken)
{
	Query	   *taken = NULL;
	Query	  **end = &taken;
	size_t		n_bytes = 0;

	*n_taken = 0;
	while (queue->length > 0 && *n_taken < max)
	{
		Line	   *line = next_line(queue);
		Query	   *query;

		if (*n_taken > 0 && n_bytes + line->first->bytes.length > MAX_SHARED_BYTES)
			break;
		query = query_dequeue(pool, queue, line);
		if (query->done == NULL)
		{
			query_finish(query, NULL);
			continue;
		}
		n_bytes += query->bytes.length;
		*end = query;
		end = &query->next;
		(*n_taken)++;
	}
	return taken;
}

/*
 * Say whether the first call of a queue may have an idle session.
 *
 * No class may starve another: it gets a second session only if that leaves one for each class
 * that has none, and the last session is for calls that never wait.  Calls that can share a
 * statement wait until there are as many as are under way, unless those are slow.  They then
 * also share the messages to other members.
 */
static bool
may_go(const SessionPool *pool, Sharing sharing)
{
	int			n_calls[N_SHARINGS] = {0};
	int			n_ready = 0;
	int			n_idle = 0;
	int			n_unserved = 0;
	int64_t		asked_at = 0;
	int64_t		gather_until;

	for (int i = 0; i < pool->size; i++)
	{
		const Session *session = &pool->sessions[i];

		n_ready += session->state == SESSION_READY;
		n_idle += session->state == SESSION_READY && session->query == NULL;
		if (session->query != NULL)
			n_calls[session->query->sharing] += session->n_calls;
		if (session->query != NULL && session->query->sharing == sharing &&
			session->asked_at > asked_at)
			asked_at = session->asked_at;
	}
	if (n_calls[sharing] == 0)
		return n_idle > 1 || n_ready == 1 || sharing == SHARES_SNAPSHOT || !pool->is_mixed;
	for (int i = 0; i < N_SHARINGS && pool->is_mixed; i++)
		n_unserved += n_calls[i] == 0 && i != SHARES_LEADER;	/* that has its own pool */
	gather_until = asked_at +
		(sharing == SHARES_COMMIT && n_calls[sharing] <= FEW_WRITES ? FEW_WRITES_MS : GATHER_MS);
	if (gather_until > loop_now())
		loop_wake_at(gather_until);
	return n_idle > n_unserved &&
		(gather_until <= loop_now() || max_shared[sharing] == 1 ||
		 pool->queues[sharing].length >= n_calls[sharing]);
}

/* Find the queue whose turn it is, among those that are not empty. */
static Queue *
next_queue(SessionPool *pool)
{
	for (int i = 0; i < N_SHARINGS; i++)
	{
		pool->turn = (pool->turn + 1) % N_SHARINGS;
		if (pool->queues[pool->turn].length > 0 && may_go(pool, (Sharing) pool->turn))
			return &pool->queues[pool->turn];
	}
	return NULL;
}

/* Give waiting queries to idle sessions. */
static void
dispatch_queries(void)
{
	for (SessionPool *pool = pools; pool != NULL; pool = pool->next)
	{
		for (int i = 0; i < pool->size && pool->n_waiting > 0; i++)
		{
			Session    *session = &pool->sessions[i];
			Queue	   *queue;

			while (session_is_idle(session) && (queue = next_queue(pool)) != NULL)
			{
				int			n_queries;
				Query	   *queries = take_queries(pool, queue, max_shared[queue - pool->queues],
												   &n_queries);

				if (queries != NULL)
					session_ask(session, queries, n_queries);
			}
		}
	}
}

/* Note that the statements are prepared, or why not. */
static void
session_prepared(Session *session, const PGresult *result)
{
	if (PQntuples(result) > 0)
		session_prepare(session);
	else if (PQresultStatus(result) == PGRES_TUPLES_OK)
		session_lose(session, "extension \"store\" is not installed");
	else if (session->n_syncs == 0)
	{
		session->state = SESSION_READY;
		session->retry_ms = FIRST_RETRY_MS;
		if (has_logged_loss)
			log_line("connected to the member again");
		has_logged_loss = false;
	}
	else if (PQresultStatus(result) == PGRES_FATAL_ERROR)
		session_lose(session, PQresultErrorMessage(result));
}

static void
session_read(Session *session)
{
	while (session->n_syncs > 0 && !PQisBusy(session->connection))
	{
		PGresult   *result = PQgetResult(session->connection);
		ExecStatusType status = PQresultStatus(result);
		Query	   *query = session->query;

		if (PQstatus(session->connection) == CONNECTION_BAD)
		{
			PQclear(result);
			break;
		}
		if (result == NULL)
			continue;
		if (status == PGRES_PIPELINE_SYNC)
			session->n_syncs--;
		if (session->state == SESSION_READY && query != NULL && status != PGRES_PIPELINE_SYNC)
		{
			if (result_rest(result) > 0)
			{
				if (query->done != NULL)
					query->done(query->context, result);
				else
					PQclear(result);
				continue;
			}
			/* an error ends the statement, so those behind the first have no answer */
			session->query = query->next;
			query_finish(query, result);
			if (status == PGRES_FATAL_ERROR)
				lose_queries(session);
			continue;
		}
		if (session->state == SESSION_PREPARING)
			session_prepared(session, result);
		PQclear(result);
		if (session->connection == NULL)
			return;
	}
	if (PQstatus(session->connection) == CONNECTION_BAD)
		session_lose(session, PQerrorMessage(session->connection));
}

static void
session_on_ready(Source *source, uint32_t events)
{
	Session    *session = (Session *) source;

	if (session->state == SESSION_CONNECTING)
	{
		session_continue_connecting(session);
		return;
	}
	if (events & EPOLLOUT)
		session_flush(session);
	if (session->connection != NULL && (events & ~(uint32_t) EPOLLOUT) != 0)
	{
		if (PQconsumeInput(session->connection))
			session_read(session);
		else
			session_lose(session, PQerrorMessage(session->connection));
	}
}

/* Answer queries that have waited too long for a session. */
static void
expire_queries(SessionPool *pool, Queue *queue, Line *line)
{
	for (int n = line->length; n > 0; n--)
	{
		Query	   *query = query_dequeue(pool, queue, line);

		if (query->deadline <= loop_now() || query->done == NULL)
			query_finish(query, NULL);
		else
			query_enqueue(pool, query);
	}
}

/* Connect sessions that are away, and give up what takes too long. */
static void
check_sessions(void)
{
	for (SessionPool *pool = pools; pool != NULL; pool = pool->next)
	{
		for (int i = 0; i < pool->size; i++)
		{
			Session    *session = &pool->sessions[i];

			if (session->retry_at > loop_now())
				continue;
			if (session->state == SESSION_AWAY)
				session_connect(session);
			else if (session->state == SESSION_CONNECTING)
				session_lose(session, "it does not answer");
		}
		for (int i = 0; i < N_SHARINGS * N_LINES; i++)
			expire_queries(pool, &pool->queues[i / N_LINES],
						   &pool->queues[i / N_LINES].lines[i % N_LINES]);
	}
}

static bool
needs_checks(void)
{
	for (const SessionPool *pool = pools; pool != NULL; pool = pool->next)
	{
		for (int i = 0; i < pool->size; i++)
			if (pool->n_waiting > 0 || pool->sessions[i].state != SESSION_READY)
				return true;
	}
	return false;
}

SessionPool *
session_pool(const char *conninfo, int size)
{
	SessionPool *pool = allocate(sizeof(SessionPool));

	if (pools == NULL)
	{
		loop_while(needs_checks, CHECK_INTERVAL_MS, check_sessions);
		loop_at_end_of_turn(dispatch_queries);
	}
	pool->next = pools;
	pools = pool;
	pool->conninfo = strdup(conninfo);
	pool->size = size;
	pool->sessions = allocate(sizeof(Session) * (size_t) size);
	for (int i = 0; i < size; i++)
	{
		pool->sessions[i].source.fd = -1;
		pool->sessions[i].source.on_ready = session_on_ready;
		pool->sessions[i].pool = pool;
		pool->sessions[i].retry_ms = FIRST_RETRY_MS;
		session_connect(&pool->sessions[i]);
	}
	return pool;
}
