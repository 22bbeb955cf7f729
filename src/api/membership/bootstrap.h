/*-------------------------------------------------------------------------
 *
 * bootstrap.h
 *	  How an empty node founds or enters a cluster.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_BOOTSTRAP_H
#define STORE_BOOTSTRAP_H

#include "base/store.h"
#include "api/membership/probe.h"
#include "ipc/node_status.h"

/* Have the member of this name, if there is one, removed as this node's former self. */
extern void bootstrap_evict_self(const NodeStatus *node, const char *name, const Probe *contact);

/* Try once to give an unjoined node an identity.  RS503 and connection errors may pass. */
extern void bootstrap_enter(const NodeStatus *node, const char *conninfo);

#endif							/* STORE_BOOTSTRAP_H */
