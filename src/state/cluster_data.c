/*-------------------------------------------------------------------------
 *
 * cluster_data.c
 *	  Replicated records that are neither resources nor keys.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/cluster_data.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "base/compat.h"
#include "base/release.h"
#include "executor/spi.h"
#include "kube/hash.h"
#include "state/table/checked_scan.h"
#include "state/state_digest.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"
#include "utils/inval.h"

#define IS_USER_DATA	"pg_catalog.starts_with(section, '" CLUSTER_DATA_USER_PREFIX "')"
#define IS_ACCESS		"pg_catalog.starts_with(section, '" CLUSTER_DATA_ACCESS_PREFIX "')"

/* The section "keys" tells by which rules the keys and their events were classified. */
#define HISTORY_PREFIX	"history."
#define KEYS_SECTION	"keys"
#define IS_HISTORY \
	"(pg_catalog.starts_with(section, '" HISTORY_PREFIX "') OR section = '" KEYS_SECTION "')"

/* Visit the records whose primary key begins with the given columns. */
static void
scan_records(Snapshot snapshot, const Datum *key, int n_columns, ClusterDataVisitor visit,
			 void *arg)
{
	const bool	isnull[CLUSTER_DATA_VALUE] = {false};
	ScanKeyData scan_keys[CLUSTER_DATA_VALUE];
	Relation	table;
	Relation	index;
	TupleTableSlot *slot;
	IndexScanDesc scan;

	table = table_open_existing(table_oid("cluster_data"), AccessShareLock);
	index = index_open(table_primary_key(table), AccessShareLock);
	slot = table_slot_create(table, NULL);
	table_equal_keys(index, n_columns, key, isnull, scan_keys);
	scan = checked_scan_begin(table, index, snapshot, n_columns);
	index_rescan(scan, scan_keys, n_columns, NULL, 0);
	while (checked_scan_next(scan, ForwardScanDirection, slot))
	{
		slot_getallattrs(slot);
		if (!visit(arg, bytes_from_datum(slot->tts_values[CLUSTER_DATA_NAME]),
				   bytes_from_datum(slot->tts_values[CLUSTER_DATA_VALUE])))
			break;
	}
	index_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	index_close(index, AccessShareLock);
	table_close(table, AccessShareLock);
}

void
cluster_data_scan(Snapshot snapshot, const char *section, ClusterDataVisitor visit, void *arg)
{
	Datum		key = CStringGetTextDatum(section);

	scan_records(snapshot, &key, 1, visit, arg);
}

static bool
copy_value(void *arg, Bytes name, Bytes value)
{
	*(Bytes *) arg = bytes_copy(value, CurrentMemoryContext);
	return false;
}

bool
cluster_data_get(Snapshot snapshot, const char *section, Bytes name, Bytes *value)
{
	Datum		key[] = {CStringGetTextDatum(section), bytes_to_datum(name)};

	*value = (Bytes) {NULL, 0};
	scan_records(snapshot, key, lengthof(key), copy_value, value);
	return value->data != NULL;
}

uint64
cluster_data_row_digest(const Datum *values, const bool *isnull)
{
	uint64		digest = 0;

	if (bytes_compare(bytes_from_datum(values[CLUSTER_DATA_SECTION]),
					  bytes_from_string(CLUSTER_DATA_USAGE)) == 0)
		return 0;
	for (int i = 0; i < CLUSTER_DATA_COLUMNS; i++)
	{
		Bytes		column = bytes_from_datum(values[i]);

		digest = digest_bytes(digest, column.data, column.length);
	}
	return digest;
}

/* Set a record's value, or delete it if that is NULL.  Returns whether it existed. */
static bool
write_record(const char *section, Bytes name, const Bytes *value)
{
	TableWriter *writer = table_writer_open(table_oid("cluster_data"), RowExclusiveLock);
	Datum		values[CLUSTER_DATA_COLUMNS] = {CStringGetTextDatum(section), bytes_to_datum(name)};
	bool		isnull[CLUSTER_DATA_COLUMNS] = {false};
	TupleTableSlot *slot = table_writer_find(writer,
											 table_writer_index(writer, "cluster_data_pkey"),
											 values, isnull);
	bool		existed = (slot != NULL);
	bool		is_digested = strcmp(section, CLUSTER_DATA_USAGE) != 0;

	if (value != NULL)
		values[CLUSTER_DATA_VALUE] = bytes_to_datum(*value);
	if (existed)
	{
		slot_getallattrs(slot);
		if (is_digested)
			state_digest_change(cluster_data_row_digest(slot->tts_values, isnull), 0);
		table_writer_settle(slot);
	}
	if (value != NULL && is_digested)
		state_digest_change(0, cluster_data_row_digest(values, isnull));

	if (existed && value != NULL)
		(void) table_writer_update(writer, &slot->tts_tid, values, isnull);
	else if (existed)
		table_writer_delete(writer, &slot->tts_tid);
	else if (value != NULL)
		table_writer_insert(writer, values, isnull);
	table_writer_close(writer);
	return existed;
}

void
cluster_data_put(const char *section, Bytes name, Bytes value)
{
	Assert(name.length <= CLUSTER_DATA_MAX_NAME);
	(void) write_record(section, name, &value);
}

bool
cluster_data_delete(const char *section, Bytes name)
{
	return write_record(section, name, NULL);
}

bool
cluster_data_has_user_data(void)
{
	return table_query_number("SELECT 1::pg_catalog.int8 FROM store.cluster_data WHERE "
							  IS_USER_DATA " LIMIT 1") != 0;
}

bool
cluster_data_is_history(const char *section)
{
	return strncmp(section, HISTORY_PREFIX, strlen(HISTORY_PREFIX)) == 0 ||
		strcmp(section, KEYS_SECTION) == 0;
}

void
cluster_data_forget_cluster(bool keep_history, bool keep_access)
{
	SPI_connect();
	if (SPI_execute(psprintf("DELETE FROM store.cluster_data WHERE NOT " IS_USER_DATA
							 " AND NOT %s AND NOT %s", keep_history ? IS_HISTORY : "false",
							 keep_access ? IS_ACCESS : "false"), false, 0) != SPI_OK_DELETE)
		elog(ERROR, "could not delete from store.cluster_data");
	SPI_finish();
	cluster_data_invalidate();
	CommandCounterIncrement();
}

/* An invalidation needs no lock, and also reaches physical standbys. */
void
cluster_data_invalidate(void)
{
	CacheInvalidateRelcacheByRelid(table_oid("cluster_data"));
}
