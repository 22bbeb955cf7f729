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
 * Below the floor, only retained kinds are complete, so the bounds depend on the kind that
 * the caller names.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include "api/hooks.h"
#include "api/row_builder.h"
#include "catalog/namespace.h"
#include "common/compat.h"
#include "funcapi.h"
#include "ipc/node_status.h"
#include "jit/jit.h"
#include "optimizer/planner.h"
#include "port/pg_bitutils.h"
#include "storage/history_jump.h"
#include "storage/lmgr.h"
#include "storage/table_writer.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_history_start);
STORE_FUNCTION(store_revision_at);
STORE_FUNCTION(store_revision_since);
STORE_FUNCTION(store_check_revision);
STORE_FUNCTION(store_history_floor);
STORE_FUNCTION(store_retention);

#define GONE_HINT \
	"Start from store.history_start(). Kinds listed in store.retention go back further if you pass the argument \"kind\". To keep more history, call store.retain()."

typedef struct Bounds
{
	AppliedPosition position;
	HistoryStart start;			/* its time is infinity unless a retained kind is read */
} Bounds;

static planner_hook_type prev_planner_hook = NULL;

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

/* Lock the history against truncation, and return the bounds for a kind, or for all. */
static Bounds
hold_history(const char *kind)
{
	Bounds		bounds = {hold_position()};
	bool		is_intact = history_hold(bounds.position.floor);

	/* TRUNCATE ignores snapshots, so an old one may have lost rows above its floor. */
	if (!is_intact)
		bounds.position.floor = pg_atomic_read_u64(&progress->history_gone);
	api_check_floor((int64) bounds.position.index, bounds.position.floor);
	if (!is_intact || kind == NULL ||
		!retention_start(GetActiveSnapshot(), bytes_from_string(kind), &bounds.start))
		bounds.start = (HistoryStart) {bounds.position.floor, DT_NOEND};
	return bounds;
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

		if (probe <= bounds->start.floor ||
			(probe <= newest && retention_event_time(GetActiveSnapshot(), probe, 0) <= at))
			revision = probe;
	}
	return (int64) revision;
}

Datum
store_history_start(PG_FUNCTION_ARGS)
{
	Bounds		bounds = hold_history(api_optional_text(fcinfo, 0));

	PG_RETURN_TIMESTAMPTZ(start_time(&bounds));
}

Datum
store_revision_at(PG_FUNCTION_ARGS)
{
	Bounds		bounds = hold_history(api_optional_text(fcinfo, 1));

	if (PG_ARGISNULL(0))
		PG_RETURN_NULL();
	PG_RETURN_INT64(revision_at(&bounds, PG_GETARG_TIMESTAMPTZ(0)));
}

Datum
store_revision_since(PG_FUNCTION_ARGS)
{
	Bounds		bounds = hold_history(api_optional_text(fcinfo, 1));

	api_check_argument(fcinfo, 0, "since");
	if (TIMESTAMP_IS_NOEND(PG_GETARG_TIMESTAMPTZ(0)))
		PG_RETURN_INT64((int64) bounds.position.index);
	if (bounds.start.floor == 0 && PG_GETARG_TIMESTAMPTZ(0) < start_time(&bounds))
		PG_RETURN_INT64(0);
	PG_RETURN_INT64(revision_at(&bounds, PG_GETARG_TIMESTAMPTZ(0)));
}

Datum
store_check_revision(PG_FUNCTION_ARGS)
{
	Bounds		bounds = hold_history(api_optional_text(fcinfo, 1));
	const HistoryJump *jump;
	int64		revision;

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
	PG_RETURN_BOOL(true);
}

Datum
store_history_floor(PG_FUNCTION_ARGS)
{
	PG_RETURN_INT64((int64) hold_position().floor);
}

Datum
store_retention(PG_FUNCTION_ARGS)
{
	List	   *kinds = retention_kinds(GetActiveSnapshot());
	ListCell   *cell;

	InitMaterializedSRF(fcinfo, 0);
	foreach(cell, kinds)
	{
		const RetainedKind *kind = lfirst(cell);
		Bounds		bounds = hold_history(kind->name.data);
		Interval	duration = {
			.day = (int32) (kind->seconds / SECS_PER_DAY),
			.time = kind->seconds % SECS_PER_DAY * USECS_PER_SEC
		};
		Row			row = {0};

		row_put_text(&row, kind->name.data);
		row_put(&row, IntervalPGetDatum(&duration), !kind->has_rule);
		row_put_bigint(&row, kind->max_bytes);
		row_put_bigint(&row, kind->range.n_bytes);
		row_put_time(&row, start_time(&bounds));
		row_put_bigint(&row, bounds.start.floor);
		row_store(fcinfo, &row);
	}
	return (Datum) 0;
}

/*
 * Compiling the scans of all segments takes seconds and saves nothing.  store.objects_at()
 * cannot have a SET clause, which would prevent inlining, so recognize it by its view.
 */
static PlannedStmt *
plan_without_jit(Query *parse, const char *text, int options, ParamListInfo params)
{
	PlannedStmt *plan = (prev_planner_hook ? prev_planner_hook : standard_planner)
		(parse, text, options, params);

	if (plan->jitFlags != PGJIT_NONE &&
		list_member_oid(plan->relationOids,
						get_relname_relid("key_history", get_namespace_oid(STORE_SCHEMA, true))))
		plan->jitFlags = PGJIT_NONE;
	return plan;
}

void
history_hook_init(void)
{
	prev_planner_hook = planner_hook;
	planner_hook = plan_without_jit;
}
