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
#include "base/compat.h"
#include "base/release.h"
#include "ipc/listeners.h"
#include "migration/migration.h"
#include "miscadmin.h"
#include "parser/parse_func.h"
#include "parser/parser.h"
#include "tcop/utility.h"

#define PATCH_ARGUMENTS "text, text, jsonb, text, text, text, bigint, text, text, boolean"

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

/*
 * The SQL objects of 0.4 have two functions store.patch(), and their own GRANT statements name
 * them without arguments.  Replace that name by both signatures.
 */
static PlannedStmt *
name_both_patches(PlannedStmt *pstmt)
{
	List	   *parsed = raw_parser("GRANT EXECUTE ON ROUTINE store.patch(" PATCH_ARGUMENTS ", text),"
									" store.patch(" PATCH_ARGUMENTS ", interval, text) TO PUBLIC",
									RAW_PARSE_DEFAULT);
	List	   *both = castNode(GrantStmt, linitial_node(RawStmt, parsed)->stmt)->objects;
	PlannedStmt *copy = copyObject(pstmt);
	GrantStmt  *grant = castNode(GrantStmt, copy->utilityStmt);

	foreach_ptr(ObjectWithArgs, function, grant->objects)
	{
		if (function->args_unspecified &&
			equal(function->objname, linitial_node(ObjectWithArgs, both)->objname) &&
			OidIsValid(LookupFuncWithArgs(OBJECT_ROUTINE, linitial(both), true)))
		{
			grant->objects = list_concat(list_delete_ptr(grant->objects, function), both);
			break;
		}
	}
	return copy;
}

static bool
grants_on_functions(const Node *stmt)
{
	const GrantStmt *grant = (const GrantStmt *) stmt;

	return IsA(stmt, GrantStmt) && grant->targtype == ACL_TARGET_OBJECT &&
		(grant->objtype == OBJECT_FUNCTION || grant->objtype == OBJECT_ROUTINE);
}

PlannedStmt *
release_guard_before_utility(PlannedStmt *pstmt)
{
	const Node *stmt = pstmt->utilityStmt;

	if (grants_on_functions(stmt) &&
		(release_installed() == RELEASE_0_4 || release_installed() == RELEASE_OLDER))
		return name_both_patches(pstmt);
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
	return pstmt;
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
