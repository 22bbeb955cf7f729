/*-------------------------------------------------------------------------
 *
 * service.c
 *	  Answer calls by asking the member.
 *
 * store_internal.etcd_calls() returns the code of gRPC's status in the first byte, then the
 * answer, or the text of the error.  What the answer means is not looked at, but for
 * the revision in its header: new watchers begin there.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/service.h"

#include <stdio.h>
#include <string.h>

#include "endpoint/connection.h"
#include "endpoint/keep_alive.h"
#include "endpoint/lock.h"
#include "endpoint/login.h"
#include "endpoint/loop.h"
#include "endpoint/postponed.h"
#include "endpoint/probe.h"
#include "endpoint/snapshot.h"
#include "endpoint/token_use.h"
#include "endpoint/watch.h"
#include "protocol/protobuf.h"

/* In addition to --sessions, since some are kept idle for status requests and reads. */
#define EXTRA_SESSIONS		1

/* Answers of one connection that its client has not read; more calls are refused. */
#define MAX_UNSENT			(256 * 1024 * 1024)

#define PUBLISH_INTERVAL_MS	2000

#define SQLSTATE_LENGTH		5

static SessionPool *pool;

/* -------------------------------------------------------------- the member */

int
service_status(const PGresult *result)
{
	return PQntuples(result) != 1 || PQgetlength(result, 0, 0) < 1 ? -1 :
		(uint8_t) PQgetvalue(result, 0, 0)[0];
}

/* Return the answer if the call succeeded, else NULL. */
const uint8_t *
service_answer(const PGresult *result, size_t *length)
{
	*length = 0;
	if (service_status(result) != ETCD_OK)
		return NULL;
	*length = (size_t) PQgetlength(result, 0, 0) - 1;
	return (const uint8_t *) PQgetvalue(result, 0, 0) + 1;
}

int64_t
service_read_revision(const PGresult *result)
{
	size_t		length;
	const uint8_t *answer = service_answer(result, &length);
	ProtobufReader reader;
	ProtobufField field;
	int64_t		revision = 0;

	if (answer == NULL)
		return 0;
	reader = protobuf_reader(answer, length);
	if (protobuf_next(&reader, &field) && field.number == 1 && field.type == PROTOBUF_BYTES)
	{
		reader = protobuf_reader(field.data, field.length);
		while (protobuf_next(&reader, &field))
			if (field.number == 3)
				revision = (int64_t) field.value;
	}
	if (revision > member.revision)
		member.revision = revision;
	return revision;
}

/* How PostgreSQL errors look to clients, by SQLSTATE prefix.  The first match counts. */
static const struct
{
	const char *state;
	EtcdCode	code;
	const char *text;			/* NULL: the server's message */
}			error_classes[] = {
	{"RS5", ETCD_UNAVAILABLE, ERROR_TIMED_OUT}, /* no quorum, or outcome unknown */
	{"08", ETCD_UNAVAILABLE, ERROR_TIMED_OUT},	/* connection failure */
	{"57", ETCD_UNAVAILABLE, ERROR_TIMED_OUT},	/* canceled, or shutting down */
	{"55P03", ETCD_UNAVAILABLE, ERROR_TIMED_OUT},	/* lock timeout */
	{"53300", ETCD_UNAVAILABLE, NULL},	/* too many connections */
	{"55000", ETCD_UNAVAILABLE, NULL},	/* not a member */
	{"XX001", ETCD_UNAVAILABLE, NULL},	/* corrupt data, which another member may not have */
	{"XX002", ETCD_UNAVAILABLE, NULL},	/* corrupt index */
	{"58", ETCD_UNAVAILABLE, NULL}, /* I/O error */
	{"42501", ETCD_PERMISSION_DENIED, ERROR_PERMISSION_DENIED},
	{"", ETCD_INTERNAL, NULL}
};

EtcdCode
service_error(const PGresult *result, const char **text)
{
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
	int			i = 0;

	if (service_status(result) == ETCD_MARKER_ERROR && PQgetlength(result, 0, 0) > SQLSTATE_LENGTH)
	{
		state = PQgetvalue(result, 0, 0) + 1;
		message = state + SQLSTATE_LENGTH;
	}
	if (state == NULL)
		state = "08006";
	while (strncmp(state, error_classes[i].state, strlen(error_classes[i].state)) != 0)
		i++;
	if (error_classes[i].code == ETCD_UNAVAILABLE)
		member_poll();
	*text = error_classes[i].text != NULL ? error_classes[i].text : message;
	return error_classes[i].code;
}

Query *
service_ask_revision(QueryDone done, void *context)
{
	return service_query(SHARES_SNAPSHOT, NULL, "Maintenance/Status", NULL, 0, done, context);
}

void
service_ask_page(Call *call, Sharing sharing, const char *method, const void *request,
				 size_t length, QueryDone done)
{
	call->query = session_call(pool, sharing, NULL, method, request, length, call->deadline,
							   done, call);
}

static void
on_published(void *context, PGresult *result)
{
	*(Query **) context = NULL;
	PQclear(result);
}

/* Have the member replicate its client URLs if they have changed. */
static void
publish_urls(void)
{
	static Query *query;

	if (query == NULL && member.has_leader)
		query = service_query(SHARES_NOTHING, NULL, "Endpoint/Publish", NULL, 0, on_published,
							  (void *) &query);
}

void
service_init(const char *conninfo, int n_sessions)
{
	keep_alive_init(conninfo);
	postponed_init();
	loop_every(PUBLISH_INTERVAL_MS, publish_urls);
	pool = session_pool(conninfo, n_sessions + EXTRA_SESSIONS);
}

/* -------------------------------------------------------------------- calls */

bool
service_is_busy(const char *role)
{
	return session_pool_is_full(pool, role);
}

const char *
service_read_error(Query *query, const PGresult *result, EtcdCode *status)
{
	size_t		length;
	const char *text;

	*status = ETCD_OK;
	if (service_answer(result, &length) != NULL)
	{
		service_read_revision(result);
		return NULL;
	}
	if (service_status(result) == ETCD_MARKER_PART)
	{
		query_forget(query);
		*status = ETCD_RESOURCE_EXHAUSTED;
		return ERROR_TOO_LARGE;
	}
	if (service_status(result) < 0 || service_status(result) >= ETCD_CODE_COUNT)
	{
		*status = service_error(result, &text);
		return text;
	}
	/* libpq ends values with a NUL */
	*status = (EtcdCode) service_status(result);
	return PQgetvalue(result, 0, 0) + 1;
}

static void
accept_client(Call *call)
{
	connection_accept(call->connection, call->role);

	/* The member never sees a token that comes with a login. */
	if (call->method->kind != METHOD_LOGIN)
		token_use_note(call->token);
}

const char *
service_take_answer(Call *call, const PGresult *result, EtcdCode *status)
{
	const char *error = service_read_error(call->query, result, status);

	call->query = NULL;
	if (error == NULL)
		accept_client(call);
	return error;
}

static void
on_answer(void *context, PGresult *result)
{
	Call	   *call = context;
	EtcdCode	status;
	const char *error;
	size_t		head = 1;
	size_t		rest = result_rest(result);

	if (service_status(result) == ETCD_MARKER_PART)
	{
		head = ETCD_PART_HEAD;
		accept_client(call);
	}
	else if ((error = service_take_answer(call, result, &status)) != NULL)
	{
		call_end(call, status, error);
		PQclear(result);
		return;
	}
	call_answer_result(call, result, PQgetvalue(result, 0, 0) + head,
					   (size_t) PQgetlength(result, 0, 0) - head, rest);
	if (rest > 0)
		return;
	call->query = NULL;
	call_end(call, ETCD_OK, NULL);
}

static void on_result(void *context, PGresult *result);

/* The call was admitted before, and its deletion may have happened, so it is not refused now. */
static void
ask_postponed(Call *call, const char *method, const void *request, size_t length)
{
	bool		is_outcome = strcmp(method, ETCD_OUTCOME_METHOD) == 0;

	call->query = session_call(pool, is_outcome ? SHARES_SNAPSHOT : SHARES_COMMIT,
							   is_outcome ? NULL : call->role, method, request, length,
							   call->deadline, on_result, call);
}

static void
on_result(void *context, PGresult *result)
{
	Call	   *call = context;

	if (!postponed_add(call, result, ask_postponed))
		call->done(call, result);
}

void
service_ask(Call *call, const char *role, const char *method, const void *request, size_t length,
			QueryDone done)
{
	service_ask_in(method_sharing(call->method, request, length), call, role, method, request,
				   length, done);
}

void
service_ask_in(Sharing sharing, Call *call, const char *role, const char *method,
			   const void *request, size_t length, QueryDone done)
{
	if (session_pool_is_full(pool, role) || call->connection->n_unsent > MAX_UNSENT)
	{
		call_end(call, ETCD_RESOURCE_EXHAUSTED, ERROR_TOO_MANY_REQUESTS);
		return;
	}
	if (call->method->streaming == STREAMS_BOTH)
		call->deadline = loop_now() + REQUEST_TIMEOUT_MS;
	call->done = done == NULL ? on_answer : done;
	call->query = session_call(pool, sharing, role, method, request, length, call->deadline,
							   on_result, call);
}

Query *
service_query(Sharing sharing, const char *role, const char *method, const void *request,
			  size_t length, QueryDone done, void *context)
{
	return session_call(pool, sharing, role, method, request, length,
						loop_now() + REQUEST_TIMEOUT_MS, done, context);
}

void
service_message(Call *call, const uint8_t *message, size_t length)
{
	const Method *method = call->method;

	if (method->kind == METHOD_FORWARD)
		service_ask(call, call->role, method->wraps != NULL ? method->wraps : method->name,
					message, length, NULL);
	else if (method->kind == METHOD_KEEP_ALIVE)
		keep_alive_message(call, message, length);
	else if (method->kind == METHOD_WATCH)
		watch_message(call, message, length);
	else if (method->kind == METHOD_LOGIN)
		login_begin(call, message, length);
	else if (method->kind == METHOD_HEALTH)
		probe_grpc(call, message, length);
	else if (method->kind == METHOD_SNAPSHOT)
		snapshot_begin(call);
	else
		lock_message(call, message, length);
}

void
service_end_of_input(Call *call)
{
	/* a watcher goes on; the others have their answer or will get it */
	if (call->method->kind == METHOD_KEEP_ALIVE)
		keep_alive_end_of_input(call);
}

void
service_close(Call *call)
{
	if (call->query != NULL)
	{
		query_forget(call->query);
		call->query = NULL;
	}
	postponed_forget(call);
	keep_alive_close(call);
	snapshot_forget(call);
	if (call->login != NULL)
		login_forget(call->login);
	if (call->lock != NULL)
		lock_leave(call->lock);
	if (call->watch != NULL)
		watch_close(call->watch);
}
