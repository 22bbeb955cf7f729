/*-------------------------------------------------------------------------
 *
 * row_security_gaps.c
 *	  Hide the store's TOAST tables, and report the ways that cannot be closed.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/access/row_security_gaps.h"

#include "access/htup_details.h"
#include "catalog/dependency.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "base/release.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "optimizer/paths.h"
#include "state/access/access_cache.h"
#include "state/table/table_shape.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/lsyscache.h"
#include "utils/rls.h"
#include "utils/syscache.h"

/* The report ends after about this many bytes of names. */
#define MAX_REPORT_BYTES	500

/* Return the table of the store that owns a TOAST table, or InvalidOid. */
static Oid
store_table_of_toast(Oid toast)
{
	Oid			table;
	int32		column;

	/* Despite its name, this follows any dependency of one relation on another. */
	if (!sequenceIsOwned(toast, DEPENDENCY_INTERNAL, &table, &column) ||
		!release_owns_schema(get_rel_namespace(table)))
		return InvalidOid;
	return shape_n_columns(get_rel_name(table)) > 0 ? table : InvalidOid;
}

/*
 * A TOAST table shows no rows to a role that is subject to row security on its table.
 * Detoasting does not use the planner, so it is not affected.
 */
void
row_security_gaps_hide_toast(PlannerInfo *root, RelOptInfo *rel, Oid toast)
{
	Oid			table = store_table_of_toast(toast);

	if (!OidIsValid(table))
		return;

	root->glob->dependsOnRole = true;
	if (check_enable_rls(table, InvalidOid, true) == RLS_ENABLED)
		mark_dummy_rel(rel);
}

/* Return a role and its direct and indirect members. */
static List *
role_and_members(Oid role)
{
	List	   *roles = list_make1_oid(role);

	for (int next = 0; next < list_length(roles); next++)
	{
		CatCList   *grants = SearchSysCacheList1(AUTHMEMROLEMEM,
												 ObjectIdGetDatum(list_nth_oid(roles, next)));

		for (int i = 0; i < grants->n_members; i++)
		{
			HeapTuple	grant = &grants->members[i]->tuple;

			roles = list_append_unique_oid(roles,
										   ((Form_pg_auth_members) GETSTRUCT(grant))->member);
		}
		ReleaseSysCacheList(grants);
	}
	return roles;
}

/* Tell whether a superuser has declared that a role may read around row security. */
static bool
is_accepted(Oid role)
{
	const char *value = role_setting(role, "store.allow_row_security_gap");
	bool		is_on;

	return has_bypassrls_privilege(role) || (value != NULL && parse_bool(value, &is_on) && is_on);
}

/* Append the members of a role. */
static void
append_members(StringInfo report, List **names, Oid role)
{
	List	   *roles = role_and_members(role);
	ListCell   *lc;

	for_each_from(lc, roles, 1)
	{
		char	   *name = GetUserNameFromId(lfirst_oid(lc), true);

		if (name == NULL || is_accepted(lfirst_oid(lc)))
			continue;
		*names = lappend(*names, name);
		if (report->len > MAX_REPORT_BYTES)
			continue;
		appendStringInfo(report, "%s\"%s\" (%s)", report->len > 0 ? ", " : "", name,
						 GetUserNameFromId(role, false));
		if (report->len > MAX_REPORT_BYTES)
			appendStringInfoString(report, ", ...");
	}
}

Problem *
row_security_gaps_report(void)
{
	static const Oid roles[] = {
		ROLE_PG_READ_ALL_DATA, ROLE_PG_READ_SERVER_FILES, ROLE_PG_WRITE_SERVER_FILES,
		ROLE_PG_EXECUTE_SERVER_PROGRAM
	};
	StringInfoData report;
	List	   *names = NIL;

	initStringInfo(&report);
	for (int i = 0; i < lengthof(roles); i++)
		append_members(&report, &names, roles[i]);
	if (report.len == 0)
		return NULL;
	return problem_of_objects(HEALTH_ROW_SECURITY_GAP, names,
							  psprintf("roles can read statistics or files of the store despite row security: %s",
									   report.data));
}
