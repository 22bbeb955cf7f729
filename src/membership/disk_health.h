/*-------------------------------------------------------------------------
 *
 * disk_health.h
 *	  How much space the disks have, how fast they are, and what follows.
 *
 * A server whose disk is full panics at the next segment of its WAL.  So a node
 * looks once a second how much is free where it writes, and below
 * store.min_free_space it takes no write that makes the store grow: what is
 * left is for deletes, for compaction, and for what other members replicate.
 *
 * What a node refuses its clients must not come back through another one.  Every
 * message says whether its sender is short of space.  A leader that is hands
 * over to a voter that is not.  Where there is none, or where no majority could
 * be made without a disk that is nearly full, the leader says so with its
 * heartbeats, and every member refuses.
 *
 * The raft worker looks and decides; the backends find its verdict in
 * progress->disk_space.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_DISK_HEALTH_H
#define STORE_DISK_HEALTH_H

#include "base/store.h"
#include "protocol/peer_message.h"
#include "raft/raft.h"

/*
 * Look at the disks, at most once a second, and decide.  Returns the voter to
 * which this node, as the leader, should hand over, or 0.  Sets what to tell the
 * others (MessageOrigin.flags).
 */
extern raft_id disk_health_tend(const struct raft *node, const struct raft_update *update,
								uint64 now_ms, const struct raft_options *options);

/* Tell whether this node is short of space. */
extern bool disk_health_is_low(void);

/*
 * With a slow disk on the leader, every write needs more of the others, and they
 * do not notice it as they do a dead one (etcd#7617).  It hands over after
 * several writes in a row that took longer than half an election timeout, but
 * only to a voter whose disk is faster, or the leadership would go in circles.
 *
 * A write to the log took so long; times in milliseconds.  Returns the voter to
 * which the leader, if that is what this node is, should hand over, or 0.
 */
#define SLOW_DISK_WRITES	3

extern raft_id disk_health_note_write(const struct raft *node, uint64 write_ms, uint64 now_ms,
									  uint64 election_timeout_ms, bool leads);

#endif							/* STORE_DISK_HEALTH_H */
