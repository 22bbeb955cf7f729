/*-------------------------------------------------------------------------
 *
 * event_filter.c
 *	  Which events a watcher is told of, and as what.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "kube/event_filter.h"

#include "common/hashfn.h"
#include "kube/resource.h"

/*
 * Return the previous state with the metadata.resourceVersion of the change.  In a mirror, that is
 * the source's, which only the new state has.
 */
static Jsonb *
stamped(const WatchEvent *event)
{
	JsonbValue	version;

	if (event->object == NULL || !object_metadata(event->object, "resourceVersion", &version))
		value_string(&version, psprintf(INT64_FORMAT, event->resource_version));
	return object_with(event->previous, "resourceVersion", &version);
}

bool
event_filter(const Selector *selector, WatchEvent *event)
{
	bool		is_deleted = (strcmp(event->type, "DELETED") == 0);
	bool		before;
	bool		after;

	before = event->previous != NULL &&
		selector_matches(selector, &event->key, event->previous);
	after = !is_deleted && event->object != NULL &&
		selector_matches(selector, &event->key, event->object);
	if (!before && !after)
		return false;

	if (event->object == NULL || (!after && !is_deleted))
		event->object = stamped(event);
	event->type = !before ? "ADDED" : after ? "MODIFIED" : "DELETED";
	return true;
}

static uint64
bit_of(const char *name)
{
	return UINT64CONST(1) << (hash_bytes((const unsigned char *) name, strlen(name)) % 64);
}

void
watch_set_add(WatchSet *set, const char *kind, const char *namespace)
{
	set->kinds |= bit_of(kind);
	set->namespaces |= bit_of(namespace ? namespace : "");
}

WatchSet
watch_set_of(const char *kind, const char *namespace)
{
	WatchSet	set = {PG_UINT64_MAX, PG_UINT64_MAX};

	if (kind != NULL)
		set.kinds = bit_of(kind);
	if (namespace != NULL)
		set.namespaces = bit_of(namespace);
	return set;
}

bool
watch_sets_meet(const WatchSet *a, const WatchSet *b)
{
	return (a->kinds & b->kinds) != 0 && (a->namespaces & b->namespaces) != 0;
}
