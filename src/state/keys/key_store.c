/*-------------------------------------------------------------------------
 *
 * key_store.c
 *	  The keys of etcd's API: store.keys, its history, and leases.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/keys/key_store.h"

#include "access/detoast.h"
#include "access/genam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/visibilitymap.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "ipc/range_counts.h"
#include "ipc/recent_changes.h"
#include "ipc/request.h"
#include "miscadmin.h"
#include "kube/hash.h"
#include "state/table/checked_scan.h"
#include "state/history/event_history.h"
#include "storage/bufmgr.h"
#include "state/keys/key_history.h"
#include "state/keys/key_identity.h"
#include "state/keys/lease_store.h"
#include "state/table/row_lookup.h"
#include "state/table/table_writer.h"
#include "state/resources/tid_cache.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

/* A historical scan consults the history for this many current keys at a time. */
#define WINDOW_KEYS		512

/* An estimate reads one row in so many. */
#define SAMPLE_STEP		61

/* Smaller counts are not worth remembering. */
#define REMEMBERED_KEYS	100

/* The apply worker reports progress to the waiting session after this many keys. */
#define PROGRESS_KEYS	64

struct KeyStore
{
	Snapshot	snapshot;
	Relation	keys;
	Relation	index;			/* its primary key */
	TupleTableSlot *found;		/* by locate_row() */
	int64		revision;
	int64		floor;

	/* for writing; NULL while reading */
	TableWriter *writer;
	KeyChanged	changed;
	MemoryContext row_context;	/* for large values, while they are looked at */
	int64		entry;			/* the index of what is being applied */
	int32		ordinal;		/* changes of it so far */
	const Command *command;
	TupleTableSlot *visited;	/* the row that a scan is at */
	int64		answer_budget;	/* left for the entry; negative: exceeded */
	int64		change_budget;
};

KeyStore *
key_store_open(Snapshot snapshot, int64 revision, int64 floor)
{
	KeyStore   *store = palloc0(sizeof(KeyStore));

	store->snapshot = snapshot;
	store->keys = table_open_existing(table_oid("keys"), AccessShareLock);
	store->index = index_open(table_primary_key(store->keys), AccessShareLock);
	store->found = table_slot_create(store->keys, NULL);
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
	store->found = table_slot_create(store->keys, NULL);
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
	ExecDropSingleTupleTableSlot(store->found);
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

bool
key_range_limit(const KeyRange *range, Datum *end)
{
	if (range->end.length != 0)
	{
		*end = bytes_to_datum(range->end);
		return !key_range_is_open(range);
	}
	*end = bytes_to_datum(key_successor(range->key, CurrentMemoryContext));
	return true;
}

/* A scan in progress. */
typedef struct KeyScan
{
	KeyStore   *store;
	bool		with_values;
	KeyVisitor	visit;
	void	   *arg;
	bool		is_stopped;		/* by the visitor */
	uint64		n_visited;
	MemoryContext row_context;

	/* for a past revision */
	int64		revision;
	KeyHistory *history;		/* NULL: the current state is read */
	bool		has_former;
	Datum		former[KEYS_STORED];	/* the next key from the history */
} KeyScan;

static void
visit_row(KeyScan *scan, const Datum *values)
{
	MemoryContext caller = MemoryContextSwitchTo(scan->row_context);
	KeyValue	kv;

	read_row(values, scan->with_values, &kv);
	scan->is_stopped = !scan->visit(scan->arg, &kv);
	MemoryContextSwitchTo(caller);
	MemoryContextReset(scan->row_context);
	if (scan->store->command != NULL && ++scan->n_visited % PROGRESS_KEYS == 0)
		request_note_progress(&scan->store->command->request);
}

/* Visit the keys from the history that precede a row, or all of them if it is NULL. */
static void
visit_former(KeyScan *scan, const Datum *row)
{
	while (scan->has_former && !scan->is_stopped &&
		   (row == NULL ||
			DatumGetBool(DirectFunctionCall2(bytealt, scan->former[KEYS_KEY], row[KEYS_KEY]))))
	{
		visit_row(scan, scan->former);
		scan->has_former = key_history_next(scan->history, scan->former);
	}
}

/* Begin an index scan that sees what the batch has written so far. */
static IndexScanDesc
begin_scan(KeyStore *store, Relation index, ScanKey conditions, int n_conditions)
{
	IndexScanDesc scan;

	if (store->writer != NULL)
		table_writer_flush(store->writer);
	scan = checked_scan_begin(store->keys, index, store->snapshot, n_conditions);
	index_rescan(scan, conditions, n_conditions, NULL, 0);
	return scan;
}

static IndexScanDesc
begin_range_scan(KeyStore *store, const KeyRange *range)
{
	ScanKeyData conditions[2];
	int			n_conditions = key_range_conditions(range, conditions);

	return begin_scan(store, store->index, conditions, n_conditions);
}

/* Visit the rows of an index scan, merged with the history if there is one, and end it. */
static void
run_scan(KeyScan *scan, IndexScanDesc rows)
{
	TupleTableSlot *slot = table_slot_create(scan->store->keys, NULL);

	scan->row_context = AllocSetContextCreate(CurrentMemoryContext, "store key",
											  ALLOCSET_DEFAULT_SIZES);
	while (!scan->is_stopped && checked_scan_next(rows, ForwardScanDirection, slot))
	{
		CHECK_FOR_INTERRUPTS();
		slot_getsomeattrs(slot, KEYS_STORED);
		visit_former(scan, slot->tts_values);
		scan->store->visited = slot;
		if (!scan->is_stopped &&
			(scan->history == NULL ||
			 DatumGetInt64(slot->tts_values[KEYS_MOD_REVISION]) <= scan->revision))
			visit_row(scan, slot->tts_values);
	}
	visit_former(scan, NULL);
	scan->store->visited = NULL;
	MemoryContextDelete(scan->row_context);
	index_endscan(rows);
	ExecDropSingleTupleTableSlot(slot);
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
	KeyRange	range = {key, {"", 0}};
	ItemPointerData place;
	IndexScanDesc scan;
	bool		isnull;
	bool		found;

	if (store->writer != NULL)
		table_writer_flush(store->writer);
	if (tid_cache_get(hash, &place) &&
		row_fetch(store->keys, place, store->snapshot, store->writer != NULL, store->found) &&
		bytes_compare(bytes_from_datum(slot_getattr(store->found, KEYS_KEY + 1, &isnull)),
					  key) == 0)
		return store->found;

	scan = begin_range_scan(store, &range);
	found = row_find(scan, store->found, &place);
	index_endscan(scan);
	if (!found)
		return NULL;
	tid_cache_put(hash, place);
	return store->found;
}

static void
visit_key(KeyScan *scan, Bytes key)
{
	TupleTableSlot *slot = locate_row(scan->store, key);

	if (slot == NULL)
		return;
	scan->row_context = AllocSetContextCreate(CurrentMemoryContext, "store key",
											  ALLOCSET_DEFAULT_SIZES);
	slot_getsomeattrs(slot, KEYS_STORED);
	scan->store->visited = slot;
	visit_row(scan, slot->tts_values);
	scan->store->visited = NULL;
	MemoryContextDelete(scan->row_context);
}

static bool
is_past(const KeyStore *store, int64 revision)
{
	return revision > 0 && revision < store->revision;
}

static KeyHistory *
open_history(KeyStore *store, const KeyRange *range, int64 revision)
{
	if (store->writer != NULL)
		history_flush(HISTORY_OF_KEYS);
	return key_history_open(store->snapshot, range, revision, store->revision);
}

/* Shorten a range to its first WINDOW_KEYS index entries; false if it has fewer. */
static bool
cut_window(KeyStore *store, KeyRange *range)
{
	IndexScanDesc scan;
	int			n = 0;
	bool		isnull;

	if (range->end.length == 0)
		return false;
	scan = begin_range_scan(store, range);
	while (n < WINDOW_KEYS && index_getnext_tid(scan, ForwardScanDirection) != NULL)
		n++;
	if (n == WINDOW_KEYS)
		range->end = key_successor(bytes_from_datum(index_getattr(scan->xs_itup, 1,
																  scan->xs_itupdesc, &isnull)),
								   CurrentMemoryContext);
	index_endscan(scan);
	return n == WINDOW_KEYS;
}

/*
 * Scan at a past revision.  In search of the next change, the history's index would be read to
 * the end of the range; windows keep that in proportion to the keys visited.
 */
static void
scan_past(KeyScan *scan, const KeyRange *range)
{
	KeyRange	window = *range;
	bool		more = key_store_takes_answer(scan->store, KEY_PAST_BYTES);

	while (more && !scan->is_stopped)
	{
		more = cut_window(scan->store, &window);
		scan->history = open_history(scan->store, &window, scan->revision);
		scan->has_former = key_history_next(scan->history, scan->former);
		run_scan(scan, begin_range_scan(scan->store, &window));
		key_history_close(scan->history);
		window = (KeyRange) {window.end, range->end};
	}
}

void
key_store_scan(KeyStore *store, const KeyRange *range, int64 revision, bool with_values,
			   KeyVisitor visit, void *arg)
{
	KeyScan		scan = {store, with_values, visit, arg, .revision = revision};

	if (is_past(store, revision))
		scan_past(&scan, range);
	else if (range->end.length == 0)
		visit_key(&scan, range->key);
	else
		run_scan(&scan, begin_range_scan(store, range));
}

/* Count keys, without a look at rows on all-visible pages.  The scan's pin keeps VACUUM away. */
static int64
count_keys(KeyStore *store, const KeyRange *range, int64 revision)
{
	TupleTableSlot *slot = table_slot_create(store->keys, NULL);
	IndexScanDesc scan = begin_range_scan(store, range);
	Buffer		visibility = InvalidBuffer;
	ItemPointer tid;
	int64		count = 0;

	while ((tid = index_getnext_tid(scan, ForwardScanDirection)) != NULL)
	{
		CHECK_FOR_INTERRUPTS();
		count += VM_ALL_VISIBLE(store->keys, ItemPointerGetBlockNumber(tid), &visibility) ||
			checked_scan_fetch(scan, slot);
	}
	if (BufferIsValid(visibility))
		ReleaseBuffer(visibility);
	index_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	if (is_past(store, revision))
	{
		KeyHistory *history = open_history(store, range, revision);

		count -= key_history_growth(history);
		key_history_close(history);
	}
	return count;
}

int64
key_store_count(KeyStore *store, const KeyRange *range, int64 revision)
{
	KeyRange	skipped = {.end = range->key};
	int64		count;

	/* The apply worker's state is not committed, so it shares no counts. */
	if (store->writer != NULL)
	{
		if (!key_store_takes_answer(store, is_past(store, revision) ? KEY_PAST_BYTES : 0))
			return 0;
		count = count_keys(store, range, revision);
		(void) key_store_takes_answer(store, count * KEY_COUNT_BYTES);
		return count;
	}
	if (!is_past(store, revision))
		revision = store->revision;
	count = range_counts_find(revision, range, &skipped.key);
	if (count >= 0 && bytes_compare(skipped.key, range->key) == 0)
		return count;
	if (count >= 0 && key_range_contains(range, range->key))
		count -= count_keys(store, &skipped, revision);
	else
		count = count_keys(store, range, revision);
	if (count >= REMEMBERED_KEYS)
		range_counts_add(revision, range, count);
	return count;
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
 * Leases
 * ------------------------------------------------------------------------
 */

int64
key_store_lease_ttl(KeyStore *store, int64 id)
{
	return lease_store_ttl(store->snapshot, id);
}

/* Begin a scan of a lease's keys.  The caller closes its index. */
static IndexScanDesc
begin_lease_scan(KeyStore *store, int64 id)
{
	Oid			oid = get_relname_relid("keys_lease", RelationGetNamespace(store->keys));
	ScanKeyData scan_key;

	ScanKeyInit(&scan_key, 1, BTEqualStrategyNumber, F_INT8EQ, Int64GetDatum(id));
	return begin_scan(store, index_open(oid, AccessShareLock), &scan_key, 1);
}

void
key_store_scan_lease(KeyStore *store, int64 id, KeyVisitor visit, void *arg)
{
	IndexScanDesc rows = begin_lease_scan(store, id);
	Relation	index = rows->indexRelation;
	KeyScan		scan = {store, false, visit, arg};

	run_scan(&scan, rows);
	index_close(index, AccessShareLock);
}

/* Get a copy of the first key of a lease in a direction. */
static bool
find_lease_end(KeyStore *store, int64 id, ScanDirection direction, Bytes *key)
{
	TupleTableSlot *slot = table_slot_create(store->keys, NULL);
	IndexScanDesc scan = begin_lease_scan(store, id);
	Relation	index = scan->indexRelation;
	bool		found = checked_scan_next(scan, direction, slot);
	bool		isnull;

	if (found)
		*key = bytes_copy(bytes_from_datum(slot_getattr(slot, KEYS_KEY + 1, &isnull)),
						  CurrentMemoryContext);
	index_endscan(scan);
	index_close(index, AccessShareLock);
	ExecDropSingleTupleTableSlot(slot);
	return found;
}

bool
key_store_span_lease(KeyStore *store, int64 id, KeyRange *span)
{
	if (!find_lease_end(store, id, ForwardScanDirection, &span->key) ||
		!find_lease_end(store, id, BackwardScanDirection, &span->end))
		return false;
	span->end = key_successor(span->end, CurrentMemoryContext);
	return true;
}

KeyUsage
key_store_estimate(KeyStore *store, const KeyRange *range, int64 lease)
{
	TupleTableSlot *slot = table_slot_create(store->keys, NULL);
	IndexScanDesc scan = range != NULL ? begin_range_scan(store, range) :
		begin_lease_scan(store, lease);
	Relation	index = scan->indexRelation;
	KeyUsage	usage = {0};
	int64		key_bytes = 0;	/* of the last sample */

	for (; index_getnext_tid(scan, ForwardScanDirection) != NULL; usage.keys++)
	{
		CHECK_FOR_INTERRUPTS();
		if ((usage.keys < SAMPLE_STEP || usage.keys % SAMPLE_STEP == 0) &&
			checked_scan_fetch(scan, slot))
		{
			KeyValue	kv;

			slot_getsomeattrs(slot, KEYS_STORED);
			read_row(slot->tts_values, false, &kv);
			key_bytes = key_usage(&kv).bytes;
		}
		usage.bytes += key_bytes;
	}
	index_endscan(scan);
	if (range == NULL)
		index_close(index, AccessShareLock);
	ExecDropSingleTupleTableSlot(slot);
	return usage;
}

/* ------------------------------------------------------------------------
 * Writing
 * ------------------------------------------------------------------------
 */

static uint64
digest_key(const KeyValue *kv)
{
	int64		numbers[] = {
		kv->create_revision, kv->mod_revision, kv->version, kv->lease, kv->key.length
	};

	return digest_bytes(digest_bytes(digest_bytes(0, numbers, sizeof(numbers)),
									 kv->key.data, kv->key.length),
						kv->value.data, kv->value.length);
}

uint64
key_store_row_digest(const Datum *values, const bool *isnull)
{
	KeyValue	kv;

	read_row(values, true, &kv);
	return digest_key(&kv);
}

void
key_store_begin_entry(KeyStore *store, int64 index, const Command *command)
{
	store->entry = index;
	store->ordinal = 0;
	store->command = command;
	store->answer_budget = KEY_ANSWER_BYTES;
	store->change_budget = KEY_CHANGES_BYTES;
}

void
key_store_lift_limits(KeyStore *store)
{
	store->answer_budget = store->change_budget = PG_INT64_MAX;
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
	store->answer_budget -= length;
	return !key_store_answer_is_cut(store);
}

bool
key_store_answer_is_cut(const KeyStore *store)
{
	return store->answer_budget < 0;
}

bool
key_store_takes_change(KeyStore *store, const KeyValue *kv)
{
	store->change_budget -= KEY_CHANGE_BYTES + KEY_NAME_PRICE * kv->key.length + kv->value_size;
	return store->change_budget >= 0;
}

bool
key_store_has_changed(const KeyStore *store)
{
	return store->ordinal > 0;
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
key_store_object_stamps(KeyStore *store, Bytes key, int64 *revision, pg_uuid_t *uid)
{
	TupleTableSlot *slot = find_row(store, key, NULL);

	if (slot == NULL || slot->tts_isnull[KEYS_KIND])
		return false;
	*revision = DatumGetInt64(slot->tts_values[KEYS_MOD_REVISION]);
	*uid = slot->tts_isnull[KEYS_UID] ? (pg_uuid_t) {0} :
		*DatumGetUUIDP(slot->tts_values[KEYS_UID]);
	return true;
}

KeyValue
key_store_peek(KeyStore *store, Bytes key)
{
	TupleTableSlot *slot = locate_row(store, key);
	KeyValue	kv = {0};

	if (slot != NULL)
	{
		slot_getsomeattrs(slot, KEYS_STORED);
		read_row(slot->tts_values, false, &kv);
	}
	kv.key = key;
	return kv;
}

/* Report a change to the digests and the watchers.  Either row can be NULL. */
static void
announce(KeyStore *store, const Datum *before, const Datum *after, const char *kind,
		 const char *namespace)
{
	KeyValue	previous = {0};
	KeyValue	kv = {.value = {"", 0}, .mod_revision = store->entry};

	if (before != NULL)
		read_row(before, true, &previous);
	kv.key = previous.key;
	if (after != NULL)
		read_row(after, true, &kv);
	store->changed(&(KeyChange) {
		kv.key, before ? digest_key(&previous) : 0, after ? digest_key(&kv) : 0,
		key_growth(&previous, &kv), kind, namespace, store->entry
	});
	recent_changes_add(store->revision, &kv, before ? &previous : NULL);
}

/*
 * Tell of a change, and add its event.  What was there goes into it as it lies in the
 * row; which object it is, that of the row after the change says, or else that before it.
 */
static void
add_event(KeyStore *store, const Datum *after, const bool *after_isnull,
		  TupleTableSlot *before, bool deleted)
{
	bool		was_object = before != NULL && !before->tts_isnull[KEYS_KIND];
	const Datum *object = was_object ? before->tts_values : after;
	const bool *object_isnull = was_object ? before->tts_isnull : after_isnull;
	Datum		values[KEY_EVENTS_COLUMNS] = {0};
	bool		isnull[KEY_EVENTS_COLUMNS] = {false};

	if (!deleted && !after_isnull[KEYS_KIND] &&
		key_identity_covers(&after[KEYS_ORIGIN], &after_isnull[KEYS_ORIGIN],
							&object[KEYS_ORIGIN], &object_isnull[KEYS_ORIGIN]))
	{
		object = after;
		object_isnull = after_isnull;
	}
	announce(store, before ? before->tts_values : NULL, deleted ? NULL : after,
			 object_isnull[KEYS_KIND] ? NULL : TextDatumGetCString(object[KEYS_KIND]),
			 object_isnull[KEYS_NAMESPACE] ? NULL : TextDatumGetCString(object[KEYS_NAMESPACE]));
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

static void
update_row(KeyStore *store, Bytes key, TupleTableSlot *slot, Datum *values, bool *isnull)
{
	table_writer_settle(slot);
	if (!table_writer_update(store->writer, &slot->tts_tid, values, isnull))
		tid_cache_put(hash_key(key), table_writer_found_at(store->writer));
}

bool
key_store_put(KeyStore *store, Bytes key, const Bytes *value, const int64 *lease,
			  KeyValue *before)
{
	TupleTableSlot *slot = find_row(store, key, before);
	bool		existed = (slot != NULL);
	Datum		values[KEYS_COLUMNS];
	bool		isnull[KEYS_COLUMNS] = {false};
	MemoryContext caller = MemoryContextSwitchTo(store->row_context);

	if (slot != NULL)
	{
		memcpy(values, slot->tts_values, sizeof(values));
		memcpy(isnull, slot->tts_isnull, sizeof(isnull));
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
	if (value != NULL)
		key_identity_describe(values, isnull);
	add_event(store, values, isnull, slot, false);
	MemoryContextSwitchTo(caller);
	if (slot == NULL)
		table_writer_insert(store->writer, values, isnull);
	else
		update_row(store, key, slot, values, isnull);
	MemoryContextReset(store->row_context);
	return existed;
}

void
key_store_restamp(KeyStore *store, const KeyStamps *stamps)
{
	TupleTableSlot *slot = find_row(store, stamps->key, NULL);
	Datum		values[KEYS_COLUMNS];
	bool		isnull[KEYS_COLUMNS];
	MemoryContext caller;

	if (slot == NULL || DatumGetInt64(slot->tts_values[KEYS_MOD_REVISION]) != stamps->expected)
		return;
	memcpy(values, slot->tts_values, sizeof(values));
	memcpy(isnull, slot->tts_isnull, sizeof(isnull));
	values[KEYS_CREATE_REVISION] = Int64GetDatum(stamps->create_revision);
	values[KEYS_MOD_REVISION] = Int64GetDatum(stamps->mod_revision);
	values[KEYS_VERSION] = Int64GetDatum(stamps->version);
	caller = MemoryContextSwitchTo(store->row_context);
	store->changed(&(KeyChange) {
		stamps->key, key_store_row_digest(slot->tts_values, isnull),
		key_store_row_digest(values, isnull)
	});
	MemoryContextSwitchTo(caller);
	update_row(store, stamps->key, slot, values, isnull);
	MemoryContextReset(store->row_context);
}

void
key_store_delete_visited(KeyStore *store)
{
	TupleTableSlot *slot = store->visited;

	slot_getallattrs(slot);
	add_event(store, slot->tts_values, slot->tts_isnull, slot, true);
	table_writer_settle(slot);
	table_writer_delete(store->writer, &slot->tts_tid);
}
