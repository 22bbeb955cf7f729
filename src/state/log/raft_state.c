/*-------------------------------------------------------------------------
 *
 * raft_state.c
 *	  store.raft_state: identity, term, vote and the base of the log.
 *
 * One row, changed in place.  Its key never changes and the table leaves room
 * on the page, so updates are HOT, and what they leave behind is pruned by the
 * next one: no vacuum is needed to keep the table at one page.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "state/log/log_store.h"

#include "access/xact.h"
#include "base/compat.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"
#include "utils/uuid.h"

/* Columns of store.raft_state, from 0. */
enum
{
	STATE_ONLY_ROW,
	STATE_CLUSTER_ID,
	STATE_NODE_ID,
	STATE_TERM,
	STATE_VOTE,
	STATE_BASE_INDEX,
	STATE_BASE_TERM,
	STATE_BASE_MEMBERSHIP,
	STATE_SYSTEM_IDENTIFIER,
	STATE_TIMELINE,
	STATE_DATABASE,
	STATE_PLACE,
	STATE_START,
	STATE_SHUT_OUT,
	STATE_COLUMNS
};

bytea *
log_store_encode_membership(const Membership *membership)
{
	StringInfoData buffer;

	initStringInfo(&buffer);
	appendStringInfoSpaces(&buffer, VARHDRSZ);
	membership_encode(&buffer, membership);
	SET_VARSIZE(buffer.data, buffer.len);
	return (bytea *) buffer.data;
}

void
log_store_decode_membership(const LogEntry *entry, Membership *membership)
{
	const char *problem = membership_decode(entry->data, entry->length, membership);

	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the membership at entry " UINT64_FORMAT " of the Raft log is damaged",
						entry->index),
				 errdetail_internal("%s", problem)));
}

static void
decode_state(RaftState *state, TupleTableSlot *slot)
{
	Datum	   *values = slot->tts_values;
	bytea	   *bytes = DatumGetByteaPCopy(values[STATE_BASE_MEMBERSHIP]);
	LogEntry	membership = {
		.index = DatumGetInt64(values[STATE_BASE_INDEX]),
		.data = VARDATA(bytes), .length = VARSIZE(bytes) - VARHDRSZ
	};

	state->cluster_id = *DatumGetUUIDP(values[STATE_CLUSTER_ID]);
	state->node_id = DatumGetInt64(values[STATE_NODE_ID]);
	state->term = DatumGetInt64(values[STATE_TERM]);
	state->vote = DatumGetInt64(values[STATE_VOTE]);
	state->base_index = DatumGetInt64(values[STATE_BASE_INDEX]);
	state->base_term = DatumGetInt64(values[STATE_BASE_TERM]);

	state->home.system_identifier = DatumGetInt64(values[STATE_SYSTEM_IDENTIFIER]);
	state->home.timeline = (uint32) DatumGetInt64(values[STATE_TIMELINE]);
	state->home.database = DatumGetObjectId(values[STATE_DATABASE]);
	text_to_cstring_buffer(DatumGetTextPP(values[STATE_PLACE]),
						   state->home.place, sizeof(state->home.place));
	state->start = DatumGetInt64(values[STATE_START]);
	text_to_cstring_buffer(DatumGetTextPP(values[STATE_SHUT_OUT]),
						   state->shut_out, sizeof(state->shut_out));

	log_store_decode_membership(&membership, &state->base_membership);
	pfree(bytes);
}

void
log_store_read_state(RaftState *state)
{
	TableReader reader;

	table_reader_open(&reader, table_oid("raft_state"), NULL);
	if (!table_reader_next(&reader, ForwardScanDirection))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("table \"store.raft_state\" is empty")));
	decode_state(state, reader.slot);
	table_reader_close(&reader);
}

void
log_store_write_state(const RaftState *state)
{
	TableWriter *writer = table_writer_open(table_oid("raft_state"), RowExclusiveLock);
	Datum		values[STATE_COLUMNS];
	bool		isnull[STATE_COLUMNS] = {false};
	TupleTableSlot *slot;

	values[STATE_ONLY_ROW] = BoolGetDatum(true);
	values[STATE_CLUSTER_ID] = UUIDPGetDatum(&state->cluster_id);
	values[STATE_NODE_ID] = Int64GetDatum((int64) state->node_id);
	values[STATE_TERM] = Int64GetDatum((int64) state->term);
	values[STATE_VOTE] = Int64GetDatum((int64) state->vote);
	values[STATE_BASE_INDEX] = Int64GetDatum((int64) state->base_index);
	values[STATE_BASE_TERM] = Int64GetDatum((int64) state->base_term);
	values[STATE_BASE_MEMBERSHIP] =
		PointerGetDatum(log_store_encode_membership(&state->base_membership));
	values[STATE_SYSTEM_IDENTIFIER] = Int64GetDatum((int64) state->home.system_identifier);
	values[STATE_TIMELINE] = Int64GetDatum((int64) state->home.timeline);
	values[STATE_DATABASE] = ObjectIdGetDatum(state->home.database);
	values[STATE_PLACE] = CStringGetTextDatum(state->home.place);
	values[STATE_START] = Int64GetDatum((int64) state->start);
	values[STATE_SHUT_OUT] = CStringGetTextDatum(state->shut_out);

	slot = table_writer_find(writer, table_writer_index(writer, "raft_state_pkey"), values, isnull);
	if (slot != NULL)
		table_writer_update(writer, &slot->tts_tid, values, isnull);
	else
		table_writer_insert(writer, values, isnull);
	table_writer_close(writer);
	CommandCounterIncrement();
}

static RaftState *
read_copy(void)
{
	RaftState  *state = palloc(sizeof(RaftState));

	log_store_read_state(state);
	return state;
}

void
log_store_save_start(const ServerIdentity *home, uint64 start, const char *shut_out)
{
	RaftState  *state = read_copy();

	state->home = *home;
	state->start = start;
	strlcpy(state->shut_out, shut_out, sizeof(state->shut_out));
	log_store_write_state(state);
	pfree(state);
}

void
log_store_save_vote(uint64 term, uint64 vote)
{
	RaftState  *state = read_copy();

	state->term = term;
	state->vote = vote;
	log_store_write_state(state);
	pfree(state);
}

void
log_store_save_base(uint64 index, uint64 term, const LogEntry *membership)
{
	RaftState  *state = read_copy();

	state->base_index = index;
	state->base_term = term;
	if (membership != NULL)
		log_store_decode_membership(membership, &state->base_membership);
	log_store_write_state(state);
	pfree(state);
}
