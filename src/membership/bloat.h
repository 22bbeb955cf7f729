/*-------------------------------------------------------------------------
 *
 * bloat.h
 *	  Report and bound the dead rows that long transactions retain.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_BLOAT_H
#define STORE_BLOAT_H

#include "base/shared_memory.h"

extern const SharedMemory bloat_memory;

/* Run the check if it is due.  For the apply worker, between its transactions. */
extern void bloat_tend(void);

/* Return the time until the next check; -1 if only a write can make one necessary. */
extern long bloat_sleep_ms(void);

#endif							/* STORE_BLOAT_H */
