/*-------------------------------------------------------------------------
 *
 * object_meta.c
 *	  Validation of object metadata, for kinds that have a CustomResourceDefinition.
 *
 * These are the rules of kube-apiserver.  They are stricter than those of
 * resource.c, which apply to every kind, so an object that was stored before its
 * kind was registered may violate them.  Only changed entries are validated.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "kube/object_meta.h"

#include "miscadmin.h"
#include "kube/resource.h"
#include "kube/selector.h"

#define MAX_NAMESPACE_LENGTH	63
#define MAX_ANNOTATION_BYTES	(256 * 1024)

#define LABEL_SYNTAX \
	"at most 63 letters, digits, \"-\", \"_\" and \".\", beginning and ending with a letter or digit"
#define QUALIFIED_SYNTAX LABEL_SYNTAX ", optionally after a DNS subdomain and \"/\""

static bool
is_qualified_name(const JsonbValue *name)
{
	return name->type == jbvString && is_label_key(name->val.string.val, name->val.string.len);
}

/* Validate name, generateName or namespace. */
static void
check_name(const JsonbValue *value, const PathStep *step, Problems *problems)
{
	int			length = value->type == jbvString ? value->val.string.len : 0;
	char	   *name = pnstrdup(length > 0 ? value->val.string.val : "", length);
	bool		embedded = step->parent->parent != NULL;

	if (value->type != jbvString)
		problems_add(problems, step, "must be of type string");
	if (length == 0)
		return;
	if (string_is(step->key, "generateName") && length > 1 && name[length - 1] == '-')
		name[length - 1] = 'x';	/* a suffix will follow */
	if (string_is(step->key, "namespace"))
	{
		if (length > MAX_NAMESPACE_LENGTH || strchr(name, '.') || !is_dns_subdomain(name, length))
			problems_add(problems, step, "must be a lower-case DNS label of at most %d characters",
						 MAX_NAMESPACE_LENGTH);
	}
	else if (embedded && strpbrk(name, "/%") != NULL)
		problems_add(problems, step, "must not contain \"/\" or \"%%\"");
	else if (!embedded && !is_dns_subdomain(name, length))
		problems_add(problems, step, "must be a lower-case DNS subdomain");
}

static int
pair_size(const JsonbPair *pair)
{
	if (pair == NULL || pair->value.type != jbvString)
		return 0;
	return pair->key.val.string.len + pair->value.val.string.len;
}

/* Validate labels or annotations. */
static void
check_map(const JsonbValue *map, const JsonbValue *previous, const PathStep *step,
		  Problems *problems)
{
	bool		labels = string_is(step->key, "labels");
	Fields		olds;
	Fields		news;
	PairWalk	walk = {&olds, &news};
	JsonbPair  *old;
	JsonbPair  *new;
	int			old_size = 0;
	int			new_size = 0;

	if (!value_is_object(map))
	{
		problems_add(problems, step, "must be of type object");
		return;
	}
	fields_open_value(&olds, previous != NULL && value_is_object(previous) ? previous : NULL);
	fields_open_value(&news, map);
	while (pairs_next(&walk, &old, &new))
	{
		PathStep	inner = {step, new ? &new->key : NULL, 0};
		char	   *key;

		old_size += pair_size(old);
		new_size += pair_size(new);
		if (new == NULL || (old != NULL && value_equals(&old->value, &new->value)))
			continue;
		key = pnstrdup(new->key.val.string.val, new->key.val.string.len);
		for (char *c = key; !labels && *c != '\0'; c++)
			*c = (char) pg_ascii_tolower(*c);
		if (!is_label_key(key, new->key.val.string.len))
			problems_add(problems, &inner, "must have a key of " QUALIFIED_SYNTAX);
		if (new->value.type != jbvString)
			problems_add(problems, &inner, "must be of type string");
		else if (labels && new->value.val.string.len > 0 &&
				 !is_label_name(new->value.val.string.val, new->value.val.string.len))
			problems_add(problems, &inner, "must have " LABEL_SYNTAX);
	}
	if (!labels && new_size > Max(old_size, MAX_ANNOTATION_BYTES))
		problems_add(problems, step, "must have at most %d bytes", MAX_ANNOTATION_BYTES);
}

static bool
has_text(JsonbContainer *object, const char *name)
{
	JsonbValue	value;

	return member_value(object, name, &value) && value.type == jbvString &&
		value.val.string.len > 0;
}

static bool
is_owner_reference(const JsonbValue *item)
{
	JsonbContainer *owner = value_is_object(item) ? item->val.binary.data : NULL;

	return has_text(owner, "apiVersion") && has_text(owner, "kind") && has_text(owner, "name") &&
		has_text(owner, "uid");
}

/* Validate finalizers or ownerReferences. */
static void
check_list(const JsonbValue *list, const JsonbValue *previous, const PathStep *step,
		   Problems *problems)
{
	bool		finalizers = string_is(step->key, "finalizers");
	bool		orphan = false;
	bool		foreground = false;
	JsonbValue	items;

	if (!value_is_array(list))
	{
		problems_add(problems, step, "must be of type array");
		return;
	}
	array_open(list->val.binary.data, &items);
	for (int i = 0; i < items.val.array.nElems; i++)
	{
		const JsonbValue *item = &items.val.array.elems[i];
		PathStep	inner = {step, NULL, i};

		CHECK_FOR_INTERRUPTS();
		orphan |= string_is(item, "orphan");
		foreground |= string_is(item, "foregroundDeletion");
		if ((finalizers ? is_qualified_name(item) : is_owner_reference(item)) ||
			array_contains(previous, item))
			continue;
		problems_add(problems, &inner, "must have %s",
					 finalizers ? QUALIFIED_SYNTAX : "an apiVersion, a kind, a name and a uid");
	}
	if (orphan && foreground)
		problems_add(problems, step, "must not have both orphan and foregroundDeletion");
}

void
object_meta_check(JsonbContainer *object, JsonbContainer *previous, const PathStep *step,
				  Problems *problems)
{
	JsonbValue	name;
	JsonbValue	metadata;
	PathStep	at_metadata = {step, &name, 0};
	Fields		olds;
	Fields		news;

	value_string(&name, "metadata");
	if (!has_text(object, "apiVersion") || !has_text(object, "kind"))
		problems_add(problems, step, "must have an apiVersion and a kind");
	if (!member_value(object, "metadata", &metadata) || metadata.type == jbvNull)
		return;
	if (!value_is_object(&metadata))
	{
		problems_add(problems, &at_metadata, "must be of type object");
		return;
	}
	fields_open_value(&news, &metadata);
	fields_open_value(&olds, member_value(previous, "metadata", &metadata) &&
					  value_is_object(&metadata) ? &metadata : NULL);
	for (int i = 0; i < news.n_pairs; i++)
	{
		const JsonbValue *key = &news.pairs[i].key;
		const JsonbValue *value = &news.pairs[i].value;
		const JsonbValue *old = fields_find_key(&olds, key);
		PathStep	inner = {&at_metadata, key, 0};

		if (value->type == jbvNull || (old != NULL && value_equals(old, value)))
			continue;
		if (string_is(key, "name") || string_is(key, "generateName") || string_is(key, "namespace"))
			check_name(value, &inner, problems);
		else if (string_is(key, "labels") || string_is(key, "annotations"))
			check_map(value, old, &inner, problems);
		else if (string_is(key, "finalizers") || string_is(key, "ownerReferences"))
			check_list(value, old, &inner, problems);
		else if (!is_server_managed(key))
			problems_add(problems, &inner, "is not a field of object metadata");
	}
}
