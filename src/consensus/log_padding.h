/*-------------------------------------------------------------------------
 *
 * log_padding.h
 *	  The leader's empty entries up to the reserved index of a large deletion.
 *
 * Applying stops at that index until the deletion is prepared.  So the leader pads
 * the log only when its own deletion worker is ready, and has given those of other
 * members as long again.  It pads one batch at a time, with writes in between.
 * See state/keys/large_deletion.h.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LOG_PADDING_H
#define STORE_LOG_PADDING_H

#include "base/store.h"
#include "protocol/peer_message.h"

/* Return how many empty entries are due, at most RAFT_MAX_BATCH; with a batch, fill it in. */
extern uint32 log_padding_due(const struct raft *node, const struct raft_update *update,
							  uint64 now_ms, LogEntry *batch);

/* Return when the pause after a batch ends; 0: there is none. */
extern uint64 log_padding_deadline(uint64 now_ms);

/* Return how many writes a batch may have.  One at the reserved index would be refused. */
extern uint32 log_padding_room(const struct raft *node);

/* Return MESSAGE_PREPARING if the leader should wait for this member, or else 0. */
extern uint8 log_padding_flags(void);

#endif							/* STORE_LOG_PADDING_H */
