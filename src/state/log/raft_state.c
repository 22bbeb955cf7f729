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

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "base/compat.h"
#include "funcapi.h"
#include "state/log/stage_sentence.h"
#include "state/table/table_shape.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"
#include "utils/rel.h"
#include "utils/uuid.h"

STORE_FUNCTION(store_convert_stage);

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
	STATE_DETACH_MESSAGE,		/* the last one in release 0.4; see stage_sentence.c */
	STATE_STAGE,
	STATE_DETACH_CAUSE,
	STATE_MAY_RESUME,
	STATE_SUCCESSOR,
	STATE_START_INDEX,
	STATE_EVIDENCE,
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

static bool
has_typed_stage(Relation table)
{
	return shape_width(table) == STATE_COLUMNS;
}

static char *
column_text(const TupleTableSlot *slot, int column)
{
	return slot->tts_isnull[column] ? "" : TextDatumGetCString(slot->tts_values[column]);
}

static MemberStage
decode_stage(const TableReader *reader, DetachReason *reason)
{
	const TupleTableSlot *slot = reader->slot;
	MemberStage stage;

	if (!has_typed_stage(reader->table))
		return stage_sentence_parse(column_text(slot, STATE_DETACH_MESSAGE), reason);

	memset(reason, 0, sizeof(DetachReason));
	stage = member_stage_by_name(column_text(slot, STATE_STAGE));
	if (stage != STAGE_DETACHED)
		return stage;
	reason->cause = detach_cause_by_name(column_text(slot, STATE_DETACH_CAUSE));
	reason->may_resume = DatumGetBool(slot->tts_values[STATE_MAY_RESUME]);
	if (!slot->tts_isnull[STATE_SUCCESSOR])
		reason->successor = *DatumGetUUIDP(slot->tts_values[STATE_SUCCESSOR]);
	reason->has_start_index = !slot->tts_isnull[STATE_START_INDEX];
	if (reason->has_start_index)
		reason->start_index = DatumGetInt64(slot->tts_values[STATE_START_INDEX]);
	detach_text_set(reason->evidence, column_text(slot, STATE_EVIDENCE));
	detach_text_set(reason->message, column_text(slot, STATE_DETACH_MESSAGE));
	return stage;
}

/* Fill the columns from STATE_DETACH_MESSAGE on.  They point into the reason. */
static void
encode_stage(MemberStage stage, const DetachReason *reason, Datum *values, bool *isnull)
{
	bool		is_detached = stage == STAGE_DETACHED;

	Assert(!is_detached || detach_cause_rank(reason->cause) != 0);
	values[STATE_DETACH_MESSAGE] = CStringGetTextDatum(is_detached ? reason->message : "");
	values[STATE_STAGE] = CStringGetTextDatum(member_stage_name(stage));
	values[STATE_DETACH_CAUSE] = CStringGetTextDatum(problem_code_name(reason->cause));
	isnull[STATE_DETACH_CAUSE] = !is_detached;
	values[STATE_MAY_RESUME] = BoolGetDatum(is_detached && reason->may_resume);
	values[STATE_SUCCESSOR] = UUIDPGetDatum(&reason->successor);
	isnull[STATE_SUCCESSOR] = !is_detached || reason->cause != HEALTH_CLUSTER_REPLACED;
	values[STATE_START_INDEX] = Int64GetDatum((int64) reason->start_index);
	isnull[STATE_START_INDEX] = !is_detached || !reason->has_start_index;
	values[STATE_EVIDENCE] = CStringGetTextDatum(reason->evidence);
	isnull[STATE_EVIDENCE] = !is_detached || reason->evidence[0] == '\0';
}

/*
 * Return the columns from "stage" on, for the update script that adds them.  It has locked the
 * table, and this reads the newest row whatever the isolation level.  A row that is missing
 * stays so, and the values do not matter then.
 */
Datum
store_convert_stage(PG_FUNCTION_ARGS)
{
	Datum		values[STATE_COLUMNS];
	bool		isnull[STATE_COLUMNS] = {false};
	MemberStage stage = STAGE_UNJOINED;
	DetachReason reason = {0};
	TableReader reader;
	TupleDesc	result;

	if (get_call_result_type(fcinfo, NULL, &result) != TYPEFUNC_COMPOSITE ||
		result->natts != STATE_COLUMNS - STATE_STAGE)
		elog(ERROR, "function must return the columns of a stage");
	table_reader_open(&reader, table_oid("raft_state"), NULL);
	if (table_reader_next(&reader, ForwardScanDirection))
		stage = decode_stage(&reader, &reason);
	table_reader_close(&reader);
	encode_stage(stage, &reason, values, isnull);
	return HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(result), values + STATE_STAGE,
											 isnull + STATE_STAGE));
}

static void
decode_state(RaftState *state, const TableReader *reader)
{
	Datum	   *values = reader->slot->tts_values;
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
	state->stage = decode_stage(reader, &state->reason);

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
	decode_state(state, &reader);
	table_reader_close(&reader);
}

void
log_store_write_state(const RaftState *state)
{
	Relation	table = table_open_existing(table_oid("raft_state"), RowExclusiveLock);
	TableWriter *writer = table_writer_open(RelationGetRelid(table), RowExclusiveLock);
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
	if (has_typed_stage(table))
		encode_stage(state->stage, &state->reason, values, isnull);
	else
		values[STATE_DETACH_MESSAGE] =
			CStringGetTextDatum(stage_sentence_make(state->stage, &state->reason));

	slot = table_writer_find(writer, table_writer_index(writer, "raft_state_pkey"), values, isnull);
	if (slot != NULL)
		table_writer_update(writer, &slot->tts_tid, values, isnull);
	else
		table_writer_insert(writer, values, isnull);
	table_writer_close(writer);
	table_close(table, NoLock);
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
log_store_save_start(const ServerIdentity *home, uint64 start)
{
	RaftState  *state = read_copy();

	state->home = *home;
	state->start = start;
	log_store_write_state(state);
	pfree(state);
}

void
log_store_save_stage(MemberStage stage, const DetachReason *reason)
{
	RaftState  *state = read_copy();

	Assert((stage == STAGE_DETACHED) == (reason != NULL));
	state->stage = stage;
	if (reason != NULL)
		state->reason = *reason;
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
