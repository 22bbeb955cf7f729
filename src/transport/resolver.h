/*-------------------------------------------------------------------------
 *
 * resolver.h
 *	  The addresses of hosts, looked up by a process that may wait for them.
 *
 * libpq asks the name server while it connects, and nothing interrupts that.
 * The raft worker would send no heartbeat meanwhile, and a session could not be
 * canceled.  So they ask here, which waits for nothing, and give libpq an
 * address.
 *
 * An address that was good is kept until the name server gives another one.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RESOLVER_H
#define STORE_RESOLVER_H

#include "base/shared_memory.h"
#include "fmgr.h"

extern const SharedMemory resolver_memory;

/*
 * Return the addresses of a host as numbers, separated by commas, or NULL: then *problem
 * says why there are none, or is NULL while they are looked up for the first time.  Ask
 * again for them.  Both are palloc'd.
 */
extern char *resolver_find(const char *host, char **problem);

#define RESOLVER_BUSY "the address of its host is being looked up"

/* Tell whether there is something to do for the resolver. */
extern bool resolver_is_wanted(void);

/* Run the resolver; found by name by the postmaster. */
extern PGDLLEXPORT void store_resolver_main(Datum arg);

#endif							/* STORE_RESOLVER_H */
