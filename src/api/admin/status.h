/*-------------------------------------------------------------------------
 *
 * status.h
 *	  What the views of a node's state and its health have in common.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_STATUS_H
#define STORE_STATUS_H

#include "base/store.h"
#include "ipc/node_status.h"

/* Return the problems that store.status shows, the most basic first. */
extern List *api_problems(const StatusReading *reading);

/* Tell whether cluster_id and node_id are valid.  A node may have lost who it was. */
static inline bool
api_identity_is_known(const NodeStatus *node)
{
	return node->running && node->node_id != 0 && !node->unjoined;
}

/* What is late by more than this is said to be. */
#define API_MAX_LAG_MS	5000

/* Return the leader's name, empty if no leader is known. */
extern const char *api_leader_name(const NodeStatus *node);

#endif							/* STORE_STATUS_H */
