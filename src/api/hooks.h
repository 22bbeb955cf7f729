/*-------------------------------------------------------------------------
 *
 * hooks.h
 *	  Hooks that _PG_init() installs, each in the file that is named.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_API_HOOKS_H
#define STORE_API_HOOKS_H

#include "common/store.h"

extern void history_hook_init(void);	/* history.c: no JIT for history queries */
extern void listen_hook_init(void); /* listen_hook.c: follows LISTEN and UNLISTEN */
extern void repeated_call_init(void);	/* repeated_call.c: refuses writes that would be repeated */

#endif							/* STORE_API_HOOKS_H */
