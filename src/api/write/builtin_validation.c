/*-------------------------------------------------------------------------
 *
 * builtin_validation.c
 *	  Validation of field names and types, for Kubernetes' built-in kinds.
 *
 * This accepts what kube-apiserver can decode with fieldValidation=Strict, by the
 * types of the protobuf decoder.  Every field is optional and may be null, so a
 * patch is validated like an object, without reading the stored one.  There is
 * thus no race with other writers, and a patch can repair an invalid object.
 *
 * Messages name fields but never values, which may be those of a Secret.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/write/builtin_validation.h"

#include "api/definition.h"
#include "kube/openapi.h"
#include "kube/string_format.h"
#include "miscadmin.h"
#include "kube/builtin_schema.h"
#include "kube/json_patch.h"
#include "kube/kubernetes_protobuf.h"
#include "kube/resource.h"
#include "utils/builtins.h"

#define DIGITS		"0123456789"
#define BASE64		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz" DIGITS "+/"
#define COLLECTION	(FIELD_IS_LIST | FIELD_IS_MAP)

typedef struct Validation
{
	KubernetesField root;
	bool		has_directives; /* it is a strategic merge patch */
	bool		removes_nulls;	/* that, or a merge patch */
	bool		has_unquoted;	/* a number or boolean stands for a string */
	Problems	problems;
} Validation;

static const char *const expectations[] = {
	[FIELD_BOOL] = "true or false",
	[FIELD_INT32] = "a 32-bit integer",
	[FIELD_INT64] = "a 64-bit integer",
	[FIELD_STRING] = "a string",
	[FIELD_BYTES] = "a base64 string",
	[FIELD_TIME] = "a time such as 2026-01-31T12:00:00Z",
	[FIELD_MICRO_TIME] = "a time such as 2026-01-31T12:00:00.000000Z",
	[FIELD_QUANTITY] = "a quantity such as 500m or 1.5Gi",
	[FIELD_INT_OR_STRING] = "a string or a 32-bit integer"
};

static bool
is_integer(Numeric number, int64 min, int64 max)
{
	char	   *text = numeric_normalize(number);
	char	   *end;
	int64		value;

	errno = 0;
	value = strtoi64(text, &end, 10);
	return errno == 0 && *end == '\0' && value >= min && value <= max;
}

/* Go requires padding, and ignores line breaks. */
static bool
is_base64(const char *s)
{
	Size		length = 0;
	int			padding = 0;

	for (; *s != '\0'; s++)
	{
		if (*s == '\r' || *s == '\n')
			continue;
		if (*s == '=')
			padding++;
		else if (padding > 0 || strchr(BASE64, *s) == NULL)
			return false;
		length++;
	}
	return length % 4 == 0 && padding <= 2;
}

/* Accept the syntax of store.quantity(), between spaces. */
static bool
is_quantity(const char *s)
{
	Size		whole;
	Size		fraction = 0;

	s += strspn(s, " ");
	s += *s == '+' || *s == '-';
	s += whole = strspn(s, DIGITS);
	if (*s == '.')
		s += 1 + (fraction = strspn(s + 1, DIGITS));
	if (*s == 'e' || *s == 'E')
	{
		const char *exponent = s + 1 + (s[1] == '+' || s[1] == '-');

		if (strspn(exponent, DIGITS) > 0)
			return whole + fraction > 0 && exponent[strspn(exponent, DIGITS " ")] == '\0';
	}
	if (*s != '\0' && strchr("KMGTPE", *s) != NULL && s[1] == 'i')
		s += 2;
	else if (*s != '\0' && strchr("numkMGTPE", *s) != NULL)
		s++;
	return whole + fraction > 0 && s[strspn(s, " ")] == '\0';
}

/* Go's layouts are narrower than the format "date-time" of custom resources. */
static bool
is_time(const JsonbValue *value, const char *s, bool with_micros)
{
	const int	seconds_end = sizeof("2026-01-31T12:00:00") - 1;
	JsonbValue	format;

	value_string(&format, "date-time");
	return string_format_accepts(string_format_find(&format), value) &&
		s[strspn(s, DIGITS "-+:.TZ")] == '\0' &&
		(!with_micros || (s[seconds_end] == '.' && strspn(s + seconds_end + 1, DIGITS) == 6));
}

static bool
scalar_is_valid(FieldKind kind, const JsonbValue *value)
{
	char	   *s;

	if (value->type == jbvBool)
		return kind == FIELD_BOOL;
	if (value->type == jbvNumeric && kind == FIELD_INT64)
		return is_integer(value->val.numeric, PG_INT64_MIN, PG_INT64_MAX);
	if (value->type == jbvNumeric && (kind == FIELD_INT32 || kind == FIELD_INT_OR_STRING))
		return is_integer(value->val.numeric, PG_INT32_MIN, PG_INT32_MAX);
	if (value->type != jbvString)
		return value->type == jbvNumeric && kind == FIELD_QUANTITY;
	if (kind == FIELD_STRING || kind == FIELD_INT_OR_STRING)
		return true;

	s = pnstrdup(value->val.string.val, value->val.string.len);
	if (kind == FIELD_TIME || kind == FIELD_MICRO_TIME)
		return is_time(value, s, kind == FIELD_MICRO_TIME);
	return (kind == FIELD_BYTES && is_base64(s)) || (kind == FIELD_QUANTITY && is_quantity(s));
}

/*
 * Change a type to that of its items, or of its field step->key.  Returns false if the value
 * there is not to be validated, because it may be any JSON or there is no such field.
 */
static bool
descend(Validation *validation, KubernetesField *type, const PathStep *step)
{
	const KubernetesField *field = NULL;

	if (type->flags & COLLECTION)
		type->flags &= ~COLLECTION;
	else
	{
		const JsonbValue *name = step->key;

		if (FIELD_KIND(type) == FIELD_MESSAGE && name != NULL)
			field = kubernetes_field(type->message,
									 (Bytes) {name->val.string.val, name->val.string.len});
		if (field == NULL)
		{
			problems_add(&validation->problems, step, "is unknown");
			return false;
		}
		*type = *field;
	}
	type->flags &= ~(FIELD_IS_POINTER | FIELD_IS_OMITTED);
	if (type->flags == FIELD_STRINGS)
		type->flags = FIELD_STRING | FIELD_IS_LIST;
	return type->flags != FIELD_RAW;
}

static void check_value(Validation *validation, KubernetesField type, const JsonbValue *value,
						const PathStep *step);

static void
check_children(Validation *validation, KubernetesField type, JsonbContainer *container,
			   const PathStep *parent)
{
	JsonbIterator *it = JsonbIteratorInit(container);
	JsonbIteratorToken token;
	JsonbValue	key;
	JsonbValue	value;
	PathStep	step = {parent, NULL, -1};

	while ((token = JsonbIteratorNext(&it, &value, true)) != WJB_DONE)
	{
		KubernetesField child = type;

		CHECK_FOR_INTERRUPTS();
		if (token == WJB_KEY)
		{
			key = value;
			step.key = &key;
		}
		if (token != WJB_VALUE && token != WJB_ELEM)
			continue;
		step.index++;
		if (validation->has_directives && step.key != NULL && step.key->val.string.len > 0 &&
			step.key->val.string.val[0] == '$')
			continue;
		/* Null removes a field, so a patch may name an unknown one that way. */
		if (value.type == jbvNull && validation->removes_nulls)
			continue;
		if (descend(validation, &child, &step))
			check_value(validation, child, &value, &step);
	}
}

static void
check_value(Validation *validation, KubernetesField type, const JsonbValue *value,
			const PathStep *step)
{
	FieldKind	kind = FIELD_KIND(&type);

	if (value->type == jbvNull)
		return;
	/* Go also decodes an array of numbers as bytes. */
	if (type.flags == FIELD_BYTES && value_is_array(value))
		type.flags = FIELD_INT32 | FIELD_IS_LIST;
	if ((type.flags & COLLECTION) || kind == FIELD_MESSAGE)
	{
		bool		is_list = (type.flags & FIELD_IS_LIST) != 0;

		if (is_list ? value_is_array(value) : value_is_object(value))
			check_children(validation, type, value->val.binary.data, step);
		else
			problems_add(&validation->problems, step, "must be an %s", is_list ? "array" : "object");
	}
	else if (!scalar_is_valid(kind, value) &&
			 !(validation->has_directives && value_is_object(value) &&
			   member_value(value->val.binary.data, "$patch", &(JsonbValue) {0})))
	{
		bool		is_unquoted = kind >= FIELD_STRING &&
			(value->type == jbvNumeric || value->type == jbvBool);

		validation->has_unquoted |= is_unquoted;
		problems_add(&validation->problems, step, "must be %s%s", expectations[kind],
					 is_unquoted ? "; put its value in quotes" : "");
	}
}

/* Find the type and path that a JSON pointer names; returns false as descend() does. */
static bool
follow(Validation *validation, const JsonPointer *pointer, KubernetesField *type, PathStep **path)
{
	*type = validation->root;
	*path = NULL;
	for (int i = 0; i < pointer->n_tokens; i++)
	{
		PathStep   *step = palloc(sizeof(PathStep));

		*step = (PathStep) {*path, &pointer->tokens[i], 0};
		*path = step;
		if (!descend(validation, type, step))
			return false;
	}
	return true;
}

/* A JsonPatchVisitor.  A moved or copied value is valid if its source has the same type. */
static void
check_operation(void *arg, const JsonPointer *target, const JsonPointer *from,
				const JsonbValue *value)
{
	Validation *validation = arg;
	Validation	of_source = *validation;
	KubernetesField type;
	KubernetesField source;
	PathStep   *path;
	PathStep   *source_path;

	if (!follow(validation, target, &type, &path))
		return;
	if (from == NULL)
	{
		check_value(validation, type, value, path);
		return;
	}
	/* Renaming an unknown field is a repair, so do not report it. */
	of_source.problems.n = PROBLEMS_MAX;
	if (follow(&of_source, from, &source, &source_path) &&
		(source.flags != type.flags || source.message != type.message))
		problems_add(&validation->problems, path, "has another type than its source");
}

/*
 * Tell whether an unknown type is a mistake for a built-in one.  Kinds are open-ended, in the
 * core group too, and a group with a dot may define a kind of any name.
 */
static bool
is_misnamed(const ResourceKey *key)
{
	const char *group = psprintf("%s/", key->api_group);
	const char *name;

	for (int i = 0; (name = kubernetes_kind(i)) != NULL; i++)
	{
		if (strncmp(name, group, strlen(group)) == 0 ||
			(strchr(group, '.') == NULL && pg_strcasecmp(strrchr(name, '/') + 1, key->kind) == 0))
			return true;
	}
	return false;
}

static void
check_command(Validation *validation, const Command *command)
{
	const ResourceKey *key = &command->key;
	char	   *api_version = key_api_version(key);
	int			message = kubernetes_type(bytes_from_string(api_version),
										  bytes_from_string(key->kind));

	validation->root = (KubernetesField) {.message = message, .flags = FIELD_MESSAGE};
	if (message >= 0 && command->patch_type == PATCH_JSON)
		json_patch_visit(command->body, check_operation, validation);
	else if (message >= 0)
		check_children(validation, validation->root, &command->body->root, NULL);
	else if (is_misnamed(key))
	{
		const char *usual = builtin_api_version(key->kind);

		problems_add(&validation->problems, NULL, "has a kind that does not exist in %s%s%s",
					 api_version, usual ? "; use apiVersion " : "", usual ? usual : "");

		/* One mistake must not hide values that YAML has altered. */
		if (usual != NULL)
			message = kubernetes_type(bytes_from_string(usual), bytes_from_string(key->kind));
		validation->root.message = message;
		if (message >= 0 && command->patch_type != PATCH_JSON)
			check_children(validation, validation->root, &command->body->root, NULL);
	}
}

void
builtin_validate(const Command *command)
{
	Validation	validation = {.has_directives = command->patch_type == PATCH_STRATEGIC};
	bool		refuses;

	if (store_validation == VALIDATION_IGNORE || command->body == NULL ||
		definition_find(&command->key)->definition != NULL)
		return;
	validation.removes_nulls = validation.has_directives || command->patch_type == PATCH_MERGE;
	problems_init(&validation.problems);
	check_command(&validation, command);
	if (validation.problems.n == 0)
		return;

	refuses = store_validation == VALIDATION_STRICT ||
		(store_validation == VALIDATION_STRINGS && validation.has_unquoted);
	ereport(refuses ? ERROR : WARNING,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("%s is not valid", key_display(&command->key)),
			 errdetail_internal("%s", problems_text(&validation.problems)),
			 refuses ? errhint("Correct the object, or set store.validation to warn.") : 0));
}
