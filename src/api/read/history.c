/*-------------------------------------------------------------------------
 *
 * history.c
 *	  Mapping times to revisions, and the bounds of the readable history.
 *
 * These functions use the calling statement's snapshot, so their results hold for the
 * rows that the statement reads.  They bypass row security and reveal only revisions
 * and times: a time means the same revision to every role.
 *
 * An event has the time at which its write was submitted, on the submitting member's
 * clock.  Times thus follow the revision order up to clock skew and write latency,
 * and a binary search over the primary keys finds a revision even if a time is out of order.
 *
 * Below the floor, only what a rule has retained is complete, so the bounds depend on the kind
 * and origin that the caller names.  For an origin of which it can read nothing, it gets the
 * bounds that hold for all origins, which tell nothing about that one.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include "api/read/history.h"
#include "api/row_builder.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "base/release.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "ipc/node_status.h"
#include "jit/jit.h"
#include "miscadmin.h"
#include "nodes/value.h"
#include "port/pg_bitutils.h"
#include "kube/scope.h"
#include "state/history/history_jump.h"
#include "storage/lmgr.h"
#include "state/access/row_policy.h"
#include "state/table/table_writer.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_history_start);
STORE_FUNCTION(store_revision_at);
STORE_FUNCTION(store_revision_since);
STORE_FUNCTION(store_check_revision);
STORE_FUNCTION(store_history_floor);
STORE_FUNCTION(store_retention);

#define GONE_HINT \
	"Start from store.history_start(). The rules in store.retention go back further if you pass their \"kind\" and \"origin\". To keep more history, call store.retain()."

typedef struct Bounds
{
	AppliedPosition position;
	HistoryStart start;			/* its time is infinity unless retained history is read */
	List	   *ledgers;
	const char *origin;			/* for which they hold; NULL: all */
} Bounds;

/* Return the snapshot's position, and keep it readable until the transaction ends. */
static AppliedPosition
hold_position(void)
{
	AppliedPosition position;

	LockRelationOid(table_oid("raft_applied_0"), AccessShareLock);
	LockRelationOid(table_oid("raft_applied_1"), AccessShareLock);
	position = state_machine_position(GetActiveSnapshot());
	if (position.index == 0 && state_machine_position(SnapshotSelf).index > 1)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_GONE),
				 errmsg("snapshot is too old to read the history"),
				 errhint("Start a new transaction.")));
	return position;
}

static bool
may_select(const char *relation)
{
	return pg_class_aclcheck(table_oid(relation), GetUserId(), ACL_SELECT) == ACLCHECK_OK;
}

/* Tell whether this role administers the store, or can read a current or past row of an origin. */
static bool
sees_origin(const char *origin)
{
	static const char *const resources =
		"SELECT FROM store.resources UNION ALL SELECT FROM store.event_history LIMIT 1";
	static const char *const keys =
		"SELECT FROM (SELECT key, origin FROM store.keys"
		" UNION ALL SELECT key, origin FROM store.key_history) AS k"
		" WHERE origin OPERATOR(pg_catalog.=) $1"
		" AND key OPERATOR(pg_catalog.>=) $2 AND key OPERATOR(pg_catalog.<) $3 LIMIT 1";
	bool		is_sql = strcmp(origin, SQL_ORIGIN) == 0;
	Oid			types[] = {TEXTOID, BYTEAOID, BYTEAOID};
	Datum		args[] = {
		CStringGetTextDatum(origin),
		/* The keys of a workspace of kcp have the prefix before the colon. */
		bytes_to_datum(bytes_from_string(psprintf("%.*s/", (int) strcspn(origin, ":"), origin))),
		bytes_to_datum(bytes_from_string(psprintf("%s%c", origin, '/' + 1)))
	};
	bool		found;

	if (policy_is_admin())
		return true;
	if (is_sql ? !may_select("resources") || !may_select("events") || !may_select("event_history") :
		!may_select("keys") || !may_select("key_events") || !may_select("key_history"))
		return false;
	SPI_connect();
	if (SPI_execute_with_args(is_sql ? resources : keys, lengthof(args), types, args, NULL,
							  true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not look for objects of an origin");
	found = SPI_processed > 0;
	SPI_finish();
	return found;
}

static HistoryStart
default_start(const Bounds *bounds)
{
	return (HistoryStart) {bounds->position.floor, DT_NOEND};
}

/* Lock the history against truncation, and return the bounds for a kind and origin, or all. */
static Bounds
hold_history(const char *kind, const char *origin)
{
	Bounds		bounds = {hold_position()};

	/* TRUNCATE ignores snapshots, so an old one may have lost rows above its floor. */
	if (history_hold(bounds.position.floor))
		bounds.ledgers = ledgers_read(GetActiveSnapshot());
	else
		bounds.position.floor = pg_atomic_read_u64(&progress->history_gone);
	api_check_floor((int64) bounds.position.index, bounds.position.floor);
	if (bounds.ledgers != NIL && origin != NULL && sees_origin(origin))
		bounds.origin = origin;
	bounds.start = ledgers_start(bounds.ledgers, kind, bounds.origin, default_start(&bounds));
	return bounds;
}

/* Do so for the argument "kind", and the origin after it. */
static Bounds
hold_requested(FunctionCallInfo fcinfo, int kind_argno)
{
	return hold_history(api_optional_text(fcinfo, kind_argno),
						api_optional_text(fcinfo, kind_argno + 1));
}

static TimestampTz
start_time(const Bounds *bounds)
{
	TimestampTz start = history_start_time(GetActiveSnapshot(), &bounds->position);

	return Min(start, bounds->start.at);
}

static int64
revision_at(const Bounds *bounds, TimestampTz at)
{
	TimestampTz start = start_time(bounds);
	uint64		newest = bounds->position.index;
	uint64		revision = 0;

	if (at < start)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_GONE),
				 errmsg("time \"%s\" is before the retained history", timestamptz_to_str(at)),
				 errdetail("The history begins at %s.", timestamptz_to_str(start)),
				 errhint(GONE_HINT)));
	if (at == start)
		return (int64) bounds->start.floor;

	/* Searching bit by bit probes the same revisions on every member, whatever its lag. */
	at = Min(at, DT_NOEND - 1);
	for (uint64 bit = pg_prevpower2_64(newest | 1); bit > 0; bit >>= 1)
	{
		uint64		probe = revision | bit;

		/* A large deletion has the time of its request, which precedes the events before it. */
		if (probe <= bounds->start.floor ||
			(probe <= newest && retention_event_time(GetActiveSnapshot(), probe, 0) <= at &&
			 retention_time_before(GetActiveSnapshot(), probe, bounds->start.floor) <= at))
			revision = probe;
	}
	return (int64) revision;
}

Datum
store_history_start(PG_FUNCTION_ARGS)
{
	Bounds		bounds = hold_requested(fcinfo, 0);

	PG_RETURN_TIMESTAMPTZ(start_time(&bounds));
}

Datum
store_revision_at(PG_FUNCTION_ARGS)
{
	Bounds		bounds = hold_requested(fcinfo, 1);

	if (PG_ARGISNULL(0))
		PG_RETURN_NULL();
	PG_RETURN_INT64(revision_at(&bounds, PG_GETARG_TIMESTAMPTZ(0)));
}

Datum
store_revision_since(PG_FUNCTION_ARGS)
{
	Bounds		bounds = hold_requested(fcinfo, 1);

	api_check_argument(fcinfo, 0, "since");
	if (TIMESTAMP_IS_NOEND(PG_GETARG_TIMESTAMPTZ(0)))
		PG_RETURN_INT64((int64) bounds.position.index);
	if (bounds.start.floor == 0 && PG_GETARG_TIMESTAMPTZ(0) < start_time(&bounds))
		PG_RETURN_INT64(0);
	PG_RETURN_INT64(revision_at(&bounds, PG_GETARG_TIMESTAMPTZ(0)));
}

/* Return a list of String as text[]. */
static Datum
text_array(List *strings)
{
	ArrayBuildState *array = initArrayResult(TEXTOID, CurrentMemoryContext, false);
	ListCell   *cell;

	foreach(cell, strings)
		accumArrayResult(array, CStringGetTextDatum(strVal(lfirst(cell))), false, TEXTOID,
						 CurrentMemoryContext);
	return makeArrayResult(array, CurrentMemoryContext);
}

static void
warn_of_omissions(List *kinds)
{
	StringInfoData names;
	ListCell   *cell;

	initStringInfo(&names);
	foreach(cell, kinds)
		appendStringInfo(&names, "%s%s", names.len > 0 ? ", " : "", strVal(lfirst(cell)));
	ereport(WARNING,
			(errmsg("result omits kinds that are not retained this far back: %s", names.data),
			 errhint("Query them with the argument \"kind\", from store.history_start(kind, origin) on.")));
}

/* check_revision(revision, kind, origin, warn) returns the kinds that a query must leave out. */
Datum
store_check_revision(PG_FUNCTION_ARGS)
{
	Bounds		bounds = hold_requested(fcinfo, 1);
	const HistoryJump *jump;
	int64		revision;
	List	   *omitted = NIL;

	api_check_argument(fcinfo, 0, "revision");
	revision = api_check_number(PG_GETARG_INT64(0), "revision");
	if ((uint64) revision < bounds.start.floor)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_GONE),
				 errmsg("revision " INT64_FORMAT " is before the retained history", revision),
				 errdetail("The history begins at " UINT64_FORMAT ".", bounds.start.floor),
				 errhint(GONE_HINT)));
	if ((uint64) revision > bounds.position.index)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_TOO_NEW),
				 errmsg("revision " INT64_FORMAT " is not visible yet", revision),
				 errdetail("This statement sees revisions up to " UINT64_FORMAT ".",
						   bounds.position.index),
				 errhint("Call store.wait_for() in an earlier transaction.")));

	/* store.compact() can put the start on a skipped revision, and a time can map to that. */
	jump = history_jump_over(GetActiveSnapshot(), (uint64) revision);
	if (jump != NULL && (uint64) revision != bounds.start.floor)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_GONE),
				 errmsg("revision " INT64_FORMAT " is not part of this cluster's history", revision),
				 errdetail("A recovery or restore continued after revision " UINT64_FORMAT " with revision " UINT64_FORMAT ".",
						   jump->before.last, jump->base),
				 errhint("Pass one of those revisions, or a time.")));

	if (PG_ARGISNULL(1))
		omitted = ledgers_omitted_kinds(bounds.ledgers, bounds.origin, default_start(&bounds),
										(uint64) revision);
	if (omitted != NIL && !PG_ARGISNULL(3) && PG_GETARG_BOOL(3))
		warn_of_omissions(omitted);
	return text_array(omitted);
}

Datum
store_history_floor(PG_FUNCTION_ARGS)
{
	PG_RETURN_INT64((int64) hold_position().floor);
}

static int64
retained_bytes(List *ledgers, const RetentionScope *scope)
{
	int64		n_bytes = 0;
	ListCell   *cell;

	foreach(cell, ledgers)
	{
		const Ledger *ledger = lfirst(cell);

		if (retention_scopes_match(&ledger->scope, scope))
			n_bytes += accounts_bytes(ledger->accounts);
	}
	return n_bytes;
}

/* Put the columns is_met and unmet_origins. */
static void
put_shortfalls(Row *row, List *ledgers, const RetentionRule *rule)
{
	List	   *accounts = ledgers_shortfalls(ledgers, rule, GetCurrentStatementStartTimestamp());
	List	   *origins = NIL;
	ListCell   *cell;

	foreach(cell, accounts)
	{
		const Account *account = lfirst(cell);
		const char *origin = account->origin ? account->origin : rule->scope.origin;

		if (origin != NULL && sees_origin(origin))
			origins = list_append_unique(origins, makeString(pstrdup(origin)));
	}
	row_put_bool(row, accounts == NIL);
	row_put(row, text_array(origins), false);
}

/* Store the row of a rule.  One that is being cleaned up has no limits. */
static void
store_rule(FunctionCallInfo fcinfo, List *ledgers, const RetentionRule *rule)
{
	const RetentionScope *scope = &rule->scope;
	Bounds		bounds = hold_history(scope->kind, scope->origin);
	Interval	duration = {
		.day = (int32) (rule->seconds / SECS_PER_DAY),
		.time = rule->seconds % SECS_PER_DAY * USECS_PER_SEC
	};
	Row			row = {0};

	if (scope->origin != NULL && !sees_origin(scope->origin))
		return;
	row_put_text(&row, scope->kind);
	row_put(&row, IntervalPGetDatum(&duration), rule->seconds == 0);
	row_put_bigint(&row, rule->max_bytes);
	row_put_bigint(&row, retained_bytes(ledgers, scope));
	row_put_time(&row, start_time(&bounds));
	row_put_bigint(&row, bounds.start.floor);
	row_put(&row, CStringGetTextDatum(scope->origin ? scope->origin : ""), scope->origin == NULL);
	row_put(&row, text_array(scope->except_kinds), scope->kind != NULL);
	if (rule->seconds != 0)
		put_shortfalls(&row, ledgers, rule);
	row_store(fcinfo, &row);
}

Datum
store_retention(PG_FUNCTION_ARGS)
{
	List	   *rules = retention_rules(GetActiveSnapshot());
	List	   *ledgers = ledgers_read(GetActiveSnapshot());
	ListCell   *cell;

	InitMaterializedSRF(fcinfo, 0);
	foreach(cell, ledgers)
	{
		const Ledger *ledger = lfirst(cell);
		RetentionRule *removed;

		if (retention_rule_for(rules, &ledger->scope) != NULL)
			continue;
		removed = palloc0(sizeof(RetentionRule));
		removed->scope = ledger->scope;
		rules = lappend(rules, removed);
	}
	foreach(cell, rules)
	{
		const RetentionRule *rule = lfirst(cell);

		if (retention_rule_for(rules, &rule->scope) == rule)
			store_rule(fcinfo, ledgers, rule);
	}
	return (Datum) 0;
}

/*
 * Compiling the scans of all segments takes seconds and saves nothing.  store.objects_at()
 * cannot have a SET clause, which would prevent inlining, so recognize it by its view.
 */
void
history_avoid_jit(PlannedStmt *plan)
{
	for (int i = 0; plan->jitFlags != PGJIT_NONE && i < list_length(plan->relationOids); i++)
	{
		if (release_owns_relation(list_nth_oid(plan->relationOids, i), "key_history"))
			plan->jitFlags = PGJIT_NONE;
	}
}
