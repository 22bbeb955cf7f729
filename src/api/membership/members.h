/*-------------------------------------------------------------------------
 *
 * members.h
 *	  The steps of members.c that joining needs, too.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_MEMBERS_H
#define STORE_MEMBERS_H

#include "base/store.h"
#include "utils/uuid.h"

/*
 * Wait until this node is a voter of that cluster, under that id, for as long
 * as it makes progress.
 */
extern void cluster_await_own_vote(const pg_uuid_t *cluster_id, uint64 node_id);

/* On the leader: remove a member and wait for the commit.  RS503 means: try again. */
extern void cluster_evict(uint64 id);

#endif							/* STORE_MEMBERS_H */
