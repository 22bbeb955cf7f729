/*-------------------------------------------------------------------------
 *
 * lead.c
 *	  store.lead(): one of several copies of a program leads.
 *
 * Who leads is written in a Lease, as Kubernetes' client library writes it.  The times in
 * there are for people: clocks differ.  A caller who finds another holder waits, and takes
 * the Lease if it has not changed for as long as it is to last, by the monotonic clock of
 * this node.  A node that lags behind sees no renewal either, but what it writes then names
 * the version that it saw, and is refused.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include "api/statement_snapshot.h"
#include "catalog/pg_type.h"
#include "base/clock.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "ipc/lease_sightings.h"
#include "ipc/node_status.h"
#include "ipc/watchers.h"
#include "utils/builtins.h"
#include "utils/tuplestore.h"

STORE_FUNCTION(store_lead);

/* A loser's fence compares with resource version 0, which no object has. */
#define TAKE_LEASE_QUERY \
	"SELECT leads, leader, resource_version, CASE WHEN leads THEN fence" \
	" ELSE pg_catalog.jsonb_set(fence, '{0,resourceVersion}', '\"0\"') END, duration" \
	" FROM store_internal.take_lease($1, $2, $3, $4, $5)"

/* Of store_internal.take_lease(), counted from 1; the first four are those of store.lead(). */
enum
{
	LEASE_LEADS = 1,
	LEASE_LEADER,
	LEASE_RESOURCE_VERSION,
	LEASE_FENCE,
	LEASE_DURATION
};

typedef struct Lease
{
	bool		leads;
	int64		version;
	uint64		deadline_ms;	/* for a loser: when it may take over this version */
} Lease;

/* The arguments are name, holder, duration in seconds and namespace; take_lease() adds one. */
typedef struct Candidate
{
	ReturnSetInfo *result;
	Datum		arguments[5];
	uint64		epoch;
} Candidate;

/*
 * Take the Lease if it is free, or is of the version that has been there for too long.  The
 * answer of the last attempt is what store.lead() returns.
 */
static Lease
take_lease(Candidate *candidate, int64 too_old)
{
	Oid			types[] = {TEXTOID, TEXTOID, INT4OID, TEXTOID, INT8OID};
	StatementScope scope;
	HeapTuple	row;
	TupleDesc	desc;
	Datum		values[LEASE_DURATION];
	bool		isnull[LEASE_DURATION];
	Lease		lease = {0};

	candidate->arguments[4] = Int64GetDatum(too_old);
	statement_enter(&scope);
	SPI_connect();
	if (SPI_execute_with_args(TAKE_LEASE_QUERY,
							  lengthof(types), types, candidate->arguments, NULL, false,
							  1) != SPI_OK_SELECT || SPI_processed != 1)
		elog(ERROR, "could not read the Lease");
	row = SPI_tuptable->vals[0];
	desc = SPI_tuptable->tupdesc;
	heap_deform_tuple(row, desc, values, isnull);
	lease.leads = DatumGetBool(values[LEASE_LEADS - 1]);
	lease.version = DatumGetInt64(values[LEASE_RESOURCE_VERSION - 1]);
	if (!lease.leads)
		lease.deadline_ms = (uint64) Max(DatumGetInt32(values[LEASE_DURATION - 1]), 0) * 1000 +
			lease_sighting(TextDatumGetCString(candidate->arguments[3]),
						   TextDatumGetCString(candidate->arguments[0]), candidate->epoch,
						   lease.version);
	tuplestore_clear(candidate->result->setResult);
	tuplestore_putvalues(candidate->result->setResult, candidate->result->setDesc, values, isnull);
	SPI_finish();
	statement_leave(&scope);
	return lease;
}

/* Take the Lease, at once or when its time is over; give up when it is renewed. */
static void
stand(Candidate *candidate)
{
	uint64		seen = pg_atomic_read_u64(&progress->applied_index);
	Lease		first = take_lease(candidate, 0);
	Lease		lease = first;

	while (!lease.leads && lease.version == first.version)
	{
		StatementPause pause;

		statement_pause(candidate->result, &pause);
		(void) watchers_sleep(&seen, first.deadline_ms);
		statement_resume(&pause);
		if (pg_atomic_read_u64(&progress->epoch) != candidate->epoch)
			break;

		/* What has left a mark can be seen. */
		seen = Max(seen, watchers_mark());
		lease = take_lease(candidate, monotonic_ms() < first.deadline_ms ? 0 : first.version);
	}
}

static int32
duration_argument(FunctionCallInfo fcinfo, int argno)
{
	long		duration_ms;

	api_check_argument(fcinfo, argno, "ttl");
	duration_ms = api_interval_ms(PG_GETARG_INTERVAL_P(argno), "ttl");
	if (duration_ms < 1000)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("argument \"ttl\" is out of range"),
				 errdetail("The duration of a Lease must be at least 1 second.")));
	return (int32) ((duration_ms + 999) / 1000);
}

Datum
store_lead(PG_FUNCTION_ARGS)
{
	char	   *namespace = api_text_argument(fcinfo, 3, "namespace");
	WatchSet	wanted = watch_set_of("Lease", namespace);
	Candidate	candidate = {.result = (ReturnSetInfo *) fcinfo->resultinfo};

	api_check_argument(fcinfo, 0, "name");
	api_check_argument(fcinfo, 1, "holder");
	for (int i = 0; i < 4; i++)
		candidate.arguments[i] = PG_GETARG_DATUM(i);
	candidate.arguments[2] = Int32GetDatum(duration_argument(fcinfo, 2));
	api_check_write("store.lead()");
	api_check_can_wait("store.lead()", "Use isolation level \"read committed\".");
	InitMaterializedSRF(fcinfo, 0);
	candidate.epoch = pg_atomic_read_u64(&progress->epoch);
	watchers_begin(&wanted);
	PG_TRY();
	{
		stand(&candidate);
	}
	PG_FINALLY();
	{
		watchers_end();
	}
	PG_END_TRY();
	return (Datum) 0;
}
