/*-------------------------------------------------------------------------
 *
 * worker_start.c
 *	  How the background workers begin.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/worker_start.h"

#include "base/freed_memory.h"
#include "base/release.h"
#include "migration/migration.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "state/table/table_shape.h"
#include "storage/ipc.h"

/* How often a worker looks for its tables, and whether they are mended. */
#define EXTENSION_LOOK_MS	10000
#define SHAPE_LOOK_MS		1000

typedef struct Obstacle
{
	const char *problem;
	const char *hint;
} Obstacle;

static char reported[256];		/* why this worker is waiting, or empty */

static void
check_format(void *arg)
{
	Obstacle   *obstacle = arg;

	obstacle->problem = migration_check_member(&obstacle->hint);
}

/*
 * Look for the extension and this worker's tables; *problem: what is wrong with
 * them, or empty.
 */
static bool
look_for_tables(WorkerKind kind, char *problem, Size size, const char **hint)
{
	const char *found = NULL;
	bool		exists;

	worker_begin("looking for the extension");
	exists = worker_find_extension();
	if (exists)
		found = release_unsupported(hint);
	if (exists && found == NULL)
		found = shape_problem(kind == WORKER_RAFT);
	strlcpy(problem, found ? found : "", size);
	worker_commit();

	/* If a table is damaged, the raft worker finds that when it opens the log. */
	if (exists && found == NULL && kind == WORKER_RAFT)
	{
		Obstacle	obstacle = {0};

		(void) worker_try("checking the format of the data", check_format, &obstacle);
		if (obstacle.problem != NULL)
		{
			strlcpy(problem, obstacle.problem, size);
			*hint = obstacle.hint;
		}
	}
	return exists;
}

/* The next worker of this kind would not know that the problem was one of waiting. */
static void
stop_waiting(int code, Datum kind)
{
	if (reported[0] != '\0')
		status_clear_problem(DatumGetInt32(kind));
	reported[0] = '\0';
}

/*
 * Sleep until CREATE EXTENSION, or a timeout for a restored database.  Tables
 * of another shape are left alone.
 */
static void
wait_for_extension(WorkerKind kind)
{
	char		problem[sizeof(reported)];

	before_shmem_exit(stop_waiting, Int32GetDatum(kind));
	for (;;)
	{
		const char *hint = "Undo what was done to the table.";

		worker_enter_epoch();
		if (look_for_tables(kind, problem, sizeof(problem), &hint) && problem[0] == '\0')
			break;
		if (problem[0] != '\0' && strcmp(problem, reported) != 0)
		{
			strlcpy(reported, problem, sizeof(reported));
			status_set_problem(kind, kind == WORKER_RAFT || kind == WORKER_APPLY ?
							   HEALTH_SCHEMA_MISMATCH : HEALTH_WORKER_WAITING, problem);
			ereport(WARNING,
					(errcode(ERRCODE_INVALID_TABLE_DEFINITION),
					 errmsg("%s is waiting: %s", MyBgworkerEntry->bgw_type, problem),
					 errhint("%s", hint)));
		}
		worker_sleep(problem[0] != '\0' ? SHAPE_LOOK_MS : EXTENSION_LOOK_MS);
		CHECK_FOR_INTERRUPTS();
	}
	stop_waiting(0, Int32GetDatum(kind));
}

void
worker_start(WorkerKind kind, const char *synchronous_commit)
{
	worker_connect(kind, synchronous_commit);
	keep_freed_memory();
	wait_for_extension(kind);
	pgstat_report_activity(STATE_IDLE, NULL);
}
