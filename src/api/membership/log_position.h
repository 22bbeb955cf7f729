/*-------------------------------------------------------------------------
 *
 * log_position.h
 *	  Where a node's log stands, for comparing members whose disks may have been restored.
 *
 * After a restore, two logs can hold different entries at the same index and term,
 * so entries are compared by a digest.  Raft does not notice such a fork, and appends
 * the same entries to both logs until the states are found to differ.  The last write
 * of a member whose state is not the majority's is the last one from before it started.
 *
 * All of this is read from the tables, and works on a detached node.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LOG_POSITION_H
#define STORE_LOG_POSITION_H

#include "base/store.h"

typedef struct LogPosition
{
	uint64		last_term;
	uint64		last_index;
	uint64		applied_index;
	uint64		write_index;	/* the last applied command, else the base of the log */
	const char *write_digest;	/* NULL at the base */
	const char *asked_digest;	/* of the entry that was asked for; NULL: not in the log */
} LogPosition;

/* Read this node's position, and keep no lock.  False if the tables cannot be read. */
extern bool log_position_read(uint64 asked_index, LogPosition *position);

/* Tell whether a log lacks the last write of another; it must have been asked for that index. */
extern bool log_position_lacks_write(const LogPosition *log, const LogPosition *other);

/* Tell whether two logs, each asked for the other's last write, can never become the same. */
extern bool log_position_has_forked(const LogPosition *a, const LogPosition *b);

#endif							/* STORE_LOG_POSITION_H */
