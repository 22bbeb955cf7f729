/*-------------------------------------------------------------------------
 *
 * divergence.h
 *	  Whether the members come to the same state.
 *
 * Once a second the leader tells all members an index that it has applied, and
 * its digest there (applied_digests.h).  A member that hears of an index tells
 * all others its own digest there, once it has applied so much.  So all members
 * get to know the digests of all at one index, and each can see by itself:
 *
 *	- Do more than half of the voters have one value, and this node another, then
 *	  this node is wrong, and stops serving.
 *
 *	- Does another member have another value than more than half of the voters,
 *	  then that one is wrong, and will stop by itself.
 *
 *	- Do values differ, and more than half of the voters agree on none, then
 *	  it is not known which is wrong.  All say so, and go on.
 *
 * Nothing here has to arrive.  A member that missed an index meets the next
 * one, and a chain that once differs always will.
 *
 * Belongs to the raft worker.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_DIVERGENCE_H
#define STORE_DIVERGENCE_H

#include "base/store.h"
#include "base/problem.h"
#include "protocol/peer_message.h"
#include "transport/transport.h"

/* Take a MESSAGE_DIGEST; leader as far as this node knows, or 0. */
extern void divergence_received(const Message *message, uint64 leader);

/*
 * Do what is due, in each iteration.  Returns the index at which this node was
 * found to differ from a majority of the voters, 0 as long as it was not.
 */
extern uint64 divergence_tend(bool leader, uint64 applied_index, uint64 now_ms);

/*
 * Return the members that differ, as a problem, or NULL.
 * It is critical if there is no majority: what this node has may be wrong, too.
 */
extern Problem *divergence_problem(void);

#endif							/* STORE_DIVERGENCE_H */
