/*-------------------------------------------------------------------------
 *
 * key_request.h
 *	  What a request of etcd's API does to the keys, and what it is answered.
 *
 * A write is executed by the apply worker of each member at its place in the log, a
 * read by the session that asks, with the same code.
 *
 * An answer is the response message without its header, which only the session
 * knows: it has the revision that belongs there.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KEY_REQUEST_H
#define STORE_KEY_REQUEST_H

#include "base/store.h"
#include "lib/stringinfo.h"
#include "nodes/pg_list.h"
#include "state/keys/key_range.h"

/* In the log, so the values are for ever. */
typedef enum KeyMethod
{
	KEY_PUT = 1,
	KEY_DELETE_RANGE = 2,
	KEY_TXN = 3,
	KEY_COMPACT = 4,
	KEY_LEASE_GRANT = 5,
	KEY_LEASE_REVOKE = 6,
	KEY_AUTH = 10,				/* see auth_store.h */
	KEY_LEASE_EXPIRE = 20,		/* revoke one particular grant */
	KEY_RECORD = 21,			/* change store.cluster_data */
	KEY_SCHEDULE = 22,			/* see large_deletion.h */
	KEY_ACCESS = 23,			/* command version 4: see access_store.h */
	KEY_STAMPS = 24,			/* command version 4: see key_stamps.h */

	/* never in the log */
	KEY_RANGE = 0
} KeyMethod;

/* KEY_LEASE_EXPIRE carries a LeaseRevokeRequest with one more field. */
#define PB_EXPIRE_ID			1
#define PB_EXPIRE_GRANTED_AT	2

/* KEY_RECORD deletes a record if the value is empty.  The response is given in the request. */
#define PB_RECORD_SECTION		1
#define PB_RECORD_NAME			2
#define PB_RECORD_VALUE			3
#define PB_RECORD_RESPONSE		4

/* Encode such a request. */
extern Bytes key_request_of_record(const char *section, Bytes name, Bytes value, Bytes response);

/* The response to KEY_SCHEDULE. */
#define PB_SCHEDULED_INDEX		2

/*
 * What a member that applies a request hands to the session that waits: where in it the
 * code is, the revision for the header, and the message, or the text of the error.
 */
#define KEY_ANSWER_CODE		0
#define KEY_ANSWER_REVISION	1
#define KEY_ANSWER_MESSAGE	(KEY_ANSWER_REVISION + sizeof(int64))

/* Begin that as a varlena, before the message is appended; and end it. */
extern void key_answer_begin(StringInfo buf);
extern Bytes key_answer_end(StringInfo buf, const EtcdError *error, int64 revision);

/* Sessions that wait for a change of keys wait for this "kind" (watchers.h). */
#define KEYS_AS_KIND		"keys"

/* Seconds that a lease lives at least and at most, as etcd's. */
#define LEASE_MIN_TTL	2
#define LEASE_MAX_TTL	INT64CONST(9000000000)

/*
 * Execute a request; the answer is appended to buf.  Returns NULL, or why it is refused:
 * then nothing has changed.  *revision is that of the header.  With a rest, which must be all
 * zeros, the answer may be a first part; what is in the rest then refers to the request.
 */
extern const EtcdError *key_request_execute(KeyStore *store, KeyMethod method, Bytes request,
											StringInfo buf, int64 *revision, RangeRest *rest);

/* Tell whether the lease of a KEY_LEASE_REVOKE or KEY_LEASE_EXPIRE request exists. */
extern bool key_request_finds_lease(KeyStore *store, KeyMethod method, Bytes request);

/* Tell whether a transaction only reads, as the keys are now, and choose its branches. */
extern bool key_txn_only_reads(KeyStore *store, KeyTxn *txn);

/* List the KeyRanges that a transaction deletes, as the keys are now. */
extern List *key_txn_deleted_ranges(KeyStore *store, KeyTxn *txn);

#endif							/* STORE_KEY_REQUEST_H */
