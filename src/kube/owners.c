/*-------------------------------------------------------------------------
 *
 * owners.c
 *	  On which objects the life of another one depends.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/qunique.h"
#include "kube/owners.h"
#include "kube/resource.h"

/* Kubernetes' names. */
static const char *const finalizers[] = {
	[PROPAGATION_FOREGROUND] = "foregroundDeletion",
	[PROPAGATION_ORPHAN] = "orphan"
};

static bool
is_own_finalizer(const JsonbValue *value)
{
	return string_is(value, finalizers[PROPAGATION_FOREGROUND]) ||
		string_is(value, finalizers[PROPAGATION_ORPHAN]);
}

bool
is_uid(const JsonbValue *value)
{
	if (value->type != jbvString || value->val.string.len != UUID_TEXT_SIZE - 1)
		return false;
	for (int i = 0; i < UUID_TEXT_SIZE - 1; i++)
	{
		char		c = value->val.string.val[i];

		if (i == 8 || i == 13 || i == 18 || i == 23 ? c != '-' :
			!(c >= '0' && c <= '9') && !(c >= 'a' && c <= 'f'))
			return false;
	}
	return true;
}

/*
 * Return the length of an array, or 0 if there is none.  A function, because GCC 14 takes
 * (a ? *b : 0) + 1 for a * *b + 1, and reads *b in any case.
 */
static int
length_of(const JsonbValue *array)
{
	return array != NULL ? JsonContainerSize(array->val.binary.data) : 0;
}

/* Tell whether an object that is being deleted waits for what depends on it. */
static bool
waits_for_dependents(Jsonb *object)
{
	JsonbValue	value;
	JsonbIterator *it;

	if (!object_is_terminating(object) ||
		object_metadata(object, "finalizers", &value) == NULL || !value_is_array(&value))
		return false;
	it = JsonbIteratorInit(value.val.binary.data);
	while (array_next(&it, &value))
	{
		if (is_own_finalizer(&value))
			return true;
	}
	return false;
}

Jsonb *
object_owners(Jsonb *object)
{
	JsonbValue	references;
	JsonbValue	uid;
	JsonbValue	own;
	JsonbValue	uids;
	JsonbIterator *it;
	bool		has_references = object_metadata(object, "ownerReferences", &references) != NULL &&
		value_is_array(&references);
	bool		waits = waits_for_dependents(object);

	if ((!has_references && !waits) || object_metadata(object, "uid", &own) == NULL)
		return NULL;
	array_init(&uids, length_of(has_references ? &references : NULL) + 1);
	if (has_references)
	{
		it = JsonbIteratorInit(references.val.binary.data);
		while (array_next(&it, &references))
		{
			if (value_is_object(&references) &&
				member_value(references.val.binary.data, "uid", &uid) && is_uid(&uid) &&
				!value_equals(&uid, &own))
				array_add(&uids, &uid);
		}
	}
	if (waits)
		array_add(&uids, &own);
	return uids.val.array.nElems == 0 ? NULL :
		value_close(&uids, VARHDRSZ + uids.val.array.nElems * UUID_TEXT_SIZE + 64);
}

void
owners_set_propagation(Fields *metadata, Propagation propagation)
{
	JsonbValue *stored = fields_find(metadata, "finalizers");
	bool		has_some = stored != NULL && value_is_array(stored);
	JsonbValue	kept;
	JsonbValue	value;

	if (propagation == PROPAGATION_UNSAID)
		return;
	array_init(&kept, length_of(has_some ? stored : NULL) + 1);
	if (has_some)
	{
		JsonbIterator *it = JsonbIteratorInit(stored->val.binary.data);

		while (array_next(&it, &value))
		{
			if (!is_own_finalizer(&value))
				array_add(&kept, &value);
		}
	}
	if (propagation != PROPAGATION_BACKGROUND)
	{
		value_string(&value, finalizers[propagation]);
		array_add(&kept, &value);
	}
	if (kept.val.array.nElems == 0)
		fields_remove(metadata, "finalizers");
	else
		fields_set(metadata, "finalizers", &kept);
}

static int
compare_strings(const void *a, const void *b)
{
	return key_compare(a, b);
}

/*
 * Let finalizers of an object that is being deleted go, and none come.  If some
 * go, take out of the wanted ones those that are not held: what lets go is not
 * held up by what comes too late.  If none go and some are new, false, and the
 * first of these in *added.  Lists may have a hundred thousand items, so they are
 * sorted and searched, and what that takes is given back.
 */
bool
let_finalizers_go(JsonbValue *wanted, const JsonbValue *held, JsonbValue *added)
{
	JsonbValue	news;
	JsonbValue	olds;
	JsonbValue *left;			/* of the new ones, those that are held */
	int			n_left = 0;
	int			n_held;
	int			n_kept = 0;
	bool	   *kept;
	bool		some_added;

	if (!value_is_array(wanted) || !value_is_array(held))
		return true;
	array_open(wanted->val.binary.data, &news);
	array_open(held->val.binary.data, &olds);
	qsort(olds.val.array.elems, olds.val.array.nElems, sizeof(JsonbValue), compare_strings);
	n_held = qunique(olds.val.array.elems, olds.val.array.nElems, sizeof(JsonbValue),
					 compare_strings);
	kept = palloc0(sizeof(bool) * Max(n_held, 1));

	left = news.val.array.elems;
	for (int i = 0; i < news.val.array.nElems; i++)
	{
		const JsonbValue item = news.val.array.elems[i];
		const JsonbValue *found = bsearch(&item, olds.val.array.elems, n_held,
										  sizeof(JsonbValue), compare_strings);

		if (found == NULL)
		{
			if (n_left == i)
				*added = item;
			continue;
		}
		left[n_left++] = item;
		n_kept += !kept[found - olds.val.array.elems];
		kept[found - olds.val.array.elems] = true;
	}
	some_added = (n_left < news.val.array.nElems);
	news.val.array.nElems = n_left;
	if (some_added && n_kept < n_held)
		JsonbToJsonbValue(value_close(&news, 0), wanted);
	pfree(kept);
	pfree(olds.val.array.elems);
	pfree(news.val.array.elems);
	return !some_added || n_kept < n_held;
}
