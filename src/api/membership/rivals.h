/*-------------------------------------------------------------------------
 *
 * rivals.h
 *	  Second clusters, clones and forked logs.
 *
 * All functions wait for other servers, and need a transaction.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RIVALS_H
#define STORE_RIVALS_H

#include "base/store.h"
#include "ipc/node_status.h"

/*
 * Meet the members that are not in good contact, and act on what they are.  Returns the
 * milliseconds until that is due again, or -1 if there were none.
 */
extern long rivals_check(void);

/* Raise an error if a new cluster on this node would lose writes or retire a working cluster. */
extern void rivals_check_recovery(void);

/* Raise an error if this node has applied writes that the leader at that address lacks. */
extern void rivals_check_discarding(const NodeStatus *node, const char *leader);

/*
 * Tell whether the logs prove that the leader lacks a write that this node has applied, or that it
 * has them all.  They may prove neither.
 */
extern bool rivals_leader_lacks_write(const NodeStatus *node, const char *leader);
extern bool rivals_leader_has_all_writes(const NodeStatus *node, const char *leader);

#endif							/* STORE_RIVALS_H */
