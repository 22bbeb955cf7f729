/*-------------------------------------------------------------------------
 *
 * snapshot.c
 *	  Maintenance/Snapshot: stream a backup to a client.
 *
 * Each stream has its own session, which is read only as fast as the client reads.  So a backup
 * of any size needs little memory, and occupies none of the sessions for requests.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/snapshot.h"

#include <string.h>
#include <sys/epoll.h>

#include "endpoint/service.h"

#define QUERY				"SELECT store_internal.etcd_snapshot($1)"
#define UNDEFINED_FUNCTION	"42883"

#define MAX_STREAMS			4
#define MAX_UNSENT			((size_t) 1024 * 1024)

/* The session's MVCC snapshot holds back vacuum, so a client must keep reading. */
#define MAX_PAUSE_MS		60000

typedef struct Stream
{
	Source		source;
	Call	   *call;			/* NULL: the slot is free */
	PGconn	   *connection;
	bool		is_connected;
	int64_t		paused_since;	/* waiting for the client; 0: for the server */
} Stream;

static const char *server;
static Stream streams[MAX_STREAMS];

static Stream *
find_stream(const Call *call)
{
	for (int i = 0; i < MAX_STREAMS; i++)
		if (streams[i].call == call)
			return &streams[i];
	return NULL;
}

static void
release(Stream *stream)
{
	loop_forget(&stream->source);
	PQfinish(stream->connection);
	stream->call = NULL;
}

void
snapshot_forget(Call *call)
{
	Stream	   *stream = find_stream(call);

	if (stream != NULL)
		release(stream);
}

static void
finish(Stream *stream, EtcdCode code, const char *error)
{
	call_end(stream->call, code, error);
	release(stream);
}

static void
lose_session(Stream *stream)
{
	log_line("could not read a snapshot: %s", PQerrorMessage(stream->connection));
	finish(stream, ETCD_UNAVAILABLE, "could not read the snapshot; see the server log");
}

/* End the stream with a result that carries no data. */
static void
finish_with_result(Stream *stream, PGresult *result)
{
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	const char *error = NULL;
	EtcdCode	code = ETCD_OK;

	if (state != NULL && strcmp(state, UNDEFINED_FUNCTION) == 0)
	{
		code = ETCD_UNIMPLEMENTED;
		error = "snapshots require ALTER EXTENSION store UPDATE";
	}
	else if (PQresultStatus(result) != PGRES_TUPLES_OK)
		error = service_read_error(NULL, result, &code);
	finish(stream, code, error);
	PQclear(result);
}

/* Forward the rows that have arrived, then wait for the server or for the client. */
static void
forward_rows(Stream *stream)
{
	while (!PQisBusy(stream->connection))
	{
		PGresult   *result = PQgetResult(stream->connection);
		size_t		length;
		const uint8_t *response = service_answer(result, &length);

		if (response == NULL)
		{
			finish_with_result(stream, result);
			return;
		}
		call_answer_result(stream->call, result, response, length, 0);
	}
	if (stream->call->unsent > MAX_UNSENT)
	{
		stream->paused_since = loop_now();
		loop_forget(&stream->source);
	}
}

static void
resume(Stream *stream)
{
	stream->paused_since = 0;
	loop_watch(&stream->source, PQsocket(stream->connection), EPOLLIN);
}

static void
continue_connecting(Stream *stream)
{
	PostgresPollingStatusType polling = session_connect_poll(&stream->source, stream->connection);

	/* Sending does not block: the query is far smaller than the empty socket buffer. */
	stream->is_connected = polling == PGRES_POLLING_OK;
	if (stream->is_connected &&
		PQsendQueryParams(stream->connection, QUERY, 1, NULL, &stream->call->role, NULL, NULL, 1) &&
		PQsetSingleRowMode(stream->connection))
		resume(stream);
	else if (stream->is_connected || polling == PGRES_POLLING_FAILED)
		lose_session(stream);
}

static void
on_ready(Source *source, uint32_t events)
{
	Stream	   *stream = (Stream *) source;

	(void) events;
	if (!stream->is_connected)
		continue_connecting(stream);
	else if (PQconsumeInput(stream->connection))
		forward_rows(stream);
	else
		lose_session(stream);
}

static void
on_authenticated(void *context, PGresult *result)
{
	Call	   *call = context;
	Stream	   *stream = find_stream(NULL);
	EtcdCode	code;
	const char *error = service_take_answer(call, result, &code);

	if (error != NULL)
		call_end(call, code, error);
	else if (stream == NULL)
		call_end(call, ETCD_RESOURCE_EXHAUSTED, ERROR_TOO_MANY_REQUESTS);
	else
	{
		*stream = (Stream) {.source = {.on_ready = on_ready, .fd = -1}, .call = call};
		stream->connection = session_connect_start(server);
		if (PQstatus(stream->connection) == CONNECTION_BAD)
			lose_session(stream);
		else
			loop_watch(&stream->source, PQsocket(stream->connection), EPOLLOUT);
	}
	PQclear(result);
}

/* Check the credentials with a cheap request before spending a session on them. */
void
snapshot_begin(Call *call)
{
	service_ask(call, call->role, "Maintenance/Status", NULL, 0, on_authenticated);
}

static void
check_streams(void)
{
	for (Stream *stream = streams; stream < streams + MAX_STREAMS; stream++)
	{
		if (stream->call == NULL)
			continue;
		if (stream->call->is_ended)
			release(stream);
		else if (stream->paused_since != 0 && stream->call->unsent <= MAX_UNSENT)
			resume(stream);
		else if (stream->paused_since != 0 && loop_now() - stream->paused_since > MAX_PAUSE_MS)
			finish(stream, ETCD_UNAVAILABLE, ERROR_TIMED_OUT);
	}
}

void
snapshot_init(const char *conninfo)
{
	server = conninfo;
	loop_at_end_of_turn(check_streams);
}
