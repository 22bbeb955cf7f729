/*-------------------------------------------------------------------------
 *
 * websocket.c
 *	  A streaming call of the JSON gateway over a WebSocket.
 *
 * wslay does the framing (RFC 6455).  Its event layer checks what arrives, and answers pings and
 * the closing handshake.  Responses go through its frame layer instead, because the event layer
 * would either copy a whole message or cut it into fragments, and simple clients expect one frame
 * each.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/websocket.h"

#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <wslay/wslay.h>

#define ACCEPT_SUFFIX	"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
#define SHA1_LENGTH		20
#define PIECE			((size_t) 32 * 1024)

/* A client that sends pings and does not read the pongs is closed at this many bytes. */
#define MAX_CONTROL		((size_t) 16 * 1024)

struct WebSocket
{
	Call	   *call;
	wslay_event_context_ptr events;
	wslay_frame_context_ptr frames;
	bool		is_broken;		/* close without a further word */

	const uint8_t *input;		/* during websocket_receive() */
	size_t		n_input;
	bool		is_data_frame;	/* the one that is arriving */

	Buffer		control;		/* the handshake, and frames that wait for the end of a message */
	Buffer	   *output;			/* during websocket_produce() */
	size_t		payload;		/* of the frame that is being sent */
	size_t		n_left;			/* of its message, including the newline that is not sent */
};

/* ----------------------------------------------------------------- requests */

static ssize_t
read_input(wslay_event_context_ptr events, uint8_t *to, size_t size, int flags, void *context)
{
	WebSocket  *socket = context;
	size_t		length = size < socket->n_input ? size : socket->n_input;

	(void) flags;
	if (length == 0)
	{
		wslay_event_set_error(events, WSLAY_ERR_WOULDBLOCK);
		return -1;
	}
	memcpy(to, socket->input, length);
	socket->input += length;
	socket->n_input -= length;
	return (ssize_t) length;
}

static void
on_frame(wslay_event_context_ptr events, const struct wslay_event_on_frame_recv_start_arg *frame,
		 void *context)
{
	(void) events;
	((WebSocket *) context)->is_data_frame = !wslay_is_ctrl_frame(frame->opcode);
}

static void
on_chunk(wslay_event_context_ptr events, const struct wslay_event_on_frame_recv_chunk_arg *chunk,
		 void *context)
{
	WebSocket  *socket = context;

	(void) events;
	if (socket->is_data_frame && chunk->data_length > 0 && !socket->call->has_all_input)
		call_receive(socket->call, chunk->data, chunk->data_length);
}

static void
on_message(wslay_event_context_ptr events, const struct wslay_event_on_msg_recv_arg *message,
		   void *context)
{
	Call	   *call = ((WebSocket *) context)->call;

	(void) events;
	if (!wslay_is_ctrl_frame(message->opcode) && call->method->streaming != STREAMS_BOTH &&
		!call->has_all_input)
		call_receive_end(call);
}

static ssize_t
write_control(wslay_event_context_ptr events, const uint8_t *data, size_t length, int flags,
			  void *context)
{
	(void) events;
	(void) flags;
	buffer_append(&((WebSocket *) context)->control, data, length);
	return (ssize_t) length;
}

void
websocket_receive(WebSocket *socket, const uint8_t *data, size_t length)
{
	if (socket->is_broken)
		return;
	socket->input = data;
	socket->n_input = length;
	socket->is_broken = wslay_event_recv(socket->events) != 0 ||
		wslay_event_send(socket->events) != 0 || socket->control.length > MAX_CONTROL;
	socket->n_input = 0;
}

/* ---------------------------------------------------------------- responses */

static ssize_t
write_output(const uint8_t *data, size_t length, int flags, void *context)
{
	(void) flags;
	buffer_append(((WebSocket *) context)->output, data, length);
	return (ssize_t) length;
}

/* Write the next piece of a message; false if there is none at present. */
static bool
write_piece(WebSocket *socket)
{
	static uint8_t piece[PIECE];
	struct wslay_frame_iocb frame = {.fin = 1, .opcode = WSLAY_TEXT_FRAME, .data = piece};
	bool		is_first = socket->n_left == 0;
	size_t		total = is_first ? call_next_message_length(socket->call) : socket->n_left;

	if (total == 0)
		return false;
	frame.data_length = call_take(socket->call, piece, total < PIECE ? total : PIECE);
	socket->n_left = total - frame.data_length;

	/* Only a short error lacks the newline. */
	if (is_first)
		socket->payload = total - (socket->n_left > 0 || piece[total - 1] == '\n');
	if (socket->n_left == 0)
		frame.data_length -= !is_first || socket->payload < total;
	frame.payload_length = socket->payload;
	if (frame.data_length > 0 && wslay_frame_send(socket->frames, &frame) < 0)
		socket->is_broken = true;
	return !socket->is_broken;
}

bool
websocket_produce(WebSocket *socket, Buffer *to, size_t limit)
{
	socket->output = to;
	while (!socket->is_broken && to->length < limit)
	{
		if (socket->n_left == 0)
		{
			if (call_is_finished(socket->call))
			{
				(void) wslay_event_queue_close(socket->events, WSLAY_CODE_NORMAL_CLOSURE, NULL, 0);
				(void) wslay_event_send(socket->events);
			}
			buffer_append(to, socket->control.data, socket->control.length);
			buffer_free(&socket->control);
			if (wslay_event_get_close_sent(socket->events))
				return false;
		}
		if (!write_piece(socket))
			break;
	}
	return !socket->is_broken;
}

/* ---------------------------------------------------------------- handshake */

static bool
write_handshake(WebSocket *socket, const char *key)
{
	char		text[WEBSOCKET_KEY_LENGTH + sizeof(ACCEPT_SUFFIX)];
	unsigned char hash[SHA1_LENGTH];
	unsigned char accept[2 * SHA1_LENGTH];

	memcpy(text, key, WEBSOCKET_KEY_LENGTH);
	memcpy(text + WEBSOCKET_KEY_LENGTH, ACCEPT_SUFFIX, sizeof(ACCEPT_SUFFIX));
	if (EVP_Digest(text, sizeof(text) - 1, hash, NULL, EVP_sha1(), NULL) != 1)
		return false;
	EVP_EncodeBlock(accept, hash, sizeof(hash));
	buffer_printf(&socket->control,
				  "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n"
				  "Connection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n%s\r\n", accept,
				  socket->call->has_bearer_protocol ? "Sec-WebSocket-Protocol: Bearer\r\n" : "");
	return true;
}

WebSocket *
websocket_open(Call *call, const char *key)
{
	static const struct wslay_event_callbacks of_events = {
		.recv_callback = read_input,
		.send_callback = write_control,
		.on_frame_recv_start_callback = on_frame,
		.on_frame_recv_chunk_callback = on_chunk,
		.on_msg_recv_callback = on_message
	};
	static const struct wslay_frame_callbacks of_frames = {.send_callback = write_output};
	WebSocket  *socket = allocate(sizeof(WebSocket));

	socket->call = call;
	socket->is_broken = wslay_event_context_server_init(&socket->events, &of_events, socket) != 0 ||
		wslay_frame_context_init(&socket->frames, &of_frames, socket) != 0 ||
		!write_handshake(socket, key);

	/* The call limits what it keeps. */
	if (!socket->is_broken)
		wslay_event_config_set_no_buffering(socket->events, true);
	return socket;
}

void
websocket_close(WebSocket *socket)
{
	wslay_event_context_free(socket->events);
	wslay_frame_context_free(socket->frames);
	buffer_free(&socket->control);
	free(socket);
}
