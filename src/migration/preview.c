/*-------------------------------------------------------------------------
 *
 * preview.c
 *	  The step from the preview release to the SQL objects of 0.1.
 *
 * Both have the version number 0.1, so PostgreSQL cannot select an update script for it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "migration/migration.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "base/compat.h"
#include "base/release.h"
#include "catalog/dependency.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "commands/extension.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "kube/owners.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/syscache.h"

STORE_FUNCTION(store_object_owners);

static bool is_script_running = false;

/* The scripts turn creating_extension off for some statements, but leave the object set. */
bool
migration_is_running(void)
{
	return is_script_running ||
		(release_installed() == RELEASE_OLDER &&
		 CurrentExtensionObject == get_extension_oid("store", false));
}

/*
 * Every build before release 0.1 also called itself 0.1.  Tell them apart by how many C
 * functions they declare, and with how many arguments in total.
 */
static bool
is_preview(void)
{
	Relation	depends = table_open(DependRelationId, AccessShareLock);
	int			n_functions = 0;
	int			n_arguments = 0;
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&keys[0], Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(ExtensionRelationId));
	ScanKeyInit(&keys[1], Anum_pg_depend_refobjid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(get_extension_oid("store", true)));
	scan = systable_beginscan(depends, DependReferenceIndexId, true, NULL, 2, keys);
	while ((tuple = systable_getnext(scan)) != NULL)
	{
		Form_pg_depend member = (Form_pg_depend) GETSTRUCT(tuple);
		HeapTuple	function;
		Oid		   *types;
		char	  **names;
		char	   *modes;

		if (member->classid != ProcedureRelationId || member->deptype != DEPENDENCY_EXTENSION)
			continue;
		function = SearchSysCache1(PROCOID, ObjectIdGetDatum(member->objid));
		if (function == NULL)
			continue;
		if (((Form_pg_proc) GETSTRUCT(function))->prolang == ClanguageId)
		{
			n_functions++;
			n_arguments += get_func_arg_info(function, &types, &names, &modes);
		}
		ReleaseSysCache(function);
	}
	systable_endscan(scan);
	table_close(depends, AccessShareLock);

	if (n_functions == 49 && n_arguments == 269)
		return true;
	if (n_functions != 61 || n_arguments != 331)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the SQL objects of extension \"store\" are not those of any release"),
				 errhint("To leave a development build, use its store.export().")));
	return false;
}

void
migration_prepare_scripts(void)
{
	char		share[MAXPGPATH];
	const char *name;
	Datum		script;
	int			level;

	PreventCommandIfReadOnly("ALTER EXTENSION");

	/* Another session may have migrated while this one waited for the lock. */
	LockDatabaseObject(ExtensionRelationId, get_extension_oid("store", false), 0,
					   AccessExclusiveLock);
	name = release_installed_name();
	if (name == NULL || strcmp(name, "0.1") != 0 || !is_preview())
		return;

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
	is_script_running = true;
	PG_TRY();
	{
		if (SPI_execute(TextDatumGetCString(script), false, 0) < 0 ||
			SPI_execute("CALL store_migration.migrate()", false, 0) < 0)
			elog(ERROR, "could not run the migration script");
	}
	PG_FINALLY();
	{
		is_script_running = false;
	}
	PG_END_TRY();
	SPI_finish();
	AtEOXact_GUC(true, level);
}

/* Compute the column store.resources.owners. */
Datum
store_object_owners(PG_FUNCTION_ARGS)
{
	Jsonb	   *owners = object_owners(PG_GETARG_JSONB_P(0));

	if (owners == NULL)
		PG_RETURN_NULL();
	PG_RETURN_JSONB_P(owners);
}
