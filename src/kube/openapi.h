/*-------------------------------------------------------------------------
 *
 * openapi.h
 *	  Completes and checks an object by the schema of a CustomResourceDefinition.
 *
 * This is what an API server does with a custom resource before it stores it: fields
 * that are missing get their defaults, nulls that may not be there go, and what is left
 * has to have the right types and values.  No part of the rules that members share: it
 * happens in the session that writes.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_OPENAPI_H
#define STORE_OPENAPI_H

#include "base/store.h"
#include "lib/stringinfo.h"
#include "kube/object_path.h"
#include "utils/jsonb.h"

/* So many problems are told; the others are counted. */
#define PROBLEMS_MAX	20

/* What is wrong, a line for each field, with its path. */
typedef struct Problems
{
	StringInfoData text;
	int			n;
	int			n_duplicates;	/* how many of them are duplicate list items */
} Problems;

extern void problems_init(Problems *problems);

/* Add one: "Field PATH WHAT.", or "The object WHAT." without a step. */
extern void problems_add(Problems *problems, const PathStep *step, const char *format, ...)
			pg_attribute_printf(3, 4);

/* Return the text, with a last line for those that were counted only. */
extern char *problems_text(Problems *problems);

/*
 * Return the object with defaults and without nulls that stand for nothing, palloc'd.
 * Fields that the schema does not know are problems, unless the stored object (NULL: there
 * is none) has them from an earlier schema: then they are left out.
 */
extern Jsonb *openapi_complete(JsonbContainer *schema, Jsonb *object, Jsonb *stored,
							   Problems *problems);

/* Reduce a schema to its defaults, for openapi_add_defaults(); NULL if it has none. */
extern Jsonb *openapi_defaults(JsonbContainer *schema);
extern Jsonb *openapi_add_defaults(Jsonb *defaults, Jsonb *object);

/*
 * Check types and values, of the whole object or only of its status.  Validation ratchets:
 * a value that the previous object (NULL: there is none) has in the same place is accepted.
 */
extern void openapi_check(JsonbContainer *schema, Jsonb *object, Jsonb *previous,
						  bool status_only, Problems *problems);

/* Check that the default of a schema, if it has one, is valid by that schema. */
extern void openapi_check_default(JsonbContainer *schema, const PathStep *step, Problems *problems);

/* Tell whether a value has a JSON Schema type; true if the type is unknown. */
extern bool openapi_has_type(const JsonbValue *value, const JsonbValue *type);

/* List what the schema demands and openapi_check() does not look at: CEL rules above all. */
extern void openapi_list_ignored(JsonbContainer *schema, Problems *problems);

#endif							/* STORE_OPENAPI_H */
