/*-------------------------------------------------------------------------
 *
 * old_log.c
 *	  Finding and discarding the log entries of older protocol versions.
 *
 * No raft worker has the log open when it is changed here.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "migration/old_log.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "state/log/log_store.h"
#include "state/table/segment_ring.h"
#include "state/table/table_writer.h"
#include "utils/memutils.h"

#define LOG_TABLES \
	"(TABLE store.raft_log_0 UNION ALL TABLE store.raft_log_1" \
	" UNION ALL TABLE store.raft_log_2 UNION ALL TABLE store.raft_log_3) AS log"

StaticAssertDecl(RAFT_LOG_SEGMENTS == 4, "LOG_TABLES names every segment");

static uint64
query_index(const char *aggregate, const char *condition)
{
	return table_query_number(psprintf("SELECT %s(index) FROM " LOG_TABLES " WHERE %s",
									   aggregate, condition));
}

static LogEntry
read_entry(uint64 index)
{
	LogEntry	entry;

	if (log_store_read(log_store_reader_create(false), index, index, 1, MaxAllocSize, &entry) != 1)
		log_store_report_missing(index);
	return entry;
}

/* Replace the base membership of a state by the one in force at an index. */
static void
advance_membership(RaftState *state, int64 index)
{
	uint64		newest = query_index("max", psprintf("kind = %d AND index <= " INT64_FORMAT,
													 ENTRY_MEMBERSHIP, index));

	if (newest != 0)
	{
		LogEntry	entry = read_entry(newest);

		log_store_decode_membership(&entry, &state->base_membership);
	}
}

uint8
old_log_protocol(void)
{
	RaftState	state;

	log_store_read_state(&state);
	if (state.base_membership.version < COMMAND_VERSION)
		advance_membership(&state, PG_INT64_MAX);
	return state.base_membership.n_members > 0 ? state.base_membership.version : COMMAND_VERSION;
}

uint64
old_log_last_change(void)
{
	return query_index("max", psprintf("kind <> %d", ENTRY_NOOP));
}

/* The version never decreases, so the first command tells whether the log is worth reading. */
uint64
old_log_last_old_command(void)
{
	char	   *is_command = psprintf("kind = %d AND length(data) > 0", ENTRY_COMMAND);
	char	   *is_old = psprintf("CASE WHEN %s THEN get_byte(data, 0) < %d END", is_command,
								  OLDEST_COMMAND_VERSION);
	uint64		first = query_index("min", is_command);

	if (query_index("min", psprintf("index = " UINT64_FORMAT " AND %s", first, is_old)) == 0)
		return 0;
	return query_index("max", is_old);
}

static void
delete_entries(Oid segment, uint64 up_to)
{
	TableWriter *writer = table_writer_open(segment, RowExclusiveLock);
	TableReader reader;

	table_reader_open_at(&reader, segment, NULL, 0);
	while (table_reader_next(&reader, ForwardScanDirection) &&
		   (uint64) DatumGetInt64(reader.slot->tts_values[0]) <= up_to)
	{
		CHECK_FOR_INTERRUPTS();
		table_writer_delete(writer, &reader.slot->tts_tid);
	}
	table_reader_close(&reader);
	table_writer_close(writer);
}

void
old_log_discard(uint64 index)
{
	RaftState	state;
	bytea	   *membership;

	log_store_read_state(&state);
	if (index > state.base_index)
	{
		state.base_index = index;
		state.base_term = read_entry(index).term;
		advance_membership(&state, (int64) index);
	}
	state.base_membership.version = Max(state.base_membership.version, OLDEST_COMMAND_VERSION);
	membership = log_store_encode_membership(&state.base_membership);
	log_store_save_base(state.base_index, state.base_term, &(LogEntry) {
		.data = VARDATA(membership), .length = VARSIZE(membership) - VARHDRSZ
	});
	for (int i = 0; i < RAFT_LOG_SEGMENTS; i++)
		delete_entries(segment_oid("raft_log", i), index);
	CommandCounterIncrement();
}
