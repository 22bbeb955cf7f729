/*-------------------------------------------------------------------------
 *
 * hook_flags.c
 *	  What a session has done that concerns its later queries, whatever they read.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/hook_flags.h"

HookFlags	hook_flags;
