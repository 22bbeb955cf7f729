/*-------------------------------------------------------------------------
 *
 * resource.c
 *	  What a resource is made of: required fields, names, limits.
 *
 * Objects are checked three times.  The backend that is asked for a write
 * checks everything and raises an ERROR that tells the user what to do
 * (object_check).  A member that receives a command from another one checks
 * that the bytes are a jsonb at all (jsonb_validate.h).  And the state
 * machine, which may not raise an ERROR, checks what a patch has made of an
 * object (object_identify).
 *
 * What object_identify() refuses is part of the rules that all members share:
 * to change it is to change COMMAND_VERSION.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <math.h>

#include "common/hashfn.h"
#include "common/int.h"
#include "kube/json_patch.h"
#include "lib/stringinfo.h"
#include "mb/pg_wchar.h"
#include "kube/resource.h"
#include "kube/object_path.h"
#include "utils/builtins.h"

/* Kubernetes' limits, in bytes */
#define MAX_LABEL_LENGTH		63	/* DNS-1035: kind, version */
#define MAX_SUBDOMAIN_LENGTH	253 /* DNS-1123: group */
#define MAX_NAME_LENGTH			253

#define refuse(error, ...) object_error(error, "invalid object", psprintf(__VA_ARGS__))

bool
object_error(ObjectError *error, char *message, char *detail)
{
	error->sqlstate = ERRCODE_INVALID_PARAMETER_VALUE;
	error->message = message;
	error->detail = detail;
	error->hint = NULL;
	return false;
}

void
object_raise(const ObjectError *error)
{
	ereport(ERROR,
			(errcode(error->sqlstate),
			 errmsg("%s", error->message),
			 errdetail("%s", error->detail),
			 error->hint ? errhint("%s", error->hint) : 0));
}

/*----------
 * Names
 *----------
 */

static bool
is_lower(char c)
{
	return c >= 'a' && c <= 'z';
}

static bool
is_upper(char c)
{
	return c >= 'A' && c <= 'Z';
}

static bool
is_lower_or_digit(char c)
{
	return is_lower(c) || (c >= '0' && c <= '9');
}

/* Match [a-z]([-a-z0-9]*[a-z0-9])? */
static bool
is_dns_label(const char *s, int length)
{
	int			i;

	if (length < 1 || length > MAX_LABEL_LENGTH ||
		!is_lower(s[0]) || !is_lower_or_digit(s[length - 1]))
		return false;
	for (i = 1; i < length; i++)
	{
		if (!is_lower_or_digit(s[i]) && s[i] != '-')
			return false;
	}
	return true;
}

/* Match [a-z0-9]([-a-z0-9]*[a-z0-9])?, once or more, joined by dots */
bool
is_dns_subdomain(const char *s, int length)
{
	bool		at_start = true;	/* a letter or digit has to come */
	int			i;

	if (length > MAX_SUBDOMAIN_LENGTH)
		return false;
	for (i = 0; i < length; i++)
	{
		if (is_lower_or_digit(s[i]))
			at_start = false;
		else if (at_start)
			return false;
		else if (s[i] == '.')
		{
			if (s[i - 1] == '-')
				return false;
			at_start = true;
		}
		else if (s[i] != '-')
			return false;
	}
	return !at_start && s[length - 1] != '-';
}

/*
 * Check name and namespace, which can be one segment of a path; "what" says
 * where it is from.
 */
static bool
check_name(const char *what, const char *s, ObjectError *error)
{
	int			length = strlen(s);

	if (length == 0)
		return refuse(error, "%s must not be empty.", what);
	if (length > MAX_NAME_LENGTH)
		return refuse(error, "%s must not be longer than %d bytes.", what, MAX_NAME_LENGTH);
	if (strcmp(s, ".") == 0 || strcmp(s, "..") == 0)
		return refuse(error, "%s must not be \".\" or \"..\".", what);
	if (strpbrk(s, "/%") != NULL)
		return refuse(error, "%s must not contain \"/\" or \"%%\".", what);
	if (pg_encoding_verifymbstr(PG_UTF8, s, length) != length)
		return refuse(error, "%s must be valid UTF-8.", what);
	return true;
}

/* Match [A-Z][A-Za-z0-9]*, as Kubernetes' conventions for types have it */
bool
is_kind(const char *s)
{
	int			length = strlen(s);

	if (length < 1 || length > MAX_LABEL_LENGTH || !is_upper(s[0]))
		return false;
	for (int i = 1; i < length; i++)
	{
		if (!is_upper(s[i]) && !is_lower_or_digit(s[i]))
			return false;
	}
	return true;
}

bool
kind_needs_definition(const char *kind)
{
	char		lower[MAX_LABEL_LENGTH];
	int			length = strlen(kind);

	if (is_kind(kind) || length > MAX_LABEL_LENGTH)
		return false;
	for (int i = 0; i < length; i++)
		lower[i] = is_upper(kind[i]) ? kind[i] - 'A' + 'a' : kind[i];
	return is_dns_label(lower, length);
}

/* Check a kind.  Every kind that a caller gives passes here, to be written or to be read. */
static bool
check_kind(const char *what, const char *s, const char *group, ObjectError *error)
{
	if (is_kind(s) || (strchr(group, '.') != NULL && kind_needs_definition(s)))
		return true;

	refuse(error,
		   "%s must begin with an upper-case ASCII letter, contain only ASCII letters and digits, "
		   "and not be longer than %d bytes.",
		   what, MAX_LABEL_LENGTH);
	error->hint = "Write the kind as in a manifest, for example \"Pod\" instead of \"pods\".";
	return false;
}

/* Take "version" or "group/version" apart into the key. */
static bool
check_api_version(const char *what, const char *s, ResourceKey *key, ObjectError *error)
{
	const char *slash = strchr(s, '/');
	const char *version = slash ? slash + 1 : s;
	int			group_length = slash ? slash - s : 0;

	if ((slash && !is_dns_subdomain(s, group_length)) ||
		!is_dns_label(version, strlen(version)))
		return refuse(error,
					  "%s must be a version such as \"v1\", or a group and a version such as \"apps/v1\".",
					  what);

	key->api_group = pnstrdup(s, group_length);
	key->version = version;
	return true;
}

/* The strings that make a key. */
enum
{
	API_VERSION,
	KIND,
	NAMESPACE,
	NAME,
	KEY_STRINGS
};

/*
 * Make a key of strings after checking them; the namespace may be NULL;
 * "names": where each is from.
 */
static bool
make_key(const char *const *names, const char *const *strings, ResourceKey *key,
		 ObjectError *error)
{
	key->kind = strings[KIND];
	key->namespace = strings[NAMESPACE];
	key->name = strings[NAME];
	return check_api_version(names[API_VERSION], strings[API_VERSION], key, error) &&
		check_kind(names[KIND], strings[KIND], key->api_group, error) &&
		(strings[NAMESPACE] == NULL ||
		 check_name(names[NAMESPACE], strings[NAMESPACE], error)) &&
		check_name(names[NAME], strings[NAME], error);
}

/*----------
 * The fields of an object that the store itself understands
 *----------
 */

/* Find a field that may be absent, for which null stands, too. */
static JsonbValue *
find_optional(JsonbContainer *object, const char *key, JsonbValue *value)
{
	if (getKeyJsonValueFromContainer(object, key, strlen(key), value) == NULL ||
		value->type == jbvNull)
		return NULL;
	return value;
}

/* Find a field that must be a string. */
static bool
find_string(JsonbContainer *object, const char *key, const char *what,
			JsonbValue *value, ObjectError *error)
{
	if (find_optional(object, key, value) == NULL)
		return refuse(error, "%s is missing.", what);
	if (value->type != jbvString)
		return refuse(error, "%s must be a string, but its type is %s.",
					  what, JsonbTypeName(value));
	return true;
}

/* Take a string out of an object, palloc'd; NULL if it is absent and may be. */
static bool
take_string(JsonbContainer *object, const char *key, const char *what, bool required,
			const char **string, ObjectError *error)
{
	JsonbValue	value;

	*string = NULL;
	if (!required && find_optional(object, key, &value) == NULL)
		return true;
	if (!find_string(object, key, what, &value, error))
		return false;
	*string = pnstrdup(value.val.string.val, value.val.string.len);
	return true;
}

/* Check that it is as it was read, or "", which Kubernetes' clients send for none. */
static bool
check_resource_version(JsonbContainer *metadata, ObjectError *error)
{
	JsonbValue	value;
	int64		version;

	if (find_optional(metadata, "resourceVersion", &value) == NULL)
		return true;
	if (!find_string(metadata, "resourceVersion", "Field metadata.resourceVersion", &value, error))
		return false;
	return value.val.string.len == 0 || resource_version_parse(&value, &version) ||
		refuse(error, "Field metadata.resourceVersion must be a string of decimal digits, as it was read.");
}

/* Check an optional field that is an object (map) or an array, of nothing but strings. */
static bool
check_optional_strings(JsonbContainer *object, const char *key, bool map,
					   const char *what, ObjectError *error)
{
	JsonbValue	value;
	JsonbIterator *it;
	JsonbIteratorToken token;

	if (find_optional(object, key, &value) == NULL)
		return true;
	if (value.type != jbvBinary ||
		(map ? !JsonContainerIsObject(value.val.binary.data) :
		 !JsonContainerIsArray(value.val.binary.data)))
		return refuse(error, "%s must be an %s, but its type is %s.",
					  what, map ? "object" : "array", JsonbTypeName(&value));

	it = JsonbIteratorInit(value.val.binary.data);
	while ((token = JsonbIteratorNext(&it, &value, true)) != WJB_DONE)
	{
		if ((token == WJB_VALUE || token == WJB_ELEM) && value.type != jbvString)
			return refuse(error, "%s must contain strings only, but not a value of type %s.",
						  what, JsonbTypeName(&value));
	}
	return true;
}

/* Check the owners: two controllers would fight over the object. */
static bool
check_owners(JsonbContainer *metadata, ObjectError *error)
{
	JsonbValue	value;
	JsonbValue	controller;
	JsonbIterator *it;
	bool		found = false;

	if (find_optional(metadata, "ownerReferences", &value) == NULL)
		return true;
	if (!value_is_array(&value))
		return refuse(error, "Field metadata.ownerReferences must be an array, but its type is %s.",
					  JsonbTypeName(&value));

	it = JsonbIteratorInit(value.val.binary.data);
	while (array_next(&it, &value))
	{
		if (!value_is_object(&value))
			return refuse(error,
						  "Field metadata.ownerReferences must contain objects only, but not a value of type %s.",
						  JsonbTypeName(&value));
		if (find_optional(value.val.binary.data, "controller", &controller) == NULL ||
			controller.type != jbvBool || !controller.val.boolean)
			continue;
		if (found)
			return refuse(error, "Field metadata.ownerReferences must not have more than one controller.");
		found = true;
	}
	return true;
}

bool
object_identify(Jsonb *object, ResourceKey *key, ObjectError *error)
{
	static const char *const names[] = {
		"Field apiVersion", "Field kind", "Field metadata.namespace", "Field metadata.name"
	};
	const char *strings[KEY_STRINGS];
	const char *uid;
	JsonbContainer *metadata;
	JsonbValue	value;

	if (!JB_ROOT_IS_OBJECT(object))
		return refuse(error, "A resource must be a JSON object.");
	if (!take_string(&object->root, "apiVersion", names[API_VERSION], true,
					 &strings[API_VERSION], error) ||
		!take_string(&object->root, "kind", names[KIND], true, &strings[KIND], error))
		return false;

	if (find_optional(&object->root, "metadata", &value) == NULL)
		return refuse(error, "Field metadata is missing.");
	if (!value_is_object(&value))
		return refuse(error, "Field metadata must be an object, but its type is %s.",
					  JsonbTypeName(&value));
	metadata = value.val.binary.data;

	return take_string(metadata, "name", names[NAME], true, &strings[NAME], error) &&
		take_string(metadata, "namespace", names[NAMESPACE], false, &strings[NAMESPACE], error) &&
		make_key(names, strings, key, error) &&
		check_optional_strings(metadata, "labels", true, "Field metadata.labels", error) &&
		check_optional_strings(metadata, "annotations", true,
							   "Field metadata.annotations", error) &&
		check_optional_strings(metadata, "finalizers", false,
							   "Field metadata.finalizers", error) &&
		check_owners(metadata, error) &&
		check_resource_version(metadata, error) &&
		take_string(metadata, "uid", "Field metadata.uid", false, &uid, error);
}

/*----------
 * Everything in an object
 *----------
 */

static bool
is_utf8(const JsonbValue *string)
{
	return pg_encoding_verifymbstr(PG_UTF8, string->val.string.val,
								   string->val.string.len) == string->val.string.len;
}

/* Tell whether a number fits in a double, without which most readers fail. */
static bool
is_double(Numeric number)
{
	float8		value;

	value = DatumGetFloat8(DirectFunctionCall1(numeric_float8_no_overflow,
											   NumericGetDatum(number)));
	return !isinf(value) && !isnan(value);
}

/* Check depth (this container counts), numbers and encoding of all that is in a container. */
static bool
check_values(JsonbContainer *container, const PathStep *parent, int depth,
			 ObjectError *error)
{
	bool		check_encoding = GetDatabaseEncoding() != PG_UTF8;
	JsonbIterator *it;
	JsonbIteratorToken token;
	JsonbValue	key;
	JsonbValue	value;
	PathStep	step = {parent, NULL, -1};

	if (depth > STORE_MAX_DEPTH)
		return refuse(error, "Field %s is nested deeper than %d levels.",
					  path_text(parent), STORE_MAX_DEPTH);

	it = JsonbIteratorInit(container);
	while ((token = JsonbIteratorNext(&it, &value, true)) != WJB_DONE)
	{
		if (token == WJB_KEY)
		{
			key = value;
			step.key = &key;
			if (check_encoding && !is_utf8(&key))
				return refuse(error, "A key in it is not valid UTF-8.");
			continue;
		}
		if (token != WJB_VALUE && token != WJB_ELEM)
			continue;

		step.index++;
		if (value.type == jbvNumeric && !is_double(value.val.numeric))
			return refuse(error, "Field %s is out of the range of a double.", path_text(&step));
		if (value.type == jbvString && check_encoding && !is_utf8(&value))
			return refuse(error, "Field %s is not valid UTF-8.", path_text(&step));
		if (value.type == jbvBinary &&
			!check_values(value.val.binary.data, &step, depth + 1, error))
			return false;
	}
	return true;
}

bool
object_verify(Jsonb *object, ResourceKey *key, ObjectError *error)
{
	return object_identify(object, key, error) &&
		check_values(&object->root, NULL, 1, error);
}

void
object_check(Jsonb *object, ResourceKey *key)
{
	ObjectError error;

	if (!object_verify(object, key, &error))
		object_raise(&error);
}

bool
patch_verify(Jsonb *patch, PatchType type, ObjectError *error)
{
	bool		reads;

	if (type == PATCH_JSON ? !JB_ROOT_IS_ARRAY(patch) || JB_ROOT_IS_SCALAR(patch) :
		!JB_ROOT_IS_OBJECT(patch))
		refuse(error, type == PATCH_JSON ? "A JSON patch must be an array of operations." :
			   type == PATCH_MERGE ? "A merge patch must be a JSON object." :
			   "The patch must be a JSON object.");
	else if (check_values(&patch->root, NULL, 1, error) &&
			 (type != PATCH_JSON || json_patch_check(patch, &reads, error)))
		return true;
	error->message = "invalid patch";
	return false;
}

void
patch_check(Jsonb *patch, PatchType type)
{
	ObjectError error;

	if (!patch_verify(patch, type, &error))
		object_raise(&error);
}

static JsonbContainer *
find_metadata(Jsonb *object)
{
	return JB_ROOT_IS_OBJECT(object) ? member_object(&object->root, "metadata") : NULL;
}

JsonbValue *
object_metadata(Jsonb *object, const char *key, JsonbValue *value)
{
	JsonbContainer *metadata = find_metadata(object);

	return metadata != NULL ? find_optional(metadata, key, value) : NULL;
}

void
object_open(OpenObject *open, Jsonb *object)
{
	JsonbValue *metadata;

	fields_open(&open->root, &object->root, 1);
	metadata = fields_find(&open->root, "metadata");
	if (metadata != NULL && value_is_object(metadata))
		fields_open(&open->metadata, metadata->val.binary.data, 5);
	else
		fields_init(&open->metadata, 1);
}

/* Free what is open: up to ten megabytes, and a transaction may open many. */
void
object_forget(OpenObject *open)
{
	pfree(open->metadata.pairs);
	pfree(open->root.pairs);
}

Jsonb *
object_close(OpenObject *open, Size size_hint)
{
	JsonbValue	metadata;
	Jsonb	   *object;

	fields_value(&open->metadata, &metadata);
	fields_set(&open->root, "metadata", &metadata);
	object = fields_close(&open->root, size_hint);
	object_forget(open);
	return object;
}

Jsonb *
object_with(Jsonb *object, const char *field, const JsonbValue *value)
{
	OpenObject	open;

	if (value == NULL)
		return object_without(object, &field, 1);
	object_open(&open, object);
	fields_set(&open.metadata, field, value);
	return object_close(&open, VARSIZE(object) + 256);
}

Jsonb *
object_without(Jsonb *object, const char *const *fields, int n_fields)
{
	OpenObject	open;

	object_open(&open, object);
	for (int i = 0; i < n_fields; i++)
		fields_remove(&open.metadata, fields[i]);
	return object_close(&open, VARSIZE(object));
}

static const char *const server_managed[] = {SERVER_MANAGED_FIELDS};

bool
is_server_managed(const JsonbValue *key)
{
	for (int i = 0; i < lengthof(server_managed); i++)
	{
		if (string_is(key, server_managed[i]))
			return true;
	}
	return false;
}

Jsonb *
object_content(Jsonb *object)
{
	return object_without(object, server_managed, lengthof(server_managed));
}

/*
 * Copy the labels.  jsonb keeps keys in one order, and a container has the same
 * bytes anywhere.
 */
Jsonb *
object_labels(Jsonb *object)
{
	JsonbValue	value;
	Jsonb	   *labels;

	if (object_metadata(object, "labels", &value) == NULL ||
		value.type != jbvBinary || JsonContainerSize(value.val.binary.data) == 0)
		return NULL;

	labels = palloc(VARHDRSZ + value.val.binary.len);
	SET_VARSIZE(labels, VARHDRSZ + value.val.binary.len);
	memcpy(&labels->root, value.val.binary.data, value.val.binary.len);
	return labels;
}

/* Parse digits.  Leading zeros or signs would make two names for one version. */
bool
resource_version_parse(const JsonbValue *value, int64 *resource_version)
{
	const char *s = value->val.string.val;
	int			length = value->type == jbvString ? value->val.string.len : 0;
	int64		number = 0;

	if (length == 0 || (s[0] == '0' && length > 1))
		return false;
	for (int i = 0; i < length; i++)
	{
		if (s[i] < '0' || s[i] > '9' ||
			pg_mul_s64_overflow(number, 10, &number) ||
			pg_add_s64_overflow(number, s[i] - '0', &number))
			return false;
	}
	*resource_version = number;
	return true;
}

void
object_preconditions(Jsonb *object, Preconditions *preconditions)
{
	JsonbContainer *metadata = find_metadata(object);
	JsonbValue	value;

	preconditions->resource_version = 0;
	preconditions->uid.type = jbvNull;
	if (metadata == NULL)
		return;
	if (find_optional(metadata, "resourceVersion", &value) != NULL)
		(void) resource_version_parse(&value, &preconditions->resource_version);
	if (find_optional(metadata, "uid", &value) != NULL && value.type == jbvString &&
		value.val.string.len > 0)
		preconditions->uid = value;
}

int64
object_generation(Jsonb *object)
{
	JsonbValue	value;
	float8		generation = 0;

	if (object_metadata(object, "generation", &value) != NULL && value.type == jbvNumeric)
		generation = DatumGetFloat8(DirectFunctionCall1(numeric_float8_no_overflow,
														NumericGetDatum(value.val.numeric)));
	return generation >= 1 && generation <= PG_UINT32_MAX ? (int64) generation : 1;
}

bool
object_is_terminating(Jsonb *object)
{
	JsonbValue	value;

	return object_metadata(object, "deletionTimestamp", &value) != NULL;
}

/*----------
 * Keys
 *----------
 */

void
key_from_arguments(const char *api_version, const char *kind,
				   const char *namespace, const char *name, ResourceKey *key)
{
	static const char *const names[] = {
		"Argument api_version", "Argument kind", "Argument namespace", "Argument name"
	};
	const char *strings[] = {api_version, kind, namespace, name};
	ObjectError error;

	if (make_key(names, strings, key, &error))
		return;
	error.message = "invalid key of a resource";
	object_raise(&error);
}

bool
key_from_object(JsonbContainer *object, const char *place, ResourceKey *key,
				ObjectError *error)
{
	static const char *const members[] = {"apiVersion", "kind", "namespace", "name"};
	const char *names[KEY_STRINGS];
	const char *strings[KEY_STRINGS];
	int			n_present = 0;

	for (int i = 0; i < KEY_STRINGS; i++)
	{
		JsonbValue	value;

		names[i] = psprintf("%s.%s", place, members[i]);
		if (!take_string(object, members[i], names[i], i != NAMESPACE, &strings[i], error))
			return false;
		n_present += member_value(object, members[i], &value);
	}
	if (n_present != JsonContainerSize(object))
		return refuse(error, "%s must have no members but apiVersion, kind, namespace and name.",
					  place);
	return make_key(names, strings, key, error);
}

char *
key_api_version(const ResourceKey *key)
{
	if (key->api_group[0] == '\0')
		return pstrdup(key->version);
	return psprintf("%s/%s", key->api_group, key->version);
}

char *
key_display(const ResourceKey *key)
{
	if (key->namespace == NULL)
		return psprintf("%s %s", key->kind, key->name);
	return psprintf("%s %s/%s", key->kind, key->namespace, key->name);
}

bool
key_equals(const ResourceKey *a, const ResourceKey *b)
{
	if ((a->namespace == NULL) != (b->namespace == NULL))
		return false;
	return strcmp(a->name, b->name) == 0 &&
		(a->namespace == NULL || strcmp(a->namespace, b->namespace) == 0) &&
		strcmp(a->kind, b->kind) == 0 &&
		strcmp(a->version, b->version) == 0 &&
		strcmp(a->api_group, b->api_group) == 0;
}

uint64
key_hash(const ResourceKey *key, uint64 seed)
{
	const char *parts[] = {key->api_group, key->version, key->kind, key->namespace, key->name};
	uint64		hash = seed;

	for (int i = 0; i < lengthof(parts); i++)
	{
		const char *part = parts[i] ? parts[i] : "";

		hash = hash_bytes_extended((const unsigned char *) part, (int) strlen(part), hash);
	}
	return hash;
}
