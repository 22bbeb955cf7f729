/*-------------------------------------------------------------------------
 *
 * damage.h
 *	  How a process tells the others that this member's stored data is damaged.
 *
 * There are two levels.  A report takes the member out of service: sessions refuse requests
 * at once, and the raft worker hands over leadership and detaches it.  Only code that has
 * examined the store's own pages may report.
 *
 * An error proves nothing: a user can raise any SQLSTATE, it may concern another table, and a
 * bug can make an entry fail on every member.  So an error only raises a suspicion, which
 * starts an integrity check (workers/check_worker.c).
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_DAMAGE_H
#define STORE_DAMAGE_H

#include "base/store.h"
#include "base/compat.h"

typedef enum Damage
{
	DAMAGE_DATA = 1 << 0,		/* state or history; the vote and the log are unaffected */
	DAMAGE_LOG = 1 << 1			/* the member may have forgotten what it has promised */
} Damage;

#define DAMAGE_ANY	(DAMAGE_DATA | DAMAGE_LOG)

/* Report damage.  The report lasts until the end of the epoch. */
extern void damage_report(Damage damage, const char *evidence);

/* Tell whether any of these kinds of damage was reported. */
extern bool damage_is_reported(int kinds);

/* Return the evidence of the first report, or NULL. */
extern char *damage_evidence(void);

/* Fail the current request, so that its client tries another member. */
pg_noreturn extern void damage_raise(const char *evidence);

/* Ask for an integrity check. */
extern void damage_suspect(void);

/* Do so if an error suggests damage.  Errors that reach the server log need no call. */
extern void damage_note_error(const ErrorData *error);

#endif							/* STORE_DAMAGE_H */
