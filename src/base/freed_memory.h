/*-------------------------------------------------------------------------
 *
 * freed_memory.h
 *	  Reuse of freed memory in busy processes.
 *
 * glibc returns a batch's buffers to the kernel, and the next batch faults them in again.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_FREED_MEMORY_H
#define STORE_FREED_MEMORY_H

#include <stdbool.h>
#include <stdlib.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif

#define KEPT_FREE_BYTES		(16 * 1024 * 1024)

static inline void
keep_freed_memory(void)
{
#ifdef __GLIBC__
	static bool done = false;

	if (!done)
	{
		mallopt(M_MMAP_THRESHOLD, KEPT_FREE_BYTES);
		mallopt(M_TRIM_THRESHOLD, KEPT_FREE_BYTES);
	}
	done = true;
#endif
}

#endif							/* STORE_FREED_MEMORY_H */
