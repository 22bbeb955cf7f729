/*-------------------------------------------------------------------------
 *
 * damage.c
 *	  How a process tells the others that this member's stored data is damaged.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/damage.h"

#include "ipc/check_status.h"
#include "ipc/node_status.h"
#include "ipc/worker.h"
#include "storage/proc.h"

void
damage_report(Damage damage, const char *evidence)
{
	Assert(evidence[0] != '\0');
	if (!damage_is_reported(DAMAGE_ANY))
		status_set_problem(PROBLEM_DAMAGE, HEALTH_DATA_DAMAGED, evidence);
	(void) pg_atomic_fetch_or_u32(&progress->damage, damage);
	status_wake(WORKER_RAFT);
}

bool
damage_is_reported(int kinds)
{
	return (pg_atomic_read_u32(&progress->damage) & kinds) != 0;
}

char *
damage_evidence(void)
{
	return damage_is_reported(DAMAGE_ANY) ? status_copy()->problems[PROBLEM_DAMAGE] : NULL;
}

/* Workers have no client, and worker_try() has to recognize the error. */
void
damage_raise(const char *evidence)
{
	ereport(ERROR,
			(errcode(worker_is_me() ? ERRCODE_DATA_CORRUPTED : ERRCODE_STORE_UNAVAILABLE),
			 errmsg_internal("%s", evidence),
			 errdetail("The data on this node is corrupt."),
			 errhint("Use another member. store.problems shows how this one is repaired.")));
}

void
damage_suspect(void)
{
	check_status_request();
	status_wake(WORKER_LAUNCHER);
}

void
damage_note_error(const ErrorData *error)
{
	int			sqlstate = error->sqlerrcode;

	/* A procedural language has its own message domain. */
	if (error->elevel != ERROR || !error_may_be_damage(sqlstate) || MyProc == NULL ||
		(error->domain != NULL && strcmp(error->domain, PG_TEXTDOMAIN("postgres")) != 0))
		return;

	/* In a session, these two are everyday mistakes. */
	if (worker_is_me() ||
		(sqlstate != ERRCODE_INTERNAL_ERROR && sqlstate != ERRCODE_UNDEFINED_FILE))
		damage_suspect();
}
