/*-------------------------------------------------------------------------
 *
 * json_read.c
 *	  Requests in JSON.
 *
 * One pass, by recursive descent that is bounded; what a field means is in the
 * table of messages.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/json.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* A number or the name of a value; longer ones are none. */
#define MAX_NUMBER	64

#define DIGITS		"0123456789"

typedef struct JsonReader
{
	const uint8_t *next;
	const uint8_t *end;
	int			depth;
	const char *error;			/* the first one; NULL as long as all is well */
} JsonReader;

static bool read_object(JsonReader *reader, const Message *message, Buffer *to);
static bool skip_value(JsonReader *reader);

static bool
fail(JsonReader *reader, const char *error)
{
	if (reader->error == NULL)
		reader->error = error;
	return false;
}

/* Skip white space and return the next character, or 0 at the end. */
static uint8_t
peek(JsonReader *reader)
{
	while (reader->next < reader->end &&
		   (*reader->next == ' ' || *reader->next == '\n' || *reader->next == '\r' ||
			*reader->next == '\t'))
		reader->next++;
	return reader->next < reader->end ? *reader->next : 0;
}

static bool
expect(JsonReader *reader, char c)
{
	if (peek(reader) != (uint8_t) c)
		return fail(reader, "invalid JSON");
	reader->next++;
	return true;
}

/* Read the four digits behind \u. */
static bool
read_hex(JsonReader *reader, uint32_t *code)
{
	*code = 0;
	for (int i = 0; i < 4; i++)
	{
		uint8_t		c = reader->next < reader->end ? *reader->next++ : 0;

		if (c >= '0' && c <= '9')
			*code = *code << 4 | (uint32_t) (c - '0');
		else if ((c | 0x20) >= 'a' && (c | 0x20) <= 'f')
			*code = *code << 4 | (uint32_t) ((c | 0x20) - 'a' + 10);
		else
			return fail(reader, "invalid escape in a string");
	}
	return true;
}

static void
write_utf8(Buffer *to, uint32_t code)
{
	uint8_t		bytes[4];
	size_t		length = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;

	if (length == 1)
		bytes[0] = (uint8_t) code;
	else
	{
		for (size_t i = length - 1; i > 0; i--, code >>= 6)
			bytes[i] = (uint8_t) (0x80 | (code & 0x3f));
		bytes[0] = (uint8_t) (0xf00 >> length | code);
	}
	buffer_append(to, bytes, length);
}

/* Read what follows a backslash. */
static bool
read_escape(JsonReader *reader, Buffer *to)
{
	static const char from[] = "\"\\/bfnrt";
	static const char meant[] = "\"\\/\b\f\n\r\t";
	uint8_t		c = reader->next < reader->end ? *reader->next++ : 0;
	uint32_t	code,
				low;

	for (int i = 0; from[i] != '\0'; i++)
		if (c == (uint8_t) from[i])
		{
			buffer_append(to, &meant[i], 1);
			return true;
		}
	if (c != 'u' || !read_hex(reader, &code))
		return fail(reader, "invalid escape in a string");
	if (code >= 0xd800 && code < 0xdc00 && reader->end - reader->next >= 6 &&
		reader->next[0] == '\\' && reader->next[1] == 'u')
	{
		reader->next += 2;
		if (!read_hex(reader, &low))
			return false;
		if (low < 0xdc00 || low > 0xdfff)
			return fail(reader, "invalid escape in a string");
		code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
	}
	else if (code >= 0xd800 && code < 0xe000)
		return fail(reader, "invalid escape in a string");
	write_utf8(to, code);
	return true;
}

static bool
read_string(JsonReader *reader, Buffer *to)
{
	if (!expect(reader, '"'))
		return false;
	while (reader->next < reader->end)
	{
		const uint8_t *start = reader->next;

		while (reader->next < reader->end && *reader->next != '"' && *reader->next != '\\' &&
			   *reader->next >= ' ')
			reader->next++;
		buffer_append(to, start, (size_t) (reader->next - start));
		if (reader->next == reader->end || *reader->next < ' ')
			break;
		if (*reader->next++ == '"')
			return true;
		if (!read_escape(reader, to))
			return false;
	}
	return fail(reader, "unterminated string");
}

/* Turn base64 of either alphabet, with or without padding, into bytes in place. */
static bool
decode_base64(JsonReader *reader, Buffer *text)
{
	uint32_t	bits = 0;
	int			n_bits = 0;
	size_t		length = text->length,
				written = 0;

	while (length > 0 && text->data[length - 1] == '=')
		length--;
	if (length % 4 == 1)
		return fail(reader, "invalid base64");
	for (size_t i = 0; i < length; i++)
	{
		uint8_t		c = text->data[i];
		int			digit = c >= 'A' && c <= 'Z' ? c - 'A' :
			c >= 'a' && c <= 'z' ? c - 'a' + 26 :
			c >= '0' && c <= '9' ? c - '0' + 52 :
			c == '+' || c == '-' ? 62 : c == '/' || c == '_' ? 63 : -1;

		if (digit < 0)
			return fail(reader, "invalid base64");
		bits = bits << 6 | (uint32_t) digit;
		n_bits += 6;
		if (n_bits >= 8)
		{
			n_bits -= 8;
			text->data[written++] = (uint8_t) (bits >> n_bits);
		}
	}
	text->length = written;
	return true;
}

/*
 * Rewrite a whole number such as 30.0 or 1.7e+12 as digits.  A double would lose the last ones.
 * Any other text stays as it is.
 */
static void
spell_out(Buffer *text)
{
	const char *digits = (char *) text->data + (text->data[0] == '-');
	size_t		n_whole = strspn(digits, DIGITS);
	const char *fraction = digits + n_whole + (digits[n_whole] == '.');
	size_t		n_fraction = strspn(fraction, DIGITS);
	char	   *end = (char *) fraction + n_fraction;
	long		point = 0;
	Buffer		plain = {0};

	if (n_whole == 0 || digits[n_whole] == '\0' || (digits[n_whole] == '.' && n_fraction == 0))
		return;
	if ((*end | 0x20) == 'e' && strspn(end + 1 + (end[1] == '+' || end[1] == '-'), DIGITS) > 0)
		point = strtol(end + 1, &end, 10);
	if (*end != '\0' || point < -MAX_NUMBER || point > MAX_NUMBER)
		return;
	buffer_append_string(&plain, text->data[0] == '-' ? "-0" : "0");
	point += (long) (plain.length + n_whole);
	buffer_append(&plain, digits, n_whole);
	buffer_append(&plain, fraction, n_fraction);
	while ((long) plain.length < point)
		buffer_append_string(&plain, "0");
	while ((long) plain.length > point && plain.length > 2 && plain.data[plain.length - 1] == '0')
		plain.length--;
	buffer_append(&plain, "", 1);
	if ((long) plain.length - 1 <= point || strspn((char *) plain.data, "-0") == plain.length - 1)
	{
		text->length = 0;
		buffer_append(text, plain.data, plain.length);
	}
	buffer_free(&plain);
}

/* Read a number, the same as a string, a name of an enum, or true and false. */
static bool
read_number(JsonReader *reader, const Field *field, uint64_t *value)
{
	Buffer		text = {0};
	char	   *end;
	bool		is_good = true;

	if (peek(reader) == '"')
		is_good = read_string(reader, &text);
	else
		while (reader->next < reader->end && *reader->next > ' ' && *reader->next != ',' &&
			   *reader->next != '}' && *reader->next != ']' && text.length < MAX_NUMBER)
			buffer_append(&text, reader->next++, 1);
	buffer_append(&text, "", 1);
	if (field->type == FIELD_BOOL)
	{
		*value = strcmp((char *) text.data, "true") == 0;
		is_good = is_good && (*value || strcmp((char *) text.data, "false") == 0);
	}
	else
	{
		spell_out(&text);
		errno = 0;
		*value = text.data[0] == '-' ? (uint64_t) strtoll((char *) text.data, &end, 10) :
			strtoull((char *) text.data, &end, 10);
		is_good = is_good && errno == 0 && end != (char *) text.data && *end == '\0' &&
			(field->type != FIELD_INT64 || text.data[0] == '-' || *value <= INT64_MAX);
		for (uint64_t i = 0; !is_good && field->type == FIELD_ENUM && field->values[i] != NULL; i++)
			if (strcmp((char *) text.data, field->values[i]) == 0)
			{
				*value = i;
				is_good = true;
			}
	}
	buffer_free(&text);
	return is_good || fail(reader, "invalid value of a field");
}

/* Append a field of bytes that were read into a buffer of their own, and free that. */
static void
append_bytes(Buffer *to, uint32_t number, Buffer *content)
{
	uint8_t    *place = buffer_reserve(to, 2 * PROTOBUF_MAX_VARINT + content->length);
	uint8_t    *end = protobuf_write_head(place, number, content->length);

	if (content->length > 0)
		memcpy(end, content->data, content->length);
	to->length += (size_t) (end - place) + content->length;
	buffer_free(content);
}

/* Read one value of a field: all of it, or one element of its array. */
static bool
read_value(JsonReader *reader, const Field *field, Buffer *to)
{
	Buffer		content = {0};
	uint64_t	value = 0;
	bool		is_good;

	if (field->type < FIELD_BYTES)
	{
		uint8_t    *place;

		if (!read_number(reader, field, &value))
			return false;
		/* zeros, too: in a oneof and in an array they mean something */
		place = buffer_reserve(to, 2 * PROTOBUF_MAX_VARINT);
		to->length += (size_t) (protobuf_write_varint(protobuf_write_varint(place,
			(uint64_t) field->number << 3), value) - place);
		return true;
	}
	if (field->type == FIELD_MESSAGE)
		is_good = read_object(reader, field->message, &content);
	else
		is_good = read_string(reader, &content) &&
			(field->type == FIELD_STRING || decode_base64(reader, &content));
	if (is_good)
		append_bytes(to, field->number, &content);
	buffer_free(&content);
	return is_good;
}

/* Skip a literal: null, true, false or a number. */
static bool
skip_literal(JsonReader *reader)
{
	const uint8_t *start = reader->next;

	while (reader->next < reader->end && *reader->next > ' ' && *reader->next != ',' &&
		   *reader->next != '}' && *reader->next != ']' && *reader->next != ':' &&
		   *reader->next != '"')
		reader->next++;
	return reader->next > start || fail(reader, "invalid JSON");
}

/* Skip an array or an object. */
static bool
skip_container(JsonReader *reader, char close)
{
	Buffer		ignored = {0};
	bool		is_good = true;

	if (++reader->depth > JSON_MAX_DEPTH)
		return fail(reader, "JSON nested too deeply");
	reader->next++;
	for (bool is_first = true; is_good && peek(reader) != (uint8_t) close; is_first = false)
	{
		is_good = is_first || expect(reader, ',');
		if (is_good && close == '}')
		{
			ignored.length = 0;
			is_good = read_string(reader, &ignored) && expect(reader, ':');
		}
		is_good = is_good && skip_value(reader);
	}
	buffer_free(&ignored);
	reader->depth--;
	return is_good && expect(reader, close);
}

static bool
skip_value(JsonReader *reader)
{
	Buffer		ignored = {0};
	bool		is_good;

	switch (peek(reader))
	{
		case '{':
			return skip_container(reader, '}');
		case '[':
			return skip_container(reader, ']');
		case '"':
			is_good = read_string(reader, &ignored);
			buffer_free(&ignored);
			return is_good;
		default:
			return skip_literal(reader);
	}
}

static bool
read_field(JsonReader *reader, const Field *field, Buffer *to)
{
	if (field == NULL || peek(reader) == 'n')
		return skip_value(reader);
	if (!field->is_repeated)
		return read_value(reader, field, to);
	if (!expect(reader, '['))
		return false;
	for (bool is_first = true; peek(reader) != ']'; is_first = false)
		if ((!is_first && !expect(reader, ',')) || !read_value(reader, field, to))
			return false;
	reader->next++;
	return true;
}

static bool
read_object(JsonReader *reader, const Message *message, Buffer *to)
{
	Buffer		name = {0};
	bool		is_good = expect(reader, '{');

	if (++reader->depth > JSON_MAX_DEPTH)
		return fail(reader, "JSON nested too deeply");
	for (bool is_first = true; is_good && peek(reader) != '}'; is_first = false)
	{
		name.length = 0;
		is_good = (is_first || expect(reader, ',')) && read_string(reader, &name) &&
			expect(reader, ':') &&
			read_field(reader, field_by_name(message, (char *) name.data, name.length), to);
	}
	buffer_free(&name);
	reader->depth--;
	return is_good && expect(reader, '}');
}

bool
json_read(const Message *message, const uint8_t *json, size_t length, Buffer *to,
		  const char **error)
{
	JsonReader	reader = {.next = json, .end = json + length};

	/* an empty body is an empty message, as etcd's gateway has it */
	if (peek(&reader) != 0 && read_object(&reader, message, to) && peek(&reader) != 0)
		fail(&reader, "more than one value");
	*error = reader.error;
	return reader.error == NULL;
}

size_t
json_scan(JsonScan *scan, const uint8_t *data, size_t length)
{
	for (; scan->position < length; scan->position++)
	{
		uint8_t		c = data[scan->position];

		if (scan->in_string)
		{
			if (!scan->is_escaped && c == '"')
				scan->in_string = false;
			scan->is_escaped = !scan->is_escaped && c == '\\';
		}
		else if (c == '"')
			scan->in_string = true;
		else if (c == '{' || c == '[')
			scan->depth++;
		else if ((c == '}' || c == ']') && --scan->depth <= 0)
			return ++scan->position;
	}
	return 0;
}
