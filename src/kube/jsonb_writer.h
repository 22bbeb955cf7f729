/*-------------------------------------------------------------------------
 *
 * jsonb_writer.h
 *	  Write the binary form of a jsonb from front to back.
 *
 * A container is begun with the number of its children.  The data of each child
 * is appended, and jsonb_child() told of which type it was; of an object all keys
 * come first, in order, and then all values.  Every function that appends a value
 * returns that type.
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_JSONB_WRITER_H
#define STORE_JSONB_WRITER_H

#include "base/compat.h"
#include "base/store.h"
#include "lib/stringinfo.h"
#include "base/bytes.h"
#include "utils/jsonb.h"

typedef struct JsonbWriter
{
	int			start;			/* where the container begins, with its padding */
	int			entries;		/* where the JEntry of the first child is */
	int			data;			/* where the data of the first child begin */
	int			last;			/* where those of the last one ended */
	int			n;				/* children so far */
} JsonbWriter;

/*
 * Begin a jsonb, and make a value of what was appended.  That is palloc'd; NULL, and what
 * was written is freed, if it is not good.
 */
extern void jsonb_open(StringInfo buf, Size size_hint);
extern Jsonb *jsonb_close(StringInfo buf, bool is_good);

/* Do as enlargeStringInfo() and appendBinaryStringInfo() do, which take longer for a few bytes. */
static inline void
jsonb_reserve(StringInfo buf, Size length)
{
	if (unlikely(length >= (Size) (buf->maxlen - buf->len)))
		enlargeStringInfo(buf, length);
}

static inline void
jsonb_append(StringInfo buf, const void *data, Size length)
{
	jsonb_reserve(buf, length);
	memcpy(buf->data + buf->len, data, length);
	buf->len += length;
}

/* Pad up to where a number or a container may begin. */
static inline void
jsonb_align(StringInfo buf)
{
	static const char zeros[ALIGNOF_INT] = {0};

	jsonb_append(buf, zeros, INTALIGN(buf->len) - buf->len);
}

/* Begin a JB_FOBJECT of n pairs, or a JB_FARRAY of n elements. */
extern void jsonb_begin(StringInfo buf, JsonbWriter *writer, uint32 kind, int n);

/* What objects with the same names begin with: the header, and all of the names. */
typedef struct JsonbNames
{
	int			length;			/* 0: nothing is kept */
	int			n;
	char		data[1000];
} JsonbNames;

/*
 * Keep the names of an object that has these and no value yet, unless they are too long; and begin
 * another object with them.
 */
extern void jsonb_keep_names(StringInfo buf, const JsonbWriter *writer, JsonbNames *names);
extern void jsonb_begin_with(StringInfo buf, JsonbWriter *writer, const JsonbNames *names);

/* Raise the ERROR of what is larger than a jsonb can be. */
pg_noreturn extern void jsonb_refuse_size(void);

/* Add a child. */
static inline void
jsonb_child(StringInfo buf, JsonbWriter *writer, JEntry type)
{
	JEntry		entry = type | (buf->len - writer->last);

	/* what the rules let in is far smaller; see STORE_MAX_OBJECT_KB */
	if (unlikely(buf->len - writer->start > JENTRY_OFFLENMASK))
		jsonb_refuse_size();

	/* every so often the end, not the length: JB_OFFSET_STRIDE */
	if (writer->n % JB_OFFSET_STRIDE == 0)
		entry = type | JENTRY_HAS_OFF | (buf->len - writer->data);
	memcpy(buf->data + writer->entries + writer->n * sizeof(entry), &entry, sizeof(entry));
	writer->last = buf->len;
	writer->n++;
}

/* Append a scalar.  A string must be one that jsonb_text() returned. */
static inline JEntry
jsonb_string(StringInfo buf, Bytes string)
{
	jsonb_append(buf, string.data, string.length);
	return JENTRY_ISSTRING;
}

extern JEntry jsonb_integer(StringInfo buf, int64 value);

/*
 * Append a number as JSON writes it.  False if it is none, or beyond the range of a
 * double.
 */
extern bool jsonb_number(StringInfo buf, Bytes number);

/*
 * Return the bytes if a jsonb can hold them, as UTF-8 without NUL; else a copy in which U+FFFD
 * stands for each byte that is not.
 */
extern Bytes jsonb_text(Bytes string);

typedef struct JsonbKey
{
	Bytes		name;
	int			value;			/* for the caller */
} JsonbKey;

/*
 * Put keys into the order of an object, and leave out each that comes again later.
 * Returns how many there are then.
 */
extern int	jsonb_sort_keys(JsonbKey *keys, int n);

#endif							/* STORE_JSONB_WRITER_H */
