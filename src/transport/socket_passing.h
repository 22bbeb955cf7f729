/*-------------------------------------------------------------------------
 *
 * socket_passing.h
 *	  How a session hands its client's socket to the raft worker.
 *
 * A member connects like any client, and the server's own rules say who that
 * is.  But a session that only passes messages on costs each of them two more
 * switches of processes.  So the raft worker gets the socket itself.  It travels
 * through a pair of Unix sockets that the postmaster makes and all of its
 * children inherit; no other process can get at them.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_SOCKET_PASSING_H
#define STORE_SOCKET_PASSING_H

#include "base/store.h"

/*
 * Make the sockets, in the postmaster, when the library is loaded.  Without it
 * nothing is sent.
 */
extern void socket_passing_init(void);

/*
 * Send, for a session, the socket, and the only member that may speak there (0:
 * any).  The session keeps the socket open, too.  False if it could not be
 * sent.
 */
extern bool socket_passing_send(pgsocket socket, uint64 member);

/*
 * Tell the raft worker where to wait for the next one, and to take it, without
 * waiting; PGINVALID_SOCKET if there is none.  The socket is then the caller's
 * to close.
 */
extern pgsocket socket_passing_waits_at(void);
extern pgsocket socket_passing_take(uint64 *member);

#endif							/* STORE_SOCKET_PASSING_H */
