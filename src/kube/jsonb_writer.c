/*-------------------------------------------------------------------------
 *
 * jsonb_writer.c
 *	  Write the binary form of a jsonb from front to back.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/jsonb_writer.h"

#include "mb/pg_wchar.h"

/* What numeric.c writes, see there: digits to the base of 10,000 behind a header. */
#define NUMERIC_SHORT			0x8000
#define NUMERIC_SHORT_NEGATIVE	0x2000
#define NUMERIC_NEGATIVE		0x4000
#define NUMERIC_NBASE			10000
#define NUMERIC_DIGITS			4	/* decimal ones in one of them */

/* A double has no more before or behind its point. */
#define MAX_EXPONENT			400

void
jsonb_open(StringInfo buf, Size size_hint)
{
	initStringInfo(buf);
	enlargeStringInfo(buf, size_hint + VARHDRSZ);
	buf->len = VARHDRSZ;
}

Jsonb *
jsonb_close(StringInfo buf, bool is_good)
{
	if (!is_good)
	{
		pfree(buf->data);
		return NULL;
	}
	SET_VARSIZE(buf->data, buf->len);
	return (Jsonb *) buf->data;
}

void
jsonb_begin(StringInfo buf, JsonbWriter *writer, uint32 kind, int n)
{
	uint32		header = kind | n;
	Size		size = (kind == JB_FARRAY ? 1 : 2) * n * sizeof(JEntry);

	writer->start = buf->len;
	writer->n = 0;
	jsonb_align(buf);
	jsonb_append(buf, (char *) &header, sizeof(header));
	writer->entries = buf->len;
	jsonb_reserve(buf, size);
	buf->len += size;
	writer->data = writer->last = buf->len;
}

void
jsonb_keep_names(StringInfo buf, const JsonbWriter *writer, JsonbNames *names)
{
	int			start = writer->entries - sizeof(uint32);

	names->length = buf->len - start <= sizeof(names->data) ? buf->len - start : 0;
	names->n = writer->n;
	memcpy(names->data, buf->data + start, names->length);
}

void
jsonb_begin_with(StringInfo buf, JsonbWriter *writer, const JsonbNames *names)
{
	writer->start = buf->len;
	writer->n = names->n;
	jsonb_align(buf);
	writer->entries = buf->len + sizeof(uint32);
	writer->data = writer->entries + 2 * names->n * sizeof(JEntry);
	jsonb_append(buf, names->data, names->length);
	writer->last = buf->len;
}

void
jsonb_refuse_size(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
			 errmsg("the result does not fit into one jsonb")));
}

/*
 * Append digits to the base of 10,000, the first of which counts 10,000^weight; scale:
 * decimal digits behind the point that are shown.
 */
static void
write_numeric(StringInfo buf, bool negative, int weight, int scale, const int16 *digits, int n)
{
	uint16		header[2];
	int			n_header = 1;
	Size		length;

	while (n > 0 && digits[0] == 0)
	{
		digits++;
		weight--;
		n--;
	}
	while (n > 0 && digits[n - 1] == 0)
		n--;
	if (n == 0)
	{
		weight = 0;
		negative = false;
	}
	if (scale < 64 && weight >= -64 && weight < 64)
		header[0] = NUMERIC_SHORT | (negative ? NUMERIC_SHORT_NEGATIVE : 0) | scale << 7 |
			(weight & 0x7f);
	else
	{
		header[0] = (negative ? NUMERIC_NEGATIVE : 0) | scale;
		header[1] = (uint16) weight;
		n_header = 2;
	}
	jsonb_align(buf);
	length = VARHDRSZ + n_header * sizeof(uint16) + n * sizeof(int16);
	enlargeStringInfo(buf, length);
	SET_VARSIZE(buf->data + buf->len, length);
	buf->len += VARHDRSZ;
	jsonb_append(buf, (char *) header, n_header * sizeof(uint16));
	jsonb_append(buf, (const char *) digits, n * sizeof(int16));
}

JEntry
jsonb_integer(StringInfo buf, int64 value)
{
	uint64		rest = value < 0 ? -(uint64) value : (uint64) value;
	int16		digits[5];
	int			n = lengthof(digits);

	while (rest > 0)
	{
		digits[--n] = rest % NUMERIC_NBASE;
		rest /= NUMERIC_NBASE;
	}
	write_numeric(buf, value < 0, lengthof(digits) - n - 1, 0, digits + n,
				  lengthof(digits) - n);
	return JENTRY_ISNUMERIC;
}

/* Read decimal digits to *text, and return how many there were. */
static int
read_digits(const char **text, const char *end, char *digits)
{
	int			n = 0;

	for (; *text < end && **text >= '0' && **text <= '9' && n < MAX_EXPONENT; (*text)++)
		digits[n++] = **text - '0';
	return n;
}

bool
jsonb_number(StringInfo buf, Bytes number)
{
	const char *text = number.data;
	const char *end = text + number.length;
	char		decimal[2 * MAX_EXPONENT];
	int16		digits[2 * MAX_EXPONENT / NUMERIC_DIGITS + 2] = {0};
	bool		negative = text < end && *text == '-';
	int			n_before;
	int			n;
	int			exponent = 0;
	int			point;
	int			weight;

	text += negative;
	n = n_before = read_digits(&text, end, decimal);
	if (n == 0 || (n > 1 && decimal[0] == 0))
		return false;
	if (text < end && *text == '.')
	{
		text++;
		n += read_digits(&text, end, decimal + n);
		if (n == n_before)
			return false;
	}
	if (text < end && (*text == 'e' || *text == 'E'))
	{
		char		power[MAX_EXPONENT];
		bool		is_small = ++text < end && *text == '-';
		int			n_power;

		text += text < end && (*text == '-' || *text == '+');
		n_power = read_digits(&text, end, power);
		if (n_power == 0)
			return false;
		for (int i = 0; i < n_power && exponent <= MAX_EXPONENT; i++)
			exponent = exponent * 10 + power[i];
		if (exponent > MAX_EXPONENT)
			return false;
		exponent = is_small ? -exponent : exponent;
	}
	if (text != end)
		return false;

	/* align the digits to the point */
	point = n_before + exponent;
	weight = point > 0 ? (point - 1) / NUMERIC_DIGITS :
		-((NUMERIC_DIGITS - point) / NUMERIC_DIGITS);
	for (int i = 0; i < n; i++)
	{
		int			place = i + (weight + 1) * NUMERIC_DIGITS - point;

		digits[place / NUMERIC_DIGITS] = digits[place / NUMERIC_DIGITS] * 10 + decimal[i];
		if (i == n - 1)
			for (; place % NUMERIC_DIGITS != NUMERIC_DIGITS - 1; place++)
				digits[place / NUMERIC_DIGITS] *= 10;
	}
	write_numeric(buf, negative, weight, Max(n - n_before - exponent, 0), digits,
				  lengthof(digits));
	return true;
}

Bytes
jsonb_text(Bytes string)
{
	static const char replacement[] = "\xef\xbf\xbd";
	const uint64 high_bits = UINT64CONST(0x8080808080808080);
	const uint64 ones = UINT64CONST(0x0101010101010101);
	int			plain = 0;		/* bytes that are ASCII and no NUL */
	int			valid;
	StringInfoData buf;

	for (uint64 eight; plain + sizeof(eight) <= string.length; plain += sizeof(eight))
	{
		memcpy(&eight, string.data + plain, sizeof(eight));
		if (((eight | (eight - ones)) & high_bits) != 0)
			break;
	}
	while (plain < string.length && (signed char) string.data[plain] > 0)
		plain++;
	if (plain == string.length)
		return string;
	valid = pg_encoding_verifymbstr(PG_UTF8, string.data, string.length);
	if (valid == string.length)
		return string;
	initStringInfo(&buf);
	while (valid < string.length)
	{
		appendBinaryStringInfo(&buf, string.data, valid);
		appendBinaryStringInfo(&buf, replacement, sizeof(replacement) - 1);
		string.data += valid + 1;
		string.length -= valid + 1;
		valid = pg_encoding_verifymbstr(PG_UTF8, string.data, string.length);
	}
	appendBinaryStringInfo(&buf, string.data, valid);
	return (Bytes) {buf.data, buf.len};
}

/* Compare names; equal ones by their values, numbered as they came. */
static int
compare_keys(const void *a, const void *b)
{
	const JsonbKey *left = a;
	const JsonbKey *right = b;
	int			difference;

	if (left->name.length != right->name.length)
		return left->name.length < right->name.length ? -1 : 1;
	difference = memcmp(left->name.data, right->name.data, left->name.length);
	return difference != 0 ? difference : left->value - right->value;
}

int
jsonb_sort_keys(JsonbKey *keys, int n)
{
	int			n_kept = 0;

	/* mostly there are a few, for which qsort() takes longer */
	if (n > 16)
		qsort(keys, n, sizeof(JsonbKey), compare_keys);
	else
		for (int i = 1; i < n; i++)
		{
			JsonbKey	key = keys[i];
			int			place = i;

			for (; place > 0 && compare_keys(&keys[place - 1], &key) > 0; place--)
				keys[place] = keys[place - 1];
			keys[place] = key;
		}
	for (int i = 0; i < n; i++)
	{
		if (i + 1 < n && bytes_compare(keys[i].name, keys[i + 1].name) == 0)
			continue;
		keys[n_kept++] = keys[i];
	}
	return n_kept;
}
