/*-------------------------------------------------------------------------
 *
 * table_writer.c
 *	  Rows in and out of the store's own tables, below the executor.
 *
 * The store writes the same few tables all day, in shapes it knows at compile
 * time.  Parsing, planning and starting an executor per row would cost more
 * than the rows.  So rows go straight to the table access method and the
 * indexes: as COPY does for inserts (copyfrom.c), as the apply worker of
 * logical replication does for changes by key (execReplication.c).
 *
 * What this leaves out of an INSERT or UPDATE:
 *
 * - Constraints.  NOT NULL and CHECK are not evaluated; the writer is trusted
 *	 to know its tables.  Unique indexes do their work.
 * - Triggers, ours that keep users away among them.  A replicated table must
 *	 be the same on every member, so a local trigger has no say in it.
 * - Rules, row security, privileges.  Users have none of them to offer here.
 *
 * Indexes that users added are maintained, too, but apart from ours, because
 * they may fail (user_index.h).  The table is in no range table, so an update
 * cannot say which columns it changed, and every index is given the hint that its
 * key did not: which is true of ours (nothing updates a key), and for others costs
 * at most a look for duplicates when a leaf page is full.
 *
 * No BulkInsertState: its ring of buffers is there to keep bulk loads from
 * flooding the buffer pool, but what we write is read again at once.
 *
 * Only the access method adds and initializes pages.  Another process may insert
 * into a page as soon as the file has it, without taking the extension lock.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "state/table/checked_scan.h"
#include "state/integrity/index_check.h"
#include "state/table/table_writer.h"

#include "access/detoast.h"
#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/stratnum.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "executor/executor.h"
#include "executor/spi.h"
#include "ipc/node_status.h"
#include "state/table/table_shape.h"
#include "storage/bufmgr.h"
#include "state/table/row_lookup.h"
#include "state/table/user_index.h"
#include "state/table/write_behind.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

/* As many rows, or bytes, as COPY gathers. */
#define MAX_GATHERED_ROWS	1000
#define MAX_GATHERED_BYTES	65535

struct TableWriter
{
	Relation	rel;
	int			n_columns;		/* as the store knows them; see table_shape.h */
	EState	   *estate;			/* its query context holds all of this */
	ResultRelInfo *info;		/* with the store's own indexes, open */
	Bitmapset  *used_indexes;	/* of those, the ones with an insertion so far */
	UserIndexes *user_indexes;	/* NULL: there are none */
	bool		is_segment;

	/* rows gathered: the first n_rows of the slots made so far */
	int			n_slots;
	int			n_rows;
	Size		n_bytes;

	TupleTableSlot *changed;	/* for update; NULL until needed */

	/* find: a scan of the index it was last used with, or NULL */
	TupleTableSlot *found;
	ItemPointerData root;		/* see table_writer_found_at() */
	IndexScanDesc scan;
	TupleTableSlot *slots[MAX_GATHERED_ROWS];	/* the last field: not zeroed */
};

static uint64 dead_bytes;

static void
report_dropped(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the extension was dropped")));
}

Oid
table_oid(const char *name)
{
	Oid			namespace = get_namespace_oid(STORE_SCHEMA, true);
	Oid			table = InvalidOid;

	if (OidIsValid(namespace))
		table = get_relname_relid(name, namespace);
	if (!OidIsValid(table))
		report_dropped();
	return table;
}

Relation
table_open_existing(Oid table, LOCKMODE lockmode)
{
	Relation	rel = try_table_open(table, lockmode);
	const char *difference;

	if (rel == NULL)
		report_dropped();
	difference = shape_difference(rel);
	if (difference != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_TABLE_DEFINITION),
				 errmsg_internal("%s", difference),
				 errdetail("The store reads and writes its tables by the position of their columns."),
				 errhint("Undo what was done to the table.")));
	checked_scan_attach_toast(rel);
	return rel;
}

/*
 * Ask the relcache once it has read the indexes; its function for this differs
 * between versions.
 */
Oid
table_primary_key(Relation table)
{
	if (!table->rd_indexvalid)
		list_free(RelationGetIndexList(table));
	return table->rd_pkindex;
}

/* Tell whether an index is the store's, or built by REINDEX CONCURRENTLY to replace one. */
static bool
is_own_index(Relation table, Oid index)
{
	char	   *name;
	char	   *suffix;

	if (index == table_primary_key(table))
		return true;
	name = get_rel_name(index);
	suffix = name ? strstr(name, "_cc") : NULL;
	if (suffix != NULL)
		*suffix = '\0';
	return name != NULL && shape_has_index(RelationGetRelationName(table), name);
}

/* Do as ExecOpenIndices(), but with the indexes of users apart. */
static void
open_indexes(TableWriter *writer)
{
	ResultRelInfo *info = writer->info;
	List	   *indexes = RelationGetIndexList(writer->rel);
	List	   *others = NIL;
	ListCell   *lc;

	info->ri_NumIndices = 0;
	info->ri_IndexRelationDescs = palloc(list_length(indexes) * sizeof(Relation));
	info->ri_IndexRelationInfo = palloc(list_length(indexes) * sizeof(IndexInfo *));
	foreach(lc, indexes)
	{
		Oid			oid = lfirst_oid(lc);
		int			i = info->ri_NumIndices;

		if (!is_own_index(writer->rel, oid))
		{
			others = lappend_oid(others, oid);
			continue;
		}
		info->ri_IndexRelationDescs[i] = index_open(oid, RowExclusiveLock);
		info->ri_IndexRelationInfo[i] = BuildIndexInfo(info->ri_IndexRelationDescs[i]);
		info->ri_NumIndices++;
	}
	writer->user_indexes = others == NIL ? NULL : user_indexes_open(writer->rel, others);
}

TableWriter *
table_writer_open(Oid table, LOCKMODE lockmode)
{
	Relation	rel = table_open_existing(table, lockmode);
	EState	   *estate = CreateExecutorState();
	MemoryContext oldcontext = MemoryContextSwitchTo(estate->es_query_cxt);
	TableWriter *writer;

	writer = palloc(sizeof(TableWriter));
	memset(writer, 0, offsetof(TableWriter, slots));
	writer->rel = rel;
	writer->n_columns = shape_width(rel);
	writer->estate = estate;
	writer->info = makeNode(ResultRelInfo);
	InitResultRelInfo(writer->info, rel, 0, NULL, 0);
	open_indexes(writer);

	MemoryContextSwitchTo(oldcontext);
	return writer;
}

TableWriter *
table_writer_open_segment(Oid table)
{
	TableWriter *writer = table_writer_open(table, RowExclusiveLock);

	writer->is_segment = true;
	return writer;
}

void
table_writer_close(TableWriter *writer)
{
	Relation	rel = writer->rel;
	EState	   *estate = writer->estate;

	table_writer_flush(writer);
	if (writer->scan != NULL)
		index_endscan(writer->scan);
	if (writer->user_indexes != NULL)
		user_indexes_close(writer->user_indexes);
	ExecCloseIndices(writer->info);
	ExecResetTupleTable(estate->es_tupleTable, false);
	FreeExecutorState(estate);
	table_close(rel, NoLock);
}

void
table_inspect(Oid table)
{
	TableWriter *writer = table_writer_open(table, RowExclusiveLock);

	user_indexes_recall(writer->rel);
	user_statistics_check(writer->rel);
	table_writer_close(writer);
}

void
table_check_writable(Oid table)
{
	TableWriter *writer = table_writer_open(table, RowExclusiveLock);

	for (int n = 0; n < writer->info->ri_NumIndices; n++)
	{
		if (writer->info->ri_IndexRelationDescs[n]->rd_index->indisvalid)
			index_check_gin_links(writer->info->ri_IndexRelationDescs[n]);
	}
	table_writer_close(writer);
}

static void
truncate_table(const char *only, const char *name)
{
	table_writer_close(table_writer_open(table_oid(name), RowExclusiveLock));
	SPI_connect();
	if (SPI_execute(psprintf("TRUNCATE %s" STORE_SCHEMA ".%s", only, name), false, 0) < 0)
		elog(ERROR, "could not empty table \"%s\"", name);
	SPI_finish();
}

void
table_truncate(const char *name)
{
	truncate_table("", name);
}

void
table_truncate_only(const char *name)
{
	truncate_table("ONLY ", name);
}

int64
table_query_number(const char *query)
{
	bool		isnull = true;
	Datum		value = (Datum) 0;

	SPI_connect();
	if (SPI_execute(query, true, 1) != SPI_OK_SELECT)
		elog(ERROR, "could not read the store's tables");
	if (SPI_processed == 1)
		value = SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull);
	SPI_finish();
	return isnull ? 0 : DatumGetInt64(value);
}

void
table_reindex(Oid table)
{
	const char *name = get_rel_name(table);

	/* Users' indexes that cannot be built go out of service first. */
	table_inspect(table);
	SPI_connect();
	if (SPI_execute(psprintf("REINDEX TABLE " STORE_SCHEMA ".%s", name), false, 0) < 0)
		elog(ERROR, "could not reindex table \"%s\"", name);
	SPI_finish();
}

static TupleTableSlot *
make_slot(TableWriter *writer)
{
	MemoryContext oldcontext = MemoryContextSwitchTo(writer->estate->es_query_cxt);
	TupleTableSlot *slot;

	slot = table_slot_create(writer->rel, &writer->estate->es_tupleTable);
	MemoryContextSwitchTo(oldcontext);
	return slot;
}

/* Make the slot hold a copy of the row, with nulls for dropped columns behind the store's. */
static void
fill_slot(TableWriter *writer, TupleTableSlot *slot, Datum *values, bool *isnull)
{
	int			n_dropped = slot->tts_tupleDescriptor->natts - writer->n_columns;

	ExecClearTuple(slot);
	memcpy(slot->tts_values, values, writer->n_columns * sizeof(Datum));
	memcpy(slot->tts_isnull, isnull, writer->n_columns * sizeof(bool));
	memset(slot->tts_isnull + writer->n_columns, true, n_dropped * sizeof(bool));
	ExecStoreVirtualTuple(slot);
	ExecMaterializeSlot(slot);
}

/*
 * Add a row to one of the store's own indexes.  An update keeps its unique keys, so they are not
 * checked: the check would visit every version of the row that an old snapshot retains.
 */
static void
insert_index_entry(TableWriter *writer, int n, TupleTableSlot *slot, bool update)
{
	Relation	index = writer->info->ri_IndexRelationDescs[n];
	IndexInfo  *info = writer->info->ri_IndexRelationInfo[n];
	ExprContext *context = GetPerTupleExprContext(writer->estate);
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];

	context->ecxt_scantuple = slot;
	if (info->ii_Predicate != NIL && info->ii_PredicateState == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(writer->estate->es_query_cxt);

		/* The relcache has planned the expression already. */
		info->ii_PredicateState = ExecInitQual(info->ii_Predicate, NULL);
		MemoryContextSwitchTo(caller);
	}
	if (!info->ii_ReadyForInserts || !ExecQual(info->ii_PredicateState, context))
		return;
	if (!bms_is_member(n, writer->used_indexes))
	{
		MemoryContext caller = MemoryContextSwitchTo(writer->estate->es_query_cxt);

		index_check_gin_start(index);
		writer->used_indexes = bms_add_member(writer->used_indexes, n);
		MemoryContextSwitchTo(caller);
	}
	FormIndexDatum(info, slot, writer->estate, values, isnull);
	(void) index_insert(index, values, isnull, &slot->tts_tid, writer->rel,
						info->ii_Unique && !update ? UNIQUE_CHECK_YES : UNIQUE_CHECK_NO, update,
						info);
}

/*
 * Make the index entries of rows in the table, in the per-tuple context, which
 * the caller resets.
 */
static void
insert_index_entries(TableWriter *writer, TupleTableSlot **slots, int n_rows,
					 bool update, bool only_summarizing)
{
	for (int n = 0; n < writer->info->ri_NumIndices; n++)
	{
		if (only_summarizing && !IS_SUMMARIZING(writer->info->ri_IndexRelationInfo[n]))
			continue;
		for (int i = 0; i < n_rows; i++)
			insert_index_entry(writer, n, slots[i], update);
	}
	if (writer->user_indexes != NULL)
		user_indexes_insert(writer->user_indexes, slots, n_rows, update, only_summarizing);
}

void
table_writer_insert(TableWriter *writer, Datum *values, bool *isnull)
{
	TupleTableSlot *slot;

	if (writer->n_rows == writer->n_slots)
		writer->slots[writer->n_slots++] = make_slot(writer);
	slot = writer->slots[writer->n_rows++];
	fill_slot(writer, slot, values, isnull);
	writer->n_bytes += heap_compute_data_size(RelationGetDescr(writer->rel),
											  slot->tts_values, slot->tts_isnull);

	if (writer->n_rows == MAX_GATHERED_ROWS ||
		writer->n_bytes >= MAX_GATHERED_BYTES)
		table_writer_flush(writer);
}

void
table_writer_flush(TableWriter *writer)
{
	EState	   *estate = writer->estate;
	MemoryContext oldcontext;

	if (writer->n_rows == 0)
		return;

	/* The table access method may leave things in the current context. */
	oldcontext = MemoryContextSwitchTo(GetPerTupleMemoryContext(estate));
	table_multi_insert(writer->rel, writer->slots, writer->n_rows,
					   GetCurrentCommandId(true), writer->is_segment ? TABLE_INSERT_SKIP_FSM : 0,
					   NULL);
	for (int i = 0; i < writer->n_rows; i++)
	{
		ItemPointer tid = &writer->slots[i]->tts_tid;

		if (ItemPointerGetOffsetNumber(tid) == FirstOffsetNumber)
			write_behind(writer->rel, ItemPointerGetBlockNumber(tid), writer->is_segment);
	}
	insert_index_entries(writer, writer->slots, writer->n_rows, false, false);
	for (int i = 0; i < writer->n_rows; i++)
		ExecClearTuple(writer->slots[i]);
	MemoryContextSwitchTo(oldcontext);
	ResetPerTupleExprContext(estate);

	writer->n_rows = 0;
	writer->n_bytes = 0;
}

void
table_writer_settle(TupleTableSlot *slot)
{
	bool		isnull;
	Datum		xmin = slot_getsysattr(slot, MinTransactionIdAttributeNumber, &isnull);

	if (TransactionIdIsCurrentTransactionId(DatumGetTransactionId(xmin)))
		CommandCounterIncrement();
}

uint64
table_writer_dead_bytes(void)
{
	return dead_bytes + pg_atomic_read_u64(&progress->dead_bytes);
}

void
table_writer_share_dead_bytes(void)
{
	pg_atomic_fetch_add_u64(&progress->dead_bytes, (int64) dead_bytes);
	dead_bytes = 0;
}

/* Count a row that is about to be replaced or deleted, with its TOAST values. */
static void
count_dead_row(TableWriter *writer, ItemPointer tid)
{
	TupleDesc	desc = RelationGetDescr(writer->rel);
	HeapTupleData row = {.t_self = *tid};
	Buffer		buffer;

	if (writer->rel->rd_tableam != GetHeapamTableAmRoutine() ||
		!heap_fetch(writer->rel, SnapshotAny, &row, &buffer, false))
		return;
	dead_bytes += row.t_len;
	for (int i = 0; i < desc->natts && HeapTupleHasExternal(&row); i++)
	{
		bool		isnull;
		Datum		value = heap_getattr(&row, i + 1, desc, &isnull);

		if (!isnull && TupleDescAttr(desc, i)->attlen == -1 &&
			VARATT_IS_EXTERNAL(DatumGetPointer(value)))
			dead_bytes += toast_datum_size(value);
	}
	ReleaseBuffer(buffer);
}

bool
table_writer_update(TableWriter *writer, ItemPointer tid,
					Datum *values, bool *isnull)
{
	EState	   *estate = writer->estate;
	MemoryContext oldcontext;
	TU_UpdateIndexes update_indexes;

	table_writer_flush(writer);
	if (writer->changed == NULL)
		writer->changed = make_slot(writer);
	fill_slot(writer, writer->changed, values, isnull);

	oldcontext = MemoryContextSwitchTo(GetPerTupleMemoryContext(estate));
	count_dead_row(writer, tid);
	simple_table_tuple_update(writer->rel, tid, writer->changed,
							  GetActiveSnapshot(), &update_indexes);
	if (update_indexes != TU_None)
		insert_index_entries(writer, &writer->changed, 1, true,
							 UPDATE_ONLY_SUMMARIZING(update_indexes));
	MemoryContextSwitchTo(oldcontext);
	ResetPerTupleExprContext(estate);
	writer->root = writer->changed->tts_tid;
	ExecClearTuple(writer->changed);
	return update_indexes == TU_None || UPDATE_ONLY_SUMMARIZING(update_indexes);
}

void
table_writer_delete(TableWriter *writer, ItemPointer tid)
{
	table_writer_flush(writer);
	count_dead_row(writer, tid);
	simple_table_tuple_delete(writer->rel, tid, GetActiveSnapshot());
}

Relation
table_writer_index(TableWriter *writer, const char *name)
{
	for (int i = 0; i < writer->info->ri_NumIndices; i++)
	{
		Relation	index = writer->info->ri_IndexRelationDescs[i];

		if (index->rd_index->indisvalid &&
			strcmp(RelationGetRelationName(index), name) == 0)
			return index;
	}
	ereport(ERROR,
			(errcode(ERRCODE_UNDEFINED_OBJECT),
			 errmsg("index \"%s\" of table \"%s.%s\" does not exist",
					name, STORE_SCHEMA, RelationGetRelationName(writer->rel))));
}

static RegProcedure
equality_of(Oid type)
{
	switch (type)
	{
		case TEXTOID:
			return F_TEXTEQ;
		case INT8OID:
			return F_INT8EQ;
		case BYTEAOID:
			return F_BYTEAEQ;
		case BOOLOID:
			return F_BOOLEQ;
		case UUIDOID:
			return F_UUID_EQ;
		default:
			elog(ERROR, "no key of the store is of type %u", type);
	}
}

void
table_equal_keys(Relation index, int n_keys, const Datum *values, const bool *isnull,
				 ScanKeyData *keys)
{
	for (int i = 0; i < n_keys; i++)
	{
		if (isnull[i])
			ScanKeyEntryInitialize(&keys[i], SK_ISNULL | SK_SEARCHNULL, i + 1, InvalidStrategy,
								   InvalidOid, InvalidOid, InvalidOid, (Datum) 0);
		else
			ScanKeyEntryInitialize(&keys[i], 0, i + 1, BTEqualStrategyNumber, InvalidOid,
								   index->rd_indcollation[i],
								   equality_of(index->rd_opcintype[i]), values[i]);
	}
}

/*
 * Empty the slot for the row to find, and unpin its page, which nothing could
 * prune else for HOT updates.
 */
static void
clear_found(TableWriter *writer)
{
	if (writer->found == NULL)
		writer->found = make_slot(writer);
	ExecClearTuple(writer->found);
}

TupleTableSlot *
table_writer_find(TableWriter *writer, Relation index, Datum *keys, bool *isnull)
{
	ScanKeyData arguments[INDEX_MAX_KEYS];
	int			n_keys = IndexRelationGetNumberOfKeyAttributes(index);
	MemoryContext oldcontext;
	bool		found;

	table_writer_flush(writer);
	clear_found(writer);

	/*
	 * The scan is kept because making one costs as much as a lookup.  It
	 * allocates what it needs when it first needs it, wherever that is, so
	 * that must be where the scan itself is.
	 */
	oldcontext = MemoryContextSwitchTo(writer->estate->es_query_cxt);
	if (writer->scan != NULL && writer->scan->indexRelation != index)
	{
		index_endscan(writer->scan);
		writer->scan = NULL;
	}
	if (writer->scan == NULL)
		writer->scan = checked_scan_begin(writer->rel, index, SnapshotSelf, n_keys);
	table_equal_keys(index, n_keys, keys, isnull, arguments);
	index_rescan(writer->scan, arguments, n_keys, NULL, 0);
	found = row_find(writer->scan, writer->found, &writer->root);
	MemoryContextSwitchTo(oldcontext);
	return found ? writer->found : NULL;
}

ItemPointerData
table_writer_found_at(TableWriter *writer)
{
	return writer->root;
}

TupleTableSlot *
table_writer_fetch(TableWriter *writer, ItemPointerData root)
{
	table_writer_flush(writer);
	clear_found(writer);
	return row_fetch(writer->rel, root, SnapshotSelf, true, writer->found) ? writer->found : NULL;
}

static void
open_for_reading(TableReader *reader, Oid table, Snapshot snapshot)
{
	memset(reader, 0, sizeof(TableReader));
	reader->table = table_open_existing(table, AccessShareLock);
	reader->slot = table_slot_create(reader->table, NULL);
	reader->snapshot = snapshot ? snapshot : GetLatestSnapshot();
	if (IsMVCCSnapshot(reader->snapshot))
		reader->snapshot = RegisterSnapshot(reader->snapshot);
}

void
table_reader_open(TableReader *reader, Oid table, Snapshot snapshot)
{
	open_for_reading(reader, table, snapshot);
	reader->pages = table_beginscan_strat(reader->table, reader->snapshot, 0, NULL, true, false);
	reader->row_context = AllocSetContextCreate(CurrentMemoryContext, "store row",
												ALLOCSET_DEFAULT_SIZES);
}

static void
open_ordered(TableReader *reader, Oid table, Snapshot snapshot, ScanKey keys, int n_keys)
{
	open_for_reading(reader, table, snapshot);
	reader->primary_key = index_open(table_primary_key(reader->table), AccessShareLock);
	reader->ordered = checked_scan_begin(reader->table, reader->primary_key, reader->snapshot,
										 n_keys);
	index_rescan(reader->ordered, keys, n_keys, NULL, 0);
}

void
table_reader_open_all(TableReader *reader, Oid table, Snapshot snapshot)
{
	open_ordered(reader, table, snapshot, NULL, 0);
}

void
table_reader_open_at(TableReader *reader, Oid table, Snapshot snapshot, uint64 from)
{
	ScanKeyData key;

	ScanKeyInit(&key, 1, BTGreaterEqualStrategyNumber, F_INT8GE, Int64GetDatum((int64) from));
	open_ordered(reader, table, snapshot, &key, 1);
}

void
table_reader_open_between(TableReader *reader, Oid table, Snapshot snapshot, int64 after,
						  int64 upto)
{
	ScanKeyData keys[2];

	ScanKeyInit(&keys[0], 1, BTGreaterStrategyNumber, F_INT8GT, Int64GetDatum(after));
	ScanKeyInit(&keys[1], 1, BTLessEqualStrategyNumber, F_INT8LE, Int64GetDatum(upto));
	open_ordered(reader, table, snapshot, keys, lengthof(keys));
}

void
table_reader_open_below(TableReader *reader, Oid table, Snapshot snapshot, uint64 limit)
{
	ScanKeyData key;

	ScanKeyInit(&key, 1, BTLessStrategyNumber, F_INT8LT, Int64GetDatum((int64) limit));
	open_ordered(reader, table, snapshot, &key, 1);
}

bool
table_reader_next(TableReader *reader, ScanDirection direction)
{
	if (reader->row_context != NULL)
		MemoryContextReset(reader->row_context);
	if (reader->pages != NULL ?
		!table_scan_getnextslot(reader->pages, direction, reader->slot) :
		!checked_scan_next(reader->ordered, direction, reader->slot))
		return false;
	slot_getallattrs(reader->slot);
	return true;
}

void
table_reader_close(TableReader *reader)
{
	if (reader->pages != NULL)
	{
		table_endscan(reader->pages);
		MemoryContextDelete(reader->row_context);
	}
	else
	{
		index_endscan(reader->ordered);
		index_close(reader->primary_key, AccessShareLock);
	}
	if (IsMVCCSnapshot(reader->snapshot))
		UnregisterSnapshot(reader->snapshot);
	ExecDropSingleTupleTableSlot(reader->slot);
	table_close(reader->table, AccessShareLock);
}
