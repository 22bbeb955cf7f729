/*-------------------------------------------------------------------------
 *
 * etcd_wire.h
 *	  Constants shared by store-etcd and the server side of the etcd API.
 *
 * store-etcd is built without PostgreSQL's headers, so this file is plain C.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_WIRE_H
#define STORE_ETCD_WIRE_H

/* The etcd release that the endpoint reports. */
#define ETCD_VERSION	"3.6.0"

/* gRPC status codes. */
typedef enum EtcdCode
{
	ETCD_OK = 0,
	ETCD_CANCELED = 1,
	ETCD_UNKNOWN = 2,
	ETCD_INVALID_ARGUMENT = 3,
	ETCD_DEADLINE_EXCEEDED = 4,
	ETCD_NOT_FOUND = 5,
	ETCD_ALREADY_EXISTS = 6,
	ETCD_PERMISSION_DENIED = 7,
	ETCD_RESOURCE_EXHAUSTED = 8,
	ETCD_FAILED_PRECONDITION = 9,
	ETCD_ABORTED = 10,
	ETCD_OUT_OF_RANGE = 11,
	ETCD_UNIMPLEMENTED = 12,
	ETCD_INTERNAL = 13,
	ETCD_UNAVAILABLE = 14,
	ETCD_DATA_LOSS = 15,
	ETCD_UNAUTHENTICATED = 16
} EtcdCode;

#define ETCD_CODE_COUNT	17

/* etcd clients recognize errors by their exact text. */
#define ERROR_TIMED_OUT			"etcdserver: request timed out"
#define ERROR_NO_LEADER			"etcdserver: no leader"
#define ERROR_STOPPED			"etcdserver: server stopped"
#define ERROR_TOO_LARGE			"etcdserver: request is too large"
#define ERROR_TOO_MANY_REQUESTS	"etcdserver: too many requests"
#define ERROR_PERMISSION_DENIED	"etcdserver: permission denied"
#define ERROR_USER_EMPTY		"etcdserver: user name is empty"
#define ERROR_AUTH_FAILED \
	"etcdserver: authentication failed, invalid user ID or password"
#define ERROR_COMPACTED			"etcdserver: mvcc: required revision has been compacted"

/*
 * Each row of store_internal.etcd_calls() starts with one byte: ETCD_OK before a response,
 * another EtcdCode before an error text, or one of these markers.
 *
 * ETCD_MARKER_ERROR precedes the SQLSTATE and message of a PostgreSQL error.
 * ETCD_MARKER_PART starts every part of a long response.  The next four bytes give the total
 * size of the remaining parts, in network byte order.
 * ETCD_MARKER_LATER is only sent to store-etcd.  It precedes an index, as eight such bytes, a
 * method, a NUL and a request.  That request gets the answer, once the index is applied.
 */
#define ETCD_MARKER_ERROR	255
#define ETCD_MARKER_PART	253
#define ETCD_PART_HEAD		5
#define ETCD_MARKER_LATER	252
#define ETCD_LATER_HEAD		9

/* Returns the answer to the large deletion at the index in field 1. */
#define ETCD_OUTCOME_METHOD	"Endpoint/Outcome"

/* A role argument with one of these prefixes carries credentials instead of a role name. */
#define ETCD_TOKEN_PREFIX			"token:"
#define ETCD_ACCEPTED_TOKEN_PREFIX	"valid:"	/* accepted earlier on the same stream */
#define ETCD_CERTIFICATE_PREFIX		"cert:"

/*
 * If the connection has a client certificate, a role argument of any form ends with this and the
 * keys of its chain (certificate_key.h).  The server must have reported PB_REPORT_TAKES_KEYS.
 */
#define ETCD_KEYS_SEPARATOR			'\n'

/* The name of the program, and the application_name of its sessions. */
#define ETCD_PROGRAM	"store-etcd"

/*
 * With --supervised, the program's standard input is a SOCK_SEQPACKET socket.  Each packet from
 * the etcd worker holds all reloadable options, each terminated by a NUL.  Each packet from the
 * program is a NUL-terminated description of its configuration problem, empty if it has none.
 */
#define ETCD_CONTROL_PACKET_BYTES	16384

/* The first character of a token, and how often store-etcd reports the tokens in use. */
#define ETCD_TOKEN_OF_ROLE		'r'
#define ETCD_TOKEN_OF_USER		'u'
#define ETCD_TOKEN_REPORT_MS	1000

/* Bytes of the name of an etcd user or role, and of a password. */
#define ETCD_MAX_NAME			255
#define ETCD_MAX_PASSWORD		1024

/* Upper bound of the configurable request size, and etcd's allowance for gRPC overhead. */
#define ETCD_REQUEST_BYTES_LIMIT	(10 * 1024 * 1024)
#define ETCD_GRPC_OVERHEAD_BYTES	(512 * 1024)

/*
 * As max_bytes of store_internal.etcd_changes(): start at this event of the first revision, and
 * split very large revisions.  The last row of a part has the next event's ordinal in "kv", as a
 * big-endian integer.
 */
#define ETCD_CHANGES_FROM(ordinal)	(-1 - (ordinal))

/*
 * With such a max_bytes, the last row also has an access stamp in "prev_kv": 8 bytes, taken after
 * the events were read.  If two stamps are equal, no client lost a permission between them.
 * Stamps of different sessions always differ.
 *
 * A call for all keys with a timeout gets a large deletion as one row, in a result of its own:
 * "deleted" is null, and "kv" and "prev_kv" have the lowest and the highest key.
 *
 * Endpoint/Reauthorize takes ranges, each as an optional PB_RANGE_END and then a PB_RANGE_KEY.  It
 * returns a PB_REAUTHORIZE_DENIED with the position, from 1, of each that the client cannot read.
 */

/* Protobuf field numbers that both programs use, as PB_<message>_<field>. */
enum
{
	PB_RESPONSE_HEADER = 1,		/* in every response */

	PB_HEADER_CLUSTER_ID = 1,
	PB_HEADER_MEMBER_ID = 2,
	PB_HEADER_REVISION = 3,
	PB_HEADER_RAFT_TERM = 4,

	PB_KV_KEY = 1,
	PB_KV_CREATE_REVISION = 2,
	PB_KV_MOD_REVISION = 3,
	PB_KV_VERSION = 4,
	PB_KV_VALUE = 5,
	PB_KV_LEASE = 6,

	PB_RANGE_KEY = 1,
	PB_RANGE_END = 2,
	PB_RANGE_REVISION = 4,
	PB_RANGE_SERIALIZABLE = 7,
	PB_RANGE_KEYS_ONLY = 8,

	PB_TXN_COMPARE = 1,
	PB_TXN_SUCCESS = 2,
	PB_TXN_FAILURE = 3,

	PB_COMPARE_RANGE_END = 64,

	PB_OP_RANGE = 1,
	PB_OP_PUT = 2,
	PB_OP_DELETE = 3,
	PB_OP_TXN = 4,

	PB_STATUS_VERSION = 2,
	PB_STATUS_DB_SIZE = 3,
	PB_STATUS_LEADER = 4,
	PB_STATUS_RAFT_INDEX = 5,
	PB_STATUS_RAFT_TERM = 6,
	PB_STATUS_APPLIED_INDEX = 7,
	PB_STATUS_ERRORS = 8,
	PB_STATUS_DB_SIZE_IN_USE = 9,
	PB_STATUS_IS_LEARNER = 10,
	PB_STATUS_STORAGE_VERSION = 11,

	/* Endpoint/Report adds these to a StatusResponse; see api/etcd/serving.c. */
	PB_REPORT_REFUSAL = 20,
	PB_REPORT_STALL = 21,
	PB_REPORT_PROGRESS = 22,
	PB_REPORT_ELECTION_TIMEOUT_MS = 23,
	PB_REPORT_TAKES_KEYS = 24,

	PB_ALARM_RESPONSE_ALARMS = 2,

	PB_ALARM_MEMBER_ID = 1,
	PB_ALARM_MEMBER_TYPE = 2,

	PB_AUTHENTICATE_NAME = 1,
	PB_AUTHENTICATE_PASSWORD = 2,
	PB_AUTHENTICATE_IN_ADVANCE = 3, /* Endpoint/Login only; any bytes; see etcd_login() */

	PB_RENEW_TOKENS = 1,

	PB_REAUTHORIZE_DENIED = 2,

	/* In the answer to Watch/Watch, which no client sees. */
	PB_WATCH_UNCOMPACTED = 3,	/* the first revision above the compaction revision */
	PB_WATCH_HISTORY_START = 4, /* for this client, the history is compacted up to here */

	PB_METRICS_TEXT = 2,
	PB_METRICS_HAS_QUOTAS = 3,	/* Endpoint/QuotaMetrics has more, for those who may see it */
};

#endif							/* STORE_ETCD_WIRE_H */
