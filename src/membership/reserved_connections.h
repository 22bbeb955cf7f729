/*-------------------------------------------------------------------------
 *
 * reserved_connections.h
 *	  Keep connections free for the other members.
 *
 * Members talk over the server's ordinary connections.  If sessions of users
 * took them all, a member that lost its connections could not come back, and without
 * a majority there is no leader.  So the last few are given to superusers and
 * to roles that may speak as a member only.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RESERVED_CONNECTIONS_H
#define STORE_RESERVED_CONNECTIONS_H

#include "base/shared_memory.h"

extern const SharedMemory reserved_connections_memory;

/* Refuse an authenticated client if it would take one of them. */
extern void reserved_connections_check(const char *user);

/*
 * Read from the catalogs which roles may speak as a member; the raft worker does
 * when it starts and the cluster worker at each check, in a transaction.
 */
extern void reserved_connections_read_roles(void);

/* Add a role that was granted it since: it has just spoken as a member. */
extern void reserved_connections_add_role(Oid role);

/* Return how many to keep free in a cluster of so many members, besides the server's own. */
extern int	reserved_connections_count(uint32 n_members);

#endif							/* STORE_RESERVED_CONNECTIONS_H */
