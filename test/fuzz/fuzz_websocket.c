/*-------------------------------------------------------------------------
 *
 * fuzz_websocket.c
 *	  The frames of a WebSocket, and the Origin header, as store-etcd reads them.
 *
 * The call echoes what it receives as one message each time.  Whatever arrives, the output must be
 * the handshake and then whole frames.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "finding.h"

#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "endpoint/origin.h"
#include "endpoint/websocket.h"

static Buffer echo;

/* What OpenSSL allocates at its first use must outlive an input. */
__attribute__((constructor)) static void
prepare_openssl(void)
{
	unsigned char hash[EVP_MAX_MD_SIZE];

	(void) EVP_Digest("", 0, hash, NULL, EVP_sha1(), NULL);
}

void
call_receive(Call *call, const void *data, size_t length)
{
	buffer_append(&call->input, data, length);
}

void
call_receive_end(Call *call)
{
	REQUIRE(!call->has_all_input);
	call->has_all_input = call->is_ended = true;
}

size_t
call_next_message_length(Call *call)
{
	REQUIRE(echo.length == 0);
	if (call->input.length == 0)
		return 0;

	/* Repeat it, to reach lengths of several pieces. */
	for (int i = 0; i < (call->input.data[0] == '*' ? 500 : 1); i++)
		buffer_append(&echo, call->input.data, call->input.length);
	buffer_append_string(&echo, "\n");
	call->input.length = 0;
	return echo.length;
}

size_t
call_take(Call *call, uint8_t *to, size_t size)
{
	REQUIRE(size <= echo.length);
	memcpy(to, echo.data, size);
	buffer_consume(&echo, size);
	return size;
}

bool
call_is_finished(const Call *call)
{
	return call->is_ended && call->input.length == 0 && echo.length == 0;
}

static void
check_frames(const Buffer *output)
{
	const uint8_t *at = (uint8_t *) memmem(output->data, output->length, "\r\n\r\n", 4) + 4;
	const uint8_t *end = output->data + output->length;

	while (at < end)
	{
		size_t		length;
		int			n_digits;

		REQUIRE(end - at >= 2 && (at[0] == 0x81 || at[0] == 0x88 || at[0] == 0x8A) && at[1] < 128);
		n_digits = at[1] == 127 ? 8 : at[1] == 126 ? 2 : 0;
		length = n_digits == 0 ? at[1] : 0;
		for (at += 2; n_digits > 0; n_digits--)
			length = length << 8 | *at++;
		REQUIRE(length <= (size_t) (end - at));
		at += length;
	}
}

void
fuzz_one(const char *data, size_t length)
{
	const uint8_t *bytes = (const uint8_t *) data;
	Method		method = {.streaming = length % 2 == 0 ? STREAMS_BOTH : STREAMS_NOTHING};
	Call		call = {.method = &method};
	WebSocket  *socket = websocket_open(&call, "AAAAAAAAAAAAAAAAAAAAAA==");
	Buffer		output = {0};
	char	   *list = strndup(data, length / 2);
	bool		goes_on = websocket_produce(socket, &output, 1);

	/* The first limit leaves a long message unfinished while the next frames arrive. */
	websocket_receive(socket, bytes, length / 2);
	goes_on = goes_on && websocket_produce(socket, &output, output.length + 1);
	websocket_receive(socket, bytes + length / 2, length - length / 2);
	if (goes_on && websocket_produce(socket, &output, SIZE_MAX))
		check_frames(&output);
	websocket_close(socket);
	buffer_free(&output);
	buffer_free(&call.input);
	buffer_free(&echo);

	origin_configure(list);
	if (origin_is_allowed(data + length / 2, length - length / 2))
		REQUIRE(memchr(data + length / 2, '\n', length - length / 2) == NULL);
	origin_configure(NULL);
	free(list);
}
