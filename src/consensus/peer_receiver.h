/*-------------------------------------------------------------------------
 *
 * peer_receiver.h
 *	  Messages that the raft worker reads from the sockets of other members.
 *
 * A session of a member gave its socket away (socket_passing.h).  What comes there is
 * checked and put into the queue, as the session would have done.
 *
 * The member and we speak PostgreSQL's protocol, in the state in which either
 * side may copy.  A CopyData of it holds a message with its trailer.  One of a
 * single byte asks for an answer: how many messages were taken since the last one.
 * Who is refused is told why, and hung up on.
 *
 * Used by one process, the raft worker.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_PEER_RECEIVER_H
#define STORE_PEER_RECEIVER_H

#include "base/store.h"
#include "transport/transport.h"

/* Begin to take sockets, and messages, whenever the transport waits. */
extern void peer_receiver_init(void);

#endif							/* STORE_PEER_RECEIVER_H */
