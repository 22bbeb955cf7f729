/*-------------------------------------------------------------------------
 *
 * field.c
 *	  store.field(), the expression of field indexes.
 *
 * An index on "object #>> path" would have two faults.  The operator is not leakproof,
 * so the planner would not use the index under row security.  And any writer could
 * take the index out of service with a value that is too long for a B-tree.
 *
 * store.field() is declared LEAKPROOF, so it must not raise an error for any argument.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/read/field.h"

#include "catalog/pg_type.h"
#include "base/compat.h"
#include "base/release.h"
#include "parser/parse_func.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/jsonb.h"

STORE_FUNCTION(store_field);

/* Existing indexes depend on this value. */
#define MAX_FIELD_BYTES 1024

Datum
store_field(PG_FUNCTION_ARGS)
{
	Jsonb	   *object = PG_GETARG_JSONB_P(0);
	ArrayType  *path = PG_GETARG_ARRAYTYPE_P(1);
	Datum	   *steps;
	int			n_steps;
	Datum		value;
	bool		missing;

	if (array_contains_nulls(path))
		PG_RETURN_NULL();
	deconstruct_array(path, TEXTOID, -1, false, TYPALIGN_INT, &steps, NULL, &n_steps);

	/* The text of a container could exceed the allocation limit, so look at the type first. */
	value = jsonb_get_element(object, steps, n_steps, &missing, false);
	if (!missing && !JB_ROOT_IS_SCALAR(DatumGetJsonbP(value)))
		PG_RETURN_NULL();

	value = jsonb_get_element(object, steps, n_steps, &missing, true);
	if (missing)
		PG_RETURN_TEXT_P(cstring_to_text(""));
	if (VARSIZE_ANY_EXHDR(DatumGetPointer(value)) > MAX_FIELD_BYTES)
		PG_RETURN_NULL();
	PG_RETURN_DATUM(value);
}

bool
field_can_match(const char *value)
{
	Oid			any_arguments = InvalidOid;
	Oid			function;

	if (value[0] == '{' || value[0] == '[' || strlen(value) > MAX_FIELD_BYTES)
		return false;

	/* A role may have been granted store.list() without store.grant_read(). */
	function = LookupFuncName(list_make2(makeString(STORE_SCHEMA), makeString("field")),
							  -1, &any_arguments, false);
	return DatumGetBool(DirectFunctionCall2(has_function_privilege_id, ObjectIdGetDatum(function),
											CStringGetTextDatum("EXECUTE")));
}
