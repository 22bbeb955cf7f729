/*-------------------------------------------------------------------------
 *
 * changed_fields.c
 *	  The fields in which two states of an object differ, for store.changes().
 *
 * etcd clients can store any JSON, so nothing here relies on the shape of the metadata.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/row_builder.h"

#include "base/compat.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "kube/json_reader.h"
#include "kube/jsonb_object.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

STORE_FUNCTION(store_changed_fields);

#define LAST_APPLIED	"kubectl.kubernetes.io/last-applied-configuration"

/* A step from the root towards a field. */
typedef struct Step
{
	const struct Step *parent;
	const JsonbValue *key;		/* NULL for an array element */
	int			index;
	JsonbValue *value;			/* after the write; NULL if absent */
} Step;

typedef struct Comparison
{
	FunctionCallInfo fcinfo;
	List	   *writers;		/* entries of managedFields that the write added or re-dated */
} Comparison;

/* ------------------------------------------------------------------------
 * Field managers
 * ------------------------------------------------------------------------
 */

static List *
managed_entries(Jsonb *object)
{
	List	   *entries = NIL;
	JsonbValue	value;
	JsonbIterator *it;

	if (!member_value(member_object(&object->root, "metadata"), "managedFields", &value) ||
		!value_is_array(&value))
		return NIL;
	it = JsonbIteratorInit(value.val.binary.data);
	while (array_next(&it, &value))
	{
		if (value_is_object(&value))
			entries = lappend(entries, value.val.binary.data);
	}
	return entries;
}

static bool
has_fields(JsonbContainer *object, const Fields *fields)
{
	CHECK_FOR_INTERRUPTS();
	for (int i = 0; i < fields->n_pairs; i++)
	{
		const JsonbPair *pair = &fields->pairs[i];
		JsonbValue	value;

		if (!getKeyJsonValueFromContainer(object, pair->key.val.string.val,
										  pair->key.val.string.len, &value) ||
			!value_equals(&value, &pair->value))
			return false;
	}
	return true;
}

/* Ownership alone proves nothing, because a writer may leave managedFields as they were. */
static List *
find_writers(Jsonb *before, Jsonb *after)
{
	List	   *former = managed_entries(before);
	List	   *writers = managed_entries(after);
	ListCell   *cell;

	foreach(cell, writers)
	{
		Fields		fields;
		bool		existed = false;

		fields_open(&fields, lfirst(cell), 0);
		fields_remove(&fields, "fieldsV1");
		for (int i = 0; i < list_length(former) && !existed; i++)
			existed = has_fields(list_nth(former, i), &fields);
		if (existed)
			writers = foreach_delete_current(writers, cell);
	}
	return writers;
}

/* Tell whether a key of a field set, "k:{...}" or "v:...", selects an array element. */
static bool
selects(const JsonbValue *key, const JsonbValue *element)
{
	char	   *name = pnstrdup(key->val.string.val, key->val.string.len);
	JsonNode   *nodes;
	StringInfoData buf;
	JEntry		type;
	JsonbValue *wanted;
	Fields		fields;

	if (strncmp(name, "k:", 2) != 0 && strncmp(name, "v:", 2) != 0)
		return false;
	nodes = json_parse(bytes_from_string(psprintf("[%s]", name + 2)), 0);
	initStringInfo(&buf);
	if (nodes == NULL || nodes[0].n_children != 1 || !json_append(&buf, nodes, 0, &type))
		return false;
	wanted = getIthJsonbValueFromContainer((JsonbContainer *) buf.data, 0);
	if (!value_is_object(wanted) || !value_is_object(element))
		return value_equals(wanted, element);
	fields_open_value(&fields, wanted);
	return has_fields(element->val.binary.data, &fields);
}

/* Return the part of an entry's field set that covers a field, or NULL. */
static JsonbContainer *
owned_part(JsonbContainer *entry, const Step *step)
{
	JsonbContainer *set;
	Fields		fields;

	check_stack_depth();
	CHECK_FOR_INTERRUPTS();
	if (step == NULL)
	{
		set = member_object(entry, "fieldsV1");
		return set != NULL && JsonContainerSize(set) > 0 ? set : NULL;
	}

	/* An empty set owns an atomic value with everything in it. */
	set = owned_part(entry, step->parent);
	if (set == NULL || JsonContainerSize(set) == 0)
		return set;
	if (step->key != NULL)
		return member_object(set, psprintf("f:%.*s", step->key->val.string.len,
										   step->key->val.string.val));
	fields_open(&fields, set, 0);
	for (int i = 0; i < fields.n_pairs; i++)
	{
		if (value_is_object(&fields.pairs[i].value) && selects(&fields.pairs[i].key, step->value))
			return fields.pairs[i].value.val.binary.data;
	}
	return NULL;
}

/* Return the manager of the only writer that owns a field, or NULL. */
static char *
find_manager(List *writers, const Step *step)
{
	JsonbContainer *owner = NULL;
	JsonbValue	name;
	ListCell   *cell;

	foreach(cell, writers)
	{
		if (owned_part(lfirst(cell), step) == NULL)
			continue;
		if (owner != NULL)
			return NULL;
		owner = lfirst(cell);
	}
	if (!member_value(owner, "manager", &name) || name.type != jbvString)
		return NULL;
	return pnstrdup(name.val.string.val, name.val.string.len);
}

/* ------------------------------------------------------------------------
 * Differences
 * ------------------------------------------------------------------------
 */

/* Append a JSON Pointer (RFC 6901). */
static void
append_pointer(StringInfo buf, const Step *step)
{
	check_stack_depth();
	if (step == NULL)
		return;
	append_pointer(buf, step->parent);
	appendStringInfoChar(buf, '/');
	if (step->key == NULL)
		appendStringInfo(buf, "%d", step->index);
	for (int i = 0; step->key != NULL && i < step->key->val.string.len; i++)
	{
		char		c = step->key->val.string.val[i];

		if (c == '~' || c == '/')
			appendStringInfoString(buf, c == '~' ? "~0" : "~1");
		else
			appendStringInfoChar(buf, c);
	}
}

static void
report(const Comparison *comparison, const Step *step, JsonbValue *before, JsonbValue *after)
{
	MemoryContext caller = MemoryContextSwitchTo(AllocSetContextCreate(CurrentMemoryContext,
																	   "store changed field",
																	   ALLOCSET_DEFAULT_SIZES));
	StringInfoData pointer;
	Row			row = {0};

	initStringInfo(&pointer);
	append_pointer(&pointer, step);
	row_put(&row, CStringGetTextDatum(pointer.data), false);
	row_put_jsonb(&row, before ? JsonbValueToJsonb(before) : NULL);
	row_put_jsonb(&row, after ? JsonbValueToJsonb(after) : NULL);
	row_put_text(&row, after ? find_manager(comparison->writers, step) : NULL);
	row_store(comparison->fcinfo, &row);
	MemoryContextDelete(MemoryContextSwitchTo(caller));
}

static void
compare(const Comparison *comparison, const Step *path, JsonbValue *before, JsonbValue *after)
{
	bool		both = before != NULL && after != NULL;

	check_stack_depth();
	CHECK_FOR_INTERRUPTS();
	if (both && value_equals(before, after))
		return;
	if (both && value_is_object(before) && value_is_object(after))
	{
		Fields		olds;
		Fields		news;
		PairWalk	walk = {&olds, &news};
		JsonbPair  *old;
		JsonbPair  *new;

		fields_open_value(&olds, before);
		fields_open_value(&news, after);
		while (pairs_next(&walk, &old, &new))
		{
			Step		step = {path, old ? &old->key : &new->key, 0, new ? &new->value : NULL};

			compare(comparison, &step, old ? &old->value : NULL, step.value);
		}
	}
	else if (both && value_is_array(before) && value_is_array(after) &&
			 JsonContainerSize(before->val.binary.data) ==
			 JsonContainerSize(after->val.binary.data))
	{
		JsonbIterator *olds = JsonbIteratorInit(before->val.binary.data);
		JsonbIterator *news = JsonbIteratorInit(after->val.binary.data);
		JsonbValue	old;
		JsonbValue	new;
		Step		step = {path, NULL, 0, &new};

		for (; array_next(&olds, &old) && array_next(&news, &new); step.index++)
			compare(comparison, &step, &old, &new);
	}
	else
		report(comparison, path, before, after);
}

static void
remove_bookkeeping(JsonbValue *metadata)
{
	Fields		fields;
	Fields		annotations;
	JsonbValue *value;

	fields_open_value(&fields, metadata);
	fields_remove(&fields, "resourceVersion");
	fields_remove(&fields, "generation");
	fields_remove(&fields, "managedFields");
	value = fields_find(&fields, "annotations");
	fields_open_value(&annotations, value != NULL && value_is_object(value) ? value : NULL);
	if (fields_find(&annotations, LAST_APPLIED) != NULL)
	{
		fields_remove(&annotations, LAST_APPLIED);
		fields_value(&annotations, value);
		if (annotations.n_pairs == 0)
			fields_remove(&fields, "annotations");
	}
	fields_value(&fields, metadata);
}

static JsonbValue *
without_bookkeeping(Jsonb *object)
{
	JsonbValue *result;
	JsonbValue *metadata;
	Fields		fields;

	if (object == NULL)
		return NULL;
	if (!JB_ROOT_IS_OBJECT(object))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("only JSON objects can be compared")));
	fields_open(&fields, &object->root, 0);
	metadata = fields_find(&fields, "metadata");
	if (metadata != NULL && value_is_object(metadata))
		remove_bookkeeping(metadata);
	result = palloc(sizeof(JsonbValue));
	JsonbToJsonbValue(fields_close(&fields, VARSIZE(object)), result);
	return result;
}

Datum
store_changed_fields(PG_FUNCTION_ARGS)
{
	Jsonb	   *before = PG_ARGISNULL(0) ? NULL : PG_GETARG_JSONB_P(0);
	Jsonb	   *after = PG_ARGISNULL(1) ? NULL : PG_GETARG_JSONB_P(1);
	bool		whole = !PG_ARGISNULL(2) && PG_GETARG_BOOL(2);
	JsonbValue *old = without_bookkeeping(before);
	JsonbValue *new = without_bookkeeping(after);
	Comparison	comparison = {fcinfo};

	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	if (whole || before == NULL || after == NULL)
		report(&comparison, NULL, old, new);
	else
	{
		comparison.writers = find_writers(before, after);
		compare(&comparison, NULL, old, new);
	}
	return (Datum) 0;
}
