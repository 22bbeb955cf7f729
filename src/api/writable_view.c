/*-------------------------------------------------------------------------
 *
 * writable_view.c
 *	  store.writable_resources: INSERT, UPDATE and DELETE that take effect at COMMIT.
 *
 * The trigger checks each row as the corresponding function would, and adds it to the
 * pending writes.  The first write of an object requires the version that the statement
 * read.  Later ones need no precondition, because they run in the same store transaction.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/admission.h"
#include "api/api.h"
#include "api/definition.h"
#include "api/lookup.h"
#include "api/pending_writes.h"
#include "api/row_builder.h"
#include "api/write.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_proc.h"
#include "commands/trigger.h"
#include "common/compat.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "resource/owners.h"
#include "resource/resource.h"
#include "storage/row_policy.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_pending_resources);
STORE_FUNCTION(store_write_row);

#define VIEW_NAME	"writable_resources"

enum
{
	COLUMN_API_GROUP,
	COLUMN_VERSION,
	COLUMN_KIND,
	COLUMN_NAMESPACE,
	COLUMN_NAME,
	COLUMN_OBJECT,
	COLUMN_UID,
	COLUMN_CREATE_REVISION,
	COLUMN_RESOURCE_VERSION,
	COLUMN_GENERATION,
	COLUMN_LABELS,
	COLUMN_EXPIRES_AT,
	COLUMN_OWNERS,
	N_COLUMNS
};

/* ------------------------------------------------------------------------
 * Rows
 * ------------------------------------------------------------------------
 */

static Row
make_row(const ResourceKey *key, const StoredObject *stored)
{
	Jsonb	   *object = stored->object;
	bool		is_new = stored->resource_version == 0;
	Row			row = {0};

	row_put(&row, CStringGetTextDatum(key->api_group), false);
	row_put_text(&row, key->version);
	row_put_text(&row, key->kind);
	row_put_text(&row, key->namespace);
	row_put_text(&row, key->name);
	row_put_jsonb(&row, object);
	row_put(&row, UUIDPGetDatum(&stored->uid), is_new);
	row_put(&row, Int64GetDatum(stored->create_revision), is_new);
	row_put(&row, Int64GetDatum(stored->resource_version), is_new);
	row_put_bigint(&row, stored->generation);
	row_put_jsonb(&row, object != NULL ? object_labels(object) : NULL);
	row_put(&row, TimestampTzGetDatum(stored->expires_at), !stored->expires);
	row_put_jsonb(&row, object != NULL ? object_owners(object) : NULL);
	Assert(row.n == N_COLUMNS);
	return row;
}

static Row
read_row(HeapTuple tuple, TupleDesc desc)
{
	Row			row = {.n = N_COLUMNS};

	heap_deform_tuple(tuple, desc, row.values, row.isnull);
	return row;
}

static char *
text_of(const Row *row, int column)
{
	return row->isnull[column] ? NULL : TextDatumGetCString(row->values[column]);
}

static ResourceKey
key_of(const Row *row)
{
	return (ResourceKey) {
		.api_group = text_of(row, COLUMN_API_GROUP),
		.version = text_of(row, COLUMN_VERSION),
		.kind = text_of(row, COLUMN_KIND),
		.namespace = text_of(row, COLUMN_NAMESPACE),
		.name = text_of(row, COLUMN_NAME)
	};
}

/* Convert a row that comes from the table. */
static StoredObject
stored_of(const Row *row)
{
	bool		expires = !row->isnull[COLUMN_EXPIRES_AT];

	Assert(!row->isnull[COLUMN_UID]);
	return (StoredObject) {
		.object = DatumGetJsonbP(row->values[COLUMN_OBJECT]),
		.uid = *DatumGetUUIDP(row->values[COLUMN_UID]),
		.create_revision = DatumGetInt64(row->values[COLUMN_CREATE_REVISION]),
		.resource_version = DatumGetInt64(row->values[COLUMN_RESOURCE_VERSION]),
		.generation = DatumGetInt64(row->values[COLUMN_GENERATION]),
		.expires = expires,
		.expires_at = expires ? DatumGetTimestampTz(row->values[COLUMN_EXPIRES_AT]) : 0
	};
}

static bool
columns_equal(const Row *a, const Row *b, TupleDesc desc, int column)
{
	Form_pg_attribute attribute = TupleDescAttr(desc, column);

	if (a->isnull[column] || b->isnull[column])
		return a->isnull[column] == b->isnull[column];
	return datum_image_eq(a->values[column], b->values[column], attribute->attbyval,
						  attribute->attlen);
}

/* The role can have changed since the write, as after a SECURITY DEFINER function. */
Datum
store_pending_resources(PG_FUNCTION_ARGS)
{
	List	   *states = pending_writes_visible();

	InitMaterializedSRF(fcinfo, 0);
	foreach_ptr(PendingState, state, states)
	{
		Row			row;

		if (!policy_may_read(&state->key))
			continue;
		row = make_row(&state->key, &state->stored);
		row_store(fcinfo, &row);
	}
	return (Datum) 0;
}

/* ------------------------------------------------------------------------
 * Checks
 * ------------------------------------------------------------------------
 */

static void
check_transaction(void)
{
	api_check_write("a write to store." VIEW_NAME);
	if (IsolationIsSerializable())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot write store.%s in a serializable transaction", VIEW_NAME),
				 errdetail("Only the rows that a transaction writes are checked for conflicts."),
				 errhint("Use REPEATABLE READ. To check a row that is only read, update it with SET object = object.")));
	api_check_serving();
	api_require_version(3, "store." VIEW_NAME);
}

/* Privileges on all tables come easily, as with pg_write_all_data, so require the function's. */
static void
check_write(const Command *write)
{
	const char *name = write->op == COMMAND_CREATE ? "create" :
		write->op == COMMAND_UPDATE ? "update" : "delete";
	FuncCandidateList function =
		FuncnameGetCandidates(list_make2(makeString(STORE_SCHEMA), makeString(pstrdup(name))),
							  -1, NIL, false, false, false, true);

	if (function == NULL ||
		pg_proc_aclcheck(function->oid, GetUserId(), ACL_EXECUTE) != ACLCHECK_OK)
		aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_FUNCTION, name);
	api_check_txn_operation(write);
}

/* The other columns must be as in "kept".  An INSERT may also leave them out. */
static void
check_derived_columns(const Row *given, const Row *kept, TupleDesc desc, bool is_insert)
{
	for (int column = 0; column < N_COLUMNS; column++)
	{
		if (column == COLUMN_OBJECT || (is_insert && given->isnull[column]) ||
			columns_equal(given, kept, desc, column))
			continue;
		ereport(ERROR,
				(errcode(ERRCODE_GENERATED_ALWAYS),
				 errmsg("cannot set column \"%s\" of store.%s",
						NameStr(TupleDescAttr(desc, column)->attname), VIEW_NAME),
				 errdetail("The column is derived from the object, or managed by the store."),
				 errhint("Set only the column \"object\".")));
	}
}

static Jsonb *
object_of(const Row *row, ResourceKey *key)
{
	Jsonb	   *object;

	if (row->isnull[COLUMN_OBJECT])
		ereport(ERROR,
				(errcode(ERRCODE_NOT_NULL_VIOLATION),
				 errmsg("column \"object\" of store.%s must not be null", VIEW_NAME),
				 errhint("Functions such as jsonb_set() return null if any argument is null.")));
	object = api_limit_size(DatumGetJsonbP(row->values[COLUMN_OBJECT]), "object");
	object_check(object, key);
	return object;
}

/* ------------------------------------------------------------------------
 * Writing
 * ------------------------------------------------------------------------
 */

/* Return the outcome with the versions and uid that were read: only COMMIT assigns new ones. */
static StoredObject
pending_state(const Outcome *outcome, const StoredObject *base)
{
	static const char *const unknown[] = {"uid", "resourceVersion"};
	StoredObject state = outcome->after;
	JsonbValue	version;

	state.resource_version = base != NULL ? base->resource_version : 0;
	value_string(&version, psprintf(INT64_FORMAT, state.resource_version));
	state.object = state.resource_version == 0 ?
		object_without(state.object, unknown, lengthof(unknown)) :
		object_with(state.object, "resourceVersion", &version);
	return state;
}

/* Add a write of "base", or if it changes nothing, the condition that base is still current. */
static StoredObject
stage(FunctionCallInfo fcinfo, Command *write, const StoredObject *base)
{
	bool		needs_precondition = base != NULL && pending_writes_find(&write->key) == NULL;
	StoredObject after;
	Outcome		outcome;

	/* Validate by the current schema.  fn_extra lasts for the statement. */
	if (fcinfo->flinfo->fn_extra == NULL && admission_is_wanted(&write->key))
	{
		(void) api_barrier();
		fcinfo->flinfo->fn_extra = fcinfo->flinfo;
	}
	write->version = api_version();
	write->max_size_kb = write->op == COMMAND_DELETE ? 0 : store_max_object_size;
	admission_stage(write, base, &outcome);
	after = pending_state(&outcome, base);

	if (base != NULL && outcome.event != EVENT_DELETED &&
		compareJsonbContainers(&after.object->root, &base->object->root) == 0)
	{
		Command		compare = {
			.version = write->version, .op = COMMAND_COMPARE, .key = write->key,
			.has_expected = true, .expected = base->resource_version
		};

		if (needs_precondition)
			pending_writes_add(&compare, NULL);
		return after;
	}

	if (needs_precondition)
	{
		write->has_expected = true;
		write->expected = base->resource_version;
		write->existence = EXISTENCE_REQUIRED;
	}
	pending_writes_add(write, outcome.event == EVENT_DELETED ? &(StoredObject) {0} : &after);
	return after;
}

static HeapTuple
make_tuple(const ResourceKey *key, const StoredObject *stored, TupleDesc desc)
{
	Row			row = make_row(key, stored);

	return heap_form_tuple(desc, row.values, row.isnull);
}

static HeapTuple
insert_row(FunctionCallInfo fcinfo, const Row *given, TupleDesc desc)
{
	Command		write = {.op = COMMAND_CREATE};
	const PendingState *pending;
	StoredObject after = {0};
	Preconditions carried;
	Row			derived;

	write.body = object_of(given, &write.key);
	derived = make_row(&write.key, &after);
	derived.isnull[COLUMN_GENERATION] = true;
	check_derived_columns(given, &derived, desc, true);
	check_write(&write);

	/* As a conflict, this would be retried forever. */
	object_preconditions(write.body, &carried);
	if (carried.resource_version != 0 || carried.uid.type != jbvNull)
		ereport(ERROR,
				(errcode(ERRCODE_GENERATED_ALWAYS),
				 errmsg("cannot insert an object that has a resourceVersion or uid"),
				 errhint("Remove them with object #- '{metadata,resourceVersion}' #- '{metadata,uid}'.")));

	pending = pending_writes_find(&write.key);
	if ((pending != NULL ? pending->stored.object : api_stored(&write.key)) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNIQUE_VIOLATION),
				 errmsg("%s already exists", key_display(&write.key)),
				 errhint("Use UPDATE to change it.")));
	after = stage(fcinfo, &write, NULL);
	return make_tuple(&write.key, &after, desc);
}

/* given is NULL for a DELETE.  Returns NULL if the row is skipped. */
static HeapTuple
change_row(FunctionCallInfo fcinfo, const Row *old, const Row *given, TupleDesc desc)
{
	Command		write = {.op = given != NULL ? COMMAND_UPDATE : COMMAND_DELETE, .key = key_of(old)};
	const PendingState *pending = pending_writes_find(&write.key);
	StoredObject base;
	StoredObject after;

	/* As in a table, a row that a join yields twice is written once. */
	if (pending != NULL && pending->statement == GetActiveSnapshot()->curcid)
		return NULL;
	if (pending != NULL && pending->statement > GetActiveSnapshot()->curcid)
		ereport(ERROR,
				(errcode(ERRCODE_TRIGGERED_DATA_CHANGE_VIOLATION),
				 errmsg("%s was already written by a function that this statement called",
						key_display(&write.key)),
				 errhint("Exclude it from the statement, or call the function separately.")));
	if (given != NULL)
	{
		check_derived_columns(given, old, desc, false);
		write.body = object_of(given, &(ResourceKey) {0});
	}
	check_write(&write);

	base = pending != NULL ? pending->stored : stored_of(old);
	base.object = definition_add_defaults(&write.key, base.object);
	after = stage(fcinfo, &write, &base);
	return make_tuple(&write.key, &after, desc);
}

static bool
is_own_trigger(const TriggerData *trigger)
{
	return TRIGGER_FIRED_INSTEAD(trigger->tg_event) &&
		RelationGetRelid(trigger->tg_relation) ==
		get_relname_relid(VIEW_NAME, get_namespace_oid(STORE_SCHEMA, false)) &&
		RelationGetNumberOfAttributes(trigger->tg_relation) == N_COLUMNS;
}

Datum
store_write_row(PG_FUNCTION_ARGS)
{
	TriggerData *trigger = (TriggerData *) fcinfo->context;
	TupleDesc	desc;
	Row			row;
	Row			updated;

	if (!CALLED_AS_TRIGGER(fcinfo) || !is_own_trigger(trigger))
		ereport(ERROR,
				(errcode(ERRCODE_E_R_I_E_TRIGGER_PROTOCOL_VIOLATED),
				 errmsg("store_internal.write_row() is the trigger of store.%s", VIEW_NAME)));
	check_transaction();
	desc = RelationGetDescr(trigger->tg_relation);
	row = read_row(trigger->tg_trigtuple, desc);

	if (TRIGGER_FIRED_BY_INSERT(trigger->tg_event))
		return PointerGetDatum(insert_row(fcinfo, &row, desc));
	if (TRIGGER_FIRED_BY_DELETE(trigger->tg_event))
		return PointerGetDatum(change_row(fcinfo, &row, NULL, desc) ? trigger->tg_trigtuple : NULL);
	updated = read_row(trigger->tg_newtuple, desc);
	return PointerGetDatum(change_row(fcinfo, &row, &updated, desc));
}
