/*-------------------------------------------------------------------------
 *
 * call.c
 *	  Calls of clients: their messages in gRPC's framing or in JSON.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/call.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "endpoint/connection.h"
#include "endpoint/gzip.h"
#include "endpoint/lock.h"
#include "endpoint/loop.h"
#include "endpoint/member.h"
#include "endpoint/metrics.h"
#include "endpoint/origin.h"
#include "endpoint/service.h"
#include "endpoint/tls.h"
#include "endpoint/watch.h"

/* A flag that says "compressed", and a length of four bytes. */
#define GRPC_HEAD			5

/* As much of an answer is turned into JSON at a time. */
#define TEXT_PIECE			(32 * 1024)

/* What follows each message of a JSON stream. */
#define STREAM_TAIL			"}\n"

/* About what a call takes, here and in nghttp2. */
#define CALL_SIZE			2048

#define MAX_TOKEN			1024
#define MAX_PARAMETERS		512

/* Decompression costs far more than sending, so unauthenticated clients share this rate. */
#define INFLATED_PER_SECOND	((size_t) 32 * 1024 * 1024)

#define ERROR_MESSAGE_SIZE	"grpc: received message larger than max"

/* An answer on its way: a head, then a message, which is its own, or a result's. */
struct Answer
{
	Answer	   *next;
	PGresult   *result;
	uint8_t    *gathered;
	uint8_t		head[2 * GRPC_HEAD + 6];
	size_t		head_length;
	const uint8_t *message;
	size_t		length;
	size_t		taken;			/* of both */
	bool		is_text;
	uint8_t		bytes[];
};

Call *
call_create(Connection *connection)
{
	Call	   *call = allocate(sizeof(Call));

	call->connection = connection;
	call->next = connection->calls;
	if (call->next != NULL)
		call->next->previous = call;
	connection->calls = call;
	connection_keep(connection, CALL_SIZE);
	call->format = FORMAT_PAGE;
	call->role = connection->role == NULL ? "" :
		member.takes_keys ? connection->role_with_keys : connection->role;
	call->begun_at = loop_now();
	call->deadline = loop_now() + REQUEST_TIMEOUT_MS;
	return call;
}

/* ----------------------------------------------------------------- the head */

/* Read a timeout: up to eight digits and a unit.  Ours is the longest one. */
static void
set_timeout(Call *call, const char *value, size_t length)
{
	static const char units[] = "HMSmun";
	static const int64_t microseconds[] = {3600000000, 60000000, 1000000, 1000, 1, 0};
	int64_t		amount = 0;

	for (size_t i = 0; i < length && i < 9; i++)
	{
		const char *unit = memchr(units, value[i], sizeof(units) - 1);

		if (unit != NULL)
		{
			int64_t		timeout_ms = amount * microseconds[unit - units] / 1000 + 1;

			if (timeout_ms < REQUEST_TIMEOUT_MS)
				call->deadline = loop_now() + timeout_ms;
			return;
		}
		if (value[i] < '0' || value[i] > '9')
			return;
		amount = amount * 10 + (value[i] - '0');
	}
}

static void
set_path(Call *call, const char *value, size_t length)
{
	const char *question = memchr(value, '?', length);
	size_t		path_length = question == NULL ? length : (size_t) (question - value);

	/* what is longer than all there are is none of them */
	if (path_length < sizeof(call->path))
		snprintf(call->path, sizeof(call->path), "%.*s", (int) path_length, value);
	if (strncmp(call->path, "/v3beta/", strlen("/v3beta/")) == 0)
		memmove(call->path + strlen("/v3"), call->path + strlen("/v3beta"),
				sizeof(call->path) - strlen("/v3beta"));
	if (question != NULL && call->parameters == NULL && length - path_length <= MAX_PARAMETERS)
		call->parameters = strndup(question, length - path_length);
}

static bool
skip_word(const char **value, size_t *length, const char *word)
{
	if (*length < strlen(word) || strncasecmp(*value, word, strlen(word)) != 0)
		return false;
	*value += strlen(word);
	*length -= strlen(word);
	return true;
}

/* Note a token, which counts more than a certificate.  The member says what it is worth. */
static void
set_token(Call *call, const char *value, size_t length)
{
	Buffer		token = {0};

	/* Scripts send an empty header before they have a token, and proxies pass on their own. */
	if (length == 0 || skip_word(&value, &length, "Basic "))
		return;
	(void) skip_word(&value, &length, "Bearer ");

	/* what is longer than all there are is none of them */
	buffer_printf(&token, ETCD_TOKEN_PREFIX "%.*s", length > MAX_TOKEN ? 0 : (int) length, value);

	/* Invalid UTF-8 would fail the statement that this call shares with those of other clients. */
	for (size_t i = 0; i < token.length; i++)
		if (token.data[i] > '~')
			token.data[i] = '?';

	/* A token does not make up for a revoked certificate. */
	if (member.takes_keys && call->connection->role != NULL)
		buffer_printf(&token, "%s", strrchr(call->connection->role_with_keys, ETCD_KEYS_SEPARATOR));
	free(call->token);
	call->role = call->token = (char *) token.data;
}

/* A browser cannot set the headers of a WebSocket, so it offers the subprotocols "Bearer, TOKEN". */
static void
set_subprotocols(Call *call, const char *value, size_t length)
{
	if (!skip_word(&value, &length, "Bearer,"))
		return;
	(void) skip_word(&value, &length, " ");
	set_token(call, value, length);
	call->has_bearer_protocol = true;
}

static void
set_origin(Call *call, const char *value, size_t length)
{
	free(call->origin);
	call->origin = origin_is_allowed(value, length) ? strndup(value, length) : NULL;
	call->is_from_page = true;
}

size_t
call_cors_fields(const Call *call, HeaderField *fields)
{
	if (call->origin == NULL)
		return 0;
	fields[0] = (HeaderField) {"access-control-allow-origin", call->origin};
	fields[1] = (HeaderField) {"vary", "Origin"};
	fields[2] = (HeaderField) {"access-control-allow-methods", "GET, POST, OPTIONS"};
	fields[3] = (HeaderField) {"access-control-allow-headers", "authorization, content-type"};
	return call->is_options ? MAX_CORS_FIELDS : 2;
}

void
call_header(Call *call, const char *name, size_t name_length, const char *value,
			size_t value_length)
{
#define IS_NAME(text) \
	(name_length == sizeof(text) - 1 && memcmp(name, text, sizeof(text) - 1) == 0)
#define BEGINS_WITH(text) \
	(value_length >= sizeof(text) - 1 && memcmp(value, text, sizeof(text) - 1) == 0)

	if (IS_NAME(":path"))
		set_path(call, value, value_length);
	else if (IS_NAME(":method"))
	{
		call->is_get = BEGINS_WITH("GET") || BEGINS_WITH("HEAD");
		call->is_options = BEGINS_WITH("OPTIONS");
	}
	else if (IS_NAME("content-type") && BEGINS_WITH("application/grpc"))
		call->format = FORMAT_GRPC;
	else if (IS_NAME("grpc-timeout"))
		set_timeout(call, value, value_length);
	else if (IS_NAME("authorization") || IS_NAME("token") || IS_NAME("grpc-metadata-token"))
		set_token(call, value, value_length);
	else if (IS_NAME("origin"))
		set_origin(call, value, value_length);
	else if (IS_NAME("sec-websocket-protocol"))
		set_subprotocols(call, value, value_length);
	else if (IS_NAME("grpc-encoding"))
		call->is_gzip = BEGINS_WITH("gzip");
	else if (IS_NAME("hasleader") || IS_NAME("grpc-metadata-hasleader"))
		call->needs_leader = BEGINS_WITH("true");
	else if (IS_NAME("client-api-version"))
		call->is_client_3_4 = BEGINS_WITH("3.4");
}

void
call_begin(Call *call)
{
	if (call->is_options && call->origin != NULL)
	{
		call->format = FORMAT_PAGE;
		call_end_with_page(call, 200, "text/plain", "", 0);
	}
	else if (call->format == FORMAT_GRPC)
	{
		call->method = method_by_grpc_path(call->path);
		call->content_type = "application/grpc";
		if (call->method == NULL)
			call_end(call, ETCD_UNIMPLEMENTED, method_substitute(call->path));
	}
	else if (strncmp(call->path, "/v3/", 4) == 0)
	{
		call->format = FORMAT_JSON;
		call->method = method_by_json_path(call->path);
		call->content_type = "application/json";
		if (call->method == NULL)
			call_end(call, ETCD_NOT_FOUND, "Not Found");
		else if (call->is_get &&
				 !(call->is_websocket && call->method->streaming != STREAMS_NOTHING))
			call_end(call, ETCD_UNIMPLEMENTED, "Method Not Allowed");
		else if (call->is_from_page && call->origin == NULL)
			call_end(call, ETCD_PERMISSION_DENIED,
					 "cross-origin requests are not allowed; see store.etcd_allowed_origins");
	}
	if (call->method == NULL)
		return;
	metrics_call_begins(call->method);
	if (call->method->kind == METHOD_HEALTH)
		return;
	if (call->connection->ssl == NULL && tls_requires_certificate())
		call_end(call, ETCD_UNAUTHENTICATED, "a client certificate is required; connect with TLS");
	else if (!member.is_serving)
		call_end(call, ETCD_UNAVAILABLE, ERROR_STOPPED);
	else if (call->needs_leader && !member.has_leader)
		call_end(call, ETCD_UNAVAILABLE, ERROR_NO_LEADER);
}

/* ----------------------------------------------------------------- requests */

/* Drop input, and give back the memory that is then no longer accounted for. */
static void
consume_input(Call *call, size_t length)
{
	Buffer		rest = {0};

	connection_count_received(call->connection, -(ptrdiff_t) length);
	buffer_consume(&call->input, length);
	if (call->input.length >= call->input.capacity / 4)
		return;
	buffer_append(&rest, call->input.data, call->input.length);
	buffer_free(&call->input);
	call->input = rest;
}

static bool
has_many_requests(const Call *call)
{
	return call->method->streaming == STREAMS_BOTH;
}

static bool
has_many_answers(const Call *call)
{
	return call->method->streaming != STREAMS_NOTHING;
}

static void
hand_on(Call *call, const uint8_t *message, size_t length)
{
	connection_count_received(call->connection, (ptrdiff_t) length - (ptrdiff_t) call->n_held);
	call->n_held = length;
	call->has_message = true;
	service_message(call, message, length);
}

static void
hand_on_compressed(Call *call, const uint8_t *data, size_t length)
{
	static int64_t second;
	static size_t n_inflated;	/* in that second, for unauthenticated clients */
	bool		is_trusted = connection_is_authenticated(call->connection);
	size_t		limit = MAX_REQUEST_SIZE;
	Buffer		message = {0};

	if (second != loop_now() / 1000)
		n_inflated = 0;
	second = loop_now() / 1000;
	if (!connection_has_room(call->connection, limit) ||
		(!is_trusted && n_inflated > INFLATED_PER_SECOND))
		limit = SMALL_REQUEST_SIZE;

	if (gzip_inflate(data, length, limit, &message))
		hand_on(call, message.data, message.length);
	else if (message.length <= limit)
		call_end(call, ETCD_INTERNAL, "grpc: failed to decompress the received message");
	else
		call_end(call, ETCD_RESOURCE_EXHAUSTED,
				 limit == MAX_REQUEST_SIZE ? ERROR_MESSAGE_SIZE : ERROR_TOO_MANY_REQUESTS);
	n_inflated += is_trusted ? 0 : message.length;
	buffer_free(&message);
}

/* Hand on the next message of a gRPC client, if it is whole. */
static bool
next_grpc_message(Call *call)
{
	const uint8_t *head = call->input.data;
	size_t		length;

	if (call->input.length < GRPC_HEAD)
		return false;
	length = (size_t) head[1] << 24 | (size_t) head[2] << 16 | (size_t) head[3] << 8 | head[4];
	if (call->has_message && !has_many_requests(call))
		call_end(call, ETCD_INTERNAL, "grpc: the method accepts only one request");
	else if (head[0] != 0 && !call->is_gzip)
		call_end(call, ETCD_UNIMPLEMENTED, "grpc: only gzip compression is supported");
	else if (length > MAX_REQUEST_SIZE)
		call_end(call, ETCD_RESOURCE_EXHAUSTED, ERROR_MESSAGE_SIZE);
	if (call->is_ended || call->input.length < GRPC_HEAD + length ||
		(!has_many_requests(call) && !call->has_all_input))
		return false;
	if (head[0] != 0)
		hand_on_compressed(call, head + GRPC_HEAD, length);
	else
		hand_on(call, head + GRPC_HEAD, length);
	consume_input(call, GRPC_HEAD + length);
	return true;
}

/* Do the same in JSON. */
static bool
next_json_message(Call *call)
{
	size_t		length = 0;
	Buffer		message = {0};
	const char *error;

	while (length < call->input.length && isspace(call->input.data[length]))
		length++;
	if (length > 0)
		consume_input(call, length);
	length = call->input.length;
	if (has_many_requests(call))
		length = json_scan(&call->scan, call->input.data, call->input.length);
	if (has_many_requests(call) ? length == 0 : !call->has_all_input || call->has_message)
		return false;
	if (json_read(call->method->request, call->input.data, length, &message, &error))
		hand_on(call, message.data, message.length);
	else
		call_end(call, ETCD_INVALID_ARGUMENT, error);
	buffer_free(&message);
	consume_input(call, length);
	memset(&call->scan, 0, sizeof(call->scan));
	return true;
}

void
call_continue(Call *call)
{
	while (!call->is_ended && call->query == NULL &&
		   (call->format == FORMAT_GRPC ? next_grpc_message(call) : next_json_message(call)))
		continue;
	if (call->has_all_input && !call->has_told_end && !call->is_ended && call->query == NULL)
	{
		call->has_told_end = true;
		if (call->has_message && call->input.length == 0)
			service_end_of_input(call);
		else
			call_end(call, ETCD_INTERNAL, "truncated message in request");
	}
}

void
call_receive(Call *call, const void *data, size_t length)
{
	/* JSON has four characters for three bytes, and names */
	size_t		limit = call->format == FORMAT_GRPC ? MAX_REQUEST_SIZE + GRPC_HEAD :
		MAX_REQUEST_SIZE * 2;

	if (call->is_ended || call->method == NULL)
		return;
	if (!connection_has_room(call->connection, length))
	{
		call_end(call, ETCD_RESOURCE_EXHAUSTED, ERROR_TOO_MANY_REQUESTS);
		return;
	}
	buffer_append(&call->input, data, length);
	connection_count_received(call->connection, (ptrdiff_t) length);
	call_continue(call);
	if (call->input.length > limit)
		call_end(call, ETCD_RESOURCE_EXHAUSTED, ERROR_MESSAGE_SIZE);
}

void
call_receive_end(Call *call)
{
	call->has_all_input = true;
	if (call->is_ended)
		return;
	if (call->format == FORMAT_PAGE)
		service_page(call);
	else
		call_continue(call);
}

/* ------------------------------------------------------------------ answers */

static void
wake(Call *call)
{
	if (call->http_status == 0)
		call->http_status = 200;
	call->connection->protocol->wake(call);
}

/* Add an answer; its message is at the caller's, or as many bytes as inline_length. */
static Answer *
add_answer(Call *call, const void *message, size_t length, size_t inline_length)
{
	Answer	   *answer = allocate(sizeof(Answer) + inline_length);

	answer->message = message == NULL ? answer->bytes : message;
	answer->length = length;
	if (call->last_answer != NULL)
		call->last_answer->next = answer;
	else
		call->first_answer = answer;
	call->last_answer = answer;
	call->unsent += length;
	call->connection->n_unsent += length;
	connection_keep(call->connection, (ptrdiff_t) length);
	call->has_answered = true;
	return answer;
}

/* Begin a message of so many bytes for a gRPC client. */
static void
write_head(const Call *call, Answer *answer, size_t length)
{
	size_t		wrapped = length;
	uint8_t    *end = answer->head + GRPC_HEAD;

	if (call->format != FORMAT_GRPC)
		return;
	/* RangeStreamResponse is a RangeResponse in its field 1 */
	if (call->method->wraps != NULL)
		wrapped = protobuf_message_size(1, length);
	for (int i = 0; i < 4; i++)
		answer->head[1 + i] = (uint8_t) (wrapped >> (8 * (3 - i)));
	if (wrapped != length)
		end = protobuf_write_head(end, 1, length);
	answer->head_length = (size_t) (end - answer->head);
}

static void
drop_answer(Call *call)
{
	Answer	   *answer = call->first_answer;

	call->first_answer = answer->next;
	if (call->first_answer == NULL)
		call->last_answer = NULL;
	call->unsent -= answer->length;
	call->connection->n_unsent -= answer->length;
	connection_keep(call->connection, -(ptrdiff_t) answer->length);
	PQclear(answer->result);
	free(answer->gathered);
	free(answer);
}

/* Keep a part until all are there: JSON is made of a whole message. */
static void
gather(Call *call, const void *part, size_t length)
{
	buffer_append(&call->gathered, part, length);
	connection_keep(call->connection, (ptrdiff_t) length);
	if (call->awaited > 0)
		return;
	connection_keep(call->connection, -(ptrdiff_t) call->gathered.length);
	add_answer(call, call->gathered.data, call->gathered.length, 0)->gathered =
		call->gathered.data;
	memset(&call->gathered, 0, sizeof(Buffer));
}

void
call_answer_result(Call *call, PGresult *result, const void *message, size_t length, size_t rest)
{
	bool		is_begun = (call->awaited > 0);

	call->awaited = rest;
	if (call->format != FORMAT_GRPC && (is_begun || rest > 0))
	{
		gather(call, message, length);
		PQclear(result);
	}
	else
	{
		Answer	   *answer = add_answer(call, message, length, 0);

		answer->result = result;
		if (!is_begun)
			write_head(call, answer, length + rest);
	}
	if (call->first_answer != NULL)
		wake(call);
}

uint8_t *
call_answer(Call *call, size_t length)
{
	Answer	   *answer = add_answer(call, NULL, length, length);

	write_head(call, answer, length);
	wake(call);
	return answer->bytes;
}

static void
add_text(Call *call, const void *text, size_t length)
{
	Answer	   *answer = add_answer(call, NULL, length, length);

	answer->is_text = true;
	memcpy(answer->bytes, text, length);
}

/*
 * Tell a JSON client of an error, in the form of the gateway's first version and of
 * the second: clients look for either.
 */
static void
add_json_error(Call *call)
{
	Buffer		text = {0};
	Buffer		message = {0};
	bool		is_streaming = call->method != NULL && has_many_answers(call) && call->has_answered;

	json_write_string(&message, call->error, strlen(call->error));
	buffer_append(&message, "", 1);
	if (is_streaming)
		buffer_printf(&text, "{\"error\":{\"grpc_code\":%d,\"http_code\":%d,\"code\":%d,"
					  "\"message\":%s}}\n", call->status, status_http(call->status),
					  call->status, message.data);
	else
		buffer_printf(&text, "{\"error\":%s,\"code\":%d,\"message\":%s}",
					  message.data, call->status, message.data);
	if (call->http_status == 0)
		call->http_status = status_http(call->status);
	add_text(call, text.data, text.length);
	buffer_free(&message);
	buffer_free(&text);
}

void
call_end(Call *call, EtcdCode status, const char *error)
{
	if (call->is_ended)
		return;
	call->is_ended = true;
	call->status = status;
	call->error = error == NULL ? NULL : strdup(error);
	if (call->method != NULL)
		metrics_call_ends(call->method, status, loop_now() - call->begun_at);
	if (call->query != NULL)
		query_forget(call->query);
	call->query = NULL;
	if (call->lock != NULL)
		lock_leave(call->lock);
	if (call->watch != NULL)
		watch_close(call->watch);
	call->watch = NULL;
	if (call->format == FORMAT_JSON && error != NULL)
		add_json_error(call);
	if (call->content_type == NULL)
	{
		/* A drain has interrupted a page, or a request whose headers are incomplete. */
		call->content_type = "text/plain";
		call->http_status = status_http(status);
	}
	wake(call);
}

void
call_end_with_page(Call *call, int http_status, const char *content_type, const void *text,
				   size_t length)
{
	call->http_status = http_status;
	call->content_type = content_type;
	add_text(call, text, length);
	call_end(call, ETCD_OK, NULL);
}

/* ------------------------------------------------------- answers as they go */

/* Take from head and message of the first answer. */
static size_t
take_bytes(Call *call, uint8_t *to, size_t size)
{
	Answer	   *answer = call->first_answer;
	size_t		length = answer->head_length - answer->taken;

	if (answer->taken < answer->head_length)
	{
		if (length > size)
			length = size;
		memcpy(to, answer->head + answer->taken, length);
	}
	else
	{
		length = answer->head_length + answer->length - answer->taken;
		if (length > size)
			length = size;
		if (length > 0)
			memcpy(to, answer->message + (answer->taken - answer->head_length), length);
	}
	answer->taken += length;
	if (answer->taken == answer->head_length + answer->length)
		drop_answer(call);
	return length;
}

/* Turn the next piece of the first answer into text. */
static void
write_text(Call *call)
{
	Answer	   *answer = call->first_answer;

	if (answer->is_text)
	{
		buffer_append(&call->text, answer->message, answer->length);
		drop_answer(call);
		return;
	}
	if (call->writer == NULL)
	{
		call->writer = allocate(sizeof(JsonWriter));
		json_writer_init(call->writer, call->method->response, answer->message, answer->length);
		if (has_many_answers(call))
			buffer_append_string(&call->text, "{\"result\":");
	}
	if (!json_write(call->writer, &call->text, TEXT_PIECE))
	{
		if (has_many_answers(call))
			buffer_append_string(&call->text, STREAM_TAIL);
		free(call->writer);
		call->writer = NULL;
		drop_answer(call);
	}
}

size_t
call_next_message_length(Call *call)
{
	JsonWriter	trial;
	Buffer		piece = {0};
	size_t		length;

	if (call->format != FORMAT_JSON || call->method == NULL || !has_many_answers(call) ||
		call->first_answer == NULL)
		return 0;
	write_text(call);
	if (call->writer == NULL)
		return call->text.length;

	/* Convert a long message twice, so that its text never has to be in memory as a whole. */
	trial = *call->writer;
	length = call->text.length + strlen(STREAM_TAIL);
	for (bool has_more = true; has_more; piece.length = 0)
	{
		has_more = json_write(&trial, &piece, TEXT_PIECE);
		length += piece.length;
	}
	buffer_free(&piece);
	return length;
}

size_t
call_take(Call *call, uint8_t *to, size_t size)
{
	size_t		taken = 0;

	while (taken < size)
	{
		size_t		length;

		if (call->text.length == 0 && call->first_answer == NULL)
			break;
		if (call->format == FORMAT_GRPC)
		{
			taken += take_bytes(call, to + taken, size - taken);
			continue;
		}
		if (call->text.length == 0)
			write_text(call);
		length = call->text.length - call->text_taken;
		if (length > size - taken)
			length = size - taken;
		memcpy(to + taken, call->text.data + call->text_taken, length);
		call->text_taken += length;
		if (call->text_taken == call->text.length)
		{
			buffer_free(&call->text);
			call->text_taken = 0;
		}
		taken += length;
	}
	return taken;
}

bool
call_is_finished(const Call *call)
{
	return call->is_ended && call->first_answer == NULL && call->text.length == 0;
}

void
call_close(Call *call)
{
	if (!call->is_ended && call->method != NULL)
		metrics_call_ends(call->method, ETCD_CANCELED, loop_now() - call->begun_at);
	service_close(call);
	connection_count_received(call->connection, -(ptrdiff_t) (call->input.length + call->n_held));
	connection_keep(call->connection, -(ptrdiff_t) call->gathered.length - CALL_SIZE);
	while (call->first_answer != NULL)
		drop_answer(call);
	if (call->previous != NULL)
		call->previous->next = call->next;
	else
		call->connection->calls = call->next;
	if (call->next != NULL)
		call->next->previous = call->previous;
	buffer_free(&call->input);
	buffer_free(&call->gathered);
	buffer_free(&call->text);
	free(call->writer);
	free(call->error);
	free(call->parameters);
	free(call->origin);
	free(call->token);
	free(call);
}
