/*-------------------------------------------------------------------------
 *
 * json_write.c
 *	  Answers as JSON.
 *
 * An answer may have hundreds of megabytes, so it is turned into text only as the
 * client takes it.  A writer keeps where it is in each message it is in.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/json.h"

#include <inttypes.h>

static void
write_base64(Buffer *to, const uint8_t *data, size_t length)
{
	static const char digits[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
	char	   *out = (char *) buffer_reserve(to, (length + 2) / 3 * 4);
	size_t		i;

	for (i = 0; i + 2 < length; i += 3)
	{
		*out++ = digits[data[i] >> 2];
		*out++ = digits[(data[i] & 3) << 4 | data[i + 1] >> 4];
		*out++ = digits[(data[i + 1] & 15) << 2 | data[i + 2] >> 6];
		*out++ = digits[data[i + 2] & 63];
	}
	if (i < length)
	{
		uint8_t		second = i + 1 < length ? data[i + 1] : 0;

		*out++ = digits[data[i] >> 2];
		*out++ = digits[(data[i] & 3) << 4 | second >> 4];
		*out++ = i + 1 < length ? digits[(second & 15) << 2] : '=';
		*out++ = '=';
	}
	to->length += (length + 2) / 3 * 4;
}

void
json_write_string(Buffer *to, const void *string, size_t length)
{
	const uint8_t *c = string;

	buffer_append(to, "\"", 1);
	for (size_t i = 0; i < length; i++)
	{
		if (c[i] == '"' || c[i] == '\\')
			buffer_printf(to, "\\%c", c[i]);
		else if (c[i] < ' ')
			buffer_printf(to, "\\u%04x", c[i]);
		else
			buffer_append(to, &c[i], 1);
	}
	buffer_append(to, "\"", 1);
}

/* Write the value of a field that is no message. */
static void
write_scalar(Buffer *to, const Field *field, const ProtobufField *value)
{
	switch (field->type)
	{
		case FIELD_BOOL:
			buffer_append_string(to, value->value != 0 ? "true" : "false");
			break;
		case FIELD_UINT32:
			buffer_printf(to, "%" PRIu32, (uint32_t) value->value);
			break;
		case FIELD_INT64:
			buffer_printf(to, "\"%" PRId64 "\"", (int64_t) value->value);
			break;
		case FIELD_UINT64:
			buffer_printf(to, "\"%" PRIu64 "\"", value->value);
			break;
		case FIELD_ENUM:
			for (uint64_t i = 0; field->values[i] != NULL; i++)
				if (i == value->value)
				{
					buffer_printf(to, "\"%s\"", field->values[i]);
					return;
				}
			buffer_printf(to, "%" PRId64, (int64_t) value->value);
			break;
		case FIELD_BYTES:
			buffer_append(to, "\"", 1);
			write_base64(to, value->data, value->length);
			buffer_append(to, "\"", 1);
			break;
		case FIELD_STRING:
			json_write_string(to, value->data, value->length);
			break;
		case FIELD_MESSAGE:
			break;
	}
}

/* Go into a message and write what is before its first field. */
static void
enter(JsonWriter *writer, const Message *message, const void *data, size_t length)
{
	writer->depth++;
	writer->levels[writer->depth].message = message;
	writer->levels[writer->depth].reader = protobuf_reader(data, length);
	writer->levels[writer->depth].array = 0;
	writer->levels[writer->depth].has_field = false;
}

void
json_writer_init(JsonWriter *writer, const Message *message, const void *data, size_t length)
{
	writer->depth = -1;
	enter(writer, message, data, length);
}

/* Write a field up to its value. */
static void
begin_value(JsonWriter *writer, Buffer *to, const Field *field)
{
	uint32_t   *array = &writer->levels[writer->depth].array;
	bool	   *has_field = &writer->levels[writer->depth].has_field;

	if (*array == field->number)
	{
		buffer_append(to, ",", 1);
		return;
	}
	if (*array != 0)
		buffer_append(to, "]", 1);
	*array = field->is_repeated ? field->number : 0;
	buffer_printf(to, "%s\"%s\":%s", *has_field ? "," : "{", field->name,
				  field->is_repeated ? "[" : "");
	*has_field = true;
}

bool
json_write(JsonWriter *writer, Buffer *to, size_t limit)
{
	while (writer->depth >= 0 && to->length < limit)
	{
		const Message *message = writer->levels[writer->depth].message;
		ProtobufField value;
		const Field *field;

		if (!protobuf_next(&writer->levels[writer->depth].reader, &value))
		{
			buffer_printf(to, "%s%s}", writer->levels[writer->depth].has_field ? "" : "{",
						  writer->levels[writer->depth].array != 0 ? "]" : "");
			writer->depth--;
			continue;
		}
		field = field_by_number(message, value.number);
		if (field == NULL ||
			(value.type == PROTOBUF_BYTES) != (field->type >= FIELD_BYTES) ||
			(field->type == FIELD_MESSAGE && writer->depth + 1 == JSON_MAX_DEPTH))
			continue;
		begin_value(writer, to, field);
		if (field->type == FIELD_MESSAGE)
			enter(writer, field->message, value.data, value.length);
		else
			write_scalar(to, field, &value);
	}
	return writer->depth >= 0;
}
