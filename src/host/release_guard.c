/*-------------------------------------------------------------------------
 *
 * release_guard.c
 *	  Refuse to run with SQL objects that this library cannot serve.
 *
 * A C function that is called through another release's declaration reads arguments
 * that do not exist.  PostgreSQL invokes the object access hook before it looks up or
 * calls any function, so one check covers all of them, including those whose symbols
 * this library lacks.  The workers make the same check in worker_start.c.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "host/host.h"

#include "catalog/dependency.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_proc.h"
#include "membership/lock_conflict.h"
#include "commands/extension.h"
#include "base/release.h"
#include "ipc/listeners.h"
#include "migration/migration.h"
#include "miscadmin.h"
#include "tcop/utility.h"

static void
check_release(void)
{
	const char *hint;
	const char *problem = release_unsupported(&hint);

	if (problem != NULL && !migration_is_running())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s", problem),
				 errhint("%s", hint)));
}

void
release_guard_check_function(Oid function)
{
	const char *hint;

	if (release_unsupported(&hint) != NULL &&
		getExtensionOfObject(ProcedureRelationId, function) == get_extension_oid("store", true))
		check_release();
}

static bool
is_update(const Node *stmt)
{
	return IsA(stmt, AlterExtensionStmt) &&
		strcmp(((const AlterExtensionStmt *) stmt)->extname, "store") == 0;
}

void
release_guard_before_utility(const Node *stmt)
{
	if (is_update(stmt) && release_installed() == RELEASE_OLDER && superuser())
	{
		/* Converting the rows can take longer than store.max_apply_delay. */
		lock_conflict_spare_me();
		migration_prepare_scripts();
	}
	else if (is_update(stmt) ||
			 (IsA(stmt, ListenStmt) &&
			  listeners_is_channel(((const ListenStmt *) stmt)->conditionname)))
		check_release();
}

/* Roll back a command that ends at a release which this library cannot serve. */
void
release_guard_after_utility(const Node *stmt)
{
	if (is_update(stmt) ||
		(IsA(stmt, CreateExtensionStmt) &&
		 strcmp(((const CreateExtensionStmt *) stmt)->extname, "store") == 0))
		check_release();
}
