/*-------------------------------------------------------------------------
 *
 * index_check.h
 *	  Checking that an index is well-formed, and has the rows of its table.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_INDEX_CHECK_H
#define STORE_INDEX_CHECK_H

#include "base/store.h"

#include "utils/relcache.h"

/*
 * Check one of the store's own indexes.  Damage raises an ERROR.  The seed selects the rows to
 * look up in a GIN index.  The caller's rollback must restore the role and the settings.
 */
extern void index_check(Relation index, uint32 seed);

/*
 * GIN does not test for pages of zeros.  It can loop on one forever, ignoring interrupts.  The
 * first function checks the pages at which every insertion and scan begins, and is cheap enough to
 * call before them.  The second checks all pages.  Both ignore other types of index.
 */
extern void index_check_gin_start(Relation index);
extern void index_check_gin_links(Relation index);

/* Tell whether the amcheck library is installed.  Without it, B-trees are not checked. */
extern bool index_check_has_amcheck(void);

#endif							/* STORE_INDEX_CHECK_H */
