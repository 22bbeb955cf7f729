/*-------------------------------------------------------------------------
 *
 * group_commit.h
 *	  Group commit: when the leader proposes what has gathered.
 *
 * A batch costs each member a transaction, a message and an answer, however much
 * is in it.  Larger batches pay only while processors or disks are busy, and then
 * commits take longer than the fastest recent one.  So after a batch was proposed,
 * writes gather for a time that grows with that difference, or until the batch is
 * committed.  Busy members thus have one batch at a time, and a long link many.
 *
 * The clients whose writes have just been committed are about to come back.  So
 * after a commit the next batch waits for as many more writes: for the same time,
 * and no longer than GROUP_COMMIT_WAIT_MS.  A lone client never waits.  What fills
 * a batch is not held back.  Each further member adds to the cost of a batch, so a
 * saturated cluster of more than three extends both times.
 *
 * In the same way, as long as writes follow one another closely, what is
 * committed is told to the followers with the next batch, and not by a message
 * of its own, unless one of their writers waits for it; see send_queue_pump().
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_GROUP_COMMIT_H
#define STORE_GROUP_COMMIT_H

#include "base/store.h"
#include "protocol/peer_message.h"

#define GROUP_COMMIT_WAIT_MS	5

/* A batch that is proposed so soon after the one before is "near". */
#define GROUP_COMMIT_NEAR_MS	2

/*
 * Note that this node leads in term, and its log is committed up to
 * commit_index.  To be called before the others.
 */
extern void group_commit_note(uint64 now_ms, uint64 term, uint64 commit_index);

/* Tell whether it is time to propose what waits. */
extern bool group_commit_is_due(uint64 now_ms);

/* Note that a batch of n writes was proposed, and ends with last_index. */
extern void group_commit_proposed(uint64 now_ms, const LogEntry *entries, uint32 n,
								  uint64 last_index);

/* Tell whether the followers may wait for the next batch to learn what is committed. */
extern bool group_commit_next_is_near(uint64 now_ms);

/*
 * Return until when members that a batch does not need can be left waiting:
 * while batches follow each other closely, and the one on its way is not late.
 * 0: they cannot.  For more than GROUP_COMMIT_SPARE_MS they never are.
 */
extern uint64 group_commit_patience(uint64 now_ms);

#define GROUP_COMMIT_SPARE_MS	10

/*
 * Return when group_commit_is_due() or group_commit_next_is_near() may change
 * by itself; 0: it does not.  And how many more writes change it (0: the next
 * one may).
 */
extern uint64 group_commit_deadline(uint64 now_ms);
extern uint32 group_commit_wants(uint64 now_ms);

/*
 * Tell whether to wake the apply worker now for committed entries that it may
 * not know of.  On a follower where no session waits for them, a few may
 * gather, for GROUP_COMMIT_APPLY_MS at the most. group_commit_apply_deadline(): when
 * it must be asked again; 0: it need not.
 */
extern bool group_commit_wakes_apply(uint64 now_ms, bool leader);
extern uint64 group_commit_apply_deadline(void);

/* Tell whether any session on this node waits for what is new.  The leader is told. */
extern bool group_commit_is_awaited(void);

#define GROUP_COMMIT_APPLY_MS	50

/* A full batch: one of so many writes, or of so many bytes. */
#define GROUP_COMMIT_WRITES	RAFT_MAX_BATCH
#define GROUP_COMMIT_BYTES	(512 * 1024)

#endif							/* STORE_GROUP_COMMIT_H */
