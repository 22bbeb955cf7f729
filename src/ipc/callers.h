/*-------------------------------------------------------------------------
 *
 * callers.h
 *	  What this server has learned from being called by members.
 *
 * Members call only the addresses in their membership.  A call therefore shows
 * what no file can: that this server is at the address of some cluster's member.
 * A restarted member needs that before it speaks (a clone never gets it), and an
 * empty node must not found a cluster against it.  api/membership/rivals.c has the rules.
 *
 * Nothing here is durable, and a new epoch does not reset it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CALLERS_H
#define STORE_CALLERS_H

#include "base/shared_memory.h"
#include "protocol/member_list.h"

/* A member that can reach this server calls at least this often, unless it is connected. */
#define CALL_INTERVAL_MS	2000

extern const SharedMemory callers_memory;

/* An authenticated peer has opened a connection for messages. */
extern void callers_note_call(void);
extern bool callers_ever_called(void);
extern bool callers_called_recently(void);

/* Let the raft worker send messages without a call, until the server restarts. */
extern void callers_confirm_address(void);
extern bool callers_address_is_confirmed(void);

/* A member of this cluster that knows no leader has met this node. */
extern void callers_note_trouble(void);
extern bool callers_had_trouble(void);

/* A cluster with a leader, which has a member at that address, counts this node as a member. */
extern void callers_note_claim(const char *conninfo);

/* Return the address of a recent claim (palloc'd), or NULL. */
extern char *callers_claimant(void);

#endif							/* STORE_CALLERS_H */
