/*-------------------------------------------------------------------------
 *
 * list_map.c
 *	  The items of a list that is a set or a map.
 *
 * Lists come from users and may have a hundred thousand items, so they are
 * sorted and searched, not compared each with each.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/jsonb_object.h"
#include "lib/stringinfo.h"
#include "kube/list_map.h"
#include "utils/numeric.h"
#include "kube/work.h"

/* Append a string as Kubernetes writes it: nothing is escaped that need not be. */
static void
append_string(StringInfo buf, const JsonbValue *string)
{
	appendStringInfoChar(buf, '"');
	for (int i = 0; i < string->val.string.len; i++)
	{
		unsigned char c = string->val.string.val[i];

		if (c == '"' || c == '\\')
			appendStringInfo(buf, "\\%c", c);
		else if (c < 0x20)
			appendStringInfo(buf, "\\u%04x", c);
		else
			appendStringInfoChar(buf, c);
	}
	appendStringInfoChar(buf, '"');
}

/* Append a scalar.  Equal numbers are equal texts: 1.0 is "1". */
static bool
append_scalar(StringInfo buf, const JsonbValue *value)
{
	switch (value->type)
	{
		case jbvNull:
			appendStringInfoString(buf, "null");
			return true;
		case jbvBool:
			appendStringInfoString(buf, value->val.boolean ? "true" : "false");
			return true;
		case jbvNumeric:
			{
				char	   *number = numeric_normalize(value->val.numeric);

				appendStringInfoString(buf, number);
				pfree(number);
				return true;
			}
		case jbvString:
			append_string(buf, value);
			return true;
		default:
			return false;
	}
}

/* Find a field of an object, open or not. */
static bool
find_field(const JsonbValue *object, const JsonbValue *name, JsonbValue *value)
{
	if (object->type == jbvBinary)
		return getKeyJsonValueFromContainer(object->val.binary.data, name->val.string.val,
											name->val.string.len, value) != NULL;
	for (int i = 0; i < object->val.object.nPairs; i++)
	{
		if (key_compare(&object->val.object.pairs[i].key, name) == 0)
		{
			*value = object->val.object.pairs[i].value;
			return true;
		}
	}
	return false;
}

/* Append the identity of an item; false if it has none, whatever was appended. */
static bool
append_identity(StringInfo buf, const ListKeys *keys, const JsonbValue *item)
{
	if (keys->kind == LIST_ATOMIC || (keys->kind == LIST_MAP && !value_is_object(item)))
		return false;
	if (keys->kind == LIST_SET)
	{
		appendStringInfoString(buf, "v:");
		return append_scalar(buf, item);
	}

	appendStringInfoString(buf, "k:{");
	for (int i = 0; i < keys->n; i++)
	{
		JsonbValue	value;

		if (!find_field(item, &keys->names[i], &value))
			value = keys->defaults[i];
		if (value.type == jbvNull)
			return false;
		if (i > 0)
			appendStringInfoChar(buf, ',');
		append_string(buf, &keys->names[i]);
		appendStringInfoChar(buf, ':');
		if (!append_scalar(buf, &value))
			return false;
	}
	appendStringInfoChar(buf, '}');
	return true;
}

bool
item_identity(const ListKeys *keys, const JsonbValue *item, JsonbValue *identity)
{
	StringInfoData buf;
	bool		found;

	initStringInfo(&buf);
	found = append_identity(&buf, keys, item);
	if (found)
	{
		/* there may be a hundred thousand, and the buffer has room for a kilobyte */
		identity->type = jbvString;
		identity->val.string.val = pnstrdup(buf.data, buf.len);
		identity->val.string.len = buf.len;
		work_make(buf.len);
	}
	pfree(buf.data);
	work_spend(WORK_ITEM);
	return found;
}

bool
is_list_key(const ListKeys *keys, const JsonbValue *name)
{
	for (int i = 0; keys->kind == LIST_MAP && i < keys->n; i++)
	{
		if (key_compare(&keys->names[i], name) == 0)
			return true;
	}
	return false;
}

static int
compare_places(const void *a, const void *b, void *identities)
{
	int			x = *(const int *) a;
	int			y = *(const int *) b;
	int			difference = key_compare((JsonbValue *) identities + x,
										 (JsonbValue *) identities + y);

	return difference != 0 ? difference : x - y;
}

/* Make the identities.  All texts are in one buffer, which moves while it grows. */
static void
make_identities(ListIndex *index, const ListKeys *keys)
{
	StringInfoData buf;
	char	   *text;

	/* most lists are short, and initStringInfo() takes a kilobyte */
	buf.maxlen = 32 * (index->n_items + 1);
	buf.data = palloc(buf.maxlen);
	resetStringInfo(&buf);
	for (int i = 0; i < index->n_items; i++)
	{
		JsonbValue *identity = &index->identities[i];
		int			start = buf.len;

		identity->type = jbvString;
		if (append_identity(&buf, keys, &index->items[i]))
			index->sorted[index->n_sorted++] = i;
		else
		{
			identity->type = jbvNull;
			buf.len = start;
		}
		identity->val.string.len = buf.len - start;
		work_make(buf.len - start);
	}
	text = buf.data;
	for (int i = 0; i < index->n_items; i++)
	{
		index->identities[i].val.string.val = text;
		text += index->identities[i].val.string.len;
	}
}

void
list_index(ListIndex *index, const ListKeys *keys, const JsonbValue *array)
{
	JsonbValue	open = *array;

	if (array->type == jbvBinary)
		array_open(array->val.binary.data, &open);
	index->n_items = open.val.array.nElems;
	index->items = open.val.array.elems;
	work_make((sizeof(JsonbValue) + sizeof(int)) * index->n_items);
	index->identities = palloc(sizeof(JsonbValue) * Max(index->n_items, 1));
	index->sorted = palloc(sizeof(int) * Max(index->n_items, 1));
	index->n_sorted = 0;
	if (keys->kind == LIST_ATOMIC)
	{
		for (int i = 0; i < index->n_items; i++)
			index->identities[i].type = jbvNull;
		return;
	}
	work_spend(WORK_ITEM * index->n_items);
	make_identities(index, keys);
	qsort_arg(index->sorted, index->n_sorted, sizeof(int), compare_places, index->identities);
}

int
list_find(const ListIndex *index, const JsonbValue *identity)
{
	int			low = 0;
	int			high = index->n_sorted;

	if (identity->type == jbvNull)
		return -1;
	while (low < high)
	{
		int			middle = (low + high) / 2;

		if (key_compare(&index->identities[index->sorted[middle]], identity) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	if (low < index->n_sorted &&
		key_compare(&index->identities[index->sorted[low]], identity) == 0)
		return index->sorted[low];
	return -1;
}
