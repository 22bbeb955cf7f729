/*-------------------------------------------------------------------------
 *
 * join.h
 *	  The steps by which a node enters a cluster.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_JOIN_H
#define STORE_JOIN_H

#include "base/store.h"
#include "ipc/node_status.h"
#include "ipc/request.h"
#include "protocol/cluster_id.h"

/* Return the encoded membership of a status. */
extern bytea *cluster_encode_members(const NodeStatus *node);

/* Return the id of the cluster at that address. */
extern char *join_ask_identity(const char *conninfo);

/* Check a superuser's connection string, and let connections to it use all of its options. */
extern void join_check_address(const char *conninfo);

/* Have the raft worker take on an identity.  Sets the length of the request. */
extern void join_adopt(AdoptRequest header, const bytea *membership);

/* Enter the cluster at conninfo as a learner, if this node still has that token. */
extern void join_as_learner(const char *conninfo, const pg_uuid_t *token);

/* Wait until this node, which has its new identity, serves clients. */
extern void join_finish(void);

#endif							/* STORE_JOIN_H */
