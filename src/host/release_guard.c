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
 * The preview release has the same version number as 0.1, so PostgreSQL cannot select
 * an update script for it.  ALTER EXTENSION UPDATE therefore first converts it to 0.1
 * here, in the same transaction.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "host/host.h"

#include "host/old_signatures.h"
#include "catalog/dependency.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_proc.h"
#include "membership/lock_conflict.h"
#include "commands/extension.h"
#include "base/release.h"
#include "executor/spi.h"
#include "ipc/listeners.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/guc.h"

static void
check_release(void)
{
	const char *hint;
	const char *problem = release_unsupported(&hint);

	if (problem != NULL)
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

static void
migrate_preview(void)
{
	char		share[MAXPGPATH];
	Datum		script;
	int			level;

	PreventCommandIfReadOnly("ALTER EXTENSION");

	/* Another session may have migrated while this one waited for the lock. */
	LockDatabaseObject(ExtensionRelationId, get_extension_oid("store", false), 0,
					   AccessExclusiveLock);
	if (release_installed() != RELEASE_PREVIEW)
		return;

	/* Copying the rows can take longer than store.max_apply_delay. */
	lock_conflict_spare_me();

	get_share_path(my_exec_path, share);
	script = DirectFunctionCall1(pg_read_file_all,
								 CStringGetTextDatum(psprintf("%s/extension/store_from_preview.sql",
															  share)));
	level = NewGUCNestLevel();
	(void) set_config_option("search_path", "pg_catalog, pg_temp", PGC_SUSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	(void) set_config_option("allow_system_table_mods", "on", PGC_SUSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	SPI_connect();
	if (SPI_execute(TextDatumGetCString(script), false, 0) < 0 ||
		SPI_execute("CALL store_migration.migrate()", false, 0) < 0)
		elog(ERROR, "could not run the migration script");
	SPI_finish();
	AtEOXact_GUC(true, level);
}

static bool
is_update(const Node *stmt)
{
	return IsA(stmt, AlterExtensionStmt) &&
		strcmp(((const AlterExtensionStmt *) stmt)->extname, "store") == 0;
}

PlannedStmt *
release_guard_before_utility(PlannedStmt *pstmt)
{
	Node	   *stmt = pstmt->utilityStmt;

	if (is_update(stmt) && release_installed() == RELEASE_PREVIEW && superuser())
		migrate_preview();
	if (is_update(stmt) ||
		(IsA(stmt, ListenStmt) && listeners_is_channel(((ListenStmt *) stmt)->conditionname)))
		check_release();
	if (IsA(stmt, GrantStmt))
	{
		pstmt = copyObject(pstmt);
		old_signatures_resolve((GrantStmt *) pstmt->utilityStmt);
	}
	return pstmt;
}

/* Roll back an update to a release that is newer than the running library. */
void
release_guard_after_utility(const Node *stmt)
{
	if (is_update(stmt))
		check_release();
}
