/*-------------------------------------------------------------------------
 *
 * rules.c
 *	  What a command does to a resource.
 *
 * Every write goes through the same stations, in this order:
 *
 *		is the resource there, as the operation wants it?
 *		the preconditions: is it the one that the caller read, and unchanged?
 *		the object that is to be: given, or made by the patch
 *		is it a resource, and still the one addressed?
 *		the stamps, which are the store's and not the caller's
 *		is it a change at all?
 *		is it the end of an object that waits to be deleted?
 *
 * All of it is a function of the command, the stored object, the index and the
 * cluster, so that every member comes to the same result.  A refusal is one of
 * the results.  The ERRORs left in here and below are those of the machine (out
 * of memory) or mean that the stored data is damaged; for both the apply worker
 * stops and tries again rather than go on differently from the others.
 *
 * An object is opened at two levels, the top and metadata, and closed once,
 * after all stamps are in; see jsonb_object.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "common/int.h"
#include "base/store.h"
#include "kube/json_patch.h"
#include "kube/owners.h"
#include "kube/resource.h"
#include "kube/rules.h"
#include "kube/schema.h"
#include "kube/server_side_apply.h"
#include "kube/stamps.h"
#include "kube/strategic_merge_patch.h"
#include "kube/subresource.h"
#include "kube/work.h"
#include "utils/builtins.h"
#include "utils/jsonb.h"
#include "utils/memutils.h"
#include "utils/numeric.h"

#define MAX_OBJECT_SIZE		((Size) STORE_MAX_OBJECT_KB * 1024)

const char *
outcome_op_name(OutcomeOp op)
{
	static const char *const names[] = {
		[OUTCOME_CREATED] = "Created",
		[OUTCOME_REPLACED] = "Replaced",
		[OUTCOME_PATCHED] = "Patched",
		[OUTCOME_DELETED] = "Deleted",
		[OUTCOME_DELETION_PENDING] = "DeletionPending",
		[OUTCOME_UNCHANGED] = "Unchanged",
		[OUTCOME_NOOP] = "NoOp",
		[OUTCOME_REFUSED] = "Refused",
		[OUTCOME_TXN_SUCCESS] = "Transaction",
		[OUTCOME_TXN_FAILURE] = "Transaction"
	};

	return names[op];
}

const char *
event_type_name(EventType type)
{
	static const char *const names[] = {
		[EVENT_ADDED] = "ADDED",
		[EVENT_MODIFIED] = "MODIFIED",
		[EVENT_DELETED] = "DELETED"
	};

	return names[type];
}

/*----------
 * Refusals
 *----------
 */

static void
refuse(Outcome *outcome, int sqlstate, char *message, char *detail, char *hint)
{
	memset(outcome, 0, sizeof(*outcome));
	outcome->op = OUTCOME_REFUSED;
	outcome->event = EVENT_NONE;
	outcome->sqlstate = sqlstate;
	outcome->message = message;
	outcome->detail = detail;
	outcome->hint = hint;
}

static void
refuse_conflict(Outcome *outcome, const Command *command, char *detail)
{
	refuse(outcome, ERRCODE_T_R_SERIALIZATION_FAILURE,
		   psprintf("precondition failed for %s", key_display(&command->key)),
		   detail,
		   pstrdup("Read the object again and retry."));
}

static void
refuse_size(Outcome *outcome, const Command *command, Size size)
{
	refuse(outcome, ERRCODE_PROGRAM_LIMIT_EXCEEDED,
		   psprintf("%s would be too large", key_display(&command->key)),
		   psprintf("The object has %zu bytes, but no object may have more than %zu.",
					size, MAX_OBJECT_SIZE),
		   NULL);
}

/*----------
 * Objects
 *----------
 */

/* Write the last stamp of all. */
static void
stamp_version(OpenObject *open, int64 index)
{
	pg_lltoa(index, open->resource_version);
	fields_set_string(&open->metadata, "resourceVersion", open->resource_version);
}

static void
stamp_generation(OpenObject *open, int64 generation)
{
	JsonbValue	value = {.type = jbvNumeric, .val.numeric = int64_to_numeric(generation)};

	fields_set(&open->metadata, "generation", &value);
}

/* Tell whether a deletion has to wait for finalizers. */
static bool
has_finalizers(const OpenObject *open)
{
	JsonbValue *finalizers = fields_find(&open->metadata, "finalizers");

	/* the deletion has just set them */
	if (finalizers && finalizers->type == jbvArray)
		return true;
	return finalizers && finalizers->type == jbvBinary &&
		JsonContainerSize(finalizers->val.binary.data) > 0;
}

static bool
is_terminating(const OpenObject *open)
{
	return fields_find(&open->metadata, "deletionTimestamp") != NULL;
}

/* Take a field over from another object, present or not. */
static void
keep_field(Fields *fields, const Fields *from, const char *key)
{
	JsonbValue *value = fields_find(from, key);

	if (value)
		fields_set(fields, key, value);
	else
		fields_remove(fields, key);
}

static bool
fields_equal(const Fields *a, const Fields *b, const char *except)
{
	JsonbValue	except_key;
	int			i;

	if (a->n_pairs != b->n_pairs)
		return false;

	value_string(&except_key, except);
	for (i = 0; i < a->n_pairs; i++)
	{
		if (key_compare(&a->pairs[i].key, &b->pairs[i].key) != 0)
			return false;
		if (key_compare(&a->pairs[i].key, &except_key) != 0 &&
			!value_equals(&a->pairs[i].value, &b->pairs[i].value))
			return false;
	}
	return true;
}

static bool
spec_equals(const OpenObject *a, const OpenObject *b)
{
	JsonbValue *a_spec = fields_find(&a->root, "spec");
	JsonbValue *b_spec = fields_find(&b->root, "spec");

	if (a_spec == NULL || b_spec == NULL)
		return a_spec == b_spec;
	return value_equals(a_spec, b_spec);
}

/*----------
 * Stations
 *----------
 */

/* Check that the stored object has this resourceVersion.  If not, refuse. */
static bool
expect_version(const Command *command, int64 expected, const StoredObject *current,
			   Outcome *outcome)
{
	if (current != NULL && current->resource_version == expected)
		return true;
	refuse_conflict(outcome, command, current ?
					psprintf("Resource version " INT64_FORMAT " was expected, but " INT64_FORMAT " was found.",
							 expected, current->resource_version) :
					psprintf("Resource version " INT64_FORMAT " was expected, but the resource does not exist.",
							 expected));
	return false;
}

/* Check that the stored object has this uid.  If not, refuse. */
static bool
expect_uid(const Command *command, const char *expected, int length, const StoredObject *current,
		   Outcome *outcome)
{
	char		found[UUID_TEXT_SIZE];

	if (current != NULL)
	{
		uuid_text(&current->uid, found);
		if (length == UUID_TEXT_SIZE - 1 && memcmp(expected, found, length) == 0)
			return true;
	}
	refuse_conflict(outcome, command, current ?
					psprintf("Uid %.*s was expected, but %s was found.", length, expected, found) :
					psprintf("Uid %.*s was expected, but the resource does not exist.",
							 length, expected));
	return false;
}

/* Check that the stored object is the one that "object" was read as. */
static bool
check_carried(const Command *command, Jsonb *object, const StoredObject *current,
			  Outcome *outcome)
{
	Preconditions carried;

	object_preconditions(object, &carried);
	return (carried.resource_version == 0 ||
			expect_version(command, carried.resource_version, current, outcome)) &&
		(carried.uid.type == jbvNull ||
		 expect_uid(command, carried.uid.val.string.val, carried.uid.val.string.len, current,
					outcome));
}

/* Refuse unless the stored object is the one that the caller saw, by arguments or object. */
static bool
check_precondition(const Command *command, const StoredObject *current, Outcome *outcome)
{
	char		uid[UUID_TEXT_SIZE];

	if (command->has_expected && !expect_version(command, command->expected, current, outcome))
		return false;
	if (command->has_uid && command->admitted != ADMITTED_RESTORED)
	{
		uuid_text(&command->uid, uid);
		if (!expect_uid(command, uid, UUID_TEXT_SIZE - 1, current, outcome))
			return false;
	}
	return command->body == NULL || check_carried(command, command->body, current, outcome);
}

/*
 * Check that the object, which a patch may have made, is the resource that the
 * command addresses.
 */
static bool
check_identity(const Command *command, Jsonb *object, Outcome *outcome)
{
	ResourceKey key;
	ObjectError error;

	if (!object_identify(object, &key, &error))
	{
		refuse(outcome, error.sqlstate,
			   psprintf("%s would not be a valid object", key_display(&command->key)),
			   error.detail, NULL);
		return false;
	}

	if (!key_equals(&key, &command->key))
	{
		refuse(outcome, ERRCODE_INVALID_PARAMETER_VALUE,
			   psprintf("the identity of %s cannot change", key_display(&command->key)),
			   psprintf("The object would be that of another resource, %s of %s.",
						key_display(&key), key_api_version(&key)),
			   NULL);
		return false;
	}
	return true;
}

static bool
has_time(const OpenObject *open, const char *field)
{
	JsonbValue *value = fields_find(&open->metadata, field);

	return value != NULL && value->type == jbvString && value->val.string.len == TIME_TEXT_SIZE - 1;
}

/* Stamp what is the store's, made or kept from the stored object, whatever the caller said. */
static void
stamp(OpenObject *open, const OpenObject *stored, const Command *command,
	  const StoredObject *after)
{
	uuid_text(&after->uid, open->uid);
	fields_set_string(&open->metadata, "uid", open->uid);

	if (stored)
	{
		keep_field(&open->metadata, &stored->metadata, "creationTimestamp");
		keep_field(&open->metadata, &stored->metadata, "deletionTimestamp");
	}
	else
	{
		time_text(command->time, open->time);
		if (command->admitted != ADMITTED_RESTORED || !has_time(open, "creationTimestamp"))
			fields_set_string(&open->metadata, "creationTimestamp", open->time);
		/* an import does not revive a terminating object */
		if (command->reason != REASON_IMPORT || !has_time(open, "deletionTimestamp") ||
			!has_finalizers(open))
			fields_remove(&open->metadata, "deletionTimestamp");
	}

	stamp_generation(open, after->generation);

	/* the store has no use for them */
	fields_remove(&open->metadata, "deletionGracePeriodSeconds");
	fields_remove(&open->metadata, "selfLink");

	stamp_version(open, after->resource_version);
}

/* Tell whether an object says nothing of its status; tools write {} where there is none. */
static bool
has_no_status(Jsonb *object)
{
	JsonbValue	status;

	return !member_value(&object->root, "status", &status) || status.type == jbvNull ||
		(value_is_object(&status) && JsonContainerSize(status.val.binary.data) == 0);
}

/*
 * Return the object that is put in place of the stored one.  If it has no resourceVersion,
 * it is a manifest, and not an object that was read and changed: then the stored finalizers
 * and status stay if it does not speak of any.  Palloc'd if it is another one.
 */
static Jsonb *
keep_unspoken(Jsonb *object, Jsonb *stored)
{
	JsonbValue	finalizers;
	JsonbValue	ignored;
	Preconditions carried;

	object_preconditions(object, &carried);
	if (carried.resource_version != 0)
		return object;
	if (has_no_status(object) && !has_no_status(stored))
		object = with_status_of(object, stored);
	if (object_metadata(stored, "finalizers", &finalizers) != NULL &&
		object_metadata(object, "finalizers", &ignored) == NULL)
		object = object_with(object, "finalizers", &finalizers);
	return object;
}

/* Limit the finalizers of an object that is being deleted.  False if it is refused. */
static bool
limit_finalizers(const Command *command, OpenObject *open, const OpenObject *stored,
				 Outcome *outcome)
{
	JsonbValue *wanted = fields_find(&open->metadata, "finalizers");
	JsonbValue *held = fields_find(&stored->metadata, "finalizers");
	JsonbValue	added = {0};

	if (wanted == NULL || held == NULL || let_finalizers_go(wanted, held, &added))
		return true;
	refuse(outcome, ERRCODE_INVALID_PARAMETER_VALUE,
		   psprintf("no finalizers can be added to %s", key_display(&command->key)),
		   psprintf("It is being deleted, so finalizers can only be removed. Field "
					"metadata.finalizers adds \"%.*s\".",
					added.val.string.len, added.val.string.val),
		   NULL);
	return false;
}

/*
 * Set until when to keep the object.  Without a time to live, a patch leaves it
 * as it is, and other writes keep the object for good.  One that is terminating
 * goes when its finalizers do.
 */
static void
set_expiry(const Command *command, bool terminating, StoredObject *after)
{
	if (command->op == COMMAND_PATCH && !command->has_ttl)
		return;
	after->expires = command->has_ttl && !terminating;
	after->expires_at = 0;
	if (after->expires &&
		(pg_add_s64_overflow(command->time, command->ttl, &after->expires_at) ||
		 !IS_VALID_TIMESTAMP(after->expires_at)))
	{
		after->expires = false; /* later than any timestamp: for good */
		after->expires_at = 0;
	}
}

/* Store "object" as a new resource. */
static void
insert_object(const Command *command, Jsonb *object, int64 index, int32 ordinal,
			  const pg_uuid_t *cluster_id, Outcome *outcome)
{
	StoredObject *after = &outcome->after;
	OpenObject	open;

	/* with the time, an index reused after a disk rollback cannot repeat a restored uid */
	mint_uid(cluster_id, index, ordinal, command->time, &after->uid);
	after->create_revision = index;
	after->resource_version = index;
	after->generation = command->admitted == ADMITTED_RESTORED ? object_generation(object) : 1;
	if (command->admitted == ADMITTED_RESTORED && command->has_uid)
		after->uid = command->uid;
	set_expiry(command, false, after);

	object_open(&open, object);
	stamp(&open, NULL, command, after);
	after->object = object_close(&open, VARSIZE(object) + 256);

	outcome->op = OUTCOME_CREATED;
	outcome->event = EVENT_ADDED;
}

/* Store "object" in place of the current one. */
static void
replace_object(const Command *command, const StoredObject *current, Jsonb *object,
			   int64 index, bool in_txn, Outcome *outcome)
{
	StoredObject *after = &outcome->after;
	OpenObject	open;
	OpenObject	stored;
	bool		same;
	bool		released;

	object_open(&open, object);
	object_open(&stored, current->object);

	*after = *current;
	after->resource_version = index;
	if (command->admitted == ADMITTED_NEXT_GENERATION ||
		(command->admitted != ADMITTED_SAME_GENERATION && !spec_equals(&open, &stored)))
		after->generation++;
	stamp(&open, &stored, command, after);
	if (is_terminating(&open) && !limit_finalizers(command, &open, &stored, outcome))
	{
		object_forget(&open);
		object_forget(&stored);
		return;
	}
	set_expiry(command, is_terminating(&open), after);

	/*
	 * A new generation is always a change, and so is another time to live:
	 * a deletion of the object because its time is over must find
	 * another resourceVersion.  Otherwise nothing may differ but that.
	 */
	same = !in_txn && after->generation == current->generation &&
		after->expires == current->expires && after->expires_at == current->expires_at &&
		fields_equal(&open.root, &stored.root, "metadata") &&
		fields_equal(&open.metadata, &stored.metadata, "resourceVersion");
	if (same)
	{
		outcome->op = OUTCOME_UNCHANGED;
		outcome->event = EVENT_NONE;
		*after = *current;
		object_forget(&open);
		object_forget(&stored);
		return;
	}

	/* are all finalizers gone? */
	released = is_terminating(&open) && !has_finalizers(&open);

	/* what was kept of the stored object points into it, not into its fields */
	after->object = object_close(&open, VARSIZE(object) + 256);
	object_forget(&stored);
	if (released)
	{
		outcome->op = OUTCOME_DELETED;
		outcome->event = EVENT_DELETED;
	}
	else
	{
		outcome->op = command->op == COMMAND_PATCH ? OUTCOME_PATCHED : OUTCOME_REPLACED;
		outcome->event = EVENT_MODIFIED;
	}
}

static void
store_object(const Command *command, const StoredObject *current, Jsonb *object, int64 index,
			 int32 ordinal, bool in_txn, const pg_uuid_t *cluster_id, Outcome *outcome)
{
	if (current == NULL)
		insert_object(command, object, index, ordinal, cluster_id, outcome);
	else
		replace_object(command, current, object, index, in_txn, outcome);
}

/*
 * Tell whether an object is too large, with its stamps: patches could make it
 * grow for ever, but nothing is too large to go.
 */
static bool
is_too_large(const Outcome *outcome)
{
	return outcome->event != EVENT_NONE && outcome->event != EVENT_DELETED &&
		VARSIZE(outcome->after.object) > MAX_OBJECT_SIZE;
}

/* Refuse to grow an object to a size at which its writer could not update it. */
static void
limit_growth(const Command *command, const StoredObject *current, Outcome *outcome)
{
	Size		limit = (Size) command->max_size_kb * 1024;
	Size		size;

	if (limit == 0 || outcome->event == EVENT_NONE || outcome->event == EVENT_DELETED ||
		VARSIZE(outcome->after.object) <= limit)
		return;
	size = VARSIZE(object_content(outcome->after.object));
	if (size > limit && (current == NULL || size > VARSIZE(object_content(current->object))))
		refuse(outcome, ERRCODE_PROGRAM_LIMIT_EXCEEDED,
			   psprintf("%s would be too large", key_display(&command->key)),
			   psprintf("It takes %zu bytes as jsonb; the limit is %zu bytes (store.max_object_size).",
						size, limit),
			   NULL);
}

/* Tell whether the rules for kinds with a CustomResourceDefinition apply. */
static bool
has_definition(Jsonb *schema)
{
	return schema != NULL &&
		member_value(member_object(&schema->root, "spec"), "definition", &(JsonbValue) {0});
}

/* Remove the object, or, if it has finalizers, note that it is to go when they are gone. */
static void
delete_object(const Command *command, const StoredObject *current, Jsonb *schema, int64 index,
			  Outcome *outcome)
{
	StoredObject *after = &outcome->after;
	OpenObject	open;

	object_open(&open, current->object);
	*after = *current;

	if (!is_terminating(&open))
		owners_set_propagation(&open.metadata, command->propagation);
	if (has_finalizers(&open))
	{
		if (is_terminating(&open))
		{
			outcome->op = OUTCOME_NOOP;
			outcome->event = EVENT_NONE;
			object_forget(&open);
			return;
		}
		time_text(command->time, open.time);
		fields_set_string(&open.metadata, "deletionTimestamp", open.time);
		set_expiry(command, true, after);
		if (has_definition(schema))
			stamp_generation(&open, ++after->generation);
		outcome->op = OUTCOME_DELETION_PENDING;
		outcome->event = EVENT_MODIFIED;
	}
	else
	{
		outcome->op = OUTCOME_DELETED;
		outcome->event = EVENT_DELETED;
	}

	after->resource_version = index;
	stamp_version(&open, index);
	after->object = object_close(&open, VARSIZE(current->object) + 256);
}

/*
 * Tell whether the operation goes on with the resource being there, or not;
 * else set the outcome.
 */
static bool
check_existence(const Command *command, const StoredObject *current, Outcome *outcome)
{
	if (command->op == COMMAND_CREATE && current != NULL)
	{
		refuse(outcome, ERRCODE_UNIQUE_VIOLATION,
			   psprintf("%s already exists", key_display(&command->key)),
			   NULL,
			   pstrdup("Use store.put() or store.update() to change it."));
		return false;
	}

	if (current == NULL && (command->op == COMMAND_UPDATE ||
							(writes_status(command) && (command->op != COMMAND_PATCH ||
														command->patch_type == PATCH_APPLY))))
	{
		refuse(outcome, ERRCODE_STORE_NOT_FOUND,
			   psprintf("%s does not exist", key_display(&command->key)),
			   NULL,
			   pstrdup("Use store.create() or store.put() to create it."));
		return false;
	}

	if (current == NULL && command->existence == EXISTENCE_REQUIRED)
		return expect_version(command, command->expected, NULL, outcome);

	/*
	 * Nothing to patch, nothing to delete.  No precondition is judged:
	 * whatever it was to protect is gone.
	 */
	if ((command->op == COMMAND_PATCH || command->op == COMMAND_DELETE) && current == NULL &&
		command->patch_type != PATCH_APPLY)
	{
		outcome->op = OUTCOME_NOOP;
		return false;
	}
	return true;
}

/* Tell whether the write changes who owns which fields. */
static bool
changes_owners(const Command *command, const StoredObject *current)
{
	return command->admitted == ADMITTED_NO &&
		(command->manager != NULL || (current != NULL && apply_has_owners(current->object)));
}

static bool
may_defer_deletion(const Command *command, const StoredObject *current)
{
	return command->op == COMMAND_DELETE && current != NULL &&
		(command->propagation > PROPAGATION_BACKGROUND ||
		 object_metadata(current->object, "finalizers", &(JsonbValue) {0}) != NULL);
}

bool
rules_schema_key(const Command *command, const StoredObject *current, ResourceKey *key)
{
	return (command->patch_type == PATCH_STRATEGIC ||
			may_defer_deletion(command, current) ||
			(command->body != NULL && changes_owners(command, current))) &&
		schema_key(&command->key, key);
}

/* Do a server-side apply, or any other write of "object" with its owners; NULL: refused. */
static Jsonb *
own_fields(const Command *command, const StoredObject *current, Jsonb *object,
		   Jsonb *registered, ObjectError *error)
{
	char		time[TIME_TEXT_SIZE];
	Schema		schema;
	FieldWriter writer = {
		.manager = command->manager,
		.subresource = command->subresource,
		.api_version = key_api_version(&command->key),
		.time = time,
		.force = command->force,
		.schema = &schema
	};

	time_text(command->time, time);
	(void) schema_open(&command->key, registered, &schema);
	schema.fills_defaults = has_definition(registered);
	schema.client_side = command->client_side;
	if (command->patch_type == PATCH_APPLY)
		return apply_patch(current ? current->object : NULL, object, &writer, error);
	return apply_ownership(current ? current->object : NULL, object, &writer, error);
}

static Jsonb *
patch_strategic(const Command *command, Jsonb *target, Jsonb *registered, ObjectError *error)
{
	Schema		schema;

	if (schema_open(&command->key, registered, &schema))
		return strategic_merge_patch(target, command->body, &schema, error);
	error->sqlstate = ERRCODE_FEATURE_NOT_SUPPORTED;
	error->detail = psprintf("No list merge strategy is known for kind %s of %s.",
							 command->key.kind, key_api_version(&command->key));
	error->hint = "Register its schema with store.register_schema(), or use a merge or JSON patch.";
	return NULL;
}

/* Return what the object given, or the patch, makes of what is stored; NULL: refused. */
static Jsonb *
patch_object(const Command *command, Jsonb *object, const StoredObject *current, Jsonb *schema,
			 ObjectError *error)
{
	if (command->patch_type == PATCH_MERGE)
		object = patch_merge(current->object, object);
	else if (command->patch_type == PATCH_JSON)
		object = json_patch_apply(current->object, object, error);
	else if (command->patch_type == PATCH_STRATEGIC)
		object = patch_strategic(command, current->object, schema, error);
	if (writes_status(command) && command->admitted == ADMITTED_NO &&
		object != NULL && JB_ROOT_IS_OBJECT(object))
		object = command->patch_type == PATCH_APPLY ? status_alone(object) :
			status_written(current->object, object);
	if (object != NULL && JB_ROOT_IS_OBJECT(object) && changes_owners(command, current))
		object = own_fields(command, current, object, schema, error);
	return object;
}

/*
 * Return the same, or a refusal as the outcome, without what the way there took
 * in memory: there may be a thousand patches in a transaction.
 */
static Jsonb *
make_object(const Command *command, Jsonb *object, const StoredObject *current, Jsonb *schema,
			Outcome *outcome)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "store patch",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext outer = MemoryContextSwitchTo(scratch);
	ObjectError error = {0};
	Jsonb	   *made = patch_object(command, object, current, schema, &error);

	MemoryContextSwitchTo(outer);
	object = NULL;
	if (made != NULL)
	{
		object = palloc(VARSIZE(made));
		memcpy(object, made, VARSIZE(made));
	}
	else
		refuse(outcome, error.sqlstate,
			   error.sqlstate == ERRCODE_T_R_SERIALIZATION_FAILURE ?
			   psprintf("fields of %s have other owners", key_display(&command->key)) :
			   command->op == COMMAND_PATCH ?
			   psprintf("the patch does not apply to %s", key_display(&command->key)) :
			   psprintf("%s cannot be written like this", key_display(&command->key)),
			   pstrdup(error.detail), error.hint ? pstrdup(error.hint) : NULL);
	MemoryContextDelete(scratch);
	return object;
}

/* Go through the stations; ERROR if that takes too much work. */
static void
decide(const Command *command, const StoredObject *current, Jsonb *schema, int64 index,
	   int32 ordinal, bool in_txn, const pg_uuid_t *cluster_id, Outcome *outcome)
{
	Jsonb	   *object = command->body;

	if (!check_existence(command, current, outcome) ||
		!check_precondition(command, current, outcome))
		return;

	if (command->op == COMMAND_DELETE)
	{
		delete_object(command, current, schema, index, outcome);
		return;
	}

	if (VARSIZE(object) > MAX_OBJECT_SIZE)
	{
		refuse_size(outcome, command, VARSIZE(object));
		return;
	}
	if (command->op == COMMAND_PUT && current != NULL)
		object = keep_unspoken(object, current->object);
	if (command->op == COMMAND_PATCH || writes_status(command) || changes_owners(command, current))
		object = make_object(command, object, current, schema, outcome);
	if (object == NULL || !check_identity(command, object, outcome))
		return;
	/* only its result shows what a JSON patch says of resourceVersion and uid */
	if (command->patch_type == PATCH_JSON && !check_carried(command, object, current, outcome))
		return;

	store_object(command, current, object, index, ordinal, in_txn, cluster_id, outcome);
	if (is_too_large(outcome) && apply_has_owners(object))
	{
		/* as an API server does: who owns its fields is not worth a refusal */
		pfree(outcome->after.object);
		store_object(command, current, apply_forget_owners(object), index, ordinal, in_txn,
					 cluster_id, outcome);
	}
	if (is_too_large(outcome))
		refuse_size(outcome, command, VARSIZE(outcome->after.object));
	limit_growth(command, current, outcome);
	if (object != command->body)
		pfree(object);
}

/* Count the labels, or the owners, that an object has. */
static int64
count_metadata(Jsonb *object, const char *field)
{
	JsonbValue	value;

	if (object_metadata(object, field, &value) == NULL)
		return 0;
	return JsonContainerSize(value.val.binary.data);
}

void
rules_apply(const Command *command, const StoredObject *current,
			Jsonb *schema, int64 index, int32 ordinal, bool in_txn, const pg_uuid_t *cluster_id,
			Outcome *outcome)
{
	MemoryContext caller = CurrentMemoryContext;
	int64		held;

	if (!in_txn)
		work_begin();
	held = work.bytes;
	memset(outcome, 0, sizeof(*outcome));
	PG_TRY();
	{
		work.limited = true;
		decide(command, current, schema, index, ordinal, in_txn, cluster_id, outcome);
		if (outcome->event != EVENT_NONE)
			work_spend(WORK_STORE * VARSIZE(outcome->after.object));
		if (outcome->event == EVENT_ADDED || outcome->event == EVENT_MODIFIED)
			work_spend(WORK_LABEL * count_metadata(outcome->after.object, "labels") +
					   WORK_OWNER * count_metadata(outcome->after.object, "ownerReferences"));
		work.limited = false;
	}
	PG_CATCH();
	{
		ErrorData  *error;

		work.limited = false;
		if (!work_is_exhausted())
			PG_RE_THROW();
		error = take_error(caller);
		refuse(outcome, error->sqlerrcode, error->message, error->detail, error->hint);
	}
	PG_END_TRY();

	/* all else that was made is given back */
	work.bytes = held;
	if (outcome->event != EVENT_NONE)
		work_make(VARSIZE(outcome->after.object));
}
