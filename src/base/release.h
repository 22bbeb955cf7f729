/*-------------------------------------------------------------------------
 *
 * release.h
 *	  Which release's SQL objects are installed in this database.
 *
 * The library is replaced before ALTER EXTENSION UPDATE runs, so it must not assume
 * that the tables and function declarations are those of its own release.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RELEASE_H
#define STORE_RELEASE_H

#include "base/store.h"

/* Supported releases come last and in order, so they can be compared with >=. */
typedef enum Release
{
	RELEASE_NONE,				/* the extension does not exist */
	RELEASE_UNKNOWN,			/* for example, newer than this library */
	RELEASE_OLDER,				/* its data must be migrated */
	RELEASE_0_4,
	RELEASE_0_5
} Release;

#define MIGRATION_HINT \
	"Stop all members, install this release on each, start them, and run ALTER EXTENSION store" \
	" UPDATE on each as a superuser."

/*
 * Return the installed release.  Requires a transaction.  The result is cached, and
 * changes when this process sees a committed ALTER EXTENSION UPDATE.
 */
extern Release release_installed(void);

/*
 * Tell whether this is schema "store", and the extension exists.  Hooks run in every database,
 * and an application may use the same names.
 */
extern bool release_owns_schema(Oid schema);

typedef struct ReleaseSchema
{
	bool		is_known;
	Oid			oid;
} ReleaseSchema;

extern ReleaseSchema release_schema_cache;
extern Oid	release_find_schema(void);

/* Return that schema, or InvalidOid.  This is inline because every query of the server asks. */
static inline Oid
release_schema(void)
{
	return likely(release_schema_cache.is_known) ? release_schema_cache.oid : release_find_schema();
}

/* Tell whether this is the extension's table or view of that name. */
extern bool release_owns_relation(Oid relation, const char *name);

/* If this library cannot serve the SQL objects, return an error message and set *hint. */
extern const char *release_unsupported(const char **hint);

/* Return pg_extension.extversion (palloc'd), or NULL without the extension. */
extern char *release_installed_name(void);

#endif							/* STORE_RELEASE_H */
