/*-------------------------------------------------------------------------
 *
 * definition.c
 *	  What is registered for a kind: its CustomResourceDefinition and admission function.
 *
 * Each session caches what it has looked up, until the apply worker reports a
 * change to any registration.  As in Kubernetes, a new default does not rewrite
 * stored objects; it is added when they are read, and stored with their next write.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/definition.h"

#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "api/api.h"
#include "api/lookup.h"
#include "kube/openapi.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "kube/schema.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"

static MemoryContext cache_context = NULL;
static HTAB *cache;

/* A standby has no apply worker to report registrations, so any replayed record may be one. */
static uint64
last_registration(void)
{
	return RecoveryInProgress() ? GetXLogReplayRecPtr(NULL) :
		pg_atomic_read_u64(&progress->registered_index);
}

/* Return the cache, empty if anything was registered or given up since the last call. */
static HTAB *
open_cache(void)
{
	static uint64 as_of = 0;
	static uint64 epoch = 0;
	HASHCTL		control = {.keysize = KIND_NAME_SIZE, .entrysize = sizeof(KindRules)};
	uint64		newest = last_registration();

	if (cache_context != NULL && as_of == newest &&
		epoch == pg_atomic_read_u64(&progress->epoch))
		return cache;
	pg_read_barrier();
	/* an admission function may write, too, while its caller still uses the old cache */
	if (cache_context != NULL)
		MemoryContextSetParent(cache_context, CurTransactionContext);
	cache_context = NULL;
	control.hcxt = AllocSetContextCreate(TopMemoryContext, "store admission",
										 ALLOCSET_DEFAULT_SIZES);
	cache = hash_create("store admission", 64, &control, HASH_ELEM | HASH_STRINGS | HASH_CONTEXT);
	cache_context = control.hcxt;
	as_of = newest;
	epoch = pg_atomic_read_u64(&progress->epoch);
	return cache;
}

/* Return a copy of a member that is a string, or NULL. */
static char *
member_text(JsonbContainer *object, const char *name)
{
	JsonbValue	value;

	if (!member_value(object, name, &value) || value.type != jbvString)
		return NULL;
	return pnstrdup(value.val.string.val, value.val.string.len);
}

static char *
spec_text(Jsonb *resource, const char *name)
{
	return resource != NULL ? member_text(member_object(&resource->root, "spec"), name) : NULL;
}

/* Find what the definition says of a version: member "versions" of its spec. */
static void
read_version(KindRules *rules, const char *version)
{
	JsonbContainer *spec = member_object(&rules->definition->root, "spec");
	JsonbValue	value;
	JsonbValue	versions;

	if (!member_value(spec, "versions", &versions) || !value_is_array(&versions))
		return;
	rules->is_cluster_scoped = member_is(spec, "scope", "Cluster");
	array_open(versions.val.binary.data, &versions);
	for (int i = 0; i < versions.val.array.nElems; i++)
	{
		const JsonbValue *element = &versions.val.array.elems[i];
		JsonbContainer *members = value_is_object(element) ? element->val.binary.data : NULL;

		if (!member_is(members, "name", version))
			continue;
		rules->is_served = member_true(members, "served");
		rules->has_status = member_value(member_object(members, "subresources"), "status", &value);
		rules->schema = member_object(member_object(members, "schema"), "openAPIV3Schema");
	}
}

void
admission_key(const ResourceKey *key, ResourceKey *of_admission)
{
	memset(of_admission, 0, sizeof(*of_admission));
	of_admission->api_group = SCHEMA_API_GROUP;
	of_admission->version = SCHEMA_VERSION;
	of_admission->kind = ADMISSION_KIND;
	of_admission->name = schema_name(key);
}

/* Return an apiVersion in which the kind has an admission function, or NULL. */
static char *
find_admitted_version(const ResourceKey *key)
{
	ResourceKey place;
	ListCell   *cell;

	admission_key(key, &place);
	foreach(cell, api_stored_kind(&place))
	{
		JsonbContainer *spec = member_object(&((Jsonb *) lfirst(cell))->root, "spec");
		char	   *api_version = member_text(spec, "apiVersion");
		char	   *slash = api_version != NULL ? strchr(api_version, '/') : NULL;

		if (api_version != NULL && member_is(spec, "kind", key->kind) &&
			strcmp(slash ? pnstrdup(api_version, slash - api_version) : "", key->api_group) == 0)
			return api_version;
	}
	return NULL;
}

static void
load_rules(KindRules *rules, const ResourceKey *key)
{
	ResourceKey definition = {
		.api_group = DEFINITION_GROUP, .version = "v1", .kind = DEFINITION_KIND
	};
	ResourceKey place;

	admission_key(key, &place);
	rules->function = spec_text(api_stored(&place), "function");
	if (schema_key(key, &place))
		definition.name = spec_text(api_stored(&place), "definition");
	if (definition.name != NULL)
		rules->definition = api_stored(&definition);
	if (rules->definition != NULL)
		read_version(rules, key->version);
	if (rules->schema != NULL)
		rules->defaults = openapi_defaults(rules->schema);
	if (rules->definition == NULL && rules->function == NULL)
		rules->admitted_version = find_admitted_version(key);
}

const KindRules *
definition_find(const ResourceKey *key)
{
	static const KindRules none;
	char	   *name;
	HTAB	   *known;
	KindRules	rules = {.definition = NULL};
	KindRules  *found;
	MemoryContext caller;

	/* then a write looks into no table, and waits for no lock of others on it */
	if (last_registration() == 0)
		return &none;
	name = schema_name(key);
	known = open_cache();
	if (strlen(name) >= KIND_NAME_SIZE)
		return &none;
	found = hash_search(known, name, HASH_FIND, NULL);
	if (found == NULL)
	{
		LimitedLookup lookup;

		api_begin_lookup(&lookup);
		caller = MemoryContextSwitchTo(cache_context);
		load_rules(&rules, key);
		MemoryContextSwitchTo(caller);
		api_end_lookup(&lookup);
		strlcpy(rules.name, name, KIND_NAME_SIZE);
		found = hash_search(known, name, HASH_ENTER, NULL);
		*found = rules;
	}
	pfree(name);
	return found;
}

Jsonb *
definition_add_defaults(const ResourceKey *key, Jsonb *object)
{
	Jsonb	   *defaults = object != NULL ? definition_find(key)->defaults : NULL;

	return defaults != NULL ? openapi_add_defaults(defaults, object) : object;
}

void
definition_add_defaults_to_rows(const ResourceKey *key, ReturnSetInfo *result)
{
	Tuplestorestate *rows = result->setResult;
	Jsonb	   *defaults = tuplestore_tuple_count(rows) > 0 ? definition_find(key)->defaults : NULL;
	TupleTableSlot *slot;
	MemoryContext caller;
	MemoryContext scratch;

	if (defaults == NULL)
		return;
	caller = MemoryContextSwitchTo(result->econtext->ecxt_per_query_memory);
	result->setResult = tuplestore_begin_heap((result->allowedModes & SFRM_Materialize_Random) != 0,
											  false, work_mem);
	MemoryContextSwitchTo(caller);
	slot = MakeSingleTupleTableSlot(result->setDesc, &TTSOpsMinimalTuple);
	scratch = AllocSetContextCreate(caller, "store defaults", ALLOCSET_DEFAULT_SIZES);
	while (tuplestore_gettupleslot(rows, true, false, slot))
	{
		bool		isnull;
		Datum		object = slot_getattr(slot, 1, &isnull);

		MemoryContextSwitchTo(scratch);
		object = JsonbPGetDatum(openapi_add_defaults(defaults, DatumGetJsonbP(object)));
		tuplestore_putvalues(result->setResult, result->setDesc, &object, &isnull);
		MemoryContextSwitchTo(caller);
		MemoryContextReset(scratch);
	}
	MemoryContextDelete(scratch);
	ExecDropSingleTupleTableSlot(slot);
	tuplestore_end(rows);
}

void
definition_notice_unregistered(const ResourceKey *key, Jsonb *object)
{
	JsonbContainer *spec;
	JsonbIterator *it;
	JsonbValue	value;
	ResourceKey kind = {0};

	if (strcmp(key->kind, DEFINITION_KIND) != 0 || strcmp(key->api_group, DEFINITION_GROUP) != 0 ||
		!JB_ROOT_IS_OBJECT(object))
		return;
	spec = member_object(&object->root, "spec");
	kind.api_group = member_text(spec, "group");
	kind.kind = member_text(member_object(spec, "names"), "kind");
	if (kind.api_group == NULL || kind.kind == NULL || !member_value(spec, "versions", &value) ||
		!value_is_array(&value))
		return;
	it = JsonbIteratorInit(value.val.binary.data);
	while (array_next(&it, &value))
	{
		kind.version = value_is_object(&value) ? member_text(value.val.binary.data, "name") : NULL;
		if (kind.version == NULL || definition_find(&kind)->definition != NULL)
			continue;
		ereport(NOTICE,
				(errmsg("%s is stored but not registered", key_display(key)),
				 errdetail("Objects of kind %s in %s are not validated or defaulted.", kind.kind,
						   key_api_version(&kind)),
				 errhint("Pass the definition to store.register().")));
		return;
	}
}
