/*-------------------------------------------------------------------------
 *
 * merge_patch.c
 *	  Changing an object by description.
 *
 * JSON Merge Patch, RFC 7396.  Section 2 gives it as a recursive function
 * over a target and a patch:
 *
 *		if the patch is no object, it is the result;
 *		else, if the target is no object, it is taken to be empty, and
 *		for each member of the patch:
 *			null removes the member from the target,
 *			any other value is merged into the member of the target.
 *
 * The fields of both are in the same order, so that one walk along the two
 * merges them.  Only what the patch touches is opened.
 *
 * Recursion is as deep as the patch is nested: STORE_MAX_DEPTH at most.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/jsonb_object.h"
#include "kube/rules.h"

static void merge_object(const JsonbValue *target, const JsonbValue *patch, Fields *result);

/* Merge a value; target is NULL if there is nothing to merge into. */
static void
merge_value(const JsonbValue *target, const JsonbValue *patch, JsonbValue *result)
{
	Fields		fields;

	*result = *patch;
	if (!value_is_object(patch))
		return;
	merge_object(target, patch, &fields);
	fields_value(&fields, result);
}

static void
merge_object(const JsonbValue *target, const JsonbValue *patch, Fields *result)
{
	Fields		olds;
	Fields		news;
	PairWalk	walk = {&olds, &news};
	JsonbPair  *old;
	JsonbPair  *new;

	fields_open_value(&olds, target && value_is_object(target) ? target : NULL);
	fields_open_value(&news, patch);
	fields_init(result, olds.n_pairs + news.n_pairs);
	while (pairs_next(&walk, &old, &new))
	{
		JsonbValue	merged;

		if (new == NULL)
			fields_append(result, &old->key, &old->value);	/* not mentioned: stays */
		else if (new->value.type != jbvNull)	/* otherwise removed */
		{
			merge_value(old ? &old->value : NULL, &new->value, &merged);
			fields_append(result, &new->key, &merged);
		}
	}
	fields_forget(&olds);
	fields_forget(&news);
}

Jsonb *
patch_merge(Jsonb *target, Jsonb *patch)
{
	JsonbValue	old;
	JsonbValue	new;
	Fields		fields;

	if (!JB_ROOT_IS_OBJECT(patch))
		return patch;
	JsonbToJsonbValue(target, &old);
	JsonbToJsonbValue(patch, &new);
	merge_object(&old, &new, &fields);
	return fields_close(&fields, VARSIZE(target) + VARSIZE(patch));
}
