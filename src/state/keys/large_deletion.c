/*-------------------------------------------------------------------------
 *
 * large_deletion.c
 *	  Deletions of many keys, beside other writes.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/keys/large_deletion.h"

#include "access/xact.h"
#include "ipc/recent_changes.h"
#include "port/pg_bswap.h"
#include "state/cluster_data.h"
#include "state/history/event_history.h"
#include "state/keys/frozen_keys.h"
#include "state/keys/key_quota.h"
#include "state/keys/lease_store.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#define PENDING_SECTION	"deletion.pending"
#define OUTCOME_SECTION	"deletion.outcome"
#define KEPT_OUTCOMES	8

/* A deletion is large from so many bytes on, counting KEY_CHANGE_BYTES for each key. */
#define LARGE_BYTES		(2 * 1024 * 1024)

/* The gap has one entry for so many of these bytes, which take longer than a typical write. */
#define BYTES_PER_ENTRY	8192

#define TEND_KEYS		16

/* Fields of a KEY_SCHEDULE request, and the further ones of the pending record. */
enum
{
	PB_METHOD = 1,
	PB_REQUEST,
	PB_GAP,
	PB_INDEX,
	PB_TIME,
	PB_REVISION,
	N_PENDING_FIELDS
};

/* Fields of an outcome.  Its name is the index, big-endian. */
enum
{
	PB_ANSWER = 1,
	PB_FIRST_KEY,
	PB_LAST_KEY,
	N_OUTCOME_FIELDS
};

static struct
{
	MemoryContext context;
	uint64		index;			/* 0: none is pending */
	Command		command;		/* with the time, method and request */
	int64		revision;		/* when it was scheduled */
	DeletionScope scope;
}			pending;

/* The execution of the pending request. */
static struct
{
	void		(*tend) (void);
	uint64		n_keys;
	uint64		digest;
	StringInfoData first_key;
	StringInfoData last_key;
	Bytes		answer;
}			run;

static const Bytes no_name = {"", 0};

/* ------------------------------------------------------------------------
 * Which requests
 * ------------------------------------------------------------------------
 */

static bool add_txn(DeletionScope *scope, KeyTxn *txn);

/* Previous values would make the outcome too large to keep, and have a low limit anyway. */
static bool
add_delete(DeletionScope *scope, DeleteRequest *request)
{
	scope->deleted = lappend(scope->deleted, &request->range);
	return !request->prev_kv;
}

/* Puts and reads depend on more than keys: on leases, quotas and compactions. */
static bool
add_ops(DeletionScope *scope, KeyOp *ops, int n_ops)
{
	for (int i = 0; i < n_ops; i++)
	{
		if (ops[i].kind == KEY_OP_DELETE ? !add_delete(scope, &ops[i].u.delete) :
			ops[i].kind != KEY_OP_TXN || !add_txn(scope, ops[i].u.txn))
			return false;
	}
	return true;
}

static bool
add_txn(DeletionScope *scope, KeyTxn *txn)
{
	for (int i = 0; i < txn->n_compares; i++)
		scope->compared = lappend(scope->compared, &txn->compares[i].range);
	return add_ops(scope, txn->success, txn->n_success) &&
		add_ops(scope, txn->failure, txn->n_failure);
}

/* Find the scope of a request; false if it cannot be scheduled. */
static bool
find_scope(uint64 method, Bytes request, DeletionScope *scope)
{
	DeleteRequest *delete = palloc(sizeof(DeleteRequest));

	*scope = (DeletionScope) {0};
	if (method == KEY_DELETE_RANGE)
		return etcd_decode_delete(request, delete) == NULL && add_delete(scope, delete);
	if (method == KEY_TXN)
		return etcd_decode_accepted_txn(request, &scope->txn) == NULL &&
			add_txn(scope, &scope->txn);
	return (method == KEY_LEASE_REVOKE || method == KEY_LEASE_EXPIRE) &&
		etcd_decode_numbers(request, &scope->lease, 1) == NULL && scope->lease != 0;
}

static int64
cost_of(KeyUsage usage)
{
	return usage.keys * KEY_CHANGE_BYTES + usage.bytes;
}

static bool
add_until_large(void *cost, const KeyValue *kv)
{
	return (*(int64 *) cost += cost_of(key_usage(kv))) < LARGE_BYTES;
}

bool
large_deletion_wrap(KeyStore *keys, KeyMethod method, Bytes *request)
{
	int64		cost = 0;
	DeletionScope scope;
	ListCell   *lc;
	StringInfoData buf;

	if (!find_scope(method, *request, &scope))
		return false;

	/* Or a branch that is never taken could freeze keys again and again. */
	if (method == KEY_TXN)
		scope.deleted = key_txn_deleted_ranges(keys, &scope.txn);
	if (scope.lease != 0)
		key_store_scan_lease(keys, scope.lease, add_until_large, &cost);
	foreach(lc, scope.deleted)
		key_store_scan(keys, lfirst(lc), 0, false, add_until_large, &cost);
	if (cost < LARGE_BYTES)
		return false;

	cost = scope.lease != 0 ? cost_of(key_store_estimate(keys, NULL, scope.lease)) : 0;
	foreach(lc, scope.deleted)
		cost += cost_of(key_store_estimate(keys, lfirst(lc), 0));
	initStringInfo(&buf);
	response_number(&buf, PB_METHOD, method);
	response_bytes(&buf, PB_REQUEST, *request);
	response_number(&buf, PB_GAP, cost / BYTES_PER_ENTRY);
	*request = (Bytes) {buf.data, buf.len};
	return true;
}

/* ------------------------------------------------------------------------
 * While it is pending
 * ------------------------------------------------------------------------
 */

static void
set_index(uint64 index)
{
	pending.index = index;
	frozen_keys_set(index != 0 ? &pending.scope : NULL);

	/* Two processes add events meanwhile, and must agree on the segment. */
	history_pin(index != 0);
}

static bool
decode_pending(Bytes record, ProtobufField fields[N_PENDING_FIELDS], DeletionScope *scope)
{
	return protobuf_read(record.data, record.length, fields, N_PENDING_FIELDS) &&
		find_scope(fields[PB_METHOD].value, field_bytes(&fields[PB_REQUEST]), scope);
}

void
large_deletion_open(void)
{
	ProtobufField fields[N_PENDING_FIELDS];
	MemoryContext caller;
	Bytes		value;

	set_index(0);
	if (!cluster_data_get(SnapshotSelf, PENDING_SECTION, no_name, &value))
		return;
	if (pending.context == NULL)
		pending.context = AllocSetContextCreate(TopMemoryContext, "store large deletion",
												ALLOCSET_DEFAULT_SIZES);
	MemoryContextReset(pending.context);
	caller = MemoryContextSwitchTo(pending.context);
	value = bytes_copy(value, pending.context);
	if (!decode_pending(value, fields, &pending.scope))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the record of a pending deletion is malformed")));
	pending.command = (Command) {
		.op = COMMAND_KEYS,
		.version = 3,
		.time = (TimestampTz) fields[PB_TIME].value,
		.key_method = (KeyMethod) fields[PB_METHOD].value,
		.key_request = field_bytes(&fields[PB_REQUEST])
	};
	pending.revision = (int64) fields[PB_REVISION].value;
	set_index(fields[PB_INDEX].value);
	MemoryContextSwitchTo(caller);
}

bool
large_deletion_expires_lease(int64 id)
{
	ProtobufField fields[N_PENDING_FIELDS];
	Bytes		value;
	DeletionScope scope;

	return cluster_data_get(SnapshotSelf, PENDING_SECTION, no_name, &value) &&
		decode_pending(value, fields, &scope) &&
		fields[PB_METHOD].value == KEY_LEASE_EXPIRE && scope.lease == id;
}

uint64
large_deletion_threatens(KeyStore *keys, Snapshot snapshot, const KeyRange *range)
{
	ProtobufField fields[N_PENDING_FIELDS];
	Bytes		value;
	DeletionScope scope;
	KeyRange	span;
	ListCell   *lc;

	if (!cluster_data_get(snapshot, PENDING_SECTION, no_name, &value) ||
		!decode_pending(value, fields, &scope))
		return 0;
	if (scope.lease != 0 && key_store_span_lease(keys, scope.lease, &span))
		scope.deleted = list_make1(&span);
	foreach(lc, scope.deleted)
	{
		const KeyRange *deleted = lfirst(lc);

		if (key_range_contains(deleted, range->key) || key_range_contains(range, deleted->key))
			return fields[PB_INDEX].value;
	}
	return 0;
}

uint64
large_deletion_index(void)
{
	return pending.index;
}

const EtcdError *
large_deletion_schedule(KeyStore *keys, uint64 index, Bytes request, StringInfo buf)
{
	ProtobufField fields[PB_GAP + 1];
	DeletionScope scope;
	StringInfoData record;

	if (!protobuf_read(request.data, request.length, fields, lengthof(fields)) ||
		!find_scope(fields[PB_METHOD].value, field_bytes(&fields[PB_REQUEST]), &scope))
		return &ETCD_MALFORMED;
	if (scope.lease != 0 &&
		!key_request_finds_lease(keys, fields[PB_METHOD].value, field_bytes(&fields[PB_REQUEST])))
		return &ETCD_LEASE_NOT_FOUND;
	if (pending.index != 0)
		return &ETCD_FROZEN;

	index += Min(Max(fields[PB_GAP].value, MIN_DELETION_GAP), MAX_DELETION_GAP);
	initStringInfo(&record);
	response_number(&record, PB_METHOD, (int64) fields[PB_METHOD].value);
	response_bytes(&record, PB_REQUEST, field_bytes(&fields[PB_REQUEST]));
	response_number(&record, PB_INDEX, (int64) index);
	response_number(&record, PB_TIME, key_store_command(keys)->time);
	response_number(&record, PB_REVISION, key_store_revision(keys));
	cluster_data_put(PENDING_SECTION, no_name, (Bytes) {record.data, record.len});
	large_deletion_open();
	response_number(buf, PB_SCHEDULED_INDEX, (int64) index);
	return NULL;
}

/* ------------------------------------------------------------------------
 * Executing it
 * ------------------------------------------------------------------------
 */

static Bytes
bytes_of(const StringInfoData *string)
{
	return (Bytes) {string->data, string->len};
}

static void
set_key(StringInfo string, Bytes key)
{
	resetStringInfo(string);
	appendBinaryStringInfo(string, key.data, (int) key.length);
}

static void
note_deleted(const KeyChange *change)
{
	Assert(change->digest_after == 0);
	run.digest += change->digest_before;
	if (run.n_keys == 0 || bytes_compare(change->key, bytes_of(&run.first_key)) < 0)
		set_key(&run.first_key, change->key);
	if (bytes_compare(change->key, bytes_of(&run.last_key)) > 0)
		set_key(&run.last_key, change->key);
	key_quota_note(change->key, change->growth);
	if (++run.n_keys % TEND_KEYS == 0)
		run.tend();
}

static bool
delete_visited(void *keys, const KeyValue *kv)
{
	key_store_delete_visited(keys);
	return true;
}

void
large_deletion_prepare(void (*tend) (void))
{
	KeyStore   *keys = key_store_open_for_writing(pending.revision, 0, note_deleted);
	const EtcdError *error = NULL;
	StringInfoData answer;
	int64		revision;

	Assert(pending.index != 0);
	memset(&run, 0, sizeof(run));
	run.tend = tend;
	frozen_keys_set(NULL);
	initStringInfo(&run.first_key);
	initStringInfo(&run.last_key);
	recent_changes_discard();
	key_store_begin_entry(keys, (int64) pending.index, &pending.command);
	key_answer_begin(&answer);

	/* Removing a lease changes the lease clock, so that waits for the conclusion. */
	if (pending.scope.lease != 0)
		key_store_scan_lease(keys, pending.scope.lease, delete_visited, keys);
	else
		error = key_request_execute(keys, (KeyMethod) pending.command.key_method,
									pending.command.key_request, &answer, &revision, NULL);
	run.answer = key_answer_end(&answer, error, key_store_revision(keys));
	key_store_close(keys);
	history_end();
	frozen_keys_set(&pending.scope);
}

static bool
collect_name(void *arg, Bytes name, Bytes value)
{
	Bytes	   *copy = palloc(sizeof(Bytes));

	*copy = bytes_copy(name, CurrentMemoryContext);
	*(List **) arg = lappend(*(List **) arg, copy);
	return true;
}

static void
keep_outcome(void)
{
	uint64		name = pg_hton64(pending.index);
	List	   *names = NIL;
	StringInfoData record;

	cluster_data_scan(SnapshotSelf, OUTCOME_SECTION, collect_name, &names);
	if (list_length(names) >= KEPT_OUTCOMES)
		(void) cluster_data_delete(OUTCOME_SECTION, *(Bytes *) linitial(names));
	initStringInfo(&record);

	/* The answer has numbers in this machine's byte order, as log entries do. */
	response_bytes(&record, PB_ANSWER, run.answer);
	response_bytes(&record, PB_FIRST_KEY, bytes_of(&run.first_key));
	response_bytes(&record, PB_LAST_KEY, bytes_of(&run.last_key));
	cluster_data_put(OUTCOME_SECTION, (Bytes) {(char *) &name, sizeof(name)}, bytes_of(&record));
}

bool
large_deletion_conclude(uint64 *digest)
{
	Assert(pending.index != 0 && run.answer.data != NULL);
	if (pending.scope.lease != 0)
		lease_store_remove(pending.scope.lease);
	(void) cluster_data_delete(PENDING_SECTION, no_name);
	keep_outcome();
	set_index(0);
	*digest = run.digest;
	return run.n_keys > 0;
}

/* Visit outcomes until one is after deletion->index, and replace that by it. */
static bool
take_if_after(void *arg, Bytes name, Bytes value)
{
	LargeDeletion *deletion = arg;
	ProtobufField fields[N_OUTCOME_FIELDS];
	uint64		index = 0;

	memcpy(&index, name.data, Min(name.length, sizeof(index)));
	if ((int64) pg_ntoh64(index) <= deletion->index)
		return true;
	value = bytes_copy(value, CurrentMemoryContext);
	(void) protobuf_read(value.data, value.length, fields, lengthof(fields));
	*deletion = (LargeDeletion) {
		(int64) pg_ntoh64(index), field_bytes(&fields[PB_ANSWER]),
		field_bytes(&fields[PB_FIRST_KEY]), field_bytes(&fields[PB_LAST_KEY])
	};
	return false;
}

bool
large_deletion_after(Snapshot snapshot, int64 index, LargeDeletion *deletion)
{
	deletion->index = index;
	cluster_data_scan(snapshot, OUTCOME_SECTION, take_if_after, deletion);
	return deletion->index > index;
}
