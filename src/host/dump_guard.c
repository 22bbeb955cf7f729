/*-------------------------------------------------------------------------
 *
 * dump_guard.c
 *	  Keeps pg_dump working for roles that have no privileges on the store.
 *
 * pg_dump reads store.dumped_policies whoever runs it, and fails if that role may not.  The usual
 * cure is a grant to PUBLIC.  Instead, such a role's COPY returns no rows, so that its dump has
 * the same data as before CREATE EXTENSION.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "host/host.h"

#include "catalog/namespace.h"
#include "catalog/pg_namespace.h"
#include "base/compat.h"
#include "base/release.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"

static bool
may_dump(void)
{
	Oid			schema = get_namespace_oid(STORE_SCHEMA, false);
	Oid			table = get_relname_relid("dumped_policies", schema);

	return !OidIsValid(table) || (store_may_use_schema(schema, GetUserId()) &&
								  pg_class_aclcheck(table, GetUserId(), ACL_SELECT) == ACLCHECK_OK);
}

/* A worker of a parallel dump locks each table before it reads that. */
static PlannedStmt *
prepare_lock(PlannedStmt *statement)
{
	const LockStmt *lock = (const LockStmt *) statement->utilityStmt;
	const RangeVar *table = linitial(lock->relations);

	if (list_length(lock->relations) > 1 || lock->mode != AccessShareLock ||
		table->schemaname == NULL || strcmp(table->schemaname, STORE_SCHEMA) != 0 ||
		strcmp(table->relname, "dumped_policies") != 0 || release_installed() == RELEASE_NONE ||
		may_dump())
		return statement;
	statement = copyObject(statement);
	((LockStmt *) statement->utilityStmt)->relations = NIL;
	return statement;
}

static PlannedStmt *
prepare_copy(PlannedStmt *statement, const char *text)
{
	const CopyStmt *copy = (const CopyStmt *) statement->utilityStmt;
	RawStmt    *nothing;

	/* pg_dump reads this table, and no other of the store. */
	if (copy->query == NULL || copy->filename != NULL ||
		(strstr(text, "store.dumped_policies WHERE false") == NULL &&
		 strstr(text, "\"store\".\"dumped_policies\" WHERE false") == NULL) ||
		release_installed() == RELEASE_NONE)
		return statement;
	if (may_dump())
	{
		ereport(WARNING,
				(errmsg("this dump does not include the store's resources and keys"),
				 errhint("Back them up with \"storectl snapshot save\".")));
		return statement;
	}
	nothing = linitial(raw_parser("SELECT WHERE false", RAW_PARSE_DEFAULT));
	statement = copyObject(statement);
	((CopyStmt *) statement->utilityStmt)->query = nothing->stmt;
	return statement;
}

PlannedStmt *
dump_guard_prepare(PlannedStmt *statement, const char *text)
{
	if (IsA(statement->utilityStmt, LockStmt))
		return prepare_lock(statement);
	return IsA(statement->utilityStmt, CopyStmt) ? prepare_copy(statement, text) : statement;
}
