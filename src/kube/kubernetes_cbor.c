/*-------------------------------------------------------------------------
 *
 * kubernetes_cbor.c
 *	  Kubernetes objects in CBOR (RFC 8949).
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/kubernetes_cbor.h"

#include <math.h>

#include "common/base64.h"
#include "common/shortest_dec.h"
#include "base/store.h"
#include "lib/stringinfo.h"

typedef enum MajorType
{
	CBOR_UNSIGNED,
	CBOR_NEGATIVE,
	CBOR_BYTES,
	CBOR_TEXT,
	CBOR_ARRAY,
	CBOR_MAP,
	CBOR_TAG,
	CBOR_SIMPLE
} MajorType;

/* Additional information, the low five bits of the initial byte */
#define INFO_FALSE		20
#define INFO_TRUE		21
#define INFO_NULL		22
#define INFO_8_BITS		24
#define INFO_16_BITS	25
#define INFO_32_BITS	26
#define INFO_64_BITS	27

#define TAG_BASE64			22
#define TAG_SELF_DESCRIBED	55799

typedef struct Head
{
	MajorType	type;
	int			info;
	uint64		argument;
} Head;

static bool convert_item(Bytes *input, StringInfo json, int depth);

/* Consume bytes of the input; NULL if it is too short. */
static const uint8 *
take(Bytes *input, uint64 length)
{
	const char *start = input->data;

	if (length > input->length)
		return NULL;
	*input = (Bytes) {start + length, input->length - length};
	return (const uint8 *) start;
}

static bool
read_head(Bytes *input, Head *head)
{
	const uint8 *bytes = take(input, 1);
	int			length;

	if (bytes == NULL)
		return false;
	head->type = bytes[0] >> 5;
	head->argument = head->info = bytes[0] & 0x1f;
	if (head->info < INFO_8_BITS)
		return true;
	length = 1 << (head->info - INFO_8_BITS);
	if (head->info > INFO_64_BITS || (bytes = take(input, length)) == NULL)
		return false;
	head->argument = 0;
	for (int i = 0; i < length; i++)
		head->argument = head->argument << 8 | bytes[i];
	return true;
}

/* Invalid UTF-8 is left for the JSON reader to replace. */
static bool
convert_string(Bytes *input, StringInfo json, uint64 length)
{
	const uint8 *bytes = take(input, length);

	if (bytes == NULL)
		return false;
	appendStringInfoChar(json, '"');
	for (uint64 i = 0; i < length; i++)
	{
		if (bytes[i] < ' ' || bytes[i] == '"' || bytes[i] == '\\')
			appendStringInfo(json, "\\u%04x", bytes[i]);
		else
			appendStringInfoCharMacro(json, bytes[i]);
	}
	appendStringInfoChar(json, '"');
	return true;
}

static bool
convert_binary(Bytes *input, StringInfo json)
{
	Head		head;
	const void *bytes;
	int			length;

	if (!read_head(input, &head) || head.type != CBOR_BYTES ||
		(bytes = take(input, head.argument)) == NULL)
		return false;
	length = pg_b64_enc_len(head.argument);
	appendStringInfoChar(json, '"');
	enlargeStringInfo(json, length);
	json->len += pg_b64_encode(bytes, head.argument, json->data + json->len, length);
	appendStringInfoChar(json, '"');
	return true;
}

/* Convert an IEEE 754 number of any width.  JSON has no infinity or NaN. */
static bool
convert_float(StringInfo json, uint64 bits, int exponent_bits, int fraction_bits)
{
	uint64		one = UINT64CONST(1) << fraction_bits;
	int			max_exponent = (1 << exponent_bits) - 1;
	int			exponent = (bits >> fraction_bits) & max_exponent;
	uint64		significand = bits % one + (exponent > 0 ? one : 0);
	char		text[DOUBLE_SHORTEST_DECIMAL_LEN];

	if (exponent == max_exponent)
		return false;
	if (bits >> (exponent_bits + fraction_bits))
		appendStringInfoChar(json, '-');
	exponent = Max(exponent, 1) - max_exponent / 2 - fraction_bits;
	double_to_shortest_decimal_buf(ldexp(significand, exponent), text);
	appendStringInfoString(json, text);
	return true;
}

static bool
convert_simple(StringInfo json, const Head *head)
{
	switch (head->info)
	{
		case INFO_FALSE:
		case INFO_TRUE:
			appendStringInfoString(json, head->info == INFO_TRUE ? "true" : "false");
			return true;
		case INFO_NULL:
			appendStringInfoString(json, "null");
			return true;
		case INFO_16_BITS:
			return convert_float(json, head->argument, 5, 10);
		case INFO_32_BITS:
			return convert_float(json, head->argument, 8, 23);
		case INFO_64_BITS:
			return convert_float(json, head->argument, 11, 52);
		default:
			return false;
	}
}

static bool
convert_container(Bytes *input, StringInfo json, const Head *head, int depth)
{
	bool		is_map = head->type == CBOR_MAP;

	appendStringInfoChar(json, is_map ? '{' : '[');
	for (uint64 i = 0; i < head->argument; i++)
	{
		Head		key;

		if (i > 0)
			appendStringInfoChar(json, ',');
		if (is_map)
		{
			if (!read_head(input, &key) || (key.type != CBOR_BYTES && key.type != CBOR_TEXT) ||
				!convert_string(input, json, key.argument))
				return false;
			appendStringInfoChar(json, ':');
		}
		if (!convert_item(input, json, depth + 1))
			return false;
	}
	appendStringInfoChar(json, is_map ? '}' : ']');
	return true;
}

static bool
convert_item(Bytes *input, StringInfo json, int depth)
{
	Head		head;

	do
	{
		if (depth > STORE_MAX_DEPTH || !read_head(input, &head))
			return false;
	} while (head.type == CBOR_TAG && head.argument == TAG_SELF_DESCRIBED);

	switch (head.type)
	{
		case CBOR_UNSIGNED:
			appendStringInfo(json, UINT64_FORMAT, head.argument);
			return true;
		case CBOR_NEGATIVE:
			appendStringInfo(json, "-" UINT64_FORMAT, head.argument + 1);
			return head.argument < PG_UINT64_MAX;
		case CBOR_BYTES:
		case CBOR_TEXT:
			return convert_string(input, json, head.argument);
		case CBOR_ARRAY:
		case CBOR_MAP:
			return convert_container(input, json, &head, depth);
		case CBOR_TAG:
			return head.argument == TAG_BASE64 && convert_binary(input, json);
		case CBOR_SIMPLE:
			return convert_simple(json, &head);
	}
	return false;
}

Bytes
kubernetes_cbor_to_json(Bytes cbor)
{
	StringInfoData json;

	initStringInfo(&json);
	if (!convert_item(&cbor, &json, 0) || cbor.length > 0)
		resetStringInfo(&json);
	return (Bytes) {json.data, json.len};
}
