/*-------------------------------------------------------------------------
 *
 * send_queue.h
 *	  Messages of the consensus core on their way to the transport.
 *
 * A message waits here, as the core made it, until its connection has space.
 * Only then are its bytes made: the entries of an APPEND are taken from the log
 * cache, or from the log tables, in chunks, so that a member that is far behind
 * costs no more memory than one chunk.
 *
 * The queue of each member is bounded.  What does not fit is dropped, and the
 * core is told that the connection is down.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_SEND_QUEUE_H
#define STORE_SEND_QUEUE_H

#include "base/store.h"
#include "protocol/peer_message.h"
#include "raft/raft.h"
#include "transport/transport.h"

extern void send_queue_init(void);

/* Queue a message. */
extern void send_queue_add(const struct raft_message *message);

/*
 * Turn queued messages into bytes for as long as there is space, and push them
 * out.  node tells which messages are out of date.  Runs a transaction if
 * entries must be read from the log tables.
 *
 * A follower that would hear nothing but what is committed waits for the next
 * batch, if that is near; see group_commit.h.  So does, for a moment, one
 * without which there is a majority and where no session waits for what is new.
 */
extern void send_queue_pump(const struct raft *node, uint64 term, bool leader);

/* Return when something that waits must be pumped; 0: nothing waits. */
extern uint64 send_queue_deadline(void);

/* Forget what was meant for a member: the connection to it went down. */
extern void send_queue_clear(uint64 peer);

/* Return the next member to which something was dropped since the last call, or 0. */
extern uint64 send_queue_next_dropped(void);

/* Note that a member forwarded a write of a batch: it learns of its commit at once. */
extern void send_queue_note_origin(uint64 member, uint64 last_index);

#endif							/* STORE_SEND_QUEUE_H */
