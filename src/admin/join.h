/*-------------------------------------------------------------------------
 *
 * join.h
 *	  What the functions that change the cluster share.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_JOIN_H
#define STORE_JOIN_H

#include "common/store.h"
#include "ipc/node_status.h"
#include "ipc/request.h"
#include "protocol/cluster_id.h"

/* Wait for a moment between two looks; open to interrupts. */
extern void cluster_pause(void);

/*
 * Take an error away, within PG_CATCH(): if it says that the store has no leader now, or
 * has lost it, take it away and return it, in memory of the caller's context; it can be
 * thrown again.  Any other one goes on.  What ran in PG_TRY() must leave nothing behind
 * that only the end of a transaction releases.
 */
extern ErrorData *cluster_catch_passing(MemoryContext caller);

/* Return the status of this node; ERROR unless the store runs here. */
extern NodeStatus *cluster_status(void);

/* Return a member by name, or by id if name is NULL; NULL if there is none. */
extern MemberStatus *cluster_find(NodeStatus *node, uint64 id, const char *name);

/*
 * Wait until this node is a voter of that cluster, under that id, for as long
 * as it makes progress.
 */
extern void cluster_await_own_vote(const pg_uuid_t *cluster_id, uint64 node_id);

/* Return when to give up a change of the cluster that made its last progress at start. */
extern uint64 cluster_patience_from(uint64 start);

/* On the leader: remove a member and wait for the commit.  RS503 means: try again. */
extern void cluster_evict(uint64 id);

/* Do as cluster_status(), but wait for a raft worker that is starting. */
extern NodeStatus *cluster_await_running(void);

/* Return the encoded membership of a status. */
extern bytea *cluster_encode_members(const NodeStatus *node);

/* Check a superuser's connection string, and let connections to it use all of its options. */
extern void join_check_address(const char *conninfo);

/* Have the raft worker take on an identity.  Sets the length of the request. */
extern void join_adopt(AdoptRequest header, const bytea *membership);

/* Enter the cluster at conninfo as a learner, if this node still has that token. */
extern void join_as_learner(const char *conninfo, const pg_uuid_t *token);

/* Wait until this node, which has its new identity, serves clients. */
extern void join_finish(void);

/* Pass an operator's decision to the raft worker; cluster_id may be NULL. */
extern Answer recover_decide(RecoverVerb verb, const pg_uuid_t *cluster_id);

/* Have the raft worker stop this member of that cluster: RECOVER_DETACH or RECOVER_YIELD. */
extern void recover_stop(RecoverVerb verb, const pg_uuid_t *cluster_id, const char *reason);

#endif							/* STORE_JOIN_H */
