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
#include "common/release.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/pg_extension.h"
#include "commands/extension.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/rel.h"
#include "utils/syscache.h"

static uint64 invalidations = 0;	/* 0: the callback is not registered yet */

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
	if (strcmp(name, "0.2") == 0)
		return RELEASE_0_2;
	if (strcmp(name, "0.1") != 0)
		return RELEASE_UNKNOWN;
	return OidIsValid(get_namespace_oid(STORE_INTERNAL_SCHEMA, true)) ?
		RELEASE_0_1 : RELEASE_PREVIEW;
}

static void
count_invalidation(Datum arg, int cache, uint32 hash)
{
	invalidations++;
}

Release
release_installed(void)
{
	static Release release;
	static uint64 cached_at = 0;

	if (invalidations == 0)
	{
		CacheRegisterSyscacheCallback(PROCOID, count_invalidation, (Datum) 0);
		invalidations = 1;
	}
	if (cached_at != invalidations || creating_extension)
	{
		/* Reading the catalog can itself process invalidations. */
		uint64		before = invalidations;

		release = identify_release();
		cached_at = creating_extension ? 0 : before;
	}
	return release;
}
