/*-------------------------------------------------------------------------
 *
 * transport.c
 *	  One-way messages to the other members, over libpq.
 *
 * The table of connections, and the one place where the raft worker sleeps.
 * What happens on a connection is connection.c's business; here is who waits
 * for what.
 *
 * A WaitEventSet cannot forget a socket, and a socket that libpq has closed
 * leaves the kernel's set silently.  So the set is built anew whenever a
 * connection may have another socket, which is rare (and with every step of
 * connecting, which is short); a mere change between reading and writing
 * modifies it.
 *
 * A worker that is kept busy finds its latch set each time it comes here, and
 * PostgreSQL up to 15 then reports the latch and does not look at the sockets.
 * They would starve exactly under load.  So when there is nothing but the
 * latch, we look once more without it, without sleeping.
 *
 * A connection on trial is one more, with a message of its own to say.  It is
 * tested by how that fares, and goes away when it has passed.
 *
 * The connections of a process that ends are closed in order by a callback at
 * its exit, so that the peers do not find them broken.  There is one transport
 * in a process.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "transport/transport.h"

#include "base/clock.h"
#include "base/compat.h"
#include <limits.h>

#include "transport/connection.h"
#include "miscadmin.h"
#include "nodes/pg_list.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/memutils.h"
#include "utils/wait_event.h"

/* Events besides the connections' sockets: the latch, the postmaster's death. */
#define N_OWN_EVENTS		2
#define LATCH_POSITION		0

typedef struct Trial
{
	Connection *connection;			/* also in the transport's connections */
	bool		asked;			/* the message is on its way */
	Size		length;
	char		data[FLEXIBLE_ARRAY_MEMBER];
} Trial;

/* A socket that is none of ours. */
typedef struct Watch
{
	pgsocket	socket;			/* PGINVALID_SOCKET: not watched any more */
	TransportCallback callback;
	void	   *arg;
} Watch;

struct Transport
{
	MemoryContext context;
	List	   *connections;			/* of Connection, those on trial included */
	List	   *trials;			/* of Trial; at most one for each member */
	List	   *watches;		/* of Watch */
	bool		watches_changed;

	WaitEventSet *wait_set;		/* NULL: to be built */
	int			n_events;		/* its size, and that of the next two */
	Connection **watched;		/* by position in wait_set; NULL for the others */
	WaitEvent  *occurred;
};

static void
transport_at_exit(int code, Datum arg)
{
	Transport  *transport = (Transport *) DatumGetPointer(arg);

	foreach_ptr(Connection, connection, transport->connections)
		connection_close(connection);
}

static void
forget_wait_set(Transport *transport)
{
	if (transport->wait_set == NULL)
		return;
	FreeWaitEventSet(transport->wait_set);
	transport->wait_set = NULL;
	pfree(transport->watched);
	pfree(transport->occurred);
}

Transport *
transport_create(void)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "store transport",
												  ALLOCSET_DEFAULT_SIZES);
	Transport  *transport = MemoryContextAllocZero(context, sizeof(Transport));

	transport->context = context;
	before_shmem_exit(transport_at_exit, PointerGetDatum(transport));
	return transport;
}

static bool
is_on_trial(Transport *transport, const Connection *connection)
{
	foreach_ptr(Trial, trial, transport->trials)
	{
		if (trial->connection == connection)
			return true;
	}
	return false;
}

static Connection *
find_connection(Transport *transport, uint64 id)
{
	foreach_ptr(Connection, connection, transport->connections)
	{
		if (connection_status(connection)->peer_id == id && !is_on_trial(transport, connection))
			return connection;
	}
	return NULL;
}

static Trial *
find_trial(Transport *transport, uint64 id)
{
	foreach_ptr(Trial, trial, transport->trials)
	{
		if (connection_status(trial->connection)->peer_id == id)
			return trial;
	}
	return NULL;
}

static Connection *
add_connection(Transport *transport, uint64 id, const char *conninfo)
{
	Connection *connection = connection_create(transport->context, id, conninfo);
	MemoryContext caller = MemoryContextSwitchTo(transport->context);

	transport->connections = lappend(transport->connections, connection);
	MemoryContextSwitchTo(caller);
	return connection;
}

static void
remove_connection(Transport *transport, Connection *connection)
{
	forget_wait_set(transport);
	transport->connections = list_delete_ptr(transport->connections, connection);
	connection_destroy(connection);
}

static void
end_trial(Transport *transport, Trial *trial)
{
	transport->trials = list_delete_ptr(transport->trials, trial);
	remove_connection(transport, trial->connection);
	pfree(trial);
}

void
transport_set_peer(Transport *transport, uint64 id, const char *conninfo)
{
	Connection *connection = find_connection(transport, id);

	if (connection != NULL)
		connection_move(connection, conninfo);
	else
		(void) add_connection(transport, id, conninfo);
}

void
transport_remove_peer(Transport *transport, uint64 id)
{
	Connection *connection = find_connection(transport, id);
	Trial	   *trial = find_trial(transport, id);

	if (trial != NULL)
		end_trial(transport, trial);
	if (connection != NULL)
		remove_connection(transport, connection);
}

void
transport_try_peer(Transport *transport, uint64 id, const char *conninfo,
				   const char *data, Size length)
{
	Trial	   *trial = find_trial(transport, id);

	if (trial != NULL && strcmp(connection_status(trial->connection)->conninfo, conninfo) != 0)
	{
		end_trial(transport, trial);
		trial = NULL;
	}
	if (trial == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(transport->context);

		trial = palloc(offsetof(Trial, data) + length);
		trial->asked = false;
		trial->length = length;
		memcpy(trial->data, data, length);
		trial->connection = add_connection(transport, id, conninfo);
		transport->trials = lappend(transport->trials, trial);
		MemoryContextSwitchTo(caller);
	}
	(void) connection_space(trial->connection);	/* asks for a connection */
}

/*
 * Say what is to be said, once in each connection.  A peer that refuses it is
 * one else, or not ready; a connection to him is of no use.
 */
static bool
has_passed(Trial *trial)
{
	const ConnectionStatus *status = connection_status(trial->connection);

	if (!status->connected)
		trial->asked = false;
	else if (!trial->asked)
		trial->asked = connection_send(trial->connection, trial->data, trial->length);
	else if (status->queued_bytes == 0 && status->last_error[0] == '\0')
		return true;
	else if (status->last_error[0] != '\0')
		connection_close(trial->connection);
	return false;
}

uint64
transport_next_passed(Transport *transport)
{
	foreach_ptr(Trial, trial, transport->trials)
	{
		uint64		id = connection_status(trial->connection)->peer_id;

		if (has_passed(trial))
		{
			transport_set_peer(transport, id, connection_status(trial->connection)->conninfo);
			end_trial(transport, trial);
			return id;
		}
	}
	return 0;
}

uint64
transport_next_peer(Transport *transport, uint64 id)
{
	uint64		next = 0;

	foreach_ptr(Connection, connection, transport->connections)
	{
		uint64		peer = connection_status(connection)->peer_id;

		if (peer > id && (next == 0 || peer < next))
			next = peer;
	}
	return next;
}

bool
transport_is_expelled(Transport *transport)
{
	foreach_ptr(Connection, connection, transport->connections)
	{
		if (connection_status(connection)->expelled)
			return true;
	}
	return false;
}

void
transport_heard_from(Transport *transport, uint64 id)
{
	Connection *connection = find_connection(transport, id);

	if (connection != NULL)
		connection_heard(connection);
}

Size
transport_space(Transport *transport, uint64 id)
{
	Connection *connection = find_connection(transport, id);

	return (connection != NULL) ? connection_space(connection) : 0;
}

bool
transport_send(Transport *transport, uint64 id, const char *data, Size length)
{
	Connection *connection = find_connection(transport, id);

	return connection != NULL && connection_send(connection, data, length);
}

void
transport_flush(Transport *transport)
{
	foreach_ptr(Connection, connection, transport->connections)
		connection_flush(connection);
}

void
transport_watch(Transport *transport, pgsocket socket, TransportCallback callback, void *arg)
{
	MemoryContext caller = MemoryContextSwitchTo(transport->context);
	Watch	   *watch = palloc(sizeof(Watch));

	watch->socket = socket;
	watch->callback = callback;
	watch->arg = arg;
	transport->watches = lappend(transport->watches, watch);
	transport->watches_changed = true;
	MemoryContextSwitchTo(caller);
}

void
transport_unwatch(Transport *transport, pgsocket socket)
{
	foreach_ptr(Watch, watch, transport->watches)
	{
		if (watch->socket == socket)
			watch->socket = PGINVALID_SOCKET;
	}
	transport->watches_changed = true;
}

static void
add_watches(Transport *transport)
{
	ListCell   *lc;

	foreach(lc, transport->watches)
	{
		Watch	   *watch = (Watch *) lfirst(lc);

		if (watch->socket == PGINVALID_SOCKET)
		{
			transport->watches = foreach_delete_current(transport->watches, lc);
			pfree(watch);
		}
		else
			AddWaitEventToSet(transport->wait_set, WL_SOCKET_READABLE, watch->socket, NULL, watch);
	}
	transport->watches_changed = false;
}

static void
build_wait_set(Transport *transport)
{
	int			n_events = N_OWN_EVENTS + list_length(transport->connections) +
		list_length(transport->watches);

	forget_wait_set(transport);

	transport->n_events = n_events;
	transport->watched = MemoryContextAllocZero(transport->context,
												n_events * sizeof(Connection *));
	transport->occurred = MemoryContextAllocZero(transport->context,
												 n_events * sizeof(WaitEvent));
#if PG_VERSION_NUM >= 170000
	transport->wait_set = CreateWaitEventSet(NULL, n_events);
#else
	transport->wait_set = CreateWaitEventSet(transport->context, n_events);
#endif
	AddWaitEventToSet(transport->wait_set, WL_LATCH_SET, PGINVALID_SOCKET, MyLatch, NULL);
	AddWaitEventToSet(transport->wait_set, WL_EXIT_ON_PM_DEATH, PGINVALID_SOCKET, NULL, NULL);

	foreach_ptr(Connection, connection, transport->connections)
	{
		pgsocket	socket;
		uint32		events = connection_interest(connection, &socket);
		int			position;

		if (events == 0)
			continue;
		position = AddWaitEventToSet(transport->wait_set, events, socket, NULL, connection);
		transport->watched[position] = connection;
	}
	add_watches(transport);
}

/* Make the set what the connections want to wait for now. */
static void
update_wait_set(Transport *transport)
{
	bool		rebuild = (transport->wait_set == NULL || transport->watches_changed);

	foreach_ptr(Connection, connection, transport->connections)
	{
		if (connection_socket_changed(connection))
			rebuild = true;
	}
	if (rebuild)
	{
		build_wait_set(transport);
		return;
	}

	for (int position = 0; position < transport->n_events; position++)
	{
		Connection *connection = transport->watched[position];
		pgsocket	socket;

		if (connection != NULL)
			ModifyWaitEvent(transport->wait_set, position,
							connection_interest(connection, &socket), NULL);
	}
}

/* Sleep; returns the number of events in transport->occurred. */
static int
wait_for_events(Transport *transport, long timeout_ms)
{
	int			n;

	n = WaitEventSetWait(transport->wait_set, timeout_ms, transport->occurred,
						 transport->n_events, PG_WAIT_EXTENSION);
	if (n == 1 && (transport->occurred[0].events & WL_LATCH_SET))
	{
		ModifyWaitEvent(transport->wait_set, LATCH_POSITION, WL_LATCH_SET, NULL);
		n = WaitEventSetWait(transport->wait_set, 0, transport->occurred,
							 transport->n_events, PG_WAIT_EXTENSION);
		ModifyWaitEvent(transport->wait_set, LATCH_POSITION, WL_LATCH_SET, MyLatch);
	}
	return n;
}

static void
serve_event(Transport *transport, const WaitEvent *event)
{
	Watch	   *watch = (Watch *) event->user_data;

	if (transport->watched[event->pos] != NULL)
		connection_serve(transport->watched[event->pos]);
	else if (watch != NULL)
		watch->callback(watch->arg);
}

/* Wait.  What is queued and was not flushed leaves here at the latest. */
void
transport_wait(Transport *transport, long timeout_ms)
{
	int64		now = monotonic_ms();
	int64		wake_up = now + Max(timeout_ms, 0);
	int			n_occurred;

	transport_flush(transport);
	foreach_ptr(Connection, connection, transport->connections)
	{
		connection_tick(connection, now);
		wake_up = Min(wake_up, connection_next_tick(connection));
	}

	update_wait_set(transport);
	n_occurred = wait_for_events(transport,
								 (long) Min(Max(wake_up - now, 0), INT_MAX));

	for (int i = 0; i < n_occurred; i++)
		serve_event(transport, &transport->occurred[i]);

	now = monotonic_ms();
	foreach_ptr(Connection, connection, transport->connections)
		connection_tick(connection, now);
}

uint64
transport_next_down(Transport *transport)
{
	foreach_ptr(Connection, connection, transport->connections)
	{
		if (connection_went_down(connection) && !is_on_trial(transport, connection))
			return connection_status(connection)->peer_id;
	}
	return 0;
}

uint64
transport_shut_out_by(Transport *transport)
{
	foreach_ptr(Connection, connection, transport->connections)
	{
		if (connection_status(connection)->shut_out && !is_on_trial(transport, connection))
			return connection_status(connection)->peer_id;
	}
	return 0;
}

const ConnectionStatus *
transport_status(Transport *transport, uint64 id)
{
	static const ConnectionStatus none = {.round_trip_us = -1};
	Connection *connection = find_connection(transport, id);

	return (connection != NULL) ? connection_status(connection) : &none;
}
