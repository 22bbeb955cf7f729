/*-------------------------------------------------------------------------
 *
 * recovery.h
 *	  A member that must not go on by itself, and an operator's word.
 *
 * A detached node keeps its tables, which can be read, and takes no part in
 * consensus: it neither votes nor acknowledges, and refuses requests and
 * messages.  It is detached because its stored state is not at home on this
 * server (server_identity.h), because the others shut it out (incarnation.h), or because what it
 * had stored is damaged.  A damaged member repairs itself if that is safe
 * (api/membership/repair.c).  Otherwise what ends it is in the hands of an operator:
 *
 *	store.keep_identity()			this is the one and newest copy of the member
 *	store.restore_as_new_cluster()	a cluster of its own, with this state
 *	store.rejoin()					to join the cluster again as a new member
 *
 * store.recover_without_quorum() makes a running survivor of a cluster that
 * lost its majority for good a cluster of its own, in the same way.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RECOVERY_H
#define STORE_RECOVERY_H

#include "base/store.h"
#include "base/compat.h"
#include "base/problem.h"
#include "ipc/raft_queue.h"
#include "state/log/log_store.h"
#include "protocol/peer_message.h"
#include "raft/raft.h"
#include "transport/transport.h"

/*
 * Take the next number for this start, if the stored state is this server's and
 * the others have not shut it out.  In a transaction, of the raft worker.
 * Returns NULL, or why not (palloc'd).
 */
extern const Problem *recovery_begin_start(RaftState *state);

/*
 * Serve as a detached node, until the extension is dropped or an operator
 * decides.  Called by the raft worker instead of its loop.  damage: what of the
 * stored state cannot be read or contradicts itself (worker_try()), or NULL.
 */
pg_noreturn extern void recovery_run_detached(const Problem *reason, const char *damage);

/*
 * Leave the cluster, because the member refuses this start for good: note it durably,
 * and start the worker anew, as a detached node.
 */
pg_noreturn extern void recovery_stop_fenced(uint64 by);

/* Do the same, because that leader contradicts an entry that is committed here. */
pg_noreturn extern void recovery_stop_forked(uint64 leader);

/*
 * Note durably that this node was removed: the others may not be there at its
 * next start to tell.
 */
extern void recovery_note_removal(void);

/*
 * Note durably that this node must not serve: its state differs from that of a
 * majority of the voters, since that index or before; or (0) damage
 * was reported (ipc/damage.h).  The caller hands over what it has to, and
 * then starts the worker anew, as a detached node.
 */
extern void recovery_note_divergence(uint64 index);

/*
 * Tell whether the stored state of this node says that it has diverged.  Needs a
 * transaction.
 */
extern bool recovery_has_diverged(void);

/* Shut out a member that has lost what it acknowledged, as the core found. */
extern void recovery_lost_data(raft_id member);

/*
 * Tell whether the message may have an effect: no newer start of its sender is
 * known.  If it is the newest, that is noted durably.
 */
extern bool recovery_is_newest_start(const MessageHeader *header);

/* Serve QUEUED_RECOVER on a member that runs.  Answers, or leaves for good. */
extern void recovery_serve(const QueuedRecord *record, const struct raft_update *update);

#endif							/* STORE_RECOVERY_H */
