/*-------------------------------------------------------------------------
 *
 * bytes.h
 *	  A borrowed string of bytes.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_BYTES_H
#define STORE_BYTES_H

#include "base/store.h"

#include "fmgr.h"
#if PG_VERSION_NUM >= 160000
#include "varatt.h"
#endif

typedef struct Bytes
{
	const char *data;
	Size		length;
} Bytes;

/* Compare as memcmp() does; a prefix sorts first. */
static inline int
bytes_compare(Bytes a, Bytes b)
{
	int			result = memcmp(a.data, b.data, Min(a.length, b.length));

	if (result != 0)
		return result;
	return a.length < b.length ? -1 : a.length > b.length;
}

/* Borrow a C string without its terminator.  NULL has length 0. */
static inline Bytes
bytes_from_string(const char *string)
{
	return (Bytes) {string, string ? strlen(string) : 0};
}

/* Return a palloc'd copy with a terminator. */
static inline char *
bytes_to_string(Bytes bytes)
{
	return pnstrdup(bytes.data, bytes.length);
}

/* Borrow a bytea or text, detoasting it in the current memory context if necessary. */
static inline Bytes
bytes_from_datum(Datum value)
{
	bytea	   *bytes = DatumGetByteaPP(value);

	return (Bytes) {VARDATA_ANY(bytes), VARSIZE_ANY_EXHDR(bytes)};
}

/* Make a bytea or text in the current memory context. */
static inline Datum
bytes_to_datum(Bytes bytes)
{
	bytea	   *value = palloc(VARHDRSZ + bytes.length);

	SET_VARSIZE(value, VARHDRSZ + bytes.length);
	memcpy(VARDATA(value), bytes.data, bytes.length);
	return PointerGetDatum(value);
}

/* Copy into a memory context.  A zero byte follows the copy. */
static inline Bytes
bytes_copy(Bytes bytes, MemoryContext context)
{
	char	   *copy = MemoryContextAlloc(context, bytes.length + 1);

	memcpy(copy, bytes.data, bytes.length);
	copy[bytes.length] = '\0';
	return (Bytes) {copy, bytes.length};
}

#endif							/* STORE_BYTES_H */
