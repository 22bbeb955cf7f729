/*-------------------------------------------------------------------------
 *
 * etcd_request.h
 *	  Requests of etcd's API on keys, decoded.
 *
 * The bytes are etcd's protobuf messages, as clients send them.  A write is
 * logged as these bytes, and decoded again by each member that applies it, so
 * the verdict on them depends on nothing else.
 *
 * Source: go.etcd.io/etcd/api/v3, etcdserverpb/rpc.proto; which requests are
 * refused, and with which words, is that of its server.
 *
 * Pure: no I/O, no clock.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_REQUEST_H
#define STORE_ETCD_REQUEST_H

#include "base/bytes.h"
#include "protocol/etcd_wire.h"
#include "protocol/protobuf.h"

/*
 * Bytes of a key.  etcd has no limit of its own; here a key must fit into an index, on
 * every member alike.
 */
#define ETCD_MAX_KEY		2048

/* Leases of one role, of which etcd has no limit either: none can fill the tables. */
#define ETCD_MAX_LEASES		200000

/* Why a request is refused: etcd's own words, by which its clients know it. */
typedef struct EtcdError
{
	EtcdCode	code;
	const char *message;
} EtcdError;

extern const EtcdError
			ETCD_EMPTY_KEY,
			ETCD_KEY_NOT_FOUND,
			ETCD_VALUE_PROVIDED,
			ETCD_LEASE_PROVIDED,
			ETCD_TOO_MANY_OPS,
			ETCD_DUPLICATE_KEY,
			ETCD_INVALID_SORT_OPTION,
			ETCD_COMPACTED,
			ETCD_FUTURE_REVISION,
			ETCD_LEASE_NOT_FOUND,
			ETCD_LEASE_EXISTS,
			ETCD_LEASE_TTL_TOO_LARGE,
			ETCD_TOO_MANY_LEASES,
			ETCD_TOO_LARGE,
			ETCD_NO_USER,
			ETCD_INVALID_TOKEN,
			ETCD_DENIED,
			ETCD_AUTH_CHANGED,
			ETCD_FROZEN,
			ETCD_NO_SPACE,
			ETCD_KEY_TOO_LONG,
			ETCD_ANSWER_TOO_LARGE,
			ETCD_RESPONSE_TOO_LARGE,
			ETCD_TOO_MANY_CHANGES,
			ETCD_MALFORMED;

/* Return the bytes of a field; a number has none. */
static inline Bytes
field_bytes(const ProtobufField *field)
{
	return (Bytes) {field->data != NULL ? (const char *) field->data : "", field->length};
}

/* A key, or the keys from "key" up to and without "end"; see etcd's RangeRequest. */
typedef struct KeyRange
{
	Bytes		key;
	Bytes		end;			/* length 0: just the key; "\0": all from it on */
} KeyRange;

/* Return the smallest key that is greater than this one. */
extern Bytes key_successor(Bytes key, MemoryContext context);

/* Return the range of the keys with a prefix. */
extern KeyRange key_range_of_prefix(Bytes prefix);

extern bool key_range_is_open(const KeyRange *range);
extern bool key_range_contains(const KeyRange *range, Bytes key);

typedef enum SortOrder
{
	SORT_NONE,
	SORT_ASCEND,
	SORT_DESCEND
} SortOrder;

typedef enum SortTarget
{
	SORT_KEY,
	SORT_VERSION,
	SORT_CREATE,
	SORT_MOD,
	SORT_VALUE
} SortTarget;

typedef struct RangeRequest
{
	KeyRange	range;
	int64		limit;
	int64		revision;		/* 0: the newest */
	SortOrder	order;
	SortTarget	target;
	bool		serializable;
	bool		keys_only;
	bool		count_only;
	int64		min_mod;
	int64		max_mod;
	int64		min_create;
	int64		max_create;
} RangeRequest;

typedef struct PutRequest
{
	Bytes		key;
	Bytes		value;
	int64		lease;
	bool		prev_kv;
	bool		ignore_value;
	bool		ignore_lease;
} PutRequest;

typedef struct DeleteRequest
{
	KeyRange	range;
	bool		prev_kv;
} DeleteRequest;

/* As it is logged: with the role of the client, which no client can send. */
typedef struct GrantRequest
{
	int64		ttl;
	int64		id;
	Bytes		role;
} GrantRequest;

typedef enum CompareResult
{
	COMPARE_EQUAL,
	COMPARE_GREATER,
	COMPARE_LESS,
	COMPARE_NOT_EQUAL
} CompareResult;

typedef enum CompareTarget
{
	COMPARE_VERSION,
	COMPARE_CREATE,
	COMPARE_MOD,
	COMPARE_VALUE,
	COMPARE_LEASE
} CompareTarget;

typedef struct KeyCompare
{
	CompareResult result;
	CompareTarget target;
	KeyRange	range;
	int64		number;
	Bytes		value;
} KeyCompare;

/* As the fields of RequestOp are numbered. */
typedef enum KeyOpKind
{
	KEY_OP_RANGE = 1,
	KEY_OP_PUT = 2,
	KEY_OP_DELETE = 3,
	KEY_OP_TXN = 4
} KeyOpKind;

typedef struct KeyTxn KeyTxn;

typedef struct KeyOp
{
	KeyOpKind	kind;
	union
	{
		RangeRequest range;
		PutRequest	put;
		DeleteRequest delete;
		KeyTxn	   *txn;
	}			u;
} KeyOp;

struct KeyTxn
{
	int			n_compares;
	int			n_success;
	int			n_failure;
	KeyCompare *compares;
	KeyOp	   *success;
	KeyOp	   *failure;
	bool		succeeded;		/* set by what executes it */
};

/*
 * Decode and check a request.  Returns NULL, or why it is refused (static).  The
 * result points into the message; arrays are palloc'd.  An etcd_decode_txn() that
 * succeeds has looked for keys that are written twice, too.
 */
extern const EtcdError *etcd_decode_range(Bytes message, RangeRequest *request);
extern const EtcdError *etcd_decode_put(Bytes message, PutRequest *request);
extern const EtcdError *etcd_decode_delete(Bytes message, DeleteRequest *request);
extern const EtcdError *etcd_decode_grant(Bytes message, GrantRequest *request);
extern const EtcdError *etcd_decode_txn(Bytes message, int max_ops, KeyTxn *request);

/* Decode a transaction that etcd_decode_txn() has accepted, under any member's setting. */
extern const EtcdError *etcd_decode_accepted_txn(Bytes message, KeyTxn *request);

/* Decode what a WatchCreateRequest is about. */
extern const EtcdError *etcd_decode_watch(Bytes message, KeyRange *range);

/* Read the numbers of a message that has nothing else: fields 1 to n. */
extern const EtcdError *etcd_decode_numbers(Bytes message, int64 *numbers, int n);

/* Tell whether it writes nothing, whatever its compares say. */
extern bool txn_is_read_only(const KeyTxn *txn);
extern bool txn_is_serializable(const KeyTxn *txn);

/*
 * Tell whether it looks at or deletes a range, or puts a value that it does not bring: then it
 * may take long, however short it is.
 */
extern bool txn_may_take_long(const KeyTxn *txn);

/* Does one of its branches write nothing? */
extern bool txn_branch_only_reads(const KeyTxn *txn, bool success);

#endif							/* STORE_ETCD_REQUEST_H */
