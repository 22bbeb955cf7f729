/*-------------------------------------------------------------------------
 *
 * integrity_status.c
 *	  store.check_integrity(), and the views store.integrity and store.damage_log.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/admin/integrity_status.h"

#include "access/xlog.h"
#include "api/admin/verify.h"
#include "api/api.h"
#include "api/row_builder.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "membership/damage_log.h"
#include "base/clock.h"
#include "base/compat.h"
#include "funcapi.h"
#include "ipc/damage.h"
#include "ipc/node_status.h"
#include "state/integrity/index_check.h"
#include "state/integrity/integrity.h"
#include "storage/lmgr.h"
#include "utils/array.h"
#include "utils/builtins.h"

STORE_FUNCTION(store_check_integrity);
STORE_FUNCTION(store_integrity_status);
STORE_FUNCTION(store_damage_cases);

/* A check is overdue when it is this much later than store.check_interval. */
#define OVERDUE_HOURS	24

/* A peer that waits for the check must hear from it this often. */
#define TELL_MS		10000

/* The comparison of the history with those of the other members. */
#define PART_PEERS	(ALL_PARTS + 1)

static const struct
{
	const char *name;
	int			part;
}			part_names[] = {
	{"state", PART_STATE}, {"history", PART_HISTORY}, {"log", PART_LOG}, {"peers", PART_PEERS}
};

static int
part_by_name(const char *name)
{
	for (int i = 0; i < lengthof(part_names); i++)
	{
		if (strcmp(name, part_names[i].name) == 0)
			return part_names[i].part;
	}
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("unrecognized part \"%s\"", name),
			 errhint("The parts are \"state\", \"history\", \"log\" and \"peers\".")));
}

static const char *
name_of_part(int part)
{
	int			i = 0;

	while (part_names[i].part != part)
		i++;
	return part_names[i].name;
}

/* An empty list is refused, because no rows would look like a successful check. */
static int
parts_argument(FunctionCallInfo fcinfo)
{
	Datum	   *names;
	bool	   *nulls;
	int			n_names;
	int			parts = 0;

	api_check_argument(fcinfo, 0, "parts");
	deconstruct_array(PG_GETARG_ARRAYTYPE_P(0), TEXTOID, -1, false, TYPALIGN_INT,
					  &names, &nulls, &n_names);
	for (int i = 0; i < Max(n_names, 1); i++)
		parts |= part_by_name(i < n_names && !nulls[i] ? TextDatumGetCString(names[i]) : "");
	return parts;
}

static void
tell_progress(void *arg)
{
	uint64	   *told_ms = arg;

	if (monotonic_ms() - *told_ms < TELL_MS)
		return;
	*told_ms = monotonic_ms();
	ereport(NOTICE, (errmsg("member \"%s\" is still checking its tables", settings_node_name())));
}

static void
put_finding(FunctionCallInfo fcinfo, int part, const char *relation, const char *problem)
{
	Row			row = {0};

	row_put_text(&row, name_of_part(part));
	row_put_text(&row, relation);
	row_put_text(&row, problem);
	row_store(fcinfo, &row);
}

/* Sessions take turns, so that no reader can use up the connections of the other members. */
static void
compare_with_peers(FunctionCallInfo fcinfo)
{
	const char *problem;

	LockDatabaseObject(ProcedureRelationId, fcinfo->flinfo->fn_oid, 0, ExclusiveLock);
	problem = verify_own_history();
	UnlockDatabaseObject(ProcedureRelationId, fcinfo->flinfo->fn_oid, 0, ExclusiveLock);
	if (problem != NULL)
		put_finding(fcinfo, PART_PEERS, NULL, problem);
}

Datum
store_check_integrity(PG_FUNCTION_ARGS)
{
	uint64		told_ms = monotonic_ms();
	int			parts = parts_argument(fcinfo);
	IntegrityCheck check = {parts & ALL_PARTS, NULL, tell_progress, &told_ms};
	List	   *findings;

	InitMaterializedSRF(fcinfo, 0);
	findings = integrity_check(&check);
	foreach_ptr(Finding, finding, findings)
		put_finding(fcinfo, finding->part, finding->relation, finding->message);
	if ((parts & PART_PEERS) != 0 && findings == NIL)
		compare_with_peers(fcinfo);
	return (Datum) 0;
}

Datum
store_integrity_status(PG_FUNCTION_ARGS)
{
	CheckRecord record = check_status_record();
	const DamageLog *log = damage_log_read();
	Interval	duration = {.time = record.duration_ms * 1000};
	Row			row = {0};

	row_put_bool(&row, damage_is_reported(DAMAGE_ANY));
	row_put_bool(&row, check_status_schedule().is_running && !damage_is_reported(DAMAGE_DATA));
	row_put_time(&row, record.completed_at);
	row_put(&row, IntervalPGetDatum(&duration), record.completed_at == 0);
	row_put_bigint(&row, log->n_cases);
	row_put_bigint(&row, log->n_repairs);
	return row_return(fcinfo, &row);
}

Datum
store_damage_cases(PG_FUNCTION_ARGS)
{
	DamageLog  *log = damage_log_read();

	InitMaterializedSRF(fcinfo, 0);
	for (int age = STORE_DAMAGE_LOG_SIZE - 1; age >= 0; age--)
	{
		const DamageCase *found = damage_log_case(log, age);
		Row			row = {0};

		if (found == NULL)
			continue;
		row_put_time(&row, found->found_at);
		row_put(&row, Int64GetDatum((int64) found->node_id), found->node_id == 0);
		row_put_bigint(&row, found->applied_index);
		row_put_text(&row, found->evidence);
		row_put_time(&row, found->repair_at);
		row_put_time(&row, found->resolved_at);
		row_store(fcinfo, &row);
	}
	return (Datum) 0;
}

static bool
is_check_overdue(void)
{
	TimestampTz since = Max(check_status_record().completed_at, PgStartTime);

	return store_check_interval > 0 && status_is_active() && GetCurrentTimestamp() - since >
		store_check_interval * USECS_PER_SEC + OVERDUE_HOURS * USECS_PER_HOUR;
}

List *
integrity_status_problems(void)
{
	List	   *problems = NIL;

	if (RecoveryInProgress())
		return NIL;
	if (!DataChecksumsEnabled())
		problem_list_add_message(&problems, HEALTH_CHECKSUMS_OFF,
								 "data checksums are off, so a bad disk can change values unnoticed: stop the server, run pg_checksums --enable, start it, and run \"storectl verify\"");
	if (!index_check_has_amcheck())
		problem_list_add_message(&problems, HEALTH_AMCHECK_MISSING,
								 "indexes are not checked: install PostgreSQL's contrib module amcheck");
	if (is_check_overdue())
		problem_list_add_message(&problems, HEALTH_CHECK_OVERDUE,
								 psprintf("the integrity check is more than %d hours overdue; see the server log",
										  OVERDUE_HOURS));
	return problems;
}
