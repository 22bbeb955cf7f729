/*-------------------------------------------------------------------------
 *
 * fuzz_http1.c
 *	  Requests by HTTP/1.1, as store-etcd reads them.
 *
 * They mean the same however they are cut: what is taken for one request by this
 * program and for two by a proxy before it would pass that by.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "finding.h"

#include <stdlib.h>

#include "endpoint/connection.h"

/* What was understood so far. */
static uint64_t digest;

static void
note(char what, const void *data, size_t length)
{
	const uint8_t *bytes = data;

	digest = digest * 31 + (uint8_t) what;
	for (size_t i = 0; i < length; i++)
		digest = digest * 31 + bytes[i];
}

Call *
call_create(Connection *connection)
{
	Call	   *call = allocate(sizeof(Call));

	call->connection = connection;
	connection->calls = call;
	call->content_type = "text/plain";
	note('c', NULL, 0);
	return call;
}

void
call_header(Call *call, const char *name, size_t name_length, const char *value,
			size_t value_length)
{
	note('n', name, name_length);
	note('v', value, value_length);
}

void
call_begin(Call *call)
{
	note('b', NULL, 0);
}

void
call_receive(Call *call, const void *data, size_t length)
{
	const uint8_t *bytes = data;

	/* pieces may differ */
	for (size_t i = 0; i < length; i++)
		note('r', &bytes[i], 1);
}

void
call_receive_end(Call *call)
{
	note('e', NULL, 0);
	call->http_status = 200;
	call->is_ended = true;
}

size_t
call_take(Call *call, uint8_t *to, size_t size)
{
	return 0;
}

size_t
call_next_message_length(Call *call)
{
	return 0;
}

size_t
call_cors_fields(const Call *call, HeaderField *fields)
{
	return 0;
}

bool
call_is_finished(const Call *call)
{
	return call->is_ended;
}

void
call_close(Call *call)
{
	call->connection->calls = NULL;
	free(call);
}

void
connection_mark(Connection *connection)
{
}

void
connection_close(Connection *connection)
{
}

/* Read the bytes in two pieces, answer all requests, and return what was understood. */
static uint64_t
understand(const uint8_t *data, size_t length, size_t cut)
{
	Connection	connection = {.protocol = &http1_protocol};
	Buffer		output = {0};
	bool		goes_on;

	digest = 0;
	http1_protocol.open(&connection);
	goes_on = http1_protocol.receive(&connection, data, cut) &&
		http1_protocol.produce(&connection, &output, 1024 * 1024);
	if (goes_on)
		goes_on = http1_protocol.receive(&connection, data + cut, length - cut) &&
			http1_protocol.produce(&connection, &output, 1024 * 1024);
	note(goes_on ? 'g' : 's', NULL, 0);
	http1_protocol.close(&connection);
	buffer_free(&output);
	return digest;
}

void
fuzz_one(const char *data, size_t length)
{
	const uint8_t *bytes = (const uint8_t *) data;
	uint64_t	whole = understand(bytes, length, length);

	REQUIRE(understand(bytes, length, length / 2) == whole);
	if (length > 0)
		REQUIRE(understand(bytes, length, length - 1) == whole);
}
