/*-------------------------------------------------------------------------
 *
 * call.h
 *	  A call of a client, whatever it came by: gRPC, the JSON gateway, or a page.
 *
 * The versions of HTTP (http1.c, http2.c) create a call for each request, tell it
 * head and body as they arrive, take the answer from it piece by piece as the client
 * reads, and close it.  In between it is protobuf: request messages go to
 * service_message(), which answers with call_answer() and call_end(), at once or
 * later.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_CALL_H
#define STORE_ETCD_CALL_H

#include <libpq-fe.h>

#include "endpoint/buffer.h"
#include "endpoint/json.h"
#include "endpoint/message.h"
#include "endpoint/session.h"
#include "endpoint/status.h"

/* etcd's default limit of a message, 1.5 MiB, with what goes around it. */
#define MAX_MESSAGE_SIZE	(2 * 1024 * 1024)

/* The largest request that any configuration allows; the server enforces the actual limit. */
#define MAX_REQUEST_SIZE	((size_t) ETCD_REQUEST_BYTES_LIMIT + ETCD_GRPC_OVERHEAD_BYTES)

/* Requests up to this size are exempt from the limits on unauthenticated clients. */
#define SMALL_REQUEST_SIZE	((size_t) 16 * 1024)

/* The time within which etcd answers or gives up. */
#define REQUEST_TIMEOUT_MS	7000

typedef enum CallFormat
{
	FORMAT_GRPC,
	FORMAT_JSON,
	FORMAT_PAGE					/* text, for a browser, a probe or Prometheus */
} CallFormat;

typedef struct Answer Answer;

typedef struct Call
{
	struct Connection *connection;
	struct Call *previous;		/* of the connection */
	struct Call *next;
	int32_t		stream_id;		/* of HTTP/2 */

	/* the request */
	char		path[256];		/* up to the first '?' */
	char	   *parameters;		/* from that '?' on, or NULL */
	bool		is_get;
	bool		is_gzip;		/* the encoding of compressed messages */
	bool		needs_leader;	/* metadata "hasleader" */
	bool		is_client_3_4;	/* metadata "client-api-version" */
	bool		is_from_page;	/* a browser sends it for a web page */
	char	   *origin;			/* of that page, if it is allowed; or NULL */
	bool		is_options;		/* the method, with which a browser asks for permission */
	bool		is_websocket;	/* the request is the handshake of one */
	bool		has_bearer_protocol;	/* its token has come as a subprotocol */
	CallFormat	format;
	const Method *method;		/* NULL for a page */
	char	   *token;			/* "token:" and what the client sent; NULL: nothing */
	const char *role;			/* by whose rights it is judged, or the token */
	int64_t		begun_at;		/* by loop_now(), as the next one */
	int64_t		deadline;		/* as loop_now() counts; the client's, or our own */
	size_t		head_size;		/* bytes of its fields */
	Buffer		input;			/* not yet a whole message */
	size_t		n_held;			/* size of the last request, which may still be queued */
	bool		has_all_input;
	bool		has_message;	/* the service got one */
	bool		has_told_end;	/* and that there are no more */
	JsonScan	scan;

	/* the answer */
	int			http_status;	/* 0: not known yet, so nothing can be sent */
	const char *content_type;
	bool		has_head;		/* HTTP has sent it, or will with the next output */
	size_t		awaited;		/* bytes of a message whose first parts are there */
	Buffer		gathered;		/* these parts, for JSON */
	Answer	   *first_answer;	/* not yet taken */
	Answer	   *last_answer;
	size_t		unsent;			/* bytes of these */
	JsonWriter *writer;			/* of the first answer, in JSON */
	Buffer		text;			/* JSON that is not yet taken */
	size_t		text_taken;		/* except for so many bytes at its start */
	bool		has_answered;
	bool		is_ended;		/* no more answers */
	EtcdCode	status;			/* gRPC's, when it is ended */
	char	   *error;			/* text for the client, or NULL */

	/* what works on it */
	Query	   *query;			/* a query under way, or NULL */
	QueryDone	done;			/* gets the answer of service_ask() */
	struct Postponed *postponed;	/* instead of a query, or NULL */
	struct Login *login;		/* a password is being checked, or NULL */
	struct LockWait *lock;
	struct Renewal *renewals;
	struct WatchStream *watch;
} Call;

/* ------------------------------------------------- for the versions of HTTP */

extern Call *call_create(struct Connection *connection);

/* Note a field of the head; HTTP/2's :method and :path are such, too. */
extern void call_header(Call *call, const char *name, size_t name_length,
						const char *value, size_t value_length);

/* Begin after the head. */
extern void call_begin(Call *call);

extern void call_receive(Call *call, const void *data, size_t length);
extern void call_receive_end(Call *call);

typedef struct HeaderField
{
	const char *name;
	const char *value;
} HeaderField;

/* Get the fields with which an answer tells a browser what its page may do.  Returns how many. */
#define MAX_CORS_FIELDS	4
extern size_t call_cors_fields(const Call *call, HeaderField *fields);

/* Take up to so many bytes of the answer's body; 0: there is nothing (yet, or ever). */
extern size_t call_take(Call *call, uint8_t *to, size_t size);

/*
 * Return the length of the next message of a JSON stream; 0 if there is none yet, or if the call
 * is no JSON stream.  All earlier messages must have been taken completely.
 */
extern size_t call_next_message_length(Call *call);

/* Say whether all of the answer's body has been taken. */
extern bool call_is_finished(const Call *call);

/* Free the call: its answer is complete, or not wanted by the client. */
extern void call_close(Call *call);

/* -------------------------------------------------------- for who answers it */

/*
 * Answer with a message that a result of the member has, or with the next part of one; rest: bytes
 * that come in later parts.  The call clears the result.
 */
extern void call_answer_result(Call *call, PGresult *result, const void *message, size_t length,
							   size_t rest);

/* Answer with a message of so many bytes, which the caller writes where this points. */
extern uint8_t *call_answer(Call *call, size_t length);

/*
 * Hand on the next messages of the client.  A service that has set call->query gets
 * no more until it calls this, without it.
 */
extern void call_continue(Call *call);

/* End the call.  The text is copied; NULL for none. */
extern void call_end(Call *call, EtcdCode status, const char *error);

/* Answer with a text that is no message, and end the call. */
extern void call_end_with_page(Call *call, int http_status, const char *content_type,
							   const void *text, size_t length);

#endif							/* STORE_ETCD_CALL_H */
