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
 * and a binary search over the primary keys replaces an index on the time.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include "access/xact.h"
#include "common/compat.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "port/pg_bitutils.h"
#include "protocol/command.h"
#include "storage/event_history.h"
#include "storage/log_store.h"
#include "storage/segment_ring.h"
#include "storage/table_writer.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_history_start);
STORE_FUNCTION(store_revision_at);
STORE_FUNCTION(store_revision_since);
STORE_FUNCTION(store_check_revision);

/* Lock the history against truncation, and return its bounds. */
static AppliedPosition
hold_history(void)
{
	AppliedPosition position = state_machine_position(GetActiveSnapshot());

	/* TRUNCATE ignores snapshots, so an old one may have lost rows above its floor. */
	if (!history_hold(position.floor))
		position.floor = pg_atomic_read_u64(&progress->history_gone);
	api_check_floor((int64) position.index, position.floor);
	return position;
}

/* Return the time of the first event at or after a revision, or infinity. */
static TimestampTz
first_event_time(uint64 from)
{
	int64		first = PG_INT64_MAX;
	TimestampTz at = DT_NOEND;

	for (int i = 0; i < 2 * HISTORY_SEGMENTS; i++)
	{
		bool		keys = i >= HISTORY_SEGMENTS;
		Oid			segment = segment_oid(keys ? "key_events" : "events", i % HISTORY_SEGMENTS);
		TableReader reader;

		table_reader_open_at(&reader, segment, GetActiveSnapshot(), from);
		if (table_reader_next(&reader, ForwardScanDirection) &&
			DatumGetInt64(reader.slot->tts_values[0]) < first)
		{
			first = DatumGetInt64(reader.slot->tts_values[0]);
			at = DatumGetTimestampTz(reader.slot->tts_values[keys ? KEY_EVENTS_AT : EVENTS_AT]);
		}
		table_reader_close(&reader);
	}
	return at;
}

/* Return the time of the first applied command in the Raft log from the floor on, or infinity. */
static TimestampTz
first_command_time(const AppliedPosition *position)
{
	RaftLogReader *reader = log_store_reader_create(false);
	RaftState	state;
	LogEntry	entry;
	Command		command;

	log_store_read_state(&state);
	for (uint64 index = Max(position->floor, state.base_index + 1);
		 log_store_read(reader, index, position->index, 1, 0, &entry) == 1; index++)
	{
		CHECK_FOR_INTERRUPTS();
		if (entry.kind == ENTRY_COMMAND &&
			command_decode(entry.data, entry.length, &command) == NULL && command.time != 0)
			return command.time;
	}
	return DT_NOEND;
}

/*
 * Return the earliest time at which the state at the floor is known to have been current.
 * After an idle period, all earlier events may be gone, and only the Raft log can tell.
 */
static TimestampTz
start_time(const AppliedPosition *position)
{
	TimestampTz bounds[] = {
		first_event_time(position->floor),
		first_event_time(position->floor + 1) - 1,
		first_command_time(position)
	};
	TimestampTz start = GetCurrentStatementStartTimestamp();

	for (int i = 0; i < lengthof(bounds); i++)
		start = Min(start, bounds[i]);
	return start;
}

static int64
revision_at(const AppliedPosition *position, TimestampTz at)
{
	TimestampTz start = start_time(position);
	uint64		revision = 0;

	if (at < start)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_GONE),
				 errmsg("time \"%s\" is before the retained history", timestamptz_to_str(at)),
				 errdetail("The history begins at %s.", timestamptz_to_str(start)),
				 errhint("Use store.history_start() or a later time. To keep more history, raise store.history_retention and store.history_size.")));
	if (at == start)
		return (int64) position->floor;

	/* Searching bit by bit probes the same revisions on every member, whatever its lag. */
	at = Min(at, DT_NOEND - 1);
	for (uint64 bit = pg_prevpower2_64(position->index | 1); bit > 0; bit >>= 1)
	{
		uint64		probe = revision | bit;

		if (probe <= position->floor ||
			(probe <= position->index && first_event_time(probe) <= at))
			revision = probe;
	}
	return (int64) revision;
}

Datum
store_history_start(PG_FUNCTION_ARGS)
{
	AppliedPosition position = hold_history();

	PG_RETURN_TIMESTAMPTZ(start_time(&position));
}

Datum
store_revision_at(PG_FUNCTION_ARGS)
{
	AppliedPosition position = hold_history();

	PG_RETURN_INT64(revision_at(&position, PG_GETARG_TIMESTAMPTZ(0)));
}

Datum
store_revision_since(PG_FUNCTION_ARGS)
{
	AppliedPosition position = hold_history();

	api_check_argument(fcinfo, 0, "since");
	if (position.floor == 0 && PG_GETARG_TIMESTAMPTZ(0) < start_time(&position))
		PG_RETURN_INT64(0);
	PG_RETURN_INT64(revision_at(&position, PG_GETARG_TIMESTAMPTZ(0)));
}

Datum
store_check_revision(PG_FUNCTION_ARGS)
{
	AppliedPosition position = hold_history();
	int64		revision;

	api_check_argument(fcinfo, 0, "revision");
	revision = api_check_number(PG_GETARG_INT64(0), "revision");
	api_check_floor(revision, position.floor);
	if ((uint64) revision > position.index)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_TOO_NEW),
				 errmsg("revision " INT64_FORMAT " is not visible yet", revision),
				 errdetail("This statement sees revisions up to " UINT64_FORMAT ".", position.index),
				 errhint("Call store.wait_for() in an earlier transaction.")));
	PG_RETURN_BOOL(true);
}
