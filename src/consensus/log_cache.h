/*-------------------------------------------------------------------------
 *
 * log_cache.h
 *	  The newest part of the Raft log, in the raft worker's memory.
 *
 * Entries come in here first, copied once from wherever they arrived, and the
 * same bytes are then sent to followers and written to the log tables.  Old
 * ones go when the cache has grown past its limit and they are in the tables;
 * those needed after that are read them from there.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LOG_CACHE_H
#define STORE_LOG_CACHE_H

#include "base/store.h"
#include "protocol/peer_message.h"

/* Start empty, after the given index, in the current memory context. */
extern void log_cache_init(uint64 last_index);

/* Add an entry, which must follow the last one; its data is copied. */
extern void log_cache_append(const LogEntry *entry);

/* Forget every entry from index on. */
extern void log_cache_truncate(uint64 from);

/* Forget old entries, but none above "written".  The limit is higher from "needed" on. */
extern void log_cache_trim(uint64 written, uint64 needed);

/* Return an entry; NULL if it is not (any more) in the cache. */
extern const LogEntry *log_cache_get(uint64 index);

extern uint64 log_cache_last(void);

/*
 * Return bytes of the entries after an index; false if some of them are not
 * (any more) in the cache.
 */
extern bool log_cache_bytes_after(uint64 index, uint64 *bytes);

#endif							/* STORE_LOG_CACHE_H */
