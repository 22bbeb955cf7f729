/*-------------------------------------------------------------------------
 *
 * host_check.c
 *	  What else this server does, as far as the store could disturb it.
 *
 * The check itself is sql/store_host_check.sql, which "storectl init" runs too.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/admin/host_check.h"

#include "access/xact.h"
#include "api/api.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "base/problem.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

typedef struct HostFinding
{
	char	   *object;
	char	   *message;
	char	   *hint;
} HostFinding;

/* The planner removes the branches of the other codes. */
static const char *const check_query =
	"SELECT object, message, hint FROM (\n"
#include "api/admin/host_check.inc"
	") AS finding WHERE code = $1 ORDER BY object";

static List *
find(const char *code)
{
	MemoryContext caller = CurrentMemoryContext;
	Datum		argument = CStringGetTextDatum(code);
	int			level = api_open_queries();
	List	   *findings = NIL;

	(void) set_config_option("search_path", "pg_catalog, pg_temp", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	PushActiveSnapshot(IsInParallelMode() ? GetActiveSnapshot() : GetLatestSnapshot());
	if (SPI_execute_with_args(check_query, 1, &(Oid) {TEXTOID}, &argument, NULL, true, 0) !=
		SPI_OK_SELECT)
		elog(ERROR, "could not check the host server");
	PopActiveSnapshot();
	MemoryContextSwitchTo(caller);
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		HostFinding *finding = palloc(sizeof(HostFinding));

		finding->object = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1);
		finding->message = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 2);
		finding->hint = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 3);
		findings = lappend(findings, finding);
	}
	api_close_queries(level);
	return findings;
}

static List *
find_publications(void)
{
	return store_allow_publication ? NIL : find("all_tables_published");
}

static void
report(int level, List *findings)
{
	foreach_ptr(HostFinding, finding, findings)
		ereport(level,
				(level == NOTICE ? 0 : errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s", finding->message),
				 errhint("%s", finding->hint)));
}

void
host_check_creation(void)
{
	report(ERROR, find_publications());
	report(NOTICE, find("standby"));
	report(NOTICE, find("owner_dump"));
}

void
host_check_update(void)
{
	report(NOTICE, find("standby"));
}

void
host_check_publications(void)
{
	report(WARNING, find_publications());
}

List *
host_check_problems(void)
{
	List	   *problems = NIL;

	foreach_ptr(HostFinding, finding, find_publications())
		problem_list_add(&problems,
						 problem_of_objects(HEALTH_ALL_TABLES_PUBLISHED,
											list_make1(finding->object), finding->message));
	return problems;
}
