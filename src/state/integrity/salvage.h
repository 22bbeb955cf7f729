/*-------------------------------------------------------------------------
 *
 * salvage.h
 *	  Keeping the readable rows of a damaged table, when no other copy is left.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_SALVAGE_H
#define STORE_SALVAGE_H

#include "base/store.h"

/* Read invalid pages as empty ones, until the end of the transaction. */
extern void salvage_skip_invalid_pages(void);

/* Rewrite store.NAME without its invalid pages, and without the rows that cannot be read whole. */
extern void salvage_table(const char *name);

#endif							/* STORE_SALVAGE_H */
