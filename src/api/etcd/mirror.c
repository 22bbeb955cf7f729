/*-------------------------------------------------------------------------
 *
 * mirror.c
 *	  Refuses writes to a mirrored prefix, except the mirror's own.
 *
 * "storectl mirror" keeps a checkpoint in the key store/mirror:PREFIX, and compares it in each
 * of its transactions.  Any other write under PREFIX would make the copy differ from its source.
 *
 * This is no rule of the state machine.  The session decides by this member's keys, so a write
 * that races with the start of a mirror can pass; the mirror's comparison repairs that.  A refusal
 * is confirmed after a barrier, because clients start right after a cutover, on any member.
 *
 * Without mirrors, a batch costs one index probe.  With them, a key is looked up by its own
 * prefixes, so that a role with many checkpoints cannot slow the writes of others.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/etcd/mirror.h"

#include "access/genam.h"
#include "access/relscan.h"
#include "access/table.h"
#include "base/compat.h"
#include "miscadmin.h"
#include "state/keys/key_history.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

#define RECORDS			"store/mirror:"
#define RECORDS_END		"store/mirror;"
#define RECORDS_LENGTH	(sizeof(RECORDS) - 1)

/* As the view store_internal.mirror_records reads it. */
#define FINISHED		"\"phase\": \"finished\""
#define PARSED_BYTES	8192

static const KeyRange all_records = {{RECORDS, RECORDS_LENGTH}, {RECORDS_END, RECORDS_LENGTH}};

/* The search for a mirror that forbids a write. */
typedef struct Search
{
	KeyStore   *keys;
	List	   *fences;			/* KeyTxn whose comparisons must succeed for the write to happen */
	Bytes		record;			/* found by the last seek() */
} Search;

static Size
common_length(Bytes a, Bytes b)
{
	Size		n = 0;

	while (n < a.length && n < b.length && a.data[n] == b.data[n])
		n++;
	return n;
}

static Bytes
record_key(Bytes prefix)
{
	StringInfoData key;

	initStringInfo(&key);
	appendStringInfoString(&key, RECORDS);
	appendBinaryStringInfo(&key, prefix.data, prefix.length);
	return (Bytes) {key.data, key.len};
}

static Bytes
prefix_of(Bytes record)
{
	Assert(key_range_contains(&all_records, record));
	return (Bytes) {record.data + RECORDS_LENGTH, record.length - RECORDS_LENGTH};
}

/*
 * A mirror's other records have a zero byte after the prefix.  A mirror of all keys leaves out the
 * records, and no other overlaps them, so a checkpoint can always be deleted.
 */
static bool
is_checkpoint(Bytes key)
{
	Bytes		prefix;

	if (!key_range_contains(&all_records, key))
		return false;
	prefix = prefix_of(key);
	return memchr(prefix.data, '\0', prefix.length) == NULL &&
		(prefix.length == 0 ||
		 common_length(prefix, all_records.key) < Min(prefix.length, RECORDS_LENGTH));
}

bool
mirror_reserved_by(Bytes key, KeyRange *reserved)
{
	if (!is_checkpoint(key))
		return false;
	*reserved = key_range_of_prefix(prefix_of(key));
	return true;
}

/* A mirror compares the value of its checkpoint, or requires that there is none yet. */
static bool
is_fenced(const Search *search, Bytes checkpoint)
{
	ListCell   *lc;

	foreach(lc, search->fences)
	{
		const KeyTxn *txn = lfirst(lc);

		for (const KeyCompare *c = txn->compares; c < txn->compares + txn->n_compares; c++)
		{
			if (c->result == COMPARE_EQUAL && c->range.end.length == 0 &&
				(c->target == COMPARE_VALUE || (c->target == COMPARE_VERSION && c->number == 0)) &&
				bytes_compare(c->range.key, checkpoint) == 0)
				return true;
		}
	}
	return false;
}

static bool
note_if_unfinished(void *arg, const KeyValue *kv)
{
	char	   *text = pnstrdup(kv->value.data, Min(kv->value.length, PARSED_BYTES));

	*(bool *) arg = strstr(text, FINISHED) == NULL;
	return false;
}

/*
 * Find the first key of a range in the index, whether or not its row is visible.  A checkpoint
 * changes many times a second, and an old snapshot would make a scan pass all of its versions.
 */
static bool
seek(Search *search, const KeyRange *range)
{
	Relation	table = table_open_existing(table_oid("keys"), AccessShareLock);
	Relation	index = index_open(table_primary_key(table), AccessShareLock);
	ScanKeyData conditions[2];
	int			n_conditions = key_range_conditions(range, conditions);
	IndexScanDesc scan = index_beginscan(table, index, SnapshotAny, NULL, n_conditions, 0, 0);
	bool		found;

	scan->xs_want_itup = true;
	index_rescan(scan, conditions, n_conditions, NULL, 0);
	found = index_getnext_tid(scan, ForwardScanDirection) != NULL;
	if (found)
	{
		bool		isnull;
		Datum		key = index_getattr(scan->xs_itup, 1, scan->xs_itupdesc, &isnull);

		search->record = bytes_copy(bytes_from_datum(key), CurrentMemoryContext);
	}
	index_endscan(scan);
	index_close(index, AccessShareLock);
	table_close(table, AccessShareLock);
	return found;
}

/* Tell whether the record just found exists, and forbids writes under its prefix. */
static bool
record_forbids(const Search *search)
{
	KeyRange	key = {search->record, {"", 0}};
	bool		is_unfinished = false;

	if (is_checkpoint(search->record) && !is_fenced(search, search->record))
		key_store_scan(search->keys, &key, 0, true, note_if_unfinished, &is_unfinished);
	return is_unfinished;
}

/* Look for a mirror whose prefix begins a key.  Each probe rules out at least one length. */
static bool
forbids_key(Search *search, Bytes key)
{
	Bytes		longest = record_key(key);
	KeyRange	range = {
		{longest.data, RECORDS_LENGTH + key_range_contains(&all_records, key)},
		key_successor(longest, CurrentMemoryContext)
	};

	while (range.key.length <= longest.length && seek(search, &range))
	{
		Size		shared = common_length(search->record, longest);

		if (shared == search->record.length && record_forbids(search))
			return true;
		Assert(shared >= range.key.length);
		range.key.length = shared + 1;
	}
	return false;
}

/* Look for a mirror that contains the start of a range, or whose prefix lies in the range. */
static bool
forbids_range(Search *search, const KeyRange *range)
{
	KeyRange	records;

	if (range->end.length == 0)
		return forbids_key(search, range->key);
	if (!key_range_contains(range, range->key))
		return false;			/* it is empty */
	if (forbids_key(search, range->key) ||
		(key_range_contains(&all_records, range->key) &&
		 key_range_contains(range, all_records.end) && forbids_key(search, all_records.end)))
		return true;
	records.key = record_key(range->key);
	records.end = key_range_is_open(range) ? all_records.end : record_key(range->end);
	while (seek(search, &records))
	{
		CHECK_FOR_INTERRUPTS();
		if (record_forbids(search))
			return true;
		records.key = key_successor(search->record, CurrentMemoryContext);
	}
	return false;
}

static bool forbids_txn(Search *search, KeyTxn *txn);

static bool
forbids_any(Search *search, const KeyOp *ops, int n_ops)
{
	for (const KeyOp *op = ops; op < ops + n_ops; op++)
	{
		if ((op->kind == KEY_OP_PUT && forbids_key(search, op->u.put.key)) ||
			(op->kind == KEY_OP_DELETE && forbids_range(search, &op->u.delete.range)) ||
			(op->kind == KEY_OP_TXN && forbids_txn(search, op->u.txn)))
			return true;
	}
	return false;
}

/* Both branches count, as in authorization. */
static bool
forbids_txn(Search *search, KeyTxn *txn)
{
	bool		forbids;

	search->fences = lappend(search->fences, txn);
	forbids = forbids_any(search, txn->success, txn->n_success);
	search->fences = list_delete_last(search->fences);
	return forbids || forbids_any(search, txn->failure, txn->n_failure);
}

static bool
forbids_call(Search *search, EtcdCall *call)
{
	if (call->key_method == KEY_TXN)
		return forbids_txn(search, &call->decoded.txn);
	if (call->key_method == KEY_DELETE_RANGE)
		return forbids_range(search, &call->decoded.delete.range);

	/* An export is in key order, so store.import() writes such keys after their checkpoint. */
	if (!call->is_external && bytes_compare(call->decoded.put.key, all_records.end) >= 0)
		return false;
	return forbids_key(search, call->decoded.put.key);
}

static const EtcdError *
refusal(Bytes prefix)
{
	EtcdError  *error = palloc(sizeof(EtcdError));
	Datum		name = DirectFunctionCall2(binary_encode, bytes_to_datum(prefix),
										   CStringGetTextDatum("escape"));

	error->code = ETCD_FAILED_PRECONDITION;
	error->message = psprintf("prefix \"%.200s\" is a read-only mirror: write to its source, or end"
							  " it with storectl mirror --cutover or --remove",
							  TextDatumGetCString(name));
	return error;
}

/* Unlike a read, a write does not require that this member has caught up, so open no view. */
static bool
seems_forbidden(Search *search, EtcdCall *call)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	bool		forbids;

	search->keys = key_store_open(snapshot, 0, 0);
	forbids = forbids_call(search, call);
	key_store_close(search->keys);
	UnregisterSnapshot(snapshot);
	return forbids;
}

const EtcdError *
etcd_check_mirrors(EtcdCall *call)
{
	Search		search = {0};

	Assert(call->command.len > 0);
	if (call->key_method > KEY_TXN || call->view->has_no_mirrors)
		return NULL;
	call->view->has_no_mirrors = !seek(&search, &all_records);
	if (call->view->has_no_mirrors || !seems_forbidden(&search, call))
		return NULL;
	search.keys = etcd_open_view(call->view, true);
	return forbids_call(&search, call) ? refusal(prefix_of(search.record)) : NULL;
}
