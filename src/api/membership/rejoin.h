/*-------------------------------------------------------------------------
 *
 * rejoin.h
 *	  Rebuilding this member from the rest of its cluster.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_REJOIN_H
#define STORE_REJOIN_H

#include "base/store.h"
#include "api/membership/probe.h"

/* Do the work of store.rejoin(); conninfo may be NULL. */
extern void rejoin(const char *conninfo);

/* Have the leader remove the member of this name, and then discard the data of this node. */
extern void rejoin_discard(const NodeStatus *node, const char *name, const Probe *contact);

#endif							/* STORE_REJOIN_H */
