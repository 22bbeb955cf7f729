/*-------------------------------------------------------------------------
 *
 * integrity.h
 *	  The check that a member's tables are what it has written.
 *
 * The background check, store.check_integrity(), store.verify(), backups and founding all use
 * this.  It needs no other member.
 *
 * The check is a sequence of steps.  For each table, they read the pages of the table, its
 * TOAST table and its indexes from disk, check the indexes, and read every row.  The last
 * steps compare the rows with what the member has applied.  Each step runs in a subtransaction
 * with its own snapshot, and keeps no lock.  A step that fails is repeated, so that a race with
 * DDL is not taken for damage.
 *
 * All functions need a transaction.  Row security is bypassed.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_INTEGRITY_H
#define STORE_INTEGRITY_H

#include "base/store.h"

#include "ipc/check_status.h"
#include "state/history/retention.h"
#include "state/table/table_shape.h"

typedef struct Finding
{
	TablePart	part;
	const char *relation;		/* NULL: the part as a whole */
	const char *message;
	bool		is_in_page;		/* a page or a file cannot be read at all */
	const char *table;			/* that the relation is or belongs to, or NULL */
} Finding;

typedef struct IntegrityCheck
{
	int			parts;			/* of TablePart */
	Snapshot	snapshot;		/* in which the rows must add up; NULL: a new one */
	RowCallback on_progress;	/* called often; may be NULL */
	void	   *arg;
	CheckPosition position;
	int			damaged_parts;	/* those with findings so far */
} IntegrityCheck;

/* Take the next step, and set *finding or clear it.  False if no step was left. */
extern bool integrity_step(IntegrityCheck *check, Finding **finding);

/* Take all steps, and return a list of Finding.  A finding also alerts the check worker. */
extern List *integrity_check(IntegrityCheck *check);

/* Raise an ERROR unless the parts are intact.  The action completes "cannot ...". */
extern void integrity_require(int parts, Snapshot snapshot, const char *action, const char *hint);

#endif							/* STORE_INTEGRITY_H */
