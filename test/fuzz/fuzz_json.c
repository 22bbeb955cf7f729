/*-------------------------------------------------------------------------
 *
 * fuzz_json.c
 *	  Requests of the JSON gateway of store-etcd, and answers that it writes.
 *
 * The first byte chooses the method.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "finding.h"

#include <stdlib.h>

#include "endpoint/json.h"

/* As call.c does it: piece by piece. */
static void
write_all(const Message *message, const void *data, size_t length, Buffer *text)
{
	JsonWriter *writer = allocate(sizeof(JsonWriter));

	json_writer_init(writer, message, data, length);
	while (json_write(writer, text, text->length + 100))
		continue;
	free(writer);
}

void
fuzz_one(const char *data, size_t length)
{
	const Method *method;
	const uint8_t *text = (const uint8_t *) data + 1;
	Buffer		message = {0};
	Buffer		again = {0};
	Buffer		written = {0};
	JsonScan	scan = {0};
	const char *error = NULL;

	if (length == 0)
		return;
	method = method_of_number((uint8_t) data[0] % method_count());
	REQUIRE(json_scan(&scan, text, length - 1) <= length - 1);
	if (json_read(method->request, text, length - 1, &message, &error))
	{
		write_all(method->request, message.data, message.length, &written);
		REQUIRE(json_read(method->request, written.data, written.length, &again, &error));
	}
	else
		REQUIRE(error != NULL);
	written.length = 0;
	write_all(method->response, text, length - 1, &written);
}
