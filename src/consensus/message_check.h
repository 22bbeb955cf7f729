/*-------------------------------------------------------------------------
 *
 * message_check.h
 *	  Is a message of another member to be taken?
 *
 * It comes from a session that has the right to speak to this node, so it may
 * be anything: noise, a message that was damaged, heard before, meant for
 * another else, or made up.  Everything is looked at here before it enters the
 * queue, so that the raft worker meets only what it can digest.
 *
 * A member that lies in well-formed words is believed, as Raft does.  A role
 * that is bound to one member (store.peer_member) can lie only in its name.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_MESSAGE_CHECK_H
#define STORE_MESSAGE_CHECK_H

#include "base/store.h"
#include "base/stats.h"

typedef struct Refusal
{
	StatRefusal reason;
	int			sqlstate;
	const char *message;
	const char *hint;			/* or NULL */
} Refusal;

/*
 * Look at a message with its trailer; data must be aligned. speaker is the only
 * member that may speak there, 0: any.  Returns true with the length of the
 * message, without its trailer, or false and why not, in the current memory
 * context.
 */
extern bool message_check(const char *data, Size *length, uint64 speaker, Refusal *refusal);

/* Check the length: beyond the limit the message is not even read. */
extern bool message_check_length(Size length, Refusal *refusal);

#endif							/* STORE_MESSAGE_CHECK_H */
