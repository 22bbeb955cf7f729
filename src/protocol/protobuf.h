/*-------------------------------------------------------------------------
 *
 * protobuf.h
 *	  Read and write messages in protobuf's wire format, field by field.
 *
 * A reader walks over bytes that it borrows and allocates nothing; every length
 * is checked against what is there.  Writers fill memory that the caller has
 * measured with the functions named ..._size, which agree with them to the byte.
 * As in proto3, a field with its default value is not written.
 *
 * Plain C without a header of PostgreSQL: the extension and the program
 * store-etcd include it.  Pure: no I/O, no clock.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_PROTOBUF_H
#define STORE_PROTOBUF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* How a field is laid out.  Groups (3 and 4) are refused: no message here has one. */
typedef enum ProtobufType
{
	PROTOBUF_VARINT = 0,
	PROTOBUF_FIXED64 = 1,
	PROTOBUF_BYTES = 2,			/* bytes, strings, messages, packed numbers */
	PROTOBUF_FIXED32 = 5
} ProtobufType;

/* The most bytes that a varint takes, and the tag of a field. */
#define PROTOBUF_MAX_VARINT	10
#define PROTOBUF_MAX_TAG	5

typedef struct ProtobufReader
{
	const uint8_t *next;
	const uint8_t *end;
	bool		is_malformed;		/* reading ended before the end */
} ProtobufReader;

typedef struct ProtobufField
{
	uint32_t	number;
	ProtobufType type;
	uint64_t	value;				/* of a number; 0 for bytes */
	const uint8_t *data;			/* of bytes, borrowed; NULL for a number */
	size_t		length;
} ProtobufField;

/* Begin to read a message. */
static inline ProtobufReader
protobuf_reader(const void *message, size_t length)
{
	ProtobufReader reader;

	reader.next = message == NULL ? (const uint8_t *) "" : (const uint8_t *) message;
	reader.end = reader.next + length;
	reader.is_malformed = false;
	return reader;
}

/* Read a varint; false, and the reader is malformed, if it has no end or more than 64 bits. */
static inline bool
protobuf_read_varint(ProtobufReader *reader, uint64_t *value)
{
	uint64_t	result = 0;
	int			shift;

	/* most have one byte */
	if (reader->next < reader->end && *reader->next < 0x80)
	{
		*value = *reader->next++;
		return true;
	}
	for (shift = 0; shift < 64 && reader->next < reader->end; shift += 7)
	{
		uint8_t		byte = *reader->next++;

		if (shift == 63 && byte > 1)
			break;
		result |= (uint64_t) (byte & 0x7f) << shift;
		if (byte < 0x80)
		{
			*value = result;
			return true;
		}
	}
	reader->is_malformed = true;
	return false;
}

/* Read a number of 4 or 8 bytes, least significant byte first. */
static inline bool
protobuf_read_fixed(ProtobufReader *reader, int size, uint64_t *value)
{
	int			i;

	if (reader->end - reader->next < size)
	{
		reader->is_malformed = true;
		return false;
	}
	*value = 0;
	for (i = 0; i < size; i++)
		*value |= (uint64_t) reader->next[i] << (8 * i);
	reader->next += size;
	return true;
}

/*
 * Read the tag of the next field, whose value is to be read then.  False at the end of the
 * message, and at the first byte that is none: look at is_malformed after the last one.
 */
static inline bool
protobuf_next_tag(ProtobufReader *reader, uint64_t *tag)
{
	return !reader->is_malformed && reader->next != reader->end &&
		protobuf_read_varint(reader, tag);
}

/* Read the field that has this tag. */
static inline bool
protobuf_read_field(ProtobufReader *reader, uint64_t tag, ProtobufField *field)
{
	uint64_t	length;

	field->number = (uint32_t) (tag >> 3);
	field->type = (ProtobufType) (tag & 7);
	field->value = 0;
	field->data = NULL;
	field->length = 0;
	if (tag <= UINT32_MAX && field->number != 0)
		switch (field->type)
		{
			case PROTOBUF_VARINT:
				return protobuf_read_varint(reader, &field->value);
			case PROTOBUF_FIXED64:
				return protobuf_read_fixed(reader, 8, &field->value);
			case PROTOBUF_FIXED32:
				return protobuf_read_fixed(reader, 4, &field->value);
			case PROTOBUF_BYTES:
				if (!protobuf_read_varint(reader, &length))
					return false;
				if (length > (uint64_t) (reader->end - reader->next))
					break;
				field->data = reader->next;
				field->length = (size_t) length;
				reader->next += length;
				return true;
			default:
				break;
		}
	reader->is_malformed = true;
	return false;
}

/* Read the next field, and return what protobuf_next_tag() does. */
static inline bool
protobuf_next(ProtobufReader *reader, ProtobufField *field)
{
	uint64_t	tag;

	return protobuf_next_tag(reader, &tag) && protobuf_read_field(reader, tag, field);
}

/*
 * Read the fields below the number n of a message, each into the place of its number.  The
 * last of a number counts; without one the place is all zeros.  False: it is malformed.
 */
static inline bool
protobuf_read(const void *message, size_t length, ProtobufField *fields, uint32_t n)
{
	ProtobufReader reader = protobuf_reader(message, length);
	ProtobufField other;
	uint64_t	tag;

	memset(fields, 0, n * sizeof(*fields));
	while (protobuf_next_tag(&reader, &tag) &&
		   protobuf_read_field(&reader, tag, tag >> 3 < n ? &fields[tag >> 3] : &other))
		continue;
	return !reader.is_malformed;
}

/* Say how many bytes protobuf_write_varint() writes. */
static inline size_t
protobuf_varint_size(uint64_t value)
{
	size_t		size = 1;

	while (value >= 0x80)
	{
		value >>= 7;
		size++;
	}
	return size;
}

/* Write a varint and return where it ends. */
static inline uint8_t *
protobuf_write_varint(uint8_t *to, uint64_t value)
{
	while (value >= 0x80)
	{
		*to++ = (uint8_t) (value | 0x80);
		value >>= 7;
	}
	*to++ = (uint8_t) value;
	return to;
}

/* Say how many bytes protobuf_write_integer() writes. */
static inline size_t
protobuf_integer_size(uint32_t number, uint64_t value)
{
	if (value == 0)
		return 0;
	return protobuf_varint_size((uint64_t) number << 3) + protobuf_varint_size(value);
}

/*
 * Write a field of type int64, uint64, int32, uint32, bool or an enum, unless it
 * is 0, and return where it ends.  A negative number is cast from int64_t.
 */
static inline uint8_t *
protobuf_write_integer(uint8_t *to, uint32_t number, uint64_t value)
{
	if (value == 0)
		return to;
	to = protobuf_write_varint(to, (uint64_t) number << 3 | PROTOBUF_VARINT);
	return protobuf_write_varint(to, value);
}

/* Say how many bytes the head of a field of so many bytes and these take together. */
static inline size_t
protobuf_message_size(uint32_t number, size_t length)
{
	return protobuf_varint_size((uint64_t) number << 3) + protobuf_varint_size(length) + length;
}

/*
 * Write the head of a message (or of anything else) of so many bytes, which the
 * caller writes behind it, and return where they belong.  Unlike bytes, a message
 * is written when it is empty, too.
 */
static inline uint8_t *
protobuf_write_head(uint8_t *to, uint32_t number, size_t length)
{
	to = protobuf_write_varint(to, (uint64_t) number << 3 | PROTOBUF_BYTES);
	return protobuf_write_varint(to, length);
}

/* Say how many bytes protobuf_write_bytes() writes. */
static inline size_t
protobuf_bytes_size(uint32_t number, size_t length)
{
	return length == 0 ? 0 : protobuf_message_size(number, length);
}

/* Write a field of type bytes or string, unless it is empty, and return where it ends. */
static inline uint8_t *
protobuf_write_bytes(uint8_t *to, uint32_t number, const void *data, size_t length)
{
	if (length == 0)
		return to;
	to = protobuf_write_head(to, number, length);
	memcpy(to, data, length);
	return to + length;
}

#endif							/* STORE_PROTOBUF_H */
