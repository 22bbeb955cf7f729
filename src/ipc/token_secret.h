/*-------------------------------------------------------------------------
 *
 * token_secret.h
 *	  The secret with which tokens for clients of etcd are signed.
 *
 * All members have the leader's, so that a token holds at each.  It is only in shared
 * memory: when all members have restarted, clients log in again.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_TOKEN_SECRET_H
#define STORE_TOKEN_SECRET_H

#include "base/shared_memory.h"
#include "base/store.h"

#define TOKEN_SECRET_SIZE	32

extern const SharedMemory token_secret_memory;

/* Copy the secret that this member knows; false if it knows none. */
extern bool token_secret_get(uint8 *secret);
extern void token_secret_set(const uint8 *secret);

/* Do the same, but make it if there is none yet. */
extern void token_secret_make(uint8 *secret);

/* Tell whether it is time to ask the leader if it is still the same.  Once a second. */
extern bool token_secret_is_due(void);

#endif							/* STORE_TOKEN_SECRET_H */
