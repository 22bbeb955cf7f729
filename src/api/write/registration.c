/*-------------------------------------------------------------------------
 *
 * registration.c
 *	  store.register(), admit(), register_schema(): what is known of a kind.
 *
 * What the rules have to know of a kind is put like any other resource (schema.h).  Of its
 * schema only the part is kept there that says how to merge: the rest would be read again
 * with every patch.  What sessions judge objects by is in the CustomResourceDefinition, which
 * the same resource names (admission.h).
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/write/admission.h"
#include "api/api.h"
#include "api/definition.h"
#include "api/kinds.h"
#include "api/objects.h"
#include "kube/structural_schema.h"
#include "api/write/write.h"

#include "base/compat.h"
#include "kube/openapi.h"
#include "miscadmin.h"
#include "kube/resource.h"
#include "kube/schema.h"
#include "state/access/row_policy.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

STORE_FUNCTION(store_register);
STORE_FUNCTION(store_admit);
STORE_FUNCTION(store_register_schema);

/* Begin the spec of a resource that is about a kind. */
static void
begin_spec(const ResourceKey *kind, Fields *spec)
{
	fields_init(spec, 5);
	fields_set_string(spec, "kind", kind->kind);
	fields_set_string(spec, "apiVersion", key_api_version(kind));
}

/* Make the command that puts a resource with this key and spec. */
static Command
put_of(const ResourceKey *key, const Fields *spec)
{
	Command		command = {.op = COMMAND_PUT, .reason = REASON_OPERATOR, .key = *key};
	Fields		root;
	Fields		metadata;
	JsonbValue	value;

	fields_init(&root, 4);
	fields_set_string(&root, "apiVersion", key_api_version(key));
	fields_set_string(&root, "kind", key->kind);
	fields_init(&metadata, 1);
	fields_set_string(&metadata, "name", key->name);
	fields_value(&metadata, &value);
	fields_set(&root, "metadata", &value);
	fields_value(spec, &value);
	fields_set(&root, "spec", &value);
	command.body = fields_close(&root, 1024);
	object_check(command.body, &command.key);
	return command;
}

/*
 * Make the command that registers the schema of a kind; definition: the name of the
 * CustomResourceDefinition that it is from, NULL if it is from none.
 */
static Command
schema_command(const ResourceKey *kind, Jsonb *openapi, const char *definition, bool is_storage)
{
	ResourceKey of_schema;
	Fields		spec;
	JsonbValue	value;
	ObjectError error;
	Jsonb	   *reduced;

	if (!schema_key(kind, &of_schema))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the schema of %s of %s is built in", kind->kind, key_api_version(kind))));
	patch_check(openapi, PATCH_STRATEGIC);	/* depth, and that it is an object */
	reduced = schema_reduce(openapi, &error);
	if (reduced == NULL)
		object_raise(&error);

	begin_spec(kind, &spec);
	JsonbToJsonbValue(reduced, &value);
	fields_set(&spec, "openAPIV3Schema", &value);
	if (definition != NULL)
	{
		fields_set_string(&spec, "definition", definition);
		value.type = jbvBool;
		value.val.boolean = is_storage;
		fields_set(&spec, "storage", &value);
	}
	return put_of(&of_schema, &spec);
}

Datum
store_register_schema(PG_FUNCTION_ARGS)
{
	Command		command;
	char	   *kind;
	char	   *api_version;
	Jsonb	   *openapi;
	ResourceKey key;

	api_check_write("store.register_schema()");
	kind = api_text_argument(fcinfo, 0, "kind");
	api_version = api_text_argument(fcinfo, 1, "api_version");
	openapi = api_body_argument(fcinfo, 2, "openapi");
	key_from_arguments(api_version, kind, NULL, "any", &key);
	command = schema_command(&key, openapi, NULL, true);
	return api_perform(fcinfo, &command);
}

/* ------------------------------------------------------------------------
 * CustomResourceDefinitions
 * ------------------------------------------------------------------------
 */

#define refuse(...) \
	ereport(ERROR, \
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE), \
			 errmsg("invalid CustomResourceDefinition"), \
			 errdetail(__VA_ARGS__)))

static char *
string_at(JsonbContainer *object, const char *name, const char *path)
{
	JsonbValue	value;

	if (!member_value(object, name, &value) || value.type != jbvString)
		refuse("Field %s must be a string.", path);
	return pnstrdup(value.val.string.val, value.val.string.len);
}

static JsonbContainer *
object_at(JsonbContainer *object, const char *name, const char *path)
{
	JsonbContainer *member = member_object(object, name);

	if (member == NULL)
		refuse("Field %s must be an object.", path);
	return member;
}

/* Make the command that registers one version; report its errors, and what is not evaluated. */
static Command
version_command(const char *definition, const char *group, const char *kind,
				const JsonbValue *element, int number, Problems *ignored)
{
	char	   *path = psprintf("spec.versions[%d]", number);
	JsonbContainer *version;
	JsonbContainer *openapi;
	Fields		fields;
	ResourceKey key;
	Command		command;
	JsonbValue	root;
	Problems	problems;

	if (!value_is_object(element))
		refuse("Field %s must be an object.", path);
	version = element->val.binary.data;
	key_from_arguments(psprintf("%s/%s", group,
								string_at(version, "name", psprintf("%s.name", path))),
					   kind, NULL, "any", &key);
	openapi = object_at(object_at(version, "schema", psprintf("%s.schema", path)),
						"openAPIV3Schema", psprintf("%s.schema.openAPIV3Schema", path));
	openapi_list_ignored(openapi, ignored);

	fields_open(&fields, openapi, 0);
	command = schema_command(&key, fields_close(&fields, 1024), definition,
							 member_true(version, "storage"));
	policy_check_write(&command);

	problems_init(&problems);
	value_string(&root, "openAPIV3Schema");
	structural_schema_check(openapi, &(PathStep) {NULL, &root, 0}, &problems);
	if (problems.n > 0)
		refuse("The schema of version %s is not valid:\n%s", key.version, problems_text(&problems));
	return command;
}

/* Check what a definition says outside its schemas; commands has one for each version. */
static void
check_definition(const ResourceKey *key, JsonbContainer *spec, const Command *commands, int n)
{
	char	   *group = string_at(spec, "group", "spec.group");
	char	   *plural = string_at(member_object(spec, "names"), "plural", "spec.names.plural");
	int			n_storage = 0;

	if (strchr(group, '.') == NULL)
		refuse("Field spec.group must be a domain name with at least one dot.");
	if (strcmp(key->name, psprintf("%s.%s", plural, group)) != 0)
		refuse("Field metadata.name must be \"%s.%s\".", plural, group);
	if (!member_is(spec, "scope", "Namespaced") && !member_is(spec, "scope", "Cluster"))
		refuse("Field spec.scope must be Namespaced or Cluster.");
	for (int i = 0; i < n; i++)
	{
		CHECK_FOR_INTERRUPTS();
		n_storage += member_true(member_object(&commands[i].body->root, "spec"), "storage");
		for (int j = 0; j < i; j++)
		{
			if (key_equals(&commands[i].key, &commands[j].key))
				refuse("Field spec.versions[%d].name must be unique.", i);
		}
	}
	if (n_storage != 1)
		refuse("Field spec.versions must have exactly one storage version.");
}

Datum
store_register(PG_FUNCTION_ARGS)
{
	Command		command = {.op = COMMAND_PUT, .reason = REASON_OPERATOR};
	JsonbContainer *spec;
	char	   *group;
	char	   *kind;
	JsonbValue	versions;
	Problems	ignored;
	Command    *commands;
	Answer		answer;

	api_check_write("store.register()");
	command.body = api_body_argument(fcinfo, 0, "definition");
	object_check(command.body, &command.key);
	if (strcmp(command.key.kind, DEFINITION_KIND) != 0 ||
		strcmp(key_api_version(&command.key), DEFINITION_GROUP "/v1") != 0)
		refuse("It is a %s of %s, and not a " DEFINITION_KIND " of " DEFINITION_GROUP "/v1.",
			   command.key.kind, key_api_version(&command.key));
	/* like Kubernetes, ignore the namespace that some manifests give a definition */
	command.body = object_with(command.body, "namespace", NULL);
	command.key.namespace = NULL;
	spec = object_at(&command.body->root, "spec", "spec");
	group = string_at(spec, "group", "spec.group");
	kind = string_at(object_at(spec, "names", "spec.names"), "kind", "spec.names.kind");
	if (!member_value(spec, "versions", &versions) || !value_is_array(&versions) ||
		JsonContainerSize(versions.val.binary.data) == 0)
		refuse("Field spec.versions must be an array with the versions of the kind.");

	policy_check_write(&command);
	objects_check_write(&command.key);
	problems_init(&ignored);
	array_open(versions.val.binary.data, &versions);
	commands = palloc(sizeof(Command) * versions.val.array.nElems);
	for (int i = 0; i < versions.val.array.nElems; i++)
		commands[i] = version_command(command.key.name, group, kind, &versions.val.array.elems[i],
									  i, &ignored);
	check_definition(&command.key, spec, commands, versions.val.array.nElems);
	for (int i = 0; i < versions.val.array.nElems; i++)
		api_submit(&commands[i], &answer);
	if (ignored.n > 0)
		ereport(NOTICE,
				(errmsg("parts of the schema of %s are not evaluated", kind),
				 errdetail_internal("%s", problems_text(&ignored)),
				 errhint("Use store.admit() to check them in a function.")));

	/* Only now objects are judged by it. */
	return api_perform(fcinfo, &command);
}

/* ------------------------------------------------------------------------
 * Functions that judge
 * ------------------------------------------------------------------------
 */

Datum
store_admit(PG_FUNCTION_ARGS)
{
	char	   *kind = api_text_argument(fcinfo, 0, "kind");
	char	   *function = api_optional_text(fcinfo, 1);
	ResourceKey key;
	ResourceKey place;
	Command		command = {.op = COMMAND_DELETE, .reason = REASON_OPERATOR};
	Fields		spec;
	Oid			oid;
	int			n_arguments;

	policy_check_admin("store.admit()");
	api_check_write("store.admit()");
	kind_key(api_optional_text(fcinfo, 2), kind, NULL, "any", KIND_WRITTEN, NULL, &key);
	admission_key(&key, &place);
	command.key = place;
	if (function != NULL)
	{
		oid = admission_function(function, &n_arguments);
		begin_spec(&key, &spec);
		fields_set_string(&spec, "function",
						  quote_qualified_identifier(get_namespace_name(get_func_namespace(oid)),
													 get_func_name(oid)));
		command = put_of(&place, &spec);
	}
	return api_perform(fcinfo, &command);
}
