/*-------------------------------------------------------------------------
 *
 * subresource.c
 *	  Status: the part of an object that a controller writes by itself.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/jsonb_object.h"
#include "kube/resource.h"
#include "kube/subresource.h"

bool
writes_status(const Command *command)
{
	return command->subresource != NULL && strcmp(command->subresource, STATUS_SUBRESOURCE) == 0;
}

Jsonb *
with_status_of(Jsonb *object, Jsonb *other)
{
	Fields		fields;
	JsonbValue	old;
	JsonbValue	new;
	bool		has_old = member_value(&object->root, "status", &old);
	bool		has_new = other != NULL && member_value(&other->root, "status", &new);

	if (has_old == has_new && (!has_old || value_equals(&old, &new)))
		return object;
	fields_open(&fields, &object->root, 1);
	if (has_new)
		fields_set(&fields, "status", &new);
	else
		fields_remove(&fields, "status");
	return fields_close(&fields, VARSIZE(object) + (has_new && other ? VARSIZE(other) : 0));
}

Jsonb *
status_written(Jsonb *stored, Jsonb *object)
{
	static const char *const preconditions[] = {"uid", "resourceVersion"};
	Jsonb	   *result = with_status_of(stored, object);
	JsonbValue	value;

	for (int i = 0; i < lengthof(preconditions); i++)
	{
		if (object_metadata(object, preconditions[i], &value) != NULL)
			result = object_with(result, preconditions[i], &value);
	}
	return result;
}

Jsonb *
status_alone(Jsonb *wanted)
{
	static const char *const of_root[] = {"apiVersion", "kind", "status"};
	static const char *const of_metadata[] = {"name", "namespace"};
	Fields		root;
	Fields		metadata;
	JsonbValue	value;

	fields_init(&root, lengthof(of_root) + 1);
	for (int i = 0; i < lengthof(of_root); i++)
	{
		if (member_value(&wanted->root, of_root[i], &value))
			fields_set(&root, of_root[i], &value);
	}
	fields_init(&metadata, lengthof(of_metadata));
	for (int i = 0; i < lengthof(of_metadata); i++)
	{
		if (object_metadata(wanted, of_metadata[i], &value) != NULL)
			fields_set(&metadata, of_metadata[i], &value);
	}
	fields_value(&metadata, &value);
	fields_set(&root, "metadata", &value);
	return fields_close(&root, VARSIZE(wanted));
}
