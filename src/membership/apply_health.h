/*-------------------------------------------------------------------------
 *
 * apply_health.h
 *	  When a leader that cannot apply entries hands over.
 *
 * Only the leader expires leases and renews them, so its apply worker matters to the clients
 * of all members.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_APPLY_HEALTH_H
#define STORE_APPLY_HEALTH_H

#include "base/store.h"

/* Tell the raft worker whether to try a transfer now.  Any member that is stuck gets a check. */
extern bool apply_health_should_hand_over(bool is_leader, uint64 now_ms,
										  uint64 election_timeout_ms);

#endif							/* STORE_APPLY_HEALTH_H */
