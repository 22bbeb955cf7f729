/*-------------------------------------------------------------------------
 *
 * connection.h
 *	  One outgoing connection to one member, and the messages on it.
 *
 * The transport's inner half: a connection knows its connection, its queue and
 * its clock, and nothing of the other connections or of who sleeps how long.
 * Its owner waits for the socket (connection_interest), calls
 * connection_serve() when the socket is ready and connection_tick() when
 * connection_next_tick() has come.  No function here waits for the peer.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CONNECTION_H
#define STORE_CONNECTION_H

#include "base/store.h"
#include "transport/transport.h"

typedef struct Connection Connection;

/* Never: a time that does not come. */
#define CONNECTION_NEVER		PG_INT64_MAX

/* Create a connection, in a memory context of its own below parent. */
extern Connection *connection_create(MemoryContext parent, uint64 peer_id, const char *conninfo);
extern void connection_destroy(Connection *connection);

/*
 * Tell where the member is now.  If that is news, the old connection closes;
 * the sender of what was on it is told so by connection_went_down().
 */
extern void connection_move(Connection *connection, const char *conninfo);

/*
 * Note that the member is up: it has said something on its own connection.
 * After a silence, that shortens the pause to the shortest there is.
 */
extern void connection_heard(Connection *connection);

/* Close the connection, if there is one.  What was not answered is lost. */
extern void connection_close(Connection *connection);

/* Do as transport_space() and transport_send(); both ask for a connection. */
extern Size connection_space(Connection *connection);
extern bool connection_send(Connection *connection, const char *data, Size length);

/* Hand the queue to the connection as far as the socket takes it. */
extern void connection_flush(Connection *connection);

/* Serve a socket that is ready for (some of) what connection_interest() asked for. */
extern void connection_serve(Connection *connection);

/* Do what is due by now: start connecting, give up waiting. */
extern void connection_tick(Connection *connection, int64 now);

/* Return when connection_tick() should be called next, or CONNECTION_NEVER. */
extern int64 connection_next_tick(const Connection *connection);

/* Return the WL_SOCKET_* events that the connection waits for, and where.  0 if none. */
extern uint32 connection_interest(const Connection *connection, pgsocket *socket);

/*
 * Return whether the socket may be another one than at the last call.  The
 * number does not tell: libpq, going from one address to the next, is often
 * given the number that it has just closed.
 */
extern bool connection_socket_changed(Connection *connection);

/* Return whether an established connection has gone down since the last call. */
extern bool connection_went_down(Connection *connection);

/* Return the status; borrowed: it changes with the connection. */
extern const ConnectionStatus *connection_status(const Connection *connection);

#endif							/* STORE_CONNECTION_H */
