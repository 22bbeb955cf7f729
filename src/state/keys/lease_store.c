/*-------------------------------------------------------------------------
 *
 * lease_store.c
 *	  The etcd leases: store.leases.
 *
 * The static variables below cache table contents for the apply worker.  That exits
 * when a transaction of its own aborts and when another process has replaced the
 * tables, so only the deletion worker can outdate them.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/keys/lease_store.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "base/compat.h"
#include "ipc/lease_clock.h"
#include "kube/hash.h"
#include "state/table/checked_scan.h"
#include "state/cluster_data.h"
#include "state/state_digest.h"
#include "state/table/table_writer.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#define DIGEST_SECTION	"digest"
#define DIGEST_RECORD	bytes_from_string("leases")

typedef struct RoleCount
{
	Bytes		role;			/* hash key */
	int64		n_leases;
} RoleCount;

static HTAB *role_counts = NULL;
static int64 n_all_leases = -1; /* -1: not counted yet */
static bool known_digested = false;

/* Count the leases with this value in an index, and get a 64-bit column of the last one. */
static int64
find_leases(Snapshot snapshot, const char *index_name, Datum value, int column, int64 *result)
{
	Relation	leases = table_open_existing(table_oid("leases"), AccessShareLock);
	Relation	index = index_open(get_relname_relid(index_name, RelationGetNamespace(leases)),
								   AccessShareLock);
	TupleTableSlot *slot = table_slot_create(leases, NULL);
	IndexScanDesc scan;
	ScanKeyData scan_key;
	bool		isnull = false;
	int64		n = 0;

	table_equal_keys(index, 1, &value, &isnull, &scan_key);
	scan = checked_scan_begin(leases, index, snapshot, 1);
	index_rescan(scan, &scan_key, 1, NULL, 0);
	for (; checked_scan_next(scan, ForwardScanDirection, slot); n++)
		*result = DatumGetInt64(slot_getattr(slot, column + 1, &isnull));
	index_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	index_close(index, AccessShareLock);
	table_close(leases, AccessShareLock);
	return n;
}

int64
lease_store_ttl(Snapshot snapshot, int64 id)
{
	int64		ttl = -1;

	(void) find_leases(snapshot, "leases_pkey", Int64GetDatum(id), LEASES_TTL, &ttl);
	return ttl;
}

TimestampTz
lease_store_granted_at(int64 id)
{
	TimestampTz time = DT_NOBEGIN;

	(void) find_leases(SnapshotSelf, "leases_pkey", Int64GetDatum(id), LEASES_GRANTED_AT, &time);
	return time;
}

bool
lease_store_is_digested(Snapshot snapshot)
{
	Bytes		value;

	return cluster_data_get(snapshot, DIGEST_SECTION, DIGEST_RECORD, &value);
}

uint64
lease_store_row_digest(const Datum *values, const bool *isnull)
{
	int64		numbers[] = {
		DatumGetInt64(values[LEASES_ID]), DatumGetInt64(values[LEASES_TTL]),
		DatumGetTimestampTz(values[LEASES_GRANTED_AT])
	};
	Bytes		role = bytes_from_datum(values[LEASES_ROLE]);

	return digest_bytes(digest_bytes(0, numbers, sizeof(numbers)), role.data, role.length);
}

static bool
is_digested(void)
{
	if (!known_digested)
		known_digested = lease_store_is_digested(SnapshotSelf);
	return known_digested;
}

void
lease_store_begin_digest(void)
{
	if (is_digested())
		return;
	cluster_data_put(DIGEST_SECTION, DIGEST_RECORD, bytes_from_string(""));
	state_digest_change(0, state_digest_of_table("leases", SnapshotSelf, lease_store_row_digest));
}

static uint32
hash_role(const void *key, Size size)
{
	const Bytes *role = (const Bytes *) key;

	return (uint32) digest_bytes(0, role->data, role->length);
}

static int
compare_roles(const void *a, const void *b, Size size)
{
	return bytes_compare(*(const Bytes *) a, *(const Bytes *) b);
}

/* Find a role's counter.  Its rows are counted on first use only. */
static RoleCount *
role_count(Bytes role)
{
	RoleCount  *count;
	bool		found;
	int64		ttl;

	if (role_counts == NULL)
	{
		HASHCTL		control = {
			.keysize = sizeof(Bytes), .entrysize = sizeof(RoleCount),
			.hash = hash_role, .match = compare_roles
		};

		role_counts = hash_create("store leases by role", 16, &control,
								  HASH_ELEM | HASH_FUNCTION | HASH_COMPARE);
	}
	count = hash_search(role_counts, &role, HASH_ENTER, &found);
	if (!found)
	{
		count->role = bytes_copy(role, TopMemoryContext);
		count->n_leases = find_leases(SnapshotSelf, "leases_role", bytes_to_datum(role),
									  LEASES_TTL, &ttl);
	}
	return count;
}

int64
lease_store_count(Bytes role)
{
	return role_count(role)->n_leases;
}

bool
lease_store_is_full(void)
{
	if (n_all_leases < 0)
	{
		TableReader reader;

		CommandCounterIncrement();
		table_reader_open(&reader, table_oid("leases"), NULL);
		for (n_all_leases = 0; table_reader_next(&reader, ForwardScanDirection);)
			n_all_leases++;
		table_reader_close(&reader);
	}
	return n_all_leases >= LEASE_CLOCK_SIZE;
}

void
lease_store_forget_counts(void)
{
	HASH_SEQ_STATUS scan;
	RoleCount  *count;

	n_all_leases = -1;
	if (role_counts == NULL)
		return;
	hash_seq_init(&scan, role_counts);
	while ((count = hash_seq_search(&scan)) != NULL)
		pfree(unconstify(char *, count->role.data));
	hash_destroy(role_counts);
	role_counts = NULL;
}

static void
insert_row(Datum *values)
{
	TableWriter *writer = table_writer_open(table_oid("leases"), RowExclusiveLock);
	bool		isnull[LEASES_COLUMNS] = {false};

	role_count(bytes_from_datum(values[LEASES_ROLE]))->n_leases++;
	if (n_all_leases >= 0)
		n_all_leases++;
	if (is_digested())
		state_digest_change(0, lease_store_row_digest(values, isnull));
	lease_clock_start(DatumGetInt64(values[LEASES_ID]), DatumGetInt64(values[LEASES_TTL]));
	table_writer_insert(writer, values, isnull);
	table_writer_close(writer);
}

/* Delete a lease that exists, and copy its row into values. */
static void
delete_row(int64 id, Datum *values)
{
	TableWriter *writer = table_writer_open(table_oid("leases"), RowExclusiveLock);
	Datum		key = Int64GetDatum(id);
	bool		isnull[LEASES_COLUMNS] = {false};
	TupleTableSlot *slot = table_writer_find(writer, table_writer_index(writer, "leases_pkey"),
											 &key, isnull);
	Bytes		role;

	if (slot == NULL)
		elog(ERROR, "lease " INT64_FORMAT " does not exist", id);
	slot_getallattrs(slot);
	memcpy(values, slot->tts_values, LEASES_COLUMNS * sizeof(Datum));
	role = bytes_from_datum(values[LEASES_ROLE]);
	values[LEASES_ROLE] = bytes_to_datum(role);
	role_count(role)->n_leases--;
	if (n_all_leases > 0)
		n_all_leases--;
	if (is_digested())
		state_digest_change(lease_store_row_digest(values, isnull), 0);
	table_writer_settle(slot);
	table_writer_delete(writer, &slot->tts_tid);
	table_writer_close(writer);
}

void
lease_store_add(const GrantRequest *grant, TimestampTz time)
{
	Datum		values[] = {
		Int64GetDatum(grant->id), Int64GetDatum(grant->ttl), TimestampTzGetDatum(time),
		bytes_to_datum(grant->role)
	};

	insert_row(values);
}

void
lease_store_remove(int64 id)
{
	Datum		values[LEASES_COLUMNS];

	delete_row(id, values);
	lease_clock_forget(id);
}
