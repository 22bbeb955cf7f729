/*-------------------------------------------------------------------------
 *
 * state_copy.c
 *	  A copy of the state machine, as it comes in and takes the tables' place.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "base/subtransaction.h"
#include "state/resources/resource_store.h"
#include "state/integrity/history_check.h"
#include "state/snapshot/state_copy.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "ipc/copy_status.h"
#include "state/cluster_data.h"
#include "state/history/event_history.h"
#include "state/keys/key_identity.h"
#include "state/keys/key_store.h"
#include "protocol/jsonb_validate.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "state/table/table_shape.h"
#include "storage/lmgr.h"
#include "state/history/retention.h"
#include "state/table/segment_ring.h"
#include "state/table/stored_value.h"
#include "state/table/table_writer.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

/* Events that go into one segment before the next is thought of. */
#define BATCH_ROWS	1000

/*
 * jsonb travels as bytea, that is, as its own bytes: going
 * through text would cost more than everything else, and might not come out
 * as the same bytes.
 */
typedef struct Part
{
	const char *staging;
	const char *target;
	const char *query;
	const char *packing_query;	/* NULL: it has no column to pack */
	int			packed_column;
} Part;

static const Part parts[] = {
	[STATE_RESOURCES] = {
		"raft_copied_resources", "resources",
		"COPY (SELECT * FROM store.raft_resources) TO STDOUT (FORMAT binary)"
	},
	[STATE_KEYS] = {
		"raft_copied_keys", "keys",
		"COPY (SELECT * FROM store.raft_keys) TO STDOUT (FORMAT binary)",
		"COPY (SELECT key, store_internal.raft_stored(value), create_revision, mod_revision,"
		" version, lease FROM store.raft_keys) TO STDOUT (FORMAT binary)",
		KEYS_VALUE
	},
	[STATE_LEASES] = {
		"raft_copied_leases", "leases",
		"COPY (SELECT * FROM store.raft_leases) TO STDOUT (FORMAT binary)"
	},
	[STATE_CLUSTER_DATA] = {
		"raft_copied_cluster_data", "cluster_data",
		"COPY (SELECT * FROM store.raft_cluster_data) TO STDOUT (FORMAT binary)"
	},
	[STATE_EVENTS] = {
		"raft_copied_events", "events_all",
		"COPY (SELECT * FROM store.raft_events"
		" ORDER BY resource_version, ordinal) TO STDOUT (FORMAT binary)"
	},
	[STATE_KEY_EVENTS] = {
		"raft_copied_key_events", "key_events",
		"COPY (SELECT * FROM store.raft_key_events"
		" ORDER BY revision, ordinal) TO STDOUT (FORMAT binary)",
		"COPY (SELECT revision, ordinal, key, deleted, at,"
		" store_internal.raft_stored(previous_value), previous_create_revision,"
		" previous_mod_revision, previous_version, previous_lease,"
		" origin, api_group, kind_version, kind, namespace, name FROM store.raft_key_events"
		" ORDER BY revision, ordinal) TO STDOUT (FORMAT binary)",
		KEY_EVENTS_PREVIOUS
	}
};

const char *
state_copy_query(StatePart part, bool packs_values)
{
	return packs_values && parts[part].packing_query != NULL ?
		parts[part].packing_query : parts[part].query;
}

static void
execute(const char *statement)
{
	SPI_connect();
	if (SPI_execute(statement, false, 0) < 0)
		elog(ERROR, "could not execute: %s", statement);
	SPI_finish();
}

void
state_copy_clear(void)
{
	for (int part = 0; part < lengthof(parts); part++)
		table_truncate(parts[part].staging);
}

List *
state_copy_tables(void)
{
	List	   *tables = NIL;

	for (int part = 0; part < lengthof(parts); part++)
		tables = lappend_oid(tables, table_oid(parts[part].staging));
	return tables;
}

static void
measure_tables(void *n_bytes)
{
	List	   *tables = state_copy_tables();

	for (int i = 0; i < list_length(tables); i++)
		*(Size *) n_bytes += segment_size(list_nth_oid(tables, i));
}

/* Their rows are of no use, so emptying these tables also repairs them. */
static bool
needs_clearing(void)
{
	Size		n_bytes = 0;
	ErrorData  *error = subtransaction_inspect(measure_tables, &n_bytes);

	if (error != NULL && !error_may_be_damage(error->sqlerrcode))
		ReThrowError(error);
	return error != NULL || n_bytes > 0;
}

bool
state_copy_discard(void)
{
	List	   *tables = state_copy_tables();
	CopyReceived received;
	ListCell   *cell;

	foreach(cell, tables)
	{
		if (!segment_lock(&(Segment) {.table = lfirst_oid(cell)}))
			return false;
	}

	/* The copy worker announces itself before it touches the tables. */
	copy_received(&received);
	if (received.phase == COPY_IDLE && needs_clearing())
		state_copy_clear();
	return received.phase == COPY_IDLE;
}

/* Begin to parse COPY data that has the columns of a staging table. */
static CopyFromState
begin_parsing(Relation format, copy_data_source_cb read)
{
	TupleDesc	desc = RelationGetDescr(format);
	List	   *options = list_make1(makeDefElem("format", (Node *) makeString("binary"), -1));
	List	   *columns = NIL;

	for (int i = 0; i < shape_n_columns(RelationGetRelationName(format)); i++)
		columns = lappend(columns, makeString(NameStr(TupleDescAttr(desc, i)->attname)));
	return BeginCopyFrom(NULL, format, NULL, NULL, false, read, columns, options);
}

/* Parse the next row into a context that is reset first.  Columns that are not sent are null. */
static bool
next_row(CopyFromState parser, Relation target, MemoryContext context, Datum *values, bool *isnull)
{
	MemoryContext caller = MemoryContextSwitchTo(context);
	bool		found;

	MemoryContextReset(context);
	memset(isnull, true, RelationGetNumberOfAttributes(target) * sizeof(bool));
	found = NextCopyFrom(parser, NULL, values, isnull);
	MemoryContextSwitchTo(caller);
	return found;
}

/* Lock out those who change rows, but not readers. */
void
state_copy_lock(void)
{
	LockRelationOid(table_oid("resources"), ShareRowExclusiveLock);
}

/* Take over a row, with bytes for jsonb, of a member that is ours but may have errors. */
static void
check_row(TupleDesc target, Datum *values, const bool *isnull)
{
	for (int i = 0; i < target->natts; i++)
	{
		struct varlena *bytes;
		const char *problem;

		if (isnull[i] && TupleDescAttr(target, i)->attnotnull)
			ereport(ERROR,
					(errcode(ERRCODE_PROTOCOL_VIOLATION),
					 errmsg("received Raft snapshot is malformed: column \"%s\" is null",
							NameStr(TupleDescAttr(target, i)->attname))));
		if (TupleDescAttr(target, i)->atttypid != JSONBOID || isnull[i])
			continue;
		bytes = pg_detoast_datum((struct varlena *) DatumGetPointer(values[i]));
		problem = jsonb_bytes_check((char *) bytes, VARSIZE(bytes));
		if (problem != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_PROTOCOL_VIOLATION),
					 errmsg("received Raft snapshot is malformed: %s", problem)));
		values[i] = PointerGetDatum(bytes);
	}
}

/* Return what a row adds to the digest of the state. */
static uint64
digest_of_row(StatePart part, const Datum *values, const bool *isnull)
{
	if (part == STATE_RESOURCES)
		return resource_store_row_digest(values, isnull);
	return part == STATE_KEYS ? key_store_row_digest(values, isnull) : 0;
}

/* Make a received row one of its table.  Returns what it adds to the digest. */
static uint64
complete_row(StatePart part, bool packs_values, Datum *values, bool *isnull)
{
	Datum	   *value = &values[parts[part].packed_column];
	bool		is_packed = packs_values && parts[part].packing_query != NULL &&
		!isnull[parts[part].packed_column];
	Datum		stored = is_packed ? stored_value_unpack(*value, value) : *value;
	uint64		digest;

	/* what follows from the rest is not copied */
	if (part == STATE_KEYS)
		key_identity_describe(values, isnull);
	digest = digest_of_row(part, values, isnull);
	*value = stored;
	return digest;
}

/*
 * Receive the rows of a part into its table.  Returns what they add up to.
 * Events at or below the floor are those retained by kind.
 */
static uint64
receive_rows(const StateSource *source, StatePart part, uint64 floor)
{
	HistoryKind history = part == STATE_EVENTS ? HISTORY_OF_RESOURCES : HISTORY_OF_KEYS;
	Relation	target = table_open_existing(table_oid(parts[part].target), AccessShareLock);
	TableWriter *writer = part >= STATE_EVENTS ? NULL :
		table_writer_open(RelationGetRelid(target), RowExclusiveLock);
	Relation	format = table_open_existing(table_oid(parts[part].staging), AccessShareLock);
	CopyFromState parser = begin_parsing(format, source->read);
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "store received row",
													  ALLOCSET_DEFAULT_SIZES);
	Datum		values[MaxHeapAttributeNumber];
	bool		isnull[MaxHeapAttributeNumber];
	uint64		n_rows = 0;
	uint64		digest = 0;

	while (next_row(parser, target, row_context, values, isnull))
	{
		MemoryContext caller = MemoryContextSwitchTo(row_context);

		check_row(RelationGetDescr(target), values, isnull);
		digest += complete_row(part, source->packs_values, values, isnull);
		MemoryContextSwitchTo(caller);

		if (part >= STATE_EVENTS && (uint64) DatumGetInt64(values[0]) > floor)
			history_add(history, values, isnull);
		else
		{
			if (writer == NULL)
				writer = table_writer_open(table_oid(retention_table(history)), RowExclusiveLock);
			table_writer_insert(writer, values, isnull);
		}
		if (++n_rows % BATCH_ROWS == 0)
			history_end();
	}
	source->end(part, n_rows);
	MemoryContextDelete(row_context);
	EndCopyFrom(parser);
	table_close(format, NoLock);
	if (writer != NULL)
		table_writer_close(writer);
	history_end();
	table_close(target, NoLock);
	return digest;
}

static void
check_history(const AppliedPosition *position)
{
	const char *gap;

	PushActiveSnapshot(GetLatestSnapshot());
	gap = history_find_gap(GetActiveSnapshot(), position->floor, NULL, NULL);
	PopActiveSnapshot();
	if (gap != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the history in the received Raft snapshot is incomplete"),
				 errdetail("Reason: %s.", gap),
				 errhint("Call store.verify() to find the corrupt members.")));
}

/* Replace the state, deleting row by row for the sake of those who still read it. */
void
state_copy_install(const AppliedPosition *position, const StateSource *source)
{
	uint64		digest = 0;

	state_machine_inspect();
	for (int part = 0; part < N_STATE_PARTS; part++)
		execute(psprintf("DELETE FROM " STORE_SCHEMA ".%s", parts[part].target));
	for (int i = 0; i < list_length(retention_tables()); i++)
		execute(psprintf("DELETE FROM " STORE_SCHEMA ".%s", retention_table((HistoryKind) i)));
	cluster_data_invalidate();
	CommandCounterIncrement();

	for (int part = STATE_EVENTS - 1; part >= 0; part--)
	{
		source->begin((StatePart) part);
		digest += receive_rows(source, (StatePart) part, position->floor);
	}
	digest += state_machine_auxiliary_digest(SnapshotSelf);
	if (digest != position->digest)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("checksum mismatch in received Raft snapshot"),
				 errdetail("The digest of its resources is %016llx, and %016llx was expected.",
						   (unsigned long long) digest,
						   (unsigned long long) position->digest),
				 errhint("Call store.verify() to find the corrupt members.")));

	history_open();
	for (int part = STATE_EVENTS; part < N_STATE_PARTS; part++)
	{
		source->begin((StatePart) part);
		(void) receive_rows(source, (StatePart) part, position->floor);
	}

	state_machine_move_to(position);
	CommandCounterIncrement();
	check_history(position);
}
