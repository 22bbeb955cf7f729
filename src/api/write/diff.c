/*-------------------------------------------------------------------------
 *
 * diff.c
 *	  store.diff()
 *
 * A diff does in the session what the state machine would do with an apply, on
 * the resource as the caller may read it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/write/admission.h"
#include "api/api.h"
#include "api/write/builtin_validation.h"
#include "api/definition.h"
#include "api/lookup.h"
#include "api/objects.h"
#include "api/row_builder.h"
#include "api/write/write.h"

#include "kube/server_side_apply.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "kube/jsonb_object.h"
#include "funcapi.h"
#include "kube/resource.h"
#include "kube/schema.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "kube/work.h"

STORE_FUNCTION(store_diff);

static Datum
text_array(char **strings, int n)
{
	Datum	   *texts = palloc(sizeof(Datum) * Max(n, 1));

	for (int i = 0; i < n; i++)
		texts[i] = CStringGetTextDatum(strings[i]);
	return PointerGetDatum(construct_array(texts, n, TEXTOID, -1, false, TYPALIGN_INT));
}

static void
put_change(FunctionCallInfo fcinfo, const ApplyChange *change)
{
	Row			row = {0};

	row_put(&row, CStringGetTextDatum(change->path), false);
	row_put_jsonb(&row, change->before);
	row_put_jsonb(&row, change->after);
	row_put(&row, text_array(change->owners, change->n_owners), false);
	row_store(fcinfo, &row);
}

Datum
store_diff(PG_FUNCTION_ARGS)
{
	static const char *const preconditions[] = {"uid", "resourceVersion"};
	Command		command = {.op = COMMAND_PATCH, .patch_type = PATCH_APPLY, .force = true};
	ResourceKey of_schema;
	Schema		schema;
	FieldWriter writer = {.schema = &schema};
	ApplyChange *volatile changes = NULL;
	Jsonb	   *result;
	Jsonb	   *registered = NULL;
	Jsonb	   *current;
	int			n_changes;

	if (store_read_consistency != READ_LOCAL)
		api_check_member("store.diff()");
	api_apply_argument(fcinfo, &command);
	api_manager_arguments(fcinfo, 1, 2, &command);
	api_check_argument(fcinfo, 1, "field_manager");

	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	current = definition_add_defaults(&command.key, api_get(&command.key));
	if (current == NULL)
		objects_check_dry_run(&command.key);
	builtin_validate(&command);
	command.body = object_without(command.body, preconditions, lengthof(preconditions));
	result = admission_preview(&command, current);
	if (schema_key(&command.key, &of_schema))
		registered = api_stored(&of_schema);
	(void) schema_open(&command.key, registered, &schema);
	schema.client_side = command.client_side;
	writer.manager = command.manager;
	writer.subresource = command.subresource;
	work_begin();
	PG_TRY();
	{
		work.limited = true;
		changes = apply_diff(current, result, &writer, &n_changes);
	}
	PG_FINALLY();
	{
		work.limited = false;
	}
	PG_END_TRY();
	for (int i = 0; i < n_changes; i++)
		put_change(fcinfo, &changes[i]);
	return (Datum) 0;
}
