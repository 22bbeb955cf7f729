/*-------------------------------------------------------------------------
 *
 * message.h
 *	  The table of etcd's methods and messages.
 *
 * gRPC clients send protobuf, which the extension understands: the program only
 * finds the method by its name.  Clients of the JSON gateway need names, types and
 * numbers of the fields, too.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_MESSAGE_H
#define STORE_ETCD_MESSAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "endpoint/session.h"

typedef enum FieldType
{
	FIELD_BOOL,
	FIELD_UINT32,				/* a number in JSON */
	FIELD_INT64,				/* a string in JSON, or a number */
	FIELD_UINT64,
	FIELD_ENUM,
	FIELD_BYTES,				/* in base64 */
	FIELD_STRING,
	FIELD_MESSAGE
} FieldType;

typedef struct Message Message;

typedef struct Field
{
	uint32_t	number;
	FieldType	type;
	bool		is_repeated;
	const char *name;			/* as in etcd's .proto files */
	const Message *message;		/* of FIELD_MESSAGE */
	const char *const *values;	/* of FIELD_ENUM: names by number, up to a NULL */
} Field;

struct Message
{
	int			n_fields;
	const Field *fields;
};

/* Which code handles a request. */
typedef enum MethodKind
{
	METHOD_FORWARD,				/* the server, which sends one response per request */
	METHOD_LOGIN,				/* login.c */
	METHOD_KEEP_ALIVE,
	METHOD_WATCH,				/* watch.c */
	METHOD_HEALTH,				/* probe.c */
	METHOD_SNAPSHOT,			/* snapshot.c */
	METHOD_LOCK,				/* this and the rest: lock.c */
	METHOD_UNLOCK,
	METHOD_CAMPAIGN,
	METHOD_PROCLAIM,
	METHOD_LEADER,
	METHOD_OBSERVE,
	METHOD_RESIGN
} MethodKind;

typedef enum Streaming
{
	STREAMS_NOTHING,
	STREAMS_RESPONSES,
	STREAMS_BOTH
} Streaming;

/* Everything that store-etcd knows about an RPC.  The zero values suit a unary request. */
typedef struct Method
{
	const char *service;		/* "etcdserverpb.KV" */
	const char *name;			/* "KV/Range", as store_internal.etcd_call() knows it */
	const char *path;			/* of the JSON gateway, behind "/v3/"; NULL: not there */
	const char *other_path;		/* an older one, or NULL */
	const Message *request;
	const Message *response;
	MethodKind	kind;
	Streaming	streaming;
	const char *wraps;			/* run this method instead; its response becomes field 1 */
	Sharing		sharing;

	/* Overrides "sharing" if that depends on the request. */
	Sharing		(*classify) (const uint8_t *request, size_t length);
} Method;

/* Return the class of requests with which this one can be batched. */
extern Sharing method_sharing(const Method *method, const uint8_t *request, size_t length);

/* Find a method by the path of a gRPC request, or by that of a JSON request. */
extern const Method *method_by_grpc_path(const char *path);
extern const Method *method_by_json_path(const char *path);

/* Say what there is instead of a method of gRPC that is not there. */
extern const char *method_substitute(const char *path);

/* Return the number of a method, below method_count(), and the method of a number. */
extern int	method_number(const Method *method);
extern int	method_count(void);
extern const Method *method_of_number(int number);

/* Find a field by its number, or by its name: lease_id or leaseId. */
extern const Field *field_by_number(const Message *message, uint32_t number);
extern const Field *field_by_name(const Message *message, const char *name, size_t length);

#endif							/* STORE_ETCD_MESSAGE_H */
