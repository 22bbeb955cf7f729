/*-------------------------------------------------------------------------
 *
 * typed_value.c
 *	  Values seen through a schema: which fields they have, how they differ.
 *
 * All of it goes down along the values with the schema at its side.  Stored
 * lists may have items that cannot be told apart, because no check is made of
 * an ordinary write for that: these have no owner and stay where they are, and
 * of several with one identity the first one counts.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/jsonb_object.h"
#include "kube/list_map.h"
#include "kube/object_path.h"
#include "kube/typed_value.h"

typedef enum Shape
{
	SHAPE_LEAF,
	SHAPE_MAP,
	SHAPE_LIST
} Shape;

/* Tell the shape; of a list, also how its items are told apart. */
static Shape
shape_of(const JsonbValue *value, const Schema *schema, ListKeys *keys)
{
	if (value_is_object(value))
		return schema_is_atomic(schema) ? SHAPE_LEAF : SHAPE_MAP;
	if (!value_is_array(value))
		return SHAPE_LEAF;
	schema_list_keys(schema, keys);
	return keys->kind == LIST_ATOMIC ? SHAPE_LEAF : SHAPE_LIST;
}

static int
n_children(const JsonbValue *value)
{
	if (value->type == jbvObject)
		return value->val.object.nPairs;
	if (value->type == jbvArray)
		return value->val.array.nElems;
	return JsonContainerSize(value->val.binary.data);
}

/* Tell whether a client-side apply must treat a list as one value, because a key repeats. */
static bool
repeats_key(const JsonbValue *list, const Schema *schema)
{
	ListKeys	keys;
	ListIndex	index;

	if (!schema->client_side || list == NULL || shape_of(list, schema, &keys) != SHAPE_LIST)
		return false;
	list_index(&index, &keys, list);
	for (int i = 0; i < index.n_sorted; i++)
	{
		if (list_find(&index, &index.identities[index.sorted[i]]) != index.sorted[i])
			return true;
	}
	return false;
}

/* Return the value of a map's field:  NULL if there is none, or a null that stands for none. */
static JsonbValue *
present(JsonbPair *pair, const Schema *map)
{
	Schema		schema;

	if (pair == NULL)
		return NULL;
	if (pair->value.type == jbvNull)
	{
		schema_child(map, &pair->key, &schema);
		if (!schema_is_nullable(&schema))
			return NULL;
	}
	return &pair->value;
}

/* ------------------------------------------------------------------------
 * Fields
 * ------------------------------------------------------------------------
 */

/* Return the fields below a value, NULL if it is a leaf. */
static FieldSet *
fields_below(const JsonbValue *value, const Schema *schema)
{
	ListKeys	keys;
	Shape		shape = shape_of(value, schema, &keys);
	FieldSet   *set;
	JsonbValue	step;
	Schema		child;

	if (shape == SHAPE_LEAF || n_children(value) == 0)
		return NULL;
	set = field_set_new();
	if (shape == SHAPE_MAP)
	{
		Fields		fields;

		fields_open_value(&fields, value);
		for (int i = 0; i < fields.n_pairs; i++)
		{
			FieldSet   *below;

			if (present(&fields.pairs[i], schema) == NULL)
				continue;
			schema_child(schema, &fields.pairs[i].key, &child);
			field_step(&fields.pairs[i].key, &step);
			below = fields_below(&fields.pairs[i].value, &child);
			field_set_add(set, &step, below == NULL, below);
		}
		fields_forget_value(&fields, value);
	}
	else
	{
		ListIndex	index;

		list_index(&index, &keys, value);
		schema_items(schema, &child);
		for (int i = 0; i < index.n_items; i++)
		{
			if (index.identities[i].type != jbvNull)
				field_set_add(set, &index.identities[i], true,
							  keys.kind == LIST_SET ? NULL :
							  fields_below(&index.items[i], &child));
		}
	}
	field_set_finish(set);
	return set;
}

FieldSet *
value_fields(const JsonbValue *value, const Schema *schema)
{
	FieldSet   *set = fields_below(value, schema);

	return set ? set : field_set_new();
}

#define refuse(error, ...) object_error(error, "invalid patch", psprintf(__VA_ARGS__))

static bool
check_value(const JsonbValue *value, const Schema *schema, const PathStep *step,
			ObjectError *error)
{
	ListKeys	keys;
	ListIndex	index;
	Fields		fields;
	Schema		child;

	switch (shape_of(value, schema, &keys))
	{
		case SHAPE_LEAF:
			break;

		case SHAPE_MAP:
			fields_open_value(&fields, value);
			for (int i = 0; i < fields.n_pairs; i++)
			{
				PathStep	inner = {step, &fields.pairs[i].key, 0};

				schema_child(schema, &fields.pairs[i].key, &child);
				if (!check_value(&fields.pairs[i].value, &child, &inner, error))
					return false;
			}
			fields_forget_value(&fields, value);
			break;

		case SHAPE_LIST:
			list_index(&index, &keys, value);
			schema_items(schema, &child);
			for (int i = 0; i < index.n_items; i++)
			{
				PathStep	inner = {step, NULL, i};

				if (index.identities[i].type == jbvNull && keys.kind == LIST_SET)
					return refuse(error, "Field %s must be a string, a number or a boolean.",
								  path_text(&inner));
				if (index.identities[i].type == jbvNull)
					return refuse(error, "Field %s lacks a key of the list (%.*s%s).",
								  path_text(&inner), keys.names[0].val.string.len,
								  keys.names[0].val.string.val, keys.n > 1 ? ", ..." : "");
				if (list_find(&index, &index.identities[i]) != i && !schema->client_side)
					return refuse(error, "Field %s is in the list twice.", path_text(&inner));
				if (!check_value(&index.items[i], &child, &inner, error))
					return false;
			}
			break;
	}
	return true;
}

bool
value_check(const JsonbValue *value, const Schema *schema, ObjectError *error)
{
	return check_value(value, schema, NULL, error);
}

/* ------------------------------------------------------------------------
 * Merging
 * ------------------------------------------------------------------------
 */

static void
merge_maps(const JsonbValue *live, const JsonbValue *wanted, const Schema *schema,
		   JsonbValue *result)
{
	Fields		olds;
	Fields		news;
	Fields		merged;
	PairWalk	walk = {&olds, &news};
	JsonbPair  *old;
	JsonbPair  *new;

	fields_open_value(&olds, live);
	fields_open_value(&news, wanted);
	fields_init(&merged, olds.n_pairs + news.n_pairs);
	while (pairs_next(&walk, &old, &new))
	{
		JsonbValue *wish = present(new, schema);
		JsonbValue	value;
		Schema		child;

		if (wish == NULL)
		{
			if (old != NULL && (new == NULL || !schema->client_side))
				fields_append(&merged, &old->key, &old->value);
			continue;
		}
		schema_child(schema, &new->key, &child);
		value_merge(old ? &old->value : NULL, wish, &child, &value);
		fields_append(&merged, &new->key, &value);
	}
	fields_forget_value(&olds, live);
	fields_forget_value(&news, wanted);
	fields_value(&merged, result);
}

/* Drop the stored items of a wanted key that repeats in either list, instead of merging them. */
static void
drop_repeated(ListIndex *olds, const ListIndex *news, const ListKeys *keys)
{
	bool	   *repeats = palloc0(sizeof(bool) * Max(news->n_items, 1));
	JsonbValue	rest;

	for (int j = 0; j < news->n_items; j++)
	{
		int			first = list_find(news, &news->identities[j]);

		if (first >= 0 && first != j)
			repeats[first] = true;
	}
	for (int i = 0; i < olds->n_items; i++)
	{
		int			first = list_find(news, &olds->identities[i]);

		if (first >= 0 && list_find(olds, &olds->identities[i]) != i)
			repeats[first] = true;
	}
	array_init(&rest, olds->n_items);
	for (int i = 0; i < olds->n_items; i++)
	{
		int			first = list_find(news, &olds->identities[i]);

		if (first < 0 || !repeats[first])
			array_add(&rest, &olds->items[i]);
	}
	list_index(olds, keys, &rest);
}

/*
 * Merge lists: wanted items in the order in which they are wanted, the others
 * before the next that both have.
 */
static void
merge_lists(const JsonbValue *live, const JsonbValue *wanted, const ListKeys *keys,
			const Schema *schema, JsonbValue *result)
{
	ListIndex	olds = {0};
	ListIndex	news;
	Schema		item;
	bool	   *merged;
	int			i = 0;

	list_index(&news, keys, wanted);
	if (live != NULL)
		list_index(&olds, keys, live);
	if (live != NULL && schema->client_side)
		drop_repeated(&olds, &news, keys);
	schema_items(schema, &item);
	array_init(result, olds.n_items + news.n_items);
	merged = palloc0(sizeof(bool) * Max(olds.n_items, 1));
	for (int j = 0; j <= news.n_items; j++)
	{
		JsonbValue	value;
		int			at;

		/* up to the next one that both have, if it has not come yet */
		for (; i < olds.n_items; i++)
		{
			bool		in_both = list_find(&news, &olds.identities[i]) >= 0 &&
				list_find(&olds, &olds.identities[i]) == i;

			if (in_both && !merged[i])
				break;
			if (!in_both)
				array_add(result, &olds.items[i]);
		}
		if (j == news.n_items)
			break;
		at = list_find(&olds, &news.identities[j]);
		value_merge(at >= 0 ? &olds.items[at] : NULL, &news.items[j], &item, &value);
		array_add(result, &value);
		if (at >= 0)
			merged[at] = true;
	}
}

void
value_merge(const JsonbValue *live, const JsonbValue *wanted, const Schema *schema,
			JsonbValue *result)
{
	ListKeys	keys;

	switch (shape_of(wanted, schema, &keys))
	{
		case SHAPE_LEAF:
			if (schema->client_side && value_is_object(wanted))
				merge_maps(NULL, wanted, schema, result);	/* without its nulls */
			else
				*result = *wanted;
			break;
		case SHAPE_MAP:
			merge_maps(live && value_is_object(live) ? live : NULL, wanted, schema, result);
			break;
		case SHAPE_LIST:
			merge_lists(live && value_is_array(live) ? live : NULL, wanted, &keys, schema, result);
			break;
	}
}

/* ------------------------------------------------------------------------
 * Comparing
 * ------------------------------------------------------------------------
 */

static bool
same_bytes(const JsonbValue *a, const JsonbValue *b)
{
	return a->type == jbvBinary && b->type == jbvBinary &&
		a->val.binary.len == b->val.binary.len &&
		memcmp(a->val.binary.data, b->val.binary.data, a->val.binary.len) == 0;
}

/* Compare what is at a step, before and after; NULL if nothing is. */
static void
compare_at(const JsonbValue *step, const JsonbValue *before, const JsonbValue *after,
		   const Schema *schema, bool is_item, FieldSet *change, FieldSet *gained)
{
	ListKeys	keys;
	Shape		shape;
	FieldSet   *changed_below;
	FieldSet   *gained_below;

	if (before != NULL && after != NULL)
	{
		if (same_bytes(before, after))
			return;
		shape = repeats_key(before, schema) || repeats_key(after, schema) ? SHAPE_LEAF :
			shape_of(before, schema, &keys);
		if (shape == shape_of(after, schema, &keys) && shape != SHAPE_LEAF)
		{
			value_compare(before, after, schema, &changed_below, &gained_below);
			field_set_add(change, step, false, changed_below);
			field_set_add(gained, step, !is_item && n_children(after) == 0, gained_below);
			return;
		}
		if (shape == SHAPE_LEAF && before->type == after->type && value_equals(before, after))
			return;
	}
	field_set_add(change, step, true, NULL);
	if (after != NULL)
	{
		gained_below = fields_below(after, schema);
		field_set_add(gained, step, is_item || gained_below == NULL, gained_below);
	}
}

static void
compare_maps(const JsonbValue *before, const JsonbValue *after, const Schema *schema,
			 FieldSet *change, FieldSet *gained)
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
		const JsonbValue *key = old ? &old->key : &new->key;
		JsonbValue *old_value = present(old, schema);
		JsonbValue *new_value = present(new, schema);
		JsonbValue	step;
		Schema		child;

		if ((old_value == NULL && new_value == NULL) ||
			(old_value != NULL && new_value != NULL && same_bytes(old_value, new_value)))
			continue;
		field_step(key, &step);
		schema_child(schema, key, &child);
		compare_at(&step, old_value, new_value, &child, false, change, gained);
	}
	fields_forget_value(&olds, before);
	fields_forget_value(&news, after);
}

static void
compare_lists(const JsonbValue *before, const JsonbValue *after, const ListKeys *keys,
			  const Schema *schema, FieldSet *change, FieldSet *gained)
{
	ListIndex	olds;
	ListIndex	news;
	Schema		item;

	list_index(&olds, keys, before);
	list_index(&news, keys, after);
	schema_items(schema, &item);
	for (int i = 0; i < olds.n_items; i++)
	{
		int			at = list_find(&news, &olds.identities[i]);

		/* of several with one identity, the first */
		if (list_find(&olds, &olds.identities[i]) == i)
			compare_at(&olds.identities[i], &olds.items[i], at >= 0 ? &news.items[at] : NULL,
					   &item, true, change, gained);
	}
	for (int i = 0; i < news.n_items; i++)
	{
		if (list_find(&news, &news.identities[i]) == i &&
			list_find(&olds, &news.identities[i]) < 0)
			compare_at(&news.identities[i], NULL, &news.items[i], &item, true, change, gained);
	}
}

void
value_compare(const JsonbValue *before, const JsonbValue *after, const Schema *schema,
			  FieldSet **change, FieldSet **gained)
{
	ListKeys	keys;

	*change = field_set_new();
	*gained = field_set_new();
	switch (shape_of(after, schema, &keys))
	{
		case SHAPE_LEAF:
			break;
		case SHAPE_MAP:
			compare_maps(before, after, schema, *change, *gained);
			break;
		case SHAPE_LIST:
			compare_lists(before, after, &keys, schema, *change, *gained);
			break;
	}
	field_set_finish(*change);
	field_set_finish(*gained);
}

/* ------------------------------------------------------------------------
 * Pruning
 * ------------------------------------------------------------------------
 */

/* Tell whether a value is a map in which every field has its default. */
static bool
has_only_defaults(const JsonbValue *value, const Schema *schema)
{
	Fields		fields;

	if (!value_is_object(value))
		return false;
	fields_open_value(&fields, value);
	for (int i = 0; i < fields.n_pairs; i++)
	{
		const JsonbValue *field = &fields.pairs[i].value;
		JsonbValue	fallback;
		Schema		child;

		schema_child(schema, &fields.pairs[i].key, &child);
		if (!member_value(child.openapi, "default", &fallback) ||
			(!value_equals(&fallback, field) && !has_only_defaults(field, &child)))
			return false;
	}
	return true;
}

/* Prune what is at a step; false if nothing is left. */
static bool
prune_at(const JsonbValue *step, const JsonbValue *value, const FieldSet *given_up,
		 const FieldSet *kept, const Schema *schema, JsonbValue *result)
{
	FieldEntry *entry = field_set_find(given_up, step);
	FieldEntry *keep = field_set_find(kept, step);

	*result = *value;
	if (entry == NULL)
		return true;
	if (entry->member && keep == NULL)
		return false;
	if (entry->children == NULL)
		return true;
	value_prune(value, entry->children, keep ? keep->children : NULL, schema, result);
	if (keep == NULL && schema->fills_defaults && has_only_defaults(result, schema))
		return false;
	return (keep != NULL && keep->member) ||
		!(value_is_object(result) || value_is_array(result)) ||
		n_children(result) > 0 || n_children(value) == 0;
}

/* Prune a map.  item_keys: of an item that stays, the fields that tell it apart stay, too. */
static void
prune_map(const JsonbValue *value, const FieldSet *given_up, const FieldSet *kept,
		  const Schema *schema, const ListKeys *item_keys, JsonbValue *result)
{
	Fields		fields;
	Fields		left;

	fields_open_value(&fields, value);
	fields_init(&left, fields.n_pairs);
	for (int i = 0; i < fields.n_pairs; i++)
	{
		JsonbPair  *pair = &fields.pairs[i];
		JsonbValue	step;
		JsonbValue	rest;
		Schema		child;

		field_step(&pair->key, &step);
		schema_child(schema, &pair->key, &child);
		if (item_keys != NULL && is_list_key(item_keys, &pair->key))
			fields_append(&left, &pair->key, &pair->value);
		else if (prune_at(&step, &pair->value, given_up, kept, &child, &rest))
			fields_append(&left, &pair->key, &rest);
	}
	fields_value(&left, result);
}

/* Prune an item; false if nothing is left. */
static bool
prune_item(const JsonbValue *identity, const JsonbValue *item, const FieldSet *given_up,
		   const FieldSet *kept, const Schema *schema, const ListKeys *keys,
		   JsonbValue *result)
{
	FieldEntry *entry = field_set_find(given_up, identity);
	FieldEntry *keep = field_set_find(kept, identity);

	*result = *item;
	if (entry == NULL)
		return true;
	if (entry->member && keep == NULL)
		return false;
	if (entry->children != NULL && value_is_object(item))
		prune_map(item, entry->children, keep ? keep->children : NULL, schema, keys, result);
	return true;
}

void
value_prune(const JsonbValue *value, const FieldSet *given_up, const FieldSet *kept,
			const Schema *schema, JsonbValue *result)
{
	ListKeys	keys;
	ListIndex	index;
	Schema		item;
	Shape		shape = shape_of(value, schema, &keys);

	*result = *value;
	if (field_set_is_empty(given_up) || shape == SHAPE_LEAF)
		return;
	if (shape == SHAPE_MAP)
	{
		prune_map(value, given_up, kept, schema, NULL, result);
		return;
	}
	list_index(&index, &keys, value);
	schema_items(schema, &item);
	array_init(result, index.n_items);
	for (int i = 0; i < index.n_items; i++)
	{
		JsonbValue	rest = index.items[i];

		if (index.identities[i].type == jbvNull ||
			prune_item(&index.identities[i], &index.items[i], given_up, kept, &item, &keys,
					   &rest))
			array_add(result, &rest);
	}
}
