/*-------------------------------------------------------------------------
 *
 * http2.c
 *	  HTTP/2, by nghttp2.
 *
 * Clients written in Go cancel many calls, send a PING after answers, and in old
 * versions an :authority that is none: the limits and checks of nghttp2 that are
 * against such are off or wide.  Its limits of settings, acknowledgements and
 * continuations stay.
 *
 *-------------------------------------------------------------------------
 */
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <string.h>

#include "endpoint/connection.h"

#define MAX_STREAMS			10000	/* of one connection */
#define STREAM_WINDOW		(2 * MAX_REQUEST_SIZE)	/* no request waits for more of it */
#define CONNECTION_WINDOW	(64 * 1024 * 1024)
#define MAX_HEAD			(64 * 1024)	/* of a call, its fields decompressed */
#define RESETS_AT_ONCE		100000
#define RESETS_PER_SECOND	10000

/* The text of an error, in which a character may become three. */
#define MAX_ERROR			1024

#define FIELD(name, value, length) \
	{(uint8_t *) name, (uint8_t *) value, sizeof(name) - 1, length, NGHTTP2_NV_FLAG_NONE}

static nghttp2_session_callbacks *callbacks;
static nghttp2_option *options;

/* ------------------------------------------------------------------ answers */

/* Write the fields that end an answer of gRPC, and return their number. */
static size_t
write_status(const Call *call, nghttp2_nv *fields, char *code, char *error)
{
	static const char digits[] = "0123456789ABCDEF";
	size_t		length = 0;
	int			code_length = snprintf(code, 4, "%d", call->status);

	fields[0] = (nghttp2_nv) FIELD("grpc-status", code, (size_t) code_length);
	if (call->error == NULL)
		return 1;
	for (const char *c = call->error; *c != '\0' && length < MAX_ERROR - 3; c++)
	{
		if (*c >= ' ' && *c <= '~' && *c != '%')
		{
			error[length++] = *c;
			continue;
		}
		error[length++] = '%';
		error[length++] = digits[(uint8_t) *c >> 4];
		error[length++] = digits[(uint8_t) *c & 15];
	}
	fields[1] = (nghttp2_nv) FIELD("grpc-message", error, length);
	return 2;
}

/* Give nghttp2 the next piece of an answer. */
static ssize_t
read_body(nghttp2_session *session, int32_t stream_id, uint8_t *to, size_t size, uint32_t *flags,
		  nghttp2_data_source *source, void *context)
{
	Call	   *call = source->ptr;
	size_t		length = call_take(call, to, size);

	(void) context;
	/* clients that lose a connection ask again, unlike those with a message that has no end */
	if (call_is_finished(call) && call->format == FORMAT_GRPC && call->awaited > 0)
		return NGHTTP2_ERR_CALLBACK_FAILURE;
	if (call_is_finished(call))
	{
		*flags |= NGHTTP2_DATA_FLAG_EOF;
		if (call->format == FORMAT_GRPC)
		{
			nghttp2_nv	fields[2];
			char		code[4];
			char		error[MAX_ERROR];

			*flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
			nghttp2_submit_trailer(session, stream_id, fields,
								   write_status(call, fields, code, error));
		}
	}
	else if (length == 0)
		return NGHTTP2_ERR_DEFERRED;
	return (ssize_t) length;
}

/* Begin the answer of a call. */
static void
submit_head(Call *call)
{
	nghttp2_data_provider body = {.source.ptr = call,.read_callback = read_body};
	nghttp2_nv	fields[4 + MAX_CORS_FIELDS];
	HeaderField cors[MAX_CORS_FIELDS];
	size_t		n_fields = 2;
	char		http_status[4];
	char		code[4];
	char		error[MAX_ERROR];
	bool		is_only_head = call->format == FORMAT_GRPC && call_is_finished(call);

	snprintf(http_status, sizeof(http_status), "%03u", (unsigned) call->http_status % 1000);
	fields[0] = (nghttp2_nv) FIELD(":status", http_status, 3);
	fields[1] = (nghttp2_nv) FIELD("content-type", call->content_type,
								   strlen(call->content_type));
	for (size_t i = 0, n = call_cors_fields(call, cors); i < n; i++)
		fields[n_fields++] = (nghttp2_nv) {
			(uint8_t *) cors[i].name, (uint8_t *) cors[i].value, strlen(cors[i].name),
			strlen(cors[i].value), NGHTTP2_NV_FLAG_NONE
		};
	if (is_only_head)
		n_fields += write_status(call, fields + n_fields, code, error);
	nghttp2_submit_response(call->connection->state, call->stream_id, fields, n_fields,
							is_only_head ? NULL : &body);
	call->has_head = true;
}

static void
http2_wake(Call *call)
{
	if (call->has_head)
		nghttp2_session_resume_data(call->connection->state, call->stream_id);
	else
		submit_head(call);
	connection_mark(call->connection);
}

/* ----------------------------------------------------------------- requests */

static int
on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *context)
{
	Call	   *call;

	if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
		return 0;
	call = call_create(context);
	call->stream_id = frame->hd.stream_id;
	nghttp2_session_set_stream_user_data(session, call->stream_id, call);
	return 0;
}

static int
on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
		  size_t name_length, const uint8_t *value, size_t value_length, uint8_t flags,
		  void *context)
{
	Call	   *call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);

	(void) flags;
	(void) context;
	if (call == NULL || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
		return 0;
	call->head_size += name_length + value_length;
	if (call->head_size > MAX_HEAD)
	{
		connection_count_refusal(REFUSED_HEADERS);
		return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
	}
	call_header(call, (const char *) name, name_length, (const char *) value, value_length);
	return 0;
}

static int
on_data(nghttp2_session *session, uint8_t flags, int32_t stream_id, const uint8_t *data,
		size_t length, void *context)
{
	Call	   *call = nghttp2_session_get_stream_user_data(session, stream_id);

	(void) flags;
	(void) context;
	if (call != NULL)
		call_receive(call, data, length);
	return 0;
}

static int
on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *context)
{
	Connection *connection = context;
	Call	   *call;

	/* settings are waited for, and a larger window lets an answer go on */
	if (frame->hd.type == NGHTTP2_SETTINGS ||
		(frame->hd.type == NGHTTP2_WINDOW_UPDATE && connection->n_unsent > 0))
		connection_mark(connection);
	if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA)
		return 0;
	call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
	if (call == NULL)
		return 0;
	if (frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST)
		call_begin(call);
	if (frame->hd.flags & NGHTTP2_FLAG_END_STREAM)
		call_receive_end(call);
	return 0;
}

/*
 * Reset a stream whose answer ended before its request: the rest is not wanted.  Count clients
 * that break the protocol when they are told.
 */
static int
on_frame_sent(nghttp2_session *session, const nghttp2_frame *frame, void *context)
{
	Call	   *call;

	(void) context;
	if (frame->hd.type == NGHTTP2_GOAWAY && frame->goaway.error_code != NGHTTP2_NO_ERROR)
		connection_count_refusal(REFUSED_NOISE);
	if ((frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) ||
		!(frame->hd.flags & NGHTTP2_FLAG_END_STREAM))
		return 0;
	call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
	if (call != NULL && !call->has_all_input)
		nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id,
								  NGHTTP2_NO_ERROR);
	return 0;
}

static int
on_stream_close(nghttp2_session *session, int32_t stream_id, uint32_t code, void *context)
{
	Call	   *call = nghttp2_session_get_stream_user_data(session, stream_id);

	(void) code;
	(void) context;
	if (call != NULL)
		call_close(call);
	return 0;
}

/* ----------------------------------------------------------------- protocol */

static void
prepare(void)
{
	nghttp2_session_callbacks_new(&callbacks);
	nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
	nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
	nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
	nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent);
	nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
	nghttp2_option_new(&options);
	nghttp2_option_set_no_http_messaging(options, 1);
	nghttp2_option_set_no_closed_streams(options, 1);
	nghttp2_option_set_stream_reset_rate_limit(options, RESETS_AT_ONCE, RESETS_PER_SECOND);
}

static void
http2_open(Connection *connection)
{
	static const nghttp2_settings_entry settings[] = {
		{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, MAX_STREAMS},
		{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW},
		{NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, MAX_HEAD},
	};
	nghttp2_session *session;

	if (callbacks == NULL)
		prepare();
	if (nghttp2_session_server_new2(&session, callbacks, connection, options) != 0)
		return;
	connection->state = session;
	nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, settings,
							sizeof(settings) / sizeof(settings[0]));
	nghttp2_session_set_local_window_size(session, NGHTTP2_FLAG_NONE, 0, CONNECTION_WINDOW);
}

static bool
http2_receive(Connection *connection, const uint8_t *data, size_t length)
{
	nghttp2_session *session = connection->state;

	if (session == NULL || nghttp2_session_mem_recv(session, data, length) < 0)
		return false;

	/* acknowledgements may go with the answer of a call, which is under way or comes soon */
	connection_mark_patiently(connection);
	return true;
}

static bool
http2_produce(Connection *connection, Buffer *to, size_t limit)
{
	nghttp2_session *session = connection->state;
	const uint8_t *data;
	ssize_t		length = 0;

	while (to->length < limit && (length = nghttp2_session_mem_send(session, &data)) > 0)
		buffer_append(to, data, (size_t) length);
	return length >= 0 &&
		(nghttp2_session_want_read(session) || nghttp2_session_want_write(session));
}

static void
http2_shut_down(Connection *connection, bool is_last)
{
	nghttp2_session *session = connection->state;

	/* the first one names no last call: what is on its way is still served */
	if (is_last)
		nghttp2_submit_goaway(session, NGHTTP2_FLAG_NONE,
							  nghttp2_session_get_last_proc_stream_id(session), NGHTTP2_NO_ERROR,
							  NULL, 0);
	else
		nghttp2_submit_shutdown_notice(session);
	connection_mark(connection);
}

static void
http2_close(Connection *connection)
{
	while (connection->calls != NULL)
		call_close(connection->calls);
	nghttp2_session_del(connection->state);
}

const Protocol http2_protocol = {
	.open = http2_open,
	.receive = http2_receive,
	.produce = http2_produce,
	.wake = http2_wake,
	.shut_down = http2_shut_down,
	.close = http2_close,
};
