/*-------------------------------------------------------------------------
 *
 * transport.h
 *	  One-way messages to the other members, over libpq.
 *
 * This node keeps one outgoing connection to each member it has something to
 * say to: non-blocking, to the member's ordinary port.  A
 * message goes straight to its raft worker, or is a call of a function (message_stream.h);
 * what the member has to say in return comes over its own connection to us.
 *
 * Nothing here ever waits.  A message that finds no connection or a full queue
 * is dropped, and the consensus core, told that the connection is down, sends again.
 *
 * Used by one process, the raft worker, which sleeps in transport_wait().
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_TRANSPORT_H
#define STORE_TRANSPORT_H

#include "base/store.h"
#include "ipc/node_status.h"

typedef struct Transport Transport;

/*
 * Make the transport of this process, in a child of the current memory context.  Its
 * connections close when the process ends.
 */
extern Transport *transport_create(void);

/*
 * Tell where a member is; a new conninfo closes the old connection.  Connecting
 * happens on the first message, and again, with growing pauses (100 ms to 2 s),
 * after a failure.
 */
extern void transport_set_peer(Transport *transport, uint64 id, const char *conninfo);
extern void transport_remove_peer(Transport *transport, uint64 id);

/*
 * Find out whether a member is reached at another address: connect to it there,
 * beside its connection, and send this message.  If that is accepted the connection is
 * moved, and the member is returned once by transport_next_passed() (0: none).
 * A trial connects when it is asked for, and not again before it is asked for
 * again; one with another address takes the place of the one before.
 */
extern void transport_try_peer(Transport *transport, uint64 id, const char *conninfo,
							   const char *data, Size length);
extern uint64 transport_next_passed(Transport *transport);

/* Return the peer after "id" in ascending order of ids (0: the first), or 0. */
extern uint64 transport_next_peer(Transport *transport, uint64 id);

/* Tell whether any peer has said that this node is no member of its cluster any more. */
extern bool transport_is_expelled(Transport *transport);

/*
 * Note that a message from the member arrived, so it is up: do not wait out a long pause
 * before calling it again.
 */
extern void transport_heard_from(Transport *transport, uint64 id);

/*
 * Return bytes that may be sent to the member now without being dropped; 0 while there
 * is no connection (asking starts one).
 */
extern Size transport_space(Transport *transport, uint64 id);

/*
 * Queue a message; the bytes are copied.  False if dropped.
 * Nothing leaves before transport_flush().
 */
extern bool transport_send(Transport *transport, uint64 id, const char *data, Size length);

/* Push out what is queued, as far as the sockets take it. */
extern void transport_flush(Transport *transport);

/*
 * While transport_wait() sleeps, watch another socket, too, and call back when it
 * can be read.  Stop that before the socket is closed; the callback may do both.
 */
typedef void (*TransportCallback) (void *arg);
extern void transport_watch(Transport *transport, pgsocket socket, TransportCallback callback,
							void *arg);
extern void transport_unwatch(Transport *transport, pgsocket socket);

/*
 * Sleep until the process latch is set, a socket wants attention, or
 * timeout_ms have passed; then serve the sockets.  Exits the process if the
 * postmaster dies.  Does not reset the latch.
 */
extern void transport_wait(Transport *transport, long timeout_ms);

/*
 * Return the next member whose connection went down since the last call (what was in
 * flight may be lost), or 0.
 */
extern uint64 transport_next_down(Transport *transport);

/* Return a member that refuses us for good (ERRCODE_STORE_SHUT_OUT), or 0. */
extern uint64 transport_shut_out_by(Transport *transport);

/* Return the status; borrowed until something is done with the transport. */
extern const ConnectionStatus *transport_status(Transport *transport, uint64 id);

#endif							/* STORE_TRANSPORT_H */
