/*-------------------------------------------------------------------------
 *
 * json.h
 *	  Turn requests from JSON into protobuf, and answers from protobuf into JSON.
 *
 * The mapping is protobuf's own: 64-bit numbers are strings, bytes are base64, a
 * field with its default value is left out, unknown names are ignored.  Names are
 * written as in etcd's .proto files, and read in that form or in lowerCamelCase.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_JSON_H
#define STORE_ETCD_JSON_H

#include "endpoint/buffer.h"
#include "endpoint/message.h"
#include "protocol/protobuf.h"

/* Transactions in transactions go as deep; etcd's messages need less. */
#define JSON_MAX_DEPTH	64

/* Where a search for the end of a value is. */
typedef struct JsonScan
{
	size_t		position;
	int			depth;
	bool		in_string;
	bool		is_escaped;
} JsonScan;

/*
 * Find the end of the first object in bytes that may continue: its length, or 0 as
 * long as there is no end.  Each byte is looked at once; zero the scan for another.
 */
extern size_t json_scan(JsonScan *scan, const uint8_t *data, size_t length);

/* Append a message in protobuf.  False, with an error to show, if it is not one. */
extern bool json_read(const Message *message, const uint8_t *json, size_t length, Buffer *to,
					  const char **error);

/* A message on its way into text, piece by piece. */
typedef struct JsonWriter
{
	int			depth;			/* -1: all is written */
	struct
	{
		const Message *message;
		ProtobufReader reader;
		uint32_t	array;		/* number of the repeated field that is open, or 0 */
		bool		has_field;
	}			levels[JSON_MAX_DEPTH];
} JsonWriter;

extern void json_writer_init(JsonWriter *writer, const Message *message, const void *data,
							 size_t length);

/* Append text until there are about so many bytes; false when the message is whole. */
extern bool json_write(JsonWriter *writer, Buffer *to, size_t limit);

/* Append a string with its quotes. */
extern void json_write_string(Buffer *to, const void *string, size_t length);

#endif							/* STORE_ETCD_JSON_H */
