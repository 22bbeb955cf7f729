/*-------------------------------------------------------------------------
 *
 * suspects.c
 *	  Objects whose dependents the garbage collector has to look at.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "state/resources/suspects.h"

#include "catalog/pg_type.h"
#include "kube/jsonb_object.h"
#include "kube/resource.h"
#include "kube/stamps.h"
#include "utils/builtins.h"

/* So many are kept; if there are more, the collector looks at everything. */
#define MAX_SUSPECTS	1024

static char uids[MAX_SUSPECTS][UUID_TEXT_SIZE];
static int	n_uids = 0;
static bool is_complete = true;

/* Add a uid, unless it is one of the last: many objects go that have one owner. */
static void
add(const char *uid)
{
	for (int i = n_uids - 1; i >= Max(n_uids - 4, 0); i--)
	{
		if (memcmp(uids[i], uid, UUID_TEXT_SIZE - 1) == 0)
			return;
	}
	if (n_uids == MAX_SUSPECTS)
	{
		is_complete = false;
		return;
	}
	memcpy(uids[n_uids], uid, UUID_TEXT_SIZE - 1);
	uids[n_uids++][UUID_TEXT_SIZE - 1] = '\0';
}

static void
add_owners(Jsonb *owners)
{
	JsonbIterator *it;
	JsonbValue	uid;

	if (owners == NULL)
		return;
	it = JsonbIteratorInit(&owners->root);
	while (array_next(&it, &uid))
		add(uid.val.string.val);
}

/* Tell whether the references are the same: also whether one blocks its owner's deletion. */
static bool
has_same_references(Jsonb *before, Jsonb *after)
{
	JsonbValue	was;
	JsonbValue	is;
	bool		had_some = object_metadata(before, "ownerReferences", &was) != NULL;
	bool		has_some = object_metadata(after, "ownerReferences", &is) != NULL;

	return had_some == has_some && (!had_some || value_equals(&was, &is));
}

void
suspects_note(const StoredObject *before, const Outcome *outcome,
			  Jsonb *owners_before, Jsonb *owners_after)
{
	char		uid[UUID_TEXT_SIZE];

	if (outcome->event == EVENT_DELETED)
	{
		uuid_text(&outcome->after.uid, uid);
		add(uid);
	}
	if (owners_before == NULL && owners_after == NULL)
		return;
	if (owners_before != NULL && owners_after != NULL &&
		VARSIZE(owners_before) == VARSIZE(owners_after) &&
		memcmp(owners_before, owners_after, VARSIZE(owners_before)) == 0 &&
		has_same_references(before->object, outcome->after.object))
		return;
	add_owners(owners_before);
	add_owners(owners_after);
}

ArrayType *
suspects_take(bool *complete)
{
	Datum	   *values = palloc(sizeof(Datum) * Max(n_uids, 1));
	ArrayType  *array;

	for (int i = 0; i < n_uids; i++)
		values[i] = CStringGetTextDatum(uids[i]);
	array = construct_array(values, n_uids, TEXTOID, -1, false, TYPALIGN_INT);
	*complete = is_complete;
	suspects_forget();
	return array;
}

bool
suspects_any(void)
{
	return n_uids > 0;
}

void
suspects_forget(void)
{
	n_uids = 0;
	is_complete = true;
}
