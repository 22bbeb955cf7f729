/*-------------------------------------------------------------------------
 *
 * dump_upgrade_guard.c
 *	  Refuses the dump method of Debian's pg_upgradecluster.
 *
 * That method is the default.  A dump holds no store data, so it would report success
 * and put an empty store on the member's port.
 *
 * pg_upgradecluster restarts the old server with a temporary hba_file and runs
 * pg_dumpall --quote-all-identifiers.  If that fails, it drops the new cluster and restarts
 * the old one normally.  Its hook scripts can also abort, but they leave the old server
 * closed to clients, and they protect only where a package has installed them.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include <fnmatch.h>

#include "host/host.h"
#include "miscadmin.h"
#include "utils/guc.h"

/* See temp_hba_conf() in pg_upgradecluster. */
#define TEMPORARY_HBA_FILE	"*/pg_hba.??????.conf"

/* The application name would not identify a dump, because PGAPPNAME replaces it. */
static bool
begins_dump(const Node *statement)
{
	const VariableSetStmt *set = (const VariableSetStmt *) statement;

	return IsA(statement, VariableSetStmt) && set->name != NULL &&
		strcmp(set->name, "quote_all_identifiers") == 0;
}

void
dump_upgrade_guard_check(const Node *statement)
{
	if (begins_dump(statement) && !IsBinaryUpgrade &&
		fnmatch(TEMPORARY_HBA_FILE, HbaFileName, 0) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot upgrade a server with extension \"store\" by a dump"),
				 errdetail("A dump holds no store data."),
				 errhint("Run pg_upgradecluster with --method=upgrade.")));
}
