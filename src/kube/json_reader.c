/*-------------------------------------------------------------------------
 *
 * json_reader.c
 *	  A text in JSON, written as jsonb.
 *
 * A jsonb begins with the number of its children, and has them in order.  So the text
 * is read once into a list of nodes, each before those that are in it, and written
 * from there.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/json_reader.h"

#include "mb/pg_wchar.h"

typedef struct Reader
{
	const char *next;
	const char *end;
	JsonNode   *nodes;
	int			n_nodes;
	int			room;
} Reader;

static bool read_value(Reader *reader, int depth);

static void
skip_space(Reader *reader)
{
	while (reader->next < reader->end && (*reader->next == ' ' || *reader->next == '\n' ||
										  *reader->next == '\t' || *reader->next == '\r'))
		reader->next++;
}

/* Step over a character behind white space, if it is there. */
static bool
accept(Reader *reader, char c)
{
	skip_space(reader);
	if (reader->next == reader->end || *reader->next != c)
		return false;
	reader->next++;
	return true;
}

static int
add_node(Reader *reader, char type)
{
	if (reader->n_nodes == reader->room)
	{
		reader->room *= 2;
		reader->nodes = repalloc(reader->nodes, reader->room * sizeof(JsonNode));
	}
	reader->nodes[reader->n_nodes] = (JsonNode) {.type = type, .next = reader->n_nodes + 1};
	return reader->n_nodes++;
}

/* Read the four hexadecimal digits of a \u; -1 if they are none. */
static int
read_hex(Reader *reader)
{
	int			result = 0;

	if (reader->end - reader->next < 4)
		return -1;
	for (int i = 0; i < 4; i++)
	{
		char		c = *reader->next++;

		if (c >= '0' && c <= '9')
			result = result * 16 + c - '0';
		else if ((c | 0x20) >= 'a' && (c | 0x20) <= 'f')
			result = result * 16 + (c | 0x20) - 'a' + 10;
		else
			return -1;
	}
	return result;
}

/* Append the character of an escape, whose backslash has been read. */
static bool
read_escape(Reader *reader, StringInfo buf)
{
	static const char names[] = "\"\\/bfnrt";
	static const char characters[] = "\"\\/\b\f\n\r\t";
	const char *name;
	unsigned char utf8[5] = {0};
	int			code;

	if (reader->next == reader->end || *reader->next == '\0')
		return false;
	name = strchr(names, *reader->next);
	if (name != NULL)
	{
		reader->next++;
		appendStringInfoChar(buf, characters[name - names]);
		return true;
	}
	if (*reader->next++ != 'u' || (code = read_hex(reader)) < 0)
		return false;
	if (is_utf16_surrogate_first(code) && reader->end - reader->next >= 6 &&
		reader->next[0] == '\\' && reader->next[1] == 'u')
	{
		const char *second_start = reader->next;
		int			second;

		reader->next += 2;
		second = read_hex(reader);
		if (second < 0)
			return false;
		if (is_utf16_surrogate_second(second))
			code = surrogate_pair_to_codepoint(code, second);
		else
			reader->next = second_start;
	}
	if (code == 0 || (code >= 0xD800 && code < 0xE000))
		code = 0xFFFD;
	unicode_to_utf8(code, utf8);
	appendStringInfoString(buf, (char *) utf8);
	return true;
}

/* Read a string, whose first quote has been read. */
static bool
read_string(Reader *reader, Bytes *string)
{
	const char *start = reader->next;
	unsigned char seen = 0;		/* bits of all characters */
	StringInfoData buf = {0};

	for (;;)
	{
		const char *next = reader->next;

		while (next < reader->end && *next != '"' && *next != '\\' && (unsigned char) *next >= ' ')
			seen |= *next++;
		reader->next = next;
		if (next == reader->end || (unsigned char) *next < ' ')
			return false;
		if (*next == '"' && buf.data == NULL)
		{
			/* plain ASCII is valid, too */
			*string = (Bytes) {start, next - start};
			if (seen & 0x80)
				*string = jsonb_text(*string);
			reader->next++;
			return true;
		}
		if (buf.data == NULL)
			initStringInfo(&buf);
		appendBinaryStringInfo(&buf, start, next - start);
		reader->next++;
		if (*next == '"')
		{
			*string = jsonb_text((Bytes) {buf.data, buf.len});
			return true;
		}
		if (!read_escape(reader, &buf))
			return false;
		start = reader->next;
	}
}

/* Read what is in an object or array, whose first bracket has been read. */
static bool
read_children(Reader *reader, int node, int depth)
{
	bool		is_object = reader->nodes[node].type == '{';
	char		end = is_object ? '}' : ']';
	int			n = 0;

	if (depth >= STORE_MAX_DEPTH)
		return false;
	if (!accept(reader, end))
	{
		do
		{
			if (is_object)
			{
				int			name = add_node(reader, '"');

				if (!accept(reader, '"') || !read_string(reader, &reader->nodes[name].text) ||
					!accept(reader, ':'))
					return false;
			}
			if (!read_value(reader, depth + 1))
				return false;
			n++;
		} while (accept(reader, ','));
		if (!accept(reader, end))
			return false;
	}
	reader->nodes[node].n_children = n;
	reader->nodes[node].next = reader->n_nodes;
	return true;
}

static bool
read_word(Reader *reader, const char *word)
{
	Size		length = strlen(word);

	if (reader->end - reader->next < length || memcmp(reader->next, word, length) != 0)
		return false;
	reader->next += length;
	return true;
}

/* Read a value and what is in it; depth: how many containers are around it. */
static bool
read_value(Reader *reader, int depth)
{
	const char *start;
	int			node;

	skip_space(reader);
	if (reader->next == reader->end)
		return false;
	start = reader->next;
	node = add_node(reader, *start);
	switch (*start)
	{
		case '{':
		case '[':
			reader->next++;
			return read_children(reader, node, depth);
		case '"':
			reader->next++;
			return read_string(reader, &reader->nodes[node].text);
		case 't':
			return read_word(reader, "true");
		case 'f':
			return read_word(reader, "false");
		case 'n':
			return read_word(reader, "null");
		default:
			/* jsonb_number() looks whether it is one */
			while (reader->next < reader->end && strchr("+-.eE0123456789", *reader->next) &&
				   *reader->next != '\0')
				reader->next++;
			reader->nodes[node].text = (Bytes) {start, reader->next - start};
			reader->nodes[node].type = 0;
			return true;
	}
}

static bool
write_object(StringInfo buf, const JsonNode *nodes, int node)
{
	int			n = nodes[node].n_children;
	JsonbKey	few[16];
	JsonbKey   *keys = n <= lengthof(few) ? few : palloc(n * sizeof(JsonbKey));
	JsonbWriter writer;
	JEntry		type;

	for (int i = 0, name = node + 1; i < n; i++, name = nodes[name + 1].next)
		keys[i] = (JsonbKey) {nodes[name].text, name + 1};
	n = jsonb_sort_keys(keys, n);
	jsonb_begin(buf, &writer, JB_FOBJECT, n);
	for (int i = 0; i < n; i++)
		jsonb_child(buf, &writer, jsonb_string(buf, keys[i].name));
	for (int i = 0; i < n; i++)
	{
		if (!json_append(buf, nodes, keys[i].value, &type))
			return false;
		jsonb_child(buf, &writer, type);
	}
	if (keys != few)
		pfree(keys);
	return true;
}

static bool
write_array(StringInfo buf, const JsonNode *nodes, int node)
{
	JsonbWriter writer;
	JEntry		type;

	jsonb_begin(buf, &writer, JB_FARRAY, nodes[node].n_children);
	for (int child = node + 1; child < nodes[node].next; child = nodes[child].next)
	{
		if (!json_append(buf, nodes, child, &type))
			return false;
		jsonb_child(buf, &writer, type);
	}
	return true;
}

bool
json_append(StringInfo buf, const JsonNode *nodes, int node, JEntry *type)
{
	switch (nodes[node].type)
	{
		case '{':
			*type = JENTRY_ISCONTAINER;
			return write_object(buf, nodes, node);
		case '[':
			*type = JENTRY_ISCONTAINER;
			return write_array(buf, nodes, node);
		case '"':
			*type = jsonb_string(buf, nodes[node].text);
			return true;
		case 't':
			*type = JENTRY_ISBOOL_TRUE;
			return true;
		case 'f':
			*type = JENTRY_ISBOOL_FALSE;
			return true;
		case 'n':
			*type = JENTRY_ISNULL;
			return true;
		default:
			*type = JENTRY_ISNUMERIC;
			return jsonb_number(buf, nodes[node].text);
	}
}

JsonNode *
json_parse(Bytes text, int depth)
{
	Reader		reader = {.next = text.data, .end = text.data + text.length, .room = 64};

	reader.nodes = palloc(reader.room * sizeof(JsonNode));
	if (read_value(&reader, depth))
	{
		skip_space(&reader);
		if (reader.next == reader.end)
			return reader.nodes;
	}
	pfree(reader.nodes);
	return NULL;
}

/* Find a field: the last one of that name, as in a jsonb. */
int
json_field(const JsonNode *nodes, int object, const char *name)
{
	Bytes		wanted = {name, strlen(name)};
	int			found = 0;

	if (nodes[object].type != '{')
		return 0;
	for (int at = object + 1; at < nodes[object].next; at = nodes[at + 1].next)
	{
		if (bytes_compare(nodes[at].text, wanted) == 0)
			found = at + 1;
	}
	return found;
}
