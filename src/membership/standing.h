/*-------------------------------------------------------------------------
 *
 * standing.h
 *	  The stages from an empty node to a member that serves clients.
 *
 * UNJOINED: the tables are empty and the node belongs to no cluster.  The raft
 * worker runs as on a detached node.  In place of a cluster id the node has a
 * random token, which every request to give it an identity must quote.
 *
 * CATCHING_UP: the node has an identity and takes part in consensus, but an
 * answer from its tables could deny that an old object exists.
 *
 * JOINED: the node has become a voter and has applied what was committed then.
 *
 * The standing follows from the stage in store.raft_state (state/log/member_stage.h), so it
 * changes atomically with the identity.  A removed or detached member counts as JOINED.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_STANDING_H
#define STORE_STANDING_H

#include "base/store.h"
#include "membership/damage_log.h"
#include "base/compat.h"
#include "ipc/node_status.h"
#include "state/log/log_store.h"

extern Standing standing_of(const RaftState *state);

/* Return the standing of this node, UNKNOWN while the raft worker starts. */
static inline Standing
standing_published(void)
{
	return (Standing) pg_atomic_read_u32(&progress->standing);
}

/* Return the same, but read the table if necessary.  Needs a transaction. */
extern Standing standing_current(void);

/* Tell whether this node is unjoined and has a cluster to enter, or to return to. */
static inline bool
standing_joins_by_itself(void)
{
	return standing_published() == STANDING_UNJOINED &&
		(store_initial_cluster[0] != '\0' || damage_log_is_repairing());
}

/* The rest is for the raft worker. */

/*
 * Maintain MARKER_MEMBER, and end CATCHING_UP when it is time.
 * leader_commit is a commit index received from a leader, or 0.
 */
extern void standing_tend(const struct raft_update *update, uint64 leader_commit);

/*
 * Discard all replicated data and become UNJOINED with a new token.  The former
 * members are remembered as contacts.  Answers the request, if any, and exits.
 */
pg_noreturn extern void standing_reset(const Membership *former, const RequestId *request);

#endif							/* STORE_STANDING_H */
