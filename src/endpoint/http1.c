/*-------------------------------------------------------------------------
 *
 * http1.c
 *	  HTTP/1.1, for the JSON gateway and pages.
 *
 * One request at a time: what a client sends behind it waits.  An answer whose end
 * is not known when it begins is sent in chunks.  Each message of a JSON stream is one
 * chunk, because clients such as etcd3gw parse chunk by chunk.
 *
 *-------------------------------------------------------------------------
 */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "endpoint/connection.h"
#include "endpoint/websocket.h"

#define MAX_HEAD		(16 * 1024)
#define MAX_LINE		256			/* of a chunk's size, and of a trailer */
#define PIECE			(32 * 1024)

/* Of a length; etcd's limit has seven. */
#define MAX_DIGITS		12

/* Input that waits while a request is answered; more ends the connection. */
#define MAX_AHEAD		(32 * 1024)

typedef enum Http1Phase
{
	PHASE_HEAD,
	PHASE_BODY,					/* n_left bytes of it */
	PHASE_CHUNK_SIZE,
	PHASE_CHUNK,				/* n_left bytes of it, and the end of the line */
	PHASE_TRAILER,
	PHASE_ANSWER,				/* the request is complete */
	PHASE_WEBSOCKET				/* for the rest of the connection */
} Http1Phase;

typedef struct Http1
{
	Http1Phase	phase;
	Buffer		input;
	size_t		n_left;
	Call	   *call;			/* NULL between requests */
	bool		is_head;		/* the method is HEAD: no body */
	bool		is_old;			/* HTTP/1.0: no chunks */
	bool		keeps_alive;
	bool		wants_continue;
	bool		sends_chunks;
	size_t		chunk_left;		/* bytes missing from the chunk that is being sent */
	bool		is_bad;			/* what the client sent is no HTTP */
	bool		wants_websocket;
	bool		has_websocket_version;
	char		websocket_key[WEBSOCKET_KEY_LENGTH + 1];
	WebSocket  *websocket;
} Http1;

/* ----------------------------------------------------------------- requests */

/* Return the length of the first line with its end, or 0 if there is no end yet. */
static size_t
line_length(const Buffer *input)
{
	const uint8_t *end = input->length == 0 ? NULL : memchr(input->data, '\n', input->length);

	return end == NULL ? 0 : (size_t) (end - input->data) + 1;
}

/*
 * Read a number up to the end of its digits, and return that; NULL if there are none, or more
 * than a size of ours can have.  strtoul() takes spaces, signs and 0x, too: a proxy in front
 * may understand something else then.
 */
static const char *
read_size(const char *text, int base, size_t *size)
{
	static const char digits[] = "0123456789abcdef";
	const char *c = text;
	const char *digit;

	*size = 0;
	while (*c != '\0' && (digit = strchr(digits, tolower((unsigned char) *c))) != NULL &&
		   digit - digits < base)
	{
		*size = *size * (size_t) base + (size_t) (digit - digits);
		c++;
	}
	return c == text || c - text > MAX_DIGITS ? NULL : c;
}

/* Note a field of the head; false if the request cannot be understood with it. */
static bool
read_header(Http1 *http, char *line)
{
	char	   *value = strchr(line, ':');

	if (value == NULL || value == line)
		return false;
	*value++ = '\0';
	value += strspn(value, " \t");
	if (strcasecmp(line, "content-length") == 0)
	{
		const char *end = read_size(value, 10, &http->n_left);

		if (end == NULL || *end != '\0' || http->phase != PHASE_HEAD)
			return false;
		http->phase = PHASE_BODY;
	}
	else if (strcasecmp(line, "transfer-encoding") == 0)
	{
		if (strcasecmp(value, "chunked") != 0 || http->phase != PHASE_HEAD)
			return false;
		http->phase = PHASE_CHUNK_SIZE;
	}
	else if (strcasecmp(line, "connection") == 0)
		http->keeps_alive = strcasecmp(value, "close") != 0 &&
			(!http->is_old || strcasecmp(value, "keep-alive") == 0);
	else if (strcasecmp(line, "expect") == 0)
		http->wants_continue = strcasecmp(value, "100-continue") == 0;
	else if (strcasecmp(line, "upgrade") == 0)
		http->wants_websocket = strcasecmp(value, "websocket") == 0;
	else if (strcasecmp(line, "sec-websocket-version") == 0)
		http->has_websocket_version = strcmp(value, "13") == 0;
	else if (strcasecmp(line, "sec-websocket-key") == 0 && strlen(value) == WEBSOCKET_KEY_LENGTH)
		memcpy(http->websocket_key, value, sizeof(http->websocket_key));
	else if (strcasecmp(line, "grpc-timeout") == 0 || strcasecmp(line, "hasleader") == 0 ||
			 strcasecmp(line, "authorization") == 0 || strcasecmp(line, "origin") == 0 ||
			 strcasecmp(line, "sec-websocket-protocol") == 0 ||
			 strncasecmp(line, "grpc-metadata-", strlen("grpc-metadata-")) == 0)
	{
		for (char *c = line; *c != '\0'; c++)
			*c |= *c >= 'A' && *c <= 'Z' ? 0x20 : 0;
		call_header(http->call, line, strlen(line), value, strlen(value));
	}
	return true;
}

/* Read "METHOD target HTTP/1.x". */
static bool
read_request_line(Http1 *http, char *line)
{
	char	   *target = strchr(line, ' ');
	char	   *version = target == NULL ? NULL : strchr(target + 1, ' ');

	if (version == NULL || strncmp(version, " HTTP/1.", 8) != 0)
		return false;
	*target++ = '\0';
	*version = '\0';
	http->is_head = strcmp(line, "HEAD") == 0;
	http->is_old = version[8] == '0';
	http->keeps_alive = !http->is_old;
	call_header(http->call, ":method", 7, line, strlen(line));
	call_header(http->call, ":path", 5, target, strlen(target));
	return true;
}

/* Read the head, whose lines end at an empty one, and begin the call. */
static bool
read_head(Connection *connection, Http1 *http, char *text)
{
	bool		is_first = true;

	http->call = call_create(connection);
	http->wants_continue = http->wants_websocket = http->has_websocket_version = false;
	http->websocket_key[0] = '\0';
	for (char *line = text, *next; *line != '\0' && *line != '\r' && *line != '\n'; line = next)
	{
		char	   *end = strchr(line, '\n');

		next = end + 1;
		while (end > line && (end[-1] == '\r' || end[-1] == ' ' || end[-1] == '\t'))
			end--;
		*end = '\0';
		if (is_first ? !read_request_line(http, line) : !read_header(http, line))
			return false;
		is_first = false;
	}
	http->call->is_websocket = http->wants_websocket && http->has_websocket_version &&
		http->websocket_key[0] != '\0' && http->call->is_get && !http->is_head &&
		http->phase == PHASE_HEAD;
	call_begin(http->call);
	if (http->call->is_websocket && http->call->method != NULL && !http->call->is_ended)
	{
		http->websocket = websocket_open(http->call, http->websocket_key);
		http->phase = PHASE_WEBSOCKET;
	}
	else if (http->phase == PHASE_HEAD)
	{
		http->phase = PHASE_BODY;
		http->n_left = 0;
	}
	return !is_first;
}

/* Look for the end of a head; 0 if it is not there yet. */
static size_t
head_length(const Buffer *input)
{
	for (size_t i = 1; i < input->length; i++)
		if (input->data[i] == '\n' &&
			(input->data[i - 1] == '\n' ||
			 (i >= 3 && input->data[i - 1] == '\r' && input->data[i - 2] == '\n')))
			return i + 1;
	return 0;
}

static void
end_request(Http1 *http)
{
	http->phase = PHASE_ANSWER;
	call_receive_end(http->call);
}

/* Hand on as much of a body as there is; true if that was all of it. */
static bool
read_body(Http1 *http)
{
	size_t		length = http->input.length < http->n_left ? http->input.length : http->n_left;

	if (length > 0)
		call_receive(http->call, http->input.data, length);
	buffer_consume(&http->input, length);
	http->n_left -= length;
	return http->n_left == 0;
}

/* Read a line of the chunked encoding: the size of a chunk, or what is behind the last. */
static bool
read_chunk_line(Http1 *http, size_t length)
{
	char	   *line = (char *) http->input.data;
	const char *end;

	if (http->phase == PHASE_TRAILER)
	{
		if (length <= 2 && (*line == '\r' || *line == '\n'))
			end_request(http);
		buffer_consume(&http->input, length);
		return true;
	}
	end = read_size(line, 16, &http->n_left);
	if (end == NULL || memchr("\r\n; \t", *end, 5) == NULL ||
		http->n_left > MAX_REQUEST_SIZE * 2)
		return false;
	http->phase = http->n_left == 0 ? PHASE_TRAILER : PHASE_CHUNK;
	buffer_consume(&http->input, length);
	return true;
}

/* Take the next step of a request: 1 if there may be another, 0 to wait, -1 to give up. */
static int
step(Connection *connection, Http1 *http)
{
	size_t		length;

	switch (http->phase)
	{
		case PHASE_HEAD:
			length = head_length(&http->input);
			if (length == 0)
				return http->input.length > MAX_HEAD ? -1 : 0;
			http->input.data[length - 1] = '\0';
			http->input.data[length - 2] = '\n';
			if (length > MAX_HEAD || memchr(http->input.data, '\0', length - 1) != NULL ||
				!read_head(connection, http, (char *) http->input.data))
				return -1;
			buffer_consume(&http->input, length);
			return 1;
		case PHASE_BODY:
			if (!read_body(http))
				return 0;
			end_request(http);
			return 1;
		case PHASE_CHUNK:
			if (http->n_left > 0 && !read_body(http))
				return 0;
			length = line_length(&http->input);
			if (length > 2)
				return -1;
			buffer_consume(&http->input, length);
			http->phase = length == 0 ? PHASE_CHUNK : PHASE_CHUNK_SIZE;
			return length == 0 ? 0 : 1;
		case PHASE_CHUNK_SIZE:
		case PHASE_TRAILER:
			length = line_length(&http->input);
			if (length == 0 || length > MAX_LINE)
				return http->input.length > MAX_LINE ? -1 : 0;
			return read_chunk_line(http, length) ? 1 : -1;
		case PHASE_ANSWER:
			return http->input.length > MAX_AHEAD ? -1 : 0;
		case PHASE_WEBSOCKET:
			websocket_receive(http->websocket, http->input.data, http->input.length);
			buffer_free(&http->input);
			connection_mark(connection);
			return 0;
	}
	return -1;
}

static bool
http1_receive(Connection *connection, const uint8_t *data, size_t length)
{
	Http1	   *http = connection->state;
	int			result;

	buffer_append(&http->input, data, length);
	do
		result = step(connection, http);
	while (result > 0);
	if (http->wants_continue)
		connection_mark(connection);
	http->is_bad = result < 0;
	return !http->is_bad;
}

/* ------------------------------------------------------------------ answers */

static const char *
reason(int status)
{
	return status == 200 ? "OK" : status == 400 ? "Bad Request" : status == 404 ? "Not Found" :
		status == 405 ? "Method Not Allowed" : status == 501 ? "Not Implemented" :
		status == 503 ? "Service Unavailable" : status < 500 ? "Refused" : "Error";
}

/* Begin the answer with what there is of it. */
static void
write_head(Http1 *http, Buffer *to, size_t length)
{
	Call	   *call = http->call;
	HeaderField fields[MAX_CORS_FIELDS];

	buffer_printf(to, "HTTP/1.1 %d %s\r\nContent-Type: %s\r\n", call->http_status,
				  reason(call->http_status), call->content_type);
	for (size_t i = 0, n = call_cors_fields(call, fields); i < n; i++)
		buffer_printf(to, "%s: %s\r\n", fields[i].name, fields[i].value);
	http->sends_chunks = false;
	if (call_is_finished(call))
		buffer_printf(to, "Content-Length: %zu\r\n", length);
	else if (http->is_old)
		http->keeps_alive = false;
	else
	{
		buffer_append_string(to, "Transfer-Encoding: chunked\r\n");
		http->sends_chunks = true;
	}
	/* the rest of a request that was refused is not read */
	if ((http->phase != PHASE_ANSWER && call->is_ended) || call->connection->drain != DRAIN_NONE)
		http->keeps_alive = false;
	buffer_append_string(to, http->keeps_alive ? "\r\n" : "Connection: close\r\n\r\n");
	call->has_head = true;
}

/* Write the next piece of the answer; false if there is none at present. */
static bool
write_piece(Http1 *http, Buffer *to)
{
	static uint8_t piece[PIECE];
	Call	   *call = http->call;
	bool		starts_chunk = http->chunk_left == 0;
	size_t		chunk = starts_chunk ? call_next_message_length(call) : http->chunk_left;
	size_t		length = call_take(call, piece, chunk > 0 && chunk < PIECE ? chunk : PIECE);
	bool		is_first = !call->has_head;

	if (chunk == 0)
		chunk = length;
	http->chunk_left = chunk - length;
	if (is_first)
		write_head(http, to, length);
	else if (length == 0 && !call_is_finished(call))
		return false;
	if (length > 0 && !http->is_head)
	{
		if (http->sends_chunks && starts_chunk)
			buffer_printf(to, "%zx\r\n", chunk);
		buffer_append(to, piece, length);
		if (http->sends_chunks && http->chunk_left == 0)
			buffer_append_string(to, "\r\n");
	}
	if (http->sends_chunks && call_is_finished(call) && !http->is_head)
		buffer_append_string(to, "0\r\n\r\n");
	return true;
}

static bool
http1_produce(Connection *connection, Buffer *to, size_t limit)
{
	Http1	   *http = connection->state;

	if (http->websocket != NULL)
		return websocket_produce(http->websocket, to, limit);
	if (http->is_bad)
	{
		buffer_append_string(to, "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");
		return false;
	}
	if (http->wants_continue && http->call != NULL && http->call->http_status == 0)
		buffer_append_string(to, "HTTP/1.1 100 Continue\r\n\r\n");
	http->wants_continue = false;
	while (http->call != NULL && http->call->http_status != 0 && to->length < limit)
	{
		if (!write_piece(http, to))
			return true;
		if (!call_is_finished(http->call))
			continue;
		call_close(http->call);
		http->call = NULL;
		if (!http->keeps_alive)
			return false;
		http->phase = PHASE_HEAD;
		http1_receive(connection, NULL, 0);
		if (http->is_bad || http->websocket != NULL)
			return http1_produce(connection, to, limit);
	}
	return true;
}

static void
http1_wake(Call *call)
{
	connection_mark(call->connection);
}

/* ----------------------------------------------------------------- protocol */

static void
http1_open(Connection *connection)
{
	connection->state = allocate(sizeof(Http1));
}

static void
http1_shut_down(Connection *connection, bool is_last)
{
	Http1	   *http = connection->state;

	http->keeps_alive = false;
	if (is_last && http->call == NULL)
		connection_close(connection);
}

static void
http1_close(Connection *connection)
{
	Http1	   *http = connection->state;

	if (http->websocket != NULL)
		websocket_close(http->websocket);
	if (http->call != NULL)
		call_close(http->call);
	buffer_free(&http->input);
	free(http);
}

const Protocol http1_protocol = {
	.open = http1_open,
	.receive = http1_receive,
	.produce = http1_produce,
	.wake = http1_wake,
	.shut_down = http1_shut_down,
	.close = http1_close,
};
