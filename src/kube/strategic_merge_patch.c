/*-------------------------------------------------------------------------
 *
 * strategic_merge_patch.c
 *	  Strategic merge patch, as Kubernetes has it.
 *
 * Two maps are merged in one walk along both, as in merge_patch.c; what the patch
 * does not touch stays in binary form.  What a patch brings that is new is
 * merged with nothing, so that no directive ever gets into an object.
 *
 * The directives that speak of a list stand beside it, and are followed when
 * the fields are merged: first what is to be taken out, then the order.
 *
 * Recursion is as deep as the patch is nested: STORE_MAX_DEPTH at most.  Lists
 * are merged by sorted identities, so all of it takes n log n.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/jsonb_object.h"
#include "kube/list_map.h"
#include "kube/object_path.h"
#include "kube/strategic_merge_patch.h"

#define DELETE_FROM_LIST	"$deleteFromPrimitiveList/"
#define SET_ORDER			"$setElementOrder/"

typedef enum MapDirective
{
	MAP_MERGE,
	MAP_REPLACE,
	MAP_DELETE
} MapDirective;

static bool merge_map(const JsonbValue *target, JsonbContainer *patch, const Schema *schema,
					  const PathStep *step, JsonbValue *result, ObjectError *error);

static bool
refuse_place(ObjectError *error, const PathStep *step, const char *what)
{
	return object_error(error, "invalid patch",
						step ? psprintf("Field %s of the patch %s.", path_text(step), what) :
						psprintf("The patch %s.", what));
}

#define refuse(error, step, ...) refuse_place(error, step, psprintf(__VA_ARGS__))

/* ------------------------------------------------------------------------
 * Directives
 * ------------------------------------------------------------------------
 */

static bool
is_directive(const JsonbValue *key)
{
	return key->val.string.len > 0 && key->val.string.val[0] == '$';
}

/* Take the field that a directive of this prefix speaks of. */
static bool
take_field(const JsonbValue *key, const char *prefix, JsonbValue *field)
{
	int			length = strlen(prefix);

	if (key->val.string.len <= length || memcmp(key->val.string.val, prefix, length) != 0)
		return false;
	*field = *key;
	field->val.string.val += length;
	field->val.string.len -= length;
	return true;
}

static bool
take_map_directive(JsonbContainer *patch, const PathStep *step, MapDirective *directive,
				   ObjectError *error)
{
	JsonbValue	value;

	*directive = MAP_MERGE;
	if (!member_value(patch, "$patch", &value) ||
		string_is(&value, "merge"))
		return true;
	if (string_is(&value, "replace"))
		*directive = MAP_REPLACE;
	else if (string_is(&value, "delete"))
		*directive = MAP_DELETE;
	else
		return refuse(error, step, "has a $patch that is not merge, replace or delete");
	return true;
}

/* Check the directives.  Any that do not exist are not fields, either. */
static bool
check_directives(const Fields *patch, const PathStep *step, ObjectError *error)
{
	for (int i = 0; i < patch->n_pairs; i++)
	{
		const JsonbPair *pair = &patch->pairs[i];
		JsonbValue	field;

		if (!is_directive(&pair->key) || string_is(&pair->key, "$patch"))
			continue;
		if (!string_is(&pair->key, "$retainKeys") &&
			!take_field(&pair->key, DELETE_FROM_LIST, &field) &&
			!take_field(&pair->key, SET_ORDER, &field))
			return refuse(error, step, "has an unknown directive, \"%.*s\"",
						  pair->key.val.string.len, pair->key.val.string.val);
		if (!value_is_array(&pair->value))
			return refuse(error, step, "has a directive \"%.*s\" that is not an array",
						  pair->key.val.string.len, pair->key.val.string.val);
	}
	return true;
}

/*
 * Keep only what $retainKeys names of what is stored; it must name what the
 * patch brings, too.
 */
static bool
retain_keys(Fields *target, const Fields *patch, const JsonbValue *names,
			const PathStep *step, ObjectError *error)
{
	ListKeys	keys = {.kind = LIST_SET};
	ListIndex	retained;
	JsonbValue	identity;
	int			n = 0;

	list_index(&retained, &keys, names);
	for (int i = 0; i < patch->n_pairs; i++)
	{
		if (is_directive(&patch->pairs[i].key) || patch->pairs[i].value.type == jbvNull)
			continue;
		(void) item_identity(&keys, &patch->pairs[i].key, &identity);
		if (list_find(&retained, &identity) < 0)
			return refuse(error, step, "has a member \"%.*s\" that is not in $retainKeys",
						  patch->pairs[i].key.val.string.len,
						  patch->pairs[i].key.val.string.val);
	}
	for (int i = 0; i < target->n_pairs; i++)
	{
		(void) item_identity(&keys, &target->pairs[i].key, &identity);
		if (list_find(&retained, &identity) >= 0)
			target->pairs[n++] = target->pairs[i];
	}
	target->n_pairs = n;
	return true;
}

/* ------------------------------------------------------------------------
 * Lists
 * ------------------------------------------------------------------------
 */

/* Read what $patch says in an item: *delete_item, *replace_list. */
static bool
take_item_directive(const JsonbValue *item, const PathStep *step, bool *delete_item,
					bool *replace_list, ObjectError *error)
{
	MapDirective directive = MAP_MERGE;

	if (value_is_object(item) &&
		!take_map_directive(item->val.binary.data, step, &directive, error))
		return false;
	*delete_item = (directive == MAP_DELETE);
	*replace_list = (directive == MAP_REPLACE);
	return true;
}

/* Make an item that is new, without the directives in it. */
static bool
new_item(const JsonbValue *item, const Schema *schema, const PathStep *step,
		 JsonbValue *result, ObjectError *error)
{
	if (value_is_object(item))
		return merge_map(NULL, item->val.binary.data, schema, step, result, error);
	*result = *item;
	return true;
}

/* Replace a list whole by that of the patch, without the items that only say so. */
static bool
replace_list(const ListIndex *patch, const Schema *items, const PathStep *step,
			 JsonbValue *result, ObjectError *error)
{
	array_init(result, patch->n_items);
	for (int i = 0; i < patch->n_items; i++)
	{
		PathStep	inner = {step, NULL, i};
		JsonbValue	item;
		bool		deletes;
		bool		replaces;

		if (!take_item_directive(&patch->items[i], &inner, &deletes, &replaces, error))
			return false;
		if (deletes || replaces)
			continue;
		if (!new_item(&patch->items[i], items, &inner, &item, error))
			return false;
		array_add(result, &item);
	}
	return true;
}

/* Check what the items of the patch say, before any of them is merged. */
static bool
check_items(const ListIndex *patch, const ListKeys *keys, const PathStep *step,
			bool *deleted, bool *replaces_list, ObjectError *error)
{
	*replaces_list = false;
	for (int i = 0; i < patch->n_items; i++)
	{
		PathStep	inner = {step, NULL, i};
		bool		replaces;

		if (!take_item_directive(&patch->items[i], &inner, &deleted[i], &replaces, error))
			return false;
		*replaces_list |= replaces;
		if (replaces || patch->identities[i].type != jbvNull)
			continue;
		if (keys->kind == LIST_SET)
			return refuse(error, &inner, "must be a string, a number or a boolean");
		return refuse(error, &inner, "lacks a key of the list (%.*s%s)",
					  keys->names[0].val.string.len, keys->names[0].val.string.val,
					  keys->n > 1 ? ", ..." : "");
	}
	return true;
}

/* Merge the items of the patch; those of one identity go where the first of them went. */
static bool
merge_items(const ListIndex *target, const ListIndex *patch, const bool *deleted,
			const Schema *items, const PathStep *step, JsonbValue *result,
			ObjectError *error)
{
	int		   *place = palloc(sizeof(int) * Max(patch->n_items, 1));
	int		   *target_place = palloc(sizeof(int) * Max(target->n_items, 1));
	bool	   *gone = palloc0(sizeof(bool) * Max(patch->n_items, 1));

	/* a deletion counts for all items with its identity, wherever it stands */
	for (int i = 0; i < patch->n_items; i++)
	{
		if (deleted[i])
			gone[list_find(patch, &patch->identities[i])] = true;
	}
	array_init(result, target->n_items + patch->n_items);
	for (int i = 0; i < target->n_items; i++)
	{
		int			by = list_find(patch, &target->identities[i]);

		if (by >= 0 && gone[by])
		{
			target_place[i] = -1;
			continue;
		}
		target_place[i] = result->val.array.nElems;
		array_add(result, &target->items[i]);
	}
	for (int i = 0; i < patch->n_items; i++)
	{
		PathStep	inner = {step, NULL, i};
		int			first = list_find(patch, &patch->identities[i]);
		int			at = list_find(target, &patch->identities[i]);
		JsonbValue	item;

		if (deleted[i])
			continue;
		at = at >= 0 ? target_place[at] : -1;
		if (first < i && !deleted[first])
			at = place[first];
		place[i] = at;
		if (at < 0)
		{
			place[i] = result->val.array.nElems;
			if (first < i)
				place[first] = place[i];
			if (!new_item(&patch->items[i], items, &inner, &item, error))
				return false;
			array_add(result, &item);
		}
		else if (value_is_object(&patch->items[i]))
		{
			item = result->val.array.elems[at];
			if (!merge_map(&item, patch->items[i].val.binary.data, items, &inner,
						   &result->val.array.elems[at], error))
				return false;
		}
	}
	return true;
}

static bool
merge_list(const JsonbValue *target, const JsonbValue *patch, const Schema *schema,
		   const PathStep *step, JsonbValue *result, ObjectError *error)
{
	ListKeys	keys;
	ListIndex	olds = {0};
	ListIndex	news;
	Schema		items;
	bool		replaces = true;
	bool	   *deleted;

	schema_merge_keys(schema, &keys);
	schema_items(schema, &items);
	list_index(&news, &keys, patch);
	deleted = palloc0(sizeof(bool) * Max(news.n_items, 1));
	if (keys.kind != LIST_ATOMIC && !check_items(&news, &keys, step, deleted, &replaces, error))
		return false;
	if (replaces)
		return replace_list(&news, &items, step, result, error);
	if (target != NULL && value_is_array(target))
		list_index(&olds, &keys, target);
	return merge_items(&olds, &news, deleted, &items, step, result, error);
}

/* Follow $deleteFromPrimitiveList: leave out these values. */
static void
delete_values(JsonbValue *list, const JsonbValue *values)
{
	ListKeys	keys = {.kind = LIST_SET};
	ListIndex	index;
	ListIndex	unwanted;

	list_index(&index, &keys, list);
	list_index(&unwanted, &keys, values);
	array_init(list, index.n_items);
	for (int i = 0; i < index.n_items; i++)
	{
		if (list_find(&unwanted, &index.identities[i]) < 0)
			array_add(list, &index.items[i]);
	}
}

/* Check that the list in the patch has the order that $setElementOrder gives. */
static bool
check_order(const JsonbValue *patch, const ListIndex *order, const ListKeys *keys,
			const PathStep *step, ObjectError *error)
{
	ListIndex	news;
	int			at = 0;

	list_index(&news, keys, patch);
	for (int i = 0; i < news.n_items; i++)
	{
		PathStep	inner = {step, NULL, i};
		JsonbValue	ignored;

		if (value_is_object(&news.items[i]) &&
			member_value(news.items[i].val.binary.data, "$patch", &ignored))
			continue;
		while (at < order->n_items &&
			   key_compare(&order->identities[at], &news.identities[i]) != 0)
			at++;
		if (at == order->n_items)
			return refuse(error, &inner, "is not where $setElementOrder has it");
	}
	return true;
}

/* Compare the identity at a place in the order of identities with another. */
static int
compare_at(const ListIndex *list, int at, const JsonbValue *identity)
{
	return key_compare(&list->identities[list->sorted[at]], identity);
}

/*
 * Return where each item is in another list, or -1.  Of items that share a key,
 * the first is the first one there, and so on; the last one there stands for
 * the rest.
 */
static int *
find_items(const ListIndex *items, const ListIndex *list)
{
	int		   *found = palloc(sizeof(int) * Max(items->n_items, 1));
	int			j = 0;

	for (int i = 0; i < items->n_items; i++)
		found[i] = -1;
	for (int i = 0; i < items->n_sorted; i++)
	{
		const JsonbValue *identity = &items->identities[items->sorted[i]];

		while (j < list->n_sorted && compare_at(list, j, identity) < 0)
			j++;
		if (j == list->n_sorted)
			break;
		if (compare_at(list, j, identity) > 0)
			continue;
		found[items->sorted[i]] = list->sorted[j];
		if (j + 1 < list->n_sorted && compare_at(list, j + 1, identity) == 0)
			j++;
	}
	return found;
}

/* An item, and where an order has it. */
typedef struct OrderedItem
{
	int			place;
	int			item;
} OrderedItem;

static int
compare_places(const void *a, const void *b)
{
	const OrderedItem *x = a;
	const OrderedItem *y = b;

	return x->place != y->place ? x->place - y->place : x->item - y->item;
}

/*
 * Follow $setElementOrder: items that it names in its order, the others in
 * theirs.  Of one of each, the earlier stored one comes first, and what is new
 * before what is old.
 */
static void
order_items(JsonbValue *list, const ListIndex *order, const ListKeys *keys,
			const ListIndex *stored)
{
	ListIndex	index;
	int		   *places;
	int		   *stored_at;
	OrderedItem *named;
	int			n_named = 0;
	int			i = 0;
	int			j = 0;

	list_index(&index, keys, list);
	places = find_items(&index, order);
	stored_at = find_items(&index, stored);
	named = palloc(sizeof(OrderedItem) * Max(index.n_items, 1));
	for (int k = 0; k < index.n_items; k++)
	{
		if (places[k] >= 0)
			named[n_named++] = (OrderedItem) {places[k], k};
	}
	qsort(named, n_named, sizeof(OrderedItem), compare_places);

	array_init(list, index.n_items);
	for (;;)
	{
		bool		take_other;

		while (i < index.n_items && places[i] >= 0)
			i++;				/* to the next that is not named */
		if (i == index.n_items && j == n_named)
			break;
		take_other = j == n_named ||
			(i < index.n_items && stored_at[i] >= 0 && stored_at[named[j].item] >= 0 &&
			 stored_at[i] < stored_at[named[j].item]);
		array_add(list, &index.items[take_other ? i++ : named[j++].item]);
	}
}

/* ------------------------------------------------------------------------
 * Maps
 * ------------------------------------------------------------------------
 */

/* Follow the directive, if it is a $deleteFromPrimitiveList, in the merged fields. */
static bool
delete_from_list(const JsonbPair *directive, Fields *merged, const PathStep *step,
				 ObjectError *error)
{
	JsonbValue	field;
	JsonbValue *list;
	PathStep	inner = {step, &field, 0};

	if (!take_field(&directive->key, DELETE_FROM_LIST, &field))
		return true;
	list = fields_find_key(merged, &field);
	if (list != NULL && !value_is_array(list))
		return refuse(error, &inner, "has values to delete, but is not a list");
	if (list != NULL)
		delete_values(list, &directive->value);
	return true;
}

/* Follow the directive, if it is a $setElementOrder, in the merged fields. */
static bool
order_list(const JsonbPair *directive, const Fields *target, const Fields *patch,
		   Fields *merged, const Schema *schema, const PathStep *step, ObjectError *error)
{
	JsonbValue	field;
	JsonbValue *list;
	JsonbValue *stored;
	JsonbValue *given;
	Schema		child;
	ListKeys	keys;
	ListIndex	order;
	ListIndex	before = {0};
	PathStep	inner = {step, &field, 0};

	if (!take_field(&directive->key, SET_ORDER, &field))
		return true;

	schema_child(schema, &field, &child);
	schema_merge_keys(&child, &keys);
	if (keys.kind == LIST_ATOMIC)
		return refuse(error, &inner, "is not a list that is merged, so it has no $setElementOrder");
	list_index(&order, &keys, &directive->value);
	if (order.n_sorted != order.n_items)
		return refuse(error, &inner, "has a $setElementOrder with an item that has no key");
	list = fields_find_key(merged, &field);
	given = fields_find_key(patch, &field);
	stored = fields_find_key(target, &field);
	if (given != NULL && value_is_array(given) && !check_order(given, &order, &keys, &inner, error))
		return false;
	if (list == NULL || !value_is_array(list))
		return true;
	if (stored != NULL && value_is_array(stored))
		list_index(&before, &keys, stored);
	order_items(list, &order, &keys, &before);
	return true;
}

/* Merge a value; target is NULL if there is nothing to merge with. */
static bool
merge_value(const JsonbValue *target, const JsonbValue *patch, const Schema *schema,
			const PathStep *step, JsonbValue *result, ObjectError *error)
{
	if (value_is_object(patch))
	{
		if (target != NULL && (!value_is_object(target) || schema_replaces(schema)))
			target = NULL;
		return merge_map(target, patch->val.binary.data, schema, step, result, error);
	}
	if (value_is_array(patch))
		return merge_list(target, patch, schema, step, result, error);
	*result = *patch;
	return true;
}

/* Merge the fields of both in one walk. */
static bool
merge_fields(const Fields *olds, const Fields *news, const Schema *schema,
			 const PathStep *step, Fields *result, ObjectError *error)
{
	PairWalk	walk = {olds, news};
	JsonbPair  *old;
	JsonbPair  *new;

	fields_init(result, olds->n_pairs + news->n_pairs);
	while (pairs_next(&walk, &old, &new))
	{
		JsonbValue	merged;
		PathStep	inner = {step, NULL, 0};
		Schema		child;

		if (new == NULL)
		{
			fields_append(result, &old->key, &old->value);
			continue;
		}
		if (is_directive(&new->key) || new->value.type == jbvNull)
			continue;			/* followed elsewhere, or removed */
		inner.key = &new->key;
		schema_child(schema, &new->key, &child);
		if (!merge_value(old ? &old->value : NULL, &new->value, &child, &inner, &merged, error))
			return false;
		fields_append(result, &new->key, &merged);
	}
	return true;
}

static bool
merge_map(const JsonbValue *target, JsonbContainer *patch, const Schema *schema,
		  const PathStep *step, JsonbValue *result, ObjectError *error)
{
	MapDirective directive;
	Fields		olds;
	Fields		news;
	Fields		merged;
	JsonbValue *retained;

	if (!take_map_directive(patch, step, &directive, error))
		return false;
	fields_open(&news, patch, 0);
	if (!check_directives(&news, step, error))
		return false;
	if (directive == MAP_DELETE)
		news.n_pairs = 0;
	if (directive != MAP_MERGE || (target != NULL && !value_is_object(target)))
		target = NULL;
	fields_open_value(&olds, target);

	retained = fields_find(&news, "$retainKeys");
	if (retained != NULL && !retain_keys(&olds, &news, retained, step, error))
		return false;
	if (!merge_fields(&olds, &news, schema, step, &merged, error))
		return false;
	for (int i = 0; i < news.n_pairs; i++)
	{
		if (!delete_from_list(&news.pairs[i], &merged, step, error))
			return false;
	}
	for (int i = 0; i < news.n_pairs; i++)
	{
		if (!order_list(&news.pairs[i], &olds, &news, &merged, schema, step, error))
			return false;
	}
	/* a target that is open was made by the item before, which this one replaces */
	fields_forget(&olds);
	fields_forget(&news);
	fields_value(&merged, result);
	return true;
}

Jsonb *
strategic_merge_patch(Jsonb *target, Jsonb *patch, const Schema *schema, ObjectError *error)
{
	JsonbValue	root;
	JsonbValue	result;

	if (!JB_ROOT_IS_OBJECT(patch))
	{
		refuse(error, NULL, "must be a JSON object");
		return NULL;
	}
	JsonbToJsonbValue(target, &root);
	if (!merge_map(&root, &patch->root, schema, NULL, &result, error))
		return NULL;
	return value_close(&result, VARSIZE(target) + VARSIZE(patch));
}
