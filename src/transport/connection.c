/*-------------------------------------------------------------------------
 *
 * connection.c
 *	  One outgoing connection to one member, and the messages on it.
 *
 * A connection goes through these states:
 *
 *	DOWN		no connection.  A caller that asks for space or sends a message
 *				makes the next connection_tick() start one, unless the last attempt
 *				failed only just now.
 *	CONNECTING	PQconnectPoll() decides what comes next.
 *	PREPARING	the session is open, and being prepared for messages.  A peer that
 *				cannot do that (no extension there, a database that is none of
 *				ours) is found out here, before a message is lost on it.
 *	UP			messages flow.
 *
 * The answer to a message tells us no more than that the queue has become
 * shorter, so it can wait: we ask for answers only when we have not for
 * CONNECTION_ASK_MS or CONNECTION_ASK_SIZE bytes.  That spares both sides a
 * system call and a wake-up for most messages.  An error is sent at once, asked
 * or not.
 *
 * Messages wait in our own queue and not in libpq's buffer: libpq sends
 * whenever it sees fit, whereas the owner's promise is that nothing leaves
 * before it says so; and libpq's buffer never shrinks and is moved to its front
 * with every partial write. libpq gets more only when it has got rid of what it
 * had.  What is not answered yet, in the queue or on its way, is bounded by
 * CONNECTION_QUEUE_SIZE and one message, so a peer that has stopped reading
 * costs that much and no more.
 *
 * A peer that answers with an error (another cluster's id, no permission, its
 * workers not running) keeps its connection, but gets no message for a pause
 * that grows with every error in a row.  The same pauses lie between attempts
 * to connect.  Only a message that was accepted resets them: a connection that
 * opens and then accepts nothing is no success.
 *
 * A peer that is stopped but whose kernel is alive keeps the connection open
 * and answers nothing.  As long as its receive buffer is not full, TCP does not
 * notice; CONNECTION_STALL_LIMIT_MS does.
 *
 * libpq waits for some servers while it connects, and nothing can interrupt
 * that.  It is kept from name servers (resolver.h).  Kerberos, and LDAP if a
 * service file names it, are left to operators who can rely on theirs.
 *
 * Memory: the connection and its messages are in a context of its own.  The
 * PGconn is malloc'd, so a callback of that context closes it.  A connection
 * counts as one of fd.c's external descriptors as long as connection->conn is
 * set.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "transport/connection.h"

#include <limits.h>

#include "base/clock.h"
#include "ipc/callers.h"
#include "transport/libpq_options.h"
#include "lib/ilist.h"
#include "libpq-fe.h"
#include "portability/instr_time.h"
#include "transport/resolver.h"
#include "protocol/peer_message.h"
#include "storage/fd.h"
#include "storage/latch.h"
#include "utils/memutils.h"
#include "transport/message_stream.h"
#include "transport/revocation_list.h"

/* Unanswered bytes with which a connection takes no more. */
#define CONNECTION_QUEUE_SIZE			(4 * 1024 * 1024)

/* Bytes of messages handed to libpq between two looks at the socket. */
#define CONNECTION_BATCH_SIZE			(64 * 1024)

/* Pause after the first failure; doubled with each further one. */
#define CONNECTION_MIN_PAUSE_MS		100
#define CONNECTION_MAX_PAUSE_MS		500

StaticAssertDecl(4 * CONNECTION_MAX_PAUSE_MS <= CALL_INTERVAL_MS,
				 "an empty node relies on being called by the cluster that misses it");

/* The peer is to answer after so long, or so many bytes. */
#define CONNECTION_ASK_MS				50
#define CONNECTION_ASK_SIZE			(64 * 1024)

/* For fewer bytes, such as those of heartbeats, it is asked less often. */
#define CONNECTION_IDLE_SIZE			(4 * 1024)
#define CONNECTION_IDLE_ASK_MS			1000

/* A peer that answers none of the messages on their way for so long is lost. */
#define CONNECTION_STALL_LIMIT_MS		30000

typedef enum ConnectionState
{
	CONNECTION_DOWN,
	CONNECTION_CONNECTING,
	CONNECTION_PREPARING,
	CONNECTION_UP
} ConnectionState;

/* A message that has not been answered yet. */
typedef struct QueuedMessage
{
	dlist_node	node;			/* in queue or in_flight */
	Size		length;
	char	   *data;			/* NULL once libpq has a copy */
} QueuedMessage;

typedef char ErrorText[sizeof(((ConnectionStatus *) NULL)->last_error)];

struct Connection
{
	MemoryContext context;
	ConnectionStatus status;	/* what others may see */

	ConnectionState state;
	PGconn	   *conn;			/* NULL if and only if CONNECTION_DOWN */
	MessageStream stream;			/* what carries the messages there */
	uint32		interest;		/* WL_SOCKET_* */
	bool		socket_changed;
	bool		went_down;

	/*
	 * Oldest message first.  Both are empty unless CONNECTION_UP; queue is also
	 * empty during a pause.
	 */
	dlist_head	queue;			/* not yet given to libpq */
	dlist_head	in_flight;		/* given to libpq, not answered */
	int			n_in_flight;
	Size		unasked_bytes;	/* given to libpq since we last asked for an answer */
	int64		asked_at;		/* when that was */
	int			n_asked;		/* for answers that have not come */

	bool		wanted;			/* asked for while we could not send */
	int			n_failures;		/* since a message was last accepted */
	int64		heard_at;		/* when the peer last said something on its connection */
	int64		paused_at;		/* when the latest pause began */
	int64		pause_until;	/* no attempt (DOWN), no message (UP) before */
	int64		give_up_at;		/* CONNECTING, PREPARING: end of the attempt;
								 * UP: when to miss an answer, if any is due */

	bool		timed;			/* the oldest question: */
	instr_time	timed_since;

	ErrorText	logged_error;	/* the last one that was written to the log */
	ErrorText	farewell;		/* what the server said before it hung up */
};

static void connection_take_answers(Connection *connection);

/* Serve as libpq's notice receiver, which also gets what a dying idle session says. */
static void
connection_notice(void *arg, const PGresult *result)
{
	Connection *connection = (Connection *) arg;

	if (peer_error_is_farewell(result))
		peer_error_describe(connection->farewell, sizeof(ErrorText), result);
}

/* Log last_error if it is new; the format takes the member's id. */
static void
connection_log_error(Connection *connection, const char *format)
{
	if (strcmp(connection->status.last_error, connection->logged_error) == 0)
		return;
	strlcpy(connection->logged_error, connection->status.last_error, sizeof(ErrorText));

	ereport(LOG,
			(errmsg(format, connection->status.peer_id),
			 errdetail_internal("%s", connection->status.last_error)));
}

static void
connection_pause(Connection *connection)
{
	int			doublings = Min(connection->n_failures, 10);

	connection->n_failures++;
	connection->status.failures++;
	connection->paused_at = monotonic_ms();
	connection->pause_until = connection->paused_at +
		Min(CONNECTION_MIN_PAUSE_MS << doublings, CONNECTION_MAX_PAUSE_MS);
}

static void
connection_forget(Connection *connection, QueuedMessage *message, bool accepted)
{
	connection->status.queued_bytes -= message->length;
	if (!accepted)
		connection->status.dropped_messages++;
	if (message->data != NULL)
		pfree(message->data);
	pfree(message);
}

static void
connection_drop_messages(Connection *connection, dlist_head *messages)
{
	while (!dlist_is_empty(messages))
		connection_forget(connection,
						  dlist_container(QueuedMessage, node, dlist_pop_head_node(messages)),
						  false);
}

void
connection_heard(Connection *connection)
{
	int64		now = monotonic_ms();

	/* A peer that has been talking all along tells nothing about the next attempt. */
	if (now - connection->heard_at > connection->pause_until - connection->paused_at)
		connection->pause_until = Min(connection->pause_until,
									  connection->paused_at + CONNECTION_MIN_PAUSE_MS);
	connection->heard_at = now;
}

void
connection_close(Connection *connection)
{
	if (connection->conn == NULL)
		return;

	/* Does not wait: the farewell is sent only if the socket takes it. */
	PQfinish(connection->conn);
	ReleaseExternalFD();
	connection->conn = NULL;

	if (connection->state == CONNECTION_UP)
		connection->went_down = true;
	connection->state = CONNECTION_DOWN;
	connection->status.connected = false;
	connection->status.round_trip_us = -1;
	connection->interest = 0;
	connection->socket_changed = true;
	connection->unasked_bytes = 0;
	connection->n_asked = 0;
	connection_drop_messages(connection, &connection->queue);
	connection_drop_messages(connection, &connection->in_flight);
	connection->n_in_flight = 0;
	Assert(connection->status.queued_bytes == 0);
}

/* End a connection, or the attempt to make one, that has failed. */
static void
connection_fail(Connection *connection, const char *reason)
{
	bool		was_up = (connection->state == CONNECTION_UP);

	peer_error_fold(connection->status.last_error, sizeof(ErrorText), reason);
	connection_close(connection);
	connection_pause(connection);
	connection_log_error(connection, was_up ?
						 "lost connection to member " UINT64_FORMAT :
						 "could not connect to member " UINT64_FORMAT);
}

/*
 * End a connection that libpq has given up, after what had arrived before:
 * answers, and the server's own words.
 */
static void
connection_lost(Connection *connection)
{
	ErrorText	reason;

	peer_error_fold(reason, sizeof(ErrorText), PQerrorMessage(connection->conn));
	if (connection->state != CONNECTION_CONNECTING)
		connection_take_answers(connection);
	if (connection->conn != NULL)
		connection_fail(connection,
						connection->farewell[0] != '\0' ? connection->farewell : reason);
}

/* Let the peer answer what it has been sent. */
static void
connection_ask(Connection *connection)
{
	bool		sent = message_stream_ask(&connection->stream);

	connection->unasked_bytes = 0;
	connection->asked_at = monotonic_ms();
	if (connection->n_asked++ == 0)
	{
		connection->timed = true;
		INSTR_TIME_SET_CURRENT(connection->timed_since);
	}
	if (!sent)
		connection_lost(connection);
}

/* Note that it has done so. */
static void
connection_was_answered(Connection *connection)
{
	instr_time	now;

	connection->n_asked--;
	if (!connection->timed)
		return;
	connection->timed = false;
	INSTR_TIME_SET_CURRENT(now);
	INSTR_TIME_SUBTRACT(now, connection->timed_since);
	connection->status.round_trip_us = (int64) INSTR_TIME_GET_MICROSEC(now);
	connection->status.round_trips[stats_bucket(connection->status.round_trip_us)]++;
	connection->status.round_trips_us += connection->status.round_trip_us;
}

/* Take the answer to the oldest message on its way. */
static void
connection_answered(Connection *connection, bool accepted)
{
	if (connection->n_in_flight == 0)
	{
		connection_fail(connection, "unexpected answer from server");
		return;
	}

	connection_forget(connection,
					  dlist_container(QueuedMessage, node,
									  dlist_pop_head_node(&connection->in_flight)),
					  accepted);
	connection->n_in_flight--;
	if (accepted)
	{
		connection->n_failures = 0;
		connection->status.last_error[0] = '\0';
	}
	connection->give_up_at = monotonic_ms() + CONNECTION_STALL_LIMIT_MS;
}

/* Take an error as the answer to a message.  What follows is skipped up to the next Sync. */
static void
connection_refused(Connection *connection, const PGresult *result)
{
	peer_error_describe(connection->status.last_error, sizeof(ErrorText), result);
	connection->status.shut_out |= (peer_error_sqlstate(result) == ERRCODE_STORE_SHUT_OUT);
	connection->status.expelled |= (peer_error_sqlstate(result) == ERRCODE_STORE_REMOVED);

	/* Messages behind a refused one say nothing new. */
	if (monotonic_ms() >= connection->pause_until)
	{
		connection_drop_messages(connection, &connection->queue);
		connection->went_down = true;
		connection_pause(connection);
		connection_log_error(connection, "messages are refused by member " UINT64_FORMAT);
	}

	if (message_stream_has_ended(&connection->stream))
	{
		connection_close(connection);
		return;
	}
	connection_answered(connection, false);
	if (connection->conn != NULL && connection->unasked_bytes > 0)
		connection_ask(connection);
}

/* Start an attempt to connect. */
static void
connection_open(Connection *connection)
{
	MemoryContext scratch;
	MemoryContext caller;
	PGconn	   *conn;
	char	   *problem;
	int			timeout_ms;

	Assert(connection->state == CONNECTION_DOWN && connection->conn == NULL);
	connection->wanted = false;
	connection->farewell[0] = '\0';

	scratch = AllocSetContextCreate(connection->context, "store connection options",
									ALLOCSET_SMALL_SIZES);
	caller = MemoryContextSwitchTo(scratch);

	conn = libpq_connect(connection->status.conninfo,
						 psprintf(STORE_CONNECTION_NAME "%s", settings_node_name()), 0,
						 &timeout_ms, &problem);
	if (conn != NULL)
	{
		connection->conn = conn;
		connection->state = CONNECTION_CONNECTING;
		connection->give_up_at = monotonic_ms() + 2 * timeout_ms;
		connection->interest = WL_SOCKET_WRITEABLE;
		connection->socket_changed = true;
		PQsetNoticeReceiver(conn, connection_notice, connection);
		if (PQstatus(conn) == CONNECTION_BAD)
			connection_lost(connection);
	}
	else if (problem != NULL)
		connection_fail(connection, problem);
	else
	{
		if (connection->status.last_error[0] == '\0')
			strlcpy(connection->status.last_error, RESOLVER_BUSY, sizeof(ErrorText));
		connection->wanted = true;
		connection->paused_at = monotonic_ms();
		connection->pause_until = connection->paused_at + CONNECTION_MIN_PAUSE_MS;
	}

	MemoryContextSwitchTo(caller);
	MemoryContextDelete(scratch);
}

static void
connection_established(Connection *connection)
{
	connection->state = CONNECTION_UP;
	connection->status.connected = true;
	connection->pause_until = 0;
	connection->status.last_error[0] = '\0';
	connection->logged_error[0] = '\0';
	ereport(LOG,
			(errmsg("connected to member " UINT64_FORMAT, connection->status.peer_id)));
}

static void
connection_take_error(Connection *connection, const PGresult *result)
{
	if (peer_error_is_farewell(result))
		peer_error_describe(connection->farewell, sizeof(ErrorText), result);
	else if (PQstatus(connection->conn) == CONNECTION_BAD)
		return;					/* libpq's own words; see connection_lost() */
	else if (connection->state == CONNECTION_PREPARING)
	{
		ErrorText	reason;

		peer_error_describe(reason, sizeof(ErrorText), result);
		connection_fail(connection, reason);
	}
	else
		connection_refused(connection, result);
}

/* Take the answers that have arrived; one may close the connection. */
static void
connection_take_answers(Connection *connection)
{
	StreamEvent	event;
	PGresult   *error;

	while (connection->conn != NULL &&
		   (event = message_stream_next(&connection->stream, &error)) != STREAM_QUIET)
	{
		switch (event)
		{
			case STREAM_OPEN:
				connection_established(connection);
				break;
			case STREAM_TAKEN:
			case STREAM_SKIPPED:
				connection_answered(connection, event == STREAM_TAKEN);
				break;
			case STREAM_ANSWERED:
				connection_was_answered(connection);
				break;
			case STREAM_ERROR:
				connection_take_error(connection, error);
				break;
			default:
				connection_fail(connection, "unexpected answer from server");
				break;
		}
		PQclear(error);
	}
}

static void
connection_poll(Connection *connection)
{
	PostgresPollingStatusType status = PQconnectPoll(connection->conn);
	const char *refusal = revocation_list_check_server(connection->conn);

	/* See connection_socket_changed() */
	connection->socket_changed = true;

	if (refusal != NULL)
	{
		connection_fail(connection, refusal);
		return;
	}
	switch (status)
	{
		case PGRES_POLLING_READING:
			connection->interest = WL_SOCKET_READABLE;
			break;
		case PGRES_POLLING_WRITING:
			connection->interest = WL_SOCKET_WRITEABLE;
			break;
		case PGRES_POLLING_OK:
			connection->state = CONNECTION_PREPARING;
			if (message_stream_init(&connection->stream, connection->conn))
				connection_flush(connection);
			else
				connection_lost(connection);
			break;
		default:
			connection_lost(connection);
			break;
	}
}

void
connection_serve(Connection *connection)
{
	if (connection->state == CONNECTION_DOWN)
		return;
	if (connection->state == CONNECTION_CONNECTING)
		connection_poll(connection);
	else if (PQconsumeInput(connection->conn) == 0)
		connection_lost(connection);
	else
	{
		connection_take_answers(connection);
		connection_flush(connection);
	}
}

/* Give libpq the oldest message of the queue. */
static Size
connection_hand_over(Connection *connection)
{
	QueuedMessage *message = dlist_container(QueuedMessage, node,
											 dlist_pop_head_node(&connection->queue));
	Size		length = message->length;

	if (connection->n_in_flight++ == 0)
		connection->give_up_at = monotonic_ms() + CONNECTION_STALL_LIMIT_MS;
	dlist_push_tail(&connection->in_flight, &message->node);

	if (!message_stream_send(&connection->stream, message->data, length))
	{
		connection_lost(connection);
		return length;
	}
	connection->unasked_bytes += length;
	pfree(message->data);
	message->data = NULL;
	connection->status.sent_messages++;
	connection->status.sent_bytes += length;
	return length;
}

/* Return when to ask for an answer.  After an error, only an answer shows that it is over. */
static int64
connection_ask_time(const Connection *connection)
{
	bool		is_idle = connection->unasked_bytes < CONNECTION_IDLE_SIZE &&
		connection->status.last_error[0] == '\0' && connection->status.round_trip_us >= 0;

	return connection->asked_at + (is_idle ? CONNECTION_IDLE_ASK_MS : CONNECTION_ASK_MS);
}

static bool
connection_ask_is_due(const Connection *connection, int64 now)
{
	return connection->unasked_bytes >= CONNECTION_ASK_SIZE ||
		(connection->unasked_bytes > 0 && now >= connection_ask_time(connection));
}

/* Hand over the queue until it is empty or the socket has had enough. */
static void
connection_push(Connection *connection)
{
	while (connection->state == CONNECTION_PREPARING || connection->state == CONNECTION_UP)
	{
		int			unsent = PQflush(connection->conn);
		Size		batch = 0;

		if (unsent < 0)
		{
			connection_lost(connection);
			return;
		}
		connection->interest = WL_SOCKET_READABLE | (unsent > 0 ? WL_SOCKET_WRITEABLE : 0);
		if (unsent > 0 || dlist_is_empty(&connection->queue))
			return;

		while (connection->state == CONNECTION_UP && !dlist_is_empty(&connection->queue) &&
			   batch < CONNECTION_BATCH_SIZE)
			batch += connection_hand_over(connection);
		if (connection->state == CONNECTION_UP &&
			connection_ask_is_due(connection, monotonic_ms()))
			connection_ask(connection);
	}
}

/*
 * Push, and look at answers: what libpq reads when it cannot write makes no
 * socket ready any more.
 */
void
connection_flush(Connection *connection)
{
	connection_push(connection);
	if (connection->state == CONNECTION_PREPARING || connection->state == CONNECTION_UP)
		connection_take_answers(connection);
}

Size
connection_space(Connection *connection)
{
	if (connection->state != CONNECTION_UP || monotonic_ms() < connection->pause_until)
	{
		connection->wanted = true;
		return 0;
	}

	/* A message of a clone would fence its original.  Connecting does not. */
	if (!callers_address_is_confirmed())
		return 0;
	if (connection->status.queued_bytes >= CONNECTION_QUEUE_SIZE)
		return 0;
	return CONNECTION_QUEUE_SIZE - connection->status.queued_bytes;
}

/*
 * Queue a message if there is any space: the last one may overshoot the bound,
 * so any size gets through.
 */
bool
connection_send(Connection *connection, const char *data, Size length)
{
	static uint64 next_number = 1;	/* of this start, over all connections */
	MemoryContext caller;
	QueuedMessage *message;

	if (connection_space(connection) == 0)
	{
		connection->status.dropped_messages++;
		return false;
	}

	caller = MemoryContextSwitchTo(connection->context);
	message = palloc(sizeof(QueuedMessage));
	message->length = length + MESSAGE_TRAILER_SIZE;
	message->data = palloc(message->length);
	memcpy(message->data, data, length);
	message_write_trailer(message->data + length, data, length, next_number++);
	MemoryContextSwitchTo(caller);

	dlist_push_tail(&connection->queue, &message->node);
	connection->status.queued_bytes += message->length;
	return true;
}

void
connection_tick(Connection *connection, int64 now)
{
	if (now < connection_next_tick(connection))
		return;

	switch (connection->state)
	{
		case CONNECTION_DOWN:
			connection_open(connection);
			break;
		case CONNECTION_CONNECTING:
		case CONNECTION_PREPARING:
			connection_fail(connection, "timeout expired");
			break;
		case CONNECTION_UP:
			if (connection->n_in_flight > 0 && now >= connection->give_up_at)
			{
				connection_fail(connection, "no answer from server");
				break;
			}
			if (connection_ask_is_due(connection, now))
			{
				connection_ask(connection);
				connection_flush(connection);
			}
			if (now >= connection->pause_until)
				connection->wanted = false;	/* the pause is over, say it once */
			break;
	}
}

int64
connection_next_tick(const Connection *connection)
{
	int64		next = CONNECTION_NEVER;

	switch (connection->state)
	{
		case CONNECTION_DOWN:
			if (connection->wanted)
				next = connection->pause_until;
			break;
		case CONNECTION_CONNECTING:
		case CONNECTION_PREPARING:
			next = connection->give_up_at;
			break;
		case CONNECTION_UP:
			if (connection->n_in_flight > 0)
				next = connection->give_up_at;
			if (connection->unasked_bytes > 0)
				next = Min(next, connection_ask_time(connection));
			if (connection->wanted)
				next = Min(next, connection->pause_until);
			break;
	}
	return next;
}

Connection *
connection_create(MemoryContext parent, uint64 peer_id, const char *conninfo)
{
	MemoryContext context = AllocSetContextCreate(parent, "store connection",
												  ALLOCSET_DEFAULT_SIZES);
	Connection *connection = MemoryContextAllocZero(context, sizeof(Connection));

	connection->context = context;
	connection->status.peer_id = peer_id;
	strlcpy(connection->status.conninfo, conninfo, sizeof(connection->status.conninfo));
	connection->state = CONNECTION_DOWN;
	connection->status.round_trip_us = -1;
	dlist_init(&connection->queue);
	dlist_init(&connection->in_flight);
	return connection;
}

void
connection_destroy(Connection *connection)
{
	connection_close(connection);
	MemoryContextDelete(connection->context);
}

void
connection_move(Connection *connection, const char *conninfo)
{
	if (strcmp(connection->status.conninfo, conninfo) == 0)
		return;

	connection_close(connection);
	strlcpy(connection->status.conninfo, conninfo, sizeof(connection->status.conninfo));

	/* The failures were the old address's. */
	connection->n_failures = 0;
	connection->pause_until = 0;
	connection->status.last_error[0] = '\0';
	connection->logged_error[0] = '\0';
}

uint32
connection_interest(const Connection *connection, pgsocket *socket)
{
	*socket = (connection->conn != NULL) ? PQsocket(connection->conn) : PGINVALID_SOCKET;
	return (*socket != PGINVALID_SOCKET) ? connection->interest : 0;
}

bool
connection_socket_changed(Connection *connection)
{
	bool		changed = connection->socket_changed;

	connection->socket_changed = false;
	return changed;
}

bool
connection_went_down(Connection *connection)
{
	bool		went_down = connection->went_down;

	connection->went_down = false;
	return went_down;
}

const ConnectionStatus *
connection_status(const Connection *connection)
{
	return &connection->status;
}
