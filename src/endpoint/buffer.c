/*-------------------------------------------------------------------------
 *
 * buffer.c
 *	  Memory of the program, and lines of its log.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/buffer.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define FIRST_CAPACITY	256

static void *
checked(void *memory)
{
	if (memory == NULL)
	{
		log_line("out of memory");
		exit(EXIT_FAILURE);
	}
	return memory;
}

void *
allocate(size_t size)
{
	return checked(calloc(1, size));
}

uint8_t *
buffer_reserve(Buffer *buffer, size_t more)
{
	if (buffer->capacity - buffer->length < more)
	{
		size_t		capacity = buffer->capacity == 0 ? FIRST_CAPACITY : buffer->capacity * 2;

		if (capacity < buffer->length + more)
			capacity = buffer->length + more;
		buffer->data = checked(realloc(buffer->data, capacity));
		buffer->capacity = capacity;
	}
	return buffer->data + buffer->length;
}

void
buffer_append(Buffer *buffer, const void *data, size_t length)
{
	if (length > 0)
		memcpy(buffer_reserve(buffer, length), data, length);
	buffer->length += length;
}

void
buffer_append_string(Buffer *buffer, const char *string)
{
	buffer_append(buffer, string, strlen(string));
}

void
buffer_printf(Buffer *buffer, const char *format, ...)
{
	va_list		arguments;
	size_t		room = 128;
	int			length;

	for (;;)
	{
		char	   *to = (char *) buffer_reserve(buffer, room);

		va_start(arguments, format);
		length = vsnprintf(to, room, format, arguments);
		va_end(arguments);
		if (length < 0)
			return;
		if ((size_t) length < room)
			break;
		room = (size_t) length + 1;
	}
	buffer->length += (size_t) length;
}

void
buffer_consume(Buffer *buffer, size_t length)
{
	buffer->length -= length;
	if (buffer->length > 0 && length > 0)
		memmove(buffer->data, buffer->data + length, buffer->length);
}

uint8_t
hash_data(const void *data, size_t length)
{
	const uint8_t *bytes = data;
	uint32_t	result = 2166136261;

	for (size_t i = 0; i < length; i++)
		result = (result ^ bytes[i]) * 16777619;
	return (uint8_t) (1 + result % UINT8_MAX);
}

uint8_t
hash_role(const char *role)
{
	/* of a token only the role, not until when it is good; and not the keys of a certificate */
	return hash_data(role, strcspn(role, ".\n"));
}

void
buffer_free(Buffer *buffer)
{
	free(buffer->data);
	buffer->data = NULL;
	buffer->length = buffer->capacity = 0;
}

void
log_line(const char *format, ...)
{
	char		line[1024];
	char		when[32];
	va_list		arguments;
	struct timespec now;
	struct tm	parts;

	clock_gettime(CLOCK_REALTIME, &now);
	gmtime_r(&now.tv_sec, &parts);
	strftime(when, sizeof(when), "%Y-%m-%d %H:%M:%S", &parts);
	va_start(arguments, format);
	vsnprintf(line, sizeof(line), format, arguments);
	va_end(arguments);

	/* what came from outside must not begin a line of its own */
	for (char *c = line; *c != '\0'; c++)
		if ((unsigned char) *c < ' ' || *c == 0x7f)
			*c = ' ';
	fprintf(stderr, "%s.%03ld UTC store-etcd: %s\n", when, now.tv_nsec / 1000000, line);
}
