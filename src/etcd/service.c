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
#include "etcd/service.h"

#include <stdio.h>
#include <string.h>

#include "etcd/connection.h"
#include "etcd/lock.h"
#include "etcd/login.h"
#include "etcd/loop.h"
#include "etcd/metrics.h"
#include "etcd/watch.h"
#include "protocol/protobuf.h"

#define STATUS_INTERVAL_MS	1000

/* So long without a leader ends streams that need one; an election is shorter. */
#define LEADER_PATIENCE_MS	3000

/* Answers of one connection that its client has not read; more calls are refused. */
#define MAX_UNSENT			(256 * 1024 * 1024)

#define SQLSTATE_LENGTH		5

MemberStatus member = {.version = ETCD_VERSION};

static SessionPool *pool;
static bool is_asking_status;
static int64_t leader_seen_at;

/* -------------------------------------------------------------- the member */

/* Return the status that the member gave to the call, or -1 if there is none. */
static int
status_of(const PGresult *result)
{
	return PQntuples(result) != 1 || PQgetlength(result, 0, 0) < 1 ? -1 :
		(uint8_t) PQgetvalue(result, 0, 0)[0];
}

/* Return the answer if the call succeeded, else NULL. */
const uint8_t *
service_answer(const PGresult *result, size_t *length)
{
	*length = 0;
	if (status_of(result) != ETCD_OK)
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

EtcdCode
service_error(const PGresult *result, const char **text)
{
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);

	if (status_of(result) == ETCD_MARKER_ERROR && PQgetlength(result, 0, 0) > SQLSTATE_LENGTH)
	{
		state = PQgetvalue(result, 0, 0) + 1;
		message = state + SQLSTATE_LENGTH;
	}
	*text = ERROR_TIMED_OUT;
	if (state == NULL || strncmp(state, "RS503", SQLSTATE_LENGTH) == 0 ||
		strncmp(state, "08", 2) == 0 || strncmp(state, "57P", 3) == 0)
		return ETCD_UNAVAILABLE;
	*text = ERROR_PERMISSION_DENIED;
	if (strncmp(state, "42501", SQLSTATE_LENGTH) == 0)
		return ETCD_PERMISSION_DENIED;
	*text = message;
	return strncmp(state, "RS500", SQLSTATE_LENGTH) == 0 ? ETCD_UNKNOWN : ETCD_INTERNAL;
}

/* Read a StatusResponse. */
static void
read_status(const uint8_t *answer, size_t length)
{
	ProtobufField status[5];
	ProtobufField header[5];

	protobuf_read(answer, length, status, 5);
	protobuf_read(status[1].data, status[1].length, header, 5);
	snprintf(member.version, sizeof(member.version), "%.*s", (int) status[2].length,
			 (const char *) status[2].data);
	if (status[4].value != 0)
	{
		leader_seen_at = loop_now();
		member.has_leader = true;
	}
	member.cluster_id = header[1].value;
	member.member_id = header[2].value;
	member.raft_term = header[4].value;
	member.is_known = true;
}

static void
on_status(void *context, PGresult *result)
{
	size_t		length;
	const uint8_t *answer = service_answer(result, &length);

	(void) context;
	is_asking_status = false;
	if (answer != NULL)
	{
		service_read_revision(result);
		read_status(answer, length);
	}
	PQclear(result);
}

Query *
service_ask_revision(QueryDone done, void *context)
{
	return session_call(pool, SHARES_SNAPSHOT, NULL, "Maintenance/Status", NULL, 0,
						loop_now() + STATUS_INTERVAL_MS, done, context);
}

void
service_ask_page(Call *call, Sharing sharing, const char *method, const void *request,
				 size_t length, QueryDone done)
{
	call->query = session_call(pool, sharing, NULL, method, request, length, call->deadline,
							   done, call);
}

/* Tell the member how the program is doing; it answers with its own status. */
static void
report(void)
{
	Buffer		numbers = {0};

	metrics_report(&numbers);
	session_call(pool, SHARES_SNAPSHOT, NULL, "Endpoint/Report", numbers.data, numbers.length,
				 loop_now() + STATUS_INTERVAL_MS, on_status, NULL);
	buffer_free(&numbers);
}

/* Ask for the state of the member, and end streams that need a leader if it has none. */
static void
check_member(void)
{
	bool		had_leader = member.has_leader;

	member.has_leader = member.is_known && loop_now() - leader_seen_at < LEADER_PATIENCE_MS;
	if (had_leader && !member.has_leader)
	{
		log_line("the member has no leader");
		watch_leader_lost();
	}
	if (!is_asking_status)
	{
		is_asking_status = true;
		report();
	}
}

void
service_init(const char *conninfo, int n_sessions)
{
	pool = session_pool(conninfo, n_sessions);
	loop_every(STATUS_INTERVAL_MS, check_member);
	check_member();
}

/* -------------------------------------------------------------------- calls */

bool
service_is_busy(void)
{
	return session_pool_is_full(pool, NULL);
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
	if (status_of(result) == ETCD_MARKER_PART)
	{
		query_forget(query);
		*status = ETCD_RESOURCE_EXHAUSTED;
		return ERROR_TOO_LARGE;
	}
	if (status_of(result) < 0 || status_of(result) >= ETCD_CODE_COUNT)
	{
		*status = service_error(result, &text);
		return text;
	}
	/* libpq ends values with a NUL */
	*status = (EtcdCode) status_of(result);
	return PQgetvalue(result, 0, 0) + 1;
}

const char *
service_take_answer(Call *call, const PGresult *result, EtcdCode *status)
{
	const char *error = service_read_error(call->query, result, status);

	call->query = NULL;
	if (error == NULL)
		connection_accept(call->connection, call->role);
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

	if (status_of(result) == ETCD_MARKER_PART)
	{
		head = ETCD_PART_HEAD;
		connection_accept(call->connection, call->role);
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
	if (call->method->streaming == STREAMS_BOTH)
		call_continue(call);
	else
		call_end(call, ETCD_OK, NULL);
}

void
service_ask(Call *call, const char *role, const char *method, const void *request, size_t length,
			QueryDone done)
{
	if (session_pool_is_full(pool, role) || call->connection->n_unsent > MAX_UNSENT)
	{
		call_end(call, ETCD_RESOURCE_EXHAUSTED, ERROR_TOO_MANY_REQUESTS);
		return;
	}
	if (call->method->streaming == STREAMS_BOTH)
		call->deadline = loop_now() + REQUEST_TIMEOUT_MS;
	call->query = session_call(pool, method_sharing(call->method, request, length), role, method,
							   request, length, call->deadline, done == NULL ? on_answer : done,
							   call);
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
	else if (method->kind == METHOD_WATCH)
		watch_message(call, message, length);
	else if (method->kind == METHOD_LOGIN)
		login_begin(call, message, length);
	else
		lock_message(call, message, length);
}

void
service_end_of_input(Call *call)
{
	/* a watcher goes on; the others have their answer or will get it */
	if (call->method->streaming == STREAMS_BOTH && call->method->kind == METHOD_FORWARD)
		call_end(call, ETCD_OK, NULL);
}

void
service_close(Call *call)
{
	if (call->query != NULL)
	{
		query_forget(call->query);
		call->query = NULL;
	}
	if (call->login != NULL)
		login_forget(call->login);
	if (call->lock != NULL)
		lock_leave(call->lock);
	if (call->watch != NULL)
		watch_close(call->watch);
}
