/*-------------------------------------------------------------------------
 *
 * page_check.h
 *	  Checking the pages of a relation as they are on disk.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_PAGE_CHECK_H
#define STORE_PAGE_CHECK_H

#include "base/store.h"

#include "storage/block.h"
#include "utils/relcache.h"

/*
 * Check some pages from a block on, bypassing shared buffers and, if the file system can, the
 * kernel's cache.  Returns the block to continue at, or InvalidBlockNumber at the end.  Damage
 * raises an ERROR.
 */
extern BlockNumber page_check(Relation relation, BlockNumber first);

#endif							/* STORE_PAGE_CHECK_H */
