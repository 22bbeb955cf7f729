/*-------------------------------------------------------------------------
 *
 * key_store.c
 *	  The keys of etcd's API: store.keys, its history, and leases.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "storage/key_store.h"

#include "access/detoast.h"
#include "access/genam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/visibilitymap.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "common/compat.h"
#include "executor/spi.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "resource/hash.h"
#include "resource/kubernetes_object.h"
#include "storage/event_history.h"
#include "storage/bufmgr.h"
#include "storage/lease_store.h"
#include "storage/table_writer.h"
#include "storage/tid_cache.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

struct KeyStore
{
	Snapshot	snapshot;
	Relation	keys;
	Relation	index;			/* its primary key */
	int64		revision;
	int64		floor;

	/* for writing; NULL while reading */
	TableWriter *writer;
	KeyChanged	changed;
	MemoryContext row_context;	/* for large values, while they are looked at */
	int64		entry;			/* the index of what is being applied */
	int32		ordinal;		/* changes of it so far */
	const Command *command;
	Size		answer_bytes;	/* of the entry */
	Size		change_bytes;
};

KeyStore *
key_store_open(Snapshot snapshot, int64 revision, int64 floor)
{
	KeyStore   *store = palloc0(sizeof(KeyStore));

	store->snapshot = snapshot;
	store->keys = table_open_existing(table_oid("keys"), AccessShareLock);
	store->index = index_open(table_primary_key(store->keys), AccessShareLock);
	store->revision = revision;
	store->floor = floor;
	return store;
}

KeyStore *
key_store_open_for_writing(int64 revision, int64 floor, KeyChanged changed)
{
	KeyStore   *store = palloc0(sizeof(KeyStore));

	store->snapshot = SnapshotSelf;
	store->writer = table_writer_open(table_oid("keys"), RowExclusiveLock);
	store->keys = table_open_existing(table_oid("keys"), AccessShareLock);
	store->index = table_writer_index(store->writer, "keys_pkey");
	store->revision = revision;
	store->floor = floor;
	store->changed = changed;
	store->row_context = AllocSetContextCreate(CurrentMemoryContext, "store change of a key",
											   ALLOCSET_DEFAULT_SIZES);
	return store;
}

void
key_store_close(KeyStore *store)
{
	if (store->writer != NULL)
		table_writer_close(store->writer);
	else
		index_close(store->index, AccessShareLock);
	table_close(store->keys, NoLock);
	pfree(store);
}

int64
key_store_revision(const KeyStore *store)
{
	return store->revision;
}

int64
key_store_floor(const KeyStore *store)
{
	return store->floor;
}

void
key_store_set_floor(KeyStore *store, int64 floor)
{
	store->floor = floor;
}

/* ------------------------------------------------------------------------
 * Reading
 * ------------------------------------------------------------------------
 */

static void
read_row(const Datum *values, bool with_value, KeyValue *kv)
{
	kv->key = bytes_from_datum(values[KEYS_KEY]);
	kv->value = with_value ? bytes_from_datum(values[KEYS_VALUE]) : (Bytes) {"", 0};
	kv->value_size = toast_raw_datum_size(values[KEYS_VALUE]) - VARHDRSZ;
	kv->create_revision = DatumGetInt64(values[KEYS_CREATE_REVISION]);
	kv->mod_revision = DatumGetInt64(values[KEYS_MOD_REVISION]);
	kv->version = DatumGetInt64(values[KEYS_VERSION]);
	kv->lease = DatumGetInt64(values[KEYS_LEASE]);
}

static void
scan_index(KeyStore *store, Relation index, ScanKey scan_keys, int n_scan_keys,
		   bool with_values, KeyVisitor visit, void *arg)
{
	TupleTableSlot *slot = table_slot_create(store->keys, NULL);
	IndexScanDesc scan = index_beginscan(store->keys, index, store->snapshot, NULL,
										 n_scan_keys, 0);
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "store key",
													  ALLOCSET_DEFAULT_SIZES);
	bool		more = true;

	index_rescan(scan, scan_keys, n_scan_keys, NULL, 0);
	while (more && index_getnext_slot(scan, ForwardScanDirection, slot))
	{
		MemoryContext caller = MemoryContextSwitchTo(row_context);
		KeyValue	kv;

		CHECK_FOR_INTERRUPTS();
		slot_getallattrs(slot);
		read_row(slot->tts_values, with_values, &kv);
		more = visit(arg, &kv);
		MemoryContextSwitchTo(caller);
		MemoryContextReset(row_context);
	}
	MemoryContextDelete(row_context);
	index_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
}

/* Make the conditions of a range; returns how many there are. */
static int
range_keys(const KeyRange *range, ScanKeyData *scan_keys)
{
	int			n = 0;

	if (range->end.length == 0)
		ScanKeyInit(&scan_keys[n++], 1, BTEqualStrategyNumber, F_BYTEAEQ,
					bytes_to_datum(range->key));
	else
	{
		ScanKeyInit(&scan_keys[n++], 1, BTGreaterEqualStrategyNumber, F_BYTEAGE,
					bytes_to_datum(range->key));
		if (!key_range_is_open(range))
			ScanKeyInit(&scan_keys[n++], 1, BTLessStrategyNumber, F_BYTEALT,
						bytes_to_datum(range->end));
	}
	return n;
}

/* Count keys, without a look at rows whose page is known to be visible. */
int64
key_store_count(KeyStore *store, const KeyRange *range, int64 max)
{
	ScanKeyData scan_keys[2];
	int			n_scan_keys = range_keys(range, scan_keys);
	TupleTableSlot *slot = table_slot_create(store->keys, NULL);
	IndexScanDesc scan;
	Buffer		visibility = InvalidBuffer;
	ItemPointer tid;
	int64		count = 0;

	if (store->writer != NULL)
		table_writer_flush(store->writer);
	scan = index_beginscan(store->keys, store->index, store->snapshot, NULL, n_scan_keys, 0);
	index_rescan(scan, scan_keys, n_scan_keys, NULL, 0);
	while ((max == 0 || count < max) &&
		   (tid = index_getnext_tid(scan, ForwardScanDirection)) != NULL)
	{
		CHECK_FOR_INTERRUPTS();
		count += VM_ALL_VISIBLE(store->keys, ItemPointerGetBlockNumber(tid), &visibility) ||
			index_fetch_heap(scan, slot);
	}
	if (BufferIsValid(visibility))
		ReleaseBuffer(visibility);
	index_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	return count;
}

/*
 * As of a revision: what the first change after it found, and what has not changed
 * since.
 */
static const char past_query[] =
	"SELECT * FROM (SELECT DISTINCT ON (key) key, previous_value, previous_create_revision,"
	" previous_mod_revision, previous_version, previous_lease FROM store.key_events"
	" WHERE revision OPERATOR(pg_catalog.>) $3 AND key OPERATOR(pg_catalog.>=) $1"
	" AND ($2 IS NULL OR key OPERATOR(pg_catalog.<) $2) ORDER BY key, revision, ordinal)"
	" AS changed"
	" WHERE previous_mod_revision IS NOT NULL"
	" UNION ALL SELECT key, value, create_revision, mod_revision, version, lease"
	" FROM store.keys WHERE mod_revision OPERATOR(pg_catalog.<=) $3"
	" AND key OPERATOR(pg_catalog.>=) $1 AND ($2 IS NULL OR key OPERATOR(pg_catalog.<) $2)"
	" ORDER BY 1";

bool
key_range_limit(const KeyRange *range, Datum *end)
{
	char	   *next;

	if (range->end.length != 0)
	{
		*end = bytes_to_datum(range->end);
		return !key_range_is_open(range);
	}
	next = palloc0(range->key.length + 1);
	memcpy(next, range->key.data, range->key.length);
	*end = bytes_to_datum((Bytes) {next, range->key.length + 1});
	return true;
}

static void
scan_past(KeyStore *store, const KeyRange *range, int64 revision, bool with_values,
		  KeyVisitor visit, void *arg)
{
	static SPIPlanPtr plan = NULL;
	Oid			types[] = {BYTEAOID, BYTEAOID, INT8OID};
	Datum		args[] = {bytes_to_datum(range->key), (Datum) 0, Int64GetDatum(revision)};
	char		nulls[] = "   ";
	Snapshot	snapshot = store->snapshot;
	bool		more = true;

	if (!key_store_takes_answer(store, KEY_PAST_BYTES))
		return;
	if (!key_range_limit(range, &args[1]))
		nulls[1] = 'n';
	if (store->writer != NULL)
	{
		table_writer_flush(store->writer);
		history_flush(HISTORY_OF_KEYS);
		CommandCounterIncrement();
		snapshot = GetLatestSnapshot();
	}
	SPI_connect();
	if (plan == NULL)
	{
		plan = SPI_prepare(past_query, lengthof(types), types);
		if (plan == NULL || SPI_keepplan(plan) != 0)
			elog(ERROR, "could not prepare a query on the store");
	}
	if (SPI_execute_snapshot(plan, args, nulls, snapshot, InvalidSnapshot, true, false,
							 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the store");
	for (uint64 i = 0; i < SPI_processed && more; i++)
	{
		Datum		values[KEYS_STORED];
		bool		isnull[KEYS_STORED];
		KeyValue	kv;

		heap_deform_tuple(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, values, isnull);
		read_row(values, with_values, &kv);
		more = visit(arg, &kv);
	}
	SPI_finish();
}

void
key_store_scan(KeyStore *store, const KeyRange *range, int64 revision, bool with_values,
			   KeyVisitor visit, void *arg)
{
	if (revision == 0 || revision >= store->revision)
	{
		ScanKeyData scan_keys[2];
		int			n_scan_keys = range_keys(range, scan_keys);

		if (store->writer != NULL)
			table_writer_flush(store->writer);
		scan_index(store, store->index, scan_keys, n_scan_keys, with_values, visit, arg);
	}
	else
		scan_past(store, range, revision, with_values, visit, arg);
}

int64
key_store_newest_change(KeyStore *store, int64 after, int64 upto)
{
	Oid			types[] = {INT8OID, INT8OID};
	Datum		args[] = {Int64GetDatum(after), Int64GetDatum(upto)};
	int64		newest;
	bool		isnull;

	history_flush(HISTORY_OF_KEYS);
	CommandCounterIncrement();
	SPI_connect();
	if (SPI_execute_with_args("SELECT max(revision) FROM store.key_events"
							  " WHERE revision > $1 AND revision <= $2",
							  lengthof(types), types, args, NULL, false, 1) != SPI_OK_SELECT ||
		SPI_processed != 1)
		elog(ERROR, "could not read the history of keys");
	newest = DatumGetInt64(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1,
										 &isnull));
	SPI_finish();
	return isnull ? 0 : newest;
}

/* ------------------------------------------------------------------------
 * Objects of API servers
 * ------------------------------------------------------------------------
 */

/* Open the index of objects, locked; NULL if it has never had an entry. */
static Relation
open_objects(Relation keys)
{
	Oid			oid = get_relname_relid("keys_object", RelationGetNamespace(keys));
	Relation	index = OidIsValid(oid) ? index_open(oid, AccessShareLock) : NULL;

	/* the first block of a btree is no part of the tree */
	if (index == NULL || RelationGetNumberOfBlocks(index) > 1)
		return index;
	index_close(index, AccessShareLock);
	return NULL;
}

bool
key_store_has_objects(void)
{
	Relation	keys;
	Relation	index;

	if (pg_atomic_read_u32(&progress->no_key_objects))
		return false;
	keys = table_open_existing(table_oid("keys"), AccessShareLock);
	index = open_objects(keys);
	if (index != NULL)
		index_close(index, AccessShareLock);
	table_close(keys, AccessShareLock);
	return index != NULL;
}

void
key_store_look_for_objects(void)
{
	pg_atomic_write_u32(&progress->no_key_objects, 0);
	pg_atomic_write_u32(&progress->no_key_objects, !key_store_has_objects());
}

char *
key_store_find_object(const ResourceKey *key)
{
	Relation	keys;
	Relation	index;
	Datum		values[] = {
		CStringGetTextDatum(key->kind),
		key->namespace ? CStringGetTextDatum(key->namespace) : (Datum) 0,
		CStringGetTextDatum(key->name)
	};
	bool		isnull[] = {false, key->namespace == NULL, false};
	ScanKeyData scan_keys[lengthof(values)];
	TupleTableSlot *slot;
	IndexScanDesc scan;
	char	   *origin = NULL;

	if (pg_atomic_read_u32(&progress->no_key_objects))
		return NULL;
	keys = table_open_existing(table_oid("keys"), AccessShareLock);
	index = open_objects(keys);
	if (index == NULL)
	{
		table_close(keys, AccessShareLock);
		return NULL;
	}
	slot = table_slot_create(keys, NULL);
	table_equal_keys(index, lengthof(values), values, isnull, scan_keys);
	PushActiveSnapshot(GetLatestSnapshot());
	scan = index_beginscan(keys, index, GetActiveSnapshot(), NULL, lengthof(values), 0);
	index_rescan(scan, scan_keys, lengthof(values), NULL, 0);
	while (origin == NULL && index_getnext_slot(scan, ForwardScanDirection, slot))
	{
		slot_getallattrs(slot);
		if (strcmp(TextDatumGetCString(slot->tts_values[KEYS_API_GROUP]), key->api_group) == 0)
			origin = TextDatumGetCString(slot->tts_values[KEYS_ORIGIN]);
	}
	index_endscan(scan);
	PopActiveSnapshot();
	ExecDropSingleTupleTableSlot(slot);
	index_close(index, AccessShareLock);
	table_close(keys, AccessShareLock);
	return origin;
}

/* ------------------------------------------------------------------------
 * Leases
 * ------------------------------------------------------------------------
 */

int64
key_store_lease_ttl(KeyStore *store, int64 id)
{
	return lease_store_ttl(store->snapshot, id);
}

void
key_store_scan_lease(KeyStore *store, int64 id, KeyVisitor visit, void *arg)
{
	Oid			oid = get_relname_relid("keys_lease", RelationGetNamespace(store->keys));
	Relation	index = index_open(oid, AccessShareLock);
	ScanKeyData scan_key;

	if (store->writer != NULL)
		table_writer_flush(store->writer);
	ScanKeyInit(&scan_key, 1, BTEqualStrategyNumber, F_INT8EQ, Int64GetDatum(id));
	scan_index(store, index, &scan_key, 1, false, visit, arg);
	index_close(index, AccessShareLock);
}

/* ------------------------------------------------------------------------
 * Writing
 * ------------------------------------------------------------------------
 */

uint64
key_store_row_digest(const Datum *values, const bool *isnull)
{
	KeyValue	kv;
	int64		numbers[5];

	read_row(values, true, &kv);
	numbers[0] = kv.create_revision;
	numbers[1] = kv.mod_revision;
	numbers[2] = kv.version;
	numbers[3] = kv.lease;
	numbers[4] = kv.key.length;
	return digest_bytes(digest_bytes(digest_bytes(0, numbers, sizeof(numbers)),
									 kv.key.data, kv.key.length),
						kv.value.data, kv.value.length);
}

static Datum
text_or_null(const char *text, bool *isnull)
{
	*isnull = (text == NULL);
	return text ? CStringGetTextDatum(text) : (Datum) 0;
}

void
key_store_describe(Datum *values, bool *isnull)
{
	KubernetesIdentity object;

	memset(&isnull[KEYS_ORIGIN], true, KEYS_COLUMNS - KEYS_ORIGIN);
	if (!kubernetes_identify(bytes_from_datum(values[KEYS_KEY]),
							 bytes_from_datum(values[KEYS_VALUE]), &object))
		return;
	if (pg_atomic_read_u32(&progress->no_key_objects))
		pg_atomic_write_u32(&progress->no_key_objects, 0);
	values[KEYS_ORIGIN] = text_or_null(object.origin, &isnull[KEYS_ORIGIN]);
	values[KEYS_API_GROUP] = text_or_null(object.key.api_group, &isnull[KEYS_API_GROUP]);
	values[KEYS_KIND_VERSION] = text_or_null(object.key.version, &isnull[KEYS_KIND_VERSION]);
	values[KEYS_KIND] = text_or_null(object.key.kind, &isnull[KEYS_KIND]);
	values[KEYS_NAMESPACE] = text_or_null(object.key.namespace, &isnull[KEYS_NAMESPACE]);
	values[KEYS_NAME] = text_or_null(object.key.name, &isnull[KEYS_NAME]);
	values[KEYS_UID] = UUIDPGetDatum(memcpy(palloc(UUID_LEN), &object.uid, UUID_LEN));
	isnull[KEYS_UID] = !object.has_uid;
	values[KEYS_GENERATION] = Int64GetDatum(object.generation);
	isnull[KEYS_GENERATION] = false;
	values[KEYS_LABELS] = PointerGetDatum(object.labels);
	isnull[KEYS_LABELS] = (object.labels == NULL);
}

void
key_store_begin_entry(KeyStore *store, int64 index, const Command *command)
{
	store->entry = index;
	store->ordinal = 0;
	store->command = command;
	store->answer_bytes = 0;
	store->change_bytes = 0;
}

const Command *
key_store_command(const KeyStore *store)
{
	return store->command;
}

bool
key_store_takes_answer(KeyStore *store, Size length)
{
	if (store->writer == NULL)
		return true;
	store->answer_bytes += length;
	return !key_store_answer_is_cut(store);
}

bool
key_store_answer_is_cut(const KeyStore *store)
{
	return store->answer_bytes > KEY_ANSWER_BYTES;
}

bool
key_store_takes_change(KeyStore *store, const KeyValue *kv)
{
	store->change_bytes += KEY_CHANGE_BYTES + KEY_NAME_PRICE * kv->key.length + kv->value_size;
	return store->change_bytes <= KEY_CHANGES_BYTES;
}

bool
key_store_has_changed(const KeyStore *store)
{
	return store->ordinal > 0;
}

static uint64
hash_key(Bytes key)
{
	return digest_bytes(0, key.data, key.length);
}

/* Find the row of a key where it was last, or else by the index; NULL if there is none. */
static TupleTableSlot *
locate_row(KeyStore *store, Bytes key)
{
	uint64		hash = hash_key(key);
	Datum		datum = bytes_to_datum(key);
	bool		isnull = false;
	ItemPointerData place;
	TupleTableSlot *slot;

	if (tid_cache_get(hash, &place))
	{
		slot = table_writer_fetch(store->writer, place);
		if (slot != NULL &&
			bytes_compare(bytes_from_datum(slot_getattr(slot, KEYS_KEY + 1, &isnull)), key) == 0)
			return slot;
	}
	slot = table_writer_find(store->writer, store->index, &datum, &isnull);
	if (slot != NULL)
		tid_cache_put(hash, table_writer_found_at(store->writer));
	return slot;
}

/* Find the row of a key, or NULL; copy what it has to *before. */
static TupleTableSlot *
find_row(KeyStore *store, Bytes key, KeyValue *before)
{
	TupleTableSlot *slot = locate_row(store, key);

	if (slot == NULL)
		return NULL;
	slot_getallattrs(slot);
	if (before != NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(store->row_context);

		read_row(slot->tts_values, true, before);
		before->key = bytes_copy(before->key, caller);
		before->value = bytes_copy(before->value, caller);
		MemoryContextSwitchTo(caller);
		MemoryContextReset(store->row_context);
	}
	return slot;
}

bool
key_store_takes_put(KeyStore *store, Bytes key)
{
	TupleTableSlot *slot = locate_row(store, key);
	KeyValue	before = {.key = key};
	bool		isnull;

	if (slot != NULL)
		before.value_size = toast_raw_datum_size(slot_getattr(slot, KEYS_VALUE + 1, &isnull));
	return key_store_takes_change(store, &before);
}

/* Hash a row; large values are fetched for no longer than that takes. */
static uint64
digest_of(KeyStore *store, const Datum *values, const bool *isnull)
{
	MemoryContext caller = MemoryContextSwitchTo(store->row_context);
	uint64		digest = key_store_row_digest(values, isnull);

	MemoryContextSwitchTo(caller);
	MemoryContextReset(store->row_context);
	return digest;
}

/*
 * Tell of a change, and add its event.  What was there goes into it as it lies in the
 * row; which object it is, that of the row after the change says, or else that before it.
 */
static void
add_event(KeyStore *store, const Datum *after, const bool *after_isnull,
		  TupleTableSlot *before, uint64 digest_before, uint64 digest_after)
{
	bool		deleted = (digest_after == 0);
	bool		was_object = before != NULL && !before->tts_isnull[KEYS_KIND];
	const Datum *object = was_object ? before->tts_values : after;
	const bool *object_isnull = was_object ? before->tts_isnull : after_isnull;
	Datum		values[KEY_EVENTS_COLUMNS] = {0};
	bool		isnull[KEY_EVENTS_COLUMNS] = {false};

	if (!deleted && !after_isnull[KEYS_KIND])
	{
		object = after;
		object_isnull = after_isnull;
	}
	store->changed(digest_before, digest_after,
				   object_isnull[KEYS_KIND] ? NULL : TextDatumGetCString(object[KEYS_KIND]),
				   object_isnull[KEYS_NAMESPACE] ? NULL :
				   TextDatumGetCString(object[KEYS_NAMESPACE]));
	values[KEY_EVENTS_REVISION] = Int64GetDatum(store->entry);
	values[KEY_EVENTS_ORDINAL] = Int32GetDatum(store->ordinal++);
	values[KEY_EVENTS_KEY] = after[KEYS_KEY];
	values[KEY_EVENTS_DELETED] = BoolGetDatum(deleted);
	values[KEY_EVENTS_AT] = TimestampTzGetDatum(store->command->time);
	if (before != NULL)
		memcpy(&values[KEY_EVENTS_PREVIOUS], &before->tts_values[KEYS_VALUE],
			   (KEYS_STORED - KEYS_VALUE) * sizeof(Datum));
	else
		memset(&isnull[KEY_EVENTS_PREVIOUS], true, KEYS_STORED - KEYS_VALUE);
	memcpy(&values[KEY_EVENTS_OBJECT], &object[KEYS_ORIGIN],
		   (KEYS_UID - KEYS_ORIGIN) * sizeof(Datum));
	memcpy(&isnull[KEY_EVENTS_OBJECT], &object_isnull[KEYS_ORIGIN], KEYS_UID - KEYS_ORIGIN);
	history_add(HISTORY_OF_KEYS, values, isnull);
	store->revision = store->entry;
}

bool
key_store_put(KeyStore *store, Bytes key, const Bytes *value, const int64 *lease,
			  KeyValue *before)
{
	TupleTableSlot *slot = find_row(store, key, before);
	bool		existed = (slot != NULL);
	Datum		values[KEYS_COLUMNS];
	bool		isnull[KEYS_COLUMNS] = {false};
	MemoryContext caller = CurrentMemoryContext;
	uint64		digest_before = 0;
	uint64		digest_after;

	if (slot != NULL)
	{
		memcpy(values, slot->tts_values, sizeof(values));
		memcpy(isnull, slot->tts_isnull, sizeof(isnull));
		digest_before = digest_of(store, values, isnull);
		values[KEYS_VERSION] = Int64GetDatum(DatumGetInt64(values[KEYS_VERSION]) + 1);
	}
	else
	{
		values[KEYS_KEY] = bytes_to_datum(key);
		values[KEYS_VALUE] = bytes_to_datum((Bytes) {"", 0});
		values[KEYS_CREATE_REVISION] = Int64GetDatum(store->entry);
		values[KEYS_VERSION] = Int64GetDatum(1);
		values[KEYS_LEASE] = Int64GetDatum(0);
	}
	values[KEYS_MOD_REVISION] = Int64GetDatum(store->entry);
	if (value != NULL)
		values[KEYS_VALUE] = bytes_to_datum(*value);
	if (lease != NULL)
		values[KEYS_LEASE] = Int64GetDatum(*lease);
	digest_after = digest_of(store, values, isnull);

	/* (to find out can take as much memory as the value, and more) */
	MemoryContextSwitchTo(store->row_context);
	if (value != NULL)
		key_store_describe(values, isnull);
	MemoryContextSwitchTo(caller);
	add_event(store, values, isnull, slot, digest_before, digest_after);
	if (slot == NULL)
		table_writer_insert(store->writer, values, isnull);
	else
	{
		table_writer_settle(slot);
		if (!table_writer_update(store->writer, &slot->tts_tid, values, isnull))
			tid_cache_forget(hash_key(key));
	}
	MemoryContextReset(store->row_context);
	return existed;
}

bool
key_store_delete(KeyStore *store, Bytes key, KeyValue *before)
{
	TupleTableSlot *slot = find_row(store, key, before);
	bool		existed = (slot != NULL);

	if (existed)
	{
		add_event(store, slot->tts_values, slot->tts_isnull, slot,
				  digest_of(store, slot->tts_values, slot->tts_isnull), 0);
		table_writer_settle(slot);
		table_writer_delete(store->writer, &slot->tts_tid);
	}
	return existed;
}
