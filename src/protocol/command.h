/*-------------------------------------------------------------------------
 *
 * command.h
 *	  What a log entry says: a change to resources, ready to be applied.
 *
 * A command is encoded once, by the backend that was asked for the write, and
 * the same bytes travel through shared memory, the log and the network to the
 * state machine of every member.  It carries all that apply may depend on:
 * the time comes from the proposer, the object in PostgreSQL's binary jsonb.
 *
 * Layout: a fixed header in native byte order (members must agree on
 * endianness, which the message header checks), the strings of the key, each
 * with its terminating NUL, padding to 4 bytes, and the jsonb datum with its
 * varlena header last, so that a decoded command points into the bytes and
 * copies nothing.  An access generation can follow.
 *
 * A transaction (COMMAND_TXN) holds commands in place of the jsonb: compares,
 * and the operations of its two branches, each encoded like any other.
 *
 * Each command carries the version of the rules by which its proposer wanted it
 * applied: the one that the whole cluster understands (membership_change.h), so
 * a member that was not upgraded yet meets nothing that it cannot apply.  Version n
 * is that of release 0.n.  This server has the rules of its own version and of
 * the previous one, and decodes no other.
 *
 * Pure: no I/O, no clock.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_COMMAND_H
#define STORE_COMMAND_H

#include "base/bytes.h"
#include "lib/stringinfo.h"
#include "utils/jsonb.h"
#include "utils/timestamp.h"
#include "utils/uuid.h"

/* What a log entry holds; stored in the log, so the values are for ever. */
typedef enum EntryKind
{
	ENTRY_NOOP = 0,				/* nothing: a leader's first entry of its term */
	ENTRY_COMMAND = 1,			/* see below */
	ENTRY_MEMBERSHIP = 2		/* see member_list.h */
} EntryKind;

/* The newest and the oldest version of the rules that this server knows. */
#define COMMAND_VERSION			5
#define OLDEST_COMMAND_VERSION	4

typedef enum CommandOp
{
	COMMAND_CREATE = 1,
	COMMAND_PUT = 2,
	COMMAND_UPDATE = 3,
	COMMAND_PATCH = 4,
	COMMAND_DELETE = 5,
	COMMAND_TXN = 6,			/* several of the others, or none */
	COMMAND_COMPACT = 7,		/* the history below a revision may go */
	COMMAND_COMPARE = 8,		/* in a transaction only: a condition */
	COMMAND_KEYS = 9			/* a request of etcd's API; see key_request.h */
} CommandOp;

typedef enum PatchType
{
	PATCH_NONE = 0,
	PATCH_MERGE = 1,			/* RFC 7396 */
	PATCH_JSON = 2,				/* RFC 6902 */
	PATCH_STRATEGIC = 3,		/* strategic_merge_patch.h */
	PATCH_APPLY = 4				/* server_side_apply.h */
} PatchType;

/* Why a change was made; kept with its event. */
typedef enum Reason
{
	REASON_OPERATOR = 0,
	REASON_CONTROLLER = 1,
	REASON_GARBAGE_COLLECTOR = 2,
	REASON_ADMISSION = 3,
	REASON_SCHEDULER = 4,
	REASON_IMPORT = 5
} Reason;

/*
 * Whether admission (api/write/admission.h) has computed the final object.  If so, its status and
 * managedFields are stored as they are.  These values are in the log.
 */
typedef enum Admitted
{
	ADMITTED_NO = 0,
	ADMITTED_SAME_GENERATION = 1,
	ADMITTED_NEXT_GENERATION = 2,

	/*
	 * A put from a backup.  A new object keeps its generation and creationTimestamp, and the
	 * command's uid is the one to give it rather than a precondition.
	 */
	ADMITTED_RESTORED = 3
} Admitted;

/* What a deletion does to the objects that depend on this one; in the log, so for ever. */
typedef enum Propagation
{
	PROPAGATION_UNSAID = 0,		/* as the object's finalizers say */
	PROPAGATION_BACKGROUND = 1, /* they go after it */
	PROPAGATION_FOREGROUND = 2, /* it waits for them */
	PROPAGATION_ORPHAN = 3		/* they stay */
} Propagation;

/*
 * Who waits for the outcome: a member, a request slot of that member, and a
 * number that says which of the slot's requests.  (origin, sequence) is unique
 * for ever; slot only tells where to look.  All 0: no session.
 */
typedef struct RequestId
{
	uint64		origin;
	uint64		sequence;
	uint32		slot;
} RequestId;

/* Strings are NUL-terminated; namespace is NULL for a cluster-scoped resource. */
typedef struct ResourceKey
{
	const char *api_group;
	const char *version;
	const char *kind;
	const char *namespace;
	const char *name;
} ResourceKey;

/* What a compare wants of the resource itself, if nothing of its stamps. */
typedef enum Existence
{
	EXISTENCE_ANY = 0,
	EXISTENCE_REQUIRED = 1,
	EXISTENCE_REFUSED = 2
} Existence;

/* Parts of a transaction: n_compares compares, then the two branches. */
typedef struct TxnParts
{
	uint32		n_compares;
	uint32		n_success;
	uint32		n_failure;
	uint32		length;
	const char *data;			/* MAXALIGNed; see txn_append() */
} TxnParts;

/* Limits of store.txn(). */
#define TXN_MAX_PARTS	1024
#define TXN_MAX_BYTES	(STORE_MAX_OBJECT_KB * 1024)

/* Limits of store.writable_resources and of the log.  They are part of the rules. */
#define LARGE_TXN_MAX_PARTS	16384
#define LARGE_TXN_MAX_BYTES	ETCD_LARGEST_REQUEST

typedef struct Command
{
	uint8		version;		/* the cluster's, when it was proposed */
	CommandOp	op;
	PatchType	patch_type;
	Reason		reason;
	RequestId	request;
	TimestampTz time;			/* of the proposer */
	ResourceKey key;
	bool		has_expected;
	int64		expected;		/* resourceVersion the caller saw; KEYS: auth_generation() */
	bool		has_uid;
	pg_uuid_t	uid;			/* uid the caller saw */
	bool		has_ttl;
	int64		ttl;			/* microseconds after time; > 0 */
	Admitted	admitted;
	uint16		max_size_kb;	/* the object may not grow beyond it; 0: no limit */
	Existence	existence;		/* COMPARE; PATCH and DELETE: a missing object
								 * fails "expected" */
	const char *manager;		/* who owns the fields that are written; NULL
								 * if none is given.  COMPARE: the etcd key of
								 * an API server's object */
	const char *subresource;	/* through which it writes; NULL: none */
	bool		force;			/* PATCH_APPLY: take what others own */
	bool		client_side;	/* PATCH_APPLY, never encoded: see Schema */
	Propagation propagation;	/* DELETE */
	int64		revision;		/* COMPACT: the floor to be; >= 0.  The key can
								 * have a kind, and an origin as its name; see
								 * retention.h */
	int64		key_method;		/* KEYS: which request it is */
	Bytes		key_request;	/* KEYS: its protobuf message */
	Jsonb	   *body;			/* object or patch; NULL for the others */
	TxnParts	parts;			/* TXN */
	int64		access_generation;	/* that authorized it (state/access/access_store.h);
									 * 0: it depends on none */
} Command;

/* Append the encoded command to buf. */
extern void command_encode(StringInfo buf, const Command *command);

/*
 * Return the version of an encoded command, 0 if there are no bytes.  If it is
 * above COMMAND_VERSION, nothing else may be read out of them: a member that
 * has to apply the command waits for a server that can.
 */
extern uint8 command_version(const char *data, Size length);

/* Tell whether it is a command of a version whose rules this server lacks. */
extern bool command_is_foreign(const char *data, Size length);

/*
 * Decode; the result points into data, which must be MAXALIGNed and outlive
 * it.  Returns NULL, or what is wrong with the bytes (static text).  Checks
 * every length; the jsonb is checked by jsonb_bytes_check() (jsonb_validate.h)
 * on entry to the cluster, not here.
 */
extern const char *command_decode(const char *data, Size length, Command *command);

/*
 * Parts of a transaction.  A part is a command without request, reason or time
 * of its own: those of the transaction hold.  txn_append() adds one to a buffer
 * that becomes parts.data; compares first, then the two branches.  txn_next()
 * reads them in the same order; *position starts at 0.  What command_decode()
 * has let pass can be read to the end.
 */
extern void txn_append(StringInfo buf, const Command *part);
extern bool txn_next(const Command *txn, Size *position, Command *part);

/* Return what it does, 0 if the bytes are short. */
extern CommandOp command_op(const char *data, Size length);

/* Read just the request id of an encoded command, false if the bytes are short. */
extern bool command_request(const char *data, Size length, RequestId *request);

/* Overwrite the request id of an encoded command in place. */
extern void command_set_request(char *data, Size length, const RequestId *request);

extern const char *reason_name(Reason reason);
extern bool reason_parse(const char *name, Reason *reason);

#endif							/* STORE_COMMAND_H */
