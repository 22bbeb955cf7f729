/*-------------------------------------------------------------------------
 *
 * founding.h
 *	  A new cluster out of the state that a member has.
 *
 * For the raft worker of a node that takes part in no cluster (recovery.h).  The
 * rest of its log is applied first, committed or not: what an entry here has, clients
 * may have been told.  Of a log that is damaged, as much as can be read is applied, and
 * the session that asked is told what that leaves out.
 *
 * The new cluster is made in one transaction: new cluster id, this node as its only
 * voter, an empty log whose base is ahead of all that the old cluster can have given
 * out, and the applied position there.  The history is kept unless it is corrupt
 * (history_jump.h).  Nothing else in the tables of consensus needs to be readable.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_FOUNDING_H
#define STORE_FOUNDING_H

#include "base/store.h"
#include "ipc/raft_queue.h"
#include "state/log/log_store.h"

/* What is known of the member that this node was. */
typedef struct FormerMember
{
	RaftState	state;			/* zeros if it cannot be read */
	uint64		last_index;		/* of its log, as far as that can be seen */
	const char *damage;			/* why its log cannot be used; NULL: it can */
} FormerMember;

/* Describe a new cluster of this node alone, with an empty log. */
extern void founding_describe_cluster(RaftState *state);

/* Take on the request of a session, unless another one is being served. */
extern void founding_begin(const QueuedRecord *record);

/* Go on with it, if there is any.  Ends the process when the cluster is founded. */
extern void founding_tend(const FormerMember *former);

/*
 * Tell whether there is a request.  Then founding_tend() wants to be called every
 * FOUNDING_LOOK_MS.
 */
extern bool founding_is_asked(void);

#define FOUNDING_LOOK_MS	50

/* Return the highest entry that the tables of the log show, damaged or not; 0: none. */
extern uint64 founding_find_last_entry(void);

#endif							/* STORE_FOUNDING_H */
