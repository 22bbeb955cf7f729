/*-------------------------------------------------------------------------
 *
 * kinds.c
 *	  Which group a kind is of, if a call does not say.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/kinds.h"
#include "api/objects.h"
#include "api/statement_snapshot.h"

#include "catalog/pg_authid.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "kube/builtin_schema.h"
#include "kube/resource.h"
#include "kube/schema.h"
#include "state/table/table_writer.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

/* What to look for: all of a kind, or a part of it. */
typedef enum KindPart
{
	PART_ALL,
	PART_NAMESPACE,
	PART_RESOURCE,
	PART_CLUSTER_SCOPED,		/* a resource without a namespace */
	N_PARTS
} KindPart;

static const char *const part_conditions[N_PARTS] = {
	[PART_ALL] = "",
	[PART_NAMESPACE] = " AND namespace OPERATOR(pg_catalog.=) $2",
	[PART_RESOURCE] = " AND namespace OPERATOR(pg_catalog.=) $2 AND name OPERATOR(pg_catalog.=) $3",
	[PART_CLUSTER_SCOPED] = " AND namespace IS NULL AND name OPERATOR(pg_catalog.=) $3"
};

/*
 * The groups and versions that have a kind, $1.  The index begins with them, and there are
 * few, so the query goes from one to the next and looks for the kind in each.
 */
#define TYPE_ORDER \
	" ORDER BY api_group USING OPERATOR(pg_catalog.<), version USING OPERATOR(pg_catalog.<)"
#define TYPES_QUERY \
	"WITH RECURSIVE type AS (" \
	"(SELECT api_group, version FROM store.resources" TYPE_ORDER " LIMIT 1)" \
	" UNION ALL SELECT next.api_group, next.version FROM type, LATERAL" \
	" (SELECT api_group, version FROM store.resources WHERE ROW(api_group, version)" \
	" OPERATOR(pg_catalog.>) ROW(type.api_group, type.version)" TYPE_ORDER " LIMIT 1) AS next)" \
	" SELECT api_group, version FROM type WHERE EXISTS (SELECT FROM store.resources AS r" \
	" WHERE r.api_group OPERATOR(pg_catalog.=) type.api_group" \
	" AND r.version OPERATOR(pg_catalog.=) type.version" \
	" AND kind OPERATOR(pg_catalog.=) $1%1$s)"
#define OBJECT_TYPES_QUERY \
	TYPES_QUERY " UNION SELECT api_group, kind_version FROM store.keys" \
	" WHERE kind OPERATOR(pg_catalog.=) $1%1$s"
#define PAST_TYPES_QUERY \
	"SELECT DISTINCT api_group, version FROM store.events" \
	" WHERE kind OPERATOR(pg_catalog.=) $1%1$s"

/* Of what is registered, "KIND.VERSION.GROUP", the version in which objects are stored. */
#define REGISTERED_TYPES_QUERY \
	"SELECT object OPERATOR(pg_catalog.#>>) '{spec,apiVersion}', NULL FROM store.resources" \
	" WHERE api_group OPERATOR(pg_catalog.=) '" SCHEMA_API_GROUP "'" \
	" AND version OPERATOR(pg_catalog.=) '" SCHEMA_VERSION "'" \
	" AND kind OPERATOR(pg_catalog.=) '" SCHEMA_KIND "' AND namespace IS NULL" \
	" AND name OPERATOR(pg_catalog.>) ($1 OPERATOR(pg_catalog.||) '.')" \
	" AND name OPERATOR(pg_catalog.<) ($1 OPERATOR(pg_catalog.||) '/')" \
	" AND NOT object OPERATOR(pg_catalog.@>) '{\"spec\": {\"storage\": false}}'%1$s"

enum
{
	TYPES, OBJECT_TYPES, PAST_TYPES, REGISTERED_TYPES, N_SOURCES
};

static const char *const queries[N_SOURCES] = {
	[TYPES] = TYPES_QUERY, [OBJECT_TYPES] = OBJECT_TYPES_QUERY, [PAST_TYPES] = PAST_TYPES_QUERY,
	[REGISTERED_TYPES] = REGISTERED_TYPES_QUERY
};

static SPIPlanPtr
prepare(int source, KindPart part)
{
	static SPIPlanPtr plans[N_SOURCES][N_PARTS];
	SPIPlanPtr *plan = &plans[source][part];
	Oid			types[] = {TEXTOID, TEXTOID, TEXTOID};

	if (*plan == NULL)
	{
		*plan = SPI_prepare(psprintf(queries[source], part_conditions[part]), lengthof(types),
							types);
		if (*plan == NULL || SPI_keepplan(*plan) != 0)
			elog(ERROR, "could not prepare a query on the store");
	}
	return *plan;
}

/* Return the keys, with group and version, of what has the kind of "key", as the role may see it. */
static List *
find_types(const ResourceKey *key, KindPart part, int source)
{
	Datum		values[] = {
		CStringGetTextDatum(key->kind),
		CStringGetTextDatum(key->namespace ? key->namespace : ""),
		CStringGetTextDatum(key->name ? key->name : "")
	};
	MemoryContext caller = CurrentMemoryContext;
	List	   *types = NIL;
	StatementScope scope;
	LimitedLookup lookup;
	int			level;

	api_begin_lookup(&lookup);

	/* the call may wait, and must hold no lock on keys or the history then */
	statement_enter(&scope);
	level = api_open_queries();
	/* a plan that was made when the table was small would read all of it later */
	(void) set_config_option("enable_seqscan", "off", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	if (SPI_execute_snapshot(prepare(source, part), values, NULL, GetLatestSnapshot(),
							 InvalidSnapshot, true, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the store");
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		MemoryContext inner = MemoryContextSwitchTo(caller);
		ResourceKey *type = palloc0(sizeof(ResourceKey));

		type->api_group = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1);
		type->version = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 2);
		if (source == REGISTERED_TYPES)
			key_from_arguments(type->api_group, key->kind, NULL, "any", type);
		types = lappend(types, type);
		MemoryContextSwitchTo(inner);
	}
	api_close_queries(level);
	statement_leave(&scope);
	api_end_lookup(&lookup);
	return types;
}

static bool
same_type(const ResourceKey *a, const ResourceKey *b)
{
	return strcmp(a->api_group, b->api_group) == 0 && strcmp(a->version, b->version) == 0;
}

/* Add those of another list that are not there yet. */
static List *
add_types(List *types, List *others)
{
	ListCell   *lc;

	foreach(lc, others)
	{
		bool		found = false;
		ListCell   *known;

		foreach(known, types)
			found = found || same_type(lfirst(known), lfirst(lc));
		if (!found)
			types = lappend(types, lfirst(lc));
	}
	return types;
}

/* List them for people; without one, if it is not NULL. */
static char *
list_types(List *types, const ResourceKey *except)
{
	StringInfoData text;
	ListCell   *lc;

	initStringInfo(&text);
	foreach(lc, types)
	{
		const ResourceKey *type = lfirst(lc);

		if (except == NULL || !same_type(type, except))
			appendStringInfo(&text, "%s%s", text.len > 0 ? ", " : "", key_api_version(type));
	}
	return text.data;
}

static bool
may_read(const char *table)
{
	return pg_class_aclcheck(table_oid(table), GetUserId(), ACL_SELECT) == ACLCHECK_OK;
}

/* Find out of which group a kind is that is not Kubernetes' own; NULL: nothing is of it. */
static char *
find_api_version(const ResourceKey *key, KindUse use, const char *origin)
{
	List	   *types;

	if (use == KIND_WATCHED && !may_read("resources"))
		return NULL;			/* who may read the history can watch it all the same */
	if (!may_read("resources"))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("argument \"api_version\" must be given for kind %s", key->kind),
				 errdetail("The current role may not read store.resources to look up the API "
						   "group.")));
	if (use == KIND_WRITTEN)
		(void) api_barrier();
	else if (use != KIND_WATCHED)
		api_begin_read();
	types = find_types(key, PART_ALL, objects_are_wanted(origin) ? OBJECT_TYPES : TYPES);
	types = add_types(types, find_types(key, PART_ALL, REGISTERED_TYPES));
	if (types == NIL && use == KIND_READ_PAST && may_read("events"))
		types = find_types(key, PART_ALL, PAST_TYPES);
	if (list_length(types) > 1)
		ereport(ERROR,
				(errcode(ERRCODE_CARDINALITY_VIOLATION),
				 errmsg("kind %s is ambiguous", key->kind),
				 errdetail("It exists in %s.", list_types(types, NULL)),
				 errhint("Specify the argument \"api_version\".")));
	return types == NIL ? NULL : key_api_version(linitial(types));
}

/*
 * Return any apiVersion in which a kind is registered or stored, or NULL.  Policies are
 * bypassed: a role that is limited to this kind cannot read its registration.
 */
static char *
any_api_version(const char *kind, const char *origin, bool may_wait)
{
	ResourceKey key = {.kind = kind};
	List	   *types;
	Oid			user;
	int			security;

	GetUserIdAndSecContext(&user, &security);
	SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, security | SECURITY_LOCAL_USERID_CHANGE);
	types = find_types(&key, PART_ALL, REGISTERED_TYPES);
	if (types == NIL)
	{
		if (may_wait)
			api_begin_read();	/* this member may lag behind the registration */
		types = add_types(find_types(&key, PART_ALL, REGISTERED_TYPES),
						  find_types(&key, PART_ALL,
									 objects_are_wanted(origin) ? OBJECT_TYPES : TYPES));
	}
	SetUserIdAndSecContext(user, security);
	return types == NIL ? NULL : key_api_version(linitial(types));
}

bool
kind_is_known(const char *kind)
{
	return any_api_version(kind, NULL, false) != NULL;
}

void
kind_key(const char *api_version, const char *kind, const char *namespace, const char *name,
		 KindUse use, const char *origin, ResourceKey *key)
{
	const char *fallback = kind_needs_definition(kind) ? any_api_version(kind, origin, true) : "v1";

	if (fallback == NULL)
	{
		/* a mistake like "pods"; the core group refuses it with a hint */
		if (api_version != NULL)
			key_from_arguments(api_version, kind, namespace, name, key);
		api_version = "v1";
	}
	if (api_version == NULL)
		api_version = builtin_api_version(kind);
	key_from_arguments(api_version ? api_version : fallback, kind, namespace, name, key);
	if (api_version != NULL)
		return;
	api_version = find_api_version(key, use, origin);
	if (api_version != NULL)
		key_from_arguments(api_version, kind, namespace, name, key);
}

static KindPart
part_of(const ResourceKey *key)
{
	return key->name == NULL ? (key->namespace ? PART_NAMESPACE : PART_ALL) :
		key->namespace ? PART_RESOURCE : PART_CLUSTER_SCOPED;
}

void
kind_tell_others(const ResourceKey *key, const char *origin)
{
	KindPart	part = part_of(key);
	char	   *others;

	if (!may_read("resources"))
		return;
	others = list_types(find_types(key, part, objects_are_wanted(origin) ? OBJECT_TYPES : TYPES),
						key);
	if (others[0] != '\0')
		ereport(NOTICE,
				(errmsg("there is no %s of %s", key->name ? key_display(key) : key->kind,
						key_api_version(key)),
				 errhint("The kind exists in %s. To use that, specify the argument "
						 "\"api_version\".",
						 others)));
}
