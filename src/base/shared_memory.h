/*-------------------------------------------------------------------------
 *
 * shared_memory.h
 *	  What a part of the store says of the shared memory that it needs.
 *
 * src/init.c has the list of all of them, and asks the server for the memory.  It begins
 * as zeros, which is what a new atomic variable of 0 consists of, too: the server maps a
 * new segment at each start, also after a crash, and hands out no part of it twice.
 * Clearing it would make the kernel allocate the pages that are never used.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_SHARED_MEMORY_H
#define STORE_SHARED_MEMORY_H

#include "base/store.h"
#include "storage/lwlock.h"

typedef struct SharedMemory
{
	const char *name;			/* of the memory, and of its lock */
	void	  **address;		/* to be set */
	Size		size;
	Size		per_backend;	/* so much more for each of MaxBackends */
	const int  *more_kb;		/* a setting that says how much more; or NULL */
	LWLock	  **lock;			/* to be set; NULL: it needs none */
	void		(*init) (void);	/* fills what does not begin as zeros; or NULL */
} SharedMemory;

#endif							/* STORE_SHARED_MEMORY_H */
