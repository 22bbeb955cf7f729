/*-------------------------------------------------------------------------
 *
 * log_compaction.h
 *	  When the raft worker empties segments of the log.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LOG_COMPACTION_H
#define STORE_LOG_COMPACTION_H

#include "base/store.h"
#include "raft/raft.h"

/*
 * Empty log segments, as late as rotation and disk allow, for members that join or come
 * back.  Returns the new base of the log and its term, or 0 if nothing was done.
 */
extern uint64 log_compaction_tend(const struct raft *node, uint64 applied_index, uint64 now_ms,
								  uint64 *base_term);

#endif							/* STORE_LOG_COMPACTION_H */
