/*-------------------------------------------------------------------------
 *
 * buffer.h
 *	  Memory of the program: bytes that grow, and allocation that cannot fail.
 *
 * If there is no memory, the program says so and ends; the one that started it
 * starts it again.  What clients can make it keep is bounded where it is kept.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_BUFFER_H
#define STORE_ETCD_BUFFER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef struct Buffer
{
	uint8_t    *data;			/* NULL until something is written */
	size_t		length;
	size_t		capacity;
} Buffer;

/* Allocate zeroed memory; free() releases it. */
extern void *allocate(size_t size);

/* Make sure that so many bytes fit behind the present ones, and return where. */
extern uint8_t *buffer_reserve(Buffer *buffer, size_t more);

extern void buffer_append(Buffer *buffer, const void *data, size_t length);
extern void buffer_append_string(Buffer *buffer, const char *string);
extern void buffer_printf(Buffer *buffer, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Drop bytes from the beginning. */
extern void buffer_consume(Buffer *buffer, size_t length);

/* Forget the bytes and release the memory. */
extern void buffer_free(Buffer *buffer);

/* Return a number from 1 on that stands for these bytes, or for a role or its token. */
extern uint8_t hash_data(const void *data, size_t length);
extern uint8_t hash_role(const char *role);

/* Write a line to stderr, behind the time. */
extern void log_line(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif							/* STORE_ETCD_BUFFER_H */
