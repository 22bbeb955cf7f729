/*-------------------------------------------------------------------------
 *
 * rejoin.h
 *	  Rebuilding this member from the rest of its cluster.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_REJOIN_H
#define STORE_REJOIN_H

#include "common/store.h"

/* Do the work of store.rejoin(); conninfo may be NULL. */
extern void rejoin(const char *conninfo);

#endif							/* STORE_REJOIN_H */
