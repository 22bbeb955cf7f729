/*-------------------------------------------------------------------------
 *
 * resource_row.c
 *	  Whether the columns of a row of store.resources agree with its object.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/resources/resource_row.h"

#include "base/compat.h"
#include "kube/owners.h"
#include "kube/resource.h"
#include "utils/builtins.h"

/* Columns of store.resources. */
#define RESOURCES_OBJECT	5
#define RESOURCES_LABELS	10
#define RESOURCES_OWNERS	12

static bool
is_equal(Datum value, bool isnull, const char *string)
{
	if (isnull || string == NULL)
		return isnull && string == NULL;
	return strcmp(TextDatumGetCString(value), string) == 0;
}

static bool
is_same(Datum value, bool isnull, const Jsonb *wanted)
{
	Jsonb	   *stored;

	if (isnull || wanted == NULL)
		return isnull && wanted == NULL;
	stored = DatumGetJsonbP(value);
	return VARSIZE(stored) == VARSIZE(wanted) && memcmp(stored, wanted, VARSIZE(wanted)) == 0;
}

bool
resource_row_fits_object(const Datum *values, const bool *isnull)
{
	Jsonb	   *object = DatumGetJsonbP(values[RESOURCES_OBJECT]);
	ResourceKey key;
	ObjectError error;

	if (!object_identify(object, &key, &error))
		return false;
	return is_equal(values[0], isnull[0], key.api_group) &&
		is_equal(values[1], isnull[1], key.version) &&
		is_equal(values[2], isnull[2], key.kind) &&
		is_equal(values[3], isnull[3], key.namespace) &&
		is_equal(values[4], isnull[4], key.name) &&
		is_same(values[RESOURCES_LABELS], isnull[RESOURCES_LABELS], object_labels(object)) &&
		is_same(values[RESOURCES_OWNERS], isnull[RESOURCES_OWNERS], object_owners(object));
}
