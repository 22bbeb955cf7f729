/*-------------------------------------------------------------------------
 *
 * lock.h
 *	  The services Lock and Election, as the rest sees them.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_LOCK_H
#define STORE_ETCD_LOCK_H

#include "endpoint/call.h"

typedef struct LockWait LockWait;

/* Get the request of a call of these services. */
extern void lock_message(Call *call, const uint8_t *message, size_t length);

/* End a wait whose client is gone, and its claim. */
extern void lock_leave(LockWait *wait);

extern void lock_init(void);

#endif							/* STORE_ETCD_LOCK_H */
