/*-------------------------------------------------------------------------
 *
 * openapi.c
 *	  Completes and checks an object by the schema of a CustomResourceDefinition.
 *
 * Schemas come from people, and may say anything.  What makes no sense is as if it
 * were not there.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/object_meta.h"
#include "kube/pattern.h"
#include "kube/string_format.h"
#include "base/compat.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "kube/jsonb_object.h"
#include "kube/list_map.h"
#include "kube/openapi.h"
#include "kube/schema.h"
#include "utils/builtins.h"
#include "utils/numeric.h"

/* ------------------------------------------------------------------------
 * Problems
 * ------------------------------------------------------------------------
 */

void
problems_init(Problems *problems)
{
	initStringInfo(&problems->text);
	problems->n = problems->n_duplicates = 0;
}

void
problems_add(Problems *problems, const PathStep *step, const char *format, ...)
{
	StringInfo	text = &problems->text;
	int			needed = 0;

	if (problems->n++ >= PROBLEMS_MAX)
		return;
	appendStringInfo(text, "%s%s%s ", text->len > 0 ? "\n" : "", step ? "Field " : "The object",
					 step ? path_text(step) : "");
	do
	{
		va_list		arguments;

		enlargeStringInfo(text, needed);
		va_start(arguments, format);
		needed = appendStringInfoVA(text, format, arguments);
		va_end(arguments);
	} while (needed != 0);
	appendStringInfoChar(text, '.');
}

char *
problems_text(Problems *problems)
{
	if (problems->n > PROBLEMS_MAX)
		appendStringInfo(&problems->text, "\nAnd %d more.", problems->n - PROBLEMS_MAX);
	return problems->text.data;
}

/* ------------------------------------------------------------------------
 * Schemas
 * ------------------------------------------------------------------------
 */

/* Find what is said of a field of a map; NULL: nothing. *known: such a field may be there. */
static JsonbContainer *
schema_of_field(JsonbContainer *schema, const JsonbValue *key, bool *known)
{
	JsonbContainer *properties = member_object(schema, "properties");
	JsonbValue	value;

	*known = true;
	if (properties != NULL &&
		getKeyJsonValueFromContainer(properties, key->val.string.val, key->val.string.len,
									 &value) != NULL)
		return value_is_object(&value) ? value.val.binary.data : NULL;
	*known = member_true(schema, PRESERVE) || member_true(schema, "additionalProperties");
	if (!*known)
		*known = member_object(schema, "additionalProperties") != NULL;
	return member_object(schema, "additionalProperties");
}

/* ------------------------------------------------------------------------
 * Completing
 * ------------------------------------------------------------------------
 */

/* Tell whether a field is one that the rules of all objects see to. */
static bool
is_of_every_object(const JsonbValue *key)
{
	return string_is(key, "apiVersion") || string_is(key, "kind") || string_is(key, "metadata");
}

static void complete(JsonbContainer *schema, const JsonbValue *value, const JsonbValue *stored,
					 bool is_object, const PathStep *step, Problems *problems, JsonbValue *result);

/* Find the field that the stored object has in this place; NULL if it has none. */
static JsonbValue *
stored_field(const JsonbValue *stored, const JsonbValue *key, JsonbValue *result)
{
	if (stored == NULL || stored->type != jbvBinary || !value_is_object(stored))
		return NULL;
	return getKeyJsonValueFromContainer(stored->val.binary.data, key->val.string.val,
										key->val.string.len, result);
}

/* Tell whether a value is a null that the schema does not allow. */
static bool
is_absent(JsonbContainer *schema, const JsonbValue *value)
{
	return value->type == jbvNull && schema != NULL && !member_true(schema, "nullable");
}

static bool
find_default(JsonbContainer *schema, JsonbValue *value)
{
	return member_value(schema, "default", value) && value->type != jbvNull;
}

/* Add the defaults of fields that are not there. */
static void
add_defaults(JsonbContainer *schema, const PathStep *step, Problems *problems, Fields *fields)
{
	JsonbContainer *properties = member_object(schema, "properties");
	Fields		known;

	if (properties == NULL)
		return;
	fields_open(&known, properties, 0);
	for (int i = 0; i < known.n_pairs; i++)
	{
		const JsonbPair *pair = &known.pairs[i];
		JsonbValue	value;
		JsonbValue	completed;

		if (!value_is_object(&pair->value) || fields_find_key(fields, &pair->key) != NULL ||
			!find_default(pair->value.val.binary.data, &value))
			continue;
		complete(pair->value.val.binary.data, &value, NULL, false, step, problems, &completed);
		fields_set(fields, pnstrdup(pair->key.val.string.val, pair->key.val.string.len),
				   &completed);
	}
	fields_forget(&known);
}

static void
complete_map(JsonbContainer *schema, const JsonbValue *value, const JsonbValue *stored,
			 bool is_object, const PathStep *step, Problems *problems, JsonbValue *result)
{
	Fields		fields;
	Fields		completed;

	fields_open_value(&fields, value);
	fields_init(&completed, fields.n_pairs);
	for (int i = 0; i < fields.n_pairs; i++)
	{
		const JsonbPair *pair = &fields.pairs[i];
		PathStep	inner = {step, &pair->key, 0};
		JsonbValue	old;
		JsonbValue *old_value = stored_field(stored, &pair->key, &old);
		JsonbValue	new = pair->value;
		bool		known;
		JsonbContainer *child = schema_of_field(schema, &pair->key, &known);

		if ((!is_object || !is_of_every_object(&pair->key)) && (known || problems != NULL))
		{
			if (!known && old_value == NULL)
				problems_add(problems, &inner, "is not known to the schema");
			if (!known || (is_absent(child, &pair->value) && !find_default(child, &new)))
				continue;
			if (child != NULL)
				complete(child, &pair->value, old_value, false, &inner, problems, &new);
		}
		fields_append(&completed, &pair->key, &new);
	}
	add_defaults(schema, step, problems, &completed);
	fields_value(&completed, result);
}

static void
complete_list(JsonbContainer *schema, const JsonbValue *value, const JsonbValue *stored,
			  const PathStep *step, Problems *problems, JsonbValue *result)
{
	bool		has_old = stored != NULL && stored->type == jbvBinary && value_is_array(stored);

	if (value->type == jbvBinary)
		array_open(value->val.binary.data, result);
	else
		*result = *value;
	for (int i = 0; i < result->val.array.nElems; i++)
	{
		PathStep	inner = {step, NULL, i};
		JsonbValue	item = result->val.array.elems[i];

		complete(schema, &item,
				 has_old ? getIthJsonbValueFromContainer(stored->val.binary.data, i) : NULL,
				 false, &inner, problems, &result->val.array.elems[i]);
	}
}

/*
 * Complete a value; one of another type than the schema wants stays as it is.  If problems
 * is NULL, unknown fields are kept.
 */
static void
complete(JsonbContainer *schema, const JsonbValue *value, const JsonbValue *stored,
		 bool is_object, const PathStep *step, Problems *problems, JsonbValue *result)
{
	JsonbContainer *items = member_object(schema, "items");
	JsonbValue	fallback;

	check_stack_depth();
	CHECK_FOR_INTERRUPTS();
	if (is_absent(schema, value) && find_default(schema, &fallback))
		value = &fallback;
	*result = *value;
	/* typed clients cannot read 3.0 as an integer */
	if (value->type == jbvNumeric &&
		(member_is(schema, "type", "integer") || member_true(schema, INT_OR_STRING)))
		result->val.numeric = DatumGetNumeric(DirectFunctionCall1(numeric_trim_scale,
												NumericGetDatum(value->val.numeric)));
	else if (value_is_object(value) &&
			 (member_is(schema, "type", "object") || member_true(schema, PRESERVE)))
		complete_map(schema, value, stored, is_object || member_true(schema, EMBEDDED_RESOURCE),
					 step, problems, result);
	else if (value_is_array(value) && items != NULL)
		complete_list(items, value, stored, step, problems, result);
}

Jsonb *
openapi_complete(JsonbContainer *schema, Jsonb *object, Jsonb *stored, Problems *problems)
{
	JsonbValue	root;
	JsonbValue	old;
	JsonbValue	completed;

	JsonbToJsonbValue(object, &root);
	if (stored != NULL)
		JsonbToJsonbValue(stored, &old);
	complete(schema, &root, stored ? &old : NULL, true, NULL, problems, &completed);
	return value_close(&completed, VARSIZE(object) + 256);
}

/* Reduce a schema, or a map of properties, to the paths to defaults; false if there are none. */
static bool
reduce_to_defaults(JsonbContainer *schema, bool is_properties, JsonbValue *result)
{
	Fields		fields;
	int			n_kept = 0;
	bool		found = false;

	check_stack_depth();
	fields_open(&fields, schema, 0);
	for (int i = 0; i < fields.n_pairs; i++)
	{
		JsonbPair	pair = fields.pairs[i];
		bool		properties = !is_properties && string_is(&pair.key, "properties");

		if (is_properties || properties || string_is(&pair.key, "items") ||
			string_is(&pair.key, "additionalProperties"))
		{
			if (!value_is_object(&pair.value) ||
				!reduce_to_defaults(pair.value.val.binary.data, properties, &pair.value))
				continue;
			found = true;
		}
		found |= string_is(&pair.key, "default");
		fields.pairs[n_kept++] = pair;
	}
	fields.n_pairs = n_kept;
	if (found)
		fields_value(&fields, result);
	else
		fields_forget(&fields);
	return found;
}

Jsonb *
openapi_defaults(JsonbContainer *schema)
{
	JsonbValue	reduced;

	return reduce_to_defaults(schema, false, &reduced) ? value_close(&reduced, 1024) : NULL;
}

Jsonb *
openapi_add_defaults(Jsonb *defaults, Jsonb *object)
{
	return openapi_complete(&defaults->root, object, NULL, NULL);
}

/* ------------------------------------------------------------------------
 * Checking
 * ------------------------------------------------------------------------
 */

static void check(JsonbContainer *schema, const JsonbValue *value, const JsonbValue *old,
				  const PathStep *step, Problems *problems);

/* Return how a number compares with another one; both are numerics. */
static int
compare(const JsonbValue *a, Numeric b)
{
	return DatumGetInt32(DirectFunctionCall2(numeric_cmp, NumericGetDatum(a->val.numeric),
											 NumericGetDatum(b)));
}

/* Read a number that limits something; false if there is none. */
static bool
limit_of(JsonbContainer *schema, const char *name, JsonbValue *limit)
{
	return member_value(schema, name, limit) && limit->type == jbvNumeric;
}

static char *
number_text(const JsonbValue *number)
{
	return DatumGetCString(DirectFunctionCall1(numeric_out, NumericGetDatum(number->val.numeric)));
}

static bool
is_whole(const JsonbValue *number)
{
	Datum		whole = DirectFunctionCall2(numeric_trunc, NumericGetDatum(number->val.numeric),
											Int32GetDatum(0));

	return compare(number, DatumGetNumeric(whole)) == 0;
}

static bool
is_in_range(const JsonbValue *number, int64 min, int64 max)
{
	return compare(number, int64_to_numeric(min)) >= 0 &&
		compare(number, int64_to_numeric(max)) <= 0;
}

/* Check a count: of characters, items or fields. */
static void
check_count(JsonbContainer *schema, const char *min, const char *max, int n, const char *what,
			const PathStep *step, Problems *problems)
{
	JsonbValue	count = {.type = jbvNumeric, .val.numeric = int64_to_numeric(n)};
	JsonbValue	limit;

	if (limit_of(schema, min, &limit) && compare(&count, limit.val.numeric) < 0)
		problems_add(problems, step, "must have at least %s %s", number_text(&limit), what);
	if (limit_of(schema, max, &limit) && compare(&count, limit.val.numeric) > 0)
		problems_add(problems, step, "must have at most %s %s", number_text(&limit), what);
}

static void
check_string(JsonbContainer *schema, const JsonbValue *value, const PathStep *step,
			 Problems *problems)
{
	JsonbValue	rule;
	const StringFormat *format;

	check_count(schema, "minLength", "maxLength",
				pg_mbstrlen_with_len(value->val.string.val, value->val.string.len), "characters",
				step, problems);
	if (member_value(schema, "pattern", &rule) && rule.type == jbvString &&
		pattern_search(&rule, value) == PATTERN_MISMATCH)
		problems_add(problems, step, "must match the pattern %.*s", rule.val.string.len,
					 rule.val.string.val);
	format = member_value(schema, "format", &rule) && rule.type == jbvString ?
		string_format_find(&rule) : NULL;
	if (format != NULL && !string_format_accepts(format, value))
		problems_add(problems, step, "must be of the format %.*s", rule.val.string.len,
					 rule.val.string.val);
}

static void
check_number(JsonbContainer *schema, const JsonbValue *value, const PathStep *step,
			 Problems *problems)
{
	JsonbValue	limit;

	if (limit_of(schema, "minimum", &limit) &&
		compare(value, limit.val.numeric) < (member_true(schema, "exclusiveMinimum") ? 1 : 0))
		problems_add(problems, step, "must be %s %s",
					 member_true(schema, "exclusiveMinimum") ? "greater than" : "at least",
					 number_text(&limit));
	if (limit_of(schema, "maximum", &limit) &&
		compare(value, limit.val.numeric) > (member_true(schema, "exclusiveMaximum") ? -1 : 0))
		problems_add(problems, step, "must be %s %s",
					 member_true(schema, "exclusiveMaximum") ? "less than" : "at most",
					 number_text(&limit));
	if (limit_of(schema, "multipleOf", &limit) &&
		compare(&limit, int64_to_numeric(0)) > 0)
	{
		Datum		rest = DirectFunctionCall2(numeric_mod, NumericGetDatum(value->val.numeric),
											   NumericGetDatum(limit.val.numeric));
		JsonbValue	remainder = {.type = jbvNumeric, .val.numeric = DatumGetNumeric(rest)};

		if (compare(&remainder, int64_to_numeric(0)) != 0)
			problems_add(problems, step, "must be a multiple of %s", number_text(&limit));
	}
	if (member_is(schema, "format", "int32") && !is_in_range(value, PG_INT32_MIN, PG_INT32_MAX))
		problems_add(problems, step, "is out of the range of an int32");
	else if ((member_is(schema, "type", "integer") || member_true(schema, INT_OR_STRING)) &&
			 !is_in_range(value, PG_INT64_MIN, PG_INT64_MAX))
		problems_add(problems, step, "is out of the range of an int64");
}

/* Check that a set or map has no item twice. */
static void
check_identities(const ListIndex *index, const PathStep *step, Problems *problems)
{
	for (int i = 0; i < index->n_items; i++)
	{
		PathStep	inner = {step, NULL, i};
		int			first = index->identities[i].type == jbvNull ? i :
			list_find(index, &index->identities[i]);

		if (first == i)
			continue;
		problems_add(problems, &inner, "is the same item as number %d", first);
		problems->n_duplicates++;
	}
}

/* Tell whether two map lists differ at most in their order. */
static bool
has_same_items(const ListIndex *a, const ListIndex *b)
{
	if (a->n_items != b->n_items || a->n_sorted != a->n_items || b->n_sorted != b->n_items)
		return false;
	for (int i = 0; i < a->n_sorted; i++)
	{
		if (!value_equals(&a->items[a->sorted[i]], &b->items[b->sorted[i]]))
			return false;
	}
	return true;
}

/* Only the items of a map list can be correlated with previous ones, by their keys. */
static void
check_list(JsonbContainer *schema, const JsonbValue *value, const JsonbValue *old,
		   const PathStep *step, Problems *problems)
{
	JsonbContainer *items = member_object(schema, "items");
	JsonbValue	list;
	ListKeys	keys;
	ListIndex	news = {0};
	ListIndex	olds = {0};

	array_open(value->val.binary.data, &list);
	schema_list_keys(&(Schema) {.openapi = schema}, &keys);
	if (keys.kind != LIST_ATOMIC)
		list_index(&news, &keys, value);
	if (keys.kind == LIST_MAP && old != NULL && value_is_array(old))
	{
		list_index(&olds, &keys, old);
		if (has_same_items(&olds, &news))
			return;
	}
	check_count(schema, "minItems", "maxItems", list.val.array.nElems, "items", step, problems);
	check_identities(&news, step, problems);
	for (int i = 0; items != NULL && i < list.val.array.nElems; i++)
	{
		PathStep	inner = {step, NULL, i};
		int			at = olds.n_items > 0 ? list_find(&olds, &news.identities[i]) : -1;

		check(items, &list.val.array.elems[i], at >= 0 ? &olds.items[at] : NULL, &inner, problems);
	}
}

static void
check_map(JsonbContainer *schema, const JsonbValue *value, const JsonbValue *old,
		  const PathStep *step, Problems *problems)
{
	JsonbValue	required;
	JsonbValue	ignored;
	Fields		fields;

	fields_open_value(&fields, value);
	if (step != NULL && member_true(schema, EMBEDDED_RESOURCE))
		object_meta_check(value->val.binary.data,
						  old && value_is_object(old) ? old->val.binary.data : NULL, step,
						  problems);
	check_count(schema, "minProperties", "maxProperties", fields.n_pairs, "fields", step, problems);
	if (member_value(schema, "required", &required) && value_is_array(&required))
	{
		array_open(required.val.binary.data, &required);
		for (int i = 0; i < required.val.array.nElems; i++)
		{
			const JsonbValue *name = &required.val.array.elems[i];
			PathStep	inner = {step, name, 0};

			if (name->type == jbvString &&
				getKeyJsonValueFromContainer(value->val.binary.data, name->val.string.val,
											 name->val.string.len, &ignored) == NULL)
				problems_add(problems, &inner, "is missing");
		}
	}
	for (int i = 0; i < fields.n_pairs; i++)
	{
		PathStep	inner = {step, &fields.pairs[i].key, 0};
		bool		known;
		JsonbContainer *child = schema_of_field(schema, &fields.pairs[i].key, &known);

		if (child != NULL)
			check(child, &fields.pairs[i].value, stored_field(old, inner.key, &(JsonbValue) {0}),
				  &inner, problems);
	}
	fields_forget(&fields);
}

/* Count with how many of several schemas a value goes. */
static int
count_matches(const JsonbValue *schemas, const JsonbValue *value, const PathStep *step)
{
	int			n = 0;
	JsonbValue	list;

	array_open(schemas->val.binary.data, &list);
	for (int i = 0; i < list.val.array.nElems; i++)
	{
		Problems	silent;

		problems_init(&silent);
		if (value_is_object(&list.val.array.elems[i]))
			check(list.val.array.elems[i].val.binary.data, value, NULL, step, &silent);
		n += silent.n == 0;
	}
	return n;
}

static void
check_alternatives(JsonbContainer *schema, const JsonbValue *value, const PathStep *step,
				   Problems *problems)
{
	JsonbValue	schemas;

	if (member_value(schema, "allOf", &schemas) && value_is_array(&schemas))
	{
		array_open(schemas.val.binary.data, &schemas);
		for (int i = 0; i < schemas.val.array.nElems; i++)
		{
			if (value_is_object(&schemas.val.array.elems[i]))
				check(schemas.val.array.elems[i].val.binary.data, value, NULL, step, problems);
		}
	}
	if (member_value(schema, "anyOf", &schemas) && value_is_array(&schemas) &&
		count_matches(&schemas, value, step) == 0)
		problems_add(problems, step, "must match one of the schemas in anyOf");
	if (member_value(schema, "oneOf", &schemas) && value_is_array(&schemas) &&
		count_matches(&schemas, value, step) != 1)
		problems_add(problems, step, "must match exactly one of the schemas in oneOf");
	if (member_object(schema, "not") != NULL)
	{
		Problems	silent;

		problems_init(&silent);
		check(member_object(schema, "not"), value, NULL, step, &silent);
		if (silent.n == 0)
			problems_add(problems, step, "must not match the schema in not");
	}
}

static void
check_enum(JsonbContainer *schema, const JsonbValue *value, const PathStep *step,
		   Problems *problems)
{
	JsonbValue	allowed;

	if (!member_value(schema, "enum", &allowed) || !value_is_array(&allowed) ||
		JsonContainerSize(allowed.val.binary.data) == 0 || array_contains(&allowed, value))
		return;
	problems_add(problems, step, "must be one of %s",
				 JsonbToCString(NULL, &JsonbValueToJsonb(&allowed)->root, 64));
}

bool
openapi_has_type(const JsonbValue *value, const JsonbValue *type)
{
	if (string_is(type, "object"))
		return value_is_object(value);
	if (string_is(type, "array"))
		return value_is_array(value);
	if (string_is(type, "string"))
		return value->type == jbvString;
	if (string_is(type, "boolean"))
		return value->type == jbvBool;
	if (string_is(type, "number"))
		return value->type == jbvNumeric;
	if (string_is(type, "integer"))
		return value->type == jbvNumeric && is_whole(value);
	return true;
}

/* old is the value that was in this place before, or NULL. */
static void
check(JsonbContainer *schema, const JsonbValue *value, const JsonbValue *old, const PathStep *step,
	  Problems *problems)
{
	JsonbValue	type;

	check_stack_depth();
	CHECK_FOR_INTERRUPTS();
	if (old != NULL && value_equals(old, value))
		return;
	if (value->type == jbvNull && member_true(schema, "nullable"))
	{
		check_enum(schema, value, step, problems);
		return;
	}
	if (member_value(schema, "type", &type) && type.type == jbvString &&
		!openapi_has_type(value, &type))
	{
		problems_add(problems, step, "must be of type %.*s", type.val.string.len,
					 type.val.string.val);
		return;
	}
	if (member_true(schema, INT_OR_STRING) && value->type != jbvString &&
		(value->type != jbvNumeric || !is_whole(value)))
	{
		problems_add(problems, step, "must be an integer or a string");
		return;
	}
	check_enum(schema, value, step, problems);
	check_alternatives(schema, value, step, problems);
	if (value->type == jbvString)
		check_string(schema, value, step, problems);
	else if (value->type == jbvNumeric)
		check_number(schema, value, step, problems);
	else if (value_is_array(value))
		check_list(schema, value, old, step, problems);
	else if (value_is_object(value))
		check_map(schema, value, old, step, problems);
}

void
openapi_check(JsonbContainer *schema, Jsonb *object, Jsonb *previous, bool status_only,
			  Problems *problems)
{
	JsonbContainer *of_status = member_object(member_object(schema, "properties"), "status");
	JsonbValue	value;
	JsonbValue	old = {.type = jbvNull};
	JsonbValue	status;
	Problems	before;

	value_string(&status, "status");
	JsonbToJsonbValue(object, &value);
	if (previous != NULL)
		JsonbToJsonbValue(previous, &old);
	if (!status_only)
		check(schema, &value, &old, NULL, problems);
	else if (of_status != NULL && member_value(&object->root, "status", &value))
		check(of_status, &value, stored_field(&old, &status, &(JsonbValue) {0}),
			  &(PathStep) {NULL, &status, 0}, problems);

	/* Kubernetes tolerates duplicate items in an object that had some already. */
	if (previous == NULL || problems->n == 0 || problems->n > problems->n_duplicates)
		return;
	problems_init(&before);
	check(schema, &old, NULL, NULL, &before);
	if (before.n_duplicates > 0)
		problems_init(problems);
}

void
openapi_check_default(JsonbContainer *schema, const PathStep *step, Problems *problems)
{
	JsonbValue	name;
	JsonbValue	value;
	JsonbValue	completed;
	PathStep	inner = {step, &name, 0};

	if (!find_default(schema, &value))
		return;
	value_string(&name, "default");
	complete(schema, &value, NULL, false, &inner, problems, &completed);
	check(schema, &value, NULL, &inner, problems);
}

/* ------------------------------------------------------------------------
 * What is not checked
 * ------------------------------------------------------------------------
 */

/* List the rules of one place, in CEL, and the patterns and formats that are not known here. */
static void
list_ignored_here(JsonbContainer *schema, const PathStep *step, Problems *problems)
{
	const JsonbValue nothing = {.type = jbvString, .val.string = {.len = 0, .val = ""}};
	JsonbValue	value;

	if (member_value(schema, CEL_RULES, &value) && value_is_array(&value))
	{
		array_open(value.val.binary.data, &value);
		for (int i = 0; i < value.val.array.nElems; i++)
		{
			JsonbValue	rule;

			if (value_is_object(&value.val.array.elems[i]) &&
				member_value(value.val.array.elems[i].val.binary.data, "rule", &rule) &&
				rule.type == jbvString)
				problems_add(problems, step, "has the rule %.*s", rule.val.string.len,
							 rule.val.string.val);
		}
	}
	if (member_value(schema, "pattern", &value) && value.type == jbvString &&
		pattern_search(&value, &nothing) >= PATTERN_INVALID)
		problems_add(problems, step, "has the pattern %.*s", value.val.string.len,
					 value.val.string.val);
	if (member_value(schema, "format", &value) && value.type == jbvString &&
		member_is(schema, "type", "string") && string_format_find(&value) == NULL)
		problems_add(problems, step, "has the format %.*s", value.val.string.len,
					 value.val.string.val);
}

static void
list_ignored(JsonbContainer *schema, const PathStep *step, Problems *problems)
{
	const JsonbValue star = {.type = jbvString, .val.string = {.len = 1, .val = "*"}};
	const PathStep item = {step, &star, 0};
	JsonbContainer *properties = member_object(schema, "properties");
	Fields		fields;

	check_stack_depth();
	list_ignored_here(schema, step, problems);
	if (member_object(schema, "items") != NULL)
		list_ignored(member_object(schema, "items"), &item, problems);
	if (member_object(schema, "additionalProperties") != NULL)
		list_ignored(member_object(schema, "additionalProperties"), &item, problems);
	if (properties == NULL)
		return;
	fields_open(&fields, properties, 0);
	for (int i = 0; i < fields.n_pairs; i++)
	{
		PathStep	inner = {step, &fields.pairs[i].key, 0};

		if (value_is_object(&fields.pairs[i].value))
			list_ignored(fields.pairs[i].value.val.binary.data, &inner, problems);
	}
	fields_forget(&fields);
}

void
openapi_list_ignored(JsonbContainer *schema, Problems *problems)
{
	list_ignored(schema, NULL, problems);
}
