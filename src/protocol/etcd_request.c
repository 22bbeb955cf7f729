/*-------------------------------------------------------------------------
 *
 * etcd_request.c
 *	  Requests of etcd's API on keys, decoded.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "protocol/etcd_request.h"

/* Limits where etcd has none: all operations, nested ones included, and levels of nesting. */
#define MAX_ALL_OPS(max_ops)	Max(1024, 2 * (max_ops))
#define MAX_NESTING				128

#define ERROR_TEXT(name, code, text) const EtcdError name = {code, "etcdserver: " text}

ERROR_TEXT(ETCD_EMPTY_KEY, ETCD_INVALID_ARGUMENT, "key is not provided");
ERROR_TEXT(ETCD_KEY_NOT_FOUND, ETCD_INVALID_ARGUMENT, "key not found");
ERROR_TEXT(ETCD_VALUE_PROVIDED, ETCD_INVALID_ARGUMENT, "value is provided");
ERROR_TEXT(ETCD_LEASE_PROVIDED, ETCD_INVALID_ARGUMENT, "lease is provided");
ERROR_TEXT(ETCD_TOO_MANY_OPS, ETCD_INVALID_ARGUMENT, "too many operations in txn request");
ERROR_TEXT(ETCD_DUPLICATE_KEY, ETCD_INVALID_ARGUMENT, "duplicate key given in txn request");
ERROR_TEXT(ETCD_INVALID_SORT_OPTION, ETCD_INVALID_ARGUMENT, "invalid sort option");
ERROR_TEXT(ETCD_COMPACTED, ETCD_OUT_OF_RANGE, "mvcc: required revision has been compacted");
ERROR_TEXT(ETCD_FUTURE_REVISION, ETCD_OUT_OF_RANGE,
		   "mvcc: required revision is a future revision");
ERROR_TEXT(ETCD_LEASE_NOT_FOUND, ETCD_NOT_FOUND, "requested lease not found");
ERROR_TEXT(ETCD_LEASE_EXISTS, ETCD_FAILED_PRECONDITION, "lease already exists");
ERROR_TEXT(ETCD_LEASE_TTL_TOO_LARGE, ETCD_OUT_OF_RANGE, "too large lease TTL");
ERROR_TEXT(ETCD_TOO_MANY_LEASES, ETCD_RESOURCE_EXHAUSTED,
		   "too many leases: the role or the cluster has reached its limit");
ERROR_TEXT(ETCD_TOO_LARGE, ETCD_INVALID_ARGUMENT, "request is too large");
ERROR_TEXT(ETCD_NO_USER, ETCD_INVALID_ARGUMENT, "user name is empty");
ERROR_TEXT(ETCD_INVALID_TOKEN, ETCD_UNAUTHENTICATED, "invalid auth token");
ERROR_TEXT(ETCD_DENIED, ETCD_PERMISSION_DENIED, "permission denied");
ERROR_TEXT(ETCD_AUTH_CHANGED, ETCD_INVALID_ARGUMENT, "revision of auth store is old");
ERROR_TEXT(ETCD_FROZEN, ETCD_UNAVAILABLE, "a large deletion is pending");
ERROR_TEXT(ETCD_NO_SPACE, ETCD_RESOURCE_EXHAUSTED, "mvcc: database space exceeded");
ERROR_TEXT(ETCD_KEY_TOO_LONG, ETCD_INVALID_ARGUMENT, "key is longer than 2048 bytes");
ERROR_TEXT(ETCD_ANSWER_TOO_LARGE, ETCD_UNKNOWN,
		   "the response is too large; what was to be written was written");
ERROR_TEXT(ETCD_RESPONSE_TOO_LARGE, ETCD_INVALID_ARGUMENT,
		   "response would be too large; nothing was changed");
ERROR_TEXT(ETCD_TOO_MANY_CHANGES, ETCD_INVALID_ARGUMENT,
		   "too much is changed at once: take a part of the keys at a time");

/* What a server written in Go says of bytes that it cannot read. */
const EtcdError ETCD_MALFORMED = {ETCD_INTERNAL, "grpc: error unmarshalling request"};

/* ------------------------------------------------------------------------
 * Keys
 * ------------------------------------------------------------------------
 */

Bytes
key_successor(Bytes key, MemoryContext context)
{
	return (Bytes) {bytes_copy(key, context).data, key.length + 1};
}

KeyRange
key_range_of_prefix(Bytes prefix)
{
	const Bytes lowest = {"", 1};
	Size		length = prefix.length;
	char	   *end;

	while (length > 0 && prefix.data[length - 1] == '\xFF')
		length--;
	if (length == 0)
		return (KeyRange) {prefix.length > 0 ? prefix : lowest, lowest};
	end = memcpy(palloc(length), prefix.data, length);
	end[length - 1] = (char) ((uint8) end[length - 1] + 1);
	return (KeyRange) {prefix, {end, length}};
}

bool
key_range_is_open(const KeyRange *range)
{
	return range->end.length == 1 && range->end.data[0] == '\0';
}

bool
key_range_contains(const KeyRange *range, Bytes key)
{
	int			order = bytes_compare(key, range->key);

	if (range->end.length == 0)
		return order == 0;
	return order >= 0 && (key_range_is_open(range) || bytes_compare(key, range->end) < 0);
}

/* ------------------------------------------------------------------------
 * Messages
 * ------------------------------------------------------------------------
 */

static const EtcdError *
end_of(const ProtobufReader *reader)
{
	return reader->is_malformed ? &ETCD_MALFORMED : NULL;
}

/* Read fields as protobuf_read() does. */
static bool
read_fields(Bytes message, ProtobufField *fields, int n)
{
	return protobuf_read(message.data, message.length, fields, n);
}

/* Return the range in fields 1 and 2. */
static KeyRange
range_of(const ProtobufField *fields)
{
	return (KeyRange) {field_bytes(&fields[1]), field_bytes(&fields[2])};
}

const EtcdError *
etcd_decode_range(Bytes message, RangeRequest *request)
{
	ProtobufField fields[14];

	if (!read_fields(message, fields, lengthof(fields)))
		return &ETCD_MALFORMED;
	*request = (RangeRequest) {
		.range = range_of(fields),
		.limit = (int64) fields[3].value,
		.revision = (int64) fields[4].value,
		.order = (SortOrder) fields[5].value,
		.target = (SortTarget) fields[6].value,
		.serializable = fields[7].value != 0,
		.keys_only = fields[8].value != 0,
		.count_only = fields[9].value != 0,
		.min_mod = (int64) fields[10].value,
		.max_mod = (int64) fields[11].value,
		.min_create = (int64) fields[12].value,
		.max_create = (int64) fields[13].value
	};
	if (request->range.key.length == 0)
		return &ETCD_EMPTY_KEY;
	if (fields[5].value > SORT_DESCEND || fields[6].value > SORT_VALUE)
		return &ETCD_INVALID_SORT_OPTION;
	return NULL;
}

const EtcdError *
etcd_decode_put(Bytes message, PutRequest *request)
{
	ProtobufField fields[7];

	if (!read_fields(message, fields, lengthof(fields)))
		return &ETCD_MALFORMED;
	*request = (PutRequest) {
		.key = field_bytes(&fields[1]),
		.value = field_bytes(&fields[2]),
		.lease = (int64) fields[3].value,
		.prev_kv = fields[4].value != 0,
		.ignore_value = fields[5].value != 0,
		.ignore_lease = fields[6].value != 0
	};
	if (request->key.length == 0)
		return &ETCD_EMPTY_KEY;
	if (request->key.length > ETCD_MAX_KEY)
		return &ETCD_KEY_TOO_LONG;
	if (request->ignore_value && request->value.length != 0)
		return &ETCD_VALUE_PROVIDED;
	if (request->ignore_lease && request->lease != 0)
		return &ETCD_LEASE_PROVIDED;
	return NULL;
}

const EtcdError *
etcd_decode_delete(Bytes message, DeleteRequest *request)
{
	ProtobufField fields[4];

	if (!read_fields(message, fields, lengthof(fields)))
		return &ETCD_MALFORMED;
	*request = (DeleteRequest) {.range = range_of(fields), .prev_kv = fields[3].value != 0};
	return request->range.key.length == 0 ? &ETCD_EMPTY_KEY : NULL;
}

const EtcdError *
etcd_decode_watch(Bytes message, KeyRange *range)
{
	ProtobufField fields[3];

	if (!read_fields(message, fields, lengthof(fields)))
		return &ETCD_MALFORMED;
	*range = range_of(fields);
	if (range->key.length == 0)
		range->key = (Bytes) {"", 1};	/* the first key there can be */
	if (range->key.length > ETCD_MAX_KEY || range->end.length > ETCD_MAX_KEY)
		return &ETCD_KEY_TOO_LONG;
	return NULL;
}

const EtcdError *
etcd_decode_numbers(Bytes message, int64 *numbers, int n)
{
	ProtobufReader	reader = protobuf_reader(message.data, message.length);
	ProtobufField		field;

	memset(numbers, 0, n * sizeof(int64));
	while (protobuf_next(&reader, &field))
	{
		if (field.number <= n && field.type == PROTOBUF_VARINT)
			numbers[field.number - 1] = (int64) field.value;
	}
	return end_of(&reader);
}

const EtcdError *
etcd_decode_grant(Bytes message, GrantRequest *request)
{
	ProtobufField fields[4];

	if (!read_fields(message, fields, lengthof(fields)))
		return &ETCD_MALFORMED;
	*request = (GrantRequest) {
		.ttl = (int64) fields[1].value,
		.id = (int64) fields[2].value,
		.role = field_bytes(&fields[3])
	};
	return NULL;
}

/* ------------------------------------------------------------------------
 * Transactions
 * ------------------------------------------------------------------------
 */

static const EtcdError *
decode_compare(Bytes message, KeyCompare *compare)
{
	ProtobufReader	reader = protobuf_reader(message.data, message.length);
	ProtobufField		field;
	int			operand = 0;

	*compare = (KeyCompare) {.range = {{"", 0}, {"", 0}}, .value = {"", 0}};
	while (protobuf_next(&reader, &field))
	{
		switch (field.number)
		{
			case 1:
				compare->result = (CompareResult) field.value;
				break;
			case 2:
				compare->target = (CompareTarget) field.value;
				break;
			case 3:
				compare->range.key = field_bytes(&field);
				break;
			case 4:				/* to 8: what to compare with, by target */
			case 5:
			case 6:
			case 7:
			case 8:
				operand = field.number;
				compare->number = (int64) field.value;
				compare->value = field_bytes(&field);
				break;
			case 64:
				compare->range.end = field_bytes(&field);
				break;
		}
	}
	if (operand != 4 + (int) compare->target)	/* that of another target: as if none */
	{
		compare->number = 0;
		compare->value.length = 0;
	}
	return end_of(&reader);
}

/* The size of a transaction so far, nested ones included. */
typedef struct TxnSize
{
	int			max_ops;
	int			n_ops;
	int			depth;
} TxnSize;

static const EtcdError *decode_txn(Bytes message, int max_ops, TxnSize *size, KeyTxn *txn);

/* Decode an operation; max_ops: of a transaction in it. */
static const EtcdError *
decode_op(Bytes message, int max_ops, TxnSize *size, KeyOp *op)
{
	ProtobufReader	reader = protobuf_reader(message.data, message.length);
	ProtobufField	field;
	ProtobufField	last = {0};
	Bytes		part;

	/* one of four; if there are more, the last one counts, and only that takes memory */
	while (protobuf_next(&reader, &field))
	{
		if (field.number >= KEY_OP_RANGE && field.number <= KEY_OP_TXN)
			last = field;
	}
	if (reader.is_malformed)
		return &ETCD_MALFORMED;
	part = field_bytes(&last);
	op->kind = (KeyOpKind) last.number;
	switch (op->kind)
	{
		case KEY_OP_RANGE:
			return etcd_decode_range(part, &op->u.range);
		case KEY_OP_PUT:
			return etcd_decode_put(part, &op->u.put);
		case KEY_OP_DELETE:
			return etcd_decode_delete(part, &op->u.delete);
		case KEY_OP_TXN:
			op->u.txn = palloc0(sizeof(KeyTxn));
			return decode_txn(part, max_ops, size, op->u.txn);
	}
	return &ETCD_KEY_NOT_FOUND;	/* an empty operation */
}

/* Return how many of the fields 1 to 3 there are; false if the message is malformed. */
static bool
count_parts(Bytes message, int *counts)
{
	ProtobufReader	reader = protobuf_reader(message.data, message.length);
	ProtobufField		field;

	while (protobuf_next(&reader, &field))
	{
		if (field.number <= 3 && field.type == PROTOBUF_BYTES)
			counts[field.number - 1]++;
	}
	return !reader.is_malformed;
}

/*
 * Decode a transaction.  What is nested has as many operations less as those
 * around it: so the depth is limited, too.
 */
static const EtcdError *
decode_txn(Bytes message, int max_ops, TxnSize *size, KeyTxn *txn)
{
	ProtobufReader	reader = protobuf_reader(message.data, message.length);
	ProtobufField		field;
	int			counts[3] = {0};
	int			most;
	const EtcdError *error = NULL;

	if (!count_parts(message, counts))
		return &ETCD_MALFORMED;
	most = Max(Max(counts[0], counts[1]), counts[2]);
	size->n_ops += counts[1] + counts[2];
	if (most > max_ops || size->n_ops > size->max_ops || size->depth++ > MAX_NESTING)
		return &ETCD_TOO_MANY_OPS;
	txn->compares = palloc(Max(counts[0], 1) * sizeof(KeyCompare));
	txn->success = palloc(Max(counts[1], 1) * sizeof(KeyOp));
	txn->failure = palloc(Max(counts[2], 1) * sizeof(KeyOp));

	while (error == NULL && protobuf_next(&reader, &field))
	{
		Bytes		part = field_bytes(&field);

		if (field.type != PROTOBUF_BYTES)
			continue;
		if (field.number == 1)
		{
			KeyCompare *compare = &txn->compares[txn->n_compares++];

			error = decode_compare(part, compare);
			if (error == NULL && compare->range.key.length == 0)
				error = &ETCD_EMPTY_KEY;
		}
		else if (field.number == 2)
			error = decode_op(part, max_ops - most, size, &txn->success[txn->n_success++]);
		else if (field.number == 3)
			error = decode_op(part, max_ops - most, size, &txn->failure[txn->n_failure++]);
	}
	size->depth--;
	return error;
}

/*
 * The keys that a branch writes, and those that it deletes.  A key is written at
 * most once, and not deleted besides, but for is_deleted(); branches that exclude each
 * other may write the same.
 */
typedef struct Writes
{
	int			n_puts;
	int			n_deletes;
	int			capacity;		/* of both arrays */
	Bytes	   *puts;
	KeyRange	deletes[FLEXIBLE_ARRAY_MEMBER];
} Writes;

static Writes *
make_writes(int capacity)
{
	Writes	   *writes = palloc(sizeof(Writes) + capacity * (sizeof(KeyRange) + sizeof(Bytes)));

	writes->capacity = capacity;
	writes->puts = (Bytes *) &writes->deletes[capacity];
	return writes;
}

static bool
has_put(const Writes *writes, int from, int to, Bytes key)
{
	for (int i = from; i < to; i++)
	{
		if (bytes_compare(writes->puts[i], key) == 0)
			return true;
	}
	return false;
}

/*
 * Tell whether the key is in one of the ranges.  A range without an end counts
 * as empty, as in etcd: so a transaction can delete everything, and put what
 * shall be there from then on.
 */
static bool
is_deleted(const Writes *writes, int n_deletes, Bytes key)
{
	for (int i = 0; i < n_deletes; i++)
	{
		if (!key_range_is_open(&writes->deletes[i]) &&
			key_range_contains(&writes->deletes[i], key))
			return true;
	}
	return false;
}

static bool collect_writes(const KeyOp *ops, int n_ops, Writes *writes);

/*
 * Collect from a transaction within a branch: both of its branches, which
 * exclude each other.
 */
static bool
collect_nested(const KeyTxn *txn, int n_own_deletes, Writes *writes)
{
	Writes	   *branch = make_writes(writes->capacity);
	int			n_before = writes->n_puts;

	for (int side = 0; side < 2; side++)
	{
		int			n_first = writes->n_puts;

		branch->n_puts = branch->n_deletes = 0;
		if (!collect_writes(side == 0 ? txn->success : txn->failure,
							side == 0 ? txn->n_success : txn->n_failure, branch))
			return false;
		for (int i = 0; i < branch->n_puts; i++)
		{
			Bytes		key = branch->puts[i];

			if (has_put(writes, 0, n_before, key) || is_deleted(writes, n_own_deletes, key))
				return false;
			if (!has_put(writes, n_before, n_first, key))
				writes->puts[writes->n_puts++] = key;
		}
		for (int i = 0; i < branch->n_deletes; i++)
			writes->deletes[writes->n_deletes++] = branch->deletes[i];
	}
	pfree(branch);
	return true;
}

/* Collect what is written; false if a key is written twice. */
static bool
collect_writes(const KeyOp *ops, int n_ops, Writes *writes)
{
	for (int i = 0; i < n_ops; i++)
	{
		if (ops[i].kind == KEY_OP_DELETE)
			writes->deletes[writes->n_deletes++] = ops[i].u.delete.range;
	}
	for (int i = 0; i < n_ops; i++)
	{
		if (ops[i].kind == KEY_OP_TXN &&
			!collect_nested(ops[i].u.txn, writes->n_deletes, writes))
			return false;
	}
	for (int i = 0; i < n_ops; i++)
	{
		Bytes		key;

		if (ops[i].kind != KEY_OP_PUT)
			continue;
		key = ops[i].u.put.key;
		if (has_put(writes, 0, writes->n_puts, key) ||
			is_deleted(writes, writes->n_deletes, key))
			return false;
		writes->puts[writes->n_puts++] = key;
	}
	return true;
}

const EtcdError *
etcd_decode_accepted_txn(Bytes message, KeyTxn *request)
{
	TxnSize		size = {MAX_ALL_OPS(ETCD_MAX_TXN_OPS)};

	memset(request, 0, sizeof(*request));
	return decode_txn(message, ETCD_MAX_TXN_OPS, &size, request);
}

const EtcdError *
etcd_decode_txn(Bytes message, int max_ops, KeyTxn *request)
{
	const EtcdError *error;
	Writes	   *writes;
	TxnSize		size = {MAX_ALL_OPS(max_ops)};

	memset(request, 0, sizeof(*request));
	error = decode_txn(message, max_ops, &size, request);
	if (error != NULL)
		return error;
	writes = make_writes(size.n_ops);
	for (int side = 0; side < 2 && error == NULL; side++)
	{
		writes->n_puts = writes->n_deletes = 0;
		if (!collect_writes(side == 0 ? request->success : request->failure,
							side == 0 ? request->n_success : request->n_failure, writes))
			error = &ETCD_DUPLICATE_KEY;
	}
	pfree(writes);
	return error;
}

static bool
all_ranges(const KeyOp *ops, int n_ops, bool serializable)
{
	for (int i = 0; i < n_ops; i++)
	{
		if (ops[i].kind != KEY_OP_RANGE || (serializable && !ops[i].u.range.serializable))
			return false;
	}
	return true;
}

bool
txn_branch_only_reads(const KeyTxn *txn, bool success)
{
	return success ? all_ranges(txn->success, txn->n_success, false) :
		all_ranges(txn->failure, txn->n_failure, false);
}

bool
txn_is_read_only(const KeyTxn *txn)
{
	return txn_branch_only_reads(txn, true) && txn_branch_only_reads(txn, false);
}

bool
txn_is_serializable(const KeyTxn *txn)
{
	/* Without a Range, the client has not asked for a stale answer. */
	return txn->n_success + txn->n_failure > 0 &&
		all_ranges(txn->success, txn->n_success, true) &&
		all_ranges(txn->failure, txn->n_failure, true);
}

static bool
any_takes_long(const KeyOp *ops, int n_ops)
{
	for (int i = 0; i < n_ops; i++)
	{
		if ((ops[i].kind == KEY_OP_RANGE && ops[i].u.range.range.end.length > 0) ||
			(ops[i].kind == KEY_OP_DELETE && ops[i].u.delete.range.end.length > 0) ||
			(ops[i].kind == KEY_OP_PUT && ops[i].u.put.ignore_value) ||
			(ops[i].kind == KEY_OP_TXN && txn_may_take_long(ops[i].u.txn)))
			return true;
	}
	return false;
}

bool
txn_may_take_long(const KeyTxn *txn)
{
	for (int i = 0; i < txn->n_compares; i++)
	{
		if (txn->compares[i].range.end.length > 0)
			return true;
	}
	return any_takes_long(txn->success, txn->n_success) ||
		any_takes_long(txn->failure, txn->n_failure);
}
