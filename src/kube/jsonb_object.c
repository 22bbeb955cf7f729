/*-------------------------------------------------------------------------
 *
 * jsonb_object.c
 *	  An object's fields, opened one level deep, changed, and closed again.
 *
 * The writing half follows convertToJsonb() in jsonb_util.c, with one thing
 * added: a value may be a container in binary form, which is copied as it is.
 * The result is byte for byte what JsonbValueToJsonb() would have made of the
 * same fields, so it does not matter which of the two made it.
 *
 * Recursion here is as deep as the values are nested, which everything that
 * enters the store has been checked for (STORE_MAX_DEPTH).  check_stack_depth()
 * is not asked: its answer depends on a setting, and members must not differ.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/jsonb_object.h"

#include "lib/stringinfo.h"
#include "storage/shmem.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/numeric.h"
#include "kube/jsonb_writer.h"
#include "kube/work.h"

static JEntry write_value(StringInfo buf, const JsonbValue *value);
static JEntry write_container(StringInfo buf, const JsonbValue *container);

int
key_compare(const JsonbValue *a, const JsonbValue *b)
{
	int			a_len = a->val.string.len;
	int			b_len = b->val.string.len;

	if (a_len != b_len)
		return a_len < b_len ? -1 : 1;
	return memcmp(a->val.string.val, b->val.string.val, a_len);
}

void
value_string(JsonbValue *value, const char *string)
{
	value->type = jbvString;
	value->val.string.val = unconstify(char *, string);
	value->val.string.len = strlen(string);
}

bool
string_is(const JsonbValue *value, const char *string)
{
	return value->type == jbvString && value->val.string.len == strlen(string) &&
		memcmp(value->val.string.val, string, value->val.string.len) == 0;
}

bool
member_value(JsonbContainer *object, const char *name, JsonbValue *value)
{
	return object != NULL &&
		getKeyJsonValueFromContainer(object, name, strlen(name), value) != NULL;
}

JsonbContainer *
member_object(JsonbContainer *object, const char *name)
{
	JsonbValue	value;

	return member_value(object, name, &value) && value_is_object(&value) ?
		value.val.binary.data : NULL;
}

bool
member_is(JsonbContainer *object, const char *name, const char *string)
{
	JsonbValue	value;

	return member_value(object, name, &value) && string_is(&value, string);
}

bool
member_true(JsonbContainer *object, const char *name)
{
	JsonbValue	value;

	return member_value(object, name, &value) && value.type == jbvBool && value.val.boolean;
}

void
fields_init(Fields *fields, int room)
{
	fields->n_pairs = 0;
	fields->room = Max(room, 1);
	work_make(fields->room * sizeof(JsonbPair));
	fields->pairs = palloc(mul_size(fields->room, sizeof(JsonbPair)));
}

void
fields_open(Fields *fields, JsonbContainer *object, int more)
{
	JsonbIterator *it;
	JsonbIteratorToken token;
	JsonbValue	key;
	JsonbValue	value;

	if (!JsonContainerIsObject(object))
		elog(ERROR, "jsonb container is not an object");

	fields_init(fields, JsonContainerSize(object) + more);

	it = JsonbIteratorInit(object);
	(void) JsonbIteratorNext(&it, &value, true);	/* WJB_BEGIN_OBJECT */
	while ((token = JsonbIteratorNext(&it, &key, true)) == WJB_KEY)
	{
		(void) JsonbIteratorNext(&it, &value, true);	/* WJB_VALUE */
		fields_append(fields, &key, &value);
	}
	Assert(token == WJB_END_OBJECT);
}

void
fields_forget(Fields *fields)
{
	work.bytes -= fields->room * sizeof(JsonbPair);
	pfree(fields->pairs);
}

void
fields_open_value(Fields *fields, const JsonbValue *object)
{
	if (object == NULL)
		fields_init(fields, 0);
	else if (object->type == jbvBinary)
		fields_open(fields, object->val.binary.data, 0);
	else
	{
		fields->n_pairs = fields->room = object->val.object.nPairs;
		fields->pairs = object->val.object.pairs;
	}
}

void
fields_forget_value(Fields *fields, const JsonbValue *object)
{
	if (object == NULL || object->type == jbvBinary)
		fields_forget(fields);
}

bool
pairs_next(PairWalk *walk, JsonbPair **old, JsonbPair **new)
{
	int			difference;

	*old = walk->old_index < walk->olds->n_pairs ? &walk->olds->pairs[walk->old_index] : NULL;
	*new = walk->new_index < walk->news->n_pairs ? &walk->news->pairs[walk->new_index] : NULL;
	if (*old != NULL && *new != NULL)
	{
		difference = key_compare(&(*old)->key, &(*new)->key);
		if (difference > 0)
			*old = NULL;
		if (difference < 0)
			*new = NULL;
	}
	walk->old_index += *old != NULL;
	walk->new_index += *new != NULL;
	return *old != NULL || *new != NULL;
}

int
pairs_find(const JsonbPair *pairs, int n, const JsonbValue *key, bool *found)
{
	int			low = 0;
	int			high = n;

	*found = false;
	while (low < high && !*found)
	{
		int			middle = (low + high) / 2;
		int			difference = key_compare(&pairs[middle].key, key);

		*found = (difference == 0);
		if (difference < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return high;
}

JsonbValue *
fields_find_key(const Fields *fields, const JsonbValue *key)
{
	bool		found;
	int			i = pairs_find(fields->pairs, fields->n_pairs, key, &found);

	return found ? &fields->pairs[i].value : NULL;
}

JsonbValue *
fields_find(const Fields *fields, const char *key)
{
	JsonbValue	key_value;

	value_string(&key_value, key);
	return fields_find_key(fields, &key_value);
}

static void
make_room(Fields *fields)
{
	if (fields->n_pairs < fields->room)
		return;
	work_make(fields->room * sizeof(JsonbPair));
	fields->room *= 2;
	fields->pairs = repalloc(fields->pairs,
							 mul_size(fields->room, sizeof(JsonbPair)));
}

void
fields_set(Fields *fields, const char *key, const JsonbValue *value)
{
	JsonbValue	key_value;
	int			i;
	bool		found;

	value_string(&key_value, key);
	i = pairs_find(fields->pairs, fields->n_pairs, &key_value, &found);
	if (!found)
	{
		make_room(fields);
		memmove(&fields->pairs[i + 1], &fields->pairs[i],
				(fields->n_pairs - i) * sizeof(JsonbPair));
		fields->pairs[i].key = key_value;
		fields->n_pairs++;
	}
	fields->pairs[i].value = *value;
}

void
fields_set_string(Fields *fields, const char *key, const char *string)
{
	JsonbValue	value;

	value_string(&value, string);
	fields_set(fields, key, &value);
}

void
fields_remove(Fields *fields, const char *key)
{
	JsonbValue	key_value;
	int			i;
	bool		found;

	value_string(&key_value, key);
	i = pairs_find(fields->pairs, fields->n_pairs, &key_value, &found);
	if (!found)
		return;
	fields->n_pairs--;
	memmove(&fields->pairs[i], &fields->pairs[i + 1],
			(fields->n_pairs - i) * sizeof(JsonbPair));
}

void
fields_append(Fields *fields, const JsonbValue *key, const JsonbValue *value)
{
	make_room(fields);
	fields->pairs[fields->n_pairs].key = *key;
	fields->pairs[fields->n_pairs].value = *value;
	fields->n_pairs++;
}

void
fields_value(const Fields *fields, JsonbValue *value)
{
	value->type = jbvObject;
	value->val.object.nPairs = fields->n_pairs;
	value->val.object.pairs = fields->pairs;
}

Jsonb *
fields_close(const Fields *fields, Size size_hint)
{
	JsonbValue	object;

	fields_value(fields, &object);
	return value_close(&object, size_hint);
}

Jsonb *
value_close(const JsonbValue *value, Size size_hint)
{
	StringInfoData buf;
	Jsonb	   *result;

	if (value->type != jbvObject && value->type != jbvArray && value->type != jbvBinary)
		elog(ERROR, "jsonb value is not a container");
	initStringInfo(&buf);
	enlargeStringInfo(&buf, Min(size_hint, MaxAllocSize / 2));
	appendStringInfoSpaces(&buf, VARHDRSZ);
	(void) write_value(&buf, value);
	work_make(buf.len);

	result = (Jsonb *) buf.data;
	SET_VARSIZE(result, buf.len);
	return result;
}

void
array_init(JsonbValue *array, int room)
{
	work_make(sizeof(JsonbValue) * room);
	array->type = jbvArray;
	array->val.array.nElems = 0;
	array->val.array.elems = palloc(sizeof(JsonbValue) * Max(room, 1));
	array->val.array.rawScalar = false;
}

void
array_add(JsonbValue *array, const JsonbValue *element)
{
	array->val.array.elems[array->val.array.nElems++] = *element;
}

bool
array_next(JsonbIterator **it, JsonbValue *element)
{
	JsonbIteratorToken token;

	do
		token = JsonbIteratorNext(it, element, true);
	while (token != WJB_ELEM && token != WJB_DONE);
	return token == WJB_ELEM;
}

void
array_open(JsonbContainer *array, JsonbValue *result)
{
	JsonbIterator *it = JsonbIteratorInit(array);
	JsonbValue	element;

	array_init(result, JsonContainerSize(array));
	while (array_next(&it, &element))
		array_add(result, &element);
}

bool
value_is_object(const JsonbValue *value)
{
	return value->type == jbvObject ||
		(value->type == jbvBinary && JsonContainerIsObject(value->val.binary.data));
}

bool
value_is_array(const JsonbValue *value)
{
	return value->type == jbvArray ||
		(value->type == jbvBinary && JsonContainerIsArray(value->val.binary.data));
}

/* Append a value's data, padded in front if it has to be, and return its type. */
static JEntry
write_value(StringInfo buf, const JsonbValue *value)
{
	switch (value->type)
	{
		case jbvNull:
			return JENTRY_ISNULL;

		case jbvBool:
			return value->val.boolean ? JENTRY_ISBOOL_TRUE : JENTRY_ISBOOL_FALSE;

		case jbvString:
			jsonb_append(buf, value->val.string.val, value->val.string.len);
			return JENTRY_ISSTRING;

		case jbvNumeric:
			jsonb_align(buf);
			jsonb_append(buf, (char *) value->val.numeric,
								   VARSIZE_ANY(value->val.numeric));
			return JENTRY_ISNUMERIC;

		case jbvBinary:
			jsonb_align(buf);
			jsonb_append(buf, (char *) value->val.binary.data,
								   value->val.binary.len);
			return JENTRY_ISCONTAINER;

		case jbvObject:
		case jbvArray:
			return write_container(buf, value);

		default:
			elog(ERROR, "unexpected type of jsonb value: %d", (int) value->type);
			return 0;			/* keep compiler quiet */
	}
}

/* Return a child.  Of an object all keys come first, and then all values. */
static const JsonbValue *
child(const JsonbValue *container, int i)
{
	const JsonbPair *pairs = container->val.object.pairs;
	int			n_pairs = container->val.object.nPairs;

	if (container->type == jbvArray)
		return &container->val.array.elems[i];
	return i < n_pairs ? &pairs[i].key : &pairs[i - n_pairs].value;
}

static JEntry
write_container(StringInfo buf, const JsonbValue *container)
{
	bool		is_array = (container->type == jbvArray);
	int			n = is_array ? container->val.array.nElems : container->val.object.nPairs;
	JsonbWriter writer;

	jsonb_begin(buf, &writer, is_array ? JB_FARRAY : JB_FOBJECT, n);
	for (int i = 0; i < (is_array ? n : 2 * n); i++)
		jsonb_child(buf, &writer, write_value(buf, child(container, i)));
	return JENTRY_ISCONTAINER;
}

/* Compare two containers in binary form, value by value. */
static bool
container_equals(JsonbContainer *a, JsonbContainer *b)
{
	JsonbIterator *a_it;
	JsonbIterator *b_it;
	JsonbIteratorToken token;
	JsonbValue	a_value;
	JsonbValue	b_value;
	bool		equal = true;

	/* kind and number of children */
	if (a->header != b->header)
		return false;

	work_spend(WORK_CHILD * JsonContainerSize(a));
	a_it = JsonbIteratorInit(a);
	b_it = JsonbIteratorInit(b);
	while (equal && (token = JsonbIteratorNext(&a_it, &a_value, true)) != WJB_DONE)
	{
		(void) JsonbIteratorNext(&b_it, &b_value, true);
		if (token == WJB_KEY || token == WJB_VALUE || token == WJB_ELEM)
			equal = value_equals(&a_value, &b_value);
	}

	/* each iterator frees itself at the end */
	if (a_it)
		pfree(a_it);
	if (b_it)
		pfree(b_it);
	return equal;
}

/*
 * Compare as the jsonb operator "=" does: equality decides whether a write is a
 * change, so members must agree on it.  Numbers are equal by value, objects
 * however they were written; but strings are equal by their bytes, for a
 * collation can cost much, fail, and differ from member to member.  Mostly the
 * bytes of the values are equal already.
 */
bool
value_equals(const JsonbValue *a, const JsonbValue *b)
{
	if (a->type != b->type)
		return false;

	switch (a->type)
	{
		case jbvNull:
			return true;

		case jbvBool:
			return a->val.boolean == b->val.boolean;

		case jbvString:
			return key_compare(a, b) == 0;

		case jbvNumeric:
			return DatumGetBool(DirectFunctionCall2(numeric_eq,
													NumericGetDatum(a->val.numeric),
													NumericGetDatum(b->val.numeric)));

		case jbvBinary:
			if (a->val.binary.len == b->val.binary.len &&
				memcmp(a->val.binary.data, b->val.binary.data, a->val.binary.len) == 0)
				return true;
			return container_equals(a->val.binary.data, b->val.binary.data);

		default:
			elog(ERROR, "unexpected type of jsonb value: %d", (int) a->type);
			return false;		/* keep compiler quiet */
	}
}

bool
array_contains(const JsonbValue *array, const JsonbValue *element)
{
	JsonbIterator *it;
	JsonbValue	candidate;

	if (array == NULL || !value_is_array(array))
		return false;
	it = JsonbIteratorInit(array->val.binary.data);
	while (array_next(&it, &candidate))
	{
		if (value_equals(&candidate, element))
			return true;
	}
	return false;
}
