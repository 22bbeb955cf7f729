/*-------------------------------------------------------------------------
 *
 * own_node.h
 *	  How a session reads, waits for and instructs its own node.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_OWN_NODE_H
#define STORE_OWN_NODE_H

#include "base/store.h"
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

/* Return when to give up a change of the cluster that made its last progress at start. */
extern uint64 cluster_patience_from(uint64 start);

/* Do as cluster_status(), but wait for a raft worker that is starting. */
extern NodeStatus *cluster_await_running(void);

/* Keep other processes from joining a cluster until the transaction ends.  False: busy. */
extern bool bootstrap_lock(bool wait);

/* Pass an operator's decision to the raft worker; cluster_id may be NULL. */
extern Answer recover_decide(RecoverVerb verb, const pg_uuid_t *cluster_id);

/*
 * Have the raft worker stop this member of that cluster: RECOVER_DETACH or RECOVER_YIELD.
 * Only HEALTH_CLUSTER_REPLACED has a successor.
 */
extern void recover_stop(RecoverVerb verb, const pg_uuid_t *cluster_id, ProblemCode cause,
						 const pg_uuid_t *successor, const char *message);

#endif							/* STORE_OWN_NODE_H */
