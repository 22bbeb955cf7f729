/*-------------------------------------------------------------------------
 *
 * structural_schema.c
 *	  Validation of the schema in a CustomResourceDefinition.
 *
 * openapi.c ignores what it does not understand, so a misspelled keyword or type
 * would silently disable validation.  Registration therefore requires what
 * Kubernetes calls a structural schema: every field has a type, and the logical
 * junctors (allOf, anyOf, oneOf, not) only constrain values.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "kube/structural_schema.h"

#include "kube/pattern.h"
#include "miscadmin.h"
#include "kube/schema.h"

/* Where a schema stands. */
typedef enum Position
{
	POSITION_STRUCTURE,
	POSITION_JUNCTOR,
	POSITION_INT_OR_STRING		/* in a junctor that may name these two types */
} Position;

typedef struct Keyword
{
	const char *name;
	const char *type;			/* of its value; NULL: several */
	bool		structural;		/* not allowed in junctors */
} Keyword;

static const Keyword keywords[] = {
	{"type", "string"}, {"properties", "object"}, {"items", "object"}, {"required", "array"},
	{"description", "string", true}, {"title", "string", true}, {"default", NULL, true},
	{"additionalProperties", NULL, true}, {"nullable", "boolean", true},
	{"format", "string"}, {"pattern", "string"}, {"enum", "array"},
	{"minimum", "number"}, {"maximum", "number"}, {"multipleOf", "number"},
	{"exclusiveMinimum", "boolean"}, {"exclusiveMaximum", "boolean"},
	{"minLength", "integer"}, {"maxLength", "integer"},
	{"minItems", "integer"}, {"maxItems", "integer"}, {"uniqueItems", "boolean"},
	{"minProperties", "integer"}, {"maxProperties", "integer"},
	{"allOf", "array"}, {"anyOf", "array"}, {"oneOf", "array"}, {"not", "object"},
	{"example", NULL}, {"externalDocs", "object"},
	{PRESERVE, "boolean", true}, {EMBEDDED_RESOURCE, "boolean", true},
	{INT_OR_STRING, "boolean", true}, {CEL_RULES, "array", true},
	{LIST_TYPE, "string", true}, {LIST_MAP_KEYS, "array", true}, {MAP_TYPE, "string", true},
	/* Kubernetes has no strategic merge patch for custom resources, but the store has */
	{PATCH_STRATEGY, "string", true}, {PATCH_MERGE_KEY, "string", true}
};

static void check_schema(const JsonbValue *value, Position position, const PathStep *step,
						 Problems *problems);

static bool
has(JsonbContainer *schema, const char *name)
{
	JsonbValue	value;

	return member_value(schema, name, &value) && value.type != jbvNull;
}

static bool
is_scalar_type(JsonbContainer *schema)
{
	return !member_is(schema, "type", "object") && !member_is(schema, "type", "array");
}

static void
check_type(const JsonbValue *type, Position position, const PathStep *step, Problems *problems)
{
	bool		int_or_string = string_is(type, "integer") || string_is(type, "string");

	if (position == POSITION_JUNCTOR || (position == POSITION_INT_OR_STRING && !int_or_string))
		problems_add(problems, step, "is not allowed in allOf, anyOf, oneOf or not");
	else if (!int_or_string && !string_is(type, "object") && !string_is(type, "array") &&
			 !string_is(type, "number") && !string_is(type, "boolean"))
		problems_add(problems, step, "must be array, boolean, integer, number, object or string");
}

/* Tell whether this is the one junctor with types: [{type: integer}, {type: string}]. */
static bool
is_int_or_string(const JsonbValue *list)
{
	const JsonbValue *items = list->val.array.elems;

	return list->val.array.nElems == 2 && value_is_object(&items[0]) &&
		value_is_object(&items[1]) && member_is(items[0].val.binary.data, "type", "integer") &&
		member_is(items[1].val.binary.data, "type", "string");
}

/* Check the elements of a keyword whose value is an array. */
static void
check_elements(const JsonbValue *value, const PathStep *step, Problems *problems)
{
	const JsonbValue *key = step->key;
	JsonbValue	list;

	array_open(value->val.binary.data, &list);
	for (int i = 0; i < list.val.array.nElems; i++)
	{
		const JsonbValue *element = &list.val.array.elems[i];
		PathStep	inner = {step, NULL, i};

		if (string_is(key, "anyOf") && is_int_or_string(&list))
			check_schema(element, POSITION_INT_OR_STRING, &inner, problems);
		else if (string_is(key, "allOf") || string_is(key, "anyOf") || string_is(key, "oneOf"))
			check_schema(element, POSITION_JUNCTOR, &inner, problems);
		else if ((string_is(key, "required") || string_is(key, LIST_MAP_KEYS)) &&
				 element->type != jbvString)
			problems_add(problems, &inner, "must be of type string");
	}
}

/* Check one keyword, which "step" names, and the schemas in it. */
static void
check_keyword(const JsonbValue *value, Position position, const PathStep *step, Problems *problems)
{
	const JsonbValue *key = step->key;
	const Keyword *keyword = NULL;
	JsonbValue	type;
	JsonbValue	empty;
	Fields		fields;

	for (int i = 0; i < lengthof(keywords) && keyword == NULL; i++)
	{
		if (string_is(key, keywords[i].name))
			keyword = &keywords[i];
	}
	value_string(&empty, "");
	value_string(&type, keyword != NULL && keyword->type != NULL ? keyword->type : "");
	if (keyword == NULL)
		problems_add(problems, step, "is not a supported schema keyword");
	else if (keyword->type != NULL && !openapi_has_type(value, &type))
		problems_add(problems, step, "must be of type %s", keyword->type);
	else if (string_is(key, PRESERVE) && !value->val.boolean)
		problems_add(problems, step, "must be true or absent");
	else if (string_is(value, "") || (value->type == jbvBool && !value->val.boolean))
		return;					/* the same as absent */
	else if (keyword->structural && position != POSITION_STRUCTURE)
		problems_add(problems, step, "is not allowed in allOf, anyOf, oneOf or not");
	else if (string_is(key, "type"))
		check_type(value, position, step, problems);
	else if (string_is(key, "uniqueItems"))
		problems_add(problems, step, "must not be true; use " LIST_TYPE ": set");
	else if (string_is(key, "pattern") && pattern_search(value, &empty) == PATTERN_INVALID)
		problems_add(problems, step, "must be a regular expression in RE2 syntax");
	else if (string_is(key, "not"))
		check_schema(value, POSITION_JUNCTOR, step, problems);
	else if (string_is(key, "items") ||
			 (string_is(key, "additionalProperties") && value->type != jbvBool))
		check_schema(value, position, step, problems);
	else if (value_is_array(value))
		check_elements(value, step, problems);
	else if (string_is(key, "properties"))
	{
		fields_open_value(&fields, value);
		for (int i = 0; i < fields.n_pairs; i++)
			check_schema(&fields.pairs[i].value, position,
						 &(PathStep) {step, &fields.pairs[i].key, 0}, problems);
	}
}

/* Check that every item of a set or map list will have an identity. */
static void
check_list_type(JsonbContainer *schema, const PathStep *step, Problems *problems)
{
	JsonbContainer *items = member_object(schema, "items");
	JsonbValue	required = {.type = jbvNull};
	ListKeys	keys;

	schema_list_keys(&(Schema) {.openapi = schema}, &keys);
	if (has(schema, LIST_MAP_KEYS) && keys.kind != LIST_MAP)
		problems_add(problems, step, "must have " LIST_TYPE ": map, since it has " LIST_MAP_KEYS);
	if (keys.kind != LIST_ATOMIC && member_true(items, "nullable"))
		problems_add(problems, step, "must not have nullable items");
	if (keys.kind == LIST_SET &&
		((member_is(items, "type", "object") && !member_is(items, MAP_TYPE, "atomic")) ||
		 (has(items, LIST_TYPE) && !member_is(items, LIST_TYPE, "atomic"))))
		problems_add(problems, step, "must have scalar or atomic items");
	(void) member_value(items, "required", &required);
	for (int i = 0; keys.kind == LIST_MAP && i < keys.n; i++)
	{
		char	   *name = pnstrdup(keys.names[i].val.string.val, keys.names[i].val.string.len);
		JsonbContainer *key = member_object(member_object(items, "properties"), name);

		if (key == NULL || !member_is(items, "type", "object") || !is_scalar_type(key) ||
			member_true(key, "nullable") ||
			(!has(key, "default") && !array_contains(&required, &keys.names[i])))
			problems_add(problems, step,
						 "must have items whose key \"%s\" is a non-nullable scalar that is required or has a default",
						 name);
	}
}

/* Check how the keywords of a schema outside junctors fit together. */
static void
check_structure(JsonbContainer *schema, const PathStep *step, Problems *problems)
{
	JsonbContainer *properties = member_object(schema, "properties");
	bool		has_properties = properties != NULL && JsonContainerSize(properties) > 0;
	bool		embedded = member_true(schema, EMBEDDED_RESOURCE);
	bool		preserves = member_true(schema, PRESERVE);

	if ((embedded || has(schema, MAP_TYPE)) && !member_is(schema, "type", "object"))
		problems_add(problems, step, "must have the type object");
	else if (has(schema, LIST_TYPE) && !member_is(schema, "type", "array"))
		problems_add(problems, step, "must have the type array");
	else if ((!has(schema, "type") || member_is(schema, "type", "")) && !preserves &&
			 !member_true(schema, INT_OR_STRING))
		problems_add(problems, step, "must have a type");
	if (member_is(schema, "type", "array") && !has(schema, "items"))
		problems_add(problems, step, "must have items");
	if (has(schema, "additionalProperties") &&
		(embedded || (has_properties && !member_true(schema, "additionalProperties"))))
		problems_add(problems, step, "must not have both additionalProperties and %s",
					 embedded ? EMBEDDED_RESOURCE : "properties");
	if (member_true(schema, INT_OR_STRING) && (preserves || embedded))
		problems_add(problems, step, "must not have both " INT_OR_STRING " and %s",
					 embedded ? EMBEDDED_RESOURCE : PRESERVE);
	if (embedded && !preserves && !has_properties)
		problems_add(problems, step, "must have properties or " PRESERVE);
	check_list_type(schema, step, problems);
	openapi_check_default(schema, step, problems);
}

static void
check_schema(const JsonbValue *value, Position position, const PathStep *step, Problems *problems)
{
	Fields		fields;

	check_stack_depth();
	CHECK_FOR_INTERRUPTS();
	if (!value_is_object(value))
	{
		problems_add(problems, step, "must be a schema");
		return;
	}
	fields_open_value(&fields, value);
	for (int i = 0; i < fields.n_pairs; i++)
	{
		if (fields.pairs[i].value.type != jbvNull)
			check_keyword(&fields.pairs[i].value, position,
						  &(PathStep) {step, &fields.pairs[i].key, 0}, problems);
	}
	if (position == POSITION_STRUCTURE)
		check_structure(value->val.binary.data, step, problems);
}

void
structural_schema_check(JsonbContainer *schema, const PathStep *step, Problems *problems)
{
	JsonbValue	root = {.type = jbvBinary, .val.binary.data = schema};
	JsonbContainer *metadata = member_object(member_object(schema, "properties"), "metadata");
	JsonbContainer *names = member_object(metadata, "properties");

	if (has(schema, "type") && !member_is(schema, "type", "object"))
		problems_add(problems, step, "must have the type object");
	if (has(schema, "additionalProperties") || member_true(schema, "nullable"))
		problems_add(problems, step, "must not be nullable or have additionalProperties");
	if ((metadata != NULL && !member_is(metadata, "type", "object")) ||
		(names != NULL &&
		 JsonContainerSize(names) > has(names, "name") + has(names, "generateName")))
		problems_add(problems, step, "must not restrict metadata other than name and generateName");
	check_schema(&root, POSITION_STRUCTURE, step, problems);
}
