/*-------------------------------------------------------------------------
 *
 * forward.h
 *	  Writes on their way from a member to its leader.
 *
 * A message can get lost: with a connection, in a full queue, in one, in a queue that
 * drops its oldest.  So a write that is not answered is sent again, to the same
 * leader in the same term, and that leader takes it on once.  It need not
 * remember longer than its term, for a write that was forwarded in a term enters
 * the log in that term or never (proposals.h).
 *
 * Belongs to the raft worker.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_FORWARD_H
#define STORE_FORWARD_H

#include "base/store.h"
#include "protocol/peer_message.h"
#include "transport/transport.h"

/*
 * Send the leader of "term" what waits, and once more what may have been lost.
 * "batch" has space for RAFT_MAX_BATCH entries.
 */
extern void forward_send(uint64 leader, uint64 term, uint64 now_ms, LogEntry *batch);

/* Take on what another member sent to this leader of "term". */
extern void forward_receive(const Message *message, uint64 term);

#endif							/* STORE_FORWARD_H */
