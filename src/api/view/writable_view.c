/*-------------------------------------------------------------------------
 *
 * writable_view.c
 *	  store.writable_resources: INSERT, UPDATE and DELETE that take effect at COMMIT.
 *
 * The trigger checks each row as the corresponding function would, and adds it to the
 * pending writes.  The first write of an object requires the version that the statement
 * read.  Later ones need no precondition, because they run in the same store transaction.
 *
 * Each write has its own event.  Only in a large transaction is a write merged with the previous
 * one of its object, so that the limits count objects.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/write/admission.h"
#include "api/api.h"
#include "api/definition.h"
#include "api/lookup.h"
#include "api/view/pending_writes.h"
#include "api/view/view_row.h"
#include "api/view/view_scan.h"
#include "api/view/view_snapshot.h"
#include "api/view/view_statement.h"
#include "api/write/write.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_proc.h"
#include "commands/trigger.h"
#include "base/compat.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "kube/resource.h"
#include "state/access/row_policy.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_lock_row);
STORE_FUNCTION(store_pending_resources);
STORE_FUNCTION(store_write_row);

/* ------------------------------------------------------------------------
 * Rows
 * ------------------------------------------------------------------------
 */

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
	List	   *states;

	InitMaterializedSRF(fcinfo, 0);
	states = pending_writes_visible(view_scan_name((ReturnSetInfo *) fcinfo->resultinfo));
	foreach_ptr(PendingState, state, states)
	{
		Row			row;

		if (!policy_may_read(&state->key))
			continue;
		row = view_row_make(&state->key, &state->stored);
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
	api_check_member("a write to store." VIEW_NAME);
	PreventCommandIfReadOnly("a write to store." VIEW_NAME);
	if (IsolationIsSerializable())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot write store.%s in a serializable transaction", VIEW_NAME),
				 errdetail("Only the rows that a transaction writes are checked for conflicts."),
				 errhint("Use REPEATABLE READ. To check a row that is only read, update it with SET object = object.")));
	api_check_serving();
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
		if (column == COLUMN_OBJECT || column == COLUMN_EXPIRES_AT ||
			(is_insert && given->isnull[column]) || columns_equal(given, kept, desc, column))
			continue;
		ereport(ERROR,
				(errcode(ERRCODE_GENERATED_ALWAYS),
				 errmsg("cannot set column \"%s\" of store.%s",
						NameStr(TupleDescAttr(desc, column)->attname), VIEW_NAME),
				 errdetail("The column is derived from the object, or managed by the store."),
				 errhint("Set only the columns \"object\" and \"expires_at\".")));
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

/* When an object expires. */
typedef struct Expiry
{
	bool		is_set;
	TimestampTz at;				/* 0 unless it is set */
} Expiry;

/* Give the write a time to live if the row's expiry is not that of "base". */
static Expiry
take_expiry(const Row *row, const StoredObject *base, Command *write)
{
	TimestampTz at = DatumGetTimestampTz(row->values[COLUMN_EXPIRES_AT]);
	TimestampTz now = GetCurrentTimestamp();

	if (row->isnull[COLUMN_EXPIRES_AT] || TIMESTAMP_IS_NOEND(at))
		return (Expiry) {0};
	write->has_ttl = !base->expires || base->expires_at != at;
	at = write->has_ttl ? Max(at, now + 1) : at;
	write->ttl = write->has_ttl ? at - now : 0;
	return (Expiry) {true, at};
}

/*
 * A client knows the revision of its commit, but not whether that changed the object.  So accept
 * every revision since which the object is unchanged.
 */
static Jsonb *
accept_later_version(Jsonb *object, const StoredObject *base)
{
	Preconditions carried;
	JsonbValue	version;

	object_preconditions(object, &carried);
	if (base->resource_version == 0 || carried.resource_version <= base->resource_version ||
		carried.resource_version > (int64) api_applied_index())
		return object;
	value_string(&version, psprintf(INT64_FORMAT, base->resource_version));
	return object_with(object, "resourceVersion", &version);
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

static bool
changes_nothing(const Outcome *outcome, const StoredObject *base, Expiry expiry)
{
	return base != NULL && outcome->event != EVENT_DELETED && base->expires == expiry.is_set &&
		base->expires_at == expiry.at &&
		compareJsonbContainers(&pending_state(outcome, base).object->root,
							   &base->object->root) == 0;
}

/* Let a write replace the earlier one of its key, if one command can have the effect of both. */
static void
merge(PendingWrite *write, const PendingWrite *earlier, Outcome *outcome)
{
	const StoredObject *origin = earlier->base.object != NULL ? &earlier->base : NULL;

	if (earlier->kind == PENDING_NOTHING)
		write->replaces = true;
	else if (earlier->command.op == COMMAND_CREATE && outcome->event == EVENT_DELETED)
	{
		write->replaces = true;
		write->kind = PENDING_NOTHING;
	}
	else if (earlier->state.stored.object != NULL &&
			 admission_merge(&write->command, &earlier->command, origin, outcome))
	{
		write->replaces = true;
		write->kind = earlier->kind;
		write->command.has_expected = earlier->command.has_expected;
		write->command.expected = earlier->command.expected;
	}
}

/* Add a write of "base", or if it changes nothing, the condition that base is still current. */
static Row
stage(PendingKind kind, const Command *command, const StoredObject *base, Expiry expiry)
{
	const PendingWrite *earlier = pending_writes_find(&command->key);
	PendingWrite write = {.kind = kind, .command = *command};
	StoredObject after;
	Outcome		outcome;

	write.command.version = api_version();
	write.command.max_size_kb = command->op == COMMAND_DELETE ? 0 : store_max_object_size;
	admission_stage(&write.command, base, &outcome);
	if (changes_nothing(&outcome, base, expiry))
	{
		pending_writes_compare(PENDING_CHECK, &command->key, base->resource_version);
		return view_row_make(&command->key, base);
	}
	if (command->op == COMMAND_UPDATE && base->expires && !expiry.is_set)
		admission_clear_ttl(&write.command, &outcome);

	if (base != NULL)
		write.base = *base;
	if (earlier != NULL && pending_writes_are_many(&write.command))
		merge(&write, earlier, &outcome);
	if (earlier == NULL && base != NULL)
	{
		write.command.has_expected = true;
		write.command.expected = base->resource_version;
	}
	if (write.command.has_expected && write.command.op != COMMAND_UPDATE)
		write.command.existence = EXISTENCE_REQUIRED;

	after = pending_state(&outcome, base);
	after.expires = after.expires && expiry.is_set;
	after.expires_at = after.expires ? expiry.at : 0;
	if (outcome.event != EVENT_DELETED)
		write.state.stored = after;
	pending_writes_add(&write);
	return view_row_make(&command->key, &after);
}

/* given is NULL for a DELETE.  Returns false if the row is skipped. */
static bool
change_row(const Row *old, const Row *given, TupleDesc desc, Row *result)
{
	Command		write = {
		.op = given != NULL ? COMMAND_UPDATE : COMMAND_DELETE, .key = view_row_key(old)
	};
	const PendingWrite *pending = pending_writes_find(&write.key);
	StoredObject base;
	Expiry		expiry;

	/* As in a table, a row that a join yields twice is written once. */
	if (pending_writes_has_row(&write.key))
		return false;
	if (pending != NULL && pending->state.statement > GetActiveSnapshot()->curcid)
		ereport(ERROR,
				(errcode(ERRCODE_TRIGGERED_DATA_CHANGE_VIOLATION),
				 errmsg("%s was already written by a function that this statement called",
						key_display(&write.key)),
				 errhint("Exclude it from the statement, or call the function separately.")));
	base = pending != NULL ? pending->state.stored : view_row_stored(old);
	expiry = (Expiry) {base.expires, base.expires_at};
	if (given != NULL)
	{
		check_derived_columns(given, old, desc, false);
		write.body = accept_later_version(object_of(given, &(ResourceKey) {0}), &base);
		expiry = take_expiry(given, &base, &write);
	}
	check_write(&write);

	base.object = definition_add_defaults(&write.key, base.object);
	*result = stage(PENDING_WRITE, &write, &base, expiry);
	return true;
}

/* Find the row with which an INSERT conflicts.  The statement's snapshot need not show it. */
static bool
find_existing(const ResourceKey *key, Row *existing)
{
	const PendingWrite *pending = pending_writes_find(key);

	if (pending == NULL)
		return api_stored_row(key, existing);
	*existing = view_row_make(key, &pending->state.stored);
	return pending->state.stored.object != NULL;
}

/* Carry out ON CONFLICT.  Returns false if the row is skipped. */
static bool
resolve_conflict(ModifyTableState *insert, Row *existing, Row *excluded, TupleDesc desc,
				 Row *result)
{
	ResourceKey key = view_row_key(existing);
	const PendingWrite *pending = pending_writes_find(&key);
	Row			updated;

	if (pending == NULL && IsolationUsesXactSnapshot() &&
		DatumGetInt64(existing->values[COLUMN_RESOURCE_VERSION]) >
		(int64) state_machine_position(GetActiveSnapshot()).index)
		view_raise_unseen(&key);
	if (view_conflict_action(insert) == ONCONFLICT_NOTHING)
		return false;
	if (pending_writes_has_row(&key))
		ereport(ERROR,
				(errcode(ERRCODE_CARDINALITY_VIOLATION),
				 errmsg("ON CONFLICT DO UPDATE command cannot affect row a second time"),
				 errdetail("The statement has already written %s.", key_display(&key)),
				 errhint("Remove the duplicates from the rows to insert.")));
	if (view_conflict_update(insert, existing, excluded, &updated))
		return change_row(existing, &updated, desc, result);

	/* A table would lock the row. */
	pending_writes_compare(PENDING_LOCK, &key,
						   DatumGetInt64(existing->values[COLUMN_RESOURCE_VERSION]));
	return false;
}

/* statement is NULL for COPY.  Returns false if the row is skipped. */
static bool
insert_row(ModifyTableState *statement, const Row *given, TupleDesc desc, Row *result)
{
	bool		is_upsert = view_conflict_action(statement) != ONCONFLICT_NONE;
	Command		write = {.op = COMMAND_CREATE};
	StoredObject nothing = {0};
	Preconditions carried;
	Expiry		expiry;
	Row			derived;
	Row			existing;
	bool		exists;

	write.body = object_of(given, &write.key);
	derived = view_row_make(&write.key, &nothing);
	derived.isnull[COLUMN_GENERATION] = true;
	check_derived_columns(given, &derived, desc, true);
	expiry = take_expiry(given, &nothing, &write);
	check_write(&write);

	exists = find_existing(&write.key, &existing);
	if (exists && is_upsert)
	{
		Row			excluded = view_row_make(&write.key, &(StoredObject) {
			.object = write.body, .generation = 1, .expires = expiry.is_set, .expires_at = expiry.at
		});

		return resolve_conflict(statement, &existing, &excluded, desc, result);
	}

	/* As a conflict, this would be retried forever. */
	object_preconditions(write.body, &carried);
	if (carried.resource_version != 0 || carried.uid.type != jbvNull)
		ereport(ERROR,
				(errcode(ERRCODE_GENERATED_ALWAYS),
				 errmsg("cannot insert an object that has a resourceVersion or uid"),
				 errhint("Remove them with object #- '{metadata,resourceVersion}' #- '{metadata,uid}'.")));
	if (exists)
		ereport(ERROR,
				(errcode(ERRCODE_UNIQUE_VIOLATION),
				 errmsg("%s already exists", key_display(&write.key)),
				 errhint("Use UPDATE or ON CONFLICT to change it.")));
	*result = stage(is_upsert ? PENDING_UPSERT : PENDING_WRITE, &write, NULL, expiry);
	return true;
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
	ModifyTableState *statement;
	TupleDesc	desc;
	Row			row;
	Row			result;
	bool		is_written;

	if (!CALLED_AS_TRIGGER(fcinfo) || !is_own_trigger(trigger))
		ereport(ERROR,
				(errcode(ERRCODE_E_R_I_E_TRIGGER_PROTOCOL_VIOLATED),
				 errmsg("store_internal.write_row() is the trigger of store.%s", VIEW_NAME)));
	check_transaction();
	statement = view_statement_of(trigger);
	desc = RelationGetDescr(trigger->tg_relation);
	row = view_row_read(trigger->tg_trigtuple, desc);

	/* COPY runs no executor, which would have waited.  fn_extra lasts for the statement. */
	if (statement == NULL && fcinfo->flinfo->fn_extra == NULL)
	{
		(void) api_barrier();
		fcinfo->flinfo->fn_extra = fcinfo->flinfo;
	}

	if (TRIGGER_FIRED_BY_DELETE(trigger->tg_event))
		return PointerGetDatum(change_row(&row, NULL, desc, &result) ?
							   trigger->tg_trigtuple : NULL);
	if (TRIGGER_FIRED_BY_INSERT(trigger->tg_event))
		is_written = insert_row(statement, &row, desc, &result);
	else
	{
		Row			updated = view_row_read(trigger->tg_newtuple, desc);

		is_written = change_row(&row, &updated, desc, &result);
	}
	return PointerGetDatum(is_written ? heap_form_tuple(desc, result.values, result.isnull) : NULL);
}

/* view_plan.c calls this for each row of FOR UPDATE, with its key and resource version. */
Datum
store_lock_row(PG_FUNCTION_ARGS)
{
	Row			row = {0};
	ResourceKey key;

	check_transaction();
	for (int i = 0; i <= N_KEY_COLUMNS; i++)
	{
		/* A row that this transaction has created has no version. */
		if (PG_ARGISNULL(i) && i != COLUMN_NAMESPACE)
			PG_RETURN_VOID();
		row_put(&row, PG_GETARG_DATUM(i), PG_ARGISNULL(i));
	}
	key = view_row_key(&row);
	key_from_arguments(key_api_version(&key), key.kind, key.namespace, key.name, &key);
	policy_check_read(&key);
	pending_writes_compare(PENDING_LOCK, &key,
						   api_check_number(PG_GETARG_INT64(N_KEY_COLUMNS), "resource_version"));
	PG_RETURN_VOID();
}
