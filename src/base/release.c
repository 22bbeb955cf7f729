/*-------------------------------------------------------------------------
 *
 * release.c
 *	  Which release's SQL objects are installed in this database.
 *
 * Changes to pg_extension send no invalidation in older PostgreSQL versions.  Creating,
 * updating or dropping the extension always changes pg_proc, so the cache follows that.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/release.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/pg_extension.h"
#include "commands/extension.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

static uint64 invalidations = 0;	/* 0: the callbacks are not registered yet */
static Release cached_release;
static Oid	cached_schema;

ReleaseSchema release_schema_cache;

char *
release_installed_name(void)
{
	Relation	extensions = table_open(ExtensionRelationId, AccessShareLock);
	char	   *release = NULL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_extension_extname, BTEqualStrategyNumber, F_NAMEEQ,
				CStringGetDatum("store"));
	scan = systable_beginscan(extensions, ExtensionNameIndexId, true, NULL, 1, &key);
	tuple = systable_getnext(scan);
	if (HeapTupleIsValid(tuple))
	{
		bool		isnull;
		Datum		value = heap_getattr(tuple, Anum_pg_extension_extversion,
										 RelationGetDescr(extensions), &isnull);

		if (!isnull)
			release = TextDatumGetCString(value);
	}
	systable_endscan(scan);
	table_close(extensions, AccessShareLock);
	return release;
}

static Release
identify_release(void)
{
	char	   *name = release_installed_name();

	if (name == NULL)
		return RELEASE_NONE;
	if (strcmp(name, "0.5") == 0)
		return RELEASE_0_5;
	if (strcmp(name, "0.4") == 0)
		return RELEASE_0_4;
	return strlen(name) == 3 && strcmp(name, "0.4") < 0 ? RELEASE_OLDER : RELEASE_UNKNOWN;
}

static void
count_invalidation(Datum arg, int cache, uint32 hash)
{
	invalidations++;
	release_schema_cache.is_known = false;
}

static void
refresh_cache(void)
{
	static uint64 cached_at = 0;

	if (invalidations == 0)
	{
		CacheRegisterSyscacheCallback(PROCOID, count_invalidation, (Datum) 0);
		CacheRegisterSyscacheCallback(NAMESPACEOID, count_invalidation, (Datum) 0);
		invalidations = 1;
	}
	if (cached_at != invalidations || creating_extension)
	{
		/* Reading the catalog can itself process invalidations. */
		uint64		before = invalidations;

		cached_release = identify_release();
		cached_schema = get_namespace_oid(STORE_SCHEMA, true);
		cached_at = creating_extension ? 0 : before;
	}
}

Release
release_installed(void)
{
	refresh_cache();
	return cached_release;
}

Oid
release_find_schema(void)
{
	uint64		before = invalidations;

	refresh_cache();
	release_schema_cache = (ReleaseSchema) {
		.is_known = before == invalidations && !creating_extension,
		.oid = cached_release != RELEASE_NONE ? cached_schema : InvalidOid
	};
	return release_schema_cache.oid;
}

bool
release_owns_schema(Oid schema)
{
	refresh_cache();
	return OidIsValid(schema) && schema == cached_schema && cached_release != RELEASE_NONE;
}

bool
release_owns_relation(Oid relation, const char *name)
{
	Oid			schema = get_rel_namespace(relation);

	return release_owns_schema(schema) && relation == get_relname_relid(name, schema);
}

const char *
release_unsupported(const char **hint)
{
	Release		release = release_installed();

	if (release == RELEASE_OLDER)
	{
		*hint = MIGRATION_HINT;
		return "the SQL objects of extension \"store\" predate release 0.4 and must be migrated";
	}
	if (release == RELEASE_UNKNOWN)
	{
		*hint = "Install the library that matches the SQL objects, and restart the server.";
		return "the SQL objects of extension \"store\" are not supported by library version " STORE_RELEASE;
	}
	return NULL;
}
