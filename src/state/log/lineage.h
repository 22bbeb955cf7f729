/*-------------------------------------------------------------------------
 *
 * lineage.h
 *	  Which leaders wrote the log that this state comes from.
 *
 * If the disks of a majority are restored, they write a second history, even with the same terms
 * and indexes.  A member that has the first one must not replace it by a Raft snapshot of the
 * second, but the entries by which it could tell are gone by then.
 *
 * So the state has a record for each term with a command: a digest of its first command, which
 * has a time and a request ID, and the term's last index.  One leader's entries never change.
 * A state therefore continues another if it has that one's newest term, and at least as far.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LINEAGE_H
#define STORE_LINEAGE_H

#include "state/log/log_store.h"

/* Stored in store.cluster_data, in native byte order like the log. */
typedef struct TermSpan
{
	uint64		term;			/* 0: there is none */
	uint64		first_index;	/* of its first command */
	uint64		digest;			/* of that command */
	uint64		last_index;		/* of its last entry; PG_UINT64_MAX until another term begins */
} TermSpan;

/* For the state machine: forget what is cached, and note an entry before it is applied. */
extern void lineage_open(void);
extern void lineage_note(const LogEntry *entry);

/* Return the newest span of the tables, which are at an applied index, up to that index. */
extern TermSpan lineage_newest(uint64 applied_index);

/* Tell whether the tables prove that they do not continue a state with this newest span. */
extern bool lineage_excludes(TermSpan newest);

#endif							/* STORE_LINEAGE_H */
