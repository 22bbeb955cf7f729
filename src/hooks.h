/*-------------------------------------------------------------------------
 *
 * hooks.h
 *	  The store's functions for PostgreSQL's hooks.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HOOKS_H
#define STORE_HOOKS_H

#include "base/store.h"

extern void hooks_install(void);

#endif							/* STORE_HOOKS_H */
