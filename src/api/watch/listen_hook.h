/*-------------------------------------------------------------------------
 *
 * listen_hook.h
 *	  Follows LISTEN and UNLISTEN of this session.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LISTEN_HOOK_H
#define STORE_LISTEN_HOOK_H

#include "base/store.h"

/* Tell whether this session gets only the SQL resources of a plain channel. */
extern bool listen_hook_uses_twin(const char *channel);

#endif							/* STORE_LISTEN_HOOK_H */
