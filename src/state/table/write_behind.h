/*-------------------------------------------------------------------------
 *
 * write_behind.h
 *	  Writing each new page of a growing table to the disk once.
 *
 * Left alone, such a page reaches the disk up to three times: as the zeros with which
 * the file was extended, with its rows, and again after a reader has set their hint
 * bits.  With checksums, the last step also puts an image of the page into the WAL.
 * So the inserting process follows its own insertions, sets the hint bits, and hands
 * the page to the kernel while that still has the zeros in its cache.
 *
 * It also asks the kernel for writeback, as backend_flush_after does for evicted pages.
 * After a bulk load the kernel would otherwise write all at once, and commits would
 * wait for that.
 *
 * The pages of a segment, which are rarely read later, then give up their buffers.  The log
 * and the history would otherwise push the current state out of the buffer pool, and each of
 * its pages would be written several times between two checkpoints.
 *
 * Nothing depends on this: a page that is skipped is written as any other.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_WRITE_BEHIND_H
#define STORE_WRITE_BEHIND_H

#include "base/store.h"
#include "storage/block.h"
#include "utils/relcache.h"

/*
 * Note that a row was the first on its page, and write a few earlier pages.  This does not wait
 * for the WAL.  The caller holds no buffer lock.
 */
extern void write_behind(Relation table, BlockNumber newest, bool is_segment);

#endif							/* STORE_WRITE_BEHIND_H */
