/*-------------------------------------------------------------------------
 *
 * address_discovery.h
 *	  How members find each other when addresses change or members are gone.
 *
 * Belongs to the raft worker.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ADDRESS_DISCOVERY_H
#define STORE_ADDRESS_DISCOVERY_H

#include "base/store.h"
#include "base/problem.h"
#include "protocol/peer_message.h"
#include "raft/raft.h"
#include "transport/transport.h"

/*
 * Announce this node's address, at most once an election timeout: to all members if it has
 * changed or no leader is known, else to those without contact.  Returns true if this node
 * leads, its address has changed, and it is reached there; the address is then in *address
 * (palloc'd), and the caller proposes it.
 */
extern bool discovery_tend(const struct raft *node, const struct raft_update *update,
						   uint64 now_ms, uint32 timeout_ms, char **address);

/* Return when discovery_tend() must be called again; 0: whenever. */
extern uint64 discovery_deadline(const struct raft_update *update, uint32 timeout_ms);

/*
 * Answer an announcement.  A member is also called at the new address.  Returns
 * whether it is one.
 */
extern bool discovery_received(uint64 from, const char *conninfo);

/* Take the answer to an announcement: that member has reached this node there. */
extern void discovery_answered(uint64 from, const char *conninfo);

/* Say that this node's new address does not work (palloc'd); NULL if it does. */
extern Problem *discovery_problem(void);

/*
 * Close the connections to those that are no members any more, some time after the
 * membership last changed.
 */
extern void discovery_close_connections(bool removed, uint64 commit_index, uint64 now_ms);

#endif							/* STORE_ADDRESS_DISCOVERY_H */
