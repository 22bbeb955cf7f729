/*-------------------------------------------------------------------------
 *
 * key_request.c
 *	  What a request of etcd's API does to the keys, and what it is answered.
 *
 * A transaction goes through three steps, like etcd's: all compares, those of
 * nested transactions included, see the state before it; then everything that could
 * be refused is looked for; and then it is executed, which cannot fail any more.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "state/keys/key_request.h"
#include "common/int.h"
#include "nodes/pg_list.h"
#include "kube/kubernetes_object.h"
#include "state/cluster_data.h"
#include "state/keys/frozen_keys.h"
#include "state/keys/key_quota.h"
#include "state/keys/lease_store.h"
#include "utils/memutils.h"

/* Tell whether the response is measured before anything changes.  Sessions only read. */
static bool
measures_first(const KeyStore *store)
{
	return key_store_command(store) != NULL;
}

/* Conclude the checks of a request: refuse it, or let it run to its end. */
static const EtcdError *
admit(KeyStore *store, const EtcdError *error)
{
	bool		fits = key_quota_admits_plan();

	if (error != NULL || !measures_first(store))
		return error;
	if (!fits)
		return &ETCD_NO_SPACE;
	if (key_store_answer_is_cut(store))
		return &ETCD_RESPONSE_TOO_LARGE;
	key_store_lift_limits(store);
	return NULL;
}

/* Append what a key was to an answer. */
static void
answer_previous(KeyStore *store, StringInfo buf, int field, const KeyValue *before)
{
	if (key_store_takes_answer(store, before->key.length + before->value.length))
		response_key(buf, field, before);
}

/* ------------------------------------------------------------------------
 * Put and delete
 * ------------------------------------------------------------------------
 */

static bool
note_existence(void *arg, const KeyValue *kv)
{
	*(bool *) arg = true;
	return false;
}

static const EtcdError *
check_put(KeyStore *store, const PutRequest *request)
{
	KeyRange	range = {.key = request->key, .end = {"", 0}};
	bool		exists = false;

	if (request->lease != 0 && key_store_lease_ttl(store, request->lease) <= 0)
		return &ETCD_LEASE_NOT_FOUND;
	if (!request->ignore_value && !request->ignore_lease)
		return NULL;
	key_store_scan(store, &range, 0, false, note_existence, &exists);
	return exists ? NULL : &ETCD_KEY_NOT_FOUND;
}

/*
 * Tell whether a put updates an API server's object that is being deleted.  An eviction first
 * adds a condition to its Pod, whose type is literal in JSON and protobuf alike.  Any other
 * occurrence only lets the writer use the reserve, as a false timestamp would.
 */
static bool
is_part_of_deletion(const Command *command, const PutRequest *request, const KeyValue *before)
{
	static const char eviction[] = "DisruptionTarget";
	KubernetesIdentity object;

	return command != NULL && before->version > 0 &&
		kubernetes_identify(request->key, request->value, &object) &&
		(object.is_terminating ||
		 (strcmp(object.key.kind, "Pod") == 0 &&
		  memmem(request->value.data, request->value.length, eviction, strlen(eviction)) != NULL));
}

/* Check a put against a pending deletion, and add it to the plan for the quotas. */
static const EtcdError *
plan_put(KeyStore *store, const PutRequest *request, const KeyValue *before)
{
	KeyValue	after = {
		.key = request->key,
		.value_size = request->ignore_value ? before->value_size : request->value.length,
		.version = 1
	};

	if (large_deletion_freezes_key(request->key, before->lease) ||
		large_deletion_freezes_lease(request->lease))
		return &ETCD_FROZEN;
	key_quota_plan(request->key, key_growth(before, &after));
	if (key_quota_is_exceeded(request->key) &&
		is_part_of_deletion(key_store_command(store), request, before))
		key_quota_excuse(request->key, key_growth(before, &after).bytes);
	return NULL;
}

static void
execute_put(KeyStore *store, const PutRequest *request, StringInfo buf)
{
	KeyValue	before;
	bool		existed = key_store_put(store, request->key,
										request->ignore_value ? NULL : &request->value,
										request->ignore_lease ? NULL : &request->lease,
										request->prev_kv ? &before : NULL);

	if (request->prev_kv && existed)
	{
		answer_previous(store, buf, 2, &before);
		pfree(unconstify(char *, before.key.data));
		pfree(unconstify(char *, before.value.data));
	}
}

/* A deletion of many keys.  Each is handled while it is visited, so memory stays flat. */
typedef struct Deletion
{
	KeyStore   *store;
	bool		prev_kv;
	StringInfo	buf;
	int64		n_keys;
	bool		too_many;
	bool		is_frozen;
} Deletion;

static bool
find_frozen(void *arg, const KeyValue *kv)
{
	Deletion   *deletion = (Deletion *) arg;

	deletion->is_frozen = large_deletion_freezes_key(kv->key, kv->lease);
	return !deletion->is_frozen;
}

static bool
measure_key(void *arg, const KeyValue *kv)
{
	Deletion   *deletion = (Deletion *) arg;

	if (!find_frozen(arg, kv))
		return false;
	deletion->n_keys++;
	deletion->too_many = !key_store_takes_change(deletion->store, kv);
	return !deletion->too_many &&
		(!deletion->prev_kv ||
		 key_store_takes_answer(deletion->store, response_key_size(3, kv) + kv->value_size));
}

static bool
delete_key(void *arg, const KeyValue *kv)
{
	Deletion   *deletion = (Deletion *) arg;

	deletion->n_keys++;
	if (deletion->prev_kv)
		answer_previous(deletion->store, deletion->buf, 3, kv);
	key_store_delete_visited(deletion->store);
	return true;
}

/* Check the limits, and add the number of keys to *n_deleted. */
static const EtcdError *
check_delete(KeyStore *store, const DeleteRequest *request, int64 *n_deleted)
{
	Deletion	deletion = {store, request->prev_kv && measures_first(store)};

	key_store_scan(store, &request->range, 0, false, measure_key, &deletion);
	*n_deleted += deletion.n_keys;
	if (deletion.is_frozen)
		return &ETCD_FROZEN;
	return deletion.too_many ? &ETCD_TOO_MANY_CHANGES : NULL;
}

static void
execute_delete(KeyStore *store, const DeleteRequest *request, StringInfo buf)
{
	Deletion	deletion = {store, request->prev_kv, buf};

	key_store_scan(store, &request->range, 0, request->prev_kv, delete_key, &deletion);
	response_number(buf, 2, deletion.n_keys);
}

/* ------------------------------------------------------------------------
 * Transactions
 * ------------------------------------------------------------------------
 */

typedef struct Comparison
{
	KeyStore   *store;
	const KeyCompare *compare;
	bool		any;			/* there is a key in the range */
	bool		holds;
} Comparison;

static bool
holds(const KeyCompare *compare, const KeyValue *kv)
{
	int			order = 0;

	switch (compare->target)
	{
		case COMPARE_VERSION:
			order = compare_numbers(kv->version, compare->number);
			break;
		case COMPARE_CREATE:
			order = compare_numbers(kv->create_revision, compare->number);
			break;
		case COMPARE_MOD:
			order = compare_numbers(kv->mod_revision, compare->number);
			break;
		case COMPARE_VALUE:
			order = bytes_compare(kv->value, compare->value);
			break;
		case COMPARE_LEASE:
			order = compare_numbers(kv->lease, compare->number);
			break;
	}
	switch (compare->result)
	{
		case COMPARE_EQUAL:
			return order == 0;
		case COMPARE_GREATER:
			return order > 0;
		case COMPARE_LESS:
			return order < 0;
		case COMPARE_NOT_EQUAL:
			return order != 0;
	}
	return true;				/* as etcd's server of one that it does not know */
}

static bool
compare_key(void *arg, const KeyValue *kv)
{
	Comparison *comparison = (Comparison *) arg;

	comparison->any = true;
	comparison->holds = holds(comparison->compare, kv) &&
		key_store_takes_answer(comparison->store, cost_of_look(kv));
	return comparison->holds;
}

/*
 * Compare a range.  Every key of the range must fit; if there is none, all of
 * its numbers are 0.
 */
static bool
compare_range(KeyStore *store, const KeyCompare *compare)
{
	Comparison	comparison = {.store = store,.compare = compare};
	KeyValue	nothing = {{"", 0}, {"", 0}};

	key_store_scan(store, &compare->range, 0, compare->target == COMPARE_VALUE, compare_key,
				   &comparison);
	if (!comparison.any)
		return compare->target != COMPARE_VALUE && holds(compare, &nothing);
	return comparison.holds;
}

/* Return the branch that a transaction takes. */
static KeyOp *
branch_of(const KeyTxn *txn, int *n_ops)
{
	*n_ops = txn->succeeded ? txn->n_success : txn->n_failure;
	return txn->succeeded ? txn->success : txn->failure;
}

static void
choose_branches(KeyStore *store, KeyTxn *txn)
{
	int			n_ops;
	KeyOp	   *ops;

	txn->succeeded = true;
	for (int i = 0; i < txn->n_compares && txn->succeeded; i++)
		txn->succeeded = compare_range(store, &txn->compares[i]);
	ops = branch_of(txn, &n_ops);
	for (int i = 0; i < n_ops; i++)
	{
		if (ops[i].kind == KEY_OP_TXN)
			choose_branches(store, ops[i].u.txn);
	}
}

bool
key_txn_only_reads(KeyStore *store, KeyTxn *txn)
{
	choose_branches(store, txn);
	return txn_branch_only_reads(txn, txn->succeeded);
}

static List *
add_deleted_ranges(List *ranges, const KeyTxn *txn)
{
	int			n_ops;
	KeyOp	   *ops = branch_of(txn, &n_ops);

	for (int i = 0; i < n_ops; i++)
	{
		if (ops[i].kind == KEY_OP_DELETE)
			ranges = lappend(ranges, &ops[i].u.delete.range);
		else if (ops[i].kind == KEY_OP_TXN)
			ranges = add_deleted_ranges(ranges, ops[i].u.txn);
	}
	return ranges;
}

List *
key_txn_deleted_ranges(KeyStore *store, KeyTxn *txn)
{
	choose_branches(store, txn);
	return add_deleted_ranges(NIL, txn);
}

/* What the operations checked so far will have done when the next one is executed. */
typedef struct EarlierWrites
{
	List	   *puts;			/* PutRequest */
	int64		n_deleted;		/* at most */
} EarlierWrites;

/* Charge an upper bound of what an operation returns from the keys that were put before it. */
static void
measure_earlier_puts(KeyStore *store, const KeyRange *range, const EarlierWrites *earlier)
{
	ListCell   *lc;

	if (!key_store_takes_answer(store, list_length(earlier->puts)))
		return;
	foreach(lc, earlier->puts)
	{
		const PutRequest *put = lfirst(lc);
		KeyValue	kv = {put->key, put->value};

		if (key_range_contains(range, put->key))
			(void) key_store_takes_answer(store, cost_of_look(&kv));
	}
}

/*
 * Charge an upper bound of a read's cost by executing it on the state before the transaction.
 * Each key deleted earlier in it may bring another one within the limit.
 */
static void
measure_range(KeyStore *store, RangeRequest request, const EarlierWrites *earlier)
{
	StringInfoData discarded;

	if (request.limit > 0 && pg_add_s64_overflow(request.limit, earlier->n_deleted, &request.limit))
		request.limit = 0;
	initStringInfo(&discarded);
	key_range_execute(store, &request, &discarded, NULL);
	pfree(discarded.data);
	measure_earlier_puts(store, &request.range, earlier);
}

static const EtcdError *check_txn(KeyStore *store, const KeyTxn *txn, EarlierWrites *earlier);

static const EtcdError *
check_op(KeyStore *store, KeyOp *op, EarlierWrites *earlier)
{
	const EtcdError *error = NULL;
	KeyValue	before;

	switch (op->kind)
	{
		case KEY_OP_RANGE:
			if (op->u.range.revision < 0)
				return &ETCD_COMPACTED; /* outside of transactions it means the newest */
			error = key_range_check_revision(store, op->u.range.revision);
			if (error == NULL && measures_first(store))
				measure_range(store, op->u.range, earlier);
			break;
		case KEY_OP_PUT:
			if ((error = check_put(store, &op->u.put)) != NULL)
				return error;
			before = key_store_peek(store, op->u.put.key);
			if (!key_store_takes_change(store, &before))
				return &ETCD_TOO_MANY_CHANGES;
			if (op->u.put.prev_kv && measures_first(store))
				(void) key_store_takes_answer(store, op->u.put.key.length + before.value_size);
			earlier->puts = lappend(earlier->puts, &op->u.put);
			return plan_put(store, &op->u.put, &before);
		case KEY_OP_DELETE:
			error = check_delete(store, &op->u.delete, &earlier->n_deleted);
			if (op->u.delete.prev_kv && measures_first(store))
				measure_earlier_puts(store, &op->u.delete.range, earlier);
			break;
		case KEY_OP_TXN:
			return check_txn(store, op->u.txn, earlier);
	}
	return error;
}

static const EtcdError *
check_txn(KeyStore *store, const KeyTxn *txn, EarlierWrites *earlier)
{
	const EtcdError *error = NULL;
	int			n_ops;
	KeyOp	   *ops = branch_of(txn, &n_ops);

	for (int i = 0; i < n_ops && error == NULL; i++)
		error = check_op(store, &ops[i], earlier);
	return error;
}

static void
execute_txn(KeyStore *store, const KeyTxn *txn, StringInfo buf)
{
	int			n_ops;
	KeyOp	   *ops = branch_of(txn, &n_ops);

	response_number(buf, 2, txn->succeeded);
	for (int i = 0; i < n_ops; i++)
	{
		const KeyOp *op = &ops[i];
		int			response = response_begin(buf, 3);
		int			start = response_begin(buf, op->kind);
		StringInfoData body;

		/* The header comes first, and has the revision that the operation leads to. */
		initStringInfo(&body);
		if (op->kind == KEY_OP_RANGE)
			key_range_execute(store, &op->u.range, &body, NULL);
		else if (op->kind == KEY_OP_PUT)
			execute_put(store, &op->u.put, &body);
		else if (op->kind == KEY_OP_DELETE)
			execute_delete(store, &op->u.delete, &body);
		else
			execute_txn(store, op->u.txn, &body);
		if (op->kind == KEY_OP_TXN)
			response_end(buf, response_begin(buf, 1));
		else
			response_revision(buf, current_revision(store));
		appendBinaryStringInfo(buf, body.data, body.len);
		pfree(body.data);
		response_end(buf, start);
		response_end(buf, response);
	}
}

/* ------------------------------------------------------------------------
 * Requests
 * ------------------------------------------------------------------------
 */

static const EtcdError *
request_put(KeyStore *store, Bytes message, StringInfo buf)
{
	PutRequest	put;
	const EtcdError *error = etcd_decode_put(message, &put);

	if (error == NULL)
		error = check_put(store, &put);
	if (error == NULL && (frozen_keys_exist() || key_quota_applies(put.key)))
	{
		KeyValue	before = key_store_peek(store, put.key);

		error = admit(store, plan_put(store, &put, &before));
	}
	if (error == NULL)
		execute_put(store, &put, buf);
	return error;
}

static const EtcdError *
request_txn(KeyStore *store, Bytes message, StringInfo buf)
{
	KeyTxn		txn;
	EarlierWrites earlier = {NIL, 0};
	const EtcdError *error = etcd_decode_accepted_txn(message, &txn);

	if (error != NULL)
		return error;
	choose_branches(store, &txn);
	error = key_store_answer_is_cut(store) ? &ETCD_TOO_LARGE :
		admit(store, check_txn(store, &txn, &earlier));
	if (error == NULL)
		execute_txn(store, &txn, buf);
	return error;
}

static const EtcdError *
request_compact(KeyStore *store, Bytes message)
{
	int64		revision;
	const EtcdError *error = etcd_decode_numbers(message, &revision, 1);

	if (error != NULL)
		return error;
	if (revision > current_revision(store))
		return &ETCD_FUTURE_REVISION;
	if (revision <= key_store_floor(store))
		return &ETCD_COMPACTED;
	key_store_set_floor(store, revision);
	return NULL;
}

static const EtcdError *
request_grant(KeyStore *store, Bytes message, StringInfo buf)
{
	GrantRequest grant;
	const EtcdError *error = etcd_decode_grant(message, &grant);

	if (error != NULL)
		return error;
	if (grant.ttl > LEASE_MAX_TTL)
		return &ETCD_LEASE_TTL_TOO_LARGE;
	if (grant.id == 0 || key_store_lease_ttl(store, grant.id) >= 0)
		return &ETCD_LEASE_EXISTS;
	if (lease_store_count(grant.role) >= ETCD_MAX_LEASES || lease_store_is_full())
		return &ETCD_TOO_MANY_LEASES;
	grant.ttl = Max(grant.ttl, LEASE_MIN_TTL);
	lease_store_add(&grant, key_store_command(store)->time);
	response_number(buf, 2, grant.id);
	response_number(buf, 3, grant.ttl);
	return NULL;
}

/* Revoke a lease and delete all of its keys at one revision. */
static const EtcdError *
request_revoke(KeyStore *store, Bytes message, StringInfo buf)
{
	Deletion	deletion = {store};
	int64		id;
	const EtcdError *error = etcd_decode_numbers(message, &id, 1);

	if (error != NULL)
		return error;
	if (key_store_lease_ttl(store, id) < 0)
		return &ETCD_LEASE_NOT_FOUND;
	if (frozen_keys_exist())
		key_store_scan_lease(store, id, find_frozen, &deletion);
	if (deletion.is_frozen || large_deletion_freezes_lease(id))
		return &ETCD_FROZEN;
	key_store_scan_lease(store, id, delete_key, &deletion);
	lease_store_remove(id);
	return NULL;
}

bool
key_request_finds_lease(KeyStore *store, KeyMethod method, Bytes request)
{
	int64		fields[PB_EXPIRE_GRANTED_AT];
	bool		is_expiry = method == KEY_LEASE_EXPIRE;

	return etcd_decode_numbers(request, fields, is_expiry ? lengthof(fields) : 1) == NULL &&
		key_store_lease_ttl(store, fields[PB_EXPIRE_ID - 1]) >= 0 &&
		(!is_expiry ||
		 lease_store_granted_at(fields[PB_EXPIRE_ID - 1]) == fields[PB_EXPIRE_GRANTED_AT - 1]);
}

/* Revoke an expired lease, unless its ID has been granted again in the meantime. */
static const EtcdError *
request_expire(KeyStore *store, Bytes message, StringInfo buf)
{
	int64		fields[PB_EXPIRE_GRANTED_AT];

	if (etcd_decode_numbers(message, fields, lengthof(fields)) != NULL)
		return &ETCD_MALFORMED;
	if (lease_store_granted_at(fields[PB_EXPIRE_ID - 1]) != fields[PB_EXPIRE_GRANTED_AT - 1])
		return &ETCD_LEASE_NOT_FOUND;
	return request_revoke(store, message, buf);
}

Bytes
key_request_of_record(const char *section, Bytes name, Bytes value, Bytes response)
{
	StringInfoData request;

	initStringInfo(&request);
	response_bytes(&request, PB_RECORD_SECTION, bytes_from_string(section));
	response_bytes(&request, PB_RECORD_NAME, name);
	response_bytes(&request, PB_RECORD_VALUE, value);
	response_bytes(&request, PB_RECORD_RESPONSE, response);
	return (Bytes) {request.data, request.len};
}

/* Put or delete a record.  The response is empty if there was nothing to delete. */
static const EtcdError *
request_record(KeyStore *store, Bytes message, StringInfo buf)
{
	ProtobufField fields[PB_RECORD_RESPONSE + 1];
	bool		is_valid = protobuf_read(message.data, message.length, fields, lengthof(fields));
	Bytes		section = bytes_copy(field_bytes(&fields[PB_RECORD_SECTION]), CurrentMemoryContext);
	Bytes		name = field_bytes(&fields[PB_RECORD_NAME]);
	Bytes		response = field_bytes(&fields[PB_RECORD_RESPONSE]);

	if (!is_valid || section.length + name.length > CLUSTER_DATA_MAX_NAME)
		return &ETCD_MALFORMED;
	if (fields[PB_RECORD_VALUE].length > 0)
		cluster_data_put(section.data, name, field_bytes(&fields[PB_RECORD_VALUE]));
	else if (!cluster_data_delete(section.data, name))
		return NULL;
	if (strcmp(section.data, QUOTA_SECTION) == 0)
		key_quota_load(store);
	appendBinaryStringInfo(buf, response.data, (int) response.length);
	return NULL;
}

const EtcdError *
key_request_execute(KeyStore *store, KeyMethod method, Bytes request, StringInfo buf,
					int64 *revision, RangeRest *rest)
{
	const EtcdError *error = &ETCD_MALFORMED;
	RangeRequest range;
	DeleteRequest delete;
	int64		n_deleted = 0;

	switch (method)
	{
		case KEY_RANGE:
			error = etcd_decode_range(request, &range);
			if (error == NULL)
				error = key_range_check_revision(store, range.revision);
			if (error == NULL)
				key_range_execute(store, &range, buf, rest);
			if (rest != NULL && rest->length > MaxAllocSize)
			{
				error = &ETCD_RESPONSE_TOO_LARGE;
				rest->length = 0;
			}
			break;
		case KEY_PUT:
			error = request_put(store, request, buf);
			break;
		case KEY_DELETE_RANGE:
			error = etcd_decode_delete(request, &delete);
			if (error == NULL)
				error = admit(store, check_delete(store, &delete, &n_deleted));
			if (error == NULL)
				execute_delete(store, &delete, buf);
			break;
		case KEY_TXN:
			error = request_txn(store, request, buf);
			break;
		case KEY_COMPACT:
			error = request_compact(store, request);
			break;
		case KEY_LEASE_GRANT:
			error = request_grant(store, request, buf);
			break;
		case KEY_RECORD:
			error = request_record(store, request, buf);
			break;
		case KEY_LEASE_EXPIRE:
			error = request_expire(store, request, buf);
			break;
		case KEY_LEASE_REVOKE:
			error = request_revoke(store, request, buf);
			break;
		case KEY_AUTH:			/* see apply_keys() */
		case KEY_SCHEDULE:
		case KEY_ACCESS:
		case KEY_STAMPS:
			break;
	}
	*revision = current_revision(store);
	return error;
}

void
key_answer_begin(StringInfo buf)
{
	initStringInfo(buf);
	appendStringInfoSpaces(buf, VARHDRSZ + KEY_ANSWER_MESSAGE);
}

Bytes
key_answer_end(StringInfo buf, const EtcdError *error, int64 revision)
{
	if (error != NULL)
	{
		buf->len = VARHDRSZ + KEY_ANSWER_MESSAGE;
		appendStringInfoString(buf, error->message);
	}
	buf->data[VARHDRSZ + KEY_ANSWER_CODE] = error ? error->code : ETCD_OK;
	memcpy(buf->data + VARHDRSZ + KEY_ANSWER_REVISION, &revision, sizeof(revision));
	SET_VARSIZE(buf->data, buf->len);
	return (Bytes) {buf->data, buf->len};
}
