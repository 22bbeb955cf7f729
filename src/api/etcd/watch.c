/*-------------------------------------------------------------------------
 *
 * watch.c
 *	  store_internal.etcd_changes(): what changed of the keys, or else what changes next.
 *
 * Like store.watch(): a call reads the history after a revision, or waits for the
 * first change.  Nothing is kept between calls.
 *
 * etcd never cancels a synced watcher, and compacts only when it is told to.  Two rules
 * approximate that.  The change feed, by which store-etcd serves its synced watchers, ignores
 * compactions while the rows exist.  And any other watcher may skip history that retention
 * has discarded, if its range provably did not change there.
 *
 * One revision can have a million events.  A caller that passes a negative max_bytes gets such
 * a revision in parts; see ETCD_CHANGES_FROM().  The change feed does not get a large deletion
 * at all, but only the span of its keys, so that the watchers of other keys are not held up.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/etcd/auth.h"
#include "api/statement_snapshot.h"

#include "api/write/write.h"
#include "catalog/pg_type.h"
#include "base/clock.h"
#include "base/compat.h"
#include "base/freed_memory.h"
#include "common/hashfn.h"
#include "api/etcd/methods.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "ipc/damage.h"
#include "ipc/node_status.h"
#include "ipc/recent_changes.h"
#include "ipc/watchers.h"
#include "miscadmin.h"
#include "state/table/checked_scan.h"
#include "state/cluster_data.h"
#include "state/history/event_history.h"
#include "state/history/history_jump.h"
#include "state/keys/key_history.h"
#include "state/keys/key_request.h"
#include "state/keys/key_stamps.h"
#include "state/keys/key_tombstones.h"
#include "state/keys/large_deletion.h"
#include "storage/lmgr.h"
#include "state/table/segment_ring.h"
#include "state/table/table_writer.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

STORE_FUNCTION(store_etcd_changes);

/* Rows that are fetched at a time. */
#define FETCH_ROWS	256

/* Revisions that one call reads, of those that key_history_revisions() has found. */
#define CHOSEN_REVISIONS	512

/* In parts, a result ends between revisions at the first size, and within one at the second. */
#define BATCH_BYTES	(1024 * 1024)
#define PART_BYTES	(4 * 1024 * 1024)

/* The record that store.import() has written keys. */
#define IMPORT_SECTION	"import"
#define IMPORT_RECORD	bytes_from_string("keys")

typedef struct ChangesRequest
{
	int64		after;
	KeyRange	range;
	bool		is_feed;		/* it waits for changes of all keys */
	Datum		key;			/* with no key: all */
	Datum		end;			/* the first behind the range; with none: it is open */
	bool		has_key;
	bool		has_end;
	int64		max_bytes;		/* 0: no limit */
	bool		in_parts;
	int32		ordinal;		/* events of revision after + 1 to skip */
	int32		next_ordinal;	/* the same for the next call */
	long		timeout_ms;
	int64		newest;			/* revision that the active snapshot sees */
	int64		floor;			/* what was before a change up to here is hidden */
} ChangesRequest;

/*
 * The state after a change is in the next change of the key, or else in the row.  That is
 * searched backward, as in row_find(); an equality would let the planner drop the order.
 * The state before it is that before its revision, in
 * which a transaction that deletes all keys may have put it.
 */
#define BEFORE(column) \
	" CASE WHEN f.key IS NULL THEN e.previous_" column " ELSE f.previous_" column " END"

static const char changes_query[] =
	"SELECT e.revision, e.deleted, e.key,"
	" coalesce(k.value, n.previous_value),"
	" coalesce(k.create_revision, n.previous_create_revision),"
	" coalesce(k.version, n.previous_version), coalesce(k.lease, n.previous_lease),"
	BEFORE("value") "," BEFORE("create_revision") "," BEFORE("mod_revision") ","
	BEFORE("version") "," BEFORE("lease") ", e.ordinal,"
	" coalesce(k.mod_revision, n.previous_mod_revision)"
	" FROM %1$s AS e"
	" LEFT JOIN LATERAL (SELECT * FROM %1$s AS next"
	" WHERE next.key OPERATOR(pg_catalog.=) e.key"
	" AND next.revision OPERATOR(pg_catalog.>=) e.revision"
	" AND (next.revision OPERATOR(pg_catalog.>) e.revision"
	" OR next.ordinal OPERATOR(pg_catalog.>) e.ordinal)"
	" ORDER BY next.revision USING OPERATOR(pg_catalog.<),"
	" next.ordinal USING OPERATOR(pg_catalog.<) LIMIT 1) AS n"
	" ON NOT e.deleted"
	" LEFT JOIN LATERAL (SELECT * FROM store.keys WHERE n.key IS NULL AND NOT e.deleted"
	" AND key OPERATOR(pg_catalog.>=) e.key AND key OPERATOR(pg_catalog.<=) e.key"
	" ORDER BY key USING OPERATOR(pg_catalog.>) LIMIT 1) AS k ON true"
	" LEFT JOIN LATERAL (SELECT * FROM %1$s AS first"
	" WHERE e.previous_mod_revision OPERATOR(pg_catalog.=) e.revision"
	" AND first.key OPERATOR(pg_catalog.=) e.key"
	" AND first.revision OPERATOR(pg_catalog.=) e.revision"
	" ORDER BY first.ordinal USING OPERATOR(pg_catalog.<) LIMIT 1) AS f ON true"
	" WHERE %2$s"
	" AND ($2 IS NULL OR e.key OPERATOR(pg_catalog.>=) $2)"
	" AND ($3 IS NULL OR e.key OPERATOR(pg_catalog.<) $3)"
	" ORDER BY e.revision USING OPERATOR(pg_catalog.<), e.ordinal USING OPERATOR(pg_catalog.<)";

static const char following_events[] = "(e.revision, e.ordinal) OPERATOR(pg_catalog.>=) ($1, $4)"
	" AND e.revision OPERATOR(pg_catalog.<=) $6";
static const char chosen_events[] = "e.revision OPERATOR(pg_catalog.=) ANY ($5)";

enum
{
	CHANGE_REVISION,
	CHANGE_DELETED,
	CHANGE_KEY,
	CHANGE_VALUE,
	CHANGE_CREATE_REVISION,
	CHANGE_VERSION,
	CHANGE_LEASE,
	CHANGE_PREVIOUS,			/* value, create, mod, version, lease */
	CHANGE_ORDINAL = CHANGE_PREVIOUS + 5,
	CHANGE_MOD_REVISION,
	CHANGE_COLUMNS
};

static Bytes
bytes_of(Datum datum, bool isnull)
{
	bytea	   *bytes;

	if (isnull)
		return (Bytes) {"", 0};
	bytes = DatumGetByteaPP(datum);
	return (Bytes) {VARDATA_ANY(bytes), VARSIZE_ANY_EXHDR(bytes)};
}

static Datum
encode_key(const KeyValue *kv)
{
	StringInfoData buf;

	initStringInfo(&buf);
	appendStringInfoSpaces(&buf, VARHDRSZ);
	response_fields_of_key(&buf, kv);
	SET_VARSIZE(buf.data, buf.len);
	return PointerGetDatum(buf.data);
}

/* The query must have found the state that a put wrote, and not a later one or none. */
static void
check_put(const Datum *row, const bool *isnull)
{
	int64		revision = DatumGetInt64(row[CHANGE_REVISION]);

	if (!isnull[CHANGE_MOD_REVISION] && DatumGetInt64(row[CHANGE_MOD_REVISION]) == revision)
		return;
	damage_suspect();
	damage_raise(psprintf("the value that revision " INT64_FORMAT " wrote is missing", revision));
}

/* Return a change, and how many bytes the change takes. */
static Size
return_change(ReturnSetInfo *result, int64 floor, const Datum *row, const bool *row_isnull)
{
	Datum		values[4];
	bool		isnull[4] = {false};
	KeyValue	kv = {.key = bytes_of(row[CHANGE_KEY], false), .value = {"", 0}};
	Size		size;

	values[0] = row[CHANGE_REVISION];
	values[1] = row[CHANGE_DELETED];
	kv.mod_revision = DatumGetInt64(row[CHANGE_REVISION]);
	if (!DatumGetBool(row[CHANGE_DELETED]))
	{
		check_put(row, row_isnull);
		kv.value = bytes_of(row[CHANGE_VALUE], row_isnull[CHANGE_VALUE]);
		kv.create_revision = DatumGetInt64(row[CHANGE_CREATE_REVISION]);
		kv.version = DatumGetInt64(row[CHANGE_VERSION]);
		kv.lease = DatumGetInt64(row[CHANGE_LEASE]);
	}
	values[2] = encode_key(&kv);
	size = VARSIZE(DatumGetPointer(values[2]));

	isnull[3] = row_isnull[CHANGE_PREVIOUS] || DatumGetInt64(row[CHANGE_REVISION]) <= floor;
	if (!isnull[3])
	{
		kv.value = bytes_of(row[CHANGE_PREVIOUS], false);
		kv.create_revision = DatumGetInt64(row[CHANGE_PREVIOUS + 1]);
		kv.mod_revision = DatumGetInt64(row[CHANGE_PREVIOUS + 2]);
		kv.version = DatumGetInt64(row[CHANGE_PREVIOUS + 3]);
		kv.lease = DatumGetInt64(row[CHANGE_PREVIOUS + 4]);
		values[3] = encode_key(&kv);
		size += VARSIZE(DatumGetPointer(values[3]));
	}
	tuplestore_putvalues(result->setResult, result->setDesc, values, isnull);
	return size;
}

/*
 * Find the segment of the history that has all changes after a revision, as the active snapshot
 * sees them; HISTORY_SEGMENTS if there are several.  To look takes a small part of the time in
 * which a query that might read all of them begins.
 */
static int
find_segment(int64 after, int64 newest)
{
	int			found = 0;
	int			n_found = 0;

	for (int i = 0; i < HISTORY_SEGMENTS; i++)
	{
		TableReader reader;

		table_reader_open_between(&reader, segment_oid("key_events", i), GetActiveSnapshot(),
								  after, newest);
		if (table_reader_next(&reader, ForwardScanDirection))
		{
			found = i;
			n_found++;
		}
		table_reader_close(&reader);
	}
	return n_found <= 1 ? found : HISTORY_SEGMENTS;
}

static SPIPlanPtr
prepare_query(int segment, bool is_chosen)
{
	static SPIPlanPtr plans[HISTORY_SEGMENTS + 1][2];
	SPIPlanPtr *plan = &plans[segment][is_chosen];
	Oid			types[] = {INT8OID, BYTEAOID, BYTEAOID, INT4OID, INT8ARRAYOID, INT8OID};
	const char *table = segment == HISTORY_SEGMENTS ? "store.key_events" :
		psprintf("store.key_events_%d", segment);

	if (*plan == NULL)
	{
		*plan = SPI_prepare_cursor(psprintf(changes_query, table,
											is_chosen ? chosen_events : following_events),
								   lengthof(types), types,
								   CURSOR_OPT_GENERIC_PLAN | CURSOR_OPT_FAST_PLAN);
		if (*plan == NULL || SPI_keepplan(*plan) != 0)
			elog(ERROR, "could not prepare a query on the store");
	}
	return *plan;
}

/* Tell whether a result of this size is full.  Within a revision, note where to continue. */
static bool
ends_before(ChangesRequest *request, const Datum *row, int64 size, int64 *last)
{
	if (DatumGetInt64(row[CHANGE_REVISION]) != *last)
		return request->max_bytes > 0 && size >= request->max_bytes;
	if (!request->in_parts || size < PART_BYTES)
		return false;
	request->next_ordinal = DatumGetInt32(row[CHANGE_ORDINAL]);
	(*last)--;
	return true;
}

/*
 * Return the changes after a revision and up to another, as the active snapshot sees them; with
 * an array, only those at its revisions.  False if the limit came first; *last is the revision
 * up to which they are complete then.
 */
static bool
return_changes(ChangesRequest *request, int64 after, int64 upto, ArrayType *chosen,
			   ReturnSetInfo *result, int64 *last)
{
	Datum		args[] = {
		Int64GetDatum(after + 1), request->key, request->end, Int32GetDatum(request->ordinal),
		PointerGetDatum(chosen), Int64GetDatum(upto)
	};
	char		nulls[] = {
		' ', request->has_key ? ' ' : 'n', request->has_end ? ' ' : 'n', ' ', chosen ? ' ' : 'n',
		' '
	};
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "store etcd change",
													  ALLOCSET_DEFAULT_SIZES);
	int64		size = 0;
	bool		is_complete = true;
	Portal		portal;

	portal = SPI_cursor_open(NULL, prepare_query(find_segment(after, request->newest),
												 chosen != NULL), args, nulls, true);
	do
	{
		SPI_cursor_fetch(portal, true, FETCH_ROWS);
		for (uint64 i = 0; i < SPI_processed && is_complete; i++)
		{
			Datum		row[CHANGE_COLUMNS];
			bool		isnull[CHANGE_COLUMNS];
			MemoryContext caller;

			heap_deform_tuple(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, row, isnull);
			is_complete = !ends_before(request, row, size, last);
			if (!is_complete)
				break;
			*last = DatumGetInt64(row[CHANGE_REVISION]);
			caller = MemoryContextSwitchTo(row_context);
			size += (int64) return_change(result, request->floor, row, isnull);
			MemoryContextSwitchTo(caller);
			MemoryContextReset(row_context);
		}
		SPI_freetuptable(SPI_tuptable);
	} while (SPI_processed == FETCH_ROWS && is_complete);
	SPI_cursor_close(portal);
	return is_complete;
}

/*
 * Return the changes after a revision and up to another, or the first of them.  Returns the
 * revision up to which they are complete.
 */
static int64
return_history(ChangesRequest *request, int64 after, int64 upto, ReturnSetInfo *result)
{
	ArrayType  *chosen = NULL;
	int64	   *revisions;
	int64		last = after;
	int			n = -1;
	int			level;

	if (request->has_key && request->in_parts && request->ordinal == 0)
		n = key_history_revisions(GetActiveSnapshot(), &request->range, after, upto, &revisions);
	if (n == 0)
		return upto;
	if (n > CHOSEN_REVISIONS)
	{
		n = CHOSEN_REVISIONS;
		upto = revisions[n - 1];
	}
	if (n > 0)
	{
		Datum		elements[CHOSEN_REVISIONS];

		for (int i = 0; i < n; i++)
			elements[i] = Int64GetDatum(revisions[i]);
		chosen = construct_array(elements, n, INT8OID, sizeof(int64), FLOAT8PASSBYVAL,
								 TYPALIGN_DOUBLE);
	}
	level = api_open_queries();
	checked_scan_prefer();
	if (return_changes(request, after, upto, chosen, result, &last))
		last = upto;
	api_close_queries(level);
	return last;
}

/* Do the same for the change feed, which gets a large deletion as a result of its own. */
static int64
return_feed(ChangesRequest *request, int64 after, int64 upto, ReturnSetInfo *result)
{
	LargeDeletion deletion = {.index = after};
	Datum		values[4] = {0};
	bool		isnull[] = {false, true, false, false};

	do
	{
		if (!large_deletion_after(GetActiveSnapshot(), deletion.index, &deletion))
			return return_history(request, after, upto, result);
	} while (deletion.first_key.length == 0);

	if (deletion.index > after + 1)
		return return_history(request, after, deletion.index - 1, result);
	values[0] = Int64GetDatum(deletion.index);
	values[2] = encode_key(&(KeyValue) {deletion.first_key, {"", 0}});
	values[3] = encode_key(&(KeyValue) {deletion.last_key, {"", 0}});
	tuplestore_putvalues(result->setResult, result->setDesc, values, isnull);
	return deletion.index;
}

/* Refuse a watcher.  The detail is the revision at which it may start again. */
static void
raise_compacted(int64 revision)
{
	ereport(ERROR,
			(errcode(ERRCODE_STORE_GONE),
			 errmsg("%s", ETCD_COMPACTED.message),
			 errdetail(INT64_FORMAT, revision)));
}

static bool
has_imported_keys(void)
{
	Bytes		value;

	return cluster_data_get(SnapshotSelf, IMPORT_SECTION, IMPORT_RECORD, &value);
}

const EtcdError *
etcd_note_import(EtcdCall *call, StringInfo buf)
{
	if (has_imported_keys())
		return NULL;
	return call_write_record(call, IMPORT_SECTION, IMPORT_RECORD, bytes_from_string("t"),
							 bytes_from_string(""));
}

/*
 * Imported keys get new revisions.  A watcher beyond the current revision then most likely
 * knows those of the previous cluster, and would silently miss changes.
 */
static void
check_future(int64 after)
{
	if (!has_imported_keys() || after <= etcd_revision())
		return;
	(void) api_barrier();
	if (after > etcd_revision())
		raise_compacted(etcd_revision());
}

/* What the keys of a range at the compaction revision show of the changes before it. */
typedef struct Evidence
{
	int64		after;
	bool		has_keys;
	bool		has_lost_put;
	Bytes		first_put;		/* the key that was put at after + 1, if any */
} Evidence;

static bool
examine_key(void *arg, const KeyValue *kv)
{
	Evidence   *evidence = arg;

	evidence->has_keys = true;
	if (kv->mod_revision - 1 == evidence->after && evidence->first_put.length == 0)
		evidence->first_put = bytes_copy(kv->key, GetMemoryChunkContext(evidence));
	else if (kv->mod_revision > evidence->after)
		evidence->has_lost_put = true;
	return !evidence->has_lost_put;
}

static bool
return_put(void *arg, const KeyValue *kv)
{
	ReturnSetInfo *result = arg;
	Datum		values[4] = {Int64GetDatum(kv->mod_revision), BoolGetDatum(false), encode_key(kv)};
	bool		isnull[] = {false, false, false, true};

	tuplestore_putvalues(result->setResult, result->setDesc, values, isnull);
	return false;
}

/*
 * Try to prove that a watcher misses nothing if it continues after the compaction revision.
 *
 * A client that has seen no event resumes at the revision of its creation, which is often a put
 * of the watched key.  No other version can precede that one, so the key stands in for its event.
 */
static bool
skip_discarded(const ChangesRequest *request, ReturnSetInfo *result)
{
	AppliedPosition position;
	KeyStore   *keys = etcd_open_reader(GetActiveSnapshot(), &position);
	Evidence   *evidence = palloc0(sizeof(Evidence));
	KeyRange	first = {.end = {"", 0}};
	bool		proven;

	evidence->after = request->after;
	key_store_scan(keys, &request->range, key_store_floor(keys), false, examine_key, evidence);
	first.key = evidence->first_put;
	proven = !evidence->has_lost_put && request->after >= key_stamps_horizon(GetActiveSnapshot()) &&
		((request->range.end.length == 0 && evidence->has_keys && first.key.length == 0) ||
		 key_tombstones_exclude(GetActiveSnapshot(), &request->range, request->after));
	if (proven && first.key.length > 0)
		key_store_scan(keys, &first, key_store_floor(keys), true, return_put, result);
	key_store_close(keys);
	return proven;
}

/* Return the revision after which to read the history.  ERROR if changes may be missing. */
static int64
find_start(const ChangesRequest *request, const AppliedPosition *position, ReturnSetInfo *result)
{
	int64		after = request->after;
	int64		compacted = (int64) position->key_floor;
	bool		by_client = position->key_floor > position->floor;
	bool		rows_exist = after >= Min(compacted, (int64) position->floor) ||
		history_is_complete(HISTORY_OF_KEYS, (uint64) after);

	/* No row can show which lost writes a watcher from before a jump has seen. */
	if (after < compacted)
	{
		int64		base = (int64) history_jump_base(GetActiveSnapshot());

		if (after < base - 1)
			raise_compacted(compacted);

		/* The first revision of a cluster has no event. */
		if (compacted == base)
			return after;
	}
	if (rows_exist && (request->is_feed || after >= compacted - 1))
		return after;

	if (by_client || request->is_feed || request->ordinal > 0 || !skip_discarded(request, result))
		raise_compacted(Max(compacted, after + 2));
	return compacted;
}

/* Serve the change feed from memory, if that has its changes and none is compacted. */
static bool
return_recent(const ChangesRequest *request, ReturnSetInfo *result, int64 *last)
{
	List	   *changes;
	ListCell   *lc;

	if (!request->is_feed || !request->in_parts || request->ordinal > 0 ||
		!recent_changes_read(request->after, &changes))
		return false;
	if (changes != NIL && ((RecentChange *) linitial(changes))->revision <=
		(int64) pg_atomic_read_u64(&progress->floor))
		return false;
	*last = request->after;
	foreach(lc, changes)
	{
		const RecentChange *change = lfirst(lc);
		Datum		values[] = {
			Int64GetDatum(change->revision), BoolGetDatum(change->deleted),
			PointerGetDatum(change->kv), PointerGetDatum(change->previous)
		};
		bool		isnull[] = {false, false, false, change->previous == NULL};

		tuplestore_putvalues(result->setResult, result->setDesc, values, isnull);
		*last = change->revision;
	}
	return true;
}

/* Read changes.  Returns the revision up to which the answer is complete. */
static int64
read_changes(ChangesRequest *request, ReturnSetInfo *result)
{
	StatementScope scope;
	AppliedPosition position;
	int64		last;

	if (return_recent(request, result, &last))
		return last;
	statement_enter(&scope);

	/* TRUNCATE ignores snapshots, so lock the segments first. */
	for (int i = 0; i < HISTORY_SEGMENTS; i++)
		LockRelationOid(segment_oid("key_events", i), AccessShareLock);
	PushActiveSnapshot(GetLatestSnapshot());
	position = state_machine_position(GetActiveSnapshot());
	last = find_start(request, &position, result);
	request->newest = (int64) position.key_revision;
	request->floor = request->is_feed ? 0 : (int64) position.key_floor;
	if (request->newest > last)
		last = (request->is_feed && request->in_parts ? return_feed : return_history)
			(request, last, request->newest, result);
	PopActiveSnapshot();
	statement_leave(&scope);
	return last;
}

/*
 * Read, and wait once if there is nothing.  A wake-up without changes, as after a restart of
 * the workers, ends the call too: its cause would end every further wait at once.
 */
static int64
read_or_wait(ChangesRequest *request, ReturnSetInfo *result)
{
	uint64		deadline = monotonic_ms() + request->timeout_ms;
	uint64		known = pg_atomic_read_u64(&progress->applied_index);
	int64		complete = read_changes(request, result);

	if (complete == request->after && request->next_ordinal == 0 && request->timeout_ms > 0)
	{
		StatementPause pause;
		bool		woken;

		statement_pause(result, &pause);
		woken = watchers_sleep(&known, deadline);
		statement_resume(&pause);
		if (woken)
			complete = read_changes(request, result);
	}
	return complete;
}

static void
parse_arguments(FunctionCallInfo fcinfo, ChangesRequest *request)
{
	KeyRange	range = {{"", 1}, {"", 1}};

	memset(request, 0, sizeof(*request));
	request->after = PG_ARGISNULL(0) ? 0 : Max(PG_GETARG_INT64(0), 0);
	request->has_key = !PG_ARGISNULL(1);
	if (request->has_key)
	{
		range.key = bytes_of(PG_GETARG_DATUM(1), false);
		range.end = bytes_of(PG_ARGISNULL(2) ? (Datum) 0 : PG_GETARG_DATUM(2), PG_ARGISNULL(2));
		request->key = PG_GETARG_DATUM(1);
		request->has_end = key_range_limit(&range, &request->end);
	}
	etcd_check_watch(&range);
	if (request->after < key_policy_history_start(GetUserId(), &range))
		raise_compacted(key_policy_history_start(GetUserId(), &range) + 1);
	request->max_bytes = PG_ARGISNULL(3) ? 0 : PG_GETARG_INT32(3);
	request->in_parts = request->max_bytes < 0;
	if (request->in_parts)
	{
		/* The last part ends with its revision. */
		request->ordinal = (int32) ETCD_CHANGES_FROM(request->max_bytes);
		request->max_bytes = request->ordinal > 0 ? 1 : BATCH_BYTES;
	}
	if (!PG_ARGISNULL(4))
		request->timeout_ms = api_interval_ms(PG_GETARG_INTERVAL_P(4), "timeout");
	request->range = range;
	request->is_feed = !request->has_key && request->timeout_ms > 0;
}

/* Hash what decides who can read which keys; see etcd_wire.h.  No part ever decreases. */
static Datum
access_stamp(void)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	uint64		parts[] = {
		(uint64) MyProcPid, (uint64) MyStartTimestamp, (uint64) PgReloadTime,
		pg_atomic_read_u64(&progress->epoch), key_policy_changes(),
		(uint64) auth_generation(auth_get_state(snapshot))
	};
	uint64		stamp = hash_bytes_extended((const unsigned char *) parts, sizeof(parts), 0);

	UnregisterSnapshot(snapshot);
	return bytes_to_datum((Bytes) {(const char *) &stamp, sizeof(stamp)});
}

/* Tell store-etcd from which revision on no compaction concerns a new watcher. */
const EtcdError *
etcd_begin_watch(EtcdCall *call, StringInfo buf)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());

	response_number(buf, PB_WATCH_UNCOMPACTED,
					(int64) state_machine_position(snapshot).key_floor + 1);
	UnregisterSnapshot(snapshot);
	response_number(buf, PB_WATCH_HISTORY_START,
					client_history_start(call->client, &call->decoded.watch));
	return NULL;
}

/* List those of a stream's ranges that its client can no longer read. */
const EtcdError *
etcd_reauthorize(EtcdCall *call, StringInfo buf)
{
	ProtobufReader reader = protobuf_reader(call->request.data, call->request.length);
	ProtobufField field;
	KeyRange	range = {.end = {"", 0}};
	int64		position = 0;

	if (client_is_unrestricted(call->client))
		return NULL;
	while (protobuf_next(&reader, &field))
	{
		CHECK_FOR_INTERRUPTS();
		if (field.number == PB_RANGE_END)
			range.end = field_bytes(&field);
		if (field.number != PB_RANGE_KEY)
			continue;
		range.key = field_bytes(&field);
		position++;
		if (!client_may(call->client, KEY_USE_READ, &range))
			response_number(buf, PB_REAUTHORIZE_DENIED, position);
		range.end.length = 0;
	}
	return NULL;
}

Datum
store_etcd_changes(PG_FUNCTION_ARGS)
{
	ChangesRequest request;
	ReturnSetInfo *result;
	OwnerScope	scope;
	WatchSet	wanted = watch_set_of(KEYS_AS_KIND, NULL);
	volatile int64 complete = 0;
	Datum		values[4] = {0};
	bool		isnull[4] = {false, true, true, true};

	api_check_serving();
	keep_freed_memory();
	parse_arguments(fcinfo, &request);
	InitMaterializedSRF(fcinfo, 0);
	result = (ReturnSetInfo *) fcinfo->resultinfo;

	owner_enter(&scope);
	if (!request.is_feed)
		check_future(request.after);
	watchers_begin(&wanted);
	PG_TRY();
	{
		complete = read_or_wait(&request, result);
	}
	PG_FINALLY();
	{
		watchers_end();
	}
	PG_END_TRY();
	if (request.in_parts)
		values[3] = access_stamp();
	isnull[3] = !request.in_parts;
	owner_leave(&scope);

	/* The grant may have been revoked during the wait. */
	AcceptInvalidationMessages();
	etcd_check_watch(&request.range);

	values[0] = Int64GetDatum(complete);
	values[2] = DirectFunctionCall1(int4send, Int32GetDatum(request.next_ordinal));
	isnull[2] = request.next_ordinal == 0;
	tuplestore_putvalues(result->setResult, result->setDesc, values, isnull);
	return (Datum) 0;
}
