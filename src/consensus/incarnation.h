/*-------------------------------------------------------------------------
 *
 * incarnation.h
 *	  The newest incarnation of each other member, and what follows from it.
 *
 * A member that comes back with an older state of its disk, or twice at once,
 * cannot know it.  The others can: every incarnation of a member gets a number,
 * one more than the last one in its durable state, and every message carries
 * it.  A member that has heard of a newer incarnation refuses the messages of
 * an older one, and of two incarnations with the same count the one that comes
 * second.  The refusal is an error of store_internal.raft_receive(), which
 * tells the sender (raft_worker.c) to stop taking part for good.  So a vote or
 * an acknowledgement of a member that went back counts only with members that
 * knew of no later one.
 *
 * The number is of no help against a disk that went back within the same
 * incarnation: then the next one has a number that is not known.  But members
 * tell each other once a second what they have applied (divergence.h), and that
 * was in their logs for good.  So it is remembered, too, and every message says
 * where the log of its sender ended when this incarnation began: who had more
 * has lost it.  What a member acknowledged in the second before is known to the
 * leader (update.lost_data of the core).  In either case it is shut out in the
 * same way.
 *
 * Shared memory holds what store.raft_starts has, for the sessions that
 * receive messages.  Only the raft worker writes either.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_INCARNATION_H
#define STORE_INCARNATION_H

#include "base/shared_memory.h"
#include "protocol/member_list.h"

/* The number of an incarnation: how many there were, and 16 random bits. */
#define INCARNATION_COUNT(incarnation)		((incarnation) >> 16)
#define INCARNATION_NUMBER(count, random)	(((count) << 16) | ((random) & 0xffff))

typedef enum IncarnationVerdict
{
	INCARNATION_KNOWN,				/* the newest one */
	INCARNATION_NEWER,				/* newer than any heard of */
	INCARNATION_OLDER,				/* there was a newer one */
	INCARNATION_TWIN,					/* another one with the same count */
	INCARNATION_LOST_DATA				/* of a member that lost what it acknowledged */
} IncarnationVerdict;

extern const SharedMemory incarnation_memory;

/* Judge an incarnation, in any process; log_end: as in MessageOrigin. */
extern IncarnationVerdict incarnation_check(uint64 member, uint64 incarnation, uint64 log_end);

/*
 * Tell a session whether a message of this number (peer_message.h) is new, and
 * came from the newest incarnation of a member.  False if it has come before,
 * or so late that this is not known any more.  What comes of an incarnation
 * that is not noted yet is taken.
 */
extern bool incarnation_is_unheard(uint64 member, uint64 incarnation, uint64 number);

/*
 * For the raft worker, in a transaction; what is written is to be durable
 * before anything is done for a message of that incarnation.
 *
 * incarnation_load(): take what the table has, when the worker starts.
 * incarnation_note(): a member has started; current says who still needs
 * memory. incarnation_note_loss(): a member has lost data.
 * incarnation_save_applied(): write what incarnation_note_applied() was told,
 * if anything; that may wait for a transaction that is there anyway.
 * incarnation_forget(): become a member of another cluster.
 */
extern void incarnation_load(void);
extern void incarnation_note(uint64 member, uint64 incarnation, Membership *current);
extern void incarnation_note_loss(uint64 member);
extern void incarnation_save_applied(void);
extern void incarnation_forget(void);

/* Note that a member has applied the log up to this index; for the raft worker. */
extern void incarnation_note_applied(uint64 member, uint64 index);

#endif							/* STORE_INCARNATION_H */
